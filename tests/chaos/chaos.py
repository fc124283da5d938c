"""Real daemons under faults, drawn from a seed: nothing may be lost or wrong, no request may wait
for long while a good copy can be reached, and after each fault all must become well without help.
"healthy" must be true whenever status says it.

Each seed draws the features of its cluster, and plays every kind of fault on it once, in an order
of its own, while these features are at work; then the next seed has its turn. Ends at the first
promise that is broken: says which and how to replay it, and keeps the logs.
"""
import argparse
import collections
import contextlib
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

from tests.chaos import faults, lasting_faults, network
from tests.chaos.faults import ANSWER_S, Scene, Wrong
from tests.chaos.feature import FeatureCluster
from tests.chaos.features import FEATURES, draw
from tests.chaos.health import HealthWatch
from tests.chaos.hosted_cluster import HOSTS, loads, running
from tests.chaos.load import Load
from tests.integration.fixture import end_in_order, programs
from tools.cluster import CommandFailed

KINDS = faults.KINDS | lasting_faults.KINDS
NEED_NETWORK = faults.NEED_NETWORK | lasting_faults.NEED_NETWORK
DEVICE_FAULT = "tests/chaos/libdevice_fault.so"
HEALTH_S = 75  # a disk that was lost several times is taken back after a minute (design 5.5a)
SETTLED_S = 2
READ_S = 30
SHOWN = 8  # of what was wrong


def say(text):
    print(text, flush=True)


def names_of(what, known, text):
    """What --faults and --features take."""
    if text == "all":
        return list(known)
    names = text.split(",")
    for name in names:
        if name not in known:
            raise argparse.ArgumentTypeError(f"there is no {what} '{name}'; there are: all, "
                                             f"{', '.join(known)}")
    return names


def kinds_of(text):
    return names_of("fault", KINDS, text)


def features_of(text):
    return [] if text == "none" else names_of("feature", FEATURES, text)


def listed(names, known):
    """The reverse of these."""
    return "all" if names == list(known) else ",".join(names) or "none"


def minutes_of(text):
    """What --minutes takes."""
    with contextlib.suppress(ValueError):
        if 0 < float(text) < float("inf"):
            return float(text)
    raise argparse.ArgumentTypeError(f"'{text}' is no time: a number above 0 is wanted")


def parse():
    parser = argparse.ArgumentParser(
        prog="chaos", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="kinds of faults:\n" + "".join(f"  {kind}\n" for kind in KINDS) +
        "\nfeatures:\n" + "".join(f"  {name}\n" for name in FEATURES) +
        "\nexit code: 0 all held, 1 something did not, 2 the words were not understood")
    parser.add_argument("--seed", type=int,
                        help="the first seed (default: drawn anew, and printed)")
    parser.add_argument("--minutes", type=minutes_of, default=60,
                        help="for how long (default: 60)")
    parser.add_argument("--faults", type=kinds_of, metavar="KIND[,KIND...]",
                        default=list(KINDS), help="all, or some of those below (default: all)")
    parser.add_argument("--features", type=features_of, metavar="NAME[,NAME...]",
                        help="all, none, or some of those below (default: each seed draws its own)")
    return parser.parse_args()


def wait_well(cluster):
    """Until it has been healthy for a moment: metadata may not have noticed yet what happened.
    Returns how long that took."""
    began, since = time.monotonic(), None

    def well():
        nonlocal since
        now = time.monotonic()
        if not cluster.status()["healthy"]:
            since = None
            return False
        since = since or now
        return now - since >= SETTLED_S
    cluster.wait_services()
    cluster.wait("the cluster is healthy", well, HEALTH_S)
    return since - began


def read_everything(works):
    """Each sector once; then the loads go on."""
    for load in works:
        load.read_all()
    end = time.monotonic() + READ_S
    while not all(load.quiet() for load in works) and time.monotonic() < end:
        time.sleep(0.02)
    for load in works:
        load.go_on()


def check(cluster, works):
    """After a fault: health, changes, and every sector. Returns how long it took until health."""
    try:
        healthy_s = wait_well(cluster)
        for words in (("create",), ("delete", "probe")):
            cluster.ctl("placementGroup", "probe", *words, timeout_s=ANSWER_S)
    except (CommandFailed, RuntimeError, TimeoutError, subprocess.TimeoutExpired) as failed:
        raise Wrong(f"{failed}\n{status_of(cluster)}") from failed
    read_everything(works)
    return healthy_s


