"""The remedies that explain_test does not reach, because it takes the first that works: each runs
as printed, and ends its finding."""

import glob
import os
import re
import shutil
import signal
import subprocess
import unittest
from pathlib import Path
from unittest import mock

from tests.chaos.hosted_cluster import DeviceFault
from tests.integration.fixture import VOLUME, OldLevelCluster, RunningCluster, pause, restart
from tests.integration.offline import DiskFile, qemu_io
from tests.integration.shared_metadata import SharedMetadataCluster, port_pair
from tests.monitoring.newcomer import Newcomer, findings_of
from tools.cluster import Process, free_port


class RemedyCase(unittest.TestCase):
    def start(self, fixture=RunningCluster, **options):
        self.cluster = self.enterContext(fixture(size_mib=256, disk_size="384M", **options))
        self.cluster.wait_healthy()
        self.newcomer = Newcomer(self.cluster)
        qemu_io(self.cluster, VOLUME, "write -P 1 0 1M")
        return self.cluster

    def findings(self, kind):
        return [finding for finding in findings_of(self.cluster) if finding["kind"] == kind]

    def await_end(self, kind):
        self.cluster.wait(f"{kind} has ended", lambda: not self.findings(kind), 90, poll_s=0.5)

    def await_listed(self, kind, work):
        self.cluster.wait(f"the {work} is listed", poll_s=0.5, condition=lambda: re.search(
            rf"^\W*{work}\b.*\d", self.newcomer.apply(kind, "^wait"), re.MULTILINE))

    def cure(self, kind, text, **known):
        self.newcomer.apply(kind, text, **known)
        self.await_end(kind)

    def assert_whole(self):
        self.cluster.wait_healthy()
        qemu_io(self.cluster, VOLUME, "read -P 1 0 1M")

    def restore(self, backup):
        cluster, folder = self.cluster, os.path.dirname(self.cluster.cluster_file)
        shutil.rmtree(os.path.join(folder, "store"))
        cluster.ctl("metadata", "restore", backup, folder)
        cluster.metadata.start()
        cluster.wait_services()

    def restart_with(self, process, **environment):
        with mock.patch.dict(os.environ, environment):
            restart(self.cluster, process)

    def path_with(self, program, script):
        path = Path(self.cluster.folder, program)
        path.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        path.chmod(0o755)
        return f"{path.parent}:{os.environ['PATH']}"


