"""Machines on which the package is installed, and their drives.

A machine has its own network, processes, name, /etc, /var/lib, /run and /dev. A drive is a loop
device over memory. Neither outlives this process.
"""
import contextlib
import ctypes
import dataclasses
import enum
import errno
import fcntl
import json
import os
import shlex
import shutil
import signal
import stat
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from tests.chaos import network

SERVICE_ID, DISK_GROUP = 990, 6
NBD_PORT = 10809
CLUSTER_FILE, DISK_KEY = "/etc/storpool/cluster", "/etc/storpool/disk-key"
COMMAND_S = 180  # without news; some commands give up after two minutes
LOOP_CTL_GET_FREE, LOOP_CONFIGURE, LO_FLAGS_AUTOCLEAR = 0x4C82, 0x4C0A, 4
MFD_CLOEXEC_AND_SEALING, F_ADD_SEALS, F_SEAL_GROW_AND_WRITE = 3, 1033, 12
ENVIRONMENT = {"PATH": "/srv/bin:/usr/sbin:/usr/bin", "HOME": "/srv"}
# The line stays as it was printed, and its answer can be read.
ANSWERS_IN_JSON = 'storpoolctl() { command storpoolctl -j "$@"; }\n'
BOOT = """set -e
hostname "$1"
echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start
mount -t tmpfs -o mode=755 run /run
mkdir -p /run/systemd/system
install -d -o "$2" -g "$2" /run/storpool /run/storpool/vhost
for directory in srv var/lib var/log dev etc; do mount -n --bind "$directory" "/$directory"; done
mount -n --bind ../bin /srv/bin
echo
exec env --ignore-signal=CHLD sleep infinity
"""


class Wrong(Exception):
    """The product has broken a promise."""


class Power(enum.Enum):
    ON = enum.auto()
    OFF = enum.auto()  # It can be switched on.
    BROKEN = enum.auto()


@dataclasses.dataclass
class Answer:
    code: int
    text: str  # for people
    data: Any
    error: dict[str, Any]


class Drive:
    def __init__(self, name: str, size_bytes: int) -> None:
        self.name = name
        self.is_used = False  # by the cluster, as last seen
        self.key = b""  # of its host, as last seen
        self.memory = ctypes.CDLL(None).memfd_create(name.encode(), MFD_CLOEXEC_AND_SEALING)
        os.ftruncate(self.memory, size_bytes)
        config = struct.pack("=I56xI240x", self.memory, LO_FLAGS_AUTOCLEAR)
        while True:
            with open("/dev/loop-control", "rb") as control:
                self.loop = os.open(f"/dev/loop{fcntl.ioctl(control, LOOP_CTL_GET_FREE)}",
                                    os.O_RDWR)
            try:
                fcntl.ioctl(self.loop, LOOP_CONFIGURE, config)
                return
            except OSError as error:
                os.close(self.loop)
                if error.errno != errno.EBUSY:  # Another process was quicker.
                    raise

    def destroy(self) -> None:
        """Its data is gone, and writes fail."""
        os.ftruncate(self.memory, 0)
        fcntl.fcntl(self.memory, F_ADD_SEALS, F_SEAL_GROW_AND_WRITE)
        self.is_used = False

    def copy_to(self, path: Path) -> None:
        subprocess.run(["cp", "--sparse=always", f"/proc/{os.getpid()}/fd/{self.memory}", path],
                       check=True)

    def close(self) -> None:
        os.close(self.loop)
        os.close(self.memory)