def status_of(cluster):
    try:
        return cluster.ctl("status", timeout_s=ANSWER_S)
    except (CommandFailed, subprocess.TimeoutExpired) as failed:
        return str(failed)


def play(cluster, net, seed, kinds, end, make_load):
    """One fault of each kind, until the time is over."""
    dice = random.Random(seed)
    hits = collections.Counter()
    with loads(cluster, dice, make_load) as works, HealthWatch(cluster, works) as health:
        cluster.loads = works
        cluster.wait("the volumes are in use", lambda: all(load.answered > 50 for load in works))
        for kind in dice.sample(kinds, len(kinds)):
            scene = Scene(cluster, works, net, random.Random(f"{seed} {kind}"), hits, health)
            answered = sum(load.answered for load in works)
            for load in works:
                load.longest_wait_s = 0.0
            wrong = []
            try:
                with cluster.features_acting():
                    KINDS[kind](scene)
                healthy_s = check(cluster, works)
                for feature in cluster.features.values():
                    feature.check()
            except (Wrong, CommandFailed, RuntimeError, TimeoutError,
                    subprocess.TimeoutExpired) as failed:
                wrong.append(str(failed))
            wrong += health.complaints()
            wrong += [text for load in works for text in load.complaints()]
            story = f"{kind}: {'; '.join(scene.story)}"
            if wrong:
                more = [f"and {len(wrong) - SHOWN} more"] if len(wrong) > SHOWN else []
                raise Wrong("\n  ".join([story, *wrong[:SHOWN], *more]))
            say(f"{story}; healthy {healthy_s:.1f} s later, "
                f"{sum(load.answered for load in works) - answered} requests, the longest waited "
                f"{max(load.longest_wait_s for load in works):.1f} s")
            if time.monotonic() > end:
                break
        checks = ", ".join(f"{kind} {count}" for kind, count in sorted(health.checks.items()))
        say(f"health checks: {checks or 'none'}")


def keep_logs(folder, seed):
    """The folder, without its disks; where Bazel collects what tests leave behind, if it does."""
    kept = tempfile.mkdtemp(prefix=f"chaos-{seed}-",
                            dir=os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR"))
    shutil.copytree(folder, kept, ignore=shutil.ignore_patterns("disk*"), dirs_exist_ok=True)
    return kept


def run(seed, kinds, features, net, end, make_load=Load):
    """Returns whether all held."""
    say(f"seed {seed}, features: {', '.join(features) or 'none'}")
    chosen = {name: feature for name, feature in FEATURES.items() if name in features}
    with tempfile.TemporaryDirectory(prefix="chaos-", dir=os.environ.get("TEST_TMPDIR")) as folder:
        cluster = FeatureCluster(folder, programs(), net, DEVICE_FAULT, chosen, seed)
        try:
            with running(cluster):
                for feature in cluster.features.values():
                    feature.prepare()
                play(cluster, net, seed, kinds, end, make_load)
        except Exception as failed:  # Whatever it is, the logs and the command are needed.
            say(f"FAILED with seed {seed}: "
                f"{failed if isinstance(failed, Wrong) else traceback.format_exc()}\n"
                f"logs: {keep_logs(folder, seed)}\n"
                f"seed {seed} FAILED; replay it with: bazel run //tests/chaos -- --seed={seed} "
                f"--faults={listed(kinds, KINDS)} --features={listed(features, FEATURES)}")
            return False
        finally:
            for name, feature in cluster.features.items():
                say(f"  {name:16}{feature.count:5} {feature.counted}")
    return True


def main():
    options = parse()
    why_not = network.enter()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, end_in_order)
    kinds = options.faults
    if why_not:
        kinds = [kind for kind in kinds if kind not in NEED_NETWORK]
        say(f"no network namespaces can be made here ({why_not}): all daemons are on loopback, and "
            f"these faults are left out: {', '.join(sorted(NEED_NETWORK))}")
        if not kinds:
            return 2
    end = time.monotonic() + options.minutes * 60
    seed = random.SystemRandom().randrange(1 << 32) if options.seed is None else options.seed
    with network.Network(HOSTS) if not why_not else contextlib.nullcontext() as net:
        while time.monotonic() < end:
            features = draw(seed) if options.features is None else options.features
            if not run(seed, kinds, features, net, end):
                return 1
            seed += 1
    say("all held")
    return 0


if __name__ == "__main__":
    sys.exit(main())
