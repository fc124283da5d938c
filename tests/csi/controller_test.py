"""The controller against a real cluster: races, many callers, calls that are cut off, changed
blocks. CSI_ROUNDS says how many races and volumes there are."""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import subprocess
import threading
import time
import unittest
from typing import Any

import grpc
import nbd

from tests.csi.calls import Controller, capability
from tests.integration.aging import AgedCluster
from tests.integration.fixture import RunningCluster
from tests.integration.stubs import add_clients_to, make_token, save_authority
from tools.cluster import Cluster, CommandFailed, Process

ROUNDS = int(os.environ.get("CSI_ROUNDS", "30"))
MIB = 1 << 20
AREAS = (0, 31 * MIB, 4095 * MIB, 6000 * MIB)  # of 2 MiB: over the borders of chunks and of pages


class ControllerTest(unittest.TestCase):
    cluster: Cluster
    one: Controller
    two: Controller
    second_client: Process

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(AgedCluster(size_mib=32))
        cls.second_client = Process("client", 2, cls.cluster.client.command,
                                    f"{cls.cluster.folder}/client2.log")
        cls.second_client.set_flags(id=2, nbd="127.0.0.1:0",
                                    socket=f"/tmp/client-{os.getpid()}.sock")
        cls.second_client.start()
        cls.addClassCleanup(cls.second_client.stop)
        cls.cluster.wait("client 2 is up", lambda: cls.cluster.service(cls.second_client)["up"])
        cls.one, cls.two = Controller(cls.cluster, 1), Controller(cls.cluster, 2)
        cls.addClassCleanup(cls.one.close)
        cls.addClassCleanup(cls.two.close)

    def tearDown(self) -> None:
        self.assertEqual([one["name"] for one in self.cluster.ctl_json("volume", "list")], ["test"])
        self.assertEqual(len(self.cluster.ctl_json("attach", "list")), 1)

    def test_it_follows_the_addresses_in_a_file(self) -> None:
        addresses = pathlib.Path(self.cluster.folder, "addresses")
        addresses.write_text(self.cluster.metadata_address, "ascii")
        controller = Controller(self.cluster, 9, flags=(f"--metadata_file={addresses}",))
        self.addCleanup(controller.close)
        addresses.write_text("127.0.0.1:1", "ascii")
        with self.assertRaisesRegex(grpc.RpcError, "127.0.0.1:1 "):
            controller.once("ListVolumes")
        addresses.write_text(f"{self.cluster.metadata_address}\n", "ascii")
        controller.call("ListVolumes")
        addresses.unlink()
        controller.call("ListVolumes")
        self.cluster.wait("no snapshot is left",
                          lambda: not self.cluster.ctl_json("snapshot", "list"))

    def test_of_two_publishes_at_once_exactly_one_wins(self) -> None:
        volume = self.one.create("contested")
        together = threading.Barrier(2)

        def refusal(node: int) -> str:
            together.wait()
            try:
                (self.one, self.two)[node - 1].publish(volume, node)
            except grpc.RpcError as error:
                self.assertEqual(error.code(), grpc.StatusCode.FAILED_PRECONDITION)
                return str(error.details())
            return ""
        wins = [0, 0]
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for _ in range(ROUNDS):
                said = list(pool.map(refusal, (1, 2)))
                self.assertEqual(said.count(""), 1, said)
                winner = said.index("") + 1
                self.assertIn(f"read-write to client {winner};", "".join(said))
                wins[winner - 1] += 1
                self.one.unpublish(volume, winner)
        print(f"{ROUNDS} races were won {wins[0]} to {wins[1]}")
        self.one.call("DeleteVolume", volume_id=volume)

    def test_many_callers_leave_nothing_behind(self) -> None:
        def life(number: int) -> str:
            controller, node = (self.one, self.two)[number % 2], number // 2 % 2 + 1
            volume = controller.create(f"pvc-{number}")
            controller.publish(volume, node)
            controller.unpublish(volume, node)
            controller.call("DeleteVolume", volume_id=volume)
            return volume
        began, count = time.monotonic(), max(ROUNDS, 100)
        with concurrent.futures.ThreadPoolExecutor(100) as pool:
            self.assertEqual(len(set(pool.map(life, range(count)))), count)
        print(f"{count} volumes came and went in {time.monotonic() - began:.1f} s")

    def cut_and_repeat(self, chance: random.Random, method: str, **fields: Any) -> Any:
        with contextlib.suppress(grpc.RpcError):
            self.one.once(method, limit_s=chance.uniform(0.001, 0.006), **fields)
        if chance.random() < 0.15:
            self.one.process.kill()
            self.one.process.start()
        return self.one.call(method, **fields)

    def test_calls_that_are_cut_off_and_repeated_leave_one_volume(self) -> None:
        chance = random.Random(1)
        for number in range(ROUNDS // 6):
            volume = self.cut_and_repeat(chance, "CreateVolume", name=f"cut-{number}",
                                         volume_capabilities=[capability()]).volume.volume_id
            at = {"volume_id": volume, "node_id": "1"}
            self.cut_and_repeat(chance, "ControllerPublishVolume", volume_capability=capability(),
                                **at)
            snapshot = self.cut_and_repeat(chance, "CreateSnapshot", name=f"of-{number}",
                                           source_volume_id=volume).snapshot.snapshot_id
            unclaimed = subprocess.run([*self.one.command, "--list_unclaimed=-"], input=snapshot,
                                       stdout=subprocess.PIPE, text=True, check=True).stdout
            self.assertEqual(unclaimed, f"volume cut-{number} {volume}\n")
            self.cut_and_repeat(chance, "ControllerUnpublishVolume", **at)
            self.cut_and_repeat(chance, "DeleteVolume", volume_id=volume)
            self.cut_and_repeat(chance, "DeleteSnapshot", snapshot_id=snapshot)

    def test_a_project_token_makes_and_sees_only_its_own(self) -> None:
        self.cluster.ctl("project k8s create quota 100M template t")
        tenant = Controller(self.cluster, 3, "k8s")
        self.addCleanup(tenant.close)
        foreign, own = self.one.create("pvc-foreign"), tenant.create("pvc-own")
        self.assertEqual(tenant.create("pvc-own"), own)
        self.assertEqual([one["name"] for one in self.cluster.ctl_json("volume list project k8s")],
                         ["k8s-pvc-own"])
        self.assertEqual([one.volume.volume_id for one in tenant.call("ListVolumes").entries],
                         [own])
        for code, refused in ((grpc.StatusCode.RESOURCE_EXHAUSTED, lambda: tenant.create("more")),
                              (grpc.StatusCode.NOT_FOUND, lambda: tenant.publish(own, 2)),
                              (grpc.StatusCode.NOT_FOUND, lambda: tenant.snapshot(foreign, "s"))):
            with self.assertRaises(grpc.RpcError) as raised:
                refused()
            self.assertEqual(raised.exception.code(), code)
        add_clients_to(self.cluster, "k8s", [2])
        tenant.publish(own, 2)
        [host] = self.cluster.ctl_json("project k8s info")["hosts"]
        self.cluster.ctl("project k8s remove host", host)
        tenant.unpublish(own, 2)
        tenant.call("DeleteSnapshot", snapshot_id=tenant.snapshot(own, "snapshot-1"))
        tenant.call("DeleteVolume", volume_id=own)
        self.one.call("DeleteVolume", volume_id=foreign)

    def test_a_new_token_and_a_new_authority_need_no_restart(self) -> None:
        with RunningCluster(size_mib=32, disk_size="256M", replication=1, nodes=1) as cluster:
            controller = Controller(cluster)
            self.addCleanup(controller.close)
            pathlib.Path(controller.folder.name, "token").write_text(
                make_token(cluster, "next", "operate"), encoding="ascii")
            cluster.ctl("token csi1 delete csi1")
            controller.once("ListVolumes")
            own, new = f"--cluster={cluster.cluster_file}", f"{cluster.folder}/cluster.new"
            cluster.ctl(own, "secret", "rotate", "start", new)
            cluster.ctl(own, "secret", "apply", new)
            save_authority(cluster)
            for phase in ("switch", "retire"):
                cluster.ctl(own, "secret", "rotate", phase)
            controller.call("ListVolumes")

    def test_the_probe_fails_only_if_the_driver_does_not_answer(self) -> None:
        def probe(socket: str) -> tuple[int, str]:
            done = subprocess.run([self.one.command[0], "--probe", f"--endpoint=unix://{socket}"],
                                  stderr=subprocess.PIPE, text=True, check=False)
            return done.returncode, done.stderr
        self.assertEqual(probe(self.one.socket), (0, ""))
        for socket in (self.one.socket + ".missing", f"/tmp/client-{os.getpid()}.sock"):
            code, error = probe(socket)
            self.assertEqual(code, 1)
            self.assertIn(f"no driver answers at {socket}", error)

    def open(self, volume: str) -> Any:
        self.cluster.ctl("attach", "volume", f"~{volume}", "client", "1")
        handle = nbd.NBD()
        handle.connect_uri(self.cluster.nbd_uri(f"~{volume}"))
        return handle

    def blocks(self, method: str, **fields: Any) -> set[int]:
        found = set()
        for response in self.one.stream(method, max_results=7, **fields):
            self.assertLessEqual(len(response.block_metadata), 7)
            for block in response.block_metadata:
                found |= set(range(block.byte_offset, block.byte_offset + block.size_bytes, 4096))
        return found

    def test_changed_blocks_are_those_that_were_written_or_trimmed(self) -> None:
        chance, data, trimmed = random.Random(2), set(), set()
        volumes, snapshots, changed = [self.one.create("backed-up", 8192)], [], []
        for step in range(4):
            if step == 2:
                source = {"snapshot": {"snapshot_id": snapshots[-1]}}
                volumes.append(self.one.create("restored", 8192, volume_content_source=source))
            handle, touched = self.open(volumes[-1]), set()
            for _ in range(12):
                at = chance.choice(AREAS) + 4096 * chance.randrange(400)
                size = 4096 * chance.randrange(1, 100)
                handle.pwrite(b"x" * size, at)
                touched |= set(range(at, at + size, 4096))
            for at in chance.sample(sorted(data - touched), 5) if data else ():
                handle.trim(4096, at)
                touched.add(at)
                trimmed.add(at)
            handle.shutdown()
            data |= touched
            changed.append(touched)
            snapshots.append(self.one.snapshot(volumes[-1], f"step-{step}"))
        for state in ("whole", "merged", "a node is gone"):
            if state == "merged":
                self.one.call("DeleteSnapshot", snapshot_id=snapshots[2])
            if state == "a node is gone":
                self.cluster.kill(self.cluster.nodes[3])
                self.cluster.wait("chains go on", lambda: self.cluster.ctl("snapshot", "step-3",
                                                                           "changes"))
                self.assertEqual(self.one.call("ControllerGetVolumeHealth", volume_id=volumes[0])
                                 .volume_health.health_statuses[0].reason, "MirrorMissing")
            allocated = self.blocks("GetMetadataAllocated", snapshot_id=snapshots[3])
            self.assertEqual(allocated - trimmed, data - trimmed)
            for base, target in ((0, 1), (1, 3), (0, 3), (3, 3)):
                self.assertEqual(self.blocks("GetMetadataDelta", base_snapshot_id=snapshots[base],
                                             target_snapshot_id=snapshots[target]),
                                 set().union(*changed[base + 1:target + 1]), (state, base, target))
        with self.assertRaisesRegex(CommandFailed, "does not descend from"):
            self.cluster.ctl("snapshot", "step-0", "changes", "since", "step-1")
        self.cluster.nodes[3].start()
        self.cluster.wait_services()
        self.cluster.wait_healthy()
        for volume in volumes:
            self.one.unpublish(volume, 1)
            self.one.call("DeleteVolume", volume_id=volume)
        for snapshot in snapshots:
            self.one.call("DeleteSnapshot", snapshot_id=snapshot)

    def test_the_socket_of_a_client_tells_whether_a_volume_is_blank(self) -> None:
        path = f"/tmp/client-{os.getpid()}.sock"
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        volume = self.one.create("blank", 1024)
        question = self.one.messages.VolumeRequest(volume_id=volume).SerializeToString()
        ask = self.enterContext(grpc.insecure_channel(f"unix:{path}")).unary_unary(
            "/storpool.Local/LocalContent")
        with self.assertRaisesRegex(grpc.RpcError, "is not attached here"):
            ask(question)
        self.cluster.ctl("attach", "volume", "blank", "client", "2", "mode", "ro")
        self.assertTrue(self.one.messages.BoolValue.FromString(ask(question)).value)
        handle = self.open(volume)
        handle.pwrite(bytes(512), 1024 * MIB - 512)
        handle.shutdown()
        self.assertFalse(self.one.messages.BoolValue.FromString(ask(question)).value)
        self.one.call("ControllerUnpublishVolume", volume_id=volume)
        self.one.call("DeleteVolume", volume_id=volume)


if __name__ == "__main__":
    unittest.main()
