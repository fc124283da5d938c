"""Snapshots of volumes under load. During a fault one may be refused; afterwards it must succeed.
Each must hold every write acknowledged before it was requested, and none sent after the answer."""
import contextlib
import itertools
import subprocess
import threading

import nbd

from tests.chaos.ledger import SECTOR_BYTES
from tests.chaos.load import SPOT_SECTORS, SPOTS, offset_bytes
from tests.integration.fixture import in_background
from tools.cluster import CommandFailed

COMMAND_S = 15
INTERVAL_S = (1, 6)


class Snapshots:
    def __init__(self, cluster, loads, dice):
        self.cluster, self.loads, self.dice = cluster, loads, dice
        self.names = (f"s{number}" for number in itertools.count(1))
        self.taken = []
        self.verified = 0

    def ctl(self, command):
        self.cluster.ctl(command, timeout_s=COMMAND_S)

    def take(self, load):
        name, view = next(self.names), load.view_of_all()
        self.ctl(f"volume {load.volume} snapshot {name}")
        self.taken.append((name, load, view, load.ledger.next_number))

    @contextlib.contextmanager
    def taken_meanwhile(self):
        ending = threading.Event()

        def run():
            while not ending.wait(self.dice.uniform(*INTERVAL_S)):
                with contextlib.suppress(CommandFailed, subprocess.TimeoutExpired):
                    self.take(self.dice.choice(self.loads))
        running = in_background(run)
        try:
            yield
        finally:
            ending.set()
            running.result()

    def check(self):
        """In a healthy cluster: takes one more, reads all, and deletes all but that one, which has
        to survive the next fault. Returns what was wrong."""
        self.take(self.dice.choice(self.loads))
        wrong = []
        for name, load, view, next_number in self.taken:
            found = load.ledger.check_snapshot(view, next_number, self._read(name))
            wrong += [f"snapshot {name} of {load.volume}: {text}" for text in found[:1]]
            self.verified += 1
        del self.taken[:-1]
        for listed in self.cluster.ctl_json("snapshot", "list"):
            if listed["name"] != self.taken[0][0] and not listed["name"].startswith("*"):
                self.ctl(f"snapshot {listed['name']} delete {listed['name']}")
        return wrong

    def _read(self, name):
        self.ctl(f"attach snapshot {name} client {self.cluster.client_id}")
        handle = nbd.NBD()
        handle.connect_uri(self.cluster.nbd_uri(name))
        data = in_background(lambda: b"".join(
            handle.pread(SPOT_SECTORS * SECTOR_BYTES, offset_bytes(spot * SPOT_SECTORS))
            for spot in range(SPOTS))).result(COMMAND_S)
        handle.shutdown()
        self.ctl(f"detach snapshot {name} client {self.cluster.client_id}")
        return data
