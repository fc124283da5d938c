"""What a client feels of a scrub of all three disks of its volume: IOPS and p99 of fio over NBD,
beside those while the scrubs are paused. One load runs on, and scrubs are switched many times: the
pace of a disk changes from second to second.

Exit code 1 if, in the median, IOPS fall by more than a tenth or p99 more than doubles."""
import argparse
import bisect
import os
import statistics
import subprocess
import sys
import time

from tests.bench.results import say
from tests.integration.fixture import VOLUME, RunningCluster
from tools.cluster import Cluster

DISKS = ("101", "201", "301")
CASES = (("randread", 1), ("randread", 32), ("randwrite", 1), ("randwrite", 32))
SPAN_S = 0.3


def fio(cluster: Cluster, *options: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen(["fio", "--name=load", "--ioengine=nbd", "--randrepeat=0", *options,
                             f"--uri={cluster.nbd_uri(VOLUME)}"], stdout=subprocess.DEVNULL)


def span_after(cluster: Cluster, action: str) -> tuple[float, float]:
    """From and until when, in ms since 1970."""
    for disk in DISKS:
        cluster.ctl("disk", disk, "scrub", action)
    time.sleep(0.03)
    began = time.time()
    time.sleep(SPAN_S)
    return began * 1e3, time.time() * 1e3


def measure(cluster: Cluster, kind: str, depth: int, pairs: int) -> dict[str, object]:
    log = os.path.join(cluster.folder, "load")
    with fio(cluster, f"--rw={kind}", "--bs=4k", f"--iodepth={depth}", "--runtime=1h",
             "--time_based", f"--write_lat_log={log}", "--log_unix_epoch=1") as load:
        try:
            time.sleep(1)
            before = cluster.ctl_json("disk", DISKS[0], "scrub")["scrubbedBytes"]
            spans = [(span_after(cluster, "start"), span_after(cluster, "pause"))
                     for _ in range(pairs)]
            scrubbed = cluster.ctl_json("disk", DISKS[0], "scrub")["scrubbedBytes"] - before
        finally:
            load.terminate()
    with open(log + "_clat.1.log", encoding="ascii") as lines:
        requests = sorted((int(at), int(took)) for at, took, *_ in (n.split(",") for n in lines))

    def figures(span: tuple[float, float]) -> tuple[float, float]:
        first, end = (bisect.bisect(requests, (at, 0)) for at in span)
        took = sorted(request[1] for request in requests[first:end]) or [10**9]
        return len(took) / (span[1] - span[0]), took[len(took) * 99 // 100]

    both = [(figures(scrubbing), figures(paused)) for scrubbing, paused in spans]
    iops, p99 = (statistics.median(one[i] / other[i] for one, other in both) for i in (0, 1))
    return {"case": f"{kind}-qd{depth}", "iops": round(iops, 2), "p99": round(p99, 2),
            "scrubbed_mib": scrubbed >> 20, "met": iops >= 0.9 and p99 <= 2 and scrubbed > 0}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pairs", type=int, default=41)
    parser.add_argument("--json", action="store_true", help="one object a line")
    options = parser.parse_args()
    results = []
    with RunningCluster(size_mib=2048, disk_size="8G") as cluster:
        fio(cluster, "--rw=write", "--bs=1m", "--iodepth=8").wait()
        for kind, depth in CASES:
            results.append(measure(cluster, kind, depth, options.pairs))
            say(results[-1:], options.json)
    return 0 if all(result["met"] for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
