"""The space that a template calls available can be written, and no more."""

import errno
import unittest

import nbd

from tests.integration.fixture import VOLUME, RunningCluster, only_if_long, programs, restart
from tests.monitoring.newcomer import Newcomer, findings_of
from tools.cluster import Cluster

MIB = 1 << 20
CHUNK = 32 * MIB
CHUNKS = 1024  # a multiple of every table's length
PIECE = 64 << 10


class UnequalCluster(Cluster):
    """`layout` has the disk size and the fault set of each node."""

    def disks_of(self, node):
        self.disk_size = self.layout[node - 1][0]
        return super().disks_of(node)

    def _process(self, role, number, command, disks=()):
        process = super()._process(role, number, command, disks)
        if role == "node":
            process.set_flags(fault_set=self.layout[number - 1][1])
        return process


class Layout(RunningCluster):
    def __init__(self, *layout):
        super().__init__(size_mib=CHUNKS * CHUNK // MIB, nodes=len(layout))
        self.layout = layout

    def new_cluster(self):
        cluster = UnequalCluster(self.folder, programs(), nodes=self.nodes, sparse=True)
        cluster.layout = self.layout
        return cluster


def available(cluster):
    return cluster.ctl_json("template", "status")[0]["stored"]["free"]


def fill(cluster):
    """Writes to all chunks in turn, as the many chunks of full-size disks would spread it."""
    volume = nbd.NBD()
    volume.connect_uri(cluster.nbd_uri(VOLUME))
    for piece in range(CHUNKS * CHUNK // PIECE):
        try:
            volume.pwrite(b"x" * PIECE, piece % CHUNKS * CHUNK + piece // CHUNKS * PIECE)
        except nbd.Error as error:
            if error.errnum != errno.ENOSPC:
                raise
            volume.shutdown()
            return piece * PIECE
    raise AssertionError("the disks never filled up")


class CapacityTest(unittest.TestCase):
    def assert_available_fits(self, cluster):
        cluster.ctl("relocator", "status", "--watch")
        cluster.wait("all disks have reported", lambda: all(
            disk["freeSize"] for disk in cluster.ctl_json("disk", "list").values()))
        stated = available(cluster)
        written = fill(cluster)
        print(f"stated {stated // MIB} MiB, written {written // MIB} MiB")
        self.assertAlmostEqual(written, stated, delta=stated * 0.05)
        cluster.wait("nothing is available", lambda: available(cluster) < stated * 0.05)

    def test_templates_on_the_same_disks_store_their_own_data_also_after_a_restart(self):
        def stored():
            return {one["name"]: one["storedSize"] for one in cluster.ctl_json("template status")}

        with RunningCluster(size_mib=64) as cluster:
            group = cluster.ctl_json("template", "list")[0]["placeAll"]
            cluster.ctl("template empty create replication 1 placeAll", group)
            volume = nbd.NBD()
            volume.connect_uri(cluster.nbd_uri(VOLUME))
            volume.pwrite(b"x" * (3 * MIB), 0)
            cluster.wait("the data is counted", lambda: stored() == {"t": 3 * MIB, "empty": 0})
            for node in cluster.nodes.values():
                restart(cluster, node)
            volume.trim(MIB, 0)
            cluster.wait("the trim is counted", lambda: stored() == {"t": 2 * MIB, "empty": 0})

    def test_mapping_a_thin_volume_finds_its_data_in_few_requests(self):
        def add_extents(_context, offset, entries, _error):
            for length, flags in zip(entries[::2], entries[1::2], strict=True):
                extents.append((offset, length, flags))
                offset += length

        size = 64 << 30
        with RunningCluster(size_mib=size // MIB) as cluster:
            volume = nbd.NBD()
            volume.add_meta_context(nbd.CONTEXT_BASE_ALLOCATION)
            volume.connect_uri(cluster.nbd_uri(VOLUME))
            written = [CHUNK - PIECE, 70 * CHUNK, 900 * CHUNK + 17 * MIB, size - PIECE]
            for offset in [*written, 300 * CHUNK]:
                volume.pwrite(b"x" * PIECE, offset)
            volume.trim(PIECE, 300 * CHUNK)
            restart(cluster, cluster.nodes[1])
            extents = [(0, 0, nbd.STATE_HOLE)]
            while (offset := sum(extents[-1][:2])) < size:
                volume.block_status(min(3 << 30, size - offset), offset, add_extents)
                self.assertLess(len(extents), 60)
            self.assertEqual([one for one in extents if not one[2] & nbd.STATE_HOLE],
                             [(offset, PIECE, 0) for offset in written])

    @only_if_long  # More layouts for the check of the next test.
    def test_unequal_disks(self):
        with Layout(("512M", ""), ("512M", ""), ("4G", "")) as cluster:
            self.assert_available_fits(cluster)

    @only_if_long
    def test_a_hybrid_with_a_small_tail(self):
        with Layout(("4G", ""), ("4G", ""), ("512M", "")) as cluster:
            cluster.ctl("placementGroup ssd create addDisk 301")
            cluster.ctl("placementGroup hdd create addDisk 101 addDisk 201")
            cluster.ctl("template t update replication 2 placeHead hdd placeAll hdd"
                        " placeTail ssd propagate")
            self.assert_available_fits(cluster)

    def test_three_unequal_racks(self):
        with Layout(("384M", "a"), ("384M", "a"), ("2G", "b"), ("4G", "c")) as cluster:
            self.assert_available_fits(cluster)
            self.assertIn(VOLUME, Newcomer(cluster).apply("rebuild-space", "what uses the space"))
            cluster.ctl("detach", "volume", VOLUME, "client", "1")
            cluster.ctl("volume", VOLUME, "delete", VOLUME)
            cluster.wait("all findings have ended", lambda: not findings_of(cluster), poll_s=0.5)

    def test_a_disk_in_no_group_is_named_and_not_counted(self):
        with RunningCluster(nodes=2, replication=1) as cluster:
            cluster.wait_healthy()
            cluster.ctl("placementGroup default rmDisk 201")
            cluster.ctl("relocator", "status", "--watch")
            # A report may count a block of the metadata copy while that is being written.
            cluster.wait("one disk is available", poll_s=0.2, timeout_s=10, condition=lambda: (
                available(cluster) == cluster.ctl_json("capacity")["usable"] // 2))
            Newcomer(cluster).apply("disk-unused", "add it", GROUP="default")
            cluster.wait("all findings have ended", lambda: not findings_of(cluster), poll_s=0.5)


if __name__ == "__main__":
    unittest.main()
