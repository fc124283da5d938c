"""What is said of metadata's own daemons and of etcd, and how one that is lost for good leaves."""
import unittest

from tests.integration.shared_metadata import SharedMetadataCluster
from tools.cluster import CommandFailed, wait_until


class MetadataStatusTest(unittest.TestCase):
    def test_a_lost_daemon_is_told_and_removed(self):
        with SharedMetadataCluster(size_mib=64) as cluster:
            self.assertIn("leads in term", cluster.ctl("metadata", "status"))
            self.assertEqual(cluster.ctl("metadata", "status").count("\n"), 1)
            cluster.share()

            def status():
                return cluster.ctl_json("metadata", "status")

            def statuses(kind):
                return sorted(one["status"] for one in status()[kind])

            well = ["follows", "follows", "leads"]
            cluster.wait("all are well", lambda: statuses("daemons") == statuses("etcd") == well)
            self.assertEqual(status()["outlook"], "any one may be lost")
            cluster.wait_healthy()
            self.assertNotIn("warning", cluster.ctl("status"))

            leader = cluster.leader()
            lost = next(d for d in cluster.more_metadata if d is not leader)
            address = cluster.addresses[lost.number]
            self.refuses(cluster, address, "'force' stops it")
            self.refuses(cluster, cluster.addresses[leader.number], "'force' stops it")
            self.refuses(cluster, "10.0.0.9:7480", "there is no metadata daemon")
            lost.kill()
            wait_until("one is away", lambda: statuses("daemons") == ["away", "follows", "leads"])
            line = cluster.ctl("status")
            self.assertIn(" healthy: ", line)
            self.assertIn(f"warning: the metadata daemon at {address} is down", line)

            cluster.ctl("metadata", "remove", address)
            wait_until("two are left", lambda: statuses("daemons") == ["follows", "leads"])
            lost.start()
            wait_until("it has ended", lambda: lost.popen.poll() is not None)
            self.assertIn("was removed", lost.log_tail())
            self.assertEqual(statuses("daemons"), ["follows", "leads"])

    def refuses(self, cluster, daemon, why):
        with self.assertRaises(CommandFailed) as refused:
            cluster.ctl("metadata", "remove", daemon)
        self.assertIn(why, str(refused.exception))


if __name__ == "__main__":
    unittest.main()
