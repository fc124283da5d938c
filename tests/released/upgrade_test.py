"""Hosts of a release, with journals, encrypted disks and a backup schedule, are upgraded one at a
time under verified writes. Then the level is raised, and each feature of level 5 is used."""
import json
import os
import re
import shlex
import subprocess
import unittest
import urllib.request
from pathlib import Path

import nbd

from tests.integration.fixture import MIB, in_background
from tests.integration.local_site import SiteTest
from tests.integration.stamps import StampWriter
from tests.released import releases
from tools.local_hosts import LocalHost

OLD_DATA = os.urandom(8 * MIB)


def install(host, programs):
    fresh = LocalHost("", programs, 0, 0)
    host.ctl, host.environment = fresh.ctl, fresh.environment


class UpgradeTest(SiteTest):
    def start_bridge(self, programs):
        self.bridge = subprocess.Popen(
            [programs["storpool_bridge"], f"--locations={self.path('locations')}",
             f"--cluster={self.hosts[0].directory}/cluster"],
            env={**os.environ, "STORPOOL_CONFIG": self.hosts[0].directory + "/storpool.conf"})
        self.addCleanup(self.bridge.wait)
        self.addCleanup(self.bridge.kill)

    def configure(self, host, line):
        with open(host.directory + "/storpool.conf", "a", encoding="utf-8") as settings:
            print(line, file=settings)

    def set_up_release(self, programs):
        words = ["create"]
        for number in (1, 2, 3):
            host = self.new_host()
            install(host, programs)
            token = self.set_up(host, *words, "encrypt").get("token")
            words = ["join", token] if token else words
            self.stop(host)
            self.ctl(f"disk journal set {host.directory}.disk {host.directory}.journal size 64M",
                     host)
            self.configure(host, f"STORPOOL_METADATA_METRICS={host.ip}:{self.port + 10}")
            self.run_again(host)
            self.until("it is up", lambda number=number: len(self.data("disk list")) == number)
        self.until("metadata has three daemons",
                   lambda: self.tries("metadata status").stdout.count("follow") >= 4)
        self.hypervisor = self.new_host()
        install(self.hypervisor, programs)
        self.hypervisor.start(*words, *self.hypervisor.words)
        os.mkdir(self.path("locations"))
        os.mkdir(self.path("backups"))
        location = Path(self.path("locations/offsite.conf"))
        location.write_text(f"URL={self.path('backups')}\n", encoding="utf-8")
        location.chmod(0o600)
        self.start_bridge(programs)
        self.ctl("location offsite add")
        self.ctl("schedule often set every 1m location offsite keepLast 100")
        for name in ("db", "old"):
            self.ctl(f"volume {name} create size 16M tag vc-policy=often")
            self.ctl(f"attach volume {name} here", self.hypervisor)
        self.open("old").pwrite(OLD_DATA, 0)
        self.ctl("volume old backup offsite wait")

    def uri(self, volume, host=None):
        return f"nbd://{(host or self.hypervisor).ip}:{self.port + 3}/{volume}"

    def open(self, volume, host=None):
        handle = nbd.NBD()
        handle.connect_uri(self.uri(volume, host))
        return handle

    def assert_old_data(self, volume, host=None):
        self.assertTrue(self.open(volume, host).pread(len(OLD_DATA), 0) == OLD_DATA, volume)

    def await_writes(self):
        before = self.writer.writes
        self.until("writes go on", lambda: self.writer.writes > before + 100)

    def upgrade(self, programs):
        for number, host in enumerate(self.hosts, 1):
            if host is not self.hypervisor:
                self.until("the node may stop", lambda number=number: self.tries(
                    f"maintenance check node {number}").returncode == 0)
            self.assertEqual(self.writer.reconnects, 0)
            self.stop(host)
            if host is not self.hypervisor:
                self.await_writes()
            install(host, programs)
            self.run_again(host)
            self.await_healthy()
            self.await_writes()
            self.ctl(f"volume db snapshot after-{host.name}")
        self.bridge.terminate()
        self.bridge.wait()
        self.start_bridge(programs)

    def use_backups(self):
        first = self.data("backup list volume old")[0]["id"]
        self.ctl(f"backup restore offsite {first} restored")
        self.ctl("attach volume restored here")
        self.assert_old_data("restored", self.hosts[0])
        before = {one["id"] for one in self.data("backup list volume db")}
        self.until("the schedule goes on", lambda: {
            one["id"] for one in self.data("backup list volume db")} > before)
        self.ctl("backup verify offsite data")

    def use_trash_and_moves(self):
        self.ctl("detach volume restored all")
        self.ctl("volume restored delete restored")
        self.ctl("volume restored undelete")
        self.ctl("template two create replication 2")
        self.ctl("mgmtConfig backgroundLimit 1")
        self.ctl("volume old update template two")
        self.ctl("volume old cancelMove")
        self.ctl("mgmtConfig backgroundLimit -")
        self.assertEqual(self.data("volume old info")["templateName"], "default")
        self.assert_old_data("old")

    def use_projects_and_restriction(self):
        self.ctl("project acme create quota 64M")
        for words in ("volume db", "volume old", "host host4"):
            self.ctl(f"project acme add {words}")
        self.assertIn("quota", self.refusal("volume db update size 1G"))
        printed = re.search(r"cluster join .*", self.ctl("host host4 rekey"))[0]
        self.ctl(shlex.join([*shlex.split(printed), *self.hypervisor.words]), self.hypervisor)
        self.until("it is restricted", lambda: "restricted" in self.ctl("host list"))
        self.ctl("access encrypt on")
        self.await_writes()
        self.assert_old_data("old")

    def use_dashboard(self):
        token = self.ctl("token acme create role operate project acme").strip()
        body = {"name": "acme-new", "sizeBytes": MIB, "templateName": "default"}
        for _ in range(2):  # The id makes a repetition succeed.
            urllib.request.urlopen(urllib.request.Request(
                f"http://{self.hosts[1].ip}:{self.port + 10}/api/VolumeCreate",
                json.dumps(body).encode(),
                {"Authorization": f"Bearer {token}", "Storpool-Request-Id": "once"})).close()
        self.assertEqual(self.data("volume acme-new info")["project"], "acme")

    def use_direct_reads(self):
        host = self.hosts[2]
        self.stop(host)
        self.configure(host, f"STORPOOL_CLIENT_METRICS={host.ip}:{self.port + 11}")
        self.configure(host, "STORPOOL_CLIENT_NEVER_PAUSED=true")
        self.run_again(host)
        self.await_healthy()
        self.ctl("attach volume restored here", host)
        token = self.ctl("token monitoring create role read").strip()

        def reads_directly():
            self.assert_old_data("restored", host)
            with urllib.request.urlopen(urllib.request.Request(
                    f"http://{host.ip}:{self.port + 11}/metrics",
                    headers={"Authorization": f"Bearer {token}"})) as metrics:
                return re.search(rb"direct_reads_total\{.*\} [1-9]", metrics.read())
        self.until("reads are direct", reads_directly)

    def use_sites_and_protection(self):
        self.ctl("disk protection encrypt on")
        for host, site in zip(self.hosts, ("east", "east", "west", "east"), strict=True):
            self.ctl(f"host {host.name} site {site}")
        token = re.search(r"spjoin_\S+", self.ctl("cluster token"))[0]
        self.set_up(self.new_host(), "join", token, "site", "west")
        disks = self.data("disk list").values()
        self.assertEqual([disk["encrypted"] for disk in disks], [True] * 4)
        witness = self.new_host()
        witness.start("join", token, "witness", *witness.words)
        self.await_calm()
        for host in (self.hosts[2], self.hosts[4]):
            host.kill()
        self.await_writes()
        self.assert_old_data("old")

    @releases.ForEach(releases.FROM_LEVEL_4)
    def test_upgrade_and_new_features(self, release):
        self.set_up_release(releases.programs_of(release))
        self.writer = StampWriter(self.uri("db"), blocks=2048, seed=1, depth=2)
        running = in_background(self.writer.run)
        try:
            self.await_writes()
            self.upgrade(releases.current_programs())
            if release not in releases.FROM_LEVEL_5:
                self.assertIn("level 5", self.refusal("project acme create"))
            self.ctl("metadata level raise")
            self.use_backups()
            self.use_trash_and_moves()
            self.use_projects_and_restriction()
            self.use_dashboard()
            self.use_direct_reads()
            self.use_sites_and_protection()
        finally:
            self.writer.stop = True
        running.result()
        self.assertEqual(self.writer.verify(), [])


if __name__ == "__main__":
    unittest.main()
