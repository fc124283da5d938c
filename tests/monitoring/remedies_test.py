"""The remedies that explain_test does not reach, because it takes the first that works: each runs
as printed, and ends its finding."""

import os
import shutil
import signal
import subprocess
import unittest

from tests.integration.fixture import VOLUME, RunningCluster
from tests.integration.offline import DiskFile, qemu_io
from tests.monitoring.newcomer import Newcomer, findings_of


class RemediesTest(unittest.TestCase):
    def start(self, **options):
        self.cluster = self.enterContext(RunningCluster(size_mib=256, disk_size="384M", **options))
        self.cluster.wait_healthy()
        self.newcomer = Newcomer(self.cluster)
        qemu_io(self.cluster, VOLUME, "write -P 1 0 1M")
        return self.cluster

    def await_end(self, kind):
        self.cluster.wait(f"{kind} has ended", lambda: all(
            finding["kind"] != kind for finding in findings_of(self.cluster)))

    def cure(self, kind, text, **known):
        self.newcomer.apply(kind, text, **known)
        self.await_end(kind)

    def assert_whole(self):
        self.cluster.wait_healthy()
        qemu_io(self.cluster, VOLUME, "read -P 1 0 1M")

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
        self.await_stall("overwrite it")
        self.assertIn("overwrite it", self.newcomer.apply("resync-stalled", "the alarms"))
        self.newcomer.apply("resync-stalled", "restart the disk's node")
        qemu_io(cluster, VOLUME, "write -P 1 0 4k")
        self.assert_whole()

    def test_a_restore_without_a_lost_node(self):
        cluster = self.start(nodes=4)
        folder, backup = os.path.dirname(cluster.cluster_file), f"{cluster.folder}/backup"
        cluster.ctl("metadata", "backup", backup)
        cluster.metadata.kill()
        cluster.nodes[4].kill()
        shutil.rmtree(os.path.join(folder, "store"))
        cluster.ctl("metadata", "restore", backup, folder)
        cluster.metadata.start()
        cluster.wait_services()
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
        self.newcomer.by_hand["stop the node"] = node.stop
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
        self.assertIn("rack1", self.newcomer.apply(kind, "is wrong"))
        self.cure(kind, "another fault set", DISK_ID="301")
        self.assert_whole()

    def test_an_iscsi_controller_is_down(self):
        cluster = self.start()
        cluster.kill(cluster.client)
        for words in ("setBaseName iqn.2026-01.com.example", "portalGroup g create",
                      "portalGroup g addNet 127.0.0.250/24",
                      "portal create portalGroup g address 127.0.0.2 controller 1"):
            cluster.ctl("iscsi config " + words)
        self.assertIn("127.0.0.2", self.newcomer.apply("iscsi", "list the portals"))


if __name__ == "__main__":
    unittest.main()
