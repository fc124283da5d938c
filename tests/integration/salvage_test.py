"""The documented procedure for a last copy that does not open."""
import hashlib
import os
import shlex
import subprocess
import unittest

from tests.docs import manual
from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tests.integration.offline import DiskFile, qemu_io, storpool_disk

PROCEDURE = ("docs/operations/disaster-recovery.md", "Salvage a damaged disk")


def digest_of(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha1").digest()


def batches_with(file, kind):
    return [(b, r) for b in file.batches for r in b["records"] if r["kind"] == kind]


class SalvageTest(unittest.TestCase):
    def salvage(self, cluster, source, target, code):
        """Returns the report, with the node running on the copy."""
        line = manual.blocks(*PROCEDURE)[0].replace("/dev/sdb", source).replace("/dev/sdf", target)
        before = digest_of(source)
        report = storpool_disk(*shlex.split(line)[1:], code=code)[0]
        self.assertEqual(digest_of(source), before)
        cluster.nodes[1].set_flags(disks=target)
        cluster.nodes[1].start()
        cluster.wait_services()
        return report

    def test_both_copies_of_the_checkpoint_are_lost(self):
        with RunningCluster(size_mib=64, disk_size="256M", replication=1, nodes=1) as cluster:
            qemu_io(cluster, VOLUME, "write -P 1 0 8M", "write -P 2 4M 1M", "write -z 1M 1M")
            cluster.nodes[1].stop()
            file = DiskFile(cluster.nodes[1].disks[0])
            for batch, _ in batches_with(file, "announced"):
                file.rot(batch["offset"] + 100)
            info = storpool_disk("info", file.path, code=1)[0]
            self.assertIn("storpool_disk salvage", info["error"])

            target = os.path.join(cluster.folder, "copy")
            self.assertIn("overlaps disk 101",
                          storpool_disk("salvage", file.path, file.path, code=1))
            with open(target, "wb") as used:
                used.write(b"data")
                used.truncate(300 * MIB)
            self.assertIn("has data", storpool_disk("salvage", file.path, target, code=1))
            os.truncate(target, 0)
            os.truncate(target, 300 * MIB)

            self.assertEqual(self.salvage(cluster, file.path, target, 0)["damagedCheckpoints"], 2)
            cluster.wait_healthy()
            qemu_io(cluster, VOLUME, "read -P 1 0 1M", "read -P 0 1M 1M", "read -P 2 4M 1M")

    def test_uncertain_ranges_are_reported_and_fail_until_they_are_overwritten(self):
        with RunningCluster(size_mib=64, disk_size="256M", replication=1, nodes=1) as cluster:
            qemu_io(cluster, VOLUME, "write -P 1 0 1M", "write -P 2 32M 1M", "discard 32M 64k")
            cluster.nodes[1].stop()
            file = DiskFile(cluster.nodes[1].disks[0])
            file.page(0)
            file.page(1)
            for batch, entry in batches_with(file, "entry"):
                if not entry["data"]:
                    file.rot(batch["offset"] + 100)

            report = self.salvage(cluster, file.path, os.path.join(cluster.folder, "copy"), 3)
            self.assertEqual([(r["offset"], r["size"]) for r in report["uncertain"]],
                             [(32 * MIB, MIB)])
            qemu_io(cluster, VOLUME, "read -P 1 0 1M", "read -P 0 33M 1M")
            with self.assertRaises(subprocess.CalledProcessError):
                qemu_io(cluster, VOLUME, "read 32M 4k")
            show = shlex.split(manual.blocks(*PROCEDURE)[1])[1:]
            cluster.wait("the range",
                         lambda: f"1024 KiB at offset {32 * MIB}" in cluster.ctl(*show))
            self.assertFalse(cluster.status()["healthy"])
            qemu_io(cluster, VOLUME, "write -P 3 32M 1M", "read -P 3 32M 1M")
            cluster.wait_healthy()


if __name__ == "__main__":
    unittest.main()