class RemediesTest(RemedyCase):
    def test_a_lost_node(self):
        cluster = self.start(nodes=4)
        cluster.ctl("template t update minCopies 3")
        cluster.kill(cluster.nodes[2])
        self.cure("writes-wait", "fewer copies", NAME="t")
        self.cure("node-down", "forget it")
        self.assert_whole()

    def test_a_client_hangs_and_dies(self):
        cluster = self.start()
        cluster.client.popen.send_signal(signal.SIGSTOP)
        self.cure("client-silent", "restart it")
        cluster.wait_services()
        cluster.kill(cluster.client)
        self.cure("client-down", "by force", NAME=VOLUME)

    def test_ejected_disks(self):
        cluster = self.start(nodes=4)
        for disk, text in ((101, "replace the drive"), (201, "continue without it")):
            cluster.ctl(f"disk {disk} eject")
            self.cure("disk-ejected", text)
            self.assert_whole()

    def test_a_blocked_drain(self):
        self.start().ctl("disk 101 softEject")
        self.cure("drain-blocked", "keep the disk")

    def test_a_disk_fills(self):
        cluster = self.start(nodes=1, replication=1)
        cluster.ctl(f"volume {VOLUME} update size 1G")
        with self.assertRaises(subprocess.CalledProcessError):
            qemu_io(cluster, VOLUME, *(f"write {mib}M 2M" for mib in range(0, 384, 2)))
        self.assertIn(VOLUME, self.newcomer.apply("disk-(filling|full)", "what uses the space"))

    def await_stall(self, cause):
        self.cluster.wait("the resync stalls", timeout_s=120, condition=lambda: any(
            finding["kind"] == "resync-stalled" and cause in finding["cause"]
            for finding in findings_of(self.cluster)))

    def test_a_resync_stalls_on_a_full_disk(self):
        cluster = self.start(nodes=2, replication=2)
        cluster.ctl("placementGroup single create addDisk 201")
        cluster.ctl("template single create replication 1 placeAll single")
        cluster.ctl("volume other create size 1G template single")
        cluster.ctl("attach volume other client 1")
        qemu_io(cluster, "other", "write 0 170M")
        cluster.kill(cluster.nodes[2])
        qemu_io(cluster, VOLUME, "write 1M 180M")
        cluster.nodes[2].start()
        self.await_stall("no free space")
        self.assertIn("other", self.newcomer.apply("resync-stalled", "what uses the space"))
        self.cure("resync-stalled", "add a disk")
        self.await_end("last-copy")

    def test_a_resync_stalls_on_a_damaged_block(self):
        cluster = self.start(nodes=2, replication=2)
        cluster.kill(cluster.nodes[2])
        qemu_io(cluster, VOLUME, "write -P 2 0 4k")
        DiskFile(cluster.nodes[1].disks[0]).payload(0)
        cluster.nodes[2].start()
        self.await_stall("damaged blocks")
        self.assertIn(VOLUME, self.newcomer.apply("resync-stalled", "overwrite them"))
        qemu_io(cluster, VOLUME, "write -P 1 0 4k")
        self.assert_whole()

    def test_a_restore_without_a_lost_node(self):
        cluster = self.start(nodes=4)
        backup = f"{cluster.folder}/backup"
        cluster.ctl("metadata", "backup", backup)
        cluster.metadata.kill()
        cluster.nodes[4].kill()
        self.restore(backup)
        self.cure("restoring", "forget it")

    def test_a_last_copy_that_does_not_open(self):
        cluster = self.start(nodes=1, disks_per_node=2, replication=1)
        node, copy = cluster.nodes[1], os.path.join(cluster.folder, "copy")
        node.stop()
        file = DiskFile(node.disks[0])
        for batch in file.batches:
            if any(record["kind"] == "announced" for record in batch["records"]):
                file.rot(batch["offset"] + 100)
        node.start()
        self.newcomer.apply("disk-(missing|failed)", "repaired copy", PATH=file.path, NEW_PATH=copy)
        node.set_flags(disks=f"{copy},{node.disks[1]}")
        node.start()
        cluster.wait_services()
        self.assert_whole()

    def test_the_last_mirror_dies_and_returns(self):
        cluster = self.start(nodes=2, replication=2)
        cluster.kill(cluster.nodes[1])
        qemu_io(cluster, VOLUME, "write -P 2 0 1M")
        self.await_end("chains-changing")
        cluster.kill(cluster.nodes[2])
        cluster.nodes[1].start()
        cluster.wait_services()
        cluster.wait("the preview names the next step", lambda: "disk 201 forget force yes"
                     in self.newcomer.apply("chains-down", "surviving copies"))
        cluster.ctl("disk 201 forget force yes")
        cluster.wait("the preview names the last step", lambda: "recover force yes"
                     in self.newcomer.apply("chains-down", "surviving copies"))
        cluster.ctl("recover force yes")
        cluster.nodes[2].start()
        self.cure("copies-kept-aside", "discard")

    def test_fault_sets_are_named_later(self):
        cluster = self.start(replication=2)
        cluster.ctl("placementGroup default rmDisk 301")
        cluster.ctl("relocator", "status", "--watch")
        cluster.ctl("relocator off")
        for number in (1, 2):
            cluster.wait_healthy()
            cluster.kill(cluster.nodes[number])
            cluster.nodes[number].set_flags(fault_set="rack1")
            cluster.nodes[number].start()
            cluster.wait_services()
        kind = "mirrors-share-fault-set"
        self.newcomer.apply(kind, "let the relocator")
        self.assertIn("rack1", self.newcomer.apply(kind, "wrong rack"))
        qemu_io(cluster, VOLUME, "write 1M 30M")
        cluster.ctl("mgmtConfig backgroundLimit 1M")
        self.newcomer.apply(kind, "another fault set")
        self.await_listed(kind, "(rebuild|relocation)")
        cluster.ctl("mgmtConfig backgroundLimit -")
        self.await_end(kind)
        self.assert_whole()

    def test_an_iscsi_controller_is_down(self):
        cluster = self.start()
        cluster.kill(cluster.client)
        for words in ("setBaseName iqn.2026-01.com.example", "portalGroup g create",
                      "portalGroup g addNet 127.0.0.250/24",
                      "portal create portalGroup g address 127.0.0.2 controller 1"):
            cluster.ctl("iscsi config " + words)
        self.assertIn("127.0.0.2", self.newcomer.apply("iscsi", "list the portals"))


