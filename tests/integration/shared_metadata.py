"""Several metadata daemons over an etcd of their own, all real processes on loopback."""
import json
import os
import signal
import socket
import time
import urllib.request

from tests.integration.fixture import RunningCluster, programs
from tools.cluster import Cluster, CommandFailed, Process, free_port

ETCD = "/usr/bin/etcd"


class SharedMetadata(Cluster):
    """A cluster whose metadata is shared by `daemons`, once share() was called: before that it is
    one with a log of its own. Nodes and clients have all addresses from the start."""

    daemons = 3

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.addresses = [self.metadata_address] + [
            f"127.0.0.1:{self._port()}" for _ in range(1, self.daemons)]
        self.http_addresses = [self.http_address] + ["none"] * (self.daemons - 1)
        self.etcd = []
        self.more_metadata = []

    def start(self):
        self.metadata_address = ",".join(self.addresses)
        super().start()

    def _process(self, role, number, command, disks=()):
        if role == "metadata":  # it listens at one of the addresses
            command = [f"--listen={self.addresses[number]}" if word.startswith("--listen=") else
                       word for word in command]
        return super()._process(role, number, command, disks)

    def _etcd_addresses(self):
        """Where its members are to listen for each other, and where for clients; clusters on
        several hosts have others."""
        return [[f"127.0.0.1:{self._port()}" for _ in range(self.daemons)] for _ in range(2)]

    def _etcd_process(self, member, command):
        return Process("etcd", member, command, os.path.join(self.folder, f"etcd{member}.log"))

    def start_etcd(self):
        peers, clients = ([f"http://{address}" for address in addresses]
                          for addresses in self._etcd_addresses())
        everybody = ",".join(f"m{i}={peer}" for i, peer in enumerate(peers))
        for i, (peer, client) in enumerate(zip(peers, clients, strict=True)):
            self.etcd.append(self._etcd_process(i, [
                ETCD, f"--name=m{i}", f"--data-dir={os.path.join(self.folder, f'etcd{i}')}",
                f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                f"--initial-cluster={everybody}", "--initial-cluster-state=new",
                "--heartbeat-interval=50", "--election-timeout=500", "--snapshot-count=2000"]))
            self.etcd[i].start()
        self.etcd_addresses = ",".join(client.removeprefix("http://") for client in clients)

    def folder_of(self, daemon):
        return os.path.join(self.folder, f"metadata{daemon or ''}")

    def share(self):
        """From one to three, as the guide has it, while volumes are in use. Returns for how long
        nothing could be changed."""
        self.start_etcd()
        self.wait("etcd answers", lambda: all(map(is_well, self.etcd_addresses.split(","))))
        self.metadata.stop()
        began = time.monotonic()
        self.ctl("metadata", "share", self.folder_of(0), "etcd", self.etcd_addresses)
        self.metadata.start()
        self.wait("metadata leads again", lambda: self.ctl("volume", "list"), poll_s=0.02)
        pause_s = time.monotonic() - began
        for number in range(1, self.daemons):
            self.join(number)
        return pause_s

    def join(self, number, *more):
        """A further daemon, by a ticket, starts and listens."""
        ticket = self.ctl_json("metadata", "add")["ticket"]
        self.ctl("metadata", "join", ticket, "folder", self.folder_of(number), *more)
        return self.start_further_daemon(number)

    def start_further_daemon(self, number):
        daemon = self._process("metadata", number, [
            self.programs["storpool_metadata"], f"--folder={self.folder_of(number)}",
            f"--listen={self.addresses[number]}", f"--http={self.http_addresses[number]}"])
        self.more_metadata.append(daemon)
        daemon.start()
        self.wait(f"metadata {number} listens", lambda: listens(self.addresses[number]),
                  poll_s=0.02)
        return daemon

    def all_metadata(self):
        return [self.metadata, *self.more_metadata]

    def processes(self):
        return super().processes() + self.more_metadata + self.etcd

    def wait_services(self):
        """The daemons of metadata that follow are no services that `service list` knows."""
        self.wait("all daemons are known to metadata", lambda: sum(
            s["up"] for s in self.ctl_json("service", "list")) >= 2 + len(self.nodes))

    def change(self, name):
        """One change that is answered as done, however often it has to be asked for."""
        while True:
            try:
                return self.ctl("placementGroup", name, "create")
            except CommandFailed as failed:
                if "exist" in str(failed):  # an earlier one was made, and its answer lost
                    return ""
                time.sleep(0.02)

    def leader(self):
        """The metadata daemon that leads, by what their logs say."""
        def led(daemon):
            with open(daemon.log, encoding="utf-8", errors="replace") as f:
                return [line for line in f if "leads in term" in line]
        terms = {daemon: int(led(daemon)[-1].rsplit(" ", 1)[1])
                 for daemon in self.all_metadata() if led(daemon)}
        return max(terms, key=terms.get)


def port_pair():
    """The first of two neighbouring ports of loopback that are free."""
    while True:
        port = free_port()
        with socket.socket() as s:
            try:
                s.bind(("127.0.0.1", port + 1))
                return port
            except OSError:
                continue


def listens(address):
    host, port = address.rsplit(":", 1)
    try:
        socket.create_connection((host, int(port)), timeout=5).close()
    except OSError:
        return False
    return True


def is_well(etcd_address):
    try:
        with urllib.request.urlopen(f"http://{etcd_address}/health", timeout=5) as answer:
            return json.load(answer)["health"] == "true"
    except OSError:
        return False


class SharedMetadataCluster(RunningCluster):
    def new_cluster(self):
        return SharedMetadata(self.folder, programs(), nodes=self.nodes,
                              disks_per_node=self.disks_per_node, disk_size=self.disk_size,
                              sparse=True)


def stand_still(process, still):
    process.popen.send_signal(signal.SIGSTOP if still else signal.SIGCONT)
