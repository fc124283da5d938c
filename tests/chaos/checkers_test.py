"""The checkers must find what they are for: defects planted into the clients of the test."""
import contextlib
import io
import itertools
import re
import shutil
import time
import unittest
import unittest.mock

from tests.chaos import chaos
from tests.chaos.faults import stopped
from tests.chaos.features import FEATURES, draw
from tests.chaos.health import HealthWatch
from tests.chaos.ledger import ZEROES, Ledger, content
from tests.chaos.load import Load, longest_stretch_s
from tests.integration.fixture import only_if_long


class LedgerTest(unittest.TestCase):
    """One sector, 3."""

    def setUp(self):
        self.ledger = Ledger(8)

    def write(self, acknowledged=True, zeroes=False):
        number = self.ledger.begin_write(3, 1, zeroes)
        if acknowledged:
            self.ledger.acknowledge(number, 3, 1)
        return number

    def may_be(self, data):
        return self.ledger.end_read(self.ledger.begin_read(3, 1), data) == []

    def test_an_acknowledged_write_is_there(self):
        first, second = self.write(), self.write()
        self.assertFalse(self.may_be(content(3, first)))
        self.assertFalse(self.may_be(ZEROES))
        self.assertFalse(self.may_be(content(2, second)))
        self.assertFalse(self.may_be(content(3, second + 1)))
        self.assertFalse(self.may_be(content(3, second)[:-1] + b"x"))
        self.assertTrue(self.may_be(content(3, second)))

    def test_a_write_without_an_answer_may_be_there_until_the_contrary_is_seen(self):
        first, second = self.write(), self.write(acknowledged=False)
        self.assertTrue(self.may_be(content(3, first)))
        self.assertTrue(self.may_be(content(3, second)))
        self.assertFalse(self.may_be(content(3, first)), "it was there")

    def test_what_a_dead_client_had_sent_does_not_come_later(self):
        first, second = self.write(), self.write(acknowledged=False)
        self.ledger.begin_life()
        self.assertTrue(self.may_be(content(3, first)))
        self.assertFalse(self.may_be(content(3, second)))

    def test_a_read_may_find_what_was_written_meanwhile(self):
        first = self.write()
        for number in (first, first + 1, first + 2):
            view = self.ledger.begin_read(3, 1)
            if number == first:
                self.write()
                self.write(acknowledged=False)
            self.assertEqual(self.ledger.end_read(view, content(3, number)), [])
        self.assertFalse(self.may_be(content(3, first + 1)))

    def test_a_snapshot_has_no_write_that_is_too_old_or_too_new(self):
        too_old, before = self.write(), self.write()
        view, meanwhile, too_new = self.ledger.begin_read(3, 1), self.write(), self.write()
        accepted = [number for number in (too_old, before, meanwhile, too_new)
                    if not self.ledger.check_snapshot(view, too_new, content(3, number))]
        self.assertEqual(accepted, [before, meanwhile])
        self.assertTrue(self.ledger.check_snapshot(view, too_new, ZEROES))

    def test_zeroes(self):
        self.assertTrue(self.may_be(ZEROES))
        data, zeroes = self.write(), self.write(acknowledged=False, zeroes=True)
        self.assertLess(data, zeroes)
        self.assertTrue(self.may_be(ZEROES))
        self.assertFalse(self.may_be(content(3, data)))
        self.write()
        self.assertFalse(self.may_be(ZEROES))


class PatienceTest(unittest.TestCase):
    def test_only_what_nothing_excuses_counts(self):
        self.assertEqual(longest_stretch_s(10, 25, []), 15)
        self.assertEqual(longest_stretch_s(10, 25, [[2, 5], [26, 30]]), 15)
        self.assertEqual(longest_stretch_s(10, 25, [[8, 12]]), 13)
        self.assertEqual(longest_stretch_s(10, 25, [[20, float("inf")], [11, 13]]), 7)
        self.assertEqual(longest_stretch_s(10, 25, [[9, 26]]), 0)


class DrawTest(unittest.TestCase):
    def test_any_two_features_occur_together_alone_and_not_at_all(self):
        drawn = [draw(seed) for seed in range(50)]
        for one, other in itertools.combinations(FEATURES, 2):
            self.assertEqual(len({(one in names, other in names) for names in drawn}), 4)

    def test_the_replay_command_selects_what_was_drawn(self):
        for names in ([], list(FEATURES), draw(1)):
            self.assertEqual(chaos.features_of(chaos.listed(names, FEATURES)), names)


class Forgetful(Load):
    """Takes one write for acknowledged that it never sent."""
    forgotten = None

    def send_write(self, request, data):
        if self.forgotten is None and self.answered > 50:
            self.forgotten = request
            self._done(request, 0)
        else:
            super().send_write(request, data)

    def may_write(self, wanted):
        return super().may_write(wanted) and not (
            self.forgotten and self.forgotten.overlaps(wanted))


def stand_still_without_excuse(scene):
    scene.say("client 1 and a node stand still")
    node = scene.node()
    with stopped(scene.cluster.client), stopped(node), scene.copy_missing(node):
        scene.cluster.wait("status was checked", lambda: scene.health.checks["stalled request"])


class PlantedTest(unittest.TestCase):
    def play(self, kind, make_load):
        """Returns what is printed about a fault of this kind."""
        printed = io.StringIO()
        with contextlib.redirect_stdout(printed):
            held = chaos.run(7, [kind], ["snapshots"], None, time.monotonic() + 60, make_load)
        print(printed.getvalue())
        self.assertFalse(held)
        self.assertRegex(printed.getvalue(), f"FAILED with seed 7: {kind}: ")
        self.assertIn("seed 7 FAILED; replay it with: bazel run //tests/chaos -- --seed=7 "
                      f"--faults={kind} --features=snapshots\n", printed.getvalue())
        logs = re.search("^logs: (.*)$", printed.getvalue(), re.MULTILINE)[1]
        self.addCleanup(shutil.rmtree, logs)
        with open(f"{logs}/node1.log", encoding="utf-8") as log:
            self.assertIn("node 1 listens", log.read())
        return printed.getvalue()

    def test_a_lost_write_is_found(self):
        self.assertRegex(self.play("kill-metadata", Forgetful),
                         r"volume \w+: read of .*: sector \d+ has .*; it may have write \d+")

    @only_if_long
    @unittest.mock.patch.object(HealthWatch, "says_healthy", lambda _: True)
    def test_a_long_wait_and_an_untrue_healthy_are_found(self):
        with unittest.mock.patch.dict(chaos.KINDS, {"planted": stand_still_without_excuse}):
            printed = self.play("planted", Load)
        self.assertRegex(printed, r"volume three: (read|write) of .* waited \d+\.\d s")
        self.assertIn("status said healthy despite a stalled request: volume three", printed)
        self.assertIn("status said healthy despite a missing copy: node", printed)


if __name__ == "__main__":
    unittest.main()
