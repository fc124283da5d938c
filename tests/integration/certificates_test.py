"""Certificates that are renewed, end, or are wrong, and clocks that are, while a volume is written:
each is said on both sides, and no write fails."""
import os
import shutil
import socket
import ssl
import unittest
import urllib.request

from tests.integration.fixture import (
    RunningCluster,
    only_if_long,
    programs,
    restart,
    wait_for_line,
    wait_for_writes,
)
from tests.integration.load import Load
from tests.integration.own_authority import make_authority
from tests.integration.stubs import make_token, save_authority
from tools.cluster import Cluster, CommandFailed

DAY_S = 24 * 3600
LEFT = "127.0.0.1 disconnected during the TLS handshake.*valid until"


class ClusterWithClocks(Cluster):
    """The date of each role is the test's to set."""

    def clock_of(self, role):
        return {"LD_PRELOAD": os.path.abspath("tests/integration/libshifted_time.so"),
                "SHIFTED_TIME_FILE": os.path.join(self.folder, f"{role}.time")}

    def shift(self, days, *roles):
        for role in roles:
            path = self.clock_of(role)["SHIFTED_TIME_FILE"]
            with open(path + ".new", "w", encoding="ascii") as file:
                file.write(str(days * DAY_S))
            os.replace(path + ".new", path)

    def _process(self, role, number, command, disks=()):
        settings = [f"{name}={value}" for name, value in self.clock_of(role).items()]
        return super()._process(role, number, ["env", *settings, *command], disks)


class RunningWithClocks(RunningCluster):
    def new_cluster(self):
        return ClusterWithClocks(self.folder, programs(), disk_size=self.disk_size, sparse=True)


class CertificatesTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(RunningWithClocks(size_mib=64))
        self.authority = save_authority(self.cluster)
        self.token = make_token(self.cluster, "guest", "read")
        self.port = self.cluster.metadata_address.split(":")[1]
        self.load = self.enterContext(Load(self.cluster, self))

    def tearDown(self):
        self.assertEqual(self.load.writer.reconnects, 0)

    def guest_asks(self, *options):
        return self.cluster.ctl(*options, "status", settings={
            "STORPOOL_TOKEN": self.token, "STORPOOL_AUTHORITY": self.authority,
            **self.cluster.clock_of("guest")})

    def shown(self):
        return ssl.get_server_certificate(("127.0.0.1", int(self.port)))

    def test_those_of_the_cluster(self):
        cluster = self.cluster
        first = self.shown()
        cluster.shift(9, "metadata")
        self.assertEqual(self.shown(), first)
        for days in (11, 400, 0):
            before = self.shown()
            cluster.shift(days, "metadata", "guest")
            self.assertNotEqual(self.shown(), before)
            self.assertIn("healthy", self.guest_asks())
        for days in (1, -1):
            cluster.shift(days, "guest")
            self.assertIn("healthy", self.guest_asks())
        cluster.shift(-8, "guest")
        with self.assertRaisesRegex(CommandFailed, "valid from .* local date is .*set the clocks"):
            self.guest_asks()
        # To all nodes the certificate has ended, and they have to connect anew.
        cluster.shift(100, "node")
        cluster.shift(-1, "client")
        restart(cluster, cluster.metadata, http_certificate="cluster")
        self.load.kill_and_bring_back(2)
        wait_for_line(cluster, cluster.nodes[1], "presents a certificate that is valid from")
        wait_for_line(cluster, cluster.client, "the clock of metadata is 24 hours ahead")
        wait_for_line(cluster, cluster.metadata, "the clock of 127.0.0.1 is 24 hours behind")
        request = urllib.request.Request(f"https://{cluster.http_address}/ctrl/1.0/VolumesList",
                                         headers={"Authorization": f"Storpool v1:{self.token}"})
        with urllib.request.urlopen(request, timeout=30, context=ssl.create_default_context(
                cafile=self.authority)) as answer:
            self.assertEqual(answer.status, 200)

    def test_names(self):
        cluster = self.cluster
        restart(cluster, cluster.metadata, listen=f"localhost:{self.port}", names="api.example")
        trust = ssl.create_default_context(cafile=self.authority)
        with socket.create_connection(("127.0.0.1", self.port)) as plain:
            trust.wrap_socket(plain, server_hostname="api.example").close()
        same_machine = f"--metadata=[::ffff:127.0.0.1]:{self.port}"
        with self.assertRaisesRegex(CommandFailed, "for api.example, .*not for ::ffff.*--names"):
            self.guest_asks(same_machine)
        self.assertIn("healthy", cluster.ctl(same_machine, "status"))  # Members need no name.

    @only_if_long
    def test_the_operators_own(self):
        cluster = self.cluster
        own, later = (os.path.join(cluster.folder, name) for name in ("own", "later"))
        make_authority(own)
        restart(cluster, cluster.metadata, certificate=f"{own}/server-cert.pem",
                key=f"{own}/server-key.pem")
        with self.assertRaisesRegex(CommandFailed, "not signed by.*CA.*STORPOOL_AUTHORITY"):
            self.guest_asks()
        wait_for_line(cluster, cluster.metadata, LEFT)
        self.authority = f"{own}/ca-cert.pem"
        self.assertRegex(self.guest_asks(), "warning: the certificate .* expires on")
        cluster.shift(3, "metadata", "node", "client", "guest")
        with self.assertRaisesRegex(CommandFailed, "or renew it"):
            self.guest_asks()
        restart(cluster, cluster.nodes[1], authority=self.authority)
        wait_for_line(cluster, cluster.nodes[1], "or renew it")
        self.assertIn("expired on", cluster.ctl("status"))
        cluster.shift(0, "metadata", "node", "client", "guest")
        make_authority(later)
        shutil.copy(f"{later}/server-cert.pem", own)
        self.assertIn("is not the key of", self.guest_asks())  # The last good one stays.
        shutil.copy(f"{later}/server-key.pem", own)
        self.authority = f"{later}/ca-cert.pem"
        self.assertIn("healthy", self.guest_asks())
        # A node at work that meets a foreign certificate says so, and does not end.
        cluster.metadata.stop()
        cluster.metadata.start()
        wait_for_line(cluster, cluster.nodes[1], "not signed by the trusted CA")
        wait_for_writes(cluster, self.load.writer)
        self.assertTrue(cluster.nodes[1].running())


if __name__ == "__main__":
    unittest.main()
