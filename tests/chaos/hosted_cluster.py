"""The cluster that the faults hit: four nodes with two disks each, two clients, and a volume for
each client. Each daemon has a host of its own if there is a network, and each node can have a disk
made slow or silent."""
import contextlib
import mmap
import os
import struct

from tests.chaos.load import VOLUME_MIB
from tests.chaos.network import dies_with_us
from tools.cluster import Cluster

NODES, DISKS_PER_NODE = 4, 2
VOLUMES = {"three": 3, "two": 2}  # their copies
HOSTS = ["metadata", *(f"node{n}" for n in range(1, NODES + 1)), "client1", "client2"]
FOREVER_MS = 1 << 40


class DeviceFault:
    """What device_fault.cc does in a node."""

    SLOW, FULL_QUEUE, BAD_SECTOR = range(3)

    def __init__(self, path):
        self.path = path
        with open(path, "w+b") as f:
            f.truncate(32)
            self.page = mmap.mmap(f.fileno(), 32)

    def begin(self, disk_path, delay_ms=FOREVER_MS, kind=SLOW):
        struct.pack_into("=3Q", self.page, 8, delay_ms, kind, 0)
        struct.pack_into("=Q", self.page, 0, os.stat(disk_path).st_ino)

    def has_bad_sector(self):
        return struct.unpack_from("=Q", self.page, 24) != (0,)

    def end(self):
        struct.pack_into("=Q", self.page, 0, 0)


class HostedCluster(Cluster):
    def __init__(self, folder, programs, network, device_fault_library):
        super().__init__(folder, programs, nodes=NODES, disks_per_node=DISKS_PER_NODE,
                         disk_size="1G", sparse=True)
        self.hosts = network.hosts if network else {}
        self.library = os.path.abspath(device_fault_library)
        self.device_faults = {}  # by node
        self.clients = {}
        self.attached = {"three": 1, "two": 2}  # volume: client
        self.nbd_addresses = {1: self.nbd_address, 2: f"127.0.0.1:{self._port()}"}
        if network:
            self.metadata_address = self._at("metadata", 7480)
            self.http_address = self._at("metadata", 7481)
            self.nbd_addresses = {n: self._at(f"client{n}", 10809) for n in (1, 2)}
            self.nbd_address = self.nbd_addresses[1]

    def _at(self, host, port):
        return f"{self.hosts[host].address}:{port}"

    def _node_address(self, node):
        return self._at(f"node{node}", 7480) if self.hosts else super()._node_address(node)

    def _process(self, role, number, command, disks=()):
        if role == "node":
            fault = self.device_faults[number] = DeviceFault(
                os.path.join(self.folder, f"node{number}.fault"))
            command = ["env", f"LD_PRELOAD={self.library}", f"DEVICE_FAULT={fault.path}", *command]
        process = super()._process(role, number, dies_with_us(command), disks)
        if self.hosts:
            process.command = self.hosts[f"{role}{number or ''}"].command(process.command)
        return process

    def processes(self):
        return super().processes() + [c for n, c in self.clients.items() if n != self.client_id]

    def start(self):
        super().start()
        self.clients = {1: self.client, 2: self._new_client(2, self.nbd_addresses[2])}
        self.clients[2].start()
        self.wait_services()

    def make_volumes(self):
        disks = [str(disk) for node in self.nodes for _, disk in self.disks_of(node)]
        self.ctl("placementGroup", "all", "create", *(w for d in disks for w in ("addDisk", d)))
        for name, copies in VOLUMES.items():
            self.ctl("template", name, "create", "replication", str(copies), "placeAll", "all")
            self.ctl("volume", name, "create", "size", f"{VOLUME_MIB}M", "template", name)
            self.ctl("attach", "volume", name, "client", str(self.attached[name]))

    def uri(self, volume):
        return f"nbd://{self.nbd_addresses[self.attached[volume]]}/{volume}"


@contextlib.contextmanager
def running(cluster):
    """Started, with its volumes; afterwards all its processes have ended."""
    try:
        cluster.create()
        cluster.start()
        cluster.make_volumes()
        cluster.wait_healthy()
        yield cluster
    finally:
        cluster.kill_all()


@contextlib.contextmanager
def loads(cluster, dice, make_load):
    """A load on each volume: one like a busy guest, one like a guest at rest."""
    with contextlib.ExitStack() as stack:
        made = [make_load(volume, cluster.uri(volume), dice.random(), per_second)
                for volume, per_second in zip(VOLUMES, dice.sample((20, 150), 2), strict=True)]
        yield [stack.enter_context(load) for load in made]
