"""The data path of a cluster in use becomes encrypted, daemon by daemon."""
import os
import unittest

import nbd

from tests.integration.fixture import MIB, VOLUME, RunningCluster, restart, wait_for_line
from tests.integration.load import Load


class EncryptionTest(unittest.TestCase):
    def test_in_two_rounds(self):
        with RunningCluster(size_mib=64) as cluster:
            with Load(cluster, self):
                for process in (*cluster.nodes.values(), cluster.client):
                    restart(cluster, process, encryption="data")
                for node in cluster.nodes.values():
                    restart(cluster, node, encryption="strict")
            device, large = nbd.NBD(), os.urandom(8 * MIB)
            device.connect_uri(cluster.nbd_uri(VOLUME))
            device.pwrite(large, 28 * MIB)
            self.assertEqual(device.pread(len(large), 28 * MIB), large)
            device.shutdown()
            cluster.nodes[1].stop()
            cluster.nodes[1].set_flags(encryption="auto")
            cluster.nodes[1].start()
            wait_for_line(cluster, cluster.nodes[2], "does not encrypt.*STORPOOL_ENCRYPTION=data")


if __name__ == "__main__":
    unittest.main()
