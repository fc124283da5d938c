"""Hosts that share a volume through two client daemons: COMPARE AND WRITE, and reservations."""
import threading
import unittest

from tests.integration.aging import AgedCluster
from tests.integration.fixture import LONG, VOLUME, in_background
from tests.integration.iscsi import (
    export,
    make_portal_group,
    serve_iscsi,
    target_info,
    target_of,
    url_of,
)
from tests.integration.libiscsi import CONFLICT, GOOD, HOST, SECTOR, Session

RIVAL = "iqn.2026-01.com.example:host2"
ROUNDS = 10_000 if LONG else 1000
REGISTER, RESERVE, PREEMPT_AND_ABORT = 0, 1, 5
FULL_STATUS, REGISTRANTS_ONLY, EXCLUSIVE = 3, 5, 3


def sector_of(number, winner):
    return f"{number} by {winner}".encode().ljust(SECTOR)


class IscsiSharingTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.cluster = cls.enterClassContext(AgedCluster())
        cls.portals = [serve_iscsi(cluster)[0], f"127.0.0.1:{cluster._port()}"]
        cls.second = cluster._new_client(2, f"127.0.0.1:{cluster._port()}")
        cls.second.set_flags(iscsi=cls.portals[1], iscsi_chap=f"{cluster.folder}/chap")
        cls.second.start()
        cls.addClassCleanup(cls.second.kill)
        cluster.wait("client 2 is there", lambda: cluster.service(cls.second)["up"])

    def test_of_two_hosts_on_two_targets_one_wins_each_round(self):
        """The first round is over what only the parent of a clone has."""
        cluster = self.cluster
        with Session(url_of(self.portals[0], target_of(cluster))) as session:
            session.write(9, sector_of(0, 0))
        cluster.ctl(f"volume shared create baseOn {VOLUME}")
        cluster.ctl("attach volume shared client 1 client 2")
        sessions = [self.enterContext(Session(url_of(portal, target_of(cluster, "shared")), name))
                    for portal, name in zip(self.portals, (HOST, RIVAL), strict=True)]
        self.assertEqual(sessions[0].vital_data(0x80), sessions[1].vital_data(0x80))
        winners, barrier = [[0]] + [[] for _ in range(ROUNDS)], threading.Barrier(2, timeout=60)

        def play(own):
            for number in range(1, ROUNDS + 1):
                expected = sector_of(number - 1, winners[number - 1][0])
                if sessions[own].compare_and_write(9, expected, sector_of(number, own)):
                    winners[number].append(own)
                barrier.wait()
        other = in_background(lambda: play(1))
        play(0)
        other.result()
        self.assertEqual({len(some) for some in winners}, {1})
        print(winners.count([0]) - 1, "and", winners.count([1]), "rounds were won")
        self.assertGreater(min(winners.count([0]), winners.count([1])), 10)
        self.assertEqual(sessions[1].read(9), sector_of(ROUNDS, winners[ROUNDS][0]))
        # Each daemon would have its own.
        self.assertNotEqual(sessions[0].change_reservations(REGISTER, 0, 1), GOOD)

    def test_reservations_hold_when_every_daemon_has_been_killed(self):
        cluster = self.cluster
        cluster.ctl("volume quorum create size 16M template t")
        portal = make_portal_group(cluster, [1, 2])
        url = url_of(portal, export(cluster, "quorum", (HOST, RIVAL)))
        with Session(url) as host, Session(url, RIVAL) as rival:
            self.assertEqual([host.change_reservations(REGISTER, 0, 1),
                              rival.change_reservations(REGISTER, 0, 2),
                              host.change_reservations(RESERVE, 1, kind=EXCLUSIVE)], [GOOD] * 3)
            told = host.ask_reservations(FULL_STATUS), host.vital_data(0x83)
        served_by = set()
        for process in (cluster.metadata, *cluster.nodes.values(), cluster.client, self.second):
            process.kill()
            if process is cluster.metadata:
                process.start()
                cluster.wait_services()
            sessions = []
            cluster.wait("a login is taken", lambda to=sessions: self.log_in(url, to))
            served_by.add(target_info(cluster, "quorum")["currentControllerId"])
            with sessions[0] as host, Session(url, RIVAL) as rival:
                self.assertEqual((host.ask_reservations(FULL_STATUS), host.vital_data(0x83)), told)
                host.write(0, bytes(SECTOR))
                with self.assertRaisesRegex(OSError, f"status {CONFLICT:#x}"):
                    rival.read(0)
            if not process.running():
                process.start()
            cluster.wait_healthy()
            cluster.wait_services()
        self.assertEqual(served_by, {1, 2})
        with Session(url) as host, Session(url, RIVAL) as rival:
            self.assertEqual(rival.change_reservations(PREEMPT_AND_ABORT, 2, 1, REGISTRANTS_ONLY),
                             GOOD)
            with self.assertRaisesRegex(OSError, f"status {CONFLICT:#x}"):
                host.write(0, bytes(SECTOR))

    def test_a_registration_for_all_target_ports_outlasts_a_move(self):
        cluster, windows = self.cluster, "iqn.1991-05.com.microsoft:sql_1"
        cluster.ctl("volume ports create size 16M template t")
        portals = [make_portal_group(cluster, [1, 2], name, network)
                   for name, network in (("left", "127.0.3"), ("right", "127.0.4"))]
        target = export(cluster, "ports", (windows, RIVAL), ("left", "right"))
        left, right = (url_of(portal, target) for portal in portals)
        with Session(left, windows) as host:
            self.assertEqual([host.change_reservations(REGISTER, 0, 1, all_ports=True),
                              host.change_reservations(RESERVE, 1, kind=REGISTRANTS_ONLY)],
                             [GOOD] * 2)
        other = 3 - target_info(cluster, "ports")["currentControllerId"]
        cluster.ctl(f"iscsi config target move ports controller {other}")
        self.assertEqual(target_info(cluster, "ports")["currentControllerId"], other)
        with Session(right, windows) as host, Session(right, RIVAL) as rival:
            host.write(0, bytes(SECTOR))
            with self.assertRaisesRegex(OSError, f"status {CONFLICT:#x}"):
                rival.write(0, bytes(SECTOR))

    def log_in(self, url, sessions):
        try:
            sessions.append(Session(url))
        except ConnectionError as error:
            self.assertNotRegex(str(error), "not found|Auth", "a host would give the disk up")
        return sessions


if __name__ == "__main__":
    unittest.main()
