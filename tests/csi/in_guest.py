"""The driver on real mounts: two guests with Debian's kernel, and a cluster of three nodes here.

    bazel run //tests/csi:in_guest [-- InGuest.TEST...]
"""
import concurrent.futures
import contextlib
import glob
import os
import re
import shutil
import subprocess
import time
import unittest
from typing import Any

import grpc
import nbd

from tests.csi.calls import Controller
from tests.csi.worker import KUBELET, MIGRATION_PORT, Worker
from tests.integration.aging import AgedCluster
from tests.kernel.small_guest import GuestTest, wait_for, why_no_guest
from tools.cluster import Cluster, free_port

MKFS = {"mke2fs", "mkfs.xfs"}
FILLING = "head -c 4000000 /dev/zero | tr \"\\0\""
MARK = b"storpool_csi is making a file system"
QEMU = ["/usr/bin/qemu-system-x86_64", "/usr/share/seabios/bios-256k.bin:/usr/share/qemu/bios.bin",
        "/usr/share/qemu/kvmvapic.bin", *glob.glob("/usr/lib/*/qemu/accel-tcg-x86_64.so")]


def build_judge(folder: str) -> str:
    judge = os.path.join(folder, "csi-sanity")
    subprocess.run(["go", "build", "-o", judge,
                    "github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity"], check=True,
                   cwd=shutil.copytree("tests/csi/judge", f"{folder}/judge"),
                   env={**os.environ, "CGO_ENABLED": "0"})
    return judge


def damage(path: str, text: bytes) -> int:
    """Changes each place of a disk that has this text; returns how many there were."""
    count = at = 0
    with open(path, "r+b", buffering=0) as disk, contextlib.suppress(OSError):  # at the last hole
        while True:
            at = os.lseek(disk.fileno(), at, os.SEEK_DATA)
            for found in re.finditer(text, os.pread(disk.fileno(), 1 << 20, at)):
                count += os.pwrite(disk.fileno(), b"#", at + found.start())
                os.fsync(disk.fileno())
            at += 1 << 20
    return count


