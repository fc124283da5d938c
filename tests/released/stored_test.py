"""What the programs of a release have stored opens whole with those of today: the disks of a
cluster that was stopped, of one that was killed under writes, a backup of metadata, tokens, iSCSI
settings and a log in etcd. Each is read again after the feature level is raised. From level 4 on,
further clusters have each level's features."""
import contextlib
import hashlib
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import nbd

from tests.integration import iscsi
from tests.integration.libiscsi import Session
from tests.integration.stubs import save_authority
from tests.released import releases
from tests.released.content import SECTOR, Content, pattern
from tests.released.level_4_cluster import DESTINATION, ENCRYPTED, JOURNALED, SOURCE, Level4Cluster
from tests.released.level_5_clusters import PodsCluster, ProjectsCluster, SitesCluster
from tools.cluster import Cluster, CommandFailed


@contextlib.contextmanager
def unpacked(release, name, layout=Cluster):
    """A stored cluster with today's programs, not yet started, and what it must hold."""
    stored = json.loads(Path(releases.FOLDER, release, "stored.json").read_bytes())[name]
    folder = tempfile.mkdtemp(prefix="stored-", dir=os.environ.get("TEST_TMPDIR"))
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, folder)
        subprocess.run(["tar", "--extract", f"--file={releases.FOLDER}/{release}/stored.tar.xz",
                        "--occurrence",  # Stops decompressing after this cluster.
                        "--no-same-owner", f"--directory={folder}", name], check=True)
        cluster = layout(os.path.join(folder, name), releases.current_programs())
        cleanup.callback(cluster.kill_all)
        try:
            yield cluster, stored
        except BaseException:
            print_logs(folder)
            raise


def print_logs(folder):
    for log in sorted([*Path(folder).glob("**/[a-z]*.log"), *Path(folder).glob("**/*-pod/log")]):
        print(f"--- {log}", *log.read_text("utf-8", "replace").splitlines()[-30:], sep="\n")


def level_of(cluster):
    return cluster.ctl_json("metadata", "level")["level"]


def restore(cluster):
    metadata = os.path.join(cluster.folder, "metadata")
    shutil.rmtree(os.path.join(metadata, "store"))
    cluster.ctl("metadata", "restore", os.path.join(cluster.folder, "backup"), metadata)


def missing(stored, now, path=""):
    """What `stored` says and `now` does not, as texts; `now` may say more."""
    if isinstance(stored, dict) and isinstance(now, dict):
        return [text for key, value in stored.items()
                for text in missing(value, now.get(key), f"{path}.{key}")]
    if isinstance(stored, list) and isinstance(now, list) and len(stored) == len(now):
        return [text for i, value in enumerate(stored)
                for text in missing(value, now[i], f"{path}[{i}]")]
    return [] if stored == now else [f"{path} was {stored!r} and is {now!r}"]


def written(path):
    """The bytes of a sparse file that are not zero."""
    found, end = b"", 0
    with open(path, "rb", buffering=0) as file, contextlib.suppress(OSError):  # after the last data
        while True:
            start = file.seek(end, os.SEEK_DATA)
            end = file.seek(start, os.SEEK_HOLE)
            found += os.pread(file.fileno(), end - start, start).replace(b"\0", b"")
    return found


