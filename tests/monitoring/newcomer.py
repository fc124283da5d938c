"""Somebody who knows nothing of the cluster, and does what `explain` says first."""

import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Callable
from typing import Any

from tests.monitoring.prometheus import name_of
from tools.cluster import Cluster, Process

Finding = dict[str, Any]
ROUNDS_MAX = 20
NEW_DRIVE_BYTES = 1 << 30


def findings_of(cluster: Cluster) -> list[Finding]:
    found: list[Finding] = cluster.ctl_json("explain")
    return found


class Newcomer:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        # What only hands can do, by the words that ask for it.
        self.by_hand: dict[str, Callable[[], None]] = {}
        self.patience_s = 30.0  # with one remedy, before the next is tried
        self.drives = 0

    def lead_to_health(self) -> None:
        tried = set()
        for _ in range(ROUNDS_MAX):
            findings = findings_of(self.cluster)
            if not findings:
                return
            finding = findings[0]
            for remedy in finding["remedies"]:
                key = (finding["kind"], finding["subject"], remedy["text"], remedy["machine"])
                if key not in tried:
                    tried.add(key)
                    print(f"  {finding['kind']}: {remedy['text']} {remedy['commands']}", flush=True)
                    self._follow(remedy)
                    break
            self._await_change(finding)
        raise AssertionError(f"explain does not lead to health:\n{self.cluster.ctl('explain')}")

    def _await_change(self, finding: Finding) -> None:
        def essence(one: Finding) -> tuple[str, str, str]:
            return one["kind"], one["subject"], one["remedies"][0]["machine"]

        with contextlib.suppress(TimeoutError):
            self.cluster.wait("it has changed", timeout_s=self.patience_s, condition=lambda: (
                essence(finding) not in map(essence, findings_of(self.cluster))))

    def _follow(self, remedy: Finding) -> None:
        for words, deed in self.by_hand.items():
            if re.search(words, remedy["text"]):
                deed()
        path = ""
        if any("PATH" in command for command in remedy["commands"]):
            self.drives += 1
            path = os.path.join(self.cluster.folder, f"drive{self.drives}")
        known = {"PATH": path, "NEW_ID": str(900 + self.drives)}
        for command in remedy["commands"]:
            words = [known.get(word, word) for word in command.split()]
            if words[0] == "storpoolctl":
                self._storpoolctl(words[1:])
            elif words != ["systemctl", "daemon-reload"]:
                role, _, _ = remedy["machine"].partition(" ")
                assert words == ["systemctl", "restart", f"storpool_{role}"], remedy
                self._restart(next(process for process in self.cluster.processes()
                                   if name_of(process) == remedy["machine"].replace(" ", "")))

    def _storpoolctl(self, words: list[str]) -> None:
        """On a machine that has a file for a drive, and an /etc of the test's."""
        if words[:2] == ["disk", "init"]:
            words += ["size", str(NEW_DRIVE_BYTES), "sparse", "cluster", self.cluster.cluster_file]
        if words[0] == "cg":
            root = os.path.join(self.cluster.folder, "machine")
            os.makedirs(root)
            for name in ("proc", "sys"):
                os.symlink(f"/{name}", os.path.join(root, name))
            words += ["root", root]
        done = subprocess.run(
            [self.cluster.programs["storpoolctl"], f"--metadata={self.cluster.metadata_address}",
             *words], capture_output=True, text=True, timeout=120, check=False,
            env={**os.environ, "STORPOOL_CLUSTER": self.cluster.cluster_file})
        assert done.returncode == 0 or (words, done.returncode) == (["doctor"], 4), done

    @staticmethod
    def _restart(process: Process) -> None:
        """As systemd does."""
        if process.running():
            process.popen.send_signal(signal.SIGTERM)
            process.popen.send_signal(signal.SIGCONT)
            process.stop()
        process.start()
