"""A host of a pair is lost again and again, and each time one join takes its place."""
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import time
import unittest

from tests.integration.fixture import PROGRAMS
from tools.cluster import CommandFailed
from tools.local_hosts import LocalHost, free_ports

PATHS = {name: os.path.abspath(path) for name, path in PROGRAMS.items()}


class ReplacementTest(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(
            tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")))
        self.port = free_ports()
        self.first = self.host(1)

    def host(self, number):
        host = LocalHost(self.folder, PATHS, number, self.port)
        self.addCleanup(host.kill)
        return host

    def ctl(self, *words):
        config = {"STORPOOL_CONFIG": self.first.directory + "/storpool.conf"}
        done = subprocess.run([self.first.ctl, "-j", *words], text=True, stdout=subprocess.PIPE,
                              env={**self.first.environment, **config}, check=False)
        return json.loads(done.stdout).get("data")

    def wait(self, what, condition):
        end = time.monotonic() + 120
        while not condition():
            self.assertLess(time.monotonic(), end, f"{what}: {self.ctl('status')}")
            time.sleep(0.25)

    def join(self, host, *words):
        return host.start("join", self.ctl("cluster", "token")["token"], *words, *host.words)

    def drive(self, name):
        return "disks", f"{self.folder}/{name}", "size", "256M"

    def status_of(self, host):
        return next((one["status"] for one in self.ctl("host", "list") or []
                     if one["name"] == host.name), None)

    def lose(self, host):
        host.kill()
        self.wait(f"{host.name} is down", lambda: "host-down" in str(self.ctl("explain")))
        shutil.rmtree(host.directory)

    def wait_protected(self, disks):
        def is_protected():
            status = self.ctl("status") or {}
            return (status.get("healthy") and status["survives"]["anyHost"]
                    and not status["warnings"])

        self.wait("any host may be lost", is_protected)
        self.assertEqual(list(self.ctl("disk", "list")), disks)

    def io(self, host, command):
        subprocess.run(["qemu-io", "-f", "raw", "-c", command,
                        f"nbd://{host.ip}:{self.port + 3}/v"], check=True)

    def test_one_join_takes_the_place_of_a_lost_host(self):
        two, four = self.host(2), self.host(4)
        self.first.start("create", *self.drive("a"), *self.first.words)
        self.join(two, *self.drive("b"))
        self.join(self.host(3), "witness")
        self.ctl("volume", "v", "create", "size", "32M")
        self.ctl("attach", "volume", "v", "client", "2")
        self.io(two, "write -q -P 7 0 4M")
        self.wait_protected(["101", "201"])
        with self.assertRaisesRegex(CommandFailed, "host host2 still answers"):
            self.join(four, "replace", "host2", *self.drive("c"))
        self.assertFalse(os.path.exists(f"{self.folder}/c"))

        # Another name and address, a blank drive, and the command that `explain` prints.
        self.lose(two)
        [printed] = {command for finding in self.ctl("explain")
                     for remedy in finding["remedies"] for command in remedy["commands"]
                     if "cluster join" in command}
        self.join(four, *shlex.split(printed)[4:-2], *self.drive("c"))
        self.wait_protected(["101", "202"])
        self.assertEqual(self.status_of(two), "removed")
        self.io(four, "read -q -P 7 0 4M")

        # The removal cannot end without a new host. That has the same name, and the same drive.
        self.lose(four)
        self.ctl("detach", "volume", "v", "all", "force", "yes")
        self.ctl("host", "host4", "remove", "force", "noWait")
        self.assertEqual(self.status_of(four), "removing")
        self.join(four, *self.drive("c"))
        self.wait_protected(["101", "202"])

        # Only the replacement's copy is left.
        self.ctl("attach", "volume", "v", "client", "2")
        self.first.kill()
        self.io(four, "read -q -P 7 0 4M")

    def test_the_drives_of_an_encrypted_host_are_replaced_by_encrypted_ones(self):
        two, spare = self.host(2), self.host(4)
        self.first.start("create", *self.drive("a"), *self.first.words)
        self.join(two, *self.drive("b"), "encrypt")
        self.assertTrue(self.ctl("placementGroup", "secret", "create", "addDisk", "201"))
        self.assertTrue(self.ctl("placementGroup", "secret", "encryptedOnly", "on"))
        self.assertIsNone(self.ctl("disk", "add", *self.drive("plain")[1:], "group", "secret",
                                   "directory", self.first.directory))
        self.assertFalse(os.path.exists(f"{self.folder}/plain"))
        self.lose(two)
        self.join(spare, "replace", "host2", *self.drive("c"))
        self.assertIn("secret", self.ctl("disk", "list")["202"]["placementGroups"])

    def test_a_drive_with_the_last_copy_is_never_formatted(self):
        two, spare = self.host(2), self.host(4)
        self.first.start("create", *self.drive("a"), *self.first.words)
        self.join(two, *self.drive("b"))
        self.ctl("placementGroup", "one", "create", "addDisk", "201")
        self.ctl("template", "one", "create", "replication", "1", "placeAll", "one")
        self.ctl("volume", "v", "create", "size", "32M", "template", "one")
        self.ctl("attach", "volume", "v", "client", "1")
        self.io(self.first, "write -q -P 7 0 4M")
        self.ctl("disk", "add", *self.drive("hard")[1:], "journal", f"{self.folder}/flash",
                 "journalSize", "128M", "directory", two.directory)
        self.lose(two)
        os.unlink(f"{self.folder}/flash")
        with self.assertRaisesRegex(CommandFailed, "journal.*leave this drive out"):
            self.join(spare, "replace", "host2", "disks", f"{self.folder}/b", f"{self.folder}/hard")
        with self.assertRaisesRegex(CommandFailed, "is disk 201 of host host2.*'replace host2'"):
            self.join(spare, *self.drive("b"), "erase")

        self.ctl("disk", "init", *self.drive("former")[1:], "id", "201")
        with self.assertRaisesRegex(CommandFailed, "may need disk 201"):
            self.join(spare, "replace", "host2", *self.drive("former"), "erase")

        # It is given up, and another drive is added, before it turns out to work.
        self.join(spare, "replace", "host2", "force", *self.drive("c"))
        self.ctl("disk", "add", *self.drive("d")[1:], "directory", spare.directory)
        self.assertNotIn("201", self.ctl("disk", "list"))
        self.assertIn("storpoolctl disk add OLD_DRIVE", str(self.ctl("explain")))
        self.ctl("disk", "add", f"{self.folder}/b", "directory", self.first.directory)
        self.io(self.first, "read -q -P 7 0 4M")


if __name__ == "__main__":
    unittest.main()
