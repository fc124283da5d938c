"""A guest of guest.sh that a test here steers: it runs commands of a shell, and can lose power.

All that it listens at is on loopback of this machine. Inside, 127.0.0.1 may lead here, too.
"""
import json
import os
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
from collections.abc import Callable, Iterable
from typing import Any

from tools.cluster import free_port

KERNELS = {"6.1": "linux-image-6.1.0-*-cloud-amd64", "6.12": "linux-image-6.12*-cloud-amd64"}
SHELL_PORT = 5000
NETWORK = """ip link set eth0 up; ip addr add 10.0.2.15/24 dev eth0
ip route add default via 10.0.2.2
"""
LOOPBACK_OF_HOST = """ip addr del 127.0.0.1/8 dev lo
echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
"""
NEEDED = ("qemu-system-x86_64", "busybox", "cpio", "socat")


def why_no_guest() -> str:
    """Empty if there can be one."""
    missing = [program for program in NEEDED if not shutil.which(program)]
    return f"{', '.join(missing)} missing: tools/install.sh guest" if missing else ""


class GuestTest(unittest.TestCase):
    """Tells of a failure at once, while the guest is still as that has left it."""

    def logs(self) -> str:
        raise NotImplementedError

    def run(self, result: Any = None) -> Any:
        before = result.failures + result.errors
        super().run(result)
        if new := [one for one in result.failures + result.errors if one not in before]:
            print(new[-1][1], self.logs(), sep="\n----\n", flush=True)


def wait_for(what: str, condition: Callable[[], object], limit_s: float = 60) -> None:
    end = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(f"after {limit_s} s still not: {what}")
        time.sleep(0.1)


class SmallGuest:
    """`files`: FROM or FROM:TO. `ports`: of the guest, which get one here each."""

    def __init__(self, kernel: str, modules: str, files: Iterable[str], qemu: str = "",
                 words: str = "", ports: Iterable[int] = (), shares_loopback: bool = False) -> None:
        self.ports = {port: free_port() for port in (SHELL_PORT, *ports)}
        self.folder = tempfile.TemporaryDirectory(prefix="guest-")
        self.monitor_path = os.path.join(self.folder.name, "monitor")
        forwards = "".join(f",hostfwd=tcp:127.0.0.1:{here}-:{there}"
                           for there, here in self.ports.items())
        qemu += (f" -netdev user,id=n,ipv6=off{forwards} -device virtio-net-pci,netdev=n"
                 f" -qmp unix:{self.monitor_path},server,nowait")
        self.command = [
            "tests/kernel/guest.sh", "-k", KERNELS[kernel], "-l", modules, "-m", "2048",
            "-t", "3600", "-c", words, "-a", qemu,
            *(word for file in (*files, str(shutil.which("socat"))) for word in ("-f", file)),
            NETWORK + (LOOPBACK_OF_HOST if shares_loopback else "") +
            f"socat TCP-LISTEN:{SHELL_PORT},fork,reuseaddr EXEC:/bin/sh,stderr"]
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        log = os.path.join(self.folder.name, "log")
        with open(log, "wb") as file:
            process = self.process = subprocess.Popen(self.command, stdout=file, stderr=file)

        def answers() -> bool:
            if process.poll() is not None:
                with open(log, encoding="utf-8", errors="replace") as said:
                    raise RuntimeError(f"the guest does not start:\n{said.read()}")
            try:
                return self.run("true", limit_s=3)[0] == 0
            except OSError:
                return False
        wait_for("the guest answers", answers, 600)

    def cut_power(self) -> None:
        if self.process is not None and self.process.poll() is None:
            self.monitor("quit")
            self.process.wait(60)

    def close(self) -> None:
        self.cut_power()
        self.folder.cleanup()

    def monitor(self, command: str, **arguments: object) -> None:
        with socket.socket(socket.AF_UNIX) as link:
            link.connect(self.monitor_path)
            with link.makefile("rw", encoding="utf-8") as lines:
                for name, given in (("qmp_capabilities", {}), (command, arguments)):
                    print(json.dumps({"execute": name, "arguments": given}), file=lines, flush=True)
                    answer = next((one for one in map(json.loads, lines)
                                   if "return" in one or "error" in one), {})
                    if "error" in answer:
                        raise RuntimeError(f"qemu: {answer}")

    def run(self, script: str, limit_s: float = 120) -> tuple[int, str]:
        """Its exit code, and what it printed."""
        with socket.create_connection(("127.0.0.1", self.ports[SHELL_PORT]), limit_s) as link:
            link.sendall(f"(set -e\n{script}\n) </dev/null; echo \"\x01$?\"; exit\n".encode())
            said = b""
            while not (b"\x01" in said and said.endswith(b"\n")):
                if not (more := link.recv(65536)):
                    raise ConnectionError(f"the guest has gone during {script}")
                said += more
        text, code = said.rsplit(b"\x01", 1)
        return int(code), text.decode(errors="replace").strip()

    def do(self, script: str, limit_s: float = 120) -> str:
        code, text = self.run(script, limit_s)
        if code != 0:
            raise AssertionError(f"in the guest, with code {code}:\n{script}\n{text}")
        return text

    def spawn(self, name: str, command: str) -> None:
        """It goes on; /tmp/NAME.pid and /tmp/NAME.log tell of it."""
        self.do(f"setsid {command} >>/tmp/{name}.log 2>&1 &\necho $! >/tmp/{name}.pid")

    def signal(self, name: str, which: str) -> None:
        self.do(f"kill -{which} $(cat /tmp/{name}.pid)")
