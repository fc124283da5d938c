"""Stands in for systemctl, journalctl and systemd-run on a machine of machines.py.

Usage: systemd.py PROGRAM ARGUMENT...
As in daemons/system, each unit is of Type=notify, runs as the user storpool, and is restarted
three seconds after a failure. `systemctl default` boots the machine.
"""
import contextlib
import os
import select
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import IO

UNITS = ["storpool_metadata", "storpool_node", "storpool_client"]  # in the order of their start
ENABLED = Path("/etc/systemd/system/multi-user.target.wants")
RUNNING = Path("/run/systemd/system")  # for each unit: "SUPERVISOR_PID STATE FAILURES"
RESTART_S = 3
STOP_S = 60


def as_service(command: list[str], output: IO[str], **environment: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                            user="storpool", group="storpool", extra_groups=["disk"], umask=0o077,
                            cwd="/", process_group=0,
                            env={"PATH": os.environ["PATH"], **environment})


def log_of(unit: str) -> Path:
    return Path("/var/log", unit + ".log")


def state_of(unit: str) -> tuple[int, str, int]:
    try:
        pid, state, failures = (RUNNING / unit).read_text().split()
    except FileNotFoundError:
        return 0, "inactive", 0
    return int(pid), state, int(failures)


def set_state(unit: str, state: str, failures: int) -> None:
    new = RUNNING / f"{unit}.new"
    new.write_text(f"{os.getpid()} {state} {failures}")
    new.rename(RUNNING / unit)


def run_once(unit: str, failures: int) -> int:
    name = f"{unit}-{time.monotonic_ns()}"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, log_of(unit).open("a") as log:
        notify.bind("\0" + name)
        daemon = as_service([unit], log, NOTIFY_SOCKET="@" + name)
        try:
            while daemon.poll() is None:
                if select.select([notify], [], [], 0.2)[0] and b"READY=1" in notify.recv(4096):
                    set_state(unit, "active", failures)
        finally:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(daemon.pid, signal.SIGTERM)
                daemon.wait(STOP_S)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(daemon.pid, signal.SIGKILL)
    return daemon.wait()


def supervise(unit: str) -> None:
    """Until the daemon ends without an error, or SIGTERM."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    failures = 0
    try:
        set_state(unit, "activating", failures)
        os.close(sys.stdout.fileno())
        os.open(os.devnull, os.O_WRONLY)
        while run_once(unit, failures) != 0:
            failures += 1
            set_state(unit, "activating", failures)
            time.sleep(RESTART_S)
    finally:
        (RUNNING / unit).unlink()


def launch(unit: str) -> None:
    if state_of(unit)[1] == "inactive":
        supervisor = subprocess.Popen([sys.executable, "-IS", __file__, "supervise", unit],
                                      stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                      stderr=subprocess.DEVNULL, start_new_session=True)
        assert supervisor.stdout is not None
        supervisor.stdout.read()  # It has set its state.


def start(unit: str) -> bool:
    failures = state_of(unit)[2]
    launch(unit)
    while state_of(unit)[1:] == ("activating", failures):
        time.sleep(0.05)
    if state_of(unit)[1] == "active":
        return True
    print(f"Job for {unit}.service failed.", file=sys.stderr)
    return False


def stop(unit: str) -> None:
    if pid := state_of(unit)[0]:
        os.kill(pid, signal.SIGTERM)
    while state_of(unit)[0]:
        time.sleep(0.05)


def systemctl(verb: str, *words: str) -> bool:
    units, now = [unit for unit in UNITS if unit in words], "--now" in words
    if len(units) + now != len(words):
        sys.exit(f"systemctl: unknown unit or option in {words}")
    if verb == "default":
        for unit in UNITS:
            if (ENABLED / unit).exists():
                launch(unit)
    elif verb in ("enable", "disable"):
        for unit in units:
            (ENABLED / unit).touch() if verb == "enable" else (ENABLED / unit).unlink(True)
        return not now or systemctl("start" if verb == "enable" else "stop", *units)
    elif verb in ("stop", "restart"):
        for unit in reversed(units):
            stop(unit)
        return verb == "stop" or systemctl("start", *units)
    elif verb == "start":
        return False not in [start(unit) for unit in units]
    elif verb == "is-active":
        return all(state_of(unit)[1] == "active" for unit in units)
    elif verb not in ("cat", "daemon-reload"):
        sys.exit(f"systemctl: unknown command {verb}")
    return True


def main(program: str, *words: str) -> bool:
    if program == "supervise":
        supervise(*words)
    elif program == "journalctl":
        print(*log_of(words[-1].rpartition("=")[2]).read_text().splitlines()[-1:])
    elif program == "systemd-run":
        path = next(word.partition("=append:")[2] for word in words if "=append:" in word)
        first = next(index for index, word in enumerate(words) if not word.startswith("--"))
        with open(path, "a", encoding="utf-8") as output:
            return as_service(list(words[first:]), output).wait() == 0
    else:
        return systemctl(*words)
    return True


if __name__ == "__main__":
    sys.exit(not main(*sys.argv[1:]))
