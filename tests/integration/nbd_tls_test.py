"""NBD secured by TLS, as clients use it: certificates on both sides, or a key that both have."""
import os
import shutil
import socket
import struct
import subprocess
import unittest

import nbd

from tests.integration.fixture import VOLUME, RunningCluster
from tests.integration.own_authority import make_authority
from tests.monitoring.newcomer import Newcomer, findings_of


class NbdTlsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.running = RunningCluster(size_mib=64)
        cls.cluster = cls.running.__enter__()
        cls.addClassCleanup(cls.running.__exit__, None, None, None)
        cls.ours = os.path.join(cls.cluster.folder, "tls")
        cls.others = os.path.join(cls.cluster.folder, "others")
        make_authority(cls.ours)
        make_authority(cls.others)
        cls.keys = os.path.join(cls.cluster.folder, "keys.psk")
        with open(cls.keys, "w", encoding="ascii") as file:
            file.write("# of this machine\nqemu:" + "0123456789abcdef" * 4 + "\n")

    def restart(self, credentials):
        self.cluster.client.stop()
        command = [word for word in self.cluster.client.command if "--nbd_tls" not in word]
        self.cluster.client.command = [*command, f"--nbd_tls={credentials}"]
        self.cluster.client.start()
        self.cluster.wait_services()
        self.cluster.wait("the volume is attached again", lambda: all(
            a["ready"] for a in self.cluster.ctl_json("attach", "list")))

    def connect(self, tls=nbd.TLS_REQUIRE, certificates=None, keys=None):
        client = nbd.NBD()
        client.set_tls(tls)
        if certificates is not None:
            client.set_tls_certificates(certificates)
        if keys is not None:
            client.set_tls_username("qemu")
            client.set_tls_psk_file(keys)
        client.set_export_name(VOLUME)
        host, port = self.cluster.nbd_address.split(":")
        client.connect_tcp(host, port)
        return client

    def test_the_authority_of_the_cluster(self):
        self.restart("cluster")
        folder = os.path.join(self.cluster.folder, "guest")
        self.cluster.ctl(f"--cluster={self.cluster.cluster_file}", "access", "certificate", "guest",
                         folder)
        client = self.connect(certificates=folder)
        client.pwrite(b"c" * 512, 0)
        self.assertEqual(client.pread(512, 0), b"c" * 512)
        client.shutdown()
        self.read_with_qemu(folder)
        # Only the newest versions of QEMU accept this key usage if it is marked critical.
        usage = subprocess.check_output(["openssl", "x509", "-in", f"{folder}/client-cert.pem",
                                         "-noout", "-ext", "keyUsage"], text=True)
        self.assertRegex(usage, r"Key Usage:\s+Digital Signature")
        for name in ("client-cert.pem", "client-key.pem"):
            shutil.copy(os.path.join(self.others, name), folder)
        with self.assertRaises(nbd.Error):
            self.connect(certificates=folder)

    def certificate_warnings(self):
        return [one["text"] for one in findings_of(self.cluster)
                if one["kind"] == "guest-certificate"]

    def test_a_guests_certificate_that_expires_soon(self):
        self.restart("cluster")

        def guest(name, days):
            folder = os.path.join(self.cluster.folder, name)
            self.cluster.ctl(f"--cluster={self.cluster.cluster_file}", "access", "certificate",
                             name, folder, "days", str(days))
            return self.connect(certificates=folder)

        def await_warnings(*names):
            self.cluster.wait(f"only {names} expire", lambda: names == tuple(
                text.split()[5] for text in self.certificate_warnings()))

        guest("later", 31).shutdown()
        old = guest("vm1", 28)
        await_warnings("vm1")
        folder = os.path.join(self.cluster.folder, "vm1")
        Newcomer(self.cluster).apply("guest-certificate", "issue", DIRECTORY=folder)
        self.connect(certificates=folder).shutdown()
        guest("nightly", 29).shutdown()
        await_warnings("vm1", "nightly")  # The first connection still depends on the old one.
        old.shutdown()
        await_warnings("nightly")

    def test_an_expired_certificate_is_refused_and_named(self):
        self.restart(self.ours)
        folder = shutil.copytree(self.ours, os.path.join(self.cluster.folder, "expired"))
        subprocess.run(["openssl", "x509", "-req", "-in", "client.csr", "-days", "0",
                        "-CA", "ca-cert.pem", "-CAkey", "ca-key.pem", "-out", "client-cert.pem"],
                       cwd=folder, check=True)
        with self.assertRaises(nbd.Error):
            self.connect(certificates=folder)
        self.cluster.wait("it is a finding", lambda: any(
            "expired on" in text for text in self.certificate_warnings()))
        self.assertIn("certificate has expired", self.cluster.client.log_tail())

    def test_certificates_on_both_sides(self):
        self.restart(self.ours)
        device = self.cluster.ctl_json("attach", "list")[0]["device"]
        self.assertEqual(device, f"nbds://{self.cluster.nbd_address}/{VOLUME}")
        client = self.connect(certificates=self.ours)
        self.assertTrue(client.get_tls_negotiated())
        block = os.urandom(1 << 20)  # many records of TLS, received straight into their place
        for at in range(8):
            client.pwrite(block, at << 20)
        self.assertEqual(client.pread(1 << 20, 5 << 20), block)
        small = os.urandom(512)
        client.pwrite(small, 512)
        self.assertEqual(client.pread(1536, 0), block[:512] + small + block[1024:1536])
        client.shutdown()
        self.read_with_qemu(self.ours)

    def read_with_qemu(self, certificates):
        host, port = self.cluster.nbd_address.split(":")
        found = subprocess.run(
            ["qemu-img", "compare", "--object",
             f"tls-creds-x509,id=t,dir={certificates},endpoint=client", "--image-opts",
             f"driver=nbd,host={host},port={port},export={VOLUME},tls-creds=t",
             f"driver=nbd,host={host},port={port},export={VOLUME},tls-creds=t"],
            capture_output=True, text=True, check=False)
        self.assertIn("identical", found.stdout, found.stderr)

    def test_who_may_not(self):
        self.restart(self.ours)
        with self.assertRaises(nbd.Error) as refused:
            self.connect(tls=nbd.TLS_DISABLE)
        print(refused.exception)
        with self.assertRaises(nbd.Error):
            self.connect(certificates=self.others)
        without = os.path.join(self.cluster.folder, "without")
        os.makedirs(without, exist_ok=True)
        shutil.copy(f"{self.ours}/ca-cert.pem", without)
        with self.assertRaises(nbd.Error):
            self.connect(certificates=without).pread(512, 0)
        self.connect(certificates=self.ours).shutdown()
        # Nobody comes in without one while the authority's is being replaced.
        os.rename(f"{self.ours}/ca-cert.pem", f"{self.ours}/ca-cert.old")
        try:
            with self.assertRaises(nbd.Error):
                self.connect(certificates=without).pread(512, 0)
        finally:
            os.rename(f"{self.ours}/ca-cert.old", f"{self.ours}/ca-cert.pem")
        self.assertIn("ca-cert.pem cannot be read", self.cluster.client.log_tail())

    def test_what_came_before_tls_does_not_count(self):
        self.restart(self.ours)
        host, port = self.cluster.nbd_address.split(":")
        with socket.create_connection((host, int(port)), timeout=10) as client:
            client.recv(18, socket.MSG_WAITALL)
            start_tls, ask_for_list = (b"IHAVEOPT" + struct.pack(">II", o, 0) for o in (5, 3))
            client.sendall(struct.pack(">I", 3) + start_tls + ask_for_list)
            try:
                while client.recv(4096):
                    pass
            except ConnectionResetError:
                pass
        self.assertIn("it sent more before TLS had begun", self.cluster.client.log_tail())
        self.assertTrue(self.cluster.client.running())

    def test_a_key_of_both(self):
        self.restart(self.keys)
        client = self.connect(keys=self.keys)
        client.pwrite(b"k" * 4096, 0)
        self.assertEqual(client.pread(4096, 0), b"k" * 4096)
        client.shutdown()
        other = os.path.join(self.cluster.folder, "other.psk")
        with open(other, "w", encoding="ascii") as file:
            file.write("qemu:" + "00" * 32 + "\n")
        with self.assertRaises(nbd.Error):
            self.connect(keys=other)
        # What is renewed counts for the next connection.
        shutil.copy(other, self.keys)
        self.connect(keys=other).shutdown()
        os.remove(self.keys)
        with self.assertRaises(nbd.Error) as broken:
            self.connect(keys=other)
        print(broken.exception)
        self.assertIn("keys.psk cannot be read", self.cluster.client.log_tail())

    def test_wrong_files_are_named_at_start(self):
        wrong = os.path.join(self.cluster.folder, "wrong")
        os.makedirs(wrong)
        command = [word for word in self.cluster.client.command
                   if not word.startswith(("--nbd=", "--nbd_tls="))]

        def fails(name, reason):
            ended = subprocess.run([*command, "--nbd=127.0.0.1:0", f"--nbd_tls={wrong}"],
                                   capture_output=True, text=True, check=False, timeout=20)
            self.assertEqual(ended.returncode, 1)
            self.assertIn(f"TLS: {os.path.join(wrong, name)} {reason}", ended.stderr)

        fails("server-cert.pem", "cannot be read")
        with open(os.path.join(wrong, "server-cert.pem"), "w", encoding="ascii") as file:
            file.write("no certificate")
        fails("server-cert.pem", "cannot be used: no start line")
        shutil.copy(f"{self.ours}/server-cert.pem", wrong)
        fails("server-key.pem", "cannot be read")
        shutil.copy(f"{self.others}/server-key.pem", wrong)
        fails("server-key.pem", "cannot be used: key values mismatch")
        subprocess.run(["openssl", "pkey", "-in", f"{self.ours}/server-key.pem", "-aes256",
                        "-passout", "pass:secret", "-out", f"{wrong}/server-key.pem"], check=True)
        fails("server-key.pem", "cannot be used: ")


if __name__ == "__main__":
    unittest.main()
