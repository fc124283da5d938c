"""A client daemon with three reactors, as NBD tools and operators see it."""
import os
import re
import unittest

import nbd

from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tests.integration.own_authority import make_authority

SIZES = {VOLUME: 64, "b": 32, "c": 96}


class ClientReactorsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.running = RunningCluster(size_mib=SIZES[VOLUME])
        cls.cluster = cls.running.__enter__()
        cls.addClassCleanup(cls.running.__exit__, None, None, None)
        for name in ("b", "c"):
            cls.cluster.ctl("volume", name, "create", "size", f"{SIZES[name]}M", "template", "t")
            cls.cluster.ctl("attach", "volume", name, "client", str(cls.cluster.client_id))

    def restart(self, tls):
        self.tls = tls
        self.cluster.client.stop()
        self.cluster.client.set_flags(reactors=3, nbd_tls=tls)
        self.cluster.client.start()
        self.cluster.wait_services()
        self.cluster.wait("the volumes are attached again", lambda: all(
            a["ready"] for a in self.cluster.ctl_json("attach", "list")))
        reactors = re.findall(r"is attached, .* reactor (\d)", self.cluster.client.log_tail(100))
        self.assertCountEqual(reactors[-3:], "012")

    def negotiate(self):
        client = nbd.NBD()
        client.set_opt_mode(True)
        client.add_meta_context("base:allocation")
        if self.tls:
            client.set_tls(nbd.TLS_REQUIRE)
            client.set_tls_certificates(self.tls)
        client.connect_tcp(*self.cluster.nbd_address.split(":"))
        return client

    def browse(self, client):
        for name, size_mib in SIZES.items():
            client.set_export_name(name)
            client.opt_info()
            self.assertEqual(client.get_size(), size_mib * MIB)
            listed = []
            client.opt_list(lambda export, _, listed=listed: listed.append(export))
            self.assertCountEqual(listed, SIZES)
        client.set_export_name("missing")
        self.assertRaises(nbd.Error, client.opt_info)

    def use_all_volumes(self):
        opened = []
        for name in SIZES:
            client = self.negotiate()
            self.browse(client)
            client.set_export_name(name)
            client.opt_go()
            self.assertTrue(client.can_meta_context("base:allocation"))
            data = os.urandom(MIB)
            client.pwrite(data, 0)
            opened.append((name, client, data))
        for name, client, data in opened:
            with self.assertRaisesRegex(Exception, "is open at client"):
                self.cluster.ctl("detach", "volume", name, "client", str(self.cluster.client_id))
            self.assertEqual(client.pread(MIB, 0), data)
            client.shutdown()

    def test_one_address_serves_all_volumes(self):
        self.restart("")
        self.use_all_volumes()
        self.assertCountEqual([a["device"] for a in self.cluster.ctl_json("attach", "list")],
                              map(self.cluster.nbd_uri, SIZES))

    def test_tls_moves_with_the_connection(self):
        certificates = os.path.join(self.cluster.folder, "tls")
        make_authority(certificates)
        self.restart(certificates)
        self.use_all_volumes()


if __name__ == "__main__":
    unittest.main()
