"""The layouts of the stored clusters that have the features of level 5, for maker and reader.

Hosts and pods store their addresses and resolved paths. So they use the default ports in a network
namespace, and their directory is mounted on ROOT in a mount namespace."""
import ctypes
import os
import unittest
from pathlib import Path

from tests.kubernetes.local_pods import Api, Pod
from tools.cluster import Cluster, Process
from tools.local_hosts import LocalHost

ROOT = "/var/local"
PORT, NBD_PORT = 7480, 10809
CLONE_NEWNS, MS_BIND, MS_REC, MS_PRIVATE, MNT_DETACH = 0x20000, 0x1000, 0x4000, 0x40000, 2
# What the chart renders for its default test values, and for those of the stored pods.
TEST_NODES = r"node1 drives=512M\nnode2 drives=512M\nnode3 drives=512M\n"
STORED_NODES = r"node1 drives=512M,512M site=east\nnode2 drives=512M site=west\nnode3 witness\n"


def mount_on_root(folder):
    """For this thread and the processes that it starts, until the next call."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNS) != 0:
        raise unittest.SkipTest(f"no mount namespace ({os.strerror(ctypes.get_errno())}); "
                                "run the test as root, or allow user namespaces")

    def mount(source, target, flags):
        if libc.mount(source.encode(), target.encode(), None, ctypes.c_ulong(flags), None) != 0:
            raise OSError(ctypes.get_errno(), "cannot mount", target)

    mount("", "/", MS_REC | MS_PRIVATE)
    libc.umount2(ROOT.encode(), MNT_DETACH)  # that of an earlier call, if any
    mount(folder, ROOT, MS_BIND)


class ProjectsCluster(Cluster):
    """A manual setup with two restricted hosts: "worker" runs, and "revoked" does not."""

    def __init__(self, folder, programs, **more):
        super().__init__(folder, programs, **more)
        self.worker_address = f"127.0.0.1:{self._port()}"
        self.worker = self.restricted_client("worker", self.worker_address)

    def host_file(self, name):
        return os.path.join(self.folder, name, "cluster")

    def restricted_client(self, name, nbd_address=""):
        return Process("client", name, [
            self.programs["storpool_client"], f"--cluster={self.host_file(name)}",
            f"--metadata={self.metadata_address}", f"--nbd={nbd_address}"],
            os.path.join(self.folder, name, "storpool_client.log"))

    def start(self):
        if os.path.exists(self.host_file("worker")):
            self.worker.start()
        super().start()

    def processes(self):
        return super().processes() + [self.worker] * (self.worker.popen is not None)


class ClusterAtRoot(Cluster):
    """Volumes are attached to the restricted host `worker_name`."""

    worker_name = ""

    def __init__(self, programs, metadata_ips, member):
        super().__init__(ROOT, programs)
        self.metadata_address = ",".join(f"{ip}:{PORT}" for ip in metadata_ips)
        self.cluster_file = f"{member}/cluster"

    def ctl(self, *words, **more):
        return super().ctl(f"--cluster={self.cluster_file}", *words, **more)

    def wait_ready(self):
        def is_ready():
            hosts = {host["name"]: host for host in self.ctl_json("host", "list")}
            if self.worker_name not in hosts or any(h["status"] != "up" for h in hosts.values()):
                return False
            [self.client_id] = hosts[self.worker_name]["clients"]
            return self.status()["healthy"]
        self.wait("all hosts are up, and the cluster is healthy", is_ready, timeout_s=120)


class SitesCluster(ClusterAtRoot):
    """Two hosts in the site east, one in west, a witness, and a restricted host in west."""

    worker_name = "host5"

    def __init__(self, folder, programs):
        mount_on_root(folder)
        self.hosts = [LocalHost(ROOT, programs, number, PORT) for number in range(1, 6)]
        self.east, (self.west, self.witness, self.worker_host) = self.hosts[:2], self.hosts[2:]
        super().__init__(programs, [host.ip for host in self.hosts[:4]], self.west.directory)
        self.nbd_address = f"{self.worker_host.ip}:{NBD_PORT}"

    def create(self):
        """Also starts the hosts."""
        def with_disk(host, site):
            return "site", site, "disks", host.directory + ".disk", "size", "384M", *host.words

        first, second = self.east
        token = first.start("create", *with_disk(first, "east"))["token"]
        second.start("join", token, *with_disk(second, "east"))
        self.west.start("join", token, *with_disk(self.west, "west"))
        self.witness.start("join", token, "witness", *self.witness.words)
        self.ctl("access", "encrypt", "on")
        token = self.ctl_json("cluster", "token", "restricted")["token"]
        self.worker_host.start("join", token, "site", "west", *self.worker_host.words)
        self.wait_ready()

    def start(self):
        for host in self.hosts:
            host.begin("run", "directory", host.directory)
        self.wait_ready()

    def kill_all(self):
        for host in self.hosts:
            host.kill()


class PodsCluster(ClusterAtRoot):
    """The chart's pods for STORED_NODES, and the client pod of node1."""

    worker_name = "node1-client"

    def __init__(self, folder, programs):
        mount_on_root(folder)
        self.api = Api(Path(ROOT))
        self.pods = [Pod(self.api, role, number, programs) for role, number in (
            ("storage", 1), ("storage", 2), ("storage", 3), ("client", 1))]
        for pod in self.pods:
            pod.edits = {TEST_NODES: STORED_NODES}
        super().__init__(programs, [pod.ip for pod in self.pods[:3]], self.pods[0].directory)
        self.nbd_address = f"{self.pods[3].ip}:{NBD_PORT}"

    def message_of_a_blank_node(self):
        """Runs the pod of values that name only a new node, until it reports a problem."""
        pod = Pod(self.api, "storage", 9, self.programs)
        pod.edits = {TEST_NODES: "node9 drives=512M"}
        pod.start()
        try:
            self.wait("it has ended or is ready",
                      lambda: pod.has_ended() or pod.read("state") == "ready")
        finally:
            pod.kill()
        return pod.read("message")

    def secrets(self):
        """{name: {key: value in base64}}"""
        return {name: secret["data"] for name, secret in self.api.secrets.items()}

    def add_secrets(self, secrets):
        for name, data in secrets.items():
            self.api.answer("POST", "/secrets",
                            {"metadata": {"name": name, "resourceVersion": ""}, "data": data})

    def start(self):
        for pod in self.pods:
            pod.start()
        self.wait("the pods are ready", timeout_s=120,
                  condition=lambda: all(pod.read("state") == "ready" for pod in self.pods))
        self.wait_ready()

    def kill_all(self):
        for pod in self.pods:
            pod.kill()
        self.api.shutdown()
        self.api.server_close()
