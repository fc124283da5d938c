"""Backups to MinIO: time against restic, uploads for random changes, memory, and a client's p99."""
import argparse
import json
import os
import random
import statistics
import subprocess
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import nbd

from tests.backup.fixture import KEY, BridgedCluster, Site, offline, scratch
from tests.backup.servers import CREDENTIALS, Minio
from tests.bench.results import say

MIB = 1 << 20
CHANGE_BYTES = 16384


def report(result: dict[str, object]) -> None:
    say([result], as_json=True)


def seconds_of(work: Callable[[], object]) -> float:
    os.sync()
    began = time.monotonic()
    work()
    return round(time.monotonic() - began, 2)


def peak_mib(cluster: BridgedCluster) -> int:
    status = Path(f"/proc/{cluster.bridge.pid}/status").read_text(encoding="ascii")
    return int(status.split("VmHWM:")[1].split()[0]) // 1024


def fill(cluster: BridgedCluster, volume: str, image: Path, mib: int) -> None:
    """With data that compresses to a half."""
    with image.open("wb") as file:
        for _ in range(mib * 256):
            file.write(os.urandom(2048) + bytes(2048))
    cluster.create_volume(volume, f"{mib}M")
    subprocess.run(["nbdcopy", image, cluster.nbd_uri(volume)], check=True)


def against_restic(cluster: BridgedCluster, minio: Minio, image: Path) -> None:
    def restic(*words: str | Path) -> None:
        subprocess.run(["restic", "--quiet", "--no-cache", "-r", f"s3:{minio.url}/restic", *words],
                       env={**os.environ, **CREDENTIALS, "RESTIC_PASSWORD": KEY}, check=True,
                       stdout=subprocess.DEVNULL)

    restic("init")
    times = {"backup": seconds_of(lambda: cluster.back_up("small")),
             "restic backup": seconds_of(lambda: restic("backup", image))}
    backup, folder = cluster.backups("small")[0]["id"], image.parent
    source = f"{cluster.locations}/offsite.conf"
    times["restore to a file"] = seconds_of(
        lambda: offline("restore", source, backup, f"{folder}/ours").check_returncode())
    times["restore to a volume"] = seconds_of(
        lambda: cluster.ctl("backup", "restore", "offsite", backup, "restored"))
    times["restic restore"] = seconds_of(lambda: restic("restore", "latest", "-t", folder / "its"))
    report({**times, "peak MiB": peak_mib(cluster)})


def random_changes(cluster: BridgedCluster, mib: int) -> None:
    client, places = nbd.NBD(), range(0, mib * MIB, CHANGE_BYTES)
    client.connect_uri(cluster.nbd_uri("small"))
    changed = uploaded = 0
    for _ in range(30):
        for offset in random.sample(places, len(places) // 100):
            client.pwrite(os.urandom(CHANGE_BYTES), offset)
            changed += CHANGE_BYTES
        uploaded += cluster.back_up("small")["transferredBytes"]
    client.shutdown()
    report({"uploaded / changed, 30 backups": round(uploaded / changed, 2)})


def p99_us(cluster: BridgedCluster, kind: str) -> float:
    said = subprocess.check_output([
        "fio", "--name=load", "--ioengine=nbd", f"--uri={cluster.nbd_uri('small')}", "--bs=4k",
        f"--rw=rand{kind}", "--runtime=1", "--time_based", "--output-format=json"], text=True)
    job = json.loads(said[said.index("{"):])["jobs"][0]
    return float(job[kind]["clat_ns"]["percentile"]["99.000000"]) / 1000


def beside_a_client(cluster: BridgedCluster, location: str) -> None:
    kinds = ("read", "write")
    os.sync()
    alone = {kind: statistics.median(p99_us(cluster, kind) for _ in range(3)) for kind in kinds}
    cluster.ctl("volume", "large", "backup", location)
    beside: dict[str, list[float]] = {kind: [] for kind in kinds}
    while True:
        sample = {kind: p99_us(cluster, kind) for kind in kinds}
        if cluster.ctl_json("backup", "status")["jobs"][-1]["state"] in ("done", "failed"):
            break
        for kind in kinds:
            beside[kind].append(sample[kind])
    report({"location": location, "p99 alone, us": alone, "peak MiB": peak_mib(cluster),
         "beside a backup": {kind: statistics.median(beside[kind] or [0]) for kind in kinds}})


def is_idle(cluster: BridgedCluster) -> bool:
    return bool(cluster.ctl_json("backup", "status")["jobs"][-1]["state"] == "done")


def wide_volumes() -> None:
    """Manifests and listings grow with the GiB that hold data, so one block in each is enough."""
    for tib in (1, 10):
        with scratch() as folder, Site(disk_size="2G") as cluster:
            cluster.write_location("offsite", folder)
            cluster.ctl("location", "offsite", "add")
            cluster.create_volume("wide", f"{tib}T")
            client = nbd.NBD()
            client.connect_uri(cluster.nbd_uri("wide"))
            for blocks in (2, 1):  # a base, and a delta
                for gib in range(tib * 1024):
                    client.pwrite(os.urandom(blocks * 4096), gib * 1024 * MIB)
                cluster.ctl("volume", "wide", "backup", "offsite")
                cluster.wait("it has ended", partial(is_idle, cluster), 900, poll_s=1)
            client.shutdown()
            report({"TiB, sparse": tib, "peak MiB": peak_mib(cluster)})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--volume-mib", type=int, default=256, help="the large one has ten times")
    parser.add_argument("--wide", action="store_true", help="only memory, with sparse volumes")
    arguments = parser.parse_args()
    if arguments.wide:
        wide_volumes()
        return
    mib = arguments.volume_mib
    with (scratch() as folder, Minio(f"{folder}/minio") as minio,
          Site(disk_size=f"{mib * 30}M") as cluster):
        # As the bridge's unit does. MinIO would run on another machine.
        for pid in (cluster.bridge.pid, minio.process.pid):
            for thread in os.listdir(f"/proc/{pid}/task"):
                os.setpriority(os.PRIO_PROCESS, int(thread), 10)
            # Where Linux shares the CPU between sessions first, only this counts.
            autogroup = Path(f"/proc/{pid}/autogroup")
            if os.getsid(pid) == pid and autogroup.exists():
                autogroup.write_text("10", encoding="ascii")
                time.sleep(0.1)  # the kernel limits the rate of this
        cluster.write_location("offsite", f"{minio.url}/ours", **CREDENTIALS)
        cluster.ctl("location", "offsite", "add")
        image = Path(folder, "image")
        fill(cluster, "small", image, mib)
        against_restic(cluster, minio, image)
        random_changes(cluster, mib)
        fill(cluster, "large", image, 10 * mib)
        image.unlink()
        beside_a_client(cluster, "offsite")


if __name__ == "__main__":
    main()
