"""The procedures of the disaster recovery page for chains that are down, run as printed."""
import os
import shlex
import subprocess
import unittest

from tests.docs import manual
from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tests.integration.offline import DiskFile, qemu_io
from tests.monitoring.newcomer import Newcomer

PAGE = "docs/operations/disaster-recovery.md"


def follow(cluster, block):
    """Returns what the commands print."""
    return "".join(cluster.ctl(*shlex.split(line, comments=True)[1:])
                   for line in block.splitlines())


def await_finding(cluster, kind):
    cluster.wait(f"explain shows {kind}",
                 lambda: kind in [finding["kind"] for finding in cluster.ctl_json("explain")])


def await_down(cluster):
    def all_reported():
        plan = cluster.ctl_json("recover")
        return plan["chains"] == 64 and "not reported" not in str(plan["obstacles"])
    cluster.wait_services()
    cluster.wait("all chains are down", all_reported)


def await_session(cluster):
    command = ["qemu-io", "-f", "raw", "-c", "read 0 4k", cluster.nbd_uri(VOLUME)]
    cluster.wait("the volume can be opened again", lambda: subprocess.run(
        command, capture_output=True, check=False).returncode == 0)


class RecoverTest(unittest.TestCase):
    def test_the_last_mirror_dies_and_returns_after_the_recovery(self):
        with RunningCluster(size_mib=64) as cluster:
            cluster.wait_healthy()
            for node in (1, 2, 3):
                qemu_io(cluster, VOLUME, f"write -P {node} 0 1M")
                cluster.wait("all chains are open", lambda: "chains-changing" not in str(
                    cluster.ctl_json("explain")))
                cluster.kill(cluster.nodes[node])
            for node in (1, 2):
                cluster.nodes[node].start()
            await_down(cluster)
            self.assertIn("storpoolctl recover", cluster.ctl("explain"))
            output = follow(cluster, manual.blocks(PAGE, "Continue from surviving mirrors")[0])
            self.assertRegex(output, rf"{VOLUME} .* writes since \d{{4}}-")
            await_session(cluster)
            qemu_io(cluster, VOLUME, "read -P 2 0 1M", "write -P 4 0 4k")

            cluster.nodes[3].start()
            await_finding(cluster, "copies-kept-aside")
            export, discard = manual.blocks(PAGE, "A disk returns after a recovery")
            cluster.nodes[3].stop()
            image = os.path.join(cluster.folder, "old.raw")
            known = {"storpool_disk": "cli/disk/storpool_disk", "7": "1", "old.raw": image,
                     "/dev/sdb": cluster.disks_of(3)[0][0]}
            subprocess.run([known.get(word, word) for word in export.split()], check=True)
            with open(image, "rb") as file:
                self.assertEqual(file.read(MIB), b"\3" * MIB)
            cluster.nodes[3].start()
            follow(cluster, discard)
            cluster.wait_healthy()
            cluster.kill(cluster.nodes[1])
            cluster.kill(cluster.nodes[2])
            qemu_io(cluster, VOLUME, "read -P 4 0 4k", "read -P 2 4k 1020k")

    def test_every_mirror_loses_its_last_writes(self):
        for copies in (1, 3):
            with self.subTest(copies=copies), RunningCluster(
                    size_mib=64, nodes=copies, replication=copies) as cluster:
                cluster.wait_healthy()
                qemu_io(cluster, VOLUME, *(f"write -P {n + 1} {n}M 4k" for n in range(8)))
                cluster.metadata.kill()
                for node, process in cluster.nodes.items():
                    process.kill()
                    DiskFile(cluster.disks_of(node)[0][0]).record(node * MIB)
                for process in (cluster.metadata, *cluster.nodes.values()):
                    process.start()
                await_down(cluster)
                await_finding(cluster, "mirrors-lost-writes")
                self.assertEqual(cluster.ctl_json("volume", "status")[0]["status"], "down")
                [block] = manual.blocks(PAGE, "All mirrors lost their last writes")
                output = (follow(cluster, block) if copies == 1
                          else Newcomer(cluster).apply("mirrors-lost-writes", "continue"))
                self.assertIn("the last writes before", output)
                self.assertIn("file systems need a check", output)
                cluster.wait_healthy()
                await_session(cluster)
                qemu_io(cluster, VOLUME, *(f"read -P {n + 1} {n}M 4k" for n in range(copies)),
                        f"read -P 0 {copies}M 8M")


if __name__ == "__main__":
    unittest.main()
