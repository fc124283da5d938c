"""A machine is lost that has a node, the leader of metadata and a member of etcd."""
import time
import unittest

from tests.chaos.time_limits import report_time
from tests.integration.fixture import VOLUME, in_background, wait_for_writes
from tests.integration.shared_metadata import SharedMetadataCluster
from tests.integration.stamps import StampWriter


class LostMachineTest(unittest.TestCase):
    def test_volumes_go_on(self):
        with SharedMetadataCluster(size_mib=64) as cluster:
            cluster.share()
            cluster.change("before")
            writer = StampWriter(cluster.nbd_uri(VOLUME), blocks=2048, seed=5)
            running = in_background(writer.run)
            wait_for_writes(cluster, writer)
            leader = cluster.leader()
            lost = [leader, cluster.etcd[0], cluster.nodes[2]]
            for process in lost:
                process.popen.kill()
            for process in lost:
                process.popen.wait()
            began = time.monotonic()
            wait_for_writes(cluster, writer)
            cluster.change("after")
            print(f"writes and changes go on after {time.monotonic() - began:.1f} s; the longest "
                  f"write took {writer.longest_gap_s:.1f} s")
            for process in lost:
                process.start()
            cluster.wait_healthy()
            writer.stop = True
            running.result()
            self.assertEqual(writer.reconnects, 0)
            report_time("I/O pause after a machine with the metadata leader is lost",
                        writer.longest_gap_s)
            self.assertEqual(writer.verify(), [])


if __name__ == "__main__":
    unittest.main()
