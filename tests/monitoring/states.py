"""States that are not well, each made on purpose in a cluster of its own."""

import contextlib
import dataclasses
import functools
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

import nbd

from tests.chaos.network import Network, dies_with_us, ip
from tests.integration.fixture import MIB, VOLUME, in_background
from tests.integration.offline import DiskFile, qemu_io
from tests.integration.stamps import StampWriter
from tests.monitoring.newcomer import Newcomer

CHUNKS = 256  # of the volume


@dataclasses.dataclass
class Scene:
    cluster: Any
    newcomer: Newcomer
    stack: contextlib.ExitStack
    await_alert: Callable[[str], None]

    def ctl(self, words: str) -> None:
        self.cluster.ctl(*words.split())

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.cluster.kill(self.cluster.nodes[node])

    def write_on(self) -> None:
        """Until the state is over; nothing that was acknowledged may be lost."""
        writer = StampWriter(self.cluster.nbd_uri(VOLUME), blocks=256, seed=1, depth=2)
        running = in_background(writer.run)

        def end(kind: object, *_: object) -> None:
            writer.stop = True
            if kind is None:
                running.result()
                assert writer.verify() == []

        self.stack.push(end)
        self.cluster.wait("it writes", lambda: writer.writes > 0)

    def fill(self, part: float, chunks: int = CHUNKS) -> None:
        """Of a disk, evenly over so many chunks; beyond 1 until writes fail."""
        usable = self.cluster.ctl_json("capacity")["usable"] // len(self.cluster.nodes)
        piece = int(usable * part / chunks) // 4096 * 4096
        device = nbd.NBD()
        device.connect_uri(self.cluster.nbd_uri(VOLUME))
        for chunk in range(chunks):
            for at in range(0, piece, 2 * MIB):
                with contextlib.suppress(*([nbd.Error] if part > 1 else [])):
                    device.pwrite(b"x" * min(2 * MIB, piece - at), chunk * 32 * MIB + at)
        device.shutdown()


@dataclasses.dataclass
class State:
    make: Callable[[Scene], None]
    kind: str
    cause: str  # a pattern
    alerts: str
    disks_per_node: int
    needs_network: bool


STATES: list[State] = []


def state(kind: str, cause: str, alerts: str = "", disks_per_node: int = 1,
          needs_network: bool = False) -> Callable[[Callable[[Scene], None]], None]:
    return lambda make: STATES.append(
        State(make, kind, cause, alerts, disks_per_node, needs_network))


@state("node-down", "does not answer", "Degraded DaemonDown Alarms")
def node_killed(scene: Scene) -> None:
    scene.write_on()
    scene.kill(2)


@state("node-down", "was stopped")
def node_stopped(scene: Scene) -> None:
    scene.cluster.nodes[1].stop()


@state("chains-degraded", r"follows from node 3")
def node_hangs(scene: Scene) -> None:
    scene.write_on()
    scene.cluster.nodes[3].popen.send_signal(signal.SIGSTOP)


@state("last-copy", "node 1 .*node 2", "DataAtRisk")
def two_nodes_killed(scene: Scene) -> None:
    scene.kill(1, 2)


@state("chains-down", "node 3", "DataAtRisk")
def all_nodes_killed(scene: Scene) -> None:
    scene.kill(1, 2, 3)


@state("writes-wait", "node 2")
def too_few_copies_for_writes(scene: Scene) -> None:
    scene.ctl("template t update minCopies 3")
    scene.write_on()
    scene.kill(2)


@state("client-down", "volumes attached")
def client_killed(scene: Scene) -> None:
    scene.cluster.kill(scene.cluster.client)


@state("link-bad", "between the two", "NeedsAttention", needs_network=True)
def node_deaf_on_one_side(scene: Scene) -> None:
    ends = scene.cluster.hosts["node1"], scene.cluster.hosts["node2"]
    scene.write_on()
    Network.cut(*ends)
    scene.newcomer.by_hand["fix the network"] = functools.partial(Network.connect, *ends)


@state("link-bad", "between the two", needs_network=True)
def client_cut_from_a_node(scene: Scene) -> None:
    ends = scene.cluster.hosts["node3"], scene.cluster.hosts["client1"]
    Network.cut(*ends)
    probing = in_background(functools.partial(scene.fill, 0.01))
    scene.stack.callback(probing.result)
    scene.newcomer.by_hand["fix the network"] = functools.partial(Network.connect, *ends)


