"""Disks with flash journals, and an attached volume that moves to a template of such disks."""
import os
import shutil
import unittest

from tests.integration.aging import AgedCluster
from tests.integration.fixture import MIB, VOLUME, RunningCluster, only_if_long, wait_for_writes
from tests.integration.load import Load
from tests.integration.offline import qemu_io, storpool_disk
from tools.cluster import CommandFailed


def add_hard_disk(cluster, node, size="256M"):
    """The journals of all nodes are ranges of one file."""
    disk, flash = node * 100 + 9, os.path.join(cluster.folder, "flash")
    with open(flash, "ab") as file:
        file.truncate(256 * MIB)
    path = os.path.join(cluster.folder, f"disk{disk}")
    cluster.ctl(f"disk init {path} id {disk} size {size} sparse cluster {cluster.cluster_file} "
                f"journal {flash}@{64 * node}M+64M")
    cluster.ctl(f"disk add {path} server {node}")
    process = cluster.nodes[node]
    process.set_flags(disks=",".join([*process.disks, path]))
    return disk


def disk_of(cluster, number):
    return cluster.ctl_json("disk", "list")[str(number)]


class HybridTest(unittest.TestCase):
    @only_if_long
    def test_an_attached_volume_moves_to_a_hybrid_template_while_a_node_is_killed(self):
        with AgedCluster(size_mib=512) as cluster:
            hard = [add_hard_disk(cluster, node) for node in (1, 2)]
            cluster.ctl(f"placementGroup hdd create addDisk {hard[0]} addDisk {hard[1]}")
            cluster.ctl("placementGroup ssd create addDisk 301")
            cluster.ctl("template hybrid create replication 3 placeAll hdd placeTail ssd")
            cluster.wait_healthy()
            self.assertTrue(disk_of(cluster, hard[0])["journaled"])

            qemu_io(cluster, VOLUME, "write -P 5 256M 256M")
            with self.assertRaisesRegex(CommandFailed, "its destination has .* available"):
                cluster.ctl(f"volume {VOLUME} update template hybrid")
            qemu_io(cluster, VOLUME, "discard 320M 192M")
            cluster.wait("the trim has freed its space",
                         lambda: disk_of(cluster, 101)["storedSize"] <= 64 * MIB)

            with Load(cluster, self, stride=128 << 10) as load:
                cluster.ctl(f"volume {VOLUME} update template hybrid")
                self.assertIn("fill", cluster.ctl("task", "list"))
                print(f"longest pause {load.writer.longest_gap_s:.2f} s", flush=True)
                load.kill_and_bring_back(2)
                cluster.wait("the source is freed",
                             lambda: disk_of(cluster, 101)["storedSize"] == 0, 120)
                wait_for_writes(cluster, load.writer)
                self.assertEqual(load.writer.reconnects, 0)
            self.assertEqual(cluster.ctl_json("volume", VOLUME, "info")["templateName"], "hybrid")
            qemu_io(cluster, VOLUME, "read -P 5 256M 64M", "read -P 0 320M 1M")

    def test_a_journal_is_added_renamed_replaced_and_removed(self):
        with RunningCluster(size_mib=64, disk_size="256M", replication=1, nodes=1) as cluster:
            path = cluster.nodes[1].disks[0]
            first, renamed, second = (os.path.join(cluster.folder, name) for name in "abc")
            patterns = []

            def return_disk_and_write():
                cluster.ctl(f"disk add {path} server 1")
                cluster.wait_healthy()
                patterns.append(f"-P {len(patterns) + 1} {len(patterns) * 5}M 5M")
                qemu_io(cluster, VOLUME, f"write {patterns[-1]}", *(f"read {p}" for p in patterns))

            def release_disk():
                cluster.ctl("disk 101 remove force yes")

            with self.assertRaisesRegex(CommandFailed, "is in use"):
                cluster.ctl(f"disk journal set {path} {first} size 32M sparse")
            release_disk()
            with self.assertRaisesRegex(CommandFailed, "needs at least 25 MiB"):
                cluster.ctl(f"disk journal set {path} {first} size 16M sparse")
            cluster.ctl(f"disk journal set {path} {first} size 32M sparse")
            return_disk_and_write()
            self.assertIn(first, cluster.ctl("disk 101 info"))

            release_disk()
            self.assertEqual(storpool_disk("info", path)[0]["journal"], first)
            storpool_disk("verify", path)
            os.rename(first, renamed)
            with self.assertRaisesRegex(CommandFailed, "is missing.*disk journal set"):
                cluster.ctl(f"disk add {path} server 1")
            cluster.ctl(f"disk journal set {path} {renamed}")
            return_disk_and_write()

            release_disk()
            cluster.ctl(f"disk journal set {path} {second} size 64M sparse")
            os.remove(renamed)
            return_disk_and_write()

            release_disk()
            cluster.ctl(f"disk journal remove {path}")
            os.remove(second)
            return_disk_and_write()
            self.assertFalse(disk_of(cluster, 101)["journaled"])

    def test_a_disk_whose_journal_is_late_says_so_returns_and_can_be_released(self):
        with RunningCluster(size_mib=64, disk_size="256M", replication=1, nodes=1) as cluster:
            node, disk = cluster.nodes[1], add_hard_disk(cluster, 1)
            path, flash = (os.path.join(cluster.folder, name) for name in (f"disk{disk}", "flash"))

            def restart_without_journal(**flags):
                os.rename(flash, flash + ".away")
                node.stop()
                node.set_flags(**flags)
                node.start()
                cluster.wait("the journal is named",
                             lambda: "its journal" in disk_of(cluster, disk).get("reason", ""))

            def wait_until_up():
                cluster.wait("it is up", lambda: disk_of(cluster, disk)["generationLeft"] == -1)

            # Metadata alone knows the path.
            restart_without_journal(disks=node.disks[0])
            os.rename(flash + ".away", flash)
            wait_until_up()

            restart_without_journal(disks=f"{node.disks[0]},{path}", reactors=2)
            cluster.ctl(f"disk {disk} remove")
            cluster.ctl(f"disk journal set {path} {flash}.away@64M+64M")
            cluster.ctl(f"disk add {path} server 1")
            wait_until_up()

    def test_a_new_disk_that_does_not_open_is_named_and_can_be_released(self):
        with RunningCluster(size_mib=64, disk_size="256M", replication=1, nodes=1) as cluster:
            node = cluster.nodes[1]
            path, flash = (os.path.join(cluster.folder, name) for name in ("new", "journal"))
            cluster.ctl(f"disk init {path} id 109 size 256M cluster {cluster.cluster_file}"
                        f" journal {flash} journalSize 64M")
            os.rename(flash, flash + ".away")
            node.stop()
            node.set_flags(disks=f"{node.disks[0]},{path}")
            node.start()
            cluster.wait("a finding names it", lambda: "disk 109 remove" in cluster.ctl("explain"))
            cluster.ctl("disk 109 remove")
            cluster.ctl(f"disk journal set {path} {flash}.away")
            cluster.ctl(f"disk add {path} server 1")

            # As after an interrupted change: a journal that the disk no longer has.
            shutil.copy(flash + ".away", flash)
            self.assertIn("overwrote", cluster.ctl(f"disk erase {flash}"))

    @only_if_long
    def test_a_move_is_cancelled_under_load(self):
        with AgedCluster(size_mib=256) as cluster:
            hard = [add_hard_disk(cluster, node) for node in (1, 2)]
            cluster.ctl(f"placementGroup hdd create addDisk {hard[0]} addDisk {hard[1]}")
            cluster.ctl("template slow create replication 2 placeAll hdd")
            cluster.wait_healthy()
            before = cluster.ctl_json("volume", VOLUME, "info")["templateName"]
            qemu_io(cluster, VOLUME, "write -P 5 192M 64M")
            cluster.ctl("mgmtConfig backgroundLimit 1M")
            with Load(cluster, self, stride=64 << 10) as load:
                cluster.ctl(f"volume {VOLUME} update template slow")
                wait_for_writes(cluster, load.writer)
                self.assertIn("is cancelled", cluster.ctl(f"volume {VOLUME} cancelMove"))
                cluster.ctl("mgmtConfig backgroundLimit -")
                cluster.wait("the destination is freed",
                             lambda: disk_of(cluster, hard[0])["storedSize"] == 0, 120)
                self.assertEqual(load.writer.reconnects, 0)
            self.assertEqual(cluster.ctl_json("volume", VOLUME, "info")["templateName"], before)
            qemu_io(cluster, VOLUME, "read -P 5 192M 64M")


if __name__ == "__main__":
    unittest.main()
