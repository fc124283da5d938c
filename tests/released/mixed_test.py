"""Programs of a release and those of today are one cluster: while it is upgraded, one process
after the other, and as long as somebody has an older client or storpoolctl.

A node of a release ends a connection on which a frame comes that it does not know, and metadata of
a release passes over commands that it does not know: whoever sends such things too early fails
here."""
import os
import subprocess
import unittest
from pathlib import Path

import nbd

from tests.integration.fixture import MIB, VOLUME, RunningCluster, programs, wait_for_writes
from tests.integration.load import Load
from tests.released import interface, releases
from tools.cluster import Cluster, CommandFailed, Process

BLOCK = 4096


class DaemonsOfTwoReleases(Cluster):
    """Those named in `released` ("metadata", "node1", "client1") are of that release."""

    def __init__(self, folder, released_programs, released, **more):
        super().__init__(folder, programs(), **more)
        self.released_programs, self.released = released_programs, released

    def create(self):
        """By the release: a cluster of today begins locked."""
        today, self.programs = self.programs, self.released_programs
        super().create()
        self.programs = today

    def _process(self, role, number, command, disks=()):
        process = super()._process(role, number, command, disks)
        if f"{role}{number or ''}" in self.released:
            process.command[0] = self.released_programs[os.path.basename(command[0])]
        return process

    def upgrade(self, process):
        process.stop()
        process.command[0] = self.programs[os.path.basename(process.command[0])]
        process.start()
        self.wait_services()
        self.wait_healthy()


class MixedCluster(RunningCluster):
    def __init__(self, released_programs, released, **more):
        super().__init__(size_mib=64, **more)
        self.released_programs, self.released = released_programs, released

    def new_cluster(self):
        return DaemonsOfTwoReleases(self.folder, self.released_programs, self.released,
                                    nodes=self.nodes, disk_size=self.disk_size, sparse=True)


def snapshot_and_clone(cluster):
    """Layers, a foreign parent, holes and a fill: all that nodes and clients tell each other."""
    client = str(cluster.client_id)
    cluster.ctl("volume", "image", "create", "size", "4M", "template", "t")
    cluster.ctl("attach", "volume", "image", "client", client)
    image = nbd.NBD()
    image.connect_uri(cluster.nbd_uri("image"))
    image.pwrite(b"a" * MIB, 0)
    cluster.ctl("volume", "image", "snapshot", "golden")
    image.pwrite(b"b" * BLOCK, BLOCK)
    cluster.ctl("volume", "copy", "create", "parent", "golden")
    cluster.ctl("attach", "volume", "copy", "client", client)
    copy = nbd.NBD()
    copy.connect_uri(cluster.nbd_uri("copy"))
    copy.pwrite(b"c" * 512, 512)
    copy.trim(BLOCK, 2 * BLOCK)
    wanted = b"a" * 512 + b"c" * 512 + b"a" * (2 * BLOCK - 1024) + bytes(BLOCK) + b"a" * BLOCK
    if bytes(copy.pread(4 * BLOCK, 0)) != wanted:
        raise AssertionError("a clone does not hold its parent's data and its own")
    cluster.ctl("volume", "copy", "rebase")
    cluster.wait("the clone is independent", lambda: not cluster.ctl_json("volume", "copy", "info")
                 .get("parentName"))
    for device, name in ((image, "image"), (copy, "copy")):
        device.shutdown()
        cluster.ctl("detach", "volume", name, "client", client)
        cluster.ctl("volume", name, "delete", name)
    cluster.ctl("snapshot", "golden", "delete", "golden")


