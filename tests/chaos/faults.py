"""What is done to the cluster: one function for each kind of fault. It begins the fault, lets it
last, ends it, and returns; whatever is not well afterwards must become so by itself."""
import contextlib
import glob
import itertools
import os
import resource
import signal
import subprocess
import time

from tests.chaos.hosted_cluster import VOLUMES
from tests.chaos.late_link import late_link
from tests.chaos.load import PATIENCE_S
from tests.integration.fixture import pause
from tools.cluster import CommandFailed

ANSWER_S = 10
JOURNAL_SUFFIX = ".journal"


class Wrong(Exception):
    """A promise of the cluster that it has not kept."""


class Scene:
    """The cluster, what works on it, and the dice of this round."""

    def __init__(self, cluster, loads, network, dice, hits, health):
        self.cluster, self.loads, self.network, self.dice = cluster, loads, network, dice
        self.hits = hits  # how often each node was hit: who fails often is taken back late
        self.health = health
        self.story = []

    def say(self, text):
        self.story.append(text)

    def nodes(self, count):
        """Those that have been hit least."""
        numbers = sorted(self.cluster.nodes, key=lambda n: (self.hits[n], self.dice.random()))
        for number in numbers[:count]:
            self.hits[number] += 1
        return [self.cluster.nodes[number] for number in numbers[:count]]

    def node(self):
        return self.nodes(1)[0]

    def disk(self, node):
        return self.dice.choice(self.cluster.disks_of(node.number))

    def device(self, node):
        """A disk's file or that of its journal, its name, and whether each write waits for it."""
        path, disk = self.disk(node)
        files = files_of(path)
        file = self.dice.choice(files)
        name = f"disk {disk}" if file == path else f"the journal of disk {disk}"
        return file, f"{name} of node {node.number}", file == files[-1]

    def client(self):
        """One of them, and the loads on its volumes."""
        number = self.cluster.attached[self.dice.choice(self.loads).volume]
        return self.cluster.clients[number], [
            load for load in self.loads if self.cluster.attached[load.volume] == number]

    def length_s(self, shortest_s, longest_s):
        return round(self.dice.uniform(shortest_s, longest_s), 1)

    def host(self, process):
        return self.network.hosts[f"{process.role}{process.number or ''}"]

    def copy_missing(self, node, after_s=0):
        """with ...: some copies on the node cannot be kept current."""
        return self.health.symptom("missing copy", f"node {node.number}", after_s)

    @contextlib.contextmanager
    def cut(self, *links):
        """What goes over these links, pairs of hosts, is lost meanwhile."""
        for link in links:
            self.network.cut(*link)
        try:
            yield
        finally:
            for link in links:
                self.network.connect(*link)


def files_of(path):
    """A disk's file, then that of its journal if it has one."""
    return [file for file in (path, path + JOURNAL_SUFFIX) if os.path.exists(file)]


def both_ways(one, other):
    return [(one, other), (other, one)]


@contextlib.contextmanager
def excused(loads):
    """Their volumes cannot be served meanwhile."""
    with contextlib.ExitStack() as stack:
        for load in loads:
            stack.enter_context(load.excused())
        yield


@contextlib.contextmanager
def stopped(process):
    process.popen.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.popen.send_signal(signal.SIGCONT)


# ---- processes --------------------------------------------------------------------------------

def kill_node(scene):
    node, length_s = scene.node(), scene.length_s(0, 8)
    scene.say(f"node {node.number} is killed and started {length_s} s later")
    node.kill()
    with scene.copy_missing(node):
        pause(length_s)
    node.start()


def pause_node(scene):
    node, length_s = scene.node(), scene.length_s(0.5, 12)
    scene.say(f"node {node.number} stands still for {length_s} s")
    with stopped(node), scene.copy_missing(node):
        pause(length_s)


def stall_node(scene):
    node, times = scene.node(), scene.dice.randint(3, 6)
    scene.say(f"node {node.number} stands still for 2.9 s, {times} times")
    for _ in range(times):
        with stopped(node):
            pause(2.9)
        pause(scene.length_s(0.1, 1))


def kill_two_nodes(scene):
    (one, other), length_s = scene.nodes(2), scene.length_s(1, 8)
    scene.say(f"nodes {one.number} and {other.number} are killed and started {length_s} s later")
    with excused([load for load in scene.loads if VOLUMES[load.volume] == 2]):
        one.kill()
        other.kill()
        with scene.copy_missing(one):
            pause(length_s)
        one.start()
        other.start()


def kill_client(scene):
    (client, loads), length_s = scene.client(), scene.length_s(0, 4)
    scene.say(f"client {client.number} is killed and started {length_s} s later")
    with excused(loads):
        for load in loads:
            load.client_dies = True
        client.kill()
        pause(length_s)
        client.start()


