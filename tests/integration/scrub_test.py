"""Damage in the files of disks is found and healed while their nodes run."""
import unittest

from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tests.integration.offline import (
    FIRST_COPY_LINEAGE,
    READ_PATTERNS,
    DiskFile,
    damage_blocks,
    qemu_io,
    storpool_disk,
    write_patterns,
)

DISKS = (101, 201, 301)


def file_of(cluster, disk):
    return DiskFile(cluster.nodes[disk // 100].disks[0])


def scrub(cluster, disk):
    cluster.ctl("disk", str(disk), "scrub", "start")
    cluster.wait("the scrub has ended",
                 lambda: not cluster.ctl_json("disk", str(disk), "scrub")["scrubbing"])
    said = cluster.ctl_json("disk", str(disk), "scrub")
    return said["scrubFound"], said["scrubHealed"]


def entries_of(file):
    return {(r["chunk"], r["first"] + i, r["version"]) for batch in file.batches
            for r in batch["records"] if r["kind"] == "entry" and r["lineage"] < FIRST_COPY_LINEAGE
            for i in range(r["blocks"])}


class ScrubTest(unittest.TestCase):
    def test_each_kind_of_damage_on_two_copies_is_healed_and_counted(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            write_patterns(cluster, VOLUME)
            # It ends with a checkpoint: so there is an index on the disk.
            self.assertEqual([scrub(cluster, disk) for disk in DISKS], [(0, 0)] * 3)
            whole = entries_of(file_of(cluster, 301))
            for disk in DISKS[:2]:
                file = file_of(cluster, disk)
                planted = (damage_blocks(file) + file.record(50 * MIB) + file.page() +
                           file.checkpoint() + file.superblock())
                self.assertEqual(len(planted), 9)
            self.assertEqual([scrub(cluster, disk) for disk in DISKS], [(9, 9), (9, 9), (0, 0)])
            self.assertIn("9 errors found, 9 healed", cluster.ctl("disk", "list"))
            self.assertTrue(cluster.status()["healthy"])
            self.assertEqual([scrub(cluster, disk) for disk in DISKS], [(0, 0)] * 3)
            for disk in DISKS:
                said = cluster.ctl_json("disk", str(disk), "scrub")
                self.assertEqual(said["chunksNotCompared"], 0)
                self.assertEqual(entries_of(file_of(cluster, disk)), whole)
            qemu_io(cluster, VOLUME, *READ_PATTERNS)
            cluster.stop()
            storpool_disk("verify", *(node.disks[0] for node in cluster.nodes.values()))

    def test_what_no_mirror_has_is_named_until_it_is_written_over(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            write_patterns(cluster, VOLUME)
            for disk in DISKS:
                file_of(cluster, disk).payload(41 * MIB)
            self.assertEqual(scrub(cluster, 101), (1, 0))
            self.assertIn(f"at offset {41 * MIB} of volume {VOLUME} are damaged on disk 101",
                          cluster.status()["reasons"][0])
            qemu_io(cluster, VOLUME, "write -P 41 41M 4k")
            cluster.wait_healthy(timeout_s=30)
            self.assertEqual([scrub(cluster, disk) for disk in DISKS], [(0, 0)] * 3)
            qemu_io(cluster, VOLUME, *READ_PATTERNS)


if __name__ == "__main__":
    unittest.main()