class DriveRemediesTest(RemedyCase):
    def scrub(self):
        self.cluster.ctl("disk 101 scrub start")
        self.await_scrub()

    def await_scrub(self):
        self.cluster.wait("the scrub has ended", poll_s=0.5, condition=lambda: (
            not self.cluster.ctl_json("disk 101 scrub")["scrubbing"]))

    def device_fault(self, node):
        fault = DeviceFault(f"{self.cluster.folder}/fault")
        self.restart_with(node, DEVICE_FAULT=fault.path,
                          LD_PRELOAD=os.path.abspath("tests/chaos/libdevice_fault.so"))
        return fault

    def test_a_drive_reports_that_it_is_failing(self):
        node = self.start(nodes=2, replication=2).nodes[1]
        if os.path.exists("/run/storpool-drives.sock"):
            self.skipTest("the node would ask this machine's drive helper")
        node.stop()
        loop = subprocess.run(["/sbin/losetup", "--find", "--show", node.disks[0]],
                              capture_output=True, text=True, check=False)
        if loop.returncode != 0:
            self.skipTest(f"needs root for a loop device: {loop.stderr}")
        self.addCleanup(subprocess.run, ["/sbin/losetup", "--detach", loop.stdout.strip()])
        node.set_flags(disks=loop.stdout.strip())
        path = self.path_with("smartctl", """echo '{"smart_status": {"passed": false}}'""")
        with mock.patch.dict(os.environ, PATH=path):
            node.start()
        self.cure("drive-ages", "replace the drive")
        self.assert_whole()

    def test_a_damaged_index(self):
        cluster = self.start(OldLevelCluster)  # From level 4 on, a disk rebuilds its index.
        self.scrub()  # It ends with a checkpoint, which writes the index.
        file = DiskFile(cluster.nodes[1].disks[0])
        file.page(0)
        file.page(1)
        cluster.ctl("disk 101 scrub start")
        self.cure("index-damaged", "replace the drive")
        self.assert_whole()

    def test_more_lost_blocks_than_a_disk_lists(self):
        cluster = self.start(nodes=1, replication=1)
        file = DiskFile(cluster.nodes[1].disks[0])
        for block in range(70):
            file.payload(block * 4096)
        self.scrub()
        self.newcomer.apply("blocks-lost", "scrub it again")
        self.await_scrub()
        for count in (64, 6):
            cluster.wait(f"{count} blocks are listed", lambda count=count: cluster.ctl(
                "disk 101 scrub").count("at offset") == count)
            listed = self.newcomer.apply("blocks-lost", "lists them")
            offsets = re.findall(r"at offset (\d+)", listed)
            self.assertEqual(len(offsets), count, listed)
            qemu_io(cluster, VOLUME, *(f"write -P 1 {offset} 4k" for offset in offsets))
        self.await_end("blocks-lost")
        self.assert_whole()

    def test_a_slow_disk_that_has_to_stay(self):
        cluster = self.start(replication=1)
        self.device_fault(cluster.nodes[1]).begin(cluster.nodes[1].disks[0], 300)

        def is_reported():
            qemu_io(cluster, VOLUME, *(f"write {mib}M 4k" for mib in range(1, 256, 32)))
            return self.findings("disk-slow")

        cluster.wait("the disk is reported as slow", is_reported)
        self.assertIn("stays in service", cluster.ctl("explain"))
        self.cure("disk-slow", "replace the drive")
        self.assert_whole()

    def test_a_hanging_drive_delays_a_failover(self):
        cluster = self.start()
        fault = self.device_fault(cluster.nodes[1])
        fault.begin(cluster.nodes[1].disks[0])
        self.newcomer.by_hand["pull it first"] = fault.end  # Pulling ends its requests, too.
        cluster.nodes[2].kill()
        remedy = self.newcomer.remedy_of("chains-changing", "the alarms name the disk")
        cluster.wait("they name it", lambda: "disk 101" in self.newcomer.follow(remedy), poll_s=1)
        cluster.nodes[2].start()
        self.cure("disk-failed", "replace the drive")
        self.assert_whole()