class StoredTest(unittest.TestCase):
    def assert_holds(self, cluster, name, stored, is_snapshot):
        kind, mode = ("snapshot", "ro") if is_snapshot else ("volume", "rw")
        cluster.ctl("attach", kind, name, "client", str(cluster.client_id), "mode", mode)
        self.assert_reads(cluster.nbd_uri(name), stored)

    def assert_reads(self, uri, stored):
        content = Content.from_runs(stored["size_bytes"], stored["sectors"])
        pieces, digest = list(content.pieces()), hashlib.sha256()
        for _, data in pieces:
            digest.update(data)
        self.assertEqual(digest.hexdigest(), stored["sha256"], "the patterns of content.py changed")
        device = nbd.NBD()
        device.connect_uri(uri)
        self.assertEqual(device.get_size(), stored["size_bytes"])
        for first, wanted in pieces:
            found = bytes(device.pread(len(wanted), first * SECTOR))
            if found != wanted:
                sector = next(i for i in range(0, len(wanted), SECTOR)
                              if found[i:i + SECTOR] != wanted[i:i + SECTOR])
                self.fail(f"{uri} was stored by a release and reads differently from "
                          f"sector {first + sector // SECTOR} on: {found[sector:sector + 32]}, "
                          f"not {wanted[sector:sector + 32]}")
        device.shutdown()

    def assert_lists(self, cluster, stored):
        for words, answer in stored["lists"].items():
            now = cluster.ctl_json(*words.split())
            # Releases before 8d6c3c7 had this token, but did not list it.
            if words == "token list" and "json-api:initial" not in str(answer):
                now = [token for token in now if token["name"] != "json-api:initial"]
            self.assertEqual(missing(answer, now), [],
                             f"a release has stored this; '{words}' says it no more")

    def assert_whole(self, cluster, stored):
        self.assert_lists(cluster, stored)
        self.assertEqual(level_of(cluster), stored.get("level", 1))
        self.assert_usable(cluster, stored)
        cluster.ctl("metadata", "level", "raise")
        cluster.stop()
        cluster.start()
        cluster.wait_healthy()
        self.assert_usable(cluster, stored)

    def assert_usable(self, cluster, stored):
        if stored.get("tokens"):
            self.assert_tokens(cluster, stored["tokens"])
        targets = {target["volume"]: target["name"]
                   for target in stored["lists"].get("iscsi target list", {}).values()}
        snapshots = {snapshot["name"] for snapshot in stored["lists"]["snapshot list"]}
        for name, volume in stored["volumes"].items():
            if name in targets:
                [group] = stored["lists"]["iscsi portalGroup list"].values()
                self.assert_exported(cluster, group["networks"][0], targets[name], volume)
            else:
                self.assert_holds(cluster, name, volume, name in snapshots)

    def assert_tokens(self, cluster, tokens):
        def access(token):
            return cluster.ctl("access", "status", settings={
                "STORPOOL_TOKEN": token, "STORPOOL_AUTHORITY": save_authority(cluster)})

        self.assertTrue(cluster.ctl_json("access", "status")["locked"])
        for role in ("read", "operate", "admin"):
            self.assertRegex(access(tokens[role]), f"token to-{role}.*role {role}")
        with self.assertRaisesRegex(CommandFailed, "unauthorized"):
            access(tokens["deleted"])

    def assert_exported(self, cluster, portal, target, volume):
        """An initiator logs in at the stored address with the stored secret, and reads."""
        url = iscsi.url_of(f"{portal['address']}:{portal['port']}", target)
        content = Content.from_runs(volume["size_bytes"], volume["sectors"])

        def reads():
            with contextlib.suppress(ConnectionError), Session(url) as session:
                for first, wanted in content.pieces():
                    self.assertEqual(session.read(first, len(wanted) // SECTOR), wanted)
                return True
            return False
        cluster.wait("the target accepts a login", reads)

    def assert_opens(self, release, name, restored=False):
        with unpacked(release, name) as (cluster, stored):
            if restored:
                restore(cluster)
            cluster.start()
            if restored and release in releases.BELOW_LEVEL_4 and name == "locked_with_iscsi":
                # The disks have no metadata copy against which to check the tokens.
                cluster.wait("the restored tokens are reported",
                             lambda: "metadata confirmRollback" in cluster.ctl("explain"))
                cluster.ctl("metadata", "confirmRollback")
            cluster.wait_healthy()
            self.assert_whole(cluster, stored)

    @releases.repeated()
    def test_disks_of_a_cluster_that_was_stopped(self, release):
        self.assert_opens(release, "stopped_in_order")

    @releases.ForEach()
    def test_disks_of_a_cluster_that_was_killed_under_writes(self, release):
        self.assert_opens(release, "killed_under_writes")

    @releases.repeated()
    def test_backup_of_metadata(self, release):
        self.assert_opens(release, "stopped_in_order", restored=True)

    @releases.ForEach(releases.WITH_TOKENS)
    def test_tokens_and_iscsi_settings(self, release):
        self.assert_opens(release, "locked_with_iscsi")

    @releases.repeated(releases.WITH_TOKENS)
    def test_backup_with_tokens_and_iscsi_settings(self, release):
        self.assert_opens(release, "locked_with_iscsi", restored=True)

    @releases.ForEach(releases.WITH_TOKENS)
    def test_metadata_in_etcd(self, release):
        self.assert_opens(release, "metadata_in_etcd")

    def assert_encryption_and_journals(self, cluster):
        """Before the nodes start. Each of these disks has the only copy of a volume."""
        for disk in {*ENCRYPTED, *JOURNALED}:
            [info] = cluster.disk_tool("info", f"disk{disk}")
            self.assertEqual((info["format"], info["stored"], "cipher" in info, "journal" in info),
                             (3, 64 * SECTOR, disk in ENCRYPTED, disk in JOURNALED))
            data = written(cluster.path(f"disk{disk}"))
            if disk in JOURNALED:
                self.assertLess(len(data), info["stored"], "the data has left the journal")
                data += written(cluster.path(f"journal{disk}"))
            self.assertGreater(len(data), info["stored"])
            self.assertEqual(pattern(disk, 0) in data, disk not in ENCRYPTED)
            cluster.disk_tool("verify", f"disk{disk}", key="recovery-key")

    def assert_move_is_unfinished(self, cluster, size):
        """Before the nodes start, which would finish it."""
        source, destination = cluster.disk_tool("info", f"disk{SOURCE}", f"disk{DESTINATION}")
        self.assertGreaterEqual(source["stored"], size)
        self.assertTrue(size / 16 < destination["stored"] < size / 2, destination)
        with cluster.metadata_alone():
            self.assertEqual([(task["kind"], task["name"])
                              for task in cluster.ctl_json("task", "list")], [("fill", "moving")])

    def assert_move_finishes(self, cluster, size):
        def stored_on(disk):
            return cluster.ctl_json("disk", str(disk), "info")["storedSize"]

        cluster.wait("the move has finished and freed its source", lambda: (
            not cluster.ctl_json("task", "list") and
            stored_on(SOURCE) < size / 16 and stored_on(DESTINATION) >= size), timeout_s=180)

    def assert_split(self, cluster, sectors):
        self.assertEqual(len(cluster.ctl_json("volume", "wide", "describe")["targetDiskSets"]), 128)
        cluster.ctl("attach", "volume", "wide", "client", str(cluster.client_id))
        device = nbd.NBD()
        device.connect_uri(cluster.nbd_uri("wide"))
        for sector in sectors:
            self.assertEqual(device.pread(2 * SECTOR, sector * SECTOR),
                             pattern(1, sector) + bytes(SECTOR))
        device.shutdown()

    def assert_rotated(self, cluster):
        status = cluster.ctl_json("secret", "rotate", "status")
        self.assertEqual((status["secret"], status["phase"]), (2, "retire"))
        cluster.ctl(f"--cluster={cluster.cluster_file}", "status")
        with self.assertRaisesRegex(CommandFailed, "secret"):
            cluster.ctl(f"--cluster={cluster.path('old-cluster')}", "status")

    def assert_restores(self, cluster, backups):
        self.assertEqual((len(backups), len(cluster.ctl_json("schedule", "list"))), (2, 2))
        cluster.start_bridge()
        for number, (backup, volume) in enumerate(backups.items()):
            cluster.ctl("backup", "restore", "offsite", backup, f"restored{number}", "template",
                        "split")
            self.assert_holds(cluster, f"restored{number}", volume, is_snapshot=False)
        cluster.ctl("backup", "verify", "offsite", "data")

    @releases.ForEach(releases.FROM_LEVEL_4)
    def test_features_of_level_4(self, release):
        with unpacked(release, "level_4", Level4Cluster) as (cluster, stored):
            moving = stored["volumes"]["moving"]["size_bytes"]
            self.assert_encryption_and_journals(cluster)
            self.assert_move_is_unfinished(cluster, moving)
            cluster.start()
            cluster.wait_healthy()
            self.assertEqual(level_of(cluster), stored.get("level", 4))
            self.assert_lists(cluster, stored)
            self.assert_move_finishes(cluster, moving)
            cluster.ctl("volume", "deleted", "undelete")
            for name, volume in {**stored["volumes"], **stored["trash"]}.items():
                self.assert_holds(cluster, name, volume, is_snapshot=False)
            self.assert_split(cluster, stored["wide"])
            self.assert_rotated(cluster)
            self.assert_restores(cluster, stored["backups"])

    def assert_projects(self, cluster, tokens):
        authority = save_authority(cluster)

        def as_tenant(project, words):
            return cluster.ctl("-j", *words.split(), settings={
                "STORPOOL_TOKEN": tokens[project], "STORPOOL_AUTHORITY": authority})

        for project, words, names in (("acme", "volume list", {"acme-db", "legacy"}),
                                      ("acme", "snapshot list", {"acme-monday", "image"}),
                                      ("beta", "volume list", {"b_data"}),
                                      ("beta", "snapshot list", {"image"})):
            listed = json.loads(as_tenant(project, words))["data"]
            self.assertEqual({one["name"] for one in listed}, names)
        for words, error in (("volume acme-more create size 4M", "insufficientResources.*10 MiB"),
                             ("volume legacy snapshot acme-more", "insufficientResources.*6 MiB"),
                             ("volume more create size 1M", "must begin with acme-")):
            with self.assertRaisesRegex(CommandFailed, error):
                as_tenant("acme", words)

    def assert_restricted_hosts(self, cluster, volume):
        """The stored token of one host still reaches its volume, and the other stays revoked."""
        self.assert_reads(f"nbd://{cluster.worker_address}/acme-db", volume)
        revoked = cluster.restricted_client("revoked")
        revoked.start()
        self.addCleanup(revoked.kill)
        self.assertNotEqual(revoked.popen.wait(60), 0)
        self.assertIn("host revoked is revoked", revoked.log_tail())

    def assert_projects_open(self, release, restored):
        with unpacked(release, "projects", ProjectsCluster) as (cluster, stored):
            if restored:
                restore(cluster)
            cluster.start()
            cluster.wait_healthy()
            self.assert_whole(cluster, stored)
            self.assert_projects(cluster, stored["project_tokens"])
            self.assert_restricted_hosts(cluster, stored["volumes"]["acme-db"])

    @releases.ForEach(releases.FROM_LEVEL_5)
    def test_projects_and_restricted_hosts(self, release):
        self.assert_projects_open(release, restored=False)

    @releases.ForEach(releases.FROM_LEVEL_5)
    def test_backup_with_projects_and_restricted_hosts(self, release):
        self.assert_projects_open(release, restored=True)

    def assert_hosts_whole(self, cluster, stored):
        self.assert_lists(cluster, stored)
        self.assertEqual(level_of(cluster), stored["level"])
        self.assert_usable(cluster, stored)
        cluster.ctl("metadata", "level", "raise")

    @releases.ForEach(releases.FROM_LEVEL_5)
    def test_sites_and_a_witness(self, release):
        with unpacked(release, "sites", SitesCluster) as (cluster, stored):
            cluster.start()
            self.assert_hosts_whole(cluster, stored)
            for host in cluster.east:  # West goes on only with a copy and the witness's vote.
                host.kill()
            self.assert_reads(cluster.nbd_uri("db"), stored["volumes"]["db"])

    @releases.ForEach(releases.FROM_LEVEL_5)
    def test_pods(self, release):
        with unpacked(release, "pods", PodsCluster) as (cluster, stored):
            cluster.add_secrets(stored["secrets"])
            self.assertIn("this installation had a cluster", cluster.message_of_a_blank_node())
            cluster.start()
            self.assert_hosts_whole(cluster, stored)
            for name in ("storpool-csi", "storpool-monitoring"):
                self.assertEqual(cluster.secrets()[name]["token"], stored["secrets"][name]["token"])


if __name__ == "__main__":
    unittest.main()
