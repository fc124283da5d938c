"""Portals of iSCSI on hosts of their own: a host that writes through libiscsi sees a short pause
and no error when its controller is killed, stopped or unplugged."""
import json
import os
import random
import signal
import subprocess
import tempfile
import time
import unittest

from tests.chaos import network
from tests.chaos.hosted_cluster import HOSTS, HostedCluster, running
from tests.chaos.time_limits import report_time
from tests.integration.fixture import (
    end_in_order,
    in_background,
    only_if_long,
    programs,
    wait_for_line,
)
from tests.integration.iscsi import SECRET, USER, export, make_portal_group, target_info, url_of
from tests.integration.libiscsi import HOST, SECTOR, Session

PLACES = 64


class Writer:
    """Reads a place, which has to be as it was written last, and writes it anew."""

    def __init__(self, url):
        self.session, self.held = Session(url), [bytes(8 * SECTOR)] * PLACES
        self.writes, self.pause_s, self.stops = 0, 0.0, False
        self.work = in_background(self.run)

    def run(self):
        while not self.stops:
            place, began = random.randrange(PLACES), time.monotonic()
            if self.session.read(8 * place, 8) != self.held[place]:
                raise AssertionError(f"place {place} is not as it was written")
            self.held[place] = os.urandom(8 * SECTOR)
            self.session.write(8 * place, self.held[place])
            self.pause_s = max(self.pause_s, time.monotonic() - began)
            self.writes += 1
            time.sleep(0.002)

    def stop(self):
        self.stops = True
        self.work.result(30)


class PortalsTest(unittest.TestCase):
    STEM = network.NETWORK  # of the portals' addresses

    def setUp(self):
        self.net = self.enterContext(network.Network(HOSTS))
        self.net.add_ipv6()
        folder = self.enterContext(tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")))
        self.cluster = self.enterContext(running(
            HostedCluster(folder, programs(), self.net, "tests/chaos/libdevice_fault.so")))
        self.cluster.ctl("volume lun create size 64M template three")
        self.portal = make_portal_group(self.cluster, [1, 2], network=self.STEM.rstrip("."))
        self.writer = Writer(url_of(self.portal, export(self.cluster, "lun")))
        self.addCleanup(self.writer.stop)
        self.assertEqual(self.controller(), 1)

    def controller(self):
        return target_info(self.cluster, "lun")["currentControllerId"]

    def addresses(self, number):
        """The last numbers of those that a client's host has."""
        said = subprocess.check_output(
            self.net.hosts[f"client{number}"].command(["ip", "-json", "address"]))
        held = {one["local"] for link in json.loads(said) for one in link["addr_info"]}
        return {last for last in (100, 101, 102) if f"{self.STEM}{last}" in held}

    def goes_on(self, what, controller):
        writer = self.writer
        self.cluster.wait("another one serves", lambda: self.controller() == controller)
        goal = writer.writes + 100
        self.cluster.wait("it writes", lambda: writer.writes > goal or not writer.work.running())
        report_time(f"iSCSI pause {what}", writer.pause_s)
        writer.pause_s = 0

    def test_a_daemon_is_killed_and_the_next_one_stopped(self):
        first, second = self.cluster.clients.values()
        first.kill()
        self.goes_on("after a controller exits", 2)
        self.assertEqual(self.addresses(2), {100, 101, 102})
        self.assertIn("iSCSI controller 1 does not answer", self.cluster.ctl("status"))
        first.start()
        self.cluster.wait("it has its portal back", lambda: self.addresses(2) == {100, 102})
        self.assertEqual(second.stop(), 0)
        self.assertEqual(self.addresses(2), set())
        self.goes_on("after a controller exits", 1)

    def test_a_machine_falls_silent_and_comes_back(self):
        host = self.net.hosts["client1"]
        self.net.unplug(host)
        self.goes_on("after a controller is unplugged", 2)
        self.net.plug_in(host)
        self.cluster.wait("each address is at one host",
                          lambda: (self.addresses(1), self.addresses(2)) == ({101}, {100, 102}))
        self.goes_on("without failover", 2)

    def test_the_address_of_another_machine_is_left_to_it(self):
        taken = self.net.hosts["node1"]
        address = f"{self.STEM}{taken.number}"
        self.cluster.ctl(f"iscsi config portal create portalGroup san address {address} "
                         "controller 1")
        said = f"another machine, {taken.hardware_address}, has {address}"
        wait_for_line(self.cluster, self.cluster.client, said)
        self.assertIn(said, self.cluster.ctl("status"))
        self.goes_on("without failover", 1)
        # Of two volumes one would be sent to the second portal.
        for name in ("odd", "even"):
            self.cluster.ctl(f"volume {name} create size 16M template three")
            url = url_of(self.portal, export(self.cluster, name))
            self.cluster.ctl(f"iscsi config target move {name} controller 1")
            with Session(url) as session:
                session.read(0)


class Ipv6PortalsTest(PortalsTest):
    STEM = network.NETWORK6
    # The remaining test also moves the address.
    test_a_daemon_is_killed_and_the_next_one_stopped = only_if_long(
        PortalsTest.test_a_daemon_is_killed_and_the_next_one_stopped)
    test_the_address_of_another_machine_is_left_to_it = only_if_long(
        PortalsTest.test_the_address_of_another_machine_is_left_to_it)

    def test_discovery_and_an_initiator_network(self):
        cluster, target = self.cluster, target_info(self.cluster, "lun")["name"]
        listed = subprocess.check_output(
            ["iscsi-ls", "-i", HOST, f"iscsi://{USER}%{SECRET}@{self.portal}"], text=True)
        self.assertEqual(listed.strip(), f"Target:{target} Portal:[fd09::100]:3260,1")
        self.assertIn("[fd09::101]:3260", cluster.ctl("iscsi portal list"))
        guest = "iqn.2026-01.com.example:guest"
        cluster.ctl(f"iscsi config initiator {guest} create")
        cluster.ctl(f"iscsi config export initiator {guest} portalGroup san volume lun")
        for net in ("0.0.0.0/0", "fd09:1::/64"):
            cluster.ctl(f"iscsi config initiator {guest} addNet {net}")
        url = f"iscsi://{self.portal}/{target}/0"
        with self.assertRaisesRegex(ConnectionError, "Authorization failure"):
            Session(url, guest)
        cluster.ctl(f"iscsi config initiator {guest} addNet FD09:0::/64")
        with Session(url, guest):
            cluster.wait("its session is listed", lambda: (guest, "fd09::254") in {
                (one["initiator"], one["initiatorIP"])
                for one in cluster.ctl_json("iscsi", "sessions", "list")["sessions"]})


if __name__ == "__main__":
    if why_not := network.enter():
        raise unittest.SkipTest(f"needs network namespaces: {why_not}")
    signal.signal(signal.SIGTERM, end_in_order)
    unittest.main()
