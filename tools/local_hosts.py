"""Hosts on one machine, each with a directory and a loopback address of its own.

They are set up by `storpoolctl cluster create` and `cluster join`, which stay in the foreground.
"""
import json
import os
import pathlib
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Any

from tools.cluster import Cluster, CommandFailed, Process, free_port

PORTS_OF_A_HOST = 11


def free_ports() -> int:
    """The first of enough consecutive free ports for a host."""
    while True:
        first = free_port()
        try:
            for port in range(first, first + PORTS_OF_A_HOST):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return first
        except OSError:
            continue


def command_of(pid: int) -> list[str]:
    """Empty if the process has ended."""
    try:
        return pathlib.Path(f"/proc/{pid}/cmdline").read_text(encoding="utf-8").split("\0")[:-1]
    except (FileNotFoundError, ProcessLookupError):
        return []


class Adopted:
    """Like subprocess.Popen, for a process that is not our child."""

    def __init__(self, pid: int) -> None:
        self.pid = pid

    def poll(self) -> int | None:
        """It has ended, and closed its files, once no thread but a zombie is left."""
        try:
            threads = os.listdir(f"/proc/{self.pid}/task")
            stat = pathlib.Path(f"/proc/{self.pid}/stat").read_text(encoding="utf-8")
        except (FileNotFoundError, ProcessLookupError):
            return 0
        return 0 if len(threads) == 1 and stat.rpartition(") ")[2].startswith("Z") else None

    def send_signal(self, number: int) -> None:
        os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(9)

    def wait(self, timeout_s: float = 60) -> int:
        end = time.monotonic() + timeout_s
        while self.poll() is None:
            if time.monotonic() > end:
                raise subprocess.TimeoutExpired(command_of(self.pid), timeout_s)
            time.sleep(0.01)
        return 0


class LocalHost:
    def __init__(self, folder: str, programs: dict[str, str], number: int, port: int) -> None:
        self.name, self.ip = f"host{number}", f"127.0.0.{number}"
        self.directory = os.path.join(folder, self.name)
        self.log = self.directory + ".log"
        self.ctl = programs["storpoolctl"]
        self.words = ["hostname", self.name, "address", self.ip, "port", str(port),
                      "directory", self.directory]
        path = [*(os.path.dirname(program) for program in programs.values()), os.environ["PATH"]]
        self.environment = {**os.environ, "PATH": ":".join(path)}
        self.launcher: list[str] = []  # before each command, such as nsenter
        self.popen: subprocess.Popen[str] | None = None

    def begin(self, *words: str) -> subprocess.Popen[str]:
        """Starts `storpoolctl -j cluster WORDS`, with its standard error in `self.log`."""
        with open(self.log, "w", encoding="utf-8") as log:
            self.popen = subprocess.Popen(
                [*self.launcher, self.ctl, "-j", "cluster", *words], stdin=subprocess.DEVNULL,
                text=True, stdout=subprocess.PIPE, stderr=log, env=self.environment,
                start_new_session=True)
        return self.popen

    def start(self, *words: str) -> Any:
        """The same, and waits for its result."""
        output, text = self.begin(*words).stdout, ""
        assert output is not None
        with output:
            for line in output:
                text += line
                try:
                    return json.loads(text)["data"]
                except (ValueError, KeyError):
                    continue
        raise CommandFailed(f"cluster {words[0]} on {self.name}: {self.said()}")

    def said(self) -> str:
        return pathlib.Path(self.log).read_text(encoding="utf-8")

    def daemons(self) -> dict[str, int]:
        """Process ids by role."""
        assert self.popen is not None
        children = pathlib.Path(f"/proc/{self.popen.pid}/task/{self.popen.pid}/children")
        return {command[0].rsplit("_", 1)[1]: int(pid)
                for pid in children.read_text(encoding="ascii").split()
                if (command := command_of(int(pid)))}

    def kill(self) -> None:
        """Its daemons die with it."""
        if self.popen is not None:
            self.popen.kill()
            self.popen.wait()


class HostsCluster(Cluster):
    """Three hosts. `metadata` and `client` are the first one's; a killed daemon stays down."""

    def __init__(self, folder: str, programs: dict[str, str], say: Callable[[str], None]) -> None:
        super().__init__(folder, programs, disks_per_node=2, disk_size="1G", say=say)
        port = free_ports()
        self.hosts = [LocalHost(self.folder, programs, number, port) for number in (1, 2, 3)]
        self.metadata_address, self.nbd_address = f"127.0.0.1:{port}", f"127.0.0.1:{port + 3}"
        self.by_role: dict[str, list[Process]] = {"metadata": [], "node": [], "client": []}

    def start(self) -> None:
        words = ["create"]
        for number, host in enumerate(self.hosts, 1):
            disks = [path for path, _ in self.disks_of(number)]
            self.say(f"{host.name}$ storpoolctl cluster {'join TOKEN' if words[1:] else 'create'} "
                     f"disks {' '.join(disks)} ...")
            result = host.start(*words, "disks", *disks, "size", self.disk_size, "noRestart",
                                *host.words)
            self.say(host.said())
            if "token" in result:
                words = ["join", result["token"]]
            for role, pid in host.daemons().items():
                process = Process(role, number, command_of(pid),
                                  os.path.join(host.directory, f"storpool_{role}.log"),
                                  disks if role == "node" else ())
                process.popen = Adopted(pid)
                self.by_role[role].append(process)
        self.metadata, self.client = self.by_role["metadata"][0], self.by_role["client"][0]
        self.nodes = {node.number: node for node in self.by_role["node"]}

    def processes(self) -> list[Process]:
        return [process for processes in self.by_role.values() for process in processes]

    def kill_all(self) -> None:
        super().kill_all()
        for host in self.hosts:
            host.kill()
