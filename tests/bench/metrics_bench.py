"""What it costs that Prometheus reads all daemons of a cluster of 12 disks: the processor time of
the daemons and of Prometheus, in per cent of a core, beside that of the daemons at rest.

Exit code 1 if both together add 1 % or more."""

import argparse
import glob
import sys
import time

from tests.bench.results import say
from tests.integration.fixture import VOLUME
from tests.integration.offline import qemu_io
from tests.monitoring.monitored import MonitoredCluster
from tests.monitoring.prometheus import Prometheus, make_token


def cpu_seconds(pids: list[int]) -> float:
    total = 0
    for path in (path for pid in pids for path in glob.glob(f"/proc/{pid}/task/*/schedstat")):
        with open(path, encoding="ascii") as file:
            total += int(file.read().split()[0])
    return total / 1e9


def percents(groups: list[list[int]], seconds: float) -> list[float]:
    before = [cpu_seconds(pids) for pids in groups]
    time.sleep(seconds)
    return [round((cpu_seconds(pids) - then) / seconds * 100, 2)
            for pids, then in zip(groups, before, strict=True)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=45)
    parser.add_argument("--every", default="15s", help="as scrape_interval")
    parser.add_argument("--json", action="store_true", help="one object a line")
    options = parser.parse_args()
    with MonitoredCluster(disks_per_node=4) as cluster:
        qemu_io(cluster, VOLUME, "write 0 256M", "read 0 256M")
        daemons = [process.pid for process in cluster.processes()]
        prometheus = Prometheus(cluster.folder, list(cluster.metrics.values()), options.every)
        prometheus.use_token(make_token(cluster))
        time.sleep(5)
        [at_rest] = percents([daemons], options.seconds)
        with prometheus.running() as process:
            cluster.wait("all are read", lambda: prometheus.values("sum(up)") == [len(daemons)])
            read, own = percents([daemons, [process.pid]], options.seconds)
            [series] = prometheus.values("sum(scrape_samples_scraped)")
    is_met = read - at_rest + own < 1
    say([{"series": int(series), "daemons_at_rest": at_rest, "daemons_read": read,
          "prometheus": own, "met": is_met}], options.json)
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
