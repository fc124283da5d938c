"""For each state of states.py, `explain` names cause, remedy and what ends it; Prometheus raises
its alerts; and a newcomer who does what it says comes to health, with all alerts ended.

Arguments: names of states. Without any, those of SAMPLES, and with ./test.sh --all every state, in
some processes side by side."""

import contextlib
import os
import re
import subprocess
import sys
import tempfile
import time

from tests.chaos import hosted_cluster, network
from tests.integration.fixture import LONG, VOLUME, programs, report_left_out
from tests.monitoring.newcomer import Newcomer, findings_of
from tests.monitoring.prometheus import RULES, Prometheus, make_token, name_of
from tests.monitoring.states import CHUNKS, STATES, Scene
from tools.cluster import Cluster, free_port

HOSTS = ["metadata", "node1", "node2", "node3", "client1"]
SIDE_BY_SIDE = 3 if LONG else 2
SAMPLES = {"node_killed", "client_killed", "node_deaf_on_one_side", "disk_ejected", "disk_silent",
           "block_lost_on_all_mirrors", "drain_blocked", "maintenance_overrun"}


class SmallCluster(hosted_cluster.HostedCluster):
    def __init__(self, folder, lan, metrics, disks_per_node):
        super().__init__(folder, programs(), lan, "tests/chaos/libdevice_fault.so")
        self.node_count, self.disks_per_node, self.disk_size = 3, disks_per_node, "384M"
        self.metrics = metrics

    def _process(self, role, number, command, disks=()):
        process = super()._process(role, number, command, disks)
        process.set_flags(metrics=self.metrics[name_of(process)])
        return process

    def start(self):
        Cluster.start(self)
        disks = [str(disk) for node in self.nodes for _, disk in self.disks_of(node)]
        self.ctl("placementGroup", "default", "create", "addDisk", ",".join(disks))
        self.ctl("template", "t", "create", "replication", "3")
        self.ctl("volume", VOLUME, "create", "size", f"{CHUNKS * 32}M", "template", "t")
        self.ctl("attach", "volume", VOLUME, "client", "1")
        self.wait_healthy()


def assert_explained(cluster, state, began):
    found = []

    def is_there():
        found[:] = [one for one in findings_of(cluster)
                    if one["kind"] == state.kind and re.search(state.cause, one["cause"])]
        return found

    cluster.wait(f"explain says {state.kind}, because of {state.cause}", is_there)
    finding = found[0]
    assert finding["endsWhen"] and finding["remedies"], finding
    assert began - 2 <= finding["since"] <= time.time(), finding


def play(state, cluster, prometheus):
    def await_alert(name):
        cluster.wait(f"{name} fires", lambda: name in prometheus.firing())

    prometheus.use_token(make_token(cluster))
    cluster.wait("no alert fires", lambda: prometheus.values("sum(up)") == [len(HOSTS)]
                 and not prometheus.firing())
    newcomer, began = Newcomer(cluster), time.time()
    with contextlib.ExitStack() as stack:
        state.make(Scene(cluster, newcomer, stack, await_alert))
        assert_explained(cluster, state, began)
        for alert in state.alerts.split():
            await_alert(alert)
        newcomer.lead_to_health()
    cluster.wait_healthy()
    cluster.ctl("alarm", "all", "acknowledge")
    assert cluster.ctl("status", "monitor").startswith("STORPOOL OK")
    cluster.wait("all alerts have ended", lambda: not prometheus.firing())


def play_in_a_new_cluster(state, lan, metrics, prometheus):
    name, began = state.make.__name__, time.monotonic()
    with tempfile.TemporaryDirectory(dir=prometheus.folder) as folder:
        cluster = SmallCluster(folder, lan, metrics, state.disks_per_node)
        try:
            cluster.create()
            cluster.start()
            play(state, cluster, prometheus)
        except BaseException:
            print(f"FAILED {name}; alerts: {prometheus.firing()}\n{cluster.ctl('explain')}")
            raise
        finally:
            cluster.kill_all()
    print(f"ok {name}, {time.monotonic() - began:.0f} s", flush=True)


def play_some(names):
    without_network = network.enter()
    with contextlib.ExitStack() as stack:
        lan = None if without_network else stack.enter_context(
            network.Network(hosted_cluster.HOSTS))
        metrics = {host: f"{lan.hosts[host].address}:7490" if lan else f"127.0.0.1:{free_port()}"
                   for host in HOSTS}
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")))
        prometheus = Prometheus(folder, list(metrics.values()), "500ms")
        stack.enter_context(prometheus.running())
        for name in names:
            [state] = [state for state in STATES if state.make.__name__ == name]
            if state.needs_network and lan is None:
                print(f"skipped {name}: {without_network}")
            else:
                play_in_a_new_cluster(state, lan, metrics, prometheus)


def text_of(*paths):
    texts = []
    for path in paths:
        with open(path, encoding="utf-8") as file:
            texts.append(file.read())
    return "".join(texts)


def play_all():
    alerts = set(re.findall(r"alert: Storpool(\w+)", text_of(RULES)))
    assert alerts <= set(re.findall(r"\w+", text_of("tests/monitoring/states.py")))
    told = set(re.findall(r"`([a-z-]+)`", text_of("docs/operations/troubleshooting.md")))
    assert {state.kind for state in STATES} <= told
    names = [state.make.__name__ for state in STATES]
    assert SAMPLES.issubset(names)
    if not LONG:
        report_left_out(f"{len(names) - len(SAMPLES)} of {len(names)} states")
        names = [name for name in names if name in SAMPLES]
    parts = [subprocess.Popen([sys.executable, sys.argv[0], *names[i::SIDE_BY_SIDE]])
             for i in range(SIDE_BY_SIDE)]
    assert [part.wait() for part in parts] == [0] * SIDE_BY_SIDE


if __name__ == "__main__":
    if sys.argv[1:]:
        play_some(sys.argv[1:])
    else:
        play_all()
