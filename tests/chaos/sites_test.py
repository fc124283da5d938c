"""Two hosts with a witness, and sites: losses and cuts under verified load.

The default run tries a few faults. With ALL_ROUNDS set, each layout gets every fault with the etcd
leader in each site. The metadata leader is in site a; the sites are alike, so that covers them all.
"""
import itertools
import os
import pathlib
import signal
import time
import unittest

import nbd

from tests.chaos import network
from tests.chaos.load import VOLUME_MIB, Load
from tests.chaos.site_cluster import WITNESS, NamespacesTest
from tests.chaos.time_limits import report_time
from tests.integration.fixture import MIB, end_in_order

ALL_ROUNDS = bool(os.environ.get("ALL_ROUNDS"))
FAULT_S = 10


class LoadedTest(NamespacesTest):
    def start_loads(self):
        """A volume for each of the sites a and b, attached to the site's last host."""
        self.loads, self.homes = {}, {site: self.sites[site][-1] for site in "ab"}
        for site, host in self.homes.items():
            self.ctl(f"volume {site} create size {VOLUME_MIB}M")
            self.ctl(f"attach volume {site} client {host.result['id']}")
            load = Load(site, f"nbd://{host.ip}:10809/{site}", seed=site, per_second=40)
            self.loads[site] = self.enterContext(load)

    def move_volume(self, volume, host):
        self.loads[volume].move("nbd+unix:///?socket=/nonexistent")
        self.ctl(f"detach volume {volume} all force yes", host)
        self.ctl(f"attach volume {volume} client {host.result['id']}", host)
        self.loads[volume].move(f"nbd://{host.ip}:10809/{volume}")

    def verify(self):
        for load in self.loads.values():
            load.read_all()
        self.until("all is read", lambda: all(load.quiet() for load in self.loads.values()))
        for load in self.loads.values():
            self.assertEqual(load.wrong, [])
            load.go_on()

    def sides_that_serve(self):
        """Those whose volume has no old request at the end of the fault's time."""
        longest = dict.fromkeys(self.loads, 0)
        began = time.monotonic()
        while time.monotonic() < began + FAULT_S or min(
                load.oldest_request_s() for load in self.loads.values()) > 2:
            self.assertLess(time.monotonic(), began + 60, "no side serves")
            for site, load in self.loads.items():
                longest[site] = max(longest[site], load.oldest_request_s())
            time.sleep(0.05)
        before = {site: load.answered for site, load in self.loads.items()}
        time.sleep(1)
        return {site: longest[site] for site, load in self.loads.items()
                if load.answered > before[site] and load.oldest_request_s() < 2}

    def run_round(self, name, fault, etcd, lost=(), apart=False):
        """`lost`: the hosts that go down. `apart`: a and b cannot both serve."""
        print(f"--- {name}, with the etcd leader in {etcd}", flush=True)
        self.place_leaders("a", etcd)
        for site, home in self.homes.items():
            self.loads[site].client_dies = home in lost
        with fault:
            serving = self.sides_that_serve()
            if apart:
                self.assertEqual(len(serving), 1, serving)
                self.assert_is_out("b" if "a" in serving else "a")
            elif lost:
                self.assertEqual(set(serving), {s for s in "ab" if self.homes[s] not in lost})
            report_time("I/O pause after a site is lost or cut off", max(serving.values()))
            moved = [site for site in "ab" if site not in serving]
            for volume in moved:
                self.move_volume(volume, self.homes[next(iter(serving))])
            self.verify()
        self.await_healthy()
        self.until("all links work", lambda: all(
            kind not in ("link-bad", "site-cut-off") for kind, _ in self.kinds()))
        for volume in moved:
            self.move_volume(volume, self.homes[volume])
        self.verify()

    def assert_is_out(self, site):
        if "c" in self.sites:  # Its client still reaches some chains of the others through c.
            states = {one["name"]: one["status"] for one in self.data("site list", self.hosts[-1])}
            self.assertIn(states[site], ("down", "cut off"))
            return
        known = list(self.loads[site].ledger.known)
        time.sleep(1)
        self.assertTrue(self.loads[site].ledger.known == known, f"site {site} writes too")

    def lose(self, hosts, etcd):
        self.run_round("lose " + " ".join(host.name for host in hosts), self.lost(hosts), etcd,
                       lost=hosts)

    def sever(self, one, other, etcd, both_ways=True):
        self.run_round(f"cut from {one} to {other}" + " and back" * both_ways,
                       self.cut(self.sites[one], self.sites[other], both_ways), etcd,
                       apart={one, other} == {"a", "b"})

    def run_all_rounds(self):
        for etcd, site in itertools.product(self.sites, repeat=2):
            self.lose(self.sites[site], etcd)
            for host in self.sites[site] if len(self.sites[site]) > 1 else ():
                self.lose([host], etcd)
            for other in self.sites:
                if other != site:
                    self.sever(site, other, etcd, both_ways=False)
                if other > site:
                    self.sever(site, other, etcd)

    def sites_of_daemons(self):
        return sorted(self.site_of(one["address"])
                      for one in self.data("metadata status")["daemons"])

    def default_template(self):
        template, = self.data("template list")
        return template["replication"], template["minCopies"]