class MixedTest(unittest.TestCase):
    def run_with(self, release, scenario, released, **more):
        """scenario(cluster), where the daemons named in `released` are of cluster.release."""
        with MixedCluster(releases.programs_of(release), released, **more) as cluster:
            cluster.release = release
            cluster.wait_healthy()
            scenario(cluster)

    def lose_a_node(self, cluster):
        with Load(cluster, self) as load:
            load.kill_and_bring_back(2)
            snapshot_and_clone(cluster)

    @releases.repeated()
    def test_released_metadata(self, release):
        self.run_with(release, self.lose_a_node, {"metadata"})

    @releases.repeated()
    def test_released_nodes_and_client(self, release):
        self.run_with(release, self.lose_a_node, {"node1", "node2", "node3", "client1"})

    def resync_both_ways(self, cluster):
        """There are two mirrors: what one has missed only the other can give."""
        with Load(cluster, self) as load:
            for number in (1, 2):
                load.kill_and_bring_back(number)
            snapshot_and_clone(cluster)
        for number in (1, 2):  # the other one alone has everything
            cluster.kill(cluster.nodes[number])
            self.assertEqual(load.writer.verify(), [])
            cluster.nodes[number].start()
            cluster.wait_services()
            cluster.wait_healthy()

    @releases.ForEach()
    def test_mirrors_of_two_releases(self, release):
        self.run_with(release, self.resync_both_ways, {"node1"}, nodes=2, replication=2)

    @releases.repeated()
    def test_mirrors_of_two_releases_with_released_metadata_and_client(self, release):
        self.run_with(release, self.resync_both_ways, {"node1", "metadata", "client1"}, nodes=2,
                      replication=2)

    def scrub_and_change_drives(self, cluster):
        with Load(cluster, self):
            cluster.ctl("disk", "201", "scrub", "start")
            cluster.wait("the scrub has ended",
                         lambda: not cluster.ctl_json("disk", "201", "scrub")["scrubbing"])
            said = cluster.ctl_json("disk", "201", "scrub")
            self.assertEqual((said["scrubFound"], said["chunksNotCompared"]), (0, 1))
            with self.assertRaisesRegex(CommandFailed, "notSupported.*cannot add or remove drives"):
                cluster.ctl("disk", "101", "remove")
            self.assertTrue(cluster.status()["healthy"])

    @releases.ForEach([releases.FIRST])
    def test_a_released_node_is_asked_nothing_new(self, release):
        self.run_with(release, self.scrub_and_change_drives, {"node1"})

    def upgrade(self, cluster):
        from_first = cluster.release == releases.FIRST
        with Load(cluster, self) as load:
            for process in (*cluster.nodes.values(), cluster.metadata, cluster.client):
                cluster.upgrade(process)
                wait_for_writes(cluster, load.writer)
                if process is cluster.metadata and from_first:
                    self.assertIn("not locked", cluster.ctl("status"))
                    with self.assertRaisesRegex(CommandFailed, "level 2"):
                        cluster.ctl("access", "lock")
            reconnects = load.writer.reconnects
            cluster.ctl("metadata", "level", "raise")
            cluster.ctl("access", "lock")
            self.assertEqual(cluster.status()["warnings"], [])
            if from_first:
                self.released_programs_are_told(cluster)
            else:
                self.assertEqual(interface.answer(cluster.released_programs["storpoolctl"], cluster,
                                                  "volume list"), "0 -")
            snapshot_and_clone(cluster)
            self.assertEqual(load.writer.reconnects, reconnects)

    def roll(self, cluster):
        with Load(cluster, self) as load:
            cluster.upgrade(cluster.metadata)
            for number, node in cluster.nodes.items():
                cluster.ctl("--watch", "maintenance", "check", "node", str(number))
                node.stop()
                wait_for_writes(cluster, load.writer)
                with self.assertRaises(CommandFailed):
                    cluster.ctl("maintenance", "check", "node", str(3 - number))
                node.command[0] = cluster.programs["storpool_node"]
                node.start()
                cluster.wait_services()
            self.assertEqual(load.writer.reconnects, 0)

    @releases.repeated()
    def test_rolling_upgrade_by_maintenance_check(self, release):
        self.run_with(release, self.roll, {"node1", "node2", "metadata", "client1"}, nodes=2,
                      replication=2)

    def released_programs_are_told(self, cluster):
        for program, *words in (("storpoolctl", "status"),
                                ("storpool_client", "--id=9", "--nbd=127.0.0.1:0",
                                 f"--cluster={cluster.cluster_file}")):
            done = subprocess.run([cluster.released_programs[program], *words,
                                   f"--metadata={cluster.metadata_address}"], text=True,
                                  capture_output=True, timeout=30, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertRegex(done.stderr, "is locked.*(upgrade programs|install the release)")

    @releases.ForEach()
    def test_upgrade_and_lock_under_writes(self, release):
        self.run_with(release, self.upgrade, {"node1", "node2", "node3", "metadata", "client1"})

    def answers_of_released_storpoolctl(self, cluster):
        self.assert_answers(cluster, cluster.released_programs["storpoolctl"])

    def answers_of_released_metadata(self, cluster):
        with_file = f"--cluster={cluster.cluster_file}"
        self.assertIn("healthy", cluster.ctl(with_file, "status"))
        if cluster.release == releases.FIRST:
            with self.assertRaisesRegex(CommandFailed, "no connection with TLS"):
                cluster.ctl(with_file, "status", settings={"STORPOOL_ENCRYPTION": "control"})
        for option in "--dry-run", "--if-effects=" + 32 * "0":
            with self.assertRaisesRegex(CommandFailed, "older release that cannot do this"):
                cluster.ctl(with_file, option, "volume", VOLUME, "rename", "other")
        self.assertIn(VOLUME, cluster.ctl(with_file, "volume", "list"))
        if cluster.release == "90b4f6d":  # It would ignore these options.
            for words in ("token short create role read valid 1h", "mgmtConfig trashRetention 1h",
                          "placementGroup default encryptedOnly on"):
                why = "too old for the trash" if "trash" in words else "needs feature level 4"
                with self.assertRaisesRegex(CommandFailed, why):
                    cluster.ctl(with_file, *words.split())
        self.assert_answers(cluster, cluster.programs["storpoolctl"])

    def assert_answers(self, cluster, storpoolctl):
        release = cluster.release
        lines = releases.lines("answers.txt")[release]
        if release == releases.FIRST:
            lines.remove("2 notSupported maintenance list")  # It has come.
        self.assertEqual(interface.answers_again(storpoolctl, cluster, lines), lines,
                         f"one of storpoolctl and metadata is of {release}, and scripts for it "
                         "know another exit code, or another error (EXIT ERROR WORDS)")

    @releases.repeated()
    def test_released_storpoolctl(self, release):
        self.run_with(release, self.answers_of_released_storpoolctl, set(), disk_size="256M")

    @releases.repeated()
    def test_storpoolctl_with_released_metadata(self, release):
        self.run_with(release, self.answers_of_released_metadata, {"metadata"}, disk_size="256M")

    def back_up_through_an_upgrade(self, cluster):
        """Both bridges back up; the released one restores, and its disk tool reads the disk."""
        old, folder = cluster.released_programs, Path(cluster.folder)
        (folder / "repository").mkdir()
        (folder / "offsite.conf").touch(0o600)
        (folder / "offsite.conf").write_text(f"URL={folder}/repository\n", encoding="ascii")
        cluster.ctl("location", "offsite", "add")
        device = nbd.NBD()
        device.connect_uri(cluster.nbd_uri(VOLUME))
        for number, its_programs in enumerate((old, releases.current_programs())):
            bridge = Process("bridge", number, [
                its_programs["storpool_bridge"], f"--cluster={cluster.cluster_file}",
                f"--metadata={cluster.metadata_address}", f"--locations={folder}"],
                str(folder / "bridge.log"))
            bridge.start()
            self.addCleanup(bridge.kill)
            cluster.wait("the bridge runs",
                         lambda: cluster.ctl_json("backup", "status")["bridgeRuns"])
            device.pwrite(b"%d" % number * BLOCK, number * BLOCK)
            job = cluster.ctl_json("volume", VOLUME, "backup", "offsite", "wait")["job"]
            bridge.stop()
        device.shutdown()
        cluster.stop()
        for image, *command in (
                ("restored", old["storpool_bridge"], "restore", folder / "repository",
                 job["backups"][0]["id"], "restored"),
                ("exported", old["storpool_disk"], "export", "1", "exported", "disk101")):
            subprocess.run(command, cwd=folder, check=True)
            self.assertEqual((folder / image).read_bytes().rstrip(b"\0"),
                             b"0" * BLOCK + b"1" * BLOCK, image)

    @releases.ForEach(releases.FROM_LEVEL_4)
    def test_released_bridge_and_disk_tool(self, release):
        self.run_with(release, self.back_up_through_an_upgrade, set(), nodes=1, replication=1)


if __name__ == "__main__":
    unittest.main()
