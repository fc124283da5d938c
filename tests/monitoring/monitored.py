"""A cluster on loopback whose daemons all have --metrics."""

import functools
from collections.abc import Sequence

from tests.integration.fixture import RunningCluster, programs
from tests.monitoring.prometheus import get, make_token, name_of
from tools.cluster import Cluster, Process


class WithMetrics(Cluster):
    metrics: dict[str, str]  # addresses, by "metadata", "node1", "client1"

    @functools.cached_property
    def read_token(self) -> str:
        return make_token(self, "totals")

    def _process(self, role: str, number: int, command: list[str],
                 disks: Sequence[str] = ()) -> Process:
        process: Process = super()._process(role, number, command, disks)
        if role == "bridge":
            return process
        address = self.metrics[name_of(process)] = f"127.0.0.1:{self._port()}"
        process.set_flags(metrics=address, host=f"host{number or 1}")
        return process


class MonitoredCluster(RunningCluster):
    def new_cluster(self) -> WithMetrics:
        cluster = WithMetrics(self.folder, programs(), nodes=self.nodes, sparse=True,
                              disks_per_node=self.disks_per_node, disk_size=self.disk_size)
        cluster.metrics = {}
        return cluster


def total(cluster: WithMetrics, daemon: str, metric: str, *labels: str) -> float:
    """The sum of a daemon's series that have all these labels."""
    def scrape() -> tuple[int, str]:
        return get(f"http://{cluster.metrics[daemon]}/metrics", f"Bearer {cluster.read_token}")

    cluster.wait(f"{daemon} knows the token", lambda: scrape()[0] == 200)
    return sum(float(line.split()[-1]) for line in scrape()[1].splitlines()
               if line.startswith(f"storpool_{metric}{{") and all(one in line for one in labels))


def direct_reads(cluster: WithMetrics, client: int) -> float:
    return total(cluster, f"client{client}", "volume_direct_reads_total")
