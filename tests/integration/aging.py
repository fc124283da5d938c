"""A cluster with a history, for feature tests: some faults show only after a restart or a rebuild.

The steps are those of lib/sim/aging.h. They leave names, ids, settings and the contents of volumes
as they were, so a test needs no change to run on an aged cluster.
"""
import nbd

from tests.integration.fixture import MIB, RunningCluster

SCRATCH = "aging"
CHUNKS, CHUNK_BYTES, PIECE_BYTES = 16, 32 * MIB, 64 << 10


class Aging:
    def __init__(self, cluster, template):
        self.cluster, self.template = cluster, template
        self.fill = 0

    def wait(self, what, condition):
        self.cluster.wait(f"aging: {what}", condition, timeout_s=120, poll_s=0.05)

    def settle(self):
        self.wait("the cluster is healthy", lambda: self.cluster.status()["healthy"])

    def rewrite(self):
        """Verifies what the scratch volume was last given, and overwrites it."""
        handle = nbd.NBD()
        handle.connect_uri(self.cluster.nbd_uri(SCRATCH))
        for offset in range(0, CHUNKS * CHUNK_BYTES, CHUNK_BYTES):
            if handle.pread(PIECE_BYTES, offset) != bytes([self.fill]) * PIECE_BYTES:
                raise AssertionError(f"aging: write {self.fill} at {offset} was lost")
            handle.pwrite(bytes([self.fill + 1]) * PIECE_BYTES, offset)
        handle.shutdown()
        self.fill += 1

    def write_data(self):
        self.cluster.ctl(f"volume {SCRATCH} create size {CHUNKS * CHUNK_BYTES} "
                         f"template {self.template}")
        self.cluster.ctl(f"attach volume {SCRATCH} client {self.cluster.client_id}")
        self.rewrite()
        self.cluster.ctl(f"volume {SCRATCH} snapshot {SCRATCH}-old")
        self.rewrite()

    def change_template(self):
        copies = self.cluster.ctl_json("volume", SCRATCH, "info")["replication"]
        for wanted in (copies - 1, copies):
            self.cluster.ctl(f"template {self.template} update replication {wanted} propagate yes")
            self.wait(f"there are {wanted} copies",
                      lambda: not self.cluster.ctl_json("relocator", "status")["volumesToRelocate"])
        self.settle()

    def restart_nodes(self):
        """One at a time. The last comes back with an empty drive in place of its first disk."""
        for number, node in self.cluster.nodes.items():
            node.stop()
            self.rewrite()
            if number == max(self.cluster.nodes):
                path, disk = self.cluster.disks_of(number)[0]
                self.cluster.ctl("disk", "init", path, "id", str(disk), "cluster",
                                 self.cluster.cluster_file, "sparse", "force", "yes")
            node.start()
            self.settle()

    def restart(self, role):
        for process in self.cluster.processes():
            if process.role == role:
                process.stop()
                process.start()
                self.settle()

    def await_attachments(self):
        def exports_volume():
            try:
                nbd.NBD().connect_uri(self.cluster.nbd_uri(SCRATCH))
            except nbd.Error:
                return False
            return True
        self.wait("all volumes are attached again", lambda: exports_volume() and all(
            one["ready"] for one in self.cluster.ctl_json("attach", "list")))

    def reclaim_space(self):
        self.cluster.ctl(f"snapshot {SCRATCH}-old delete {SCRATCH}-old")
        self.rewrite()
        self.cluster.ctl(f"detach volume {SCRATCH} all force yes")
        self.cluster.ctl(f"volume {SCRATCH} delete {SCRATCH}")
        self.wait("the space is reclaimed", lambda: all(
            disk["storedSize"] == 0 for disk in self.cluster.ctl_json("disk", "list").values()))
        self.wait("the volume and its snapshot are gone", lambda: not any(
            SCRATCH in self.cluster.ctl(kind, "list") for kind in ("volume", "snapshot")))


def age(cluster, template):
    """Needs a cluster whose volumes are still empty and have at least two copies."""
    aging = Aging(cluster, template)
    aging.write_data()
    aging.change_template()
    aging.restart_nodes()
    aging.restart("metadata")
    aging.restart("client")
    aging.await_attachments()
    aging.reclaim_space()
    aging.settle()


class AgedCluster(RunningCluster):
    def prepare(self):
        super().prepare()
        age(self.cluster, "t")
