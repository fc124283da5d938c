"""Checks that `status` never says "healthy" while the test knows better: from the age of its own
requests, from the processes that it has stopped, and from the faults that it has injected."""
import collections
import contextlib
import json
import subprocess
import threading
import time

from tests.integration.fixture import in_background
from tools.cluster import CommandFailed

OLD_REQUEST_S = 10
NOTICE_S = 5  # metadata takes 3 s to miss a daemon
POLL_S = 0.5
STATUS_S = 3


class HealthWatch:
    """with HealthWatch(...): asks for the status whenever metadata must know of a symptom."""

    def __init__(self, cluster, loads):
        self.cluster, self.loads = cluster, loads
        self.known_from = {}  # by symptom
        self.untrue = set()
        self.checks = collections.Counter()  # by kind of symptom
        self.ending = threading.Event()

    def __enter__(self):
        self.running = in_background(self._run)
        return self

    def __exit__(self, kind, value, trace):
        self.ending.set()
        self.running.result()

    @contextlib.contextmanager
    def symptom(self, kind, text, after_s=0):
        """It is present from `after_s` on, until the end of the `with`."""
        self.known_from[kind, text] = time.monotonic() + after_s + NOTICE_S
        try:
            yield
        finally:
            del self.known_from[kind, text]

    def complaints(self):
        """What was wrong since the last call."""
        untrue, self.untrue = self.untrue, set()
        return [f"status said healthy despite a {kind}: {text}" for kind, text in sorted(untrue)]

    def says_healthy(self):
        return json.loads(self.cluster.ctl("-j", "status", timeout_s=STATUS_S))["data"]["healthy"]

    def _symptoms(self):
        now = time.monotonic()
        found = {symptom for symptom, since in self.known_from.copy().items() if since <= now}
        for load in self.loads:
            if load.oldest_request_s() > OLD_REQUEST_S + NOTICE_S:
                found.add(("stalled request", f"volume {load.volume}"))
        return found

    def _run(self):
        while not self.ending.wait(POLL_S):
            if not (before := self._symptoms()):
                continue
            with contextlib.suppress(CommandFailed, subprocess.TimeoutExpired):
                healthy = self.says_healthy()
                throughout = before & self._symptoms()
                self.checks.update({kind for kind, _ in throughout})
                if healthy:
                    self.untrue |= throughout