def pause_client(scene):
    (client, loads), length_s = scene.client(), scene.length_s(1, 10)
    scene.say(f"client {client.number} stands still for {length_s} s")
    with excused(loads), stopped(client):
        pause(length_s)


def move_volume(scene):
    """What the former client still has must not be written when it goes on."""
    client, (load, *others) = scene.client()
    other = next(c for c in scene.cluster.clients.values() if c is not client)
    scene.say(f"client {client.number} stands still, volume {load.volume} is moved to client "
              f"{other.number} by force, and client {client.number} goes on")
    with contextlib.ExitStack() as stack:
        stack.enter_context(excused(others))
        with load.excused():
            stack.enter_context(stopped(client))
            pause(1)
            scene.cluster.ctl("attach", "volume", load.volume, "client", str(other.number),
                              "detach", "all", "force", "yes", timeout_s=ANSWER_S)
            scene.cluster.attached[load.volume] = other.number
            load.move(scene.cluster.uri(load.volume))
        pause(scene.length_s(1, 5))


def kill_metadata(scene):
    length_s = scene.length_s(0, 8)
    scene.say(f"metadata is killed and started {length_s} s later")
    scene.cluster.metadata.kill()
    pause(length_s)
    scene.cluster.metadata.start()


def kill_all(scene):
    scene.say("all daemons are killed at once, and started")
    with excused(scene.loads):
        for load in scene.loads:
            load.client_dies = True
        scene.cluster.kill_all()
        for process in scene.cluster.processes():
            process.start()


# ---- links ------------------------------------------------------------------------------------

def isolate_node(scene):
    node, length_s = scene.node(), scene.length_s(1, 12)
    scene.say(f"node {node.number} and all others do not hear each other for {length_s} s")
    host = scene.host(node)
    others = [other for other in scene.network.hosts.values() if other is not host]
    links = [link for other in others for link in both_ways(host, other)]
    with scene.cut(*links), scene.copy_missing(node):
        pause(length_s)


def part_nodes(scene):
    (one, other), length_s = scene.nodes(2), scene.length_s(9, 15)
    scene.say(f"nodes {one.number} and {other.number} do not hear each other for {length_s} s")
    links = both_ways(scene.host(one), scene.host(other))
    with scene.cut(*links), scene.copy_missing(one, PATIENCE_S):
        pause(length_s)


def part_one_way(scene):
    (one, other), length_s = scene.nodes(2), scene.length_s(9, 15)
    scene.say(f"node {other.number} does not hear node {one.number} for {length_s} s")
    with scene.cut((scene.host(one), scene.host(other))), scene.copy_missing(one, PATIENCE_S):
        pause(length_s)


def flap_link(scene):
    (one, other), length_s = scene.nodes(2), scene.length_s(9, 15)
    scene.say(f"the link of nodes {one.number} and {other.number} comes and goes for {length_s} s")
    end = time.monotonic() + length_s
    while time.monotonic() < end:
        with scene.cut(*both_ways(scene.host(one), scene.host(other))):
            pause(scene.length_s(0.1, 2.5))
        pause(scene.length_s(0.1, 1.5))


def part_client(scene):
    (client, _), node, length_s = scene.client(), scene.node(), scene.length_s(2.5, 12)
    scene.say(f"client {client.number} and node {node.number} do not hear each other for "
              f"{length_s} s")
    with scene.cut(*both_ways(scene.host(client), scene.host(node))):
        pause(length_s)


def delay_link(scene):
    links = [(one, other) for one, other in itertools.permutations(scene.network.hosts, 2)
             if not (one.startswith("client") and other.startswith("client"))]
    sender, receiver = scene.dice.choice(links)
    delay_s, length_s = scene.length_s(0.1, 3), scene.length_s(9, 15)
    scene.say(f"{receiver} hears {sender} {delay_s} s late for {length_s} s")
    with late_link(scene.network.hosts[sender], scene.network.hosts[receiver], delay_s):
        pause(length_s)


# ---- disks ------------------------------------------------------------------------------------

def empty_disk(scene):
    node = scene.node()
    path, disk = scene.disk(node)
    scene.say(f"node {node.number} is started anew; then its disk {disk} is replaced by an empty "
              "one of the same number")
    node.stop()
    node.start()  # the disk has been opened more often now than the one that takes its place
    scene.cluster.wait_services()
    node.kill()
    scene.cluster.ctl("disk", "init", path, "id", str(disk), "cluster", scene.cluster.cluster_file,
                      "sparse", "force", "yes")
    node.start()