class WorkRemediesTest(RemedyCase):
    def test_the_cluster_fills_within_days(self):
        cluster = self.start(nodes=1, replication=1)
        clock, later = Path(cluster.folder, "clock"), Path(cluster.folder, "later")
        clock.write_text("+0", encoding="ascii")
        later.write_text("+2d", encoding="ascii")
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        self.restart_with(cluster.metadata, LD_PRELOAD=library, FAKETIME_NO_CACHE="1",
                          FAKETIME_TIMESTAMP_FILE=str(clock))
        cluster.wait("the disk has reported", lambda: cluster.ctl_json("capacity")["usable"])
        pause(3)  # Growth is measured from the first sample, which no command shows.
        qemu_io(cluster, VOLUME, "write 1M 100M")
        later.replace(clock)
        self.assertIn(VOLUME, self.newcomer.apply("cluster-filling", "what uses the space"))
        qemu_io(cluster, VOLUME, "discard 1M 100M")
        self.await_end("cluster-filling")

    def test_waiting_for_a_resync_and_a_move(self):
        cluster = self.start(nodes=2, disks_per_node=2, replication=2)
        cluster.ctl("mgmtConfig backgroundLimit 1M")
        cluster.kill(cluster.nodes[2])
        qemu_io(cluster, VOLUME, *(f"write {mib}M 8M" for mib in range(1, 256, 32)))
        cluster.nodes[2].start()
        self.await_listed("chains-syncing", "resync")
        self.cure("chains-syncing", "lift the limit")
        cluster.wait_healthy()
        cluster.ctl("mgmtConfig backgroundLimit 1M")
        cluster.ctl("disk 101 softEject")
        self.await_listed("chains-moving", "relocation")
        self.cure("chains-moving", "lift the limit")

    def test_waiting_for_a_rebuild(self):
        cluster = self.start(nodes=4)
        qemu_io(cluster, VOLUME, *(f"write {mib}M 8M" for mib in range(1, 256, 32)))
        cluster.ctl("mgmtConfig backgroundLimit 1M")
        cluster.ctl("disk 101 remove")
        cluster.ctl("disk 101 forget")
        self.await_listed("chains-degraded", "rebuild")
        self.cure("chains-degraded", "lift the limit")

    def test_a_maintenance_ends_in_time(self):
        self.start().ctl("maintenance set node 1 duration 1h")
        self.cure("maintenance", "end the maintenance")


