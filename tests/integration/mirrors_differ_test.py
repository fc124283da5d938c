"""A block changes on one mirror together with its checksums, as after a memory error."""
import contextlib
import itertools
import os
import pathlib
import shlex
import struct
import subprocess
import unittest

from tests.docs import manual
from tests.integration.fixture import VOLUME, RunningCluster
from tests.integration.offline import BLOCK, PAGE, DiskFile, qemu_io, storpool_disk
from tests.monitoring.newcomer import Newcomer

RIGHT = bytes([7]) * BLOCK
WRONG = bytes([6]) + RIGHT[1:]


def crc_change(delta):
    """What XORing `delta` into some data does to its CRC-32C."""
    crc = 0
    for byte in delta:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack("<I", crc)


def corrupt_disk_101(cluster):
    """The only block of the volume has its checksum near the end of an index page, among
    those of the metadata copy."""
    qemu_io(cluster, VOLUME, "write -P 7 0 4k")
    # The tail is sure to know that the write is committed; the others once a new epoch has begun.
    restart_node(cluster, 1, lambda: None)

    def corrupt():
        file = DiskFile(cluster.nodes[1].disks[0])
        tables = [r for b in file.batches for r in b["records"] if r["kind"] == "table"]
        file.rot(file.place(0))
        change = crc_change(b"\1" + bytes(BLOCK - 1))

        def toggle(table, behind):
            body = bytes(PAGE - 8 - behind) + change + bytes(behind)
            delta = crc_change(body) + body
            for at in (table["payload"] + PAGE, table["payload"] + 2 * PAGE):  # and its parity
                old = file.read(at, PAGE)
                file.write(at, bytes(a ^ b for a, b in zip(old, delta, strict=True)))

        for behind, table in itertools.product(range(0, 256, 4), tables):
            toggle(table, behind)
            with contextlib.suppress(AssertionError):
                return storpool_disk("verify", file.path)
            toggle(table, behind)
        raise AssertionError("no checksum in the index is that of the block")

    restart_node(cluster, 1, corrupt)
    cluster.ctl("disk", "201", "scrub", "start")


def restart_node(cluster, number, while_stopped):
    cluster.nodes[number].stop()
    while_stopped()
    cluster.nodes[number].start()
    cluster.wait_services()
    cluster.wait("the volume has all its copies", lambda: all(
        volume["status"] == "up" for volume in cluster.ctl_json("volume", "status")))


def run_step(cluster, step, disk=101):
    block = manual.blocks("docs/operations/disaster-recovery.md", "Mirrors that differ")[step]
    volume_id = cluster.ctl_json("volume", "list")[0]["id"]
    for documented in block.splitlines():
        line = documented
        for placeholder, value in (("/srv", cluster.folder), ("disk101", f"disk{disk}"),
                                   ("VOLUME_ID", str(volume_id)), ("db1", VOLUME)):
            line = line.replace(placeholder, value)
        program, *words = shlex.split(line, comments=True)
        if program == "storpoolctl":
            cluster.ctl(*words)
        else:
            subprocess.run([os.path.join("cli/disk", program), *words], check=True)


def first_block(cluster, name):
    path = pathlib.Path(cluster.folder, name)
    data = path.read_bytes()[:BLOCK]
    path.unlink()
    return data


class MirrorsDifferTest(unittest.TestCase):
    def assert_repaired(self, cluster, alarm):
        cluster.wait("the alarm", lambda: alarm in str(cluster.status()["alarms"]))
        cluster.wait_healthy()
        cluster.nodes[1].stop()
        run_step(cluster, 0)
        self.assertEqual(first_block(cluster, "disk101.raw"), RIGHT)
        run_step(cluster, 2)
        self.assertEqual(first_block(cluster, "block-0"), WRONG)

    def test_two_mirrors_outvote_the_third(self):
        with RunningCluster(size_mib=8, disk_size="256M") as cluster:
            corrupt_disk_101(cluster)
            self.assert_repaired(cluster, "disk 101 was outvoted")

    def test_the_operator_chooses_between_two(self):
        with RunningCluster(size_mib=8, disk_size="256M", replication=2, nodes=2) as cluster:
            corrupt_disk_101(cluster)
            cluster.wait("the finding", lambda: " differ " in str(cluster.status()["reasons"]))
            restart_node(cluster, 1, lambda: run_step(cluster, 0, 101))
            restart_node(cluster, 2, lambda: run_step(cluster, 0, 201))
            self.assertEqual(first_block(cluster, "disk101.raw"), WRONG)
            self.assertEqual(first_block(cluster, "disk201.raw"), RIGHT)
            run_step(cluster, 1)
            self.assert_repaired(cluster, "disk 101 was repaired")

    def test_the_remedy_of_the_finding(self):
        with RunningCluster(size_mib=8, disk_size="256M", replication=2, nodes=2) as cluster:
            corrupt_disk_101(cluster)
            Newcomer(cluster).apply("mirrors-differ", "repair", WRONG_DISK="101", RIGHT_DISK="201")
            self.assert_repaired(cluster, "disk 101 was repaired")


if __name__ == "__main__":
    unittest.main()
