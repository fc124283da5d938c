"""What the programs of a release have stored opens whole with those of today: the disks of a
cluster that was stopped, of one that was killed under writes, a backup of metadata, tokens, iSCSI
settings and a log in etcd. Each is read again after the feature level is raised."""
import contextlib
import glob
import json
import os
import shutil
import subprocess
import tempfile
import unittest

import nbd

from tests.integration import iscsi
from tests.integration.fixture import programs
from tests.integration.libiscsi import Session
from tests.integration.stubs import save_authority
from tests.released import releases
from tests.released.content import SECTOR, Content
from tools.cluster import Cluster, CommandFailed

RELEASES = sorted(glob.glob("tests/released/*/stored.json"))
NODES = 3


@contextlib.contextmanager
def running(release, name, restored=False):
    """Today's daemons on the folder of a stored cluster; its metadata from the backup if wanted."""
    folder = tempfile.mkdtemp(prefix="stored-", dir=os.environ.get("TEST_TMPDIR"))
    cluster = Cluster(os.path.join(folder, name), programs(), nodes=NODES)
    try:
        subprocess.run(["tar", "--extract", f"--file={release}/stored.tar.xz", "--no-same-owner",
                        f"--directory={folder}", name], check=True)
        if restored:
            restore(cluster)
        cluster.start()
        cluster.wait_healthy()
        yield cluster
    except BaseException:
        for process in cluster.processes():
            print(f"--- {process.role} {process.number}\n{process.log_tail(30)}", flush=True)
        raise
    finally:
        cluster.kill_all()
        shutil.rmtree(folder)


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


class StoredTest(unittest.TestCase):
    def assert_holds(self, cluster, name, stored, is_snapshot):
        kind, mode = ("snapshot", "ro") if is_snapshot else ("volume", "rw")
        cluster.ctl("attach", kind, name, "client", str(cluster.client_id), "mode", mode)
        content = Content.from_runs(stored["size_bytes"], stored["sectors"])
        self.assertEqual(content.sha256(), stored["sha256"], "the patterns of content.py changed")
        device = nbd.NBD()
        device.connect_uri(cluster.nbd_uri(name))
        self.assertEqual(device.get_size(), stored["size_bytes"])
        for first, wanted in content.pieces():
            found = bytes(device.pread(len(wanted), first * SECTOR))
            if found != wanted:
                sector = next(i for i in range(0, len(wanted), SECTOR)
                              if found[i:i + SECTOR] != wanted[i:i + SECTOR])
                self.fail(f"{kind} {name} was stored by a release and reads differently from "
                          f"sector {first + sector // SECTOR} on: {found[sector:sector + 32]}, "
                          f"not {wanted[sector:sector + 32]}")
        device.shutdown()

    def assert_whole(self, cluster, stored):
        for words, answer in stored["lists"].items():
            now = cluster.ctl_json(*words.split())
            if words == "token list":  # Releases had this token, but did not list it.
                now = [token for token in now if token["name"] != "json-api:initial"]
            self.assertEqual(missing(answer, now), [],
                             f"a release has stored this; '{words}' says it no more")
        self.assertEqual(cluster.ctl_json("metadata", "level")["level"], stored.get("level", 1))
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

    def each_release(self, name, restored=False, without=None):
        self.assertTrue(RELEASES, "the stored data of releases are not there")
        for manifest in RELEASES:
            release = os.path.dirname(manifest)
            if os.path.basename(release) == without:
                continue
            with open(manifest, encoding="utf-8") as f:
                stored = json.load(f)[name]
            with self.subTest(release=release), running(release, name, restored) as cluster:
                self.assert_whole(cluster, stored)

    def test_disks_of_a_cluster_that_was_stopped(self):
        self.each_release("stopped_in_order")

    def test_disks_of_a_cluster_that_was_killed_under_writes(self):
        self.each_release("killed_under_writes")

    def test_backup_of_metadata(self):
        self.each_release("stopped_in_order", restored=True)

    def test_tokens_and_iscsi_settings(self):
        self.each_release("locked_with_iscsi", without=releases.FIRST)

    def test_backup_with_tokens_and_iscsi_settings(self):
        self.each_release("locked_with_iscsi", restored=True, without=releases.FIRST)

    def test_metadata_in_etcd(self):
        self.each_release("metadata_in_etcd", without=releases.FIRST)


if __name__ == "__main__":
    unittest.main()