class TwoHostsTest(LoadedTest):
    def test_any_one_may_be_lost(self):
        self.lay_out("two hosts")
        self.assertEqual(self.default_template(), (2, 1))
        self.assertEqual(self.sites_of_daemons(), ["a", "b", WITNESS])
        self.await_calm()
        self.start_loads()
        if ALL_ROUNDS:
            self.run_all_rounds()
        else:
            self.lose(self.sites["a"], etcd="a")
        [follower], [witness] = self.sites["b"], self.sites[WITNESS]
        self.assert_is_reported(self.net.small_mtu_between(follower.machine, witness.machine))
        if ALL_ROUNDS:
            self.assert_is_reported(self.cut([follower], [witness], both_ways=True))

    def test_a_leader_that_is_cut_off_does_not_speak_for_the_cluster(self):
        self.lay_out("two hosts")
        [first], [second], witness = self.sites["a"], self.sites["b"], self.sites[WITNESS]
        self.await_calm()
        self.place_leaders("a", "b")
        with self.cut([first], [second, *witness], both_ways=True):
            self.until("a change is made", lambda: self.tries(
                "volume new create size 1M", second).returncode == 0)
            self.assertEqual([one["name"] for one in self.data("volume list", first)], ["new"])
        self.await_healthy()
        self.place_leaders("a", "b")
        log = pathlib.Path(first.directory, "storpool_metadata.log")
        before = len(log.read_text())
        with self.net.ports_blocked(first.machine, f"{self.port + 8}-{self.port + 9}"):
            self.until("it follows the new leader",
                       lambda: f"{second.ip}:{self.port} leads" in log.read_text()[before:])
            self.until("it is not called dead", lambda: "is cut off from etcd" in self.tries(
                "explain").stdout)

    def assert_is_reported(self, broken_link):
        def survives(text):
            return lambda: self.data("status")["survives"]["text"] == text
        self.place_leaders("a", "a")
        self.until("it survives any host", survives("any one host"))
        with broken_link:
            self.until("the link is named", lambda: "metadata-link" in dict(self.kinds()))
            self.until("the leader is needed",
                       survives(f"any one disk, but not host {self.sites['a'][0].name}"))


class TwoSitesTest(LoadedTest):
    def test_sites_are_named_later_and_one_serves_after_a_cut(self):
        self.lay_out("two sites", names_sites=False)
        self.start_loads()
        for site in "ab":
            for host in self.sites[site]:
                self.ctl(f"host {host.name} site {site}")
        self.until("a daemon in each place", lambda: self.sites_of_daemons() == ["a", "b", WITNESS])
        self.await_calm()
        self.assertEqual(self.default_template(), (3, 1))
        self.assertEqual([(one["name"], one["status"], one["metadataDaemons"])
                          for one in self.data("site list")], [("a", "up", 1), ("b", "up", 1)])
        if ALL_ROUNDS:
            self.run_all_rounds()
        else:
            self.sever("a", "b", etcd="b")
        self.assert_reads_stay_in_their_site()

    def assert_reads_stay_in_their_site(self):
        for load in self.loads.values():
            load.sending = False
        home = self.homes["a"]
        self.ctl("volume read create size 512M")
        self.ctl(f"attach volume read client {home.result['id']}")
        handle = nbd.NBD()
        handle.connect_uri(f"nbd://{home.ip}:10809/read")
        data = {offset: os.urandom(MIB) for offset in range(0, 512 * MIB, 32 * MIB)}
        for offset, block in data.items():
            handle.pwrite(block, offset)
        time.sleep(2)  # The client gets its writer lease with a heartbeat.
        before = self.bytes_sent(self.sites["b"])
        for offset, block in data.items():
            self.assertEqual(handle.pread(MIB, offset), block)
        sent = self.bytes_sent(self.sites["b"]) - before
        print(f"site b sent {sent} bytes while site a read {len(data) * MIB}")
        self.assertLess(sent, MIB / 2)  # less than any one of the reads


class ThreeSitesTest(LoadedTest):
    @unittest.skipUnless(ALL_ROUNDS, "takes long; ./test.sh --all runs it as sites_rounds_test")
    def test_any_one_may_be_lost(self):
        self.lay_out("three sites")
        self.assertEqual(self.sites_of_daemons(), ["a", "b", "c"])
        self.start_loads()
        self.run_all_rounds()


if __name__ == "__main__":
    if why_not := network.enter():
        raise unittest.SkipTest(f"needs network namespaces: {why_not}")
    signal.signal(signal.SIGTERM, end_in_order)
    unittest.main()
