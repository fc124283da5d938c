"""`disk add` and `disk ID replace` on hosts of `cluster create` and `cluster join`: the manual's
blocks, the printed remedies, the refusals, and interruptions."""
import contextlib
import itertools
import os
import pathlib
import re
import shlex
import signal
import subprocess
import unittest

import nbd

from tests.docs import manual
from tests.integration.fixture import LONG, MIB, only_if_long
from tests.integration.local_site import SiteTest

DATA = os.urandom(4 * MIB)


class DriveChangesTest(SiteTest):
    def blank(self, name, size=384 * MIB):
        pathlib.Path(self.path(name)).unlink(missing_ok=True)
        with open(self.path(name), "wb") as drive:
            drive.truncate(size)
        return self.path(name)

    def follow(self, heading, host, **drives):
        for line in manual.blocks("docs/operations/disks.md", heading)[0].splitlines():
            words = re.sub(r"/dev/(\w+)", lambda name: drives[name[1]], line)
            self.ctl(words.removeprefix("storpoolctl "), host)

    def paste(self, command, host, path):
        """In a shell that knows nothing of the host's directory."""
        words = shlex.split(command.replace("PATH", path))
        subprocess.run([host.ctl, *words[1:]], env=host.environment, check=True, timeout=180)

    def command_of(self, kind, subject, words):
        found = []

        def is_offered():
            found.extend(command for one in self.findings() or []
                         if one["kind"].startswith(kind) and one["subject"] == subject
                         for remedy in one["remedies"] for command in remedy["commands"]
                         if words in command)
            return found

        self.until(f"'{words}' for {subject}", is_offered)
        return found[0]

    def disks(self):
        return sorted(disk for host in self.data("host list") for disk in host["disks"])

    def settings(self, host):
        text = pathlib.Path(host.directory, "storpool.conf").read_text()
        return re.search("^STORPOOL_NODE_DISKS=(.*)", text, re.MULTILINE)[1].split(",")

    def device(self):
        handle = nbd.NBD()
        handle.connect_uri(f"nbd://127.0.0.1:{self.port + 3}/v")
        return handle

    def write(self, copies=1):
        self.ctl("volume v create size 1G")
        self.ctl("attach volume v client 1")
        device = self.device()
        for i in range(copies):
            device.pwrite(DATA, i * len(DATA))
        device.shutdown()

    def check_data(self):
        self.await_healthy()
        self.assertEqual(self.device().pread(len(DATA), 0), DATA)

    def lose(self, host, path):
        """The drive dies, and its node with it."""
        os.remove(path)
        os.kill(host.daemons()["node"], signal.SIGKILL)

    def refuses(self, pattern, words, host=None):
        def state():
            return self.disks(), [self.settings(one) for one in self.hosts]

        before = state()
        for option in ("--dry-run ", ""):
            self.assertRegex(self.refusal(option + words, host), pattern)
        self.assertEqual(state(), before)

    def test_the_manual_on_three_encrypted_hosts(self):
        recovery = self.path("recovery")
        pathlib.Path(recovery).write_text(os.urandom(32).hex())
        os.chmod(recovery, 0o600)
        first, second, _ = self.cluster(3, "encrypt", "recoveryKey", recovery)
        self.write()
        sdc, sdd = self.blank("sdc"), self.blank("sdd")
        self.assertIn(f"{sdc} as encrypted disk 102", self.ctl(f"--dry-run disk add {sdc}"))
        self.assertEqual(os.stat(sdc).st_blocks, 0)
        self.follow("Add a disk", first, sdc=sdc)
        self.assertEqual(self.data(f"disk add {sdc}")["placementGroups"], ["default", "file"])

        self.ctl("placementGroup own create addDisk 101")
        self.follow("Replace a disk", first, sdd=sdd)
        self.assertEqual(self.settings(first), [sdc, sdd])
        again = self.data(f"disk 101 replace {sdd}")
        self.assertEqual((again["id"], again["placementGroups"]), (103, ["default", "file", "own"]))
        self.assertEqual(self.tries("status check").returncode, 0)

        self.lose(second, second.directory + ".disk")
        self.assertEqual(self.command_of("node-down", "node 2", "replace"),
                         f"storpoolctl disk 201 replace PATH directory {second.directory}")
        self.refuses("while disk 201 is out", f"disk 103 replace {self.blank('spare')}")
        self.refuses("on host2; run this command there", f"disk 201 replace {sdc} erase")
        self.follow("Replace a failed disk", second, sdb=self.blank("host2.disk"))
        self.follow("Remove a disk", first)
        self.assertEqual(self.disks(), [103, 202, 301])
        self.check_data()
        self.await_calm()  # So no disk lacks its encryption or the recovery key.

    def test_refusals_and_the_last_copy(self):
        host, = self.cluster(1)
        self.write(copies=12)
        used, new = self.blank("used"), self.blank("new")
        subprocess.run(["/sbin/mke2fs", "-q", "-t", "ext4", used], check=True)
        self.refuses("ext4.*'erase'", f"disk add {used}")
        self.refuses("ext4.*'erase'", f"disk 101 replace {used}")
        self.refuses("journal .*ext4.*'erase'", f"disk add {new} journal {used}")
        self.refuses("no placement group typo", f"disk add {new} group typo")
        drop_in = pathlib.Path(host.directory, "storpool.conf.d", "own.conf")
        drop_in.parent.mkdir()
        for line, why in (("STORPOOL_NODE_SCRUB_DAYS=often", "storpool_node.* would not start"),
                          (f"STORPOOL_NODE_DISKS={host.directory}.disk", "remove that line")):
            drop_in.write_text(line + "\n")
            self.refuses(why, f"disk add {new}")
            self.assertEqual(os.stat(new).st_blocks, 0)
        drop_in.unlink()
        self.refuses("is up at", f"disk 101 replace {host.directory}.disk erase")
        self.until("space is counted", lambda: self.tries(
            f"--dry-run disk 101 replace {self.path('small')} size 64M").returncode)
        self.refuses("choose a larger drive", f"disk 101 replace {self.path('small')} size 64M")
        self.ctl("relocator off")
        self.refuses("relocator on", f"disk 101 replace {new}")
        self.ctl("relocator on")

        self.lose(host, host.directory + ".disk")
        self.await_finding("node-down", "node 1")
        self.refuses("volume v.*'force yes'", f"disk 101 replace {new}")
        self.refuses("disk 101 replace", f"disk add {host.directory}.disk size 384M")
        result = self.data(f"disk 101 replace {used} erase force yes")
        self.assertEqual((result["givenUp"], self.disks(), self.settings(host)),
                         (["volume v"], [102], [used]))

        refusal = self.refusal(f"cluster create disks {used} {new} directory {host.directory}")
        self.paste(re.search("'(storpoolctl .*)'", refusal)[1], host, new)
        self.assertEqual(self.settings(host), [used, new])

        # A drive that has been a disk is not one that `disk init` has just made.
        self.ctl(f"disk 103 replace {self.blank('third')}")
        self.refuses("was disk 103.*'erase'", f"disk 102 replace {new}")

    @only_if_long
    def test_a_journal_passes_on(self):
        host, = self.cluster(1)
        self.ctl("disk protection encrypt on")
        hard, flash = self.blank("hard"), self.path("flash")
        self.assertIn("new key", self.ctl(f"disk add {hard} journal {flash} journalSize 128M"))
        new = self.blank("new")
        self.refuses("needs it until it is empty", f"disk 102 replace {new}")
        self.ctl("disk 102 remove force yes")
        self.refuses("has the journal of disk 102", f"disk add {flash} erase")
        self.lose(host, hard)
        self.paste(self.command_of("disk-missing", "disk 102", "replace"), host, new)
        self.assertIn(flash, self.ctl("disk 103 info"))

        self.lose(host, flash)
        self.await_finding("disk-missing", "disk 103")
        self.refuses("which is lost", f"disk 103 replace {new} erase")
        command = self.command_of("disk-missing", "disk 103", "journal JOURNAL")
        self.paste(command.replace("JOURNAL", self.blank("flash2", 128 * MIB)), host, new)
        self.assertEqual(self.disks(), [101, 102])
        self.assertIn("flash2", self.ctl("disk 102 info"))

    @only_if_long
    def test_the_remedy_for_a_full_disk_works_as_printed(self):
        host, = self.cluster(1)
        self.ctl("placementGroup own create addDisk 101")
        self.write()
        device, offsets = self.device(), itertools.count(0, len(DATA))
        while not {kind for kind, _ in self.kinds()} & {"disk-filling", "disk-full"}:
            with contextlib.suppress(nbd.Error):
                device.pwrite(DATA, next(offsets))
        new = self.blank("new")
        self.paste(self.command_of("disk-f", "disk 101", "disk add"), host, new)
        self.assertIn("groups default, file, own", self.ctl(f"disk add {new}"))

    def test_a_replacement_is_repeated_after_a_kill_at_any_step(self):
        """With one disk, so that the default template must not take the new one for a second."""
        host, = self.cluster(1)
        self.write()
        for step in range(1, 6) if LONG else (2, 4):
            (old,), new = self.disks(), self.blank(f"new{step}")
            words = f"disk {old} replace {new} directory {host.directory}"
            with subprocess.Popen([host.ctl, *words.split()], env=host.environment, text=True,
                                  stderr=subprocess.PIPE) as first:
                next(line for line in first.stderr if line.startswith(f"{step}. "))
                first.kill()
            added = self.data(f"disk {old} replace {new}")["id"]
            self.assertEqual((self.disks(), self.settings(host)), ([added], [new]))
        self.check_data()


if __name__ == "__main__":
    unittest.main()
