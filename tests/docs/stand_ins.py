"""`systemctl` and `ssh` for hosts that are directories of one machine (tools/local_hosts.py).

Usage: stand_ins.py systemctl start|stop|restart UNIT...
       stand_ins.py ssh HOST COMMAND...
STORPOOL_CONFIG says which host runs the command.
"""
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time

from tools.local_hosts import Adopted, command_of

PATIENCE_S = 60


def daemons_of(config: str) -> dict[str, Adopted]:
    """By unit. Only this host's daemons have that argument."""
    pids = (int(name) for name in os.listdir("/proc") if name.isdigit())
    return {os.path.basename(words[0]): Adopted(pid) for pid in pids
            if (words := command_of(pid))[1:] == [f"--config={config}"]}


def stop(config: str, unit: str) -> None:
    if daemon := daemons_of(config).get(unit):
        daemon.send_signal(signal.SIGTERM)
        daemon.wait(PATIENCE_S)


def start(config: str, unit: str) -> None:
    """Returns when the daemon says that it is ready, as for a unit of Type=notify."""
    if unit in daemons_of(config):
        return
    name = f"notify-{os.getpid()}-{time.monotonic_ns()}"
    log = pathlib.Path(config).with_name(unit + ".log")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, log.open("a") as output:
        notify.bind("\0" + name)
        notify.settimeout(PATIENCE_S)
        subprocess.Popen([unit, f"--config={config}"], stdin=subprocess.DEVNULL, stdout=output,
                         stderr=output,
                         env={"PATH": os.environ["PATH"], "NOTIFY_SOCKET": "@" + name})
        try:
            notify.recv(64)
        except TimeoutError:
            sys.exit(f"{unit} is not ready:\n{log.read_text()[-2000:]}")


def main(program: str, first: str, *rest: str) -> None:
    config = os.environ["STORPOOL_CONFIG"]
    if program == "ssh":
        os.environ["STORPOOL_CONFIG"] = f"{pathlib.Path(config).parents[1]}/{first}/storpool.conf"
        os.execvp("sh", ["sh", "-c", " ".join(rest)])
    for action in {"start": [start], "stop": [stop], "restart": [stop, start]}[first]:
        for unit in rest:
            action(config, unit)


if __name__ == "__main__":
    main(*sys.argv[1:])
