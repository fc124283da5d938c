"""Damage in the files of disks is found and healed while their nodes run."""
import mmap
import os
import subprocess
import unittest

from tests.integration.fixture import MIB, VOLUME, RunningCluster

DISKS = (101, 201, 301)


def qemu_io(cluster, *commands):
    words = [word for command in commands for word in ("-c", command)]
    subprocess.run(["qemu-io", "-f", "raw", *words, cluster.nbd_uri(VOLUME)], check=True,
                   stdout=subprocess.DEVNULL)


def damage(cluster, disk, pattern):
    with open(cluster.nodes[disk // 100].disks[0], "r+b") as file:
        with mmap.mmap(file.fileno(), 128 * MIB) as begin:
            at = begin.find(bytes([pattern]) * 4096)
        os.pwrite(file.fileno(), b"rot", at + 2048)
        os.fsync(file.fileno())


def scrub(cluster, disk):
    cluster.ctl("disk", str(disk), "scrub", "start")
    cluster.wait("the scrub has ended",
                 lambda: not cluster.ctl_json("disk", str(disk), "scrub")["scrubbing"])
    said = cluster.ctl_json("disk", str(disk), "scrub")
    return said["scrubFound"], said["scrubHealed"]


class ScrubTest(unittest.TestCase):
    def test_what_one_mirror_has_is_healed_and_what_none_has_is_named(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            qemu_io(cluster, "write -P 1 0 8M", "write -P 0xa1 40M 4k", "write -P 0xa2 41M 4k")
            for disk in DISKS[:2]:
                damage(cluster, disk, 0xa1)
            self.assertEqual([scrub(cluster, disk) for disk in DISKS], [(1, 1), (1, 1), (0, 0)])
            self.assertIn("1 errors found, 1 healed", cluster.ctl("disk", "list"))
            self.assertTrue(cluster.status()["healthy"])

            for disk in DISKS:
                damage(cluster, disk, 0xa2)
            self.assertEqual(scrub(cluster, 101), (1, 0))
            self.assertIn(f"at offset {41 * MIB} of volume {VOLUME} are damaged on disk 101",
                          cluster.status()["reasons"][0])
            qemu_io(cluster, "write -P 3 41M 4k")
            cluster.wait_healthy(timeout_s=30)
            self.assertEqual([scrub(cluster, disk) for disk in DISKS], [(0, 0)] * 3)
            qemu_io(cluster, "read -P 1 0 8M", "read -P 0xa1 40M 4k", "read -P 3 41M 4k")


if __name__ == "__main__":
    unittest.main()
