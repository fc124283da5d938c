"""Encrypted disks and journals, with real daemons and the offline tools."""
import os
import pathlib
import subprocess
import unittest

import nbd

from tests.integration.fixture import MIB, VOLUME, RunningCluster, programs
from tests.integration.load import Load
from tests.released.releases import BELOW_LEVEL_4, programs_of
from tools.cluster import Cluster, CommandFailed

DISK_TOOL = os.path.abspath("cli/disk/storpool_disk")
MARKER = b"a guest's secret"
DATA = MARKER * (4 * MIB // len(MARKER))


class EncryptedCluster(Cluster):
    """Each node has a key source of its own kind. Disk 101 has a journal."""

    def path(self, name):
        return os.path.join(self.folder, name)

    def create(self):
        self.ctl("metadata", "init", self.path("metadata"))
        for name in ("key", "recovery"):
            self.ctl("disk", "key", "generate", self.path(name))
        server = pathlib.Path(self.path("key-server"))
        server.write_text(f'#!/bin/sh\ncat {self.path("key")} && echo "$STORPOOL_DISK"\n')
        server.chmod(0o700)
        os.environ["CREDENTIALS_DIRECTORY"] = self.folder
        self.keys = {1: self.path("key"), 2: "credential:key", 3: f"command:{server}"}
        for node, key in self.keys.items():
            journal = ["journal", self.path("journal"), "journalSize", "64M"] * (node == 1)
            self.init(node, "size", "256M", "sparse", "key", key, "recoveryKey",
                      self.path("recovery"), *journal)

    def disk(self, node):
        return self.disks_of(node)[0][0]

    def init(self, node, *words):
        return self.ctl("disk", "init", self.disk(node), "id", f"{node}01", "cluster",
                        self.cluster_file, *words)

    def _process(self, role, number, command, disks=()):
        key = [f"--disk_key={self.keys[number]}"] if role == "node" else []
        return super()._process(role, number, command + key, disks)

    def disk_row(self, node):
        return self.ctl_json("disk", "list")[f"{node}01"]

    def device(self):
        handle = nbd.NBD()
        handle.connect_uri(self.nbd_uri(VOLUME))
        return handle


class Encrypted(RunningCluster):
    def new_cluster(self):
        return EncryptedCluster(self.folder, programs())


def run(*words, timeout_s=120):
    return subprocess.run(words, capture_output=True, text=True, timeout=timeout_s, check=False)


def holds(path, text):
    return text in pathlib.Path(path).read_bytes()


class DiskEncryptionTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Encrypted(size_mib=32))
        self.write()

    def write(self):
        device = self.cluster.device()
        device.pwrite(DATA, 16 * MIB)
        device.shutdown()

    def refuses(self, message, *words):
        with self.assertRaisesRegex(CommandFailed, message):
            self.cluster.ctl(*words)

    def assert_exports(self, disk, key):
        image = self.cluster.path("image")
        done = run(DISK_TOOL, f"--key={key}", "export", "1", image, disk)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(pathlib.Path(image).read_bytes()[16 * MIB:20 * MIB], DATA)
        os.remove(image)

    def test_a_grown_disk_is_known_at_its_new_size_without_the_key(self):
        cluster = self.cluster
        cluster.stop()
        os.truncate(cluster.disk(2), 512 * MIB)
        cluster.start()
        cluster.stop()
        self.refuses("overlaps encrypted disk 201 at .*@0M\\+512M", "disk", "init",
                     cluster.disk(2) + "@256M+128M", "id", "202", "cluster", cluster.cluster_file,
                     "force", "yes")
        self.assert_exports(cluster.disk(2), cluster.path("recovery"))

    def test_a_disk_that_a_release_has_grown_over_old_data_opens(self):
        cluster, disk = self.cluster, self.cluster.disk(2)
        cluster.stop()
        with open(disk, "r+b") as file:
            headers = file.read(2 * MIB)
            file.truncate(512 * MIB)
        cluster.start()
        cluster.stop()
        with open(disk, "r+b") as file:
            file.write(headers)  # as 0.2.0 leaves them
            file.seek(256 * MIB + 1024)
            file.write(b"\x01\0\0\0\xff\x3f".ljust(3062, b"\0") + b"SWAPSPACE2")
            file.seek(512 * MIB - 100)
            file.write(b"old")
        cluster.start()
        cluster.wait_healthy()

    def test_nothing_is_readable_without_the_key_and_all_with_it(self):
        cluster = self.cluster
        cluster.ctl("volume", "a-telling-name", "create", "size", "1M", "template", "t")
        with Load(cluster, self) as load:
            load.kill_and_bring_back(1)
        cluster.stop()
        self.assertRegex(run(DISK_TOOL, "info", cluster.disk(1)).stderr, "locked.*--key=")
        self.assertIn("STORPOOL_DISK=101", run(DISK_TOOL, "identify", cluster.disk(1)).stdout)
        for node, key in cluster.keys.items():
            run(DISK_TOOL, f"--key={key}", "verify", cluster.disk(node)).check_returncode()
            self.assert_exports(cluster.disk(node), cluster.path("recovery"))
        copy, key = cluster.path("copy"), cluster.keys[1]
        run(DISK_TOOL, f"--key={key}", "salvage", cluster.disk(1), copy).check_returncode()
        self.assert_exports(copy, key)
        self.refuses("locked", "disk", "journal", "remove", cluster.disk(1))
        cluster.ctl("disk", "journal", "set", cluster.disk(1), cluster.path("second"), "size",
                    "64M", "sparse", "key", key)
        self.assert_exports(cluster.disk(1), key)
        self.refuses("journal of disk 101", "disk", "init", cluster.path("second"), "id", "9",
                     "cluster", cluster.cluster_file)
        secret = pathlib.Path(key).read_bytes().strip()
        for name in ("disk101", "disk201", "disk301", "journal", "second", "copy", "node1.log"):
            for text in (MARKER, secret, *[b"a-telling-name"] * (name != "node1.log")):
                self.assertFalse(holds(cluster.path(name), text), (name, text))

    def test_a_disk_without_its_key_is_locked_and_returns_by_itself(self):
        cluster, node = self.cluster, self.cluster.nodes[3]
        key = pathlib.Path(cluster.path("key"))
        node.stop()
        right = key.read_text()
        key.unlink()
        node.start()
        cluster.wait("it is locked", lambda: cluster.disk_row(3).get("locked"))
        self.assertRegex(cluster.ctl("disk", "list"), "disk 301 is locked: .*gave no key")
        self.assertIn("STORPOOL_NODE_DISK_KEY", cluster.ctl("explain"))
        cluster.ctl("disk", "key", "generate", str(key))
        cluster.wait("the wrong key is named", lambda: "does not fit" in cluster.ctl("status"))
        self.write()
        key.write_text(right)
        cluster.wait_healthy()
        self.assertTrue(cluster.disk_row(3)["encrypted"])

    def test_an_added_disk_is_remembered_while_it_is_locked(self):
        cluster, node = self.cluster, self.cluster.nodes[1]
        disk, key = cluster.path("added"), cluster.path("other-key")
        node.stop()
        node.set_flags(disk_key=f"{cluster.keys[1]},{key}")
        node.start()
        cluster.wait_healthy()
        cluster.ctl("disk", "key", "generate", key + ".away")
        cluster.ctl("disk", "init", disk, "id", "102", "size", "128M", "sparse", "cluster",
                    cluster.cluster_file, "key", key + ".away")
        self.refuses("locked", "disk", "add", disk, "server", "1")
        os.rename(key + ".away", key)
        cluster.ctl("disk", "add", disk, "server", "1")
        node.stop()
        os.rename(key, key + ".away")
        node.start()
        cluster.wait("it is locked", lambda: cluster.ctl_json("disk", "list")["102"].get("locked"))
        os.rename(key + ".away", key)
        cluster.wait_healthy()
        node.stop()
        os.rename(key, key + ".away")
        node.start()
        cluster.wait("it is locked", lambda: cluster.ctl_json("disk", "list")["102"].get("locked"))
        cluster.ctl("disk", "102", "remove")
        cluster.ctl("disk", "key", "change", disk, cluster.keys[1], "key", key + ".away")
        cluster.ctl("disk", "add", disk, "server", "1")
        cluster.wait_healthy()

    def test_a_lost_key_is_replaced_with_the_recovery_key(self):
        cluster, node, new = self.cluster, self.cluster.nodes[1], self.cluster.path("new")
        cluster.ctl("disk", "key", "generate", new)
        change = ["disk", "key", "change", cluster.disk(1), new]
        self.refuses("in use", *change)
        node.stop()
        self.refuses("no key is given", *change)
        for _ in range(2):
            cluster.ctl(*change, "key", cluster.path("recovery"))
        self.assertIn("does not fit", run(DISK_TOOL, f"--key={cluster.keys[1]}", "info",
                                          cluster.disk(1)).stderr)
        with open(cluster.disk(1), "r+b") as disk:
            disk.write(bytes(MIB))
        self.refuses("encrypted disk", "disk", "init", cluster.disk(1), "id", "9", "cluster",
                     cluster.cluster_file)
        node.set_flags(disk_key=f"{cluster.keys[1]},{new}")
        node.start()
        cluster.wait_services()
        cluster.wait_healthy()
        self.assertIn("key headers of disk 101 differ", node.log_tail(100))

    def test_a_group_demands_encryption_and_a_forgotten_disk_is_erased(self):
        cluster, node = self.cluster, self.cluster.nodes[2]
        cluster.ctl("placementGroup", "default", "encryptedOnly", "on")
        node.stop()
        self.refuses("forget", "disk", "erase", cluster.disk(2))
        cluster.init(2, "force", "yes")
        node.start()
        cluster.wait("it stays out", lambda: "not encrypted" in cluster.disk_row(2)["reason"])
        self.write()
        self.refuses("not encrypted", "disk", "201", "return")
        self.refuses("not encrypted", "placementGroup", "other", "create", "addDisk", "201",
                     "encryptedOnly", "on")
        self.assertFalse(holds(cluster.disk(2), MARKER))
        cluster.ctl("placementGroup", "default", "encryptedOnly", "off")
        node.stop()
        node.start()
        cluster.wait_healthy()
        self.assertTrue(holds(cluster.disk(2), MARKER))
        node.stop()
        pathlib.Path(cluster.path("plain")).write_bytes(pathlib.Path(cluster.disk(2)).read_bytes())
        cluster.init(2, "force", "yes", "key", cluster.keys[2])
        self.assertFalse(holds(cluster.disk(2), MARKER))
        cluster.wait("it is down", lambda: cluster.disk_row(2)["status"] == "down")
        cluster.ctl("disk", "201", "forget")
        self.assertIn("destroyed the keys", cluster.ctl("disk", "erase", cluster.disk(2)))
        self.assertIn("not a disk", run(DISK_TOOL, f"--key={cluster.keys[2]}", "info",
                                        cluster.disk(2)).stderr)
        cluster.ctl("disk", "erase", cluster.path("plain"))
        self.assertFalse(pathlib.Path(cluster.path("plain")).read_bytes().strip(b"\0"))
        self.refuses("neither a disk nor a journal", "disk", "erase", cluster.path("plain"))
        cluster.ctl("metadata", "init", cluster.path("other"))
        cluster.ctl("disk", "init", cluster.path("plain"), "id", "9", "cluster",
                    cluster.path("other/cluster"))
        self.refuses("another cluster", "disk", "erase", cluster.path("plain"))

    def test_released_programs_refuse_it(self):
        cluster = self.cluster
        cluster.stop()
        before = pathlib.Path(cluster.disk(2)).read_bytes()
        for release in BELOW_LEVEL_4:
            old = programs_of(release)
            for words in ([old["storpool_node"], "--id=2", f"--cluster={cluster.cluster_file}",
                           f"--metadata={cluster.metadata_address}", f"--disks={cluster.disk(2)}"],
                          [old["storpoolctl"], "disk", "init", cluster.disk(2), "id", "9",
                           "cluster", cluster.cluster_file]):
                done = run(*words)
                self.assertNotEqual(done.returncode, 0, release)
                self.assertIn("disk format 3", done.stderr, release)
        self.assertEqual(pathlib.Path(cluster.disk(2)).read_bytes(), before)


if __name__ == "__main__":
    unittest.main()