class Machine:
    def __init__(self, root: Path, name: str, site: str, port: network.Host) -> None:
        self.root, self.name, self.site, self.port = root, name, site, port
        self.power = Power.OFF
        self.is_witness = False
        self.drives: dict[str, Drive] = {}  # by path
        self.bays = iter(f"/dev/sd{letter}" for letter in "bcdefghijklmnopqrstuvwxyz")
        self.init = 0
        self.holder: subprocess.Popen[bytes] | None = None
        self._install()

    def _install(self) -> None:
        for directory in ("etc/storpool", "etc/storpool.conf.d", "var/lib/storpool", "var/log",
                          "etc/systemd/system/multi-user.target.wants", "srv/bin", "dev/shm"):
            (self.root / directory).mkdir(parents=True)
        os.chown(self.path("/var/lib/storpool"), SERVICE_ID, SERVICE_ID)
        shutil.copy("/etc/ld.so.cache", self.path("/etc"))
        shutil.copy("daemons/system/storpool.conf", self.path("/etc"))
        self.path("/etc/passwd").write_text(
            f"root:x:0:0::/srv:\nstorpool:x:{SERVICE_ID}:{SERVICE_ID}::/var/lib/storpool:\n")
        self.path("/etc/group").write_text(
            f"root:x:0:\ndisk:x:{DISK_GROUP}:\nstorpool:x:{SERVICE_ID}:\n")
        self.path("/etc/storpool.conf.d/guests.conf").write_text(
            f"STORPOOL_CLIENT_NBD={self.port.address}:{NBD_PORT}\nSTORPOOL_CLIENT_DEVICES=none\n")
        for device in ("/dev/null", "/dev/zero", "/dev/urandom"):
            os.mknod(self.path(device), stat.S_IFCHR, os.stat(device).st_rdev)
            self.path(device).chmod(0o666)

    def path(self, inside: str) -> Path:
        return self.root / inside.lstrip("/")

    @property
    def is_on(self) -> bool:
        return self.power == Power.ON

    @property
    def is_set_up(self) -> bool:
        return self.path("/etc/storpool.conf.d/00-host.conf").exists()

    def give(self, name: str, secret: bytes) -> str:
        """Returns the path of the file."""
        path = self.path("/srv/" + name)
        path.touch(0o600)
        path.write_bytes(secret)
        return "/srv/" + name

    def plug(self, drive: Drive) -> str:
        path = next(self.bays)
        os.mknod(self.path(path), stat.S_IFBLK, os.fstat(drive.loop).st_rdev)
        os.chown(self.path(path), 0, DISK_GROUP)
        self.path(path).chmod(0o660)
        self.drives[path] = drive
        return path

    def pull(self, path: str) -> Drive:
        self.path(path).unlink()
        return self.drives.pop(path)

    def switch_on(self) -> None:
        network.Network.plug_in(self.port)
        self.holder = subprocess.Popen(
            network.dies_with_us(self.port.command(
                ["unshare", "--mount", "--uts", "--pid", "--kill-child", "--mount-proc", "sh", "-c",
                 BOOT, "boot", self.name, str(SERVICE_ID)])),
            cwd=self.root, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, start_new_session=True)
        assert self.holder.stdout is not None
        if (said := self.holder.stdout.readline()) != b"\n":
            raise RuntimeError(f"{self.name} does not boot: {said.decode()}")
        pid = self.holder.pid
        self.init = int(Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii"))
        self.power = Power.ON
        self.run("systemctl default")

    def switch_off(self, power: Power) -> None:
        """Nobody is told."""
        if self.holder is not None:
            network.Network.unplug(self.port)
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.init, signal.SIGKILL)
            self.holder.communicate()
        self.holder, self.power = None, power

    def run(self, line: str, watch: Callable[[str], bool] = lambda _: False) -> Answer:
        """In root's shell. Each second `watch` gets the standard error, and may press Ctrl-C."""
        with tempfile.TemporaryFile("a+") as out, tempfile.TemporaryFile("a+") as err:
            shell = subprocess.Popen(
                ["nsenter", f"--target={self.init}", "--mount", "--uts", "--pid", "--net", "bash",
                 "-c", ANSWERS_IN_JSON + line], env=ENVIRONMENT, stdin=subprocess.DEVNULL,
                stdout=out, stderr=err, start_new_session=True)
            lines, since = 0, time.monotonic()
            while shell.poll() is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    shell.wait(1)
                err.seek(0)
                text = err.read()
                if lines < (lines := len(set(text.splitlines()))):
                    since = time.monotonic()
                if time.monotonic() - since > COMMAND_S:
                    os.killpg(shell.pid, signal.SIGKILL)
                    shell.wait()
                    raise Wrong(f"'{line}' does not end on {self.name}:\n{text[-2000:]}")
                if watch(text) and shell.poll() is None:
                    os.killpg(shell.pid, signal.SIGINT)
            out.seek(0)
            err.seek(0)
            printed, text = out.read(), err.read().strip()
        try:
            answer = json.loads(printed)
        except ValueError:
            answer = {}
        return Answer(shell.returncode, text, answer.get("data"), answer.get("error", {}))

    def ask(self, words: str) -> Any:
        """For a command that has to succeed."""
        answer = self.run("storpoolctl " + words)
        if answer.code != 0:
            raise Wrong(f"'storpoolctl {words}' fails on {self.name}:\n{answer.text}")
        return answer.data


