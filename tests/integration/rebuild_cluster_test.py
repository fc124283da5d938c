"""All hosts are reinstalled, and the manual's commands bring the cluster back from its drives."""
import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest

from tests.docs import manual
from tests.integration.fixture import PROGRAMS
from tools.cluster import CommandFailed
from tools.local_hosts import Adopted, LocalHost, free_ports

PATHS = {name: os.path.abspath(path) for name, path in PROGRAMS.items()}
PROCEDURE = ("docs/operations/disaster-recovery.md", "Rebuild a cluster from its drives")


class RebuildClusterTest(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(
            tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")))
        self.port = free_ports()

    def host(self, number):
        host = LocalHost(self.folder, PATHS, number, self.port)
        self.addCleanup(host.kill)
        return host

    def ctl(self, host, *words):
        config = {"STORPOOL_CONFIG": host.directory + "/storpool.conf"}
        done = subprocess.run([host.ctl, "-j", *words], text=True, stdout=subprocess.PIPE,
                              env={**host.environment, **config}, check=False)
        return json.loads(done.stdout).get("data")

    def wait_healthy(self, host):
        end = time.monotonic() + 120
        while not (status := self.ctl(host, "status") or {}).get("healthy"):
            self.assertLess(time.monotonic(), end, status)
            time.sleep(0.25)

    def io(self, host, command):
        subprocess.run(["qemu-io", "-f", "raw", "-c", command,
                        f"nbd://{host.ip}:{self.port + 3}/v"], check=True, timeout=120)

    def switch_off(self, host):
        """Its daemons hold the drives until they have ended."""
        daemons = host.daemons()
        host.kill()
        for pid in daemons.values():
            Adopted(pid).wait()

    def with_drives(self, line, owner):
        """The words after `storpoolctl cluster`."""
        return line.replace("/dev/", f"{self.folder}/{owner.name}-").split()[2:]

    def test_one_command_on_each_host(self):
        rebuild, join = manual.blocks(*PROCEDURE)[0].splitlines()
        create = rebuild.replace("rebuild", "create")
        one, two = self.host(1), self.host(2)
        token = one.start(*self.with_drives(create, one), "size", "256M", *one.words)["token"]
        two.start(*self.with_drives(join.replace("TOKEN", token), two), "size", "256M", *two.words)
        self.ctl(one, "volume", "v", "create", "size", "32M")
        self.ctl(one, "attach", "volume", "v", "client", "1")
        self.wait_healthy(one)
        self.io(one, "write -q -P 7 0 4M")

        # Both get new addresses, and neither is told its name.
        new_two, new_one = self.host(3), self.host(4)
        first = [*self.with_drives(rebuild, two), *new_two.words[2:]]
        self.switch_off(two)
        with self.assertRaisesRegex(CommandFailed, "storpoolctl cluster rebuild"):
            new_two.start(*self.with_drives(create, two), *new_two.words)
        with self.assertRaisesRegex(CommandFailed, "host host1 of this cluster answers"):
            new_two.start(*first)
        self.assertFalse(os.path.exists(new_two.directory))

        # Only the host that comes second has this.
        self.ctl(one, "volume", "late", "create", "size", "32M")
        self.io(one, "write -q -P 8 0 1M")
        time.sleep(2)  # for the copy of metadata on its disks
        self.switch_off(one)
        former = shutil.copy(one.directory + "/cluster", self.folder + "/former")
        for host in one, two:
            shutil.rmtree(host.directory)

        new_two.start(*first)
        self.assertIn("new secret", new_two.said())
        self.switch_off(new_two)
        begun = new_two.start(*first)
        self.assertEqual((begun["host"], begun["awaitedHosts"]), ("host2", ["host1"]))
        joined = new_one.start(*self.with_drives(join.replace("TOKEN", begun["token"]), one),
                               *new_one.words[2:])
        self.assertEqual((joined["host"], joined["id"]), ("host1", 1))
        self.wait_healthy(new_one)
        self.assertIn("late", str(self.ctl(new_one, "volume", "list")))
        self.io(new_one, "read -q -P 8 0 1M")
        self.io(new_one, "read -q -P 7 1M 3M")

        time.sleep(2)  # for the copy, under the new secret
        current = shutil.copy(new_two.directory + "/cluster", self.folder + "/current")
        for host in new_one, new_two:
            self.switch_off(host)
            shutil.rmtree(host.directory)
        with self.assertRaisesRegex(CommandFailed, "does not have the secret"):
            new_two.start(*first, "clusterFile", former)
        new_two.start(*first, "clusterFile", current)

    def test_a_drive_without_its_journal_does_not_join(self):
        one, two = self.host(1), self.host(2)
        a, b, hard, flash = (f"{self.folder}/{name}" for name in ("a", "b", "hard", "flash"))
        token = one.start("create", "disks", a, "size", "256M", *one.words)["token"]
        two.start("join", token, "disks", b, "size", "256M", *two.words)
        self.assertTrue(self.ctl(two, "disk", "add", hard, "size", "256M", "journal", flash,
                                 "journalSize", "128M", "directory", two.directory))
        time.sleep(2)  # for the copy of metadata on the disks
        for host in one, two:
            self.switch_off(host)
            shutil.rmtree(host.directory)
        os.rename(flash, flash + ".away")
        token = one.start("rebuild", "disks", a, *one.words[2:])["token"]
        with self.assertRaisesRegex(CommandFailed, "disk journal set"):
            two.start("join", token, "disks", b, hard, *two.words[2:])

    def test_an_abandoned_rebuild_does_not_stop_the_running_cluster(self):
        one, two = self.host(1), self.host(2)
        a, b = self.folder + "/a", self.folder + "/b"
        token = one.start("create", "disks", a, "size", "256M", *one.words)["token"]
        two.start("join", token, "disks", b, "size", "256M", *two.words)
        self.wait_healthy(one)
        time.sleep(2)  # for the copy of metadata on the disks
        for host in one, two:
            self.switch_off(host)
        shutil.rmtree(two.directory)
        two.start("rebuild", "disks", b, *two.words[2:])
        time.sleep(2)  # Its node registers.
        self.switch_off(two)
        self.assertTrue(self.ctl(two, "cluster", "leave", "force", "directory", two.directory))
        one.start("run", "directory", one.directory)
        two.start("join", token, "disks", b, *two.words)
        self.wait_healthy(one)

    def test_a_host_that_missed_a_rotation_cannot_begin_with_the_former_secret(self):
        one, two, witness = map(self.host, (1, 2, 3))
        a, b, new = (f"{self.folder}/{name}" for name in ("a", "b", "new"))
        token = one.start("create", "disks", a, "size", "256M", *one.words)["token"]
        two.start("join", token, "disks", b, "size", "256M", *two.words)
        witness.start("join", token, "witness", *witness.words)
        self.wait_healthy(two)
        time.sleep(2)  # for the copy of metadata on the disks
        former = shutil.copy(one.directory + "/cluster", self.folder + "/former")
        self.switch_off(one)
        self.assertTrue(self.ctl(two, "-B", "secret", "rotate", "start", new))
        for host in two, witness:
            self.assertTrue(self.ctl(host, "secret", "apply", new))
        for phase in "switch", "retire":
            self.assertTrue(self.ctl(two, "-B", "secret", "rotate", phase, "force", "yes"))
        time.sleep(2)
        for host in two, witness:
            self.switch_off(host)
        for host in one, two:
            shutil.rmtree(host.directory)
        token = one.start("rebuild", "disks", a, "clusterFile", former, *one.words[2:])["token"]
        with self.assertRaisesRegex(CommandFailed, "later secret.*begin again here"):
            two.start("join", token, "disks", b, *two.words[2:])

        # Without the file, the new secret has the number of the one that host2 knows.
        self.switch_off(one)
        shutil.rmtree(one.directory)
        token = one.start("rebuild", "disks", a, *one.words[2:])["token"]
        two.start("join", token, "disks", b, *two.words[2:])
        self.assertEqual(self.ctl(one, "secret", "rotate", "status")["pending"], [])

    def test_it_ends_a_rotation_that_would_keep_the_others_out(self):
        one, two = self.host(1), self.host(2)
        a, b = self.folder + "/a", self.folder + "/b"
        token = one.start("create", "disks", a, "size", "256M", *one.words)["token"]
        two.start("join", token, "disks", b, "size", "256M", *two.words)
        self.assertTrue(self.ctl(one, "secret", "rotate", "start", self.folder + "/new"))
        time.sleep(2)  # for the copy of metadata on the disks
        for host in one, two:
            self.switch_off(host)
            shutil.rmtree(host.directory)
        token = one.start("rebuild", "disks", a, *one.words[2:])["token"]
        two.start("join", token, "disks", b, *two.words[2:])
        self.wait_healthy(one)

    def test_it_begins_on_a_host_that_missed_a_replacement(self):
        one, two, witness = map(self.host, (1, 2, 3))
        drives = {name: f"{self.folder}/{name}" for name in "abc"}
        token = one.start("create", "disks", drives["a"], "size", "256M", *one.words)["token"]
        two.start("join", token, "disks", drives["b"], "size", "256M", *two.words)
        witness.start("join", token, "witness", *witness.words)
        self.ctl(two, "volume", "v", "create", "size", "32M")
        self.ctl(two, "attach", "volume", "v", "client", "2")
        self.wait_healthy(two)
        time.sleep(2)  # for the copy of metadata on the disks
        self.switch_off(one)
        self.io(two, "write -q -P 7 0 4M")
        self.assertTrue(self.ctl(two, "-B", "disk", "add", drives["c"], "size", "256M",
                                 "directory", two.directory))
        time.sleep(2)
        self.switch_off(two)
        for host in one, two:
            shutil.rmtree(host.directory)

        rebuild = ["rebuild", "disks", drives["a"], *one.words[2:]]
        with self.assertRaisesRegex(CommandFailed, "host3 .* answers.*cluster leave force"):
            one.start(*rebuild)
        self.switch_off(witness)
        two.start("join", one.start(*rebuild)["token"], "disks", drives["b"], drives["c"],
                  *two.words)
        self.assertTrue(self.ctl(two, "-B", "attach", "volume", "v", "client", "2"))
        self.io(two, "read -q -P 7 0 4M")


if __name__ == "__main__":
    unittest.main()
