"""cluster create, join, run and leave without systemd: each host is a directory."""
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import time
import unittest

import nbd

from tests.docs import manual
from tests.integration.fixture import MIB, PROGRAMS
from tools.local_hosts import LocalHost, free_ports

PATHS = {name: os.path.abspath(path) for name, path in PROGRAMS.items()}
DATA = os.urandom(8 * MIB)


def until(condition):
    end = time.monotonic() + 180
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError("the condition never held")
        time.sleep(0.3)


class SetupTest(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp(prefix="set up-", dir=os.environ.get("TEST_TMPDIR"))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.port = free_ports()
        self.first = self.host(1)

    def host(self, number):
        host = LocalHost(self.folder, PATHS, number, self.port)
        self.addCleanup(host.kill)
        return host

    def with_disks(self, host, count=1):
        disks = [f"{host.directory}.disk{i}" for i in range(count)]
        return ["disks", *disks, "size", "256M", *host.words]

    def create(self, disks=1):
        return self.first.start("create", *self.with_disks(self.first, disks))["token"]

    def run_ctl(self, *words, **settings):
        return subprocess.run([self.first.ctl, *words], capture_output=True, text=True, timeout=180,
                              env={**self.first.environment, **settings}, check=False)

    def ctl(self, words):
        done = self.run_ctl("-Bj", words, STORPOOL_CONFIG=self.first.directory + "/storpool.conf")
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)["data"]

    def device(self):
        self.ctl("attach volume v client 1")
        handle = nbd.NBD()
        handle.connect_uri(f"nbd://127.0.0.1:{self.port + 3}/v")
        return handle

    def files(self):
        """All but those of the first host, which runs."""
        return {path: path.stat().st_mtime_ns for path in pathlib.Path(self.folder).rglob("*")
                if not str(path).startswith(self.first.directory)}

    def refuses(self, message, *words, **settings):
        before = self.files()
        done = self.run_ctl("cluster", *words, **settings)
        print(done.stderr, end="")
        self.assertRegex(done.stderr, rf"\AError: .*{message}.*\n\Z")
        self.assertNotIn("internalError", done.stderr)
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual(self.files(), before)

    def test_bad_input_is_refused_before_anything_changes(self):
        token, host = self.create(), self.host(2)
        expired = self.ctl("cluster token valid 1s")
        good = self.with_disks(host)
        join = ["join", token, *good]
        used = os.path.join(self.folder, "used")
        subprocess.run(["/sbin/mke2fs", "-q", "-t", "ext4", used, "256M"], check=True)
        self.refuses("ext4.*'erase'", *join, "disks", used)
        self.refuses("ext4.*'erase'", "create", *good, "disks", used)
        self.refuses("in use", *join, "disks", self.first.directory + ".disk0")
        self.refuses("name it once", *join, "disks", good[1])
        self.refuses("does not exist.*size", "create", "disks", good[1], *host.words)
        self.refuses("rack name", *join, "rack", "a/b")
        self.refuses("another host named host1", *(w if w != "host2" else "host1" for w in join))
        self.refuses("not an IP address", *(w if w != host.ip else "0.0.0.0" for w in join))
        self.refuses("incomplete", "join", token[:-5], *good)
        self.refuses("etcd is not installed.*apt install", *join, PATH=self.folder)
        self.refuses("needs disks", "create")
        self.refuses("does not support --dry-run", "leave", "directory", self.folder, "--dry-run")
        with socket.create_server((host.ip, self.port + 9)):
            self.refuses(f"{self.port + 9} is in use", *join)
        until(lambda: time.time() > expired["tokenExpires"])
        audit = pathlib.Path(self.first.directory, "metadata/audit.log")
        lines = audit.read_text().splitlines()
        self.refuses("expired.*cluster token", "join", expired["token"], *good)
        self.assertEqual(audit.read_text().splitlines(), lines)
        self.assertEqual({json.loads(line)["request"] for line in lines if "Redeem" in line}, {""})
        before = self.files()
        plan = self.run_ctl("cluster", *join, "disks", used, "erase", "--dry-run").stdout
        self.assertRegex(plan, "used as disk 202, although .*ext4")
        self.assertEqual(self.files(), before)
        self.assertEqual([one["name"] for one in self.ctl("host list")], ["host1"])

        foreign = host.start("create", *good)["token"]
        host.popen.terminate()
        host.popen.wait()
        self.refuses("cannot connect.*firewall", "join", foreign, *self.host(3).words)
        self.refuses("already in a cluster.*cluster leave", *join)
        self.refuses("still uses this host", "leave", "directory", self.first.directory)
        self.run_ctl("cluster", "leave", "force", "directory", host.directory).check_returncode()
        self.refuses("another cluster.*'erase'", *join)
        self.assertEqual(host.start(*join, "disks", used, "erase")["id"], 2)

    def test_a_token_is_not_sent_to_another_cluster_at_its_address(self):
        token = self.create()
        self.first.popen.terminate()
        self.assertEqual(self.first.popen.wait(), 0)
        shutil.rmtree(self.first.directory)
        self.first.start("create", "erase", *self.with_disks(self.first))
        self.refuses("not of the cluster that issued", "join", token, *self.host(2).words)

    def test_one_host_survives_a_disk_and_a_restart_then_spreads(self):
        token = self.create(disks=3)
        self.ctl("volume v create size 64M")
        self.device().pwrite(DATA[::-1], 0)
        self.assertIn("share a host", str(self.ctl("status")["warnings"]))
        self.ctl("disk 102 eject")
        self.device().pwrite(DATA, 0)
        self.ctl("disk 102 return")
        self.first.kill()
        self.first.start("run", "directory", self.first.directory)
        until(lambda: self.ctl("status")["healthy"])
        os.kill(node := self.first.daemons()["node"], 9)
        self.assertEqual(self.device().pread(len(DATA), 0), DATA)
        self.assertNotEqual(self.first.daemons()["node"], node)

        others = [self.host(2), self.host(3)]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            joined = pool.map(lambda h: h.start("join", token, *self.with_disks(h)), others)
        self.assertEqual({result["id"] for result in joined}, {2, 3})
        until(lambda: (status := self.ctl("status"))["healthy"] and not status["warnings"])

        others[1].kill()  # and its system disk is lost
        until(lambda: self.ctl("host list")[2]["status"] == "down")
        shutil.rmtree(others[1].directory)
        others[1].start("join", token, *self.with_disks(others[1]))
        self.assertIn("Keep ", others[1].said())
        until(lambda: (status := self.ctl("status"))["healthy"] and not status["warnings"])
        self.assertTrue(all(one["metadata"] for one in self.ctl("host list")))
        self.assertEqual(self.device().pread(len(DATA), 0), DATA)
        self.ctl("cluster shutdown force")
        self.assertEqual([host.popen.wait(120) for host in (self.first, *others)], [0, 0, 0])

    def interrupted(self, host, *words):
        """Kills the command in its first step, its repetition in the next one, and so on."""
        plan = json.loads(self.run_ctl("-j", "--dry-run", "cluster", *words).stdout)["data"]
        for step in plan["steps"]:
            # A repetition keeps the disks that are done, and skips what the settings file proves.
            later = plan["steps"][plan["steps"].index(step):]
            popen = host.begin(*words)
            while not any(text.split(" ", 1)[1] in host.said() for text in later):
                self.assertIsNone(popen.poll(), host.said())
                time.sleep(0.001)
            host.kill()
            popen.stdout.close()
            print(f"{host.name} killed at: {host.said().splitlines()[-1]}")
        return host.start(*words)

    def test_commands_killed_at_each_step_succeed_when_repeated(self):
        token = self.interrupted(self.first, "create", *self.with_disks(self.first))["token"]
        second, third = self.host(2), self.host(3)
        second.start("join", token, *self.with_disks(second))
        words = ["join", token, *self.with_disks(third, 2)]
        result = self.interrupted(third, *words)
        self.assertEqual((result["metadataHosts"], result["replication"]), (3, 3))
        daemons = third.daemons()
        self.run_ctl("cluster", *words).check_returncode()
        self.assertEqual(third.daemons(), daemons)
        self.assertCountEqual(self.ctl("disk list"), ["101", "201", "301", "302"])
        self.ctl("volume v create size 64M")
        self.device().pwrite(DATA, 0)
        until(lambda: self.ctl("status")["healthy"])

    def test_the_tutorial(self):
        home = self.enterContext(tempfile.TemporaryDirectory(dir=os.path.dirname(self.folder)))
        shell = {"env": {**self.first.environment, "HOME": home}, "text": True}
        token, hosts = "", []

        def block(heading, index=0):
            text = manual.blocks("docs/getting-started.md", heading)[index]
            return text.replace("size 2G", "size 256M").replace("TOKEN", token)

        def in_terminal(command):
            hosts.append(self.enterContext(subprocess.Popen(
                ["bash", "-c", "exec " + command], stdout=subprocess.PIPE, **shell)))
            self.addCleanup(hosts[-1].kill)
            said = ""
            while "cluster run" not in said:
                self.assertTrue(line := hosts[-1].stdout.readline(), said)
                said += line
            return said

        def administer(commands):
            export = block("Create a volume").splitlines()[0]
            subprocess.run(["bash", "-exc", f"{export}\n{commands}"], check=True, **shell)

        token = re.search(r"spjoin_\S+", in_terminal(block("Create the cluster")))[0]
        administer(block("Create a volume"))
        for command in block("Add two hosts").splitlines():
            in_terminal(command)
        administer(block("Add two hosts", 1))
        hosts[2].terminate()
        hosts[2].wait()
        administer(block("Lose a host") + block("Undo a deletion") + block("Clean up"))


if __name__ == "__main__":
    unittest.main()
