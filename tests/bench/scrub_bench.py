"""What a client feels of a scrub of all three disks of its volume: IOPS and p99 by fio over NBD,
beside those while the scrubs are paused, in pairs of runs.

Exit code 1 if, in the median, IOPS fall by more than a tenth or p99 more than doubles."""
import argparse
import json
import statistics
import subprocess
import sys

from tests.bench.results import say
from tests.integration.fixture import VOLUME, RunningCluster
from tools.cluster import Cluster

DISKS = ("101", "201", "301")
CASES = (("randread", 1), ("randread", 32), ("randwrite", 1), ("randwrite", 32))


def fio(cluster: Cluster, *options: str) -> tuple[float, float]:
    """IOPS and p99."""
    printed = subprocess.run(
        ["fio", "--name=load", "--ioengine=nbd", f"--uri={cluster.nbd_uri(VOLUME)}",
         "--output-format=json", "--randrepeat=0", *options],
        check=True, stdout=subprocess.PIPE, text=True).stdout
    job = json.loads(printed[printed.index("{"):])["jobs"][0]
    side = max(job["read"], job["write"], key=lambda one: one["iops"])
    return float(side["iops"]), float(side["clat_ns"]["percentile"]["99.000000"])


def measure(cluster: Cluster, kind: str, depth: int, pairs: int) -> dict[str, object]:
    iops, p99, speeds = [], [], []
    for pair in range(pairs):
        runs = {}
        for action in ("start", "pause") if pair % 2 else ("pause", "start"):
            for disk in DISKS:
                cluster.ctl("disk", disk, "scrub", action)
            before = cluster.ctl_json("disk", DISKS[0], "scrub")["scrubbedBytes"]
            runs[action] = fio(cluster, f"--rw={kind}", "--bs=4k", f"--iodepth={depth}",
                               "--runtime=1", "--time_based")
            for disk in DISKS:
                cluster.ctl("disk", disk, "scrub", "pause")
            if action == "start":
                speeds.append(cluster.ctl_json("disk", DISKS[0], "scrub")["scrubbedBytes"] - before)
        iops.append(runs["start"][0] / runs["pause"][0])
        p99.append(runs["start"][1] / runs["pause"][1])
    result = {"iops": round(statistics.median(iops), 2), "p99": round(statistics.median(p99), 2)}
    return {"case": f"{kind}-qd{depth}", **result,
            "scrubbed_mib_a_run": round(statistics.median(speeds) / 2**20),
            "met": result["iops"] >= 0.9 and result["p99"] <= 2}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pairs", type=int, default=11)
    parser.add_argument("--json", action="store_true", help="one object a line")
    options = parser.parse_args()
    results = []
    with RunningCluster(size_mib=2048, disk_size="8G") as cluster:
        fio(cluster, "--rw=write", "--bs=1m", "--iodepth=8")
        for kind, depth in CASES:
            results.append(measure(cluster, kind, depth, options.pairs))
            say(results[-1:], options.json)
    return 0 if all(result["met"] for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
