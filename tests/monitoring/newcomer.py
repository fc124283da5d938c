"""An operator who knows only what `explain` prints. Its commands run in a shell, with their
placeholders filled in and nothing added. Only systemctl is emulated."""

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
PLACEHOLDER = re.compile(r"\b[A-Z][A-Z_]+\b")
# Keeps a command from changing the units of the machine that runs the tests.
PRIVATE_SYSTEMD_FILES = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c",
                         'mount -t tmpfs units /etc/systemd && exec "$@"', "sh"]


def findings_of(cluster: Cluster) -> list[Finding]:
    found: list[Finding] = cluster.ctl_json("explain")
    return found


class Newcomer:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        # What only hands can do, by the words that ask for it.
        self.by_hand: dict[str, Callable[[], None]] = {}
        self.known: dict[str, str] = {}  # values of placeholders
        self.daemons: dict[str, Process] = {}  # on machines that remedies name by address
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
                    self.follow(remedy)
                    break
            self._await_change(finding)
        raise AssertionError(f"explain does not lead to health:\n{self.cluster.ctl('explain')}")

    def _await_change(self, finding: Finding) -> None:
        def essence(one: Finding) -> tuple[str, str, str]:
            return one["kind"], one["subject"], one["remedies"][0]["machine"]

        with contextlib.suppress(TimeoutError):
            self.cluster.wait("it has changed", timeout_s=self.patience_s, condition=lambda: (
                essence(finding) not in map(essence, findings_of(self.cluster))))

    def remedy_of(self, kind: str, text: str) -> Finding:
        """Waits for a finding and a remedy that match these patterns."""
        found: list[Finding] = []

        def is_offered() -> bool:
            found.extend(remedy for finding in findings_of(self.cluster)
                         if re.fullmatch(kind, finding["kind"])
                         for remedy in finding["remedies"] if re.search(text, remedy["text"]))
            return bool(found)

        self.cluster.wait(f"{kind} has the remedy '{text}'", is_offered)
        return found[0]

    def apply(self, kind: str, text: str, **known: str) -> str:
        return self.follow(self.remedy_of(kind, text), **known)

    def follow(self, remedy: Finding, **known: str) -> str:
        """Returns what the commands print."""
        for words, deed in self.by_hand.items():
            if re.search(words, remedy["text"]):
                deed()
        known = {**self.known, **known}
        if any("NEW_ID" in command for command in remedy["commands"]):
            known = {**self._plug_in_drive(), **known}
        printed, machine = "", remedy["machine"]
        for command in remedy["commands"]:
            if place := re.fullmatch(r"# at (.*?)(?: on \S+)?:", command):
                machine = place[1]
            else:
                printed += self._run(PLACEHOLDER.sub(lambda word: known[word[0]], command), machine)
        return printed

    def _plug_in_drive(self) -> dict[str, str]:
        self.drives += 1
        path = os.path.join(self.cluster.folder, f"drive{self.drives}")
        with open(path, "xb") as drive:
            drive.truncate(NEW_DRIVE_BYTES)
        return {"PATH": path, "NEW_ID": str(900 + self.drives)}

    def _run(self, command: str, machine: str) -> str:
        if command.startswith("systemctl "):
            self._systemctl(command, machine)
            return ""
        programs = [self.cluster.programs["storpoolctl"], "cli/disk/storpool_disk"]
        path = [os.path.dirname(os.path.abspath(program)) for program in programs]
        # The settings that /etc/storpool.conf has on an installed host.
        environment = {**os.environ, "PATH": os.pathsep.join([*path, os.environ["PATH"]]),
                       "STORPOOL_METADATA": self.cluster.metadata_address,
                       "STORPOOL_STATE_FOLDER": self.cluster.folder,
                       "STORPOOL_NODE_CLUSTER": self.cluster.cluster_file}
        sandbox = PRIVATE_SYSTEMD_FILES if command.startswith("storpoolctl cg ") else []
        done = subprocess.run([*sandbox, "sh", "-c", command], env=environment, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=120,
                              check=False)
        assert done.returncode == 0 or (command, done.returncode) == ("storpoolctl doctor", 4), done
        return done.stdout

    def _systemctl(self, command: str, machine: str) -> None:
        if command == "systemctl daemon-reload":
            return
        process = self.daemons.get(machine) or next(
            one for one in self.cluster.processes() if name_of(one) == machine.replace(" ", ""))
        if re.fullmatch(f"systemctl (stop|disable --now) storpool_{process.role}", command):
            process.stop()
            return
        assert command == f"systemctl restart storpool_{process.role}", (command, machine)
        self._restart(process)

    @staticmethod
    def _restart(process: Process) -> None:
        """As systemd does."""
        if process.running():
            process.popen.send_signal(signal.SIGTERM)
            process.popen.send_signal(signal.SIGCONT)
            process.stop()
        process.start()