class MetadataRemediesTest(RemedyCase):
    def share_with_own_etcd(self, count):
        cluster = self.cluster
        for number in range(count):
            place = "address", "127.0.0.1", "port", str(port_pair())
            if number == 0:
                cluster.metadata.stop()
                cluster.ctl("metadata", "share", cluster.folder_of(0), *place)
                cluster.metadata.start()
            else:
                cluster.join(number, *place)
            cluster.wait("its member votes", poll_s=0.5, condition=lambda wanted=number + 1: sum(
                member["status"] in ("leads", "follows")
                for member in cluster.ctl_json("metadata status")["etcd"]) == wanted)

    def test_an_old_cluster_is_not_locked(self):
        self.start(OldLevelCluster)
        self.cure("not-locked", "lock it")
        self.assert_whole()

    def test_an_old_cluster_forgets_a_volume(self):
        cluster = self.start(OldLevelCluster)
        backup = f"{cluster.folder}/backup"
        cluster.ctl("metadata", "backup", backup)
        cluster.ctl("volume later create size 32M template t")
        cluster.ctl("attach volume later client 1")
        qemu_io(cluster, "later", "write 0 4k")
        cluster.metadata.kill()
        self.restore(backup)
        self.newcomer.apply("forgotten-volumes", "rescan")
        self.cure("forgotten-volumes", "adopt them")
        self.assertEqual(len(cluster.ctl_json("volume list")), 2)

    def test_a_daemon_is_down(self):
        cluster = self.start(SharedMetadataCluster, nodes=1, replication=1)
        self.share_with_own_etcd(3)
        daemon, address = cluster.all_metadata()[2], cluster.addresses[2]
        self.newcomer.daemons[f"metadata daemon {address}"] = daemon
        daemon.kill()
        remedy = self.newcomer.remedy_of("metadata", "restart it")
        self.assertEqual(remedy["machine"], f"metadata daemon {address}")
        self.cure("metadata-votes", "restart the daemon")
        self.await_end("metadata")

    def test_an_external_etcd_member_is_down(self):
        cluster = self.start(SharedMetadataCluster, nodes=1, replication=1)
        cluster.share()
        cluster.etcd[2].kill()
        address = cluster.etcd_addresses.split(",")[2]
        cluster.wait("it is named", poll_s=0.5, condition=lambda: f"{address} does not answer"
                     in self.newcomer.apply("metadata-votes", "find the member"))
        cluster.etcd[2].start()
        self.await_end("metadata-votes")

    def test_cloned_daemons(self):
        cluster = self.start(SharedMetadataCluster, nodes=1, replication=1)
        cluster.share()
        clones = {
            "client 1": self.clone(cluster.client, "nbd"),
            "node 1": self.clone(cluster.nodes[1], "listen", disks=cluster.nodes[1].disks[0]),
            f"metadata daemon {cluster.addresses[2]}": self.clone(
                cluster.all_metadata()[2], "listen", folder=cluster.folder_of(2))}

        def all_are_reported():
            for clone in clones.values():
                if not clone.running():  # as systemd does
                    clone.start()
            return len(self.findings("duplicate-id")) == len(clones)

        cluster.wait("the clones are reported", all_are_reported, 120, poll_s=1)
        for finding in self.findings("duplicate-id"):
            [remedy] = finding["remedies"]
            self.assertRegex(remedy["machine"], r"^127\.0\.0\.1\b")
            self.assertNotIn(remedy["machine"], cluster.addresses)
            self.newcomer.daemons[remedy["machine"]] = clones[finding["subject"]]
            self.newcomer.follow(remedy)
        self.await_end("duplicate-id")
        self.assert_whole()

    def clone(self, original, address_flag, **paths):
        clone = Process(original.role, original.number, original.command, original.log + "-clone")
        clone.set_flags(**{address_flag: f"127.0.0.1:{free_port()}"})
        self.addCleanup(lambda: clone.running() and clone.kill())
        for flag, path in paths.items():
            original.stop()
            subprocess.run(["cp", "-a", "--sparse=always", path, path + "-clone"], check=True)
            clone.set_flags(**{flag: path + "-clone"})
            original.start()
        self.cluster.wait("the original is back", lambda: not findings_of(self.cluster))
        return clone


if __name__ == "__main__":
    unittest.main()