@state("requests-stalled", "a connection to disk", "RequestsStalled DataAtRisk", needs_network=True)
def client_without_routes(scene: Scene) -> None:
    cluster = scene.cluster

    def routes(verb: str) -> None:
        ip(*(f"route {verb} unreachable {cluster.hosts[f'node{node}'].address}"
             for node in cluster.nodes), host=cluster.hosts["client1"])

    scene.write_on()
    routes("add")
    scene.newcomer.apply("requests-stalled", "look for")
    assert not cluster.status()["healthy"]
    assert "No route to host" in cluster.ctl("explain")
    scene.newcomer.by_hand["fix the network"] = functools.cache(lambda: routes("delete"))


@state("disk-ejected", "by an operator")
def disk_ejected(scene: Scene) -> None:
    scene.ctl("disk 201 eject")


@state("disk-missing", "running without it", disks_per_node=2)
def disk_gone(scene: Scene) -> None:
    node = scene.cluster.nodes[2]
    scene.kill(2)
    os.remove(node.disks[0])
    node.start()
    scene.newcomer.patience_s = 4


def delay_drive(scene: Scene, *delay_ms: int) -> None:
    fault = scene.cluster.device_faults[2]
    scene.write_on()
    fault.begin(scene.cluster.nodes[2].disks[0], *delay_ms)
    scene.newcomer.by_hand["check the drive"] = fault.end


@state("disk-failed", "has not answered a write")
def disk_silent(scene: Scene) -> None:
    delay_drive(scene)


@state("disk-slow", "a write takes")
def disk_slow(scene: Scene) -> None:
    delay_drive(scene, 300)
    scene.await_alert("RequestsSlow")


@state("node-slow", "it reacts after")
def node_stutters(scene: Scene) -> None:
    pid, over = scene.cluster.nodes[2].pid, threading.Event()

    def stutter() -> None:
        while not over.wait(0.02):
            os.kill(pid, signal.SIGSTOP)
            time.sleep(0.2)
            os.kill(pid, signal.SIGCONT)

    scene.write_on()
    scene.stack.callback(in_background(stutter).result)
    scene.stack.callback(over.set)
    scene.newcomer.by_hand["find what stalls the node"] = over.set


def crowd_file_system(scene: Scene, free_bytes: int) -> None:
    """Moves a disk to a file system that is nearly full. Mounts in the network's namespaces."""
    node = scene.cluster.nodes[2]
    disk, mount = node.disks[0], os.path.join(scene.cluster.folder, "small")

    def set_size(options: str) -> None:
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", mount], check=True)

    os.mkdir(mount)
    set_size("size=64M")
    scene.stack.callback(subprocess.run, ["umount", "-l", mount], check=True)
    node.stop()
    subprocess.run(["mv", disk, f"{mount}/disk"], check=True)
    os.symlink(f"{mount}/disk", disk)
    node.start()
    scene.cluster.wait_healthy()
    with open(f"{mount}/other", "wb") as other:
        os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(mount).free - free_bytes)
    scene.newcomer.by_hand["or enlarge it"] = lambda: set_size("remount,size=1G")


@state("backing-filling", "sparse file", needs_network=True)
def file_system_fills(scene: Scene) -> None:
    crowd_file_system(scene, 5 * MIB)


@state("backing-full", "No space left", needs_network=True)
def file_system_full(scene: Scene) -> None:
    crowd_file_system(scene, MIB)
    scene.write_on()


@state("disk-filling", "volumes and snapshots use")
def disks_fill(scene: Scene) -> None:
    for percent in range(70, 90, 3):  # What is promised to chains counts, too.
        scene.fill(percent / 100, chunks=10)
        time.sleep(1)
        if scene.cluster.ctl_json("explain"):
            break


@state("disk-full", "volumes and snapshots use", "DataAtRisk")
def disks_full(scene: Scene) -> None:
    scene.fill(1.02)
    scene.await_alert("RequestsFail")


@state("disk-enlarged", "size of its device")
def disk_enlarged(scene: Scene) -> None:
    os.truncate(scene.cluster.nodes[1].disks[0], 1 << 30)


@state("blocks-lost", "no available mirror")
def block_lost_on_all_mirrors(scene: Scene) -> None:
    write = functools.partial(qemu_io, scene.cluster, VOLUME, "write -P 7 0 4k")
    write()
    for node in scene.cluster.nodes.values():
        DiskFile(node.disks[0]).payload(0)
    scene.ctl("disk 101 scrub start")
    scene.await_alert("DriveDamagesData")
    scene.newcomer.by_hand["restore the blocks"] = write


