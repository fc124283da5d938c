"""Metadata returns to an older state, and the operator follows the disaster recovery page."""

import contextlib
import glob
import os
import shlex
import shutil
import unittest

from tests.docs import manual
from tests.integration.fixture import VOLUME, OldLevelCluster, RunningCluster
from tests.integration.offline import qemu_io, wait_for_metadata_copy
from tests.integration.shared_metadata import SharedMetadataCluster
from tests.monitoring.newcomer import Newcomer


def run(cluster, *commands):
    for command in commands:
        cluster.ctl(*command.split())


def follow(cluster, heading):
    for block in manual.blocks("docs/operations/disaster-recovery.md", heading):
        for line in block.splitlines():
            cluster.ctl(*shlex.split(line, comments=True)[1:])


def each_chunk(cluster, verb, volume, pattern):
    run(cluster, f"attach volume {volume} client 1")
    qemu_io(cluster, volume, *(f"{verb} -P {pattern} {32 * i}M 64k" for i in range(8)))


def findings(cluster):
    return {one["kind"]: one["severity"] for one in cluster.ctl_json("explain")}


@contextlib.contextmanager
def metadata_stopped(cluster, halts=False):
    """Yields the directories of all metadata daemons and etcd members."""
    processes = [p for p in cluster.processes() if p.role in ("metadata", "etcd")]
    for process in processes:
        process.kill()
    yield [path.rstrip("/") for pattern in ("metadata/", "metadata?/", "etcd?/")
           for path in glob.glob(os.path.join(cluster.folder, pattern))]
    for process in processes:
        process.start()
    if halts:
        cluster.wait("metadata has halted", lambda: "has halted" in cluster.ctl("explain"))
    else:
        cluster.wait_services()


def restore(cluster, backup):
    wait_for_metadata_copy(cluster)
    with metadata_stopped(cluster) as [directory]:
        shutil.rmtree(os.path.join(directory, "store"))
        run(cluster, f"metadata restore {backup} {directory}")