class Room:
    """All hardware of one history."""

    def __init__(self, folder: Path, net: network.Network) -> None:
        self.folder, self.net = folder, net
        self.machines: list[Machine] = []
        self.drives: list[Drive] = []

    def new_drive(self, size_bytes: int) -> Drive:
        self.drives.append(Drive(f"drive-{os.getpid()}-{len(self.drives) + 1}", size_bytes))
        return self.drives[-1]

    def new_machine(self, site: str, name: str = "", port: network.Host | None = None) -> Machine:
        number = len(self.machines) + 1
        name = name or f"host{number}"
        machine = Machine(self.folder / f"{number}-{name}", name, site,
                          port or self.net.add(number))
        self.machines.append(machine)
        machine.switch_on()
        return machine

    def find(self, name: str) -> Machine | None:
        """The latest that was set up with this name or address."""
        return next((one for one in reversed(self.machines) if one.is_set_up
                     and name.partition(":")[0] in (one.name, one.port.address)), None)

    def running(self) -> list[Machine]:
        return [one for one in self.machines if one.is_on and one.is_set_up]

    def keep_logs(self, target: Path) -> None:
        for machine in self.machines:
            shutil.copytree(machine.path("/var/log"), target / machine.root.name)


def install(programs: dict[str, str], directory: Path) -> None:
    directory.mkdir()
    for name, path in programs.items():
        shutil.copy(path, directory / name)
    shutil.copy(Path(__file__).with_name("systemd.py"), directory)
    python = shlex.quote(os.path.realpath(sys.executable))
    for name in ("systemctl", "journalctl", "systemd-run"):
        (directory / name).write_text(
            f'#!/bin/sh\nexec {python} -IS /srv/bin/systemd.py {name} "$@"\n')
        (directory / name).chmod(0o755)


def enter() -> str:
    """Gives this process its own network and mounts. Returns why that is impossible, if it is."""
    if os.geteuid() != 0 or not os.access("/dev/loop-control", os.W_OK):
        return "needs root and loop devices"
    try:
        os.unshare(os.CLONE_NEWNET | os.CLONE_NEWNS)
    except OSError as error:
        return f"needs namespaces: {error}"
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    os.umask(0o022)
    return ""


@contextlib.contextmanager
def new_room(programs: dict[str, str]) -> Iterator[Room]:
    """After enter()."""
    with (tempfile.TemporaryDirectory(prefix="history-", dir=os.environ.get("TEST_TMPDIR")) as path,
          network.Network([]) as net):
        subprocess.run(["mount", "-n", "-t", "tmpfs", "-o", "mode=755", "room", path], check=True)
        room = Room(Path(path), net)
        try:
            install(programs, room.folder / "bin")
            yield room
        finally:
            for machine in room.machines:
                machine.switch_off(Power.BROKEN)
            for drive in room.drives:
                drive.close()
            subprocess.run(["umount", "-n", "--lazy", path], check=True)
