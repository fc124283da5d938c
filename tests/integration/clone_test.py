"""Snapshots, clones and limits on an aged cluster. A clone of a large volume has its parent's data
from the first read on, and its own after."""
import time
import unittest

import nbd

from tests.integration.aging import AgedCluster
from tests.integration.fixture import VOLUME, in_background, wait_for_writes
from tests.integration.stamps import StampWriter

BLOCK, SECTOR = 4096, 512
GIB = 1 << 30
PLACES = (0, 3 * GIB + BLOCK, 499 * GIB)


def filled(letter, length=BLOCK):
    return bytes([ord(letter)]) * length


class Device:
    """with Device(cluster, volume) as handle: attached, and open over NBD."""

    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def __enter__(self):
        self.cluster.ctl("attach", "volume", self.name, "client", str(self.cluster.client_id))
        self.handle = nbd.NBD()
        self.handle.connect_uri(self.cluster.nbd_uri(self.name))
        return self.handle

    def __exit__(self, kind, value, trace):
        self.handle.shutdown()
        self.cluster.ctl("detach", "volume", self.name, "client", str(self.cluster.client_id))


class CloneTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(AgedCluster(size_mib=64))

    def tearDown(self):
        for kind in ("volume", "snapshot"):
            for name in {one["name"] for one in self.cluster.ctl_json(kind, "list")} - {VOLUME}:
                if not name.startswith("*"):
                    self.cluster.ctl(kind, name, "delete", name)

    def test_no_snapshot_of_a_busy_volume_fails(self):
        writer = StampWriter(self.cluster.nbd_uri(VOLUME), blocks=1024, seed=1)
        running = in_background(writer.run)
        try:
            for number in range(5):
                wait_for_writes(self.cluster, writer)
                self.cluster.ctl("volume", VOLUME, "snapshot", f"busy{number}")
        finally:
            writer.stop = True
            running.result()
        self.assertEqual(writer.verify(), [])

    def test_a_limit_is_not_exceeded(self):
        iops, writes = 20, 50
        self.cluster.ctl(f"volume limited create size 1G template t iops {iops}")
        with Device(self.cluster, "limited") as limited:
            began = time.monotonic()
            for _ in range(writes):
                limited.pwrite(filled("a"), 0)
            # A busy machine only raises the allowance, which includes a burst.
            self.assertLessEqual(writes, iops * (time.monotonic() - began + 1.5))

    def first_requests(self, clone, place):
        """Each of them is the first one of its block."""
        self.assertEqual(clone.pread(BLOCK, place), filled("a"))
        clone.pwrite(filled("b", SECTOR), place + SECTOR)
        self.assertEqual(clone.pread(BLOCK, place), filled("a", SECTOR) + filled("b", SECTOR) +
                         filled("a", BLOCK - 2 * SECTOR))
        clone.trim(BLOCK, place + BLOCK)
        self.assertEqual(clone.pread(BLOCK, place + BLOCK), bytes(BLOCK))
        clone.pwrite(filled("c"), place + 2 * BLOCK)
        clone.zero(BLOCK, place + 3 * BLOCK)
        self.assertEqual(clone.pread(2 * BLOCK, place + 2 * BLOCK), filled("c") + bytes(BLOCK))
        self.assertEqual(clone.pread(BLOCK, place + 4 * BLOCK), filled("a"))

    def test_the_first_requests_to_a_clone(self):
        cluster = self.cluster
        cluster.ctl("volume", "image", "create", "size", "500G", "template", "t")
        with Device(cluster, "image") as image:
            for place in PLACES:
                image.pwrite(filled("a", 5 * BLOCK), place)
        cluster.ctl("volume", "image", "snapshot", "golden")
        cluster.ctl("volume", "copy", "create", "parent", "golden")
        with Device(cluster, "copy") as clone:
            self.assertEqual(clone.get_size(), 500 * GIB)
            for place in PLACES:
                self.first_requests(clone, place)
            self.assertEqual(clone.pread(BLOCK, GIB), bytes(BLOCK))
        with Device(cluster, "image") as image:
            for place in PLACES:
                self.assertEqual(image.pread(5 * BLOCK, place), filled("a", 5 * BLOCK))

    def test_space_names_what_a_rollback_keeps_until_it_is_merged(self):
        cluster = self.cluster

        def holders():
            return [(one["kind"], one["storedSize"] // BLOCK, one["freedSize"] // BLOCK)
                    for one in cluster.ctl_json("volume", "db", "space")]

        cluster.ctl("volume", "db", "create", "size", "1G", "template", "t")
        with Device(cluster, "db") as db:
            db.pwrite(filled("1", 100 * BLOCK), 0)
        for name in ("monday", "tuesday"):
            cluster.ctl("volume", "db", "snapshot", name)
        cluster.ctl("volume", "db", "revert", "monday")
        for name in ("tuesday", "monday"):
            cluster.ctl("snapshot", name, "delete", name)
        cluster.wait("only monday is kept",
                     lambda: holders() == [("deleted snapshot", 100, 0), ("volume", 0, 100)])
        self.assertIn("read by volume db", cluster.ctl("volume", "db", "space"))
        with Device(cluster, "db") as db:
            db.pwrite(filled("2", 50 * BLOCK), 0)
        cluster.wait("monday is merged", lambda: holders() == [("volume", 100, 100)])
        with Device(cluster, "db") as db:
            self.assertEqual(db.pread(2 * BLOCK, 49 * BLOCK), filled("2") + filled("1"))

    def test_a_clone_of_a_clone_outlives_its_parents(self):
        cluster = self.cluster
        cluster.ctl("volume", "one", "create", "size", "1G", "template", "t")
        with Device(cluster, "one") as one:
            one.pwrite(filled("1"), 0)
            one.pwrite(filled("1"), BLOCK)
        cluster.ctl("volume", "one", "snapshot", "s1")
        cluster.ctl("volume", "two", "create", "parent", "s1")
        with Device(cluster, "two") as two:
            two.pwrite(filled("2"), BLOCK)
        cluster.ctl("volume", "two", "snapshot", "s2")
        cluster.ctl("volume", "three", "create", "parent", "s2")
        for name in ("one", "two"):
            cluster.ctl("volume", name, "delete", name)
        for name in ("s1", "s2"):
            cluster.ctl("snapshot", name, "delete", name)
        with Device(cluster, "three") as three:
            three.pwrite(filled("3", SECTOR), 2 * BLOCK)
            expected = (filled("1") + filled("2") + filled("3", SECTOR) +
                        bytes(BLOCK - SECTOR))
            self.assertEqual(three.pread(3 * BLOCK, 0), expected)
            cluster.ctl("volume", "three", "rebase", "base")
            cluster.wait("three has no parent and nothing else is left", lambda: len(
                cluster.ctl_json("snapshot", "list")) == 0, timeout_s=120)
            self.assertEqual(three.pread(3 * BLOCK, 0), expected)


if __name__ == "__main__":
    unittest.main()
