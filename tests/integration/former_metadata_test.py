"""The metadata from before a restore runs again, and the operator keeps one side."""
import shutil
import unittest

from tests.integration.fixture import VOLUME
from tests.integration.offline import qemu_io
from tests.integration.shared_metadata import SharedMetadataCluster
from tests.monitoring.newcomer import Newcomer
from tools.cluster import CommandFailed


class FormerMetadataTest(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = self.enterContext(SharedMetadataCluster(size_mib=64))
        self.former, self.restored = cluster.addresses[:2]
        qemu_io(cluster, VOLUME, "write -P 1 0 4k")
        cluster.metadata.kill()
        cluster.ctl("metadata", "restore", cluster.folder_of(0), cluster.folder_of(1))
        cluster.start_further_daemon(1)
        cluster.wait_healthy()
        qemu_io(cluster, VOLUME, "read -P 1 0 4k", "write -P 2 4k 4k")
        cluster.metadata.start()
        self.wait_for(self.former, "metadata-given-up")
        self.wait_for(self.restored, "former-metadata")

    def wait_for(self, address, kind):
        self.cluster.wait(f"{address} reports {kind}", lambda: kind in [
            one["kind"] for one in self.cluster.ctl_json(f"--metadata={address}", "explain")])

    def assert_serves_without(self, number):
        daemon = self.cluster.all_metadata()[number]
        daemon.stop()
        shutil.move(self.cluster.folder_of(number), self.cluster.folder_of(number) + ".former")
        self.cluster.wait_healthy()
        qemu_io(self.cluster, VOLUME, "read -P 1 0 4k", "read -P 2 4k 4k", "write -P 3 8k 4k")

    def test_hosts_that_restart_stay_with_the_restored_one(self):
        for process in self.cluster.processes():
            if process.role != "metadata":
                process.kill()
                process.start()
        self.cluster.wait_services()
        self.cluster.ctl("placementGroup", "later", "create")
        for words in (["token", "list"], ["metadata", "backup", self.cluster.folder + "/backup"]):
            with self.assertRaisesRegex(CommandFailed, "was given up"):
                self.cluster.ctl(f"--metadata={self.former}", *words)
        self.cluster.metadata_address = self.restored
        Newcomer(self.cluster).apply("former-metadata", "^keep this side")
        self.assert_serves_without(0)

    def test_a_second_restore_at_another_address_replaces_the_first(self):
        cluster = self.cluster
        for daemon in cluster.all_metadata():
            daemon.kill()
        cluster.ctl("metadata", "restore", cluster.folder_of(0), cluster.folder_of(2))
        cluster.start_further_daemon(2)
        cluster.wait("it is healthy", lambda: cluster.status()["healthy"])
        qemu_io(cluster, VOLUME, "read -P 2 4k 4k")

    def test_the_former_one_can_be_kept(self):
        Newcomer(self.cluster).apply("metadata-given-up", "continue with this one")
        self.wait_for(self.restored, "metadata-given-up")
        self.assert_serves_without(1)


if __name__ == "__main__":
    unittest.main()
