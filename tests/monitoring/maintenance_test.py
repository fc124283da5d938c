"""`maintenance check` in random clusters, judged by stopping the node: it says yes exactly if every
chunk that could be read and written before still can."""

import argparse
import contextlib
import itertools
import os
import random
import subprocess
import tempfile
import time

import nbd

from tests.integration.fixture import MIB, programs
from tests.integration.offline import qemu_io
from tools.cluster import Cluster, CommandFailed

PATIENCE_S = 3  # without any answer
PER_CONNECTION = 100
PLACES = itertools.count()  # A write that waits holds up later ones to its place.


def make_volumes(cluster, dice):
    names = []
    for name in ("a", "b")[:dice.randint(1, 2)]:
        nodes = dice.sample(sorted(cluster.nodes), dice.randint(2, len(cluster.nodes)))
        disks = [str(disk) for node in nodes for _, disk in cluster.disks_of(node)]
        copies = min(dice.choice((1, 2, 2, 3, 3, 3)), len(nodes))
        cluster.ctl("placementGroup", name, "create", "addDisk", ",".join(disks))
        cluster.ctl("template", name, "create", "replication", str(copies), "placeAll", name,
                    "minCopies", str(min(dice.choice((1, 1, 2)), copies)))
        cluster.ctl("volume", name, "create", "size", "1T", "template", name)
        cluster.ctl("attach", "volume", name, "client", "1")
        names.append(name)
    cluster.wait_healthy()
    return names


def that_answer(cluster, volumes):
    """(volume, chunk, whether a write) of those that do, of a chunk on every chain."""
    chains, place = cluster.status()["chains"], next(PLACES) * 8192 + 16 * MIB
    asked = list(itertools.product(volumes, range(chains), (False, True)))
    answered, devices = {}, {}
    for i, (volume, chunk, writes) in enumerate(asked):
        if (key := (volume, i // PER_CONNECTION)) not in devices:
            devices[key] = nbd.NBD()
            devices[key].connect_uri(cluster.nbd_uri(volume))

        def on_answer(error, one=(volume, chunk, writes)):
            answered[one] = error.value
            return 1

        send = devices[key].aio_pwrite if writes else devices[key].aio_pread
        send(nbd.Buffer.from_bytearray(bytearray(4096)), chunk * 32 * MIB + place + writes * 4096,
             completion=on_answer)
    count, since = 0, time.monotonic()
    while len(answered) < len(asked) and time.monotonic() - since < PATIENCE_S:
        for device in devices.values():
            if device.aio_in_flight():
                device.poll(1)
        if len(answered) > count:
            count, since = len(answered), time.monotonic()
    # Before the connections close, when newer versions of libnbd fail what is still in flight.
    assert not any(answered.values()), answered
    return set(answered)


def settle(cluster):
    def now():
        status = cluster.status()
        time.sleep(0.4)
        return status["reasons"]

    cluster.wait("nothing changes", lambda: now() == now() == now()
                 and "changing" not in cluster.ctl("status"))


def make_trouble(cluster, dice, volumes, other):
    """Returns its name. Nothing is done that the cluster refuses."""
    trouble = dice.choice(("none", "node down", "disk out", "resync", "maintenance"))
    with contextlib.suppress(CommandFailed):
        if trouble == "node down":
            cluster.kill(cluster.nodes[other])
        elif trouble == "disk out":
            cluster.ctl("disk", str(dice.choice(cluster.disks_of(other))[1]), "eject")
        elif trouble == "maintenance":
            cluster.ctl("maintenance", "set", "node", str(other), "duration", "1h")
        elif trouble == "resync":
            cluster.ctl("maintenance", "check", "node", str(other))
            cluster.ctl("mgmtConfig", "backgroundLimit", "1M")
            cluster.kill(cluster.nodes[other])
            for volume in volumes:
                qemu_io(cluster, volume, "write 0 32M", "write 32M 32M")
            cluster.nodes[other].start()
            cluster.wait_services()
        return trouble
    return "none"


def judge(cluster, dice):
    volumes = make_volumes(cluster, dice)
    node, other = dice.sample(sorted(cluster.nodes), 2)
    trouble = make_trouble(cluster, dice, volumes, other)
    settle(cluster)
    before = that_answer(cluster, volumes)
    said = subprocess.run(
        [cluster.programs["storpoolctl"], f"--metadata={cluster.metadata_address}", "maintenance",
         "check", "node", str(node)], capture_output=True, text=True, check=False)
    assert said.returncode in (0, 4), said
    for number in (node, other) if trouble == "maintenance" else (node,):
        cluster.nodes[number].stop()
    goes_on = that_answer(cluster, volumes) >= before
    assert goes_on == (said.returncode == 0), f"{trouble}: {said.stdout}{cluster.ctl('status')}"
    return f"{len(cluster.nodes)} nodes, {trouble}: {' '.join(said.stdout.split())}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clusters", type=int, default=4)
    parser.add_argument("--first-seed", type=int, default=7)  # From here both answers occur.
    options = parser.parse_args()
    for seed in range(options.first_seed, options.first_seed + options.clusters):
        dice = random.Random(seed)
        with tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")) as folder:
            cluster = Cluster(folder, programs(), nodes=dice.randint(2, 5), sparse=True,
                              disks_per_node=dice.randint(1, 2))
            try:
                cluster.create()
                cluster.start()
                print(f"ok {seed}: {judge(cluster, dice)}", flush=True)
            finally:
                cluster.kill_all()


if __name__ == "__main__":
    main()