@state("no-place-for-mirror", "no disk can take another mirror", disks_per_node=2)
def no_disk_for_a_mirror(scene: Scene) -> None:
    scene.fill(0.02)
    for disk in (301, 302):
        scene.ctl(f"disk {disk} remove")
        scene.ctl(f"disk {disk} forget")


@state("no-place-for-mirror", "space", disks_per_node=2)
def no_room_for_a_mirror(scene: Scene) -> None:
    scene.fill(0.56, chunks=32)
    scene.ctl("disk 301 remove")
    scene.ctl("disk 301 forget")


@state("chains-syncing", "a mirror has returned")
def resync_held_back(scene: Scene) -> None:
    scene.ctl("mgmtConfig backgroundLimit 1M")
    scene.kill(2)
    scene.fill(0.4)
    scene.cluster.nodes[2].start()
    scene.cluster.wait("the resync has a time", lambda: any(
        work["kind"] == "resync" and (work["remainingSeconds"] or 0) > 10
        for work in scene.cluster.ctl_json("governor", "status")["work"]))


@state("drain-blocked", "no disk can take its chains", "NeedsAttention")
def drain_blocked(scene: Scene) -> None:
    scene.ctl("disk 101 softEject")


@state("drain-paused", "paused", disks_per_node=2)
def drain_paused(scene: Scene) -> None:
    scene.ctl("disk 101 softEjectPause")


@state("relocator-off", "switched it off", disks_per_node=2)
def relocator_off(scene: Scene) -> None:
    scene.ctl("relocator off")
    scene.ctl("disk 101 softEject")


def rebase_a_clone(scene: Scene) -> None:
    scene.ctl(f"volume {VOLUME} snapshot golden")
    scene.ctl("volume clone create parent golden")
    scene.ctl("volume clone rebase")


@state("clone-fills", "rebased")
def clone_fills(scene: Scene) -> None:
    scene.fill(0.08, chunks=1)
    scene.ctl("mgmtConfig backgroundLimit 1M")
    rebase_a_clone(scene)


@state("fill-waits", "clients do the copying")
def clone_without_a_client(scene: Scene) -> None:
    scene.ctl(f"detach volume {VOLUME} client 1")
    scene.cluster.kill(scene.cluster.client)
    rebase_a_clone(scene)


@state("maintenance-overrun", "new kernel")
def maintenance_overrun(scene: Scene) -> None:
    scene.cluster.ctl("maintenance set node 1 duration 1s description", "new kernel")


@state("restoring", "newer state than the backup")
def restored_without_a_node(scene: Scene) -> None:
    cluster = scene.cluster
    folder, backup = os.path.dirname(cluster.cluster_file), os.path.join(cluster.folder, "backup")
    cluster.ctl("metadata", "backup", backup)
    cluster.metadata.kill()
    cluster.nodes[3].kill()
    scene.await_alert("NoLeader")
    shutil.rmtree(os.path.join(folder, "store"))
    cluster.ctl("metadata", "restore", backup, folder)
    cluster.metadata.start()
    cluster.wait("two nodes are back", lambda: all(
        cluster.service(cluster.nodes[node])["up"] for node in (1, 2)))


@state("not-locked", "unlocked on purpose")
def unlocked(scene: Scene) -> None:
    scene.ctl("access unlock")


@state("starved", "other programs", needs_network=True)  # Its remedy needs namespaces, too.
def node_starved(scene: Scene) -> None:
    pid, cpu = scene.cluster.nodes[2].pid, {max(os.sched_getaffinity(0))}
    hog = subprocess.Popen(dies_with_us(["sh", "-c", "while :; do :; done"]))
    scene.stack.callback(hog.communicate)
    scene.stack.callback(hog.kill)
    os.sched_setaffinity(hog.pid, cpu)
    with contextlib.suppress(OSError), open(f"/proc/{pid}/autogroup", "w", encoding="ascii") as f:
        time.sleep(0.1)  # Linux takes one change in so long.
        f.write("19")
    for thread in os.listdir(f"/proc/{pid}/task"):
        os.sched_setaffinity(int(thread), cpu)
        os.setpriority(os.PRIO_PROCESS, int(thread), 19)
    load = subprocess.Popen(dies_with_us([
        "fio", "--name=load", "--ioengine=nbd", "--rw=randwrite", "--iodepth=32", "--size=4m",
        "--runtime=1h", "--time_based", "--thread", f"--uri={scene.cluster.nbd_uri(VOLUME)}"]),
        stdout=subprocess.DEVNULL)
    scene.stack.callback(load.communicate)
    scene.stack.callback(load.kill)
    scene.newcomer.by_hand["reserve cores"] = hog.kill