def old_disk(scene):
    node = scene.node()
    path, disk = scene.disk(node)
    times, length_s = scene.dice.randint(1, 3), scene.length_s(2, 6)
    scene.say(f"disk {disk} of node {node.number} is put back to what it was {times} starts of the "
              f"node and {length_s} s before")
    node.kill()
    for file in files_of(path):
        subprocess.run(["cp", "--sparse=always", file, file + ".older"], check=True)
    for _ in range(times):
        node.start()
        scene.cluster.wait_services()
        pause(length_s / times)
        node.kill()
    for file in files_of(path):
        os.replace(file + ".older", file)
    node.start()


def missing_device(scene):
    node = scene.node()
    path, disk = scene.disk(node)
    scene.say(f"node {node.number} starts while the device of disk {disk} is not there")
    node.kill()
    os.rename(path, path + ".away")
    node.start()
    others = [str(other) for _, other in scene.cluster.disks_of(node.number) if other != disk]

    def others_serve():
        disks = scene.cluster.ctl_json("disk", "list")
        return scene.cluster.service(node)["up"] and all(
            disks[other]["status"] == "up" for other in others)
    try:
        scene.cluster.wait(f"disk {', '.join(others)} is up without disk {disk}", others_serve,
                           timeout_s=ANSWER_S)
    finally:
        os.rename(path + ".away", path)
    node.stop()
    node.start()


def silent_device(scene):
    node, length_s = scene.node(), scene.length_s(9, 15)
    path, name, takes_writes = scene.device(node)
    scene.say(f"{name} takes requests and answers none of them for {length_s} s")
    fault = scene.cluster.device_faults[node.number]
    fault.begin(path)
    # Behind a journal, a disk may get no request in that time, and its copies stay current.
    with scene.copy_missing(node, PATIENCE_S) if takes_writes else contextlib.nullcontext():
        pause(length_s)
    fault.end()


def slow_device(scene):
    node, delay_ms = scene.node(), scene.dice.randint(20, 300)
    path, name, _ = scene.device(node)
    scene.say(f"{name} answers {delay_ms} ms late for 10 s")
    fault = scene.cluster.device_faults[node.number]
    fault.begin(path, delay_ms)
    pause(10)
    fault.end()


# ---- metadata's database ----------------------------------------------------------------------

def limit_log(scene):
    """No file of metadata may grow beyond what its log has now. Returns how to take that back."""
    pid = scene.cluster.metadata.pid
    logs = glob.glob(os.path.join(scene.cluster.folder, "metadata", "store", "*.log"))
    _, most = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE,
                     (os.path.getsize(max(logs, key=os.path.getmtime)), most))
    return lambda: resource.prlimit(pid, resource.RLIMIT_FSIZE, (most, most))


def change_fails(scene):
    try:
        scene.cluster.ctl("placementGroup", "fails", "create", timeout_s=ANSWER_S)
    except CommandFailed:
        return
    raise Wrong("metadata said OK to a change that it could not write")


def start_again_if_ended(metadata):
    """As systemd does."""
    if not metadata.running():
        if (code := metadata.popen.wait()) < 0:
            raise Wrong(f"metadata was ended by {signal.Signals(-code).name}, not in order")
        metadata.start()


def fail_metadata_log(scene):
    scene.say("a write of metadata's log fails, once")
    lift = limit_log(scene)
    change_fails(scene)
    if scene.cluster.metadata.running():
        lift()
        pause(1)
    start_again_if_ended(scene.cluster.metadata)


def fill_metadata_disk(scene):
    length_s = scene.length_s(2, 6)
    scene.say(f"metadata can write nothing for {length_s} s")
    metadata, lift = scene.cluster.metadata, limit_log(scene)
    end = time.monotonic() + length_s
    while time.monotonic() < end:
        change_fails(scene)
        pause(0.2)
    if metadata.running():
        lift()
        pause(1)
    start_again_if_ended(metadata)


KINDS = {
    "kill-node": kill_node,
    "pause-node": pause_node,
    "stall-node": stall_node,
    "kill-two-nodes": kill_two_nodes,
    "kill-client": kill_client,
    "pause-client": pause_client,
    "move-volume": move_volume,
    "kill-metadata": kill_metadata,
    "kill-all": kill_all,
    "isolate-node": isolate_node,
    "part-nodes": part_nodes,
    "part-one-way": part_one_way,
    "flap-link": flap_link,
    "part-client": part_client,
    "late-link": delay_link,
    "empty-disk": empty_disk,
    "old-disk": old_disk,
    "missing-device": missing_device,
    "silent-device": silent_device,
    "slow-device": slow_device,
    "fail-metadata-log": fail_metadata_log,
    "fill-metadata-disk": fill_metadata_disk,
}
NEED_NETWORK = {"isolate-node", "part-nodes", "part-one-way", "flap-link", "part-client",
                "late-link"}
