#!/usr/bin/env python3
"""Searches for faults with fresh seeds: first in the simulator on all cores, then with chaos runs
and histories of repairs on real daemons, which need root. Installs missing packages and builds
optimized programs first.

Ends with a summary that says how to replay each failure. Ctrl-C stops the run and prints the
summary; a second Ctrl-C kills what has not stopped yet.

Exit code: 0 if nothing failed, 1 if anything did, 2 if the run could not be started or was
interrupted before any failure.
"""
import argparse
import contextlib
import dataclasses
import math
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SIM = ROOT / ".bazel/bin/tests/sim/sim"
CHAOS = ROOT / ".bazel/bin/tests/chaos/chaos"
CHAOS_RUNFILES = ROOT / ".bazel/bin/tests/chaos/chaos.runfiles/storpool"
HISTORIES = ROOT / ".bazel/bin/tests/histories/histories"
HISTORIES_RUNFILES = ROOT / ".bazel/bin/tests/histories/histories.runfiles/storpool"
# One chaos seed takes longer than this. Several shorter ones meet more sets of features.
CHAOS_RUN_MINUTES = 4
FAILURE = re.compile(r"seed \d+ FAILED; replay it with: ")
SIM_RESULT = re.compile(r"\d+ seeds, \d+ failed")
CHAOS_SEED = re.compile(r"seed \d+, features: ")
HISTORIES_RESULT = re.compile(r"\d+ histories, \d+ failed")


@dataclasses.dataclass
class Result:
    name: str
    outcome: str
    details: list[str] = dataclasses.field(default_factory=list)


class Runner:
    """Runs programs one after the other, each in its own process group, until it is interrupted."""

    def __init__(self) -> None:
        self.interrupted = False
        self.group: int | None = None
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: self.interrupt())

    def interrupt(self) -> None:
        self.send(signal.SIGKILL if self.interrupted else signal.SIGTERM)
        self.interrupted = True

    def send(self, number: int) -> None:
        if self.group is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.group, number)

    def run(self, name: str, program: Path, length: str, directory: Path,
            noted: re.Pattern[str]) -> Result:
        """Passes the program's output on. Keeps the lines that match `noted`, and failures."""
        print(f"\n=== {name}: {length}", flush=True)
        details = []
        with subprocess.Popen([program, length], cwd=directory,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, errors="replace",
                              start_new_session=True) as child:
            self.group = child.pid
            if self.interrupted:
                self.send(signal.SIGTERM)
            assert child.stdout is not None
            for line in child.stdout:
                print(line, end="", flush=True)
                if noted.match(line) or FAILURE.match(line):
                    details.append(line.strip())
        self.group = None
        if any(FAILURE.match(line) for line in details):
            return Result(name, "FAILED", details)
        if self.interrupted:
            return Result(name, "interrupted", details)
        if child.returncode != 0:
            return Result(name, "FAILED", [*details, f"exit code {child.returncode}; see above"])
        return Result(name, "passed", details)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=60, metavar="N",
                        help="the length of the run, without the build and the histories "
                             "(default: 60)")
    parser.add_argument("--chaos-minutes", type=float, metavar="N",
                        help="the part of it for chaos runs; the simulator gets the rest "
                             "(default: half, or none without root)")
    parser.add_argument("--histories", type=int, metavar="N",
                        help="how many histories of repairs follow; each takes some minutes "
                             "(default: half as many as --minutes)")
    options = parser.parse_args()
    if not 0 < options.minutes < math.inf:
        parser.error("--minutes must be above 0")
    if not 0 <= (options.chaos_minutes or 0) <= options.minutes:
        parser.error("--chaos-minutes must be between 0 and --minutes")
    if (options.histories or 0) < 0:
        parser.error("--histories must not be negative")
    return options


def build(targets: list[str]) -> bool:
    try:
        for command in (["tools/install.sh", "build", "volume"], ["tools/build_cache.py"],
                        ["bazel", "build", *targets]):
            subprocess.run(command, cwd=ROOT, check=True)
    except (OSError, subprocess.CalledProcessError, KeyboardInterrupt) as error:
        print(f"long_run.py: nothing was run: {str(error) or 'interrupted'}", file=sys.stderr)
        return False
    return True


def run_chaos(runner: Runner, minutes: float) -> list[Result]:
    """A run ends early at a failure, and late after a long fault; the later runs make up for it."""
    results = []
    count, end = math.ceil(minutes / CHAOS_RUN_MINUTES), time.monotonic() + minutes * 60
    for done in range(count):
        share = (end - time.monotonic()) / 60 / (count - done)
        if runner.interrupted or share <= 0:
            break
        results.append(runner.run(f"chaos {done + 1} of {count}", CHAOS, f"--minutes={share:g}",
                                  CHAOS_RUNFILES, CHAOS_SEED))
    return results


def main() -> int:
    """Returns the exit code."""
    options = parse()
    is_root = os.geteuid() == 0
    chaos_minutes = options.chaos_minutes
    if chaos_minutes is None:
        chaos_minutes = options.minutes / 2 if is_root else 0
    sim_minutes = options.minutes - chaos_minutes
    histories = int(options.minutes / 2) if options.histories is None else options.histories
    targets = ["//tests/sim"] * (sim_minutes > 0)
    targets += ["//tests/chaos"] * (chaos_minutes > 0 and is_root)
    targets += ["//tests/histories"] * (histories > 0 and is_root)
    if not targets:
        print("long_run.py: nothing was run: chaos runs need root", file=sys.stderr)
        return 2
    if not build(targets):
        return 2

    runner, results = Runner(), []
    if sim_minutes > 0:
        results.append(runner.run("simulator", SIM, f"--minutes={sim_minutes:g}", ROOT, SIM_RESULT))
    if is_root:
        results += run_chaos(runner, chaos_minutes)
    elif options.chaos_minutes != 0:
        results.append(Result("chaos", "SKIPPED", ["it needs root, for its network namespaces"]))
    if histories > 0 and not is_root:
        results.append(Result("histories", "SKIPPED", ["they need root, for their loop devices"]))
    elif histories > 0 and not runner.interrupted:
        results.append(runner.run("histories", HISTORIES, f"--count={histories}",
                                  HISTORIES_RUNFILES, HISTORIES_RESULT))

    print("\n=== summary")
    for result in results:
        print(f"{result.name}: {result.outcome}", *result.details, sep="\n  ")
    if any(result.outcome == "FAILED" for result in results):
        return 1
    return 2 if runner.interrupted else 0


if __name__ == "__main__":
    sys.exit(main())
