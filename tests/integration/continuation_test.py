"""A host that was behind loses the other and the witness, and follows the manual."""
import json
import os
import shlex
import subprocess
import tempfile
import time
import unittest

from tests.docs import manual
from tests.integration.fixture import PROGRAMS
from tools.local_hosts import LocalHost, free_ports

PATHS = {name: os.path.abspath(path) for name, path in PROGRAMS.items()}


class ContinuationTest(unittest.TestCase):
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
                              stdin=subprocess.DEVNULL, env={**host.environment, **config},
                              check=False)
        return json.loads(done.stdout)

    def wait(self, host, what, condition):
        end = time.monotonic() + 120
        while not condition():
            self.assertLess(time.monotonic(), end, f"{what}: {self.ctl(host, 'status')}")
            time.sleep(0.25)

    def wait_healthy(self, host):
        self.wait(host, "healthy", lambda: self.ctl(host, "status").get("data", {}).get("healthy"))

    def drive(self, name):
        return "disks", f"{self.folder}/{name}", "size", "256M"

    def io(self, host, *commands):
        subprocess.run(["qemu-io", "-f", "raw", *(f"--cmd={one}" for one in commands),
                        f"nbd://{host.ip}:{self.port + 3}/v"], check=True, timeout=120)

    def test_a_host_that_was_behind_continues_alone(self):
        one, two, witness = self.host(1), self.host(2), self.host(3)
        token = one.start("create", *self.drive("a"), *one.words)["token"]
        two.start("join", token, *self.drive("b"), *two.words)
        witness.start("join", token, "witness", *witness.words)
        self.ctl(one, "volume", "v", "create", "size", "32M")
        self.ctl(one, "attach", "volume", "v", "client", "1")
        self.wait_healthy(one)
        self.io(one, "write -q -P 7 0 4M")
        [block] = manual.blocks("docs/operations/disaster-recovery.md", "Continue without a quorum")
        words = [*shlex.split(block)[2:], "directory", two.directory]

        def refusal(*more):
            return self.ctl(two, "cluster", *words, *more)["error"]["descr"]

        self.assertIn("has a quorum", refusal("force"))
        two.kill()
        self.io(one, "write -q -P 8 0 1M")
        one.kill()
        self.assertIn("makes a quorum with this host", refusal("force"))
        self.assertIn("host3 still answers", refusal("without", "host1", "host3"))
        witness.kill()
        self.assertRegex(refusal(), r"(?s)are lost: v\..*add 'without host1 host3'")
        self.assertFalse(os.path.exists(two.directory + "/metadata.former1"))

        # It is interrupted once the restore is in place, and needs no second confirmation.
        two.begin(*words, "without", "host1", "host3").stdout.close()
        self.wait(two, "the restore", lambda: "Start the daemons" in two.said())
        two.kill()
        done = two.start(*words)
        self.assertEqual((done["lost"], done["stillDown"]), (["host1", "host3"], ""))
        self.assertFalse(os.path.exists(two.directory + "/metadata.former2"))
        self.assertIn("has a quorum", refusal("force"))
        for step in done["nextSteps"]:
            for command in step["commands"]:
                if "cluster join" not in command:
                    pasted = shlex.split(command.replace("VOLUME", "v"))[1:]
                    self.assertIn("data", self.ctl(two, *pasted))
        self.ctl(two, "attach", "volume", "v", "client", "2")
        self.io(two, "read -q -P 7 0 4M", "write -q -P 9 0 4M")

    def test_a_host_whose_drive_is_dead_continues(self):
        one, two, witness = map(self.host, (1, 2, 3))
        token = one.start("create", *self.drive("a"), *one.words)["token"]
        two.start("join", token, *self.drive("b"), *two.words)
        witness.start("join", token, "witness", *witness.words)
        self.wait_healthy(one)
        for host in one, two, witness:
            host.kill()
        os.unlink(self.folder + "/b")
        words = ["continue", "directory", two.directory]
        self.assertIn("No drive of this host can be read",
                      self.ctl(two, "cluster", *words)["error"]["descr"])
        self.assertEqual(two.start(*words, "without", "host1", "host3")["lost"], ["host1", "host3"])
        self.assertNotIn("restoring", [one["kind"] for one in self.ctl(two, "explain")["data"]])

    def test_a_confirmation_ends_with_the_restore(self):
        one, two, witness = map(self.host, (1, 2, 3))
        token = one.start("create", *self.drive("a"), *one.words)["token"]
        two.start("join", token, *self.drive("b"), *two.words)
        witness.start("join", token, "witness", *witness.words)
        self.ctl(one, "placementGroup", "g", "create", "addDisk", "101")
        self.ctl(one, "template", "t", "create", "replication", "1", "placeAll", "g")
        self.ctl(one, "volume", "v", "create", "size", "32M", "template", "t")
        self.ctl(one, "attach", "volume", "v", "client", "2")
        self.io(two, "write -q -P 7 0 1M")
        for host in one, two, witness:
            host.kill()
        words = ["continue", "directory", two.directory]
        self.assertIn("stay down", two.start(*words, "without", "host1", "host3")["stillDown"])
        two.kill()
        self.assertIn("add 'without host1 host3'",
                      self.ctl(two, "cluster", *words)["error"]["descr"])

    def test_it_waits_for_a_disk_whose_journal_is_missing(self):
        one, two, witness = map(self.host, (1, 2, 3))
        token = one.start("create", *self.drive("a"), *one.words)["token"]
        two.start("join", token, *self.drive("b"), *two.words)
        witness.start("join", token, "witness", *witness.words)
        self.assertIn("data", self.ctl(
            two, "disk", "add", *self.drive("hard")[1:], "journal", f"{self.folder}/flash",
            "journalSize", "128M", "directory", two.directory))
        self.wait_healthy(two)
        for host in one, two, witness:
            host.kill()
        os.unlink(self.folder + "/flash")
        self.enterContext(
            two.begin("continue", "without", "host1", "host3", "directory", two.directory).stdout)

        def explained():
            return self.ctl(two, "explain").get("data", [])

        release = "disk 202 remove force yes"
        self.wait(two, "the remedy", lambda: release in str(explained()))
        time.sleep(8)  # A restore takes 5 s at least.
        self.assertIn("restoring", [one["kind"] for one in explained()])
        self.assertIn("data", self.ctl(two, *release.split()))
        self.wait(two, "the restore ends",
                  lambda: "restoring" not in [one["kind"] for one in explained()])

    def test_a_survivor_without_the_new_secret_is_told_to_apply_it(self):
        one, two, three, four = map(self.host, (1, 2, 3, 4))
        token = one.start("create", *self.drive("a"), *one.words)["token"]
        for host in two, three, four:
            host.start("join", token, *self.drive(host.name + "-drive"), *host.words)
        self.wait_healthy(one)
        new = self.folder + "/new"
        self.assertIn("data", self.ctl(one, "secret", "rotate", "start", new))
        self.assertIn("data", self.ctl(one, "secret", "apply", new))
        for host in one, two, three:
            host.kill()
        output = self.enterContext(
            one.begin("continue", "without", "host2", "host3", "directory", one.directory).stdout)
        self.wait(one, "the note", lambda: "secret apply FILE" in one.said())
        self.wait(one, "the finding", lambda: "host4 is down, or refused for its outdated secret"
                  in str(self.ctl(one, "explain")))
        self.assertIn("data", self.ctl(four, "secret", "apply", new))
        self.assertTrue(any("host3" in line for line in output))

    def test_a_host_without_disks_is_told_where_metadata_has_gone(self):
        one, two, hypervisor = map(self.host, (1, 2, 3))
        token = one.start("create", *self.drive("a"), *one.words)["token"]
        two.start("join", token, *self.drive("b"), *two.words)
        client = hypervisor.start("join", token, *hypervisor.words)["id"]
        self.ctl(one, "volume", "v", "create", "size", "32M")
        self.ctl(one, "attach", "volume", "v", "client", str(client))
        self.wait_healthy(one)
        time.sleep(2)  # for the copy of metadata on the disks
        one.kill()
        two.kill()
        two.start("continue", "without", "host1", "directory", two.directory)
        follow = f"cluster renumber metadata {two.ip}:{self.port}"
        self.assertRegex(two.said(), "Run this on host3:\\s+storpoolctl " + follow)
        self.assertIn(follow, str(self.ctl(two, "explain")))


if __name__ == "__main__":
    unittest.main()
