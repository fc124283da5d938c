"""Three metadata daemons over three members of etcd, hit again and again while callers make
changes: what was answered must hold, changes must go on soon, and volumes must notice nothing.

In most rounds one of the six is killed, stands still or is cut off, and comes back. In every tenth
all are killed and started at once; in the fifth all are away for a while.
"""
import argparse
import contextlib
import os
import random
import signal
import statistics
import sys
import tempfile
import time
import unittest

from tests.chaos import network
from tests.chaos.bucket import complaints
from tests.chaos.chaos import keep_logs, read_everything, say
from tests.chaos.faults import Wrong, stopped
from tests.chaos.metadata_calls import Api, Calls, NotDone, NotKnown
from tests.chaos.metadata_hosts import HOSTS, MetadataHosts, loads, running
from tests.integration.fixture import end_in_order, pause, programs
from tests.integration.shared_metadata import is_well
from tools.cluster import CommandFailed

PAUSE_MAX_S = 5  # of changes
MEDIAN_MAX_S = 3  # where the leader was hit
REQUEST_MAX_S = 1  # of volumes
BACK_S = 30
AWAY_ROUND = 5


@contextlib.contextmanager
def killed(_, process):
    process.kill()
    try:
        yield
    finally:
        process.start()


@contextlib.contextmanager
def cut_off(cluster, process):
    host = cluster.host(process)
    network.Network.unplug(host)
    try:
        yield
    finally:
        network.Network.plug_in(host)


FAULTS = {"is killed": killed, "stands still": lambda _, process: stopped(process),
          "is cut off": cut_off}


class Rounds:
    def __init__(self, cluster, works, calls, dice, away_s):
        self.cluster, self.works, self.calls, self.dice = cluster, works, calls, dice
        self.away_s = away_s
        self.pauses_s, self.pauses_of_leader_s = [], []

    def play(self, number):
        for load in self.works:
            load.longest_wait_s = 0.0
        if number == AWAY_ROUND:
            story, began = self.hit_all(self.away_s)
        elif number % 10 == 0:
            story, began = self.hit_all(0)
        else:
            story, began = self.hit_one()
        self.cluster.wait("metadata and etcd are whole", self.whole, BACK_S)
        pause_s = self.calls.longest_pause_s(began)
        self.pauses_s.append(pause_s)
        if "which leads" in story:
            self.pauses_of_leader_s.append(pause_s)
        longest_s = max(load.longest_wait_s for load in self.works)
        say(f"{number}: {story}; changes paused for {pause_s:.2f} s, the longest request took "
            f"{longest_s:.2f} s")
        wrong = [text for load in self.works for text in load.complaints()]
        if pause_s > PAUSE_MAX_S:
            wrong.append(f"there were no changes for {pause_s:.1f} s")
        if longest_s > REQUEST_MAX_S:
            wrong.append(f"a request waited {longest_s:.1f} s")
        self.judge(self.calls.turn_over(f"r{number}", time.monotonic() + BACK_S), wrong)

    def hit_one(self):
        """Returns what was done, and since when changes may have paused."""
        victim = self.dice.choice(self.cluster.all_metadata() + self.cluster.etcd)
        fault, length_s = self.dice.choice(list(FAULTS)), round(self.dice.uniform(3, 6), 1)
        leads = ", which leads," if victim is self.cluster.leader() else ""
        began = time.monotonic()
        with FAULTS[fault](self.cluster, victim):
            pause(length_s)
        return f"{victim.role} {victim.number}{leads} {fault} for {length_s} s", began

    def hit_all(self, away_s):
        everybody = self.cluster.all_metadata() + self.cluster.etcd
        with contextlib.ExitStack() as stack:
            for process in everybody:
                stack.enter_context(killed(self.cluster, process))
            pause(away_s)
            began = time.monotonic()
        return f"all are killed, and started {away_s} s later", began

    def whole(self):
        for one in self.cluster.tokens().items():
            try:
                Api(dict([one]), self.dice).call("GET", "KV")
            except (NotDone, NotKnown):
                return False
        return all(map(is_well, self.cluster.etcd_addresses.split(",")))

    def judge(self, stories, wrong):
        for story in stories:
            last = self.calls.last_read(story, time.monotonic() + BACK_S)
            found = complaints(story.history, story.not_done, last)
            wrong += [f"bucket {story.name}: {text}" for text in found]
            if found:
                with open(os.path.join(self.cluster.folder, f"{story.name}.history"), "w",
                          encoding="utf-8") as f:
                    f.writelines(f"{one}\n" for one in sorted(story.history))
        if wrong:
            raise Wrong("\n  ".join(wrong))

    def end(self):
        read_everything(self.works)
        wrong = [text for load in self.works for text in load.complaints()]
        text = f"changes paused for {max(self.pauses_s):.2f} s at most"
        if self.pauses_of_leader_s:
            median_s = statistics.median(self.pauses_of_leader_s)
            text += (f", and {median_s:.2f} s in the median of the {len(self.pauses_of_leader_s)} "
                     "rounds that hit the leader")
            if median_s > MEDIAN_MAX_S:
                wrong.append("that median is too long")
        say(f"{text}; {len(self.calls.done_at)} changes were done, "
            f"{self.calls.changes_per_s():.0f} a second")
        if wrong:
            raise Wrong("\n  ".join(wrong))


def run(options, seed, net):
    """Returns whether all held."""
    dice = random.Random(seed)
    with tempfile.TemporaryDirectory(prefix="rounds-", dir=os.environ.get("TEST_TMPDIR")) as folder:
        cluster = MetadataHosts(folder, programs(), net)
        try:
            with running(cluster), loads(cluster, dice) as works, Calls(
                    cluster.tokens(), seed) as calls:
                rounds = Rounds(cluster, works, calls, dice, options.away)
                calls.turn_over("r0", time.monotonic() + BACK_S)
                for number in range(1, options.rounds + 1):
                    rounds.play(number)
                rounds.end()
        except (Wrong, CommandFailed, RuntimeError, TimeoutError) as wrong:
            say(f"FAILED with seed {seed}: {wrong}\nlogs: {keep_logs(folder, seed)}")
            return False
    say("all held")
    return True


def main():
    parser = argparse.ArgumentParser(prog="metadata_rounds", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=112,
                        help="how many (default: 112, of which 100 hit one process)")
    parser.add_argument("--seed", type=int, help="of the faults (default: drawn anew, and printed)")
    parser.add_argument("--away", type=float, default=60, metavar="SECONDS",
                        help="for how long all are away in the fifth round (default: 60)")
    options = parser.parse_args()
    if why_not := network.enter():
        raise unittest.SkipTest(f"needs network namespaces: {why_not}")
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, end_in_order)
    seed = random.SystemRandom().randrange(1 << 32) if options.seed is None else options.seed
    say(f"seed {seed}")
    with network.Network(HOSTS) as net:
        return 0 if run(options, seed, net) else 1


if __name__ == "__main__":
    sys.exit(main())