class MetadataRollbackTest(unittest.TestCase):
    def roll_back(self, cluster, halts=False):
        each_chunk(cluster, "write", VOLUME, 1)
        with metadata_stopped(cluster) as directories:
            for directory in directories:
                shutil.copytree(directory, directory + ".image")
        with metadata_stopped(cluster):  # Nodes see a term that the image will not reach.
            pass
        run(cluster, "volume test snapshot monday", "volume clone create parent monday",
            "template two create replication 2", "volume db create size 256M template two")
        each_chunk(cluster, "write", VOLUME, 2)
        each_chunk(cluster, "write", "db", 3)
        wait_for_metadata_copy(cluster)
        with metadata_stopped(cluster, halts) as directories:
            for directory in directories:
                shutil.rmtree(directory)
                os.rename(directory + ".image", directory)

    def roll_back_and_confirm(self, cluster):
        self.roll_back(cluster)
        cluster.wait("restore mode is over", lambda: (
            "restoring" not in (found := findings(cluster)) and "metadata-rolled-back" in found))
        self.assertEqual(cluster.ctl_json("metadata", "forgotten"), [])
        run(cluster, "metadata adoptAll")
        follow(cluster, "Metadata was rolled back")
        cluster.wait_healthy()
        run(cluster, "metadata confirmRollback")
        cluster.kill(cluster.nodes[1])
        for volume, pattern in ((VOLUME, 2), ("clone", 1), ("db", 3)):
            each_chunk(cluster, "read", volume, pattern)
        each_chunk(cluster, "write", "db", 4)

    def roll_back_and_raise(self, cluster):
        self.roll_back(cluster, halts=True)
        qemu_io(cluster, "db", "read -P 3 0 64k", "write -P 3 1M 4k")
        Newcomer(cluster).apply("metadata-rolled-back", "raise the feature level")
        cluster.wait("restore mode is over", lambda: "forgotten-volumes" in findings(cluster))

    def test_rollback_of_a_single_daemon(self):
        with RunningCluster() as cluster:
            self.roll_back_and_confirm(cluster)

    def test_rollback_of_all_daemons_and_their_etcd(self):
        with SharedMetadataCluster() as cluster:
            cluster.share()
            self.roll_back_and_confirm(cluster)

    def test_rollback_below_level_4(self):
        with OldLevelCluster() as cluster:
            self.roll_back_and_raise(cluster)
            self.assertEqual(findings(cluster)["metadata-rolled-back"], "critical")
            forgotten = cluster.ctl_json("metadata", "forgotten")
            self.assertCountEqual([one["name"] for one in forgotten], ["monday", "clone", "db"])
            run(cluster, "volume db create size 256M template t")
            follow(cluster, "Adopt forgotten volumes")
            follow(cluster, "Metadata was rolled back")
            cluster.wait_healthy()
            self.assertNotIn("forgotten-volumes", findings(cluster))
            cluster.kill(cluster.nodes[1])
            for volume, pattern in ((VOLUME, 2), ("clone", 1), ("db-old", 3), ("db", 0)):
                each_chunk(cluster, "read", volume, pattern)
            each_chunk(cluster, "write", "db-old", 4)

    def test_the_remedies_of_the_findings(self):
        with OldLevelCluster() as cluster:
            self.roll_back_and_raise(cluster)
            Newcomer(cluster).apply("forgotten-volumes", "adopt them")
            Newcomer(cluster).apply("metadata-rolled-back", "then confirm")
            cluster.wait_healthy()
            each_chunk(cluster, "read", "db", 3)

    def test_the_remedy_of_rebuilding_halted_metadata(self):
        with OldLevelCluster() as cluster:
            self.roll_back(cluster, halts=True)
            daemons, newcomer = [cluster.metadata, *cluster.nodes.values()], Newcomer(cluster)
            rebuilt = os.path.join(cluster.folder, "rebuilt")
            newcomer.apply("metadata-rolled-back", "rebuild", CLUSTER_FILE=cluster.cluster_file,
                           NEW_FOLDER=rebuilt, DISKS=os.path.join(cluster.folder, "disk?01"))
            cluster.metadata.set_flags(folder=rebuilt)
            for process in daemons:
                process.start()
            cluster.wait_healthy()
            each_chunk(cluster, "read", "db", 3)

    def test_a_volume_that_a_restore_below_level_4_left_behind(self):
        with OldLevelCluster() as cluster:
            each_chunk(cluster, "write", VOLUME, 1)
            backup = os.path.join(cluster.folder, "backup")
            run(cluster, "detach volume test client 1", f"metadata backup {backup}",
                "volume test update replication 2", "task list --watch")
            restore(cluster, backup)
            cluster.wait("it is reported", lambda: "volume-left-behind" in findings(cluster))
            Newcomer(cluster).apply("volume-left-behind", "rescan")
            cluster.wait_healthy()
            [found] = cluster.ctl_json("metadata", "forgotten")
            run(cluster, "volume test delete test", f"metadata adopt {found['name']} rename test")
            each_chunk(cluster, "read", VOLUME, 1)

    def test_volumes_follow_their_data_after_a_restore(self):
        with RunningCluster() as cluster:
            run(cluster, "volume reverted create size 256M template t")
            for pattern in (1, 2):
                each_chunk(cluster, "write", "reverted", pattern)
                run(cluster, f"volume reverted snapshot s{pattern}")
            each_chunk(cluster, "write", VOLUME, 3)
            backup = os.path.join(cluster.folder, "backup")
            run(cluster, f"metadata backup {backup}", "template two create replication 2",
                "detach volume test client 1", "volume test update template two",
                "detach volume reverted client 1", "volume reverted revert s1",
                "task list --watch")
            restore(cluster, backup)
            self.has_moved_and_reverted_data(cluster)
            run(cluster, "metadata rescan force yes")
            self.has_moved_and_reverted_data(cluster)

    def has_moved_and_reverted_data(self, cluster):
        cluster.wait_healthy()
        self.assertEqual(cluster.ctl_json("metadata", "forgotten"), [])
        each_chunk(cluster, "read", VOLUME, 3)
        each_chunk(cluster, "read", "reverted", 1)


if __name__ == "__main__":
    unittest.main()
