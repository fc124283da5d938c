"""The data path of a cluster in use becomes encrypted: by one setting, or daemon by daemon."""
import os
import unittest

import nbd

from tests.integration.capture import Capture
from tests.integration.fixture import (
    MIB,
    VOLUME,
    RunningCluster,
    only_if_long,
    restart,
    wait_for_line,
)
from tests.integration.load import Load

MARKER = b"a guest's secret"


class EncryptionTest(unittest.TestCase):
    def is_on_the_wire(self, cluster):
        addresses = [cluster.service(node)["address"] for node in cluster.nodes.values()]
        device, data = nbd.NBD(), MARKER * (MIB // len(MARKER))
        device.connect_uri(cluster.nbd_uri(VOLUME))
        with Capture(int(address.split(":")[1]) for address in addresses) as capture:
            device.pwrite(data, 32 * MIB)
            self.assertEqual(device.pread(MIB, 32 * MIB), data)
            cluster.wait("the capture has the traffic", lambda: capture.size() > 2 * MIB)
        device.zero(8 * MIB, 0)  # for the next load
        device.shutdown()
        return capture.has(MARKER)

    def test_one_setting_switches_it_online(self):
        with RunningCluster(size_mib=64) as cluster:
            self.assertTrue(self.is_on_the_wire(cluster))
            with Load(cluster, self):
                cluster.wait("they are counted", lambda: cluster.status()["unencryptedConnections"])
                self.assertEqual(cluster.ctl("access", "encrypt", "on"),
                                 "encryption on the wire is on: 0 unencrypted connections\n")
                self.assertIn("encryption is on: 0 unencrypted", cluster.ctl("status"))
            self.assertFalse(self.is_on_the_wire(cluster))
            with Load(cluster, self) as load:
                load.kill_and_bring_back(1)
                self.assertEqual(cluster.status()["unencryptedConnections"], 0)
                cluster.ctl("access", "encrypt", "off")
                cluster.wait("they are back", lambda: cluster.status()["unencryptedConnections"])
            cluster.wait("the client has followed", lambda: self.is_on_the_wire(cluster))

    @only_if_long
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
