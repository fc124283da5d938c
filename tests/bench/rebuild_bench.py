"""What a client feels of a rebuild: p99 of fio over NBD while the chains of one of four disks go to
the others, beside its p99 just before; and how fast the rebuild is beside it, and alone.

Exit code 1 if p99 more than doubles; with --light, if the rebuild has under half its idle speed."""

import argparse
import os
import sys
import time

from tests.bench.results import say
from tests.bench.scrub_bench import CASES, fio
from tests.integration.fixture import RunningCluster
from tools.cluster import Cluster


def left_bytes(cluster: Cluster) -> int:
    return sum(work["remainingBytes"] for work in cluster.ctl_json("governor", "status")["work"]
               if work["kind"] in ("resync", "rebuild", "relocation"))


def stored_elsewhere(cluster: Cluster) -> int:
    return int(cluster.ctl_json("capacity")["stored"])


def figures(log: str, first: float, end: float) -> tuple[float, int]:
    """Requests a second and their p99 in ns, between two times."""
    with open(log + "_clat.1.log", encoding="ascii") as lines:
        took = sorted(int(one) for at, one, *_ in (line.split(",") for line in lines)
                      if first <= int(at) / 1e3 < end)
    return len(took) / (end - first), took[len(took) * 99 // 100]


def measure(cluster: Cluster, kind: str, depth: int, seconds: float) -> dict[str, object]:
    log = os.path.join(cluster.folder, "load")
    with fio(cluster, f"--rw={kind}", "--bs=4k", f"--iodepth={depth}", "--runtime=1h",
             "--time_based", f"--write_lat_log={log}", "--log_unix_epoch=1") as load:
        try:
            time.sleep(1)
            quiet = time.time()
            time.sleep(seconds / 2)
            began = time.time()
            cluster.ctl("disk", "401", "eject")
            stored = stored_elsewhere(cluster)
            time.sleep(2)
            while time.time() < began + seconds and left_bytes(cluster) > 0:
                time.sleep(3)
            ended, copied = time.time(), stored_elsewhere(cluster) - stored
        finally:
            load.terminate()
    cluster.wait("the rebuild has ended", lambda: cluster.status()["chainsDegraded"] == 0, 600)
    alone = (stored_elsewhere(cluster) - stored - copied) / (time.time() - ended)
    cluster.ctl("disk", "401", "return")
    cluster.wait("the disk has its chains again", lambda: not cluster.ctl_json("explain"), 600)
    without, beside = figures(log, quiet, began), figures(log, began, ended)
    return {"case": f"{kind}-qd{depth}", "p99": round(beside[1] / without[1], 2),
            "iops": round(beside[0] / without[0], 2), "seconds": round(ended - began),
            "rebuild_mib_s": int(copied / (ended - began)) >> 20, "alone_mib_s": int(alone) >> 20,
            "met": beside[1] <= 2 * without[1] and copied > 0}


def rebuild(cluster: Cluster) -> tuple[float, float]:
    """When the rebuild of one disk began and ended. The disk has its chains again afterwards."""
    began = time.time()
    cluster.ctl("disk", "401", "eject")
    cluster.wait("the rebuild has begun", lambda: cluster.status()["chainsDegraded"] > 0)
    while cluster.status()["chainsDegraded"] > 0:
        time.sleep(0.25)
    ended = time.time()
    cluster.ctl("disk", "401", "return")
    return began, ended


def settle(cluster: Cluster) -> None:
    cluster.wait("the disk has its chains again", lambda: not cluster.ctl_json("explain"), 600)
    time.sleep(6)  # The governor ends its work, and nodes free what they have given away.


def measure_light(cluster: Cluster) -> dict[str, object]:
    """A whole rebuild alone, and one beside 200 requests a second."""
    first, last = rebuild(cluster)
    settle(cluster)
    log = os.path.join(cluster.folder, "load")
    with fio(cluster, "--rw=randrw", "--bs=4k", "--rate_iops=100", "--runtime=1h", "--time_based",
             f"--write_lat_log={log}", "--log_unix_epoch=1") as load:
        try:
            quiet = time.time()
            time.sleep(8)
            began, ended = rebuild(cluster)
        finally:
            load.terminate()
    settle(cluster)
    speed = (last - first) / (ended - began)
    return {"case": "light", "speed": round(speed, 2), "seconds": round(ended - began, 1),
            "p99_ms": round(figures(log, began, ended)[1] / 1e6, 1),
            "quiet_p99_ms": round(figures(log, quiet, began)[1] / 1e6, 1), "met": speed >= 0.5}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=20, help="of rebuild beside the client")
    parser.add_argument("--volume-mib", type=int, default=3072)
    parser.add_argument("--depth", type=int, choices=(1, 32), help="only the cases of this one")
    parser.add_argument("--light", type=int, metavar="ROUNDS", default=0,
                        help="instead, so many rebuilds beside 200 requests a second")
    parser.add_argument("--json", action="store_true", help="one object a line")
    options = parser.parse_args()
    results = []
    with RunningCluster(size_mib=options.volume_mib, disk_size="12G", nodes=4) as cluster:
        fio(cluster, "--rw=write", "--bs=1m", "--iodepth=8").wait()
        cluster.ctl("mgmtConfig", "rebuildDelay", "0")
        for _ in range(options.light):
            results.append(measure_light(cluster))
            say(results[-1:], options.json)
        cases = () if options.light else CASES
        for kind, depth in (case for case in cases if options.depth in (None, case[1])):
            results.append(measure(cluster, kind, depth, options.seconds))
            say(results[-1:], options.json)
    return 0 if all(result["met"] for result in results) else 1


if __name__ == "__main__":
    sys.exit(main())
