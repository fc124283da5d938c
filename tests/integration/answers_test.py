"""What commands say of real daemons is so: what they hold, what is left to do, how they are."""
import subprocess
import unittest

from tests.integration.fixture import MIB, VOLUME, RunningCluster

DISKS = ("101", "201", "301")


def exit_code(cluster, *words):
    """Of storpoolctl."""
    return subprocess.run([cluster.programs["storpoolctl"],
                           f"--metadata={cluster.metadata_address}", *words],
                          stdout=subprocess.DEVNULL, check=False).returncode


class AnswersTest(unittest.TestCase):
    def test_what_was_written_is_counted_before_anybody_reads(self):
        with RunningCluster(size_mib=128) as cluster:
            subprocess.run(["qemu-io", "-f", "raw", "-c", "write -q -P 7 0 64M",
                            cluster.nbd_uri(VOLUME)], check=True)
            [space] = cluster.ctl_json("volume", "usedSpace")
            self.assertEqual(space["storedSize"], 64 * MIB)
            [status] = cluster.ctl_json("volume", "status")
            self.assertEqual(status["storedSize"], 64 * MIB)
            cluster.wait("every mirror has counted its writes", lambda: all(
                cluster.ctl_json("disk", "list")[disk]["writtenBytes"] == 64 * MIB
                for disk in DISKS))

    def test_a_disk_that_cannot_be_emptied_is_not_called_empty(self):
        with RunningCluster(size_mib=64) as cluster:
            cluster.ctl("disk", "101", "softEject")  # three copies need all three nodes
            self.assertEqual(exit_code(cluster, "relocator", "status", "--watch"), 4)
            self.assertEqual(exit_code(cluster, "volume", "status", "--watch"), 4)
            self.assertEqual(cluster.ctl_json("relocator", "status")["volumesToRelocate"], 1)
            cluster.ctl("disk", "101", "softEject", "cancel")
            self.assertEqual(exit_code(cluster, "relocator", "status", "--watch"), 0)

    def test_a_node_that_is_stopped_is_missed_and_no_alarm(self):
        with RunningCluster(size_mib=64) as cluster:
            cluster.wait_healthy()  # its chains have just been made
            self.assertEqual(exit_code(cluster, "status", "check"), 0)
            self.assertEqual(cluster.nodes[2].stop(), 0)
            cluster.wait("node 2 is missed", lambda: exit_code(cluster, "status", "check") == 4)
            self.assertEqual(cluster.ctl_json("status")["alarms"], [])
            cluster.kill(cluster.nodes[3])
            cluster.wait("node 3 is an alarm", lambda: cluster.ctl_json("status")["alarms"])
            cause, *others = cluster.ctl_json("status")["reasons"]
            self.assertIn("node 2 is down", cause)
            self.assertIn("have only one copy", str(others))
            cluster.ctl("alarm", "clear")
            self.assertEqual(cluster.ctl_json("status")["alarms"], [])


if __name__ == "__main__":
    unittest.main()
