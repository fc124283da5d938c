"""Random histories of lasting faults on real daemons. An operator pastes what findings and
refusals print, and must reach full protection without losing data that a readable drive holds.

Needs root. A failed history keeps its logs, and says how to replay it.
"""
import argparse
import collections
import os
import random
import signal
import sys
import tempfile
import time
import traceback
import unittest
from pathlib import Path

from tests.histories import machines
from tests.histories.history import EVENTS, LAYOUTS, History, Plan
from tests.integration.fixture import PROGRAMS, end_in_order


def events_of(text: str) -> list[str]:
    if unknown := set(text.split(",")) - set(EVENTS):
        raise argparse.ArgumentTypeError(f"there is no event '{min(unknown)}'")
    return text.split(",")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="histories", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog=f"events: {', '.join(EVENTS)}\n\n"
               "exit code: 0 all passed, 1 a history failed, 2 nothing was run")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32),
                        help="the first seed (default: drawn anew, and printed)")
    parser.add_argument("--count", type=int, default=1, help="how many histories (default: 1)")
    parser.add_argument("--layout", choices=LAYOUTS, default="",
                        help="default: consecutive seeds take turns")
    parser.add_argument("--round", type=events_of, action="append", default=[], dest="rounds",
                        metavar="EVENT[,EVENT...]",
                        help="these events at a time, instead of drawn ones; may be repeated")
    parser.add_argument("--programs", type=Path, metavar="DIRECTORY",
                        help="installed programs to test, instead of the built ones")
    options = parser.parse_args()
    if options.count < 1:
        parser.error("--count must be above 0")
    return options


def run(seed: int, options: argparse.Namespace, events: collections.Counter[str]) -> bool:
    began, lines = time.monotonic(), []

    def say(text: str) -> None:
        lines.append(f"{time.strftime('%T', time.gmtime())} {text}")
        print(lines[-1], flush=True)

    programs = {name: str(options.programs / name) if options.programs else path for name, path in
                (PROGRAMS | {"storpool_disk": "cli/disk/storpool_disk"}).items()}
    plan = Plan.draw(seed, options.layout, set().union(*options.rounds))
    print(f"seed {seed}: {plan}", flush=True)
    with machines.new_room(programs) as room:
        history = History(room, seed, plan, say)
        try:
            history.play(options.rounds)
        except Exception as failed:  # Whatever it is, the logs and the command are needed.
            is_wrong = isinstance(failed, machines.Wrong)
            say(f"FAILED: {failed if is_wrong else traceback.format_exc()}")
            kept = Path(tempfile.mkdtemp(prefix=f"history-{seed}-",
                                         dir=os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR")))
            room.keep_logs(kept)
            (kept / "history.log").write_text("\n".join([*lines, ""]))
            print(f"logs: {kept}\nseed {seed} FAILED; replay it with: bazel run //tests/histories "
                  f"-- --seed={seed} --layout={plan.layout}",
                  *(f"--round={','.join(one)}" for one in options.rounds), flush=True)
            return False
        finally:
            events.update(history.events)
    print(f"seed {seed} passed in {time.monotonic() - began:.0f} s", flush=True)
    return True


def main() -> int:
    options = parse()
    if why_not := machines.enter():
        if "TEST_TMPDIR" in os.environ:
            raise unittest.SkipTest(why_not)
        print(f"histories: {why_not}", file=sys.stderr)
        return 2
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, end_in_order)
    events: collections.Counter[str] = collections.Counter()
    results = [run(options.seed + number, options, events) for number in range(options.count)]
    print(f"{len(results)} histories, {results.count(False)} failed; events: "
          + ", ".join(f"{event} {events[event]}" for event in EVENTS))
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