class InGuest(GuestTest):
    cluster: Cluster
    controller: Controller
    one: Worker
    two: Worker

    @classmethod
    def setUpClass(cls) -> None:
        if why := why_no_guest():
            raise unittest.SkipTest(why)
        cls.cluster = cls.enterClassContext(AgedCluster(size_mib=32, disk_size="4G"))
        cls.controller = Controller(cls.cluster)
        cls.addClassCleanup(cls.controller.close)
        judge = f"{build_judge(cls.cluster.folder)}:/bin/csi-sanity"
        cls.one = Worker(cls.cluster, 11, "nbd", [judge, *QEMU])
        cls.two = Worker(cls.cluster, 12, "ublk", QEMU)
        cls.addClassCleanup(cls.one.close)
        cls.addClassCleanup(cls.two.close)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(Worker.start, (cls.one, cls.two)))

    def logs(self) -> str:
        return f"{self.one.logs()}\n----\n{self.two.logs()}"

    def give(self, worker: Worker, volume: str, kind: str, **more: Any) -> dict[str, Any]:
        context = self.controller.publish(volume, worker.client, kind=kind, **more)
        return worker.request(volume, context, kind, more.get("mode", "SINGLE_NODE_MULTI_WRITER"))

    def take_back(self, worker: Worker, volume: str, *pods: str) -> None:
        worker.leave(volume, *pods)
        self.controller.unpublish(volume, worker.client)

    def test_the_judge(self) -> None:
        self.cluster.ctl("project k8s create quota 10T template t")
        self.cluster.ctl("project k8s add host worker11")
        tenant = Controller(self.cluster, 2, "k8s")
        self.addCleanup(tenant.close)
        self.one.guest.do("echo 'iops: \"50000\"' >/attributes; echo 'template: t' >/class")
        before = self.controller.call("ListVolumes")
        ports = {False: self.relay(tenant), True: self.relay(self.controller)}
        for kind in ("xfs", "ext4", "block"):
            self.one.start_node_service(kind.replace("block", "ext4"))
            for dies in (False, True):
                with self.subTest(kind=kind, a_node_dies=dies, with_project=not dies):
                    self.judge(ports[dies], kind, dies)
                    self.assertEqual(self.controller.call("ListVolumes"), before)

    def relay(self, controller: Controller) -> int:
        port = free_port()
        relay = self.enterContext(subprocess.Popen([
            "socat", f"TCP-LISTEN:{port},bind=127.0.0.1,fork,reuseaddr,nodelay",
            f"UNIX-CONNECT:{controller.socket}"]))
        self.addCleanup(relay.kill)
        return port

    def test_a_worker_is_converted_and_rekeyed_under_a_writing_pod(self) -> None:
        for worker in (self.one, self.two):
            volume = self.controller.create(f"converted-{worker.client}")
            path = worker.use(self.give(worker, volume, "ext4"))
            worker.guest.do("dmesg -c")  # other cases cause I/O errors
            worker.guest.spawn("writer", f"sh -c 'while [ ! -e /tmp/enough ]; do "
                                         f"date >>{path}/file; sync || touch /tmp/failed; done'")
            for restarts in (1, 2):
                worker.restrict()
                worker.guest.do(
                    f"until [ $(grep -c 'has a new token' /tmp/client.log) = {restarts} ]; "
                    f"do usleep 100000; done; {FILLING} {restarts} >{path}/more; sync")
            worker.guest.do("touch /tmp/enough; sleep 2; [ ! -e /tmp/failed ]\n"
                            f"echo 3 >/proc/sys/vm/drop_caches; {FILLING} 2 | cmp - {path}/more")
            self.assertNotIn("I/O error", worker.guest.do("dmesg"))
            self.take_back(worker, volume)

    def judge(self, port: int, kind: str, dies: bool) -> None:
        command = (f"csi-sanity -csi.endpoint={KUBELET}/csi.sock -ginkgo.no-color "
                   f"-csi.controllerendpoint=dns:///127.0.0.1:{port} -csi.stagingdir={KUBELET}/st "
                   f"-csi.mountdir={KUBELET}/mt -csi.testvolumeparameters=/class "
                   "-csi.testvolumemutableparameters=/attributes -csi.testvolumeaccesstype="
                   + ("block" if kind == "block" else "mount"))
        self.one.programs_run()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            judging = pool.submit(self.one.guest.run, command, 900)
            if dies:
                mounts = f"grep {KUBELET}/[sm]t /proc/mounts"
                wait_for("it has a volume mounted", lambda: self.one.guest.run(mounts)[0] == 0, 120)
                self.cluster.nodes[2].kill()
                self.assertFalse(judging.done())
            said = judging.result()[1]
        if dies:
            self.cluster.nodes[2].start()
            self.cluster.wait_services()
            self.cluster.wait_healthy()
        print(kind, "while a node dies:" * dies, *re.findall(r"(?m)^(?:Ran |.*Passed).*", said))
        self.assertTrue("100 Passed | 0 Failed | 1 Pending | 2 Skipped" in said, said[-6000:])
        self.assertEqual(MKFS & set(self.one.programs_run()),
                         {"xfs": {"mkfs.xfs"}, "ext4": {"mke2fs"}, "block": set()}[kind])

    def test_a_client_that_stands_still_loses_its_volume_and_its_dirty_pages(self) -> None:
        for old, new in ((self.one, self.two), (self.two, self.one)):
            for is_killed in (False, True):
                self.move_there_and_back(old, new, is_killed)

    def move_there_and_back(self, old: Worker, new: Worker, is_killed: bool) -> None:
        volume = self.controller.create(f"moves-{old.client}-{is_killed}")
        path = old.use(self.give(old, volume, "ext4"))
        old.guest.do(f"{FILLING} 1 >{path}/file; sync")
        old.guest.signal("client", "KILL" if is_killed else "STOP")
        old.guest.spawn("dirty", f"sh -c '{FILLING} % 1<>{path}/file; "
                                 f"echo stale >{path}/ghost; touch /tmp/dirty; sync'")
        old.guest.do("until rm /tmp/dirty 2>/dev/null; do usleep 50000; done")
        began = time.monotonic()
        self.controller.unpublish(volume, old.client)
        request = self.give(new, volume, "ext4")
        lost_s = time.monotonic() - began
        new.use(request)
        print(f"{old.devices}, {'killed' if is_killed else 'standing still'}: lost after "
              f"{lost_s:.1f} s, mounted elsewhere after {time.monotonic() - began:.1f} s")
        self.assertLess(lost_s, 5)
        new.guest.do(f"{FILLING} 2 1<>{path}/file; echo newer >{path}/more")
        self.take_back(new, volume)
        request = self.give(old, volume, "ext4")  # before it has heard that it ever was away
        old.start_client() if is_killed else old.guest.signal("client", "CONT")
        again = old.use(request, "again")
        self.assertNotEqual(old.guest.run(f"touch {path}/lost")[0], 0, "it writes to the host")
        old.guest.do(f"sync; echo 3 >/proc/sys/vm/drop_caches; [ ! -e {again}/ghost ]\n"
                     f"{FILLING} 2 | cmp - {again}/file; grep newer {again}/more")
        old.leave(volume, "pod", "again")
        old.guest.do(f"e2fsck -fn /dev/storpool-byid/{volume}\n"
                     f"[ $(tr -dc % </dev/storpool-byid/{volume} | wc -c) -lt 1000 ]")
        self.controller.unpublish(volume, old.client)

    def first_block(self, volume: str) -> bytes:
        self.cluster.ctl("attach", "volume", f"~{volume}", "client", "1", "mode", "ro")
        handle = nbd.NBD()
        handle.connect_uri(self.cluster.nbd_uri(f"~{volume}"))
        block = bytes(handle.pread(4096, 0))
        handle.shutdown()
        self.cluster.ctl("detach", "volume", f"~{volume}", "client", "1", "force", "yes")
        return block

    def test_power_is_lost_at_each_step(self) -> None:
        """One volume at each step, and one cut for them all."""
        worker, requests = self.one, {}
        for step in ("published", "staged", "e2fsck", "resize2fs", "blkid", "mke2fs", "copy"):
            slow = {"mutable_parameters": {"iops": "1"}} if step == "copy" else {}
            volume = self.controller.create(f"cut-{step}", 1024, **slow)
            requests[step] = self.give(worker, volume, "ext4")
        for step in ("published", "staged", "e2fsck", "resize2fs"):
            worker.guest.do(f"echo {step} >{worker.use(requests[step])}/file; sync")
            if step != "published":
                worker.leave(requests[step]["volume_id"])
        worker.node.call("NodeStageVolume", **requests["staged"])
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            calls = []
            for step in ("e2fsck", "resize2fs", "blkid", "mke2fs", "copy"):
                worker.programs_run()
                worker.guest.do(f"touch /pod/tmp/hang-{step}")
                calls.append(pool.submit(worker.node.once, "NodeStageVolume", **requests[step]))
                worker.guest.do(f"until grep -qs {step.replace('copy', 'mke2fs')} /pod/tmp/ran; do "
                                f"usleep 50000; done; sleep 1; rm /pod/tmp/hang-{step}")
            time.sleep(2)
            self.assertFalse(any(call.done() for call in calls))
            worker.guest.cut_power()
        self.cluster.ctl("volume", "cut-copy", "update", "iops", "-")
        for step in ("mke2fs", "copy"):
            self.assertTrue(self.first_block(requests[step]["volume_id"]).startswith(MARK), step)
        worker.start()
        for step, request in requests.items():
            path = worker.use(request)
            is_new = step in ("blkid", "mke2fs", "copy")
            self.assertEqual("mke2fs" in worker.programs_run(), is_new, step)
            worker.guest.do(f"touch {path}/new" if is_new else f"grep {step} {path}/file")
            worker.leave(request["volume_id"])
            worker.guest.do(f"e2fsck -fn /dev/storpool-byid/{request['volume_id']}")
            self.controller.unpublish(request["volume_id"], worker.client)

    def is_refused(self, request: dict[str, Any], text: str) -> None:
        self.one.programs_run()
        with self.assertRaises(grpc.RpcError) as caught:
            self.one.node.once("NodeStageVolume", **request)
        self.assertIn(text, caught.exception.details())
        self.assertFalse(MKFS & set(self.one.programs_run()))

    def test_what_is_missing_unreadable_or_half_formatted_is_never_formatted(self) -> None:
        worker = self.one
        self.cluster.ctl("template", "single", "create", "replication", "1")
        volume = self.controller.create("precious", parameters={"template": "single"})
        self.is_refused(worker.request(volume, {}, "ext4"), "has no block device at client 11")
        request = self.give(worker, volume, "ext4")
        worker.use(request | {"volume_context": {"mkfsOptions": "-L unique-label-7"}})
        worker.leave(volume)
        self.is_refused(worker.request(volume, {}, "xfs"), "holds ext4, not xfs")
        self.assertTrue(sum(damage(node.disks[0], b"unique-label-7")
                            for node in self.cluster.nodes.values()))
        self.is_refused(request, "cannot read")
        worker.guest.do(f"dd if=/dev/zero of=/dev/storpool-byid/{volume} bs=4096 count=1 "
                        "oflag=direct")
        self.is_refused(request, "holds data but no known file system")
        clone = self.controller.create("of-precious", parameters={"template": "single"},
                                       volume_content_source={"volume": {"volume_id": volume}})
        self.is_refused(self.give(worker, clone, "ext4"), "holds data but no known file system")
        for one in (clone, volume):
            self.take_back(worker, one)
            self.controller.call("DeleteVolume", volume_id=one)

    def size_mib(self, path: str) -> int:
        return int(self.one.guest.do(f"df -Pm {path} | tail -n 1").split()[1])

    def test_clones_keep_their_files_beside_their_source_and_all_grow(self) -> None:
        worker = self.one
        for kind in ("ext4", "xfs"):
            volume = self.controller.create(f"source-{kind}", 400)
            request = self.give(worker, volume, kind)
            path = worker.use(request)
            worker.guest.do(f"echo kept >{path}/file; sync")
            source = {"snapshot": {"snapshot_id": self.controller.snapshot(volume, f"of-{kind}")}}
            clone = self.controller.create(f"clone-{kind}", 800, volume_content_source=source)
            shown = self.controller.create(f"shown-{kind}", 400, volume_content_source=source)
            worker.programs_run()
            self.assertGreater(self.size_mib(worker.use(self.give(worker, clone, kind))), 600)
            worker.guest.do(f"grep kept {KUBELET}/pod/{clone}/file")
            for only_read in (worker.use(self.give(worker, shown, kind, readonly=True)),
                              worker.publish(request, "reader", readonly=True)):
                self.assertIn("Read-only", worker.guest.run(f"touch {only_read}/x")[1])
            self.assertFalse(MKFS & set(worker.programs_run()))
            grown = {"volume_id": volume, "capacity_range": {"required_bytes": 1 << 30}}
            self.controller.call("ControllerExpandVolume", **grown)
            worker.node.call("NodeExpandVolume", volume_path=path, **grown)
            self.assertGreater(self.size_mib(path), 900)
            for one in (volume, clone, shown):
                self.take_back(worker, one, "pod", "reader")

    def test_readers_of_a_live_snapshot_see_every_synced_file(self) -> None:
        for kind, first, second in (("ext4", self.one, self.two), ("xfs", self.two, self.one),
                                    ("ext4", self.two, self.one), ("xfs", self.one, self.two)):
            name = f"live-{kind}-{first.client}"
            volume = self.controller.create(name, 400)
            path = first.use(self.give(first, volume, kind))
            first.guest.do(f"for i in 1 2 3 4 5; do echo $i | dd of={path}/f$i conv=fsync; done")
            source = {"snapshot": {"snapshot_id": self.controller.snapshot(volume, f"of-{name}")}}
            self.take_back(first, volume)
            # The second claim needs a replay as well: the snapshot has not changed.
            for number in (1, 2):
                claim = self.controller.create(f"{name}-{number}", 400,
                                               volume_content_source=source)
                requests = {worker: self.give(worker, claim, kind, mode="MULTI_NODE_READER_ONLY")
                            for worker in (first, second)}
                with self.assertRaisesRegex(grpc.RpcError, "journal needs a replay"):
                    second.node.once("NodeStageVolume", **requests[second])
                for worker, request in requests.items():
                    path = worker.use(request)
                    self.assertEqual(worker.guest.do(f"cat {path}/f?").split(), list("12345"))
                    self.assertIn("Read-only", worker.guest.run(f"touch {path}/x")[1])
                for worker in requests:
                    self.take_back(worker, claim)

    def test_numbers_of_devices_change_between_stage_and_publish(self) -> None:
        worker = self.one
        mine, other = self.controller.create("mine"), self.controller.create("other")
        request = self.give(worker, mine, "block")
        path = worker.use(request)
        worker.guest.do(f"echo mine | dd of={path} conv=fsync")
        number = worker.guest.do(f"stat -c %T {path}")
        self.controller.unpublish(mine, worker.client)
        wait_for("its device ends", lambda: worker.guest.run(f"ls /dev/storpool-byid/{mine}")[0])
        self.assertTrue(worker.node.call("NodeGetVolumeHealth", volume_id=mine)
                        .volume_health.health_statuses)
        of_other = worker.use(self.give(worker, other, "block"))
        self.assertEqual(worker.guest.do(f"stat -c %T {of_other}"), number)
        self.assertNotEqual(worker.guest.run(f"[ -b {path} ]")[0], 0, "two claims on one disk")
        self.cluster.ctl("volume", "mine", "update", "rename", "renamed")
        self.assertEqual(worker.publish(self.give(worker, mine, "block")), path)
        self.assertEqual(worker.guest.do(f"head -c 4 {path}"), "mine")
        for volume in (mine, other):
            self.take_back(worker, volume)

    def test_a_machine_migrates_on_raw_block_that_two_nodes_have(self) -> None:
        volume = self.controller.create("machine")
        path = ""
        for worker in (self.one, self.two):
            path = worker.use(self.give(worker, volume, "block", mode="MULTI_NODE_MULTI_WRITER"))
        code = f"{self.cluster.folder}/counter"
        subprocess.run(f"as tests/csi/counter.s -o {code} && objcopy -O binary -j .text {code}",
                       shell=True, check=True)
        with open(code, "rb") as file:
            escaped = "".join(f"\\{byte:03o}" for byte in file.read())
        self.one.guest.do(f"printf '{escaped}' | dd of={path} conv=fsync")
        qemu = ("qemu-system-x86_64 -nodefaults -display none -m 16 -bios bios.bin "
                f"-accel tcg,tb-size=16 -drive file={path},format=raw,cache=none "
                "-monitor unix:/tmp/monitor,server,nowait")

        def count() -> int:
            return int(self.two.guest.do(f"dd if={path} skip=1 count=1 iflag=direct 2>/dev/null | "
                                         "od -An -tu4 -N4"))
        self.one.guest.spawn("qemu", qemu)
        self.two.guest.spawn("qemu", f"{qemu} -incoming tcp:0.0.0.0:{MIGRATION_PORT}")
        wait_for("the machine writes", lambda: count() > 20, 240)
        self.controller.snapshot(volume, "of-two-writers")
        monitor = "(echo '{}'; sleep 1) | socat - UNIX-CONNECT:/tmp/monitor"
        self.one.guest.do(monitor.format(
            f"migrate -d tcp:127.0.0.1:{self.two.guest.ports[MIGRATION_PORT]}"))
        wait_for("it has migrated",
                 lambda: "completed" in self.one.guest.do(monitor.format("info migrate")), 240)
        self.one.guest.signal("qemu", "KILL")
        time.sleep(1)
        self.take_back(self.one, volume)
        before = count()
        wait_for("it goes on there", lambda: count() > before + 20)
        self.two.guest.signal("qemu", "KILL")
        time.sleep(1)
        self.take_back(self.two, volume)


if __name__ == "__main__":
    unittest.main(verbosity=2)
