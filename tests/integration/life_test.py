"""An encrypted cluster through all changes of its hosts and keys, under verified writes."""
import glob
import hashlib
import hmac
import os
import pathlib
import re
import shutil
import subprocess
import unittest

import nbd

from tests.integration.fixture import MIB, in_background
from tests.integration.local_site import PATHS, SiteTest, etcd_admits
from tests.integration.stamps import StampWriter

MARKER = b"a guest's secret"


def secret_of(cluster_file):
    return re.search(r"secret (\w+)", pathlib.Path(cluster_file).read_text("ascii"))[1]


def node_admits(address, cluster_file, identity):
    """Whether its TLS takes the key that members derive from the secret."""
    key = hashlib.sha256(b"libstorpool cluster secret\n" + bytes.fromhex(secret_of(cluster_file)))
    shared = hmac.new(key.digest(), b"the key of the data path", "sha256").hexdigest()
    return subprocess.run(
        ["openssl", "s_client", "-connect", address, "-psk", shared, "-psk_identity", identity],
        stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False).returncode == 0


class LifeTest(SiteTest):
    def test_nothing_is_lost_or_left_open(self):
        recovery, leaked, backup = map(self.path, ("recovery-key", "leaked", "backup"))
        subprocess.run([PATHS["storpoolctl"], "disk", "key", "generate", recovery], check=True)
        first, second, third = self.cluster(3, "encrypt", "recoveryKey", recovery)
        os.rename(recovery, recovery + ".safe")
        self.ctl("volume db create size 64M")
        self.ctl("attach volume db client 1")
        uri = f"nbd://127.0.0.1:{self.port + 3}/db"
        device = nbd.NBD()
        device.connect_uri(uri)
        device.pwrite(MARKER * 4096, 40 * MIB)
        device.shutdown()
        self.writer = StampWriter(uri, blocks=256, seed=1, depth=1)
        running = in_background(self.writer.run)
        self.addCleanup(setattr, self.writer, "stop", True)

        added = second.directory + ".disk2"
        self.ctl(f"disk init {added} id 202 size 384M", second)
        self.ctl(f"disk add {added} server 2")
        self.ctl("placementGroup default addDisk 202")
        self.settle()

        fourth = self.new_host()
        self.set_up(fourth, "join", self.token)
        self.settle()

        shutil.copy(first.directory + "/cluster", leaked)
        shutil.copytree(first.directory + "/metadata/etcd", self.path("leaked-etcd"),
                        ignore=shutil.ignore_patterns("data"))
        revoked = self.ctl("token revoked create role admin").strip()
        self.ctl(f"metadata backup {backup}")
        self.rotate(self.hosts)
        self.ctl("token revoked delete revoked")
        valid = self.ctl("token valid create role admin").strip()
        self.ctl("access encrypt on")
        self.settle()

        self.change_disk_key(third)
        self.stop(third)
        self.renumber(third, "127.0.0.13")
        self.settle()

        self.reinstall(second, added, recovery)
        self.restore(backup)
        authority = self.path("authority.pem")
        pathlib.Path(authority).write_text(self.ctl("access authority"), encoding="ascii")
        self.ctl("token list", STORPOOL_TOKEN=valid, STORPOOL_AUTHORITY=authority)
        self.refusal("volume list", STORPOOL_TOKEN=revoked, STORPOOL_AUTHORITY=authority)
        self.assertEqual(self.data("access encrypt"),
                         {"encrypt": True, "switching": False, "unencryptedConnections": 0})
        self.assertIn("any one may be lost", self.ctl("metadata status"))

        self.ctl("host host4 remove")
        self.settle()
        self.writer.stop = True
        running.result()
        self.writer.errors.clear()  # Requests in flight fail in a restore.
        self.assertEqual(self.writer.verify(), [])

        self.assert_opens_no_port(leaked, authority, [first, second, third])
        for host in self.hosts:
            self.stop(host)
        disks = glob.glob(self.path("*.disk*"))
        self.assertEqual(len(disks), 5)
        for disk in disks:
            self.assertNotIn(MARKER, pathlib.Path(disk).read_bytes(), disk)
            subprocess.run(["cli/disk/storpool_disk", f"--key={recovery}", "info", disk],
                           check=True, stdout=subprocess.DEVNULL)

    def change_disk_key(self, third):
        key = third.directory + "/disk-key-2"
        self.ctl(f"disk key generate {key}", third)
        self.ctl("disk 301 remove")
        self.ctl(f"disk key change {third.directory}.disk {key}", third)
        self.ctl(f"disk add {third.directory}.disk server 3")
        os.remove(third.directory + "/disk-key")
        self.settle()

    def reinstall(self, second, added, recovery):
        second.kill()
        shutil.rmtree(second.directory)
        self.await_finding("host-down", "host host2")
        os.rename(recovery + ".safe", recovery)
        self.set_up(second, "join", self.data("cluster token")["token"], "disks", added,
                    "recoveryKey", recovery)
        self.settle()

    def settle(self):
        self.await_calm()
        writes = self.writer.writes
        self.until("it writes", lambda: self.writer.writes > writes + 10)

    def restore(self, backup):
        for host in self.hosts:
            self.stop(host)
            shutil.rmtree(host.directory + "/metadata", ignore_errors=True)
        first = self.hosts[0]
        self.ctl(f"metadata restore {backup} {first.directory}/metadata")
        shutil.copy(first.directory + "/cluster", first.directory + "/metadata")
        for host in self.hosts:
            self.run_again(host)
        self.settle()

    def assert_opens_no_port(self, leaked, authority, hosts):
        for host in hosts:
            for path in glob.glob(host.directory + "/**/cluster", recursive=True):
                self.assertNotIn(secret_of(leaked), pathlib.Path(path).read_text("ascii"), path)
            # With the new CA, as a thief can have it.
            self.assertIn("does not belong to cluster", self.refusal(
                f"--cluster={leaked} --metadata={host.ip}:{self.port} volume list",
                STORPOOL_STATE_FOLDER=self.path("thief"), STORPOOL_AUTHORITY=authority))
            node, etcd = f"{host.ip}:{self.port + 1}", f"{host.ip}:{self.port + 8}"
            self.assertTrue(node_admits(node, host.directory + "/cluster", "storpool member 2"))
            self.assertFalse(node_admits(node, leaked, "storpool member"))
            self.assertTrue(etcd_admits(etcd, host.directory + "/metadata/etcd"))
            self.assertFalse(etcd_admits(etcd, self.path("leaked-etcd")))


if __name__ == "__main__":
    unittest.main()
