"""The manual's path with a real S3 server: back up an ext4 volume, lose the cluster, restore."""
import os
import shlex
import subprocess
import unittest
from pathlib import Path

from tests.backup.fixture import KEY, MANUAL, Site, offline, scratch, write_private
from tests.backup.servers import CREDENTIALS, KEY_ID, SECRET, Minio, proxy
from tests.docs.manual import blocks

MARKER = b"plain text that must not reach the bucket"


class MinioTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(scratch()))
        self.minio = self.enterContext(Minio(f"{self.folder}/minio"))

    def filled_in(self, text):
        return (text.replace("https://s3.example.com/backups", self.minio.url)
                .replace("your-key-id", KEY_ID).replace("your-secret", SECRET))

    def add_location(self, cluster):
        write_private(cluster.locations / "offsite.conf",
                      self.filled_in(blocks(MANUAL, "Add a location")[0]))
        cluster.follow_manual("Add a location", block=1)

    def make_ext4(self):
        files, image = self.folder / "files", self.folder / "ext4"
        files.mkdir()
        (files / "random").write_bytes(os.urandom(20 << 20))
        (files / "text").write_bytes(MARKER * 10000)
        subprocess.run(["/sbin/mke2fs", "-q", "-t", "ext4", "-d", files, image, "64M"], check=True)
        return image

    def test_an_ext4_volume_is_restored_after_its_cluster_is_deleted(self):
        image = self.make_ext4()
        with Site() as cluster:
            self.add_location(cluster)
            cluster.create_volume("db1", "64M")
            cluster.create_volume("log1", "1M")
            subprocess.run(["nbdcopy", image, cluster.nbd_uri("db1")], check=True)
            cluster.follow_manual("Back up")
            (self.folder / "more").write_bytes(os.urandom(300_000))
            subprocess.run(["/sbin/debugfs", "-w", "-R", f"write {self.folder}/more more", image],
                           check=True, capture_output=True)
            old, new = cluster.read("db1"), image.read_bytes()
            changed = [at for at in range(0, len(new), 1 << 19)
                       if old[at:at + (1 << 19)] != new[at:at + (1 << 19)]]
            for at in changed:
                cluster.write("db1", at, new[at:at + (1 << 19)])
            self.assertLess(cluster.back_up("db1")["transferredBytes"], 1.1 * (len(changed) << 19))
            self.assertIn("no damage", cluster.follow_manual("Verify"))
            backup = cluster.backups("db1")[-1]["id"]
            metadata = cluster.backups("(metadata)")[0]["id"]
            cluster_file = Path(cluster.cluster_file).read_text()
            for secret in (KEY, SECRET, KEY_ID):
                self.assertNotIn(secret, cluster.logs() + cluster.ctl("-j", "backup", "status"))
        self.assertFalse(os.path.exists(cluster.folder))
        for path in (self.folder / "minio").rglob("*"):
            self.assertFalse(path.is_file() and MARKER in path.read_bytes(), path)
        self.restore_without_a_cluster(backup, new)
        self.restore_metadata(metadata, cluster_file)
        with Site() as cluster:
            self.add_location(cluster)
            cluster.follow_manual("Restore to a volume", BACKUP=backup)
            cluster.attach("db1-restored")
            self.assertTrue(cluster.read("db1-restored") == new)

    def restore_without_a_cluster(self, backup, expected):
        write_private(self.folder / "offsite.key", KEY)
        text = self.filled_in(blocks(MANUAL, "Restore without a cluster")[0])
        export, *commands = map(shlex.split, text.replace("BACKUP", backup).splitlines())
        home = os.getcwd()
        os.chdir(self.folder)
        for command in commands:
            done = offline(*command[1:], **dict(word.split("=") for word in export[1:]))
            self.assertEqual((done.returncode, backup in done.stdout), (0, True), done)
        os.chdir(home)
        restored = self.folder / "db1.raw"
        self.assertTrue(restored.read_bytes() == expected)
        self.assertLess(restored.stat().st_blocks * 512, len(expected) / 2)
        subprocess.run(["/sbin/e2fsck", "-fn", restored], check=True, capture_output=True)

    def restore_metadata(self, backup, cluster_file):
        done = offline("restore", f"{self.minio.url}/cluster1", backup, f"{self.folder}/copy",
                       f"--key_file={self.folder}/offsite.key", **CREDENTIALS)
        self.assertEqual(done.returncode, 0, done)
        (self.folder / "metadata").mkdir()
        write_private(self.folder / "metadata/cluster", cluster_file)
        subprocess.run(["cli/storpoolctl", "metadata", "restore", self.folder / "copy",
                        self.folder / "metadata"], check=True)


class HttpsTest(unittest.TestCase):
    def test_a_backup_goes_through_a_proxy_to_a_server_with_its_own_ca(self):
        folder = self.enterContext(scratch())
        minio = self.enterContext(Minio(f"{folder}/minio", tls=True))
        address = self.enterContext(proxy(folder, "right-password"))
        cluster = self.enterContext(Site())
        settings = {"CA_FILE": minio.ca_file, "PROXY": f"http://backup:right-password@{address}"}
        cluster.write_location("offsite", minio.url, **CREDENTIALS, **settings)
        cluster.ctl("location", "offsite", "add")
        cluster.create_volume("db1", "8M")
        data = cluster.write("db1", 0, os.urandom(8 << 20))
        cluster.back_up("db1")
        location = f"{cluster.locations}/offsite.conf"
        done = offline("restore", location, cluster.backups("db1")[0]["id"], f"{folder}/db1.raw")
        self.assertEqual(done.returncode, 0, done)
        self.assertTrue(Path(folder, "db1.raw").read_bytes() == data)

        for change, message in (
                ({"CA_FILE": ""}, "certificate is not trusted"),
                ({"CA_FILE": location}, "check CA_FILE"),
                ({"PROXY": f"http://backup:wrong-password@{address}"}, "proxy refuses.*PROXY")):
            cluster.write_location("offsite", minio.url, **CREDENTIALS, **settings | change)
            done = offline("list", location)
            self.assertEqual(done.returncode, 1, done)
            self.assertRegex(done.stderr, message)
            self.assertNotIn("-password", done.stderr + cluster.logs())


if __name__ == "__main__":
    unittest.main()
