"""The iSCSI target over a device in memory beside tgt on a file in /dev/shm, by turns under
qemu-img bench. Ends with 1 unless it is ahead in each case.

Usage: bazel run -c opt //tests/bench:target_bench
"""
import contextlib
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time

from tools.cluster import Process, free_port

NAME = "iqn.2026-01.com.example:bench"
SIZE_BYTES = 256 << 20
ROUNDS = 5
# Bytes, depth, requests.
CASES = ((4096, 1, 20_000), (4096, 32, 60_000), (1 << 20, 8, 500))


def start(stack: contextlib.ExitStack, folder: str, command: list[str]) -> Process:
    process = Process("target", 0, command, os.path.join(folder, "log"))
    process.start()
    stack.callback(process.kill)
    time.sleep(1)
    if not process.running():
        raise RuntimeError(f"{command[0]} has ended:\n{process.log_tail()}")
    return process


def start_own(stack: contextlib.ExitStack, folder: str) -> tuple[Process, str]:
    address = f"127.0.0.1:{free_port()}"
    process = start(stack, folder, ["tests/bench/memory_target", address])
    return process, f"iscsi://{address}/{NAME}/0"


def start_tgt(stack: contextlib.ExitStack, folder: str) -> tuple[Process, str]:
    address, disk = f"127.0.0.1:{free_port()}", os.path.join(folder, "disk")
    os.environ["TGT_IPC_SOCKET"] = os.path.join(folder, "socket")
    process = start(stack, folder, ["tgtd", "-f", "--iscsi", f"portal={address}"])
    with open(disk, "wb") as file:
        file.truncate(SIZE_BYTES)
    for words in (f"--op new --mode target -T {NAME}", "--op bind --mode target -I ALL",
                  f"--op new --mode logicalunit --lun 1 -b {disk}"):
        subprocess.run(["tgtadm", "--lld", "iscsi", "--tid", "1", *words.split()], check=True)
    return process, f"iscsi://{address}/{NAME}/1"


def measure(target: tuple[Process, str], case: tuple[int, int, int],
            writes: bool) -> tuple[float, float]:
    """Requests a second, and microseconds of the target's CPU for each."""
    (process, url), (size_bytes, depth, count) = target, case
    used_s = process.cpu_seconds()
    said = subprocess.check_output(
        ["qemu-img", "bench", "-f", "raw", "-t", "none", "-s", str(size_bytes), "-d", str(depth),
         "-c", str(count), *(["-w", "--pattern=7"] if writes else []), url], text=True)
    seconds = float(re.findall(r"completed in ([\d.]+)", said)[0])
    return count / seconds, (process.cpu_seconds() - used_s) / count * 1e6


def main() -> int:
    subprocess.run(["tools/install.sh", "test", "bench"], check=True)
    is_ahead = True
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm"))
        targets = start_own(stack, folder), start_tgt(stack, folder)
        for target in targets:
            measure(target, (1 << 20, 8, SIZE_BYTES >> 20), True)
        print(f"{'case':20}{'IOPS':>9}{'tgt':>9}{'ratio':>7}{'CPU us':>9}{'tgt':>9}")
        for case in CASES:
            for writes in (True, False):
                rounds = [[measure(one, case, writes) for one in targets] for _ in range(ROUNDS)]
                (iops, cpu), (its_iops, its_cpu) = (
                    map(statistics.median, zip(*results, strict=True))
                    for results in zip(*rounds, strict=True))
                name = f"{'write' if writes else 'read'}-{case[0] >> 10}k-qd{case[1]}"
                print(f"{name:20}{iops:9.0f}{its_iops:9.0f}{iops / its_iops:7.2f}{cpu:9.1f}"
                      f"{its_cpu:9.1f}", flush=True)
                is_ahead &= iops > its_iops
    return 0 if is_ahead else 1


if __name__ == "__main__":
    sys.exit(main())
