"""Failing targets, a killed bridge, damage, bad settings, monitoring, dirty bitmaps."""
import itertools
import json
import os
import resource
import subprocess
import time
import unittest
import urllib.request
from pathlib import Path

import nbd

from tests.backup.fixture import KEY, Site, offline, scratch, write_private
from tests.backup.servers import CREDENTIALS, SECRET, FaultyS3, Minio
from tests.integration.fixture import restart
from tools.cluster import CommandFailed, free_port

MIB = 1 << 20


class FaultsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Site(disk_size="1G"))

    def setUp(self):
        """Each test has a volume and a location of its own, both named `self.name`."""
        self.name = self.id().split(".")[-1][5:45]
        self.folder = Path(self.enterContext(scratch()))
        self.cluster.create_volume(self.name, "24M")

    def add_location(self, url, *words, **settings):
        self.cluster.write_location(self.name, url, **settings)
        self.cluster.ctl("location", self.name, "add", *words)
        self.addCleanup(self.cluster.ctl, "location", self.name, "remove")

    def back_up(self, size=0):
        """Returns the id of the backup, and what it must hold."""
        if size:
            self.cluster.write(self.name, 0, os.urandom(size))
        job = self.cluster.back_up(self.name, self.name)
        return job["backups"][0]["id"], self.cluster.read(self.name)

    def restore(self, backup):
        with scratch() as folder:
            done = offline("restore", f"{self.cluster.locations}/{self.name}.conf", backup,
                           f"{folder}/image")
            if done.returncode != 0:
                self.assertEqual(os.listdir(folder), [])
                raise CommandFailed(done.stderr)
            return Path(folder, "image").read_bytes()

    def assert_restores(self, backup, content):
        self.assertTrue(self.restore(backup) == content)

    def try_ctl(self, *words):
        command = ["cli/storpoolctl", f"--metadata={self.cluster.metadata_address}", *words]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def last_job(self):
        return self.cluster.ctl_json("backup", "status")["jobs"][-1]

    def test_errors_and_cut_connections_are_retried(self):
        server = self.enterContext(FaultyS3())
        self.addCleanup(server.shutdown)
        self.add_location(server.url, **CREDENTIALS)
        slow_down = (503, b"<Error><Code>SlowDown</Code></Error>")
        faults = itertools.cycle([slow_down, None, "cut", None])
        server.fault = lambda _: next(faults)
        backups = [self.back_up(size) for size in (20 * MIB, 4096, 8192)]
        for backup in backups:
            self.assert_restores(*backup)
        server.fault = lambda method: (507, b"") if method == "PUT" else None
        with self.assertRaisesRegex(CommandFailed, "insufficientResources.*the target is full"):
            self.back_up(4096)
        self.assert_restores(*backups[-1])
        server.fault = lambda _: (200, b"<html>Welcome</html>")
        with self.assertRaisesRegex(CommandFailed, "not a complete S3 listing"):
            self.restore(backups[-1][0])
        server.fault = lambda _: None

    def test_a_full_directory_leaves_earlier_backups_whole(self):
        self.add_location(self.folder)
        earlier = self.back_up(MIB)
        files = set(self.folder.glob("*/*/*/*"))
        limits = resource.prlimit(self.cluster.bridge.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(self.cluster.bridge.pid, resource.RLIMIT_FSIZE, (MIB, limits[1]))
        with self.assertRaisesRegex(CommandFailed, "the target is full"):
            self.back_up(2 * MIB)
        resource.prlimit(self.cluster.bridge.pid, resource.RLIMIT_FSIZE, limits)
        self.assertEqual(set(self.folder.glob("*/*/*/*")), files)
        self.assert_restores(*earlier)
        self.assertIn("backup-failed", self.cluster.finding_kinds())
        self.assert_restores(*self.back_up())
        self.assertNotIn("backup-failed", self.cluster.finding_kinds())

    def test_a_limited_upload_resumes_after_a_kill(self):
        cluster = self.cluster
        self.add_location(self.folder, "bw", "2")
        content = cluster.write(self.name, 0, os.urandom(24 * MIB))
        began = time.monotonic()
        backup = cluster.ctl_json("volume", self.name, "backup", self.name)["remoteId"]
        cluster.wait("it has made progress", lambda: self.last_job()["percent"] > 0, poll_s=0.5)
        cluster.bridge.kill()
        job = self.last_job()
        self.assertLess(job["transferredBytes"], (time.monotonic() - began + 2) * 2 * MIB)
        cluster.wait("the bridge is missed", lambda: "bridge-down" in cluster.finding_kinds())
        self.assertIn("systemctl restart storpool_bridge", cluster.ctl("explain"))
        packs = set(self.folder.glob("pack/*/*/*-0"))
        cluster.ctl("location", self.name, "update", "bw", "-")
        cluster.bridge.start()
        cluster.ctl("backup", "job", str(job["id"]), "wait")
        self.assertLess(self.last_job()["transferredBytes"], 25 * MIB)
        self.assertTrue(min(packs).exists())
        self.assert_restores(backup, content)

    def test_a_damaged_object_fails_the_restore_and_not_the_next_backup(self):
        self.add_location(self.folder)
        backup, _ = self.back_up(MIB)
        [pack] = self.folder.glob("pack/*/*/*")
        with pack.open("r+b") as file:
            file.seek(1000)
            file.write(bytes(16))
        with self.assertRaisesRegex(CommandFailed, f"{pack.name} is damaged"):
            self.restore(backup)
        with self.assertRaisesRegex(CommandFailed, f"{pack.name} is damaged"):
            self.cluster.ctl("backup", "restore", self.name, backup, "restored")
        done = self.try_ctl("backup", "verify", self.name, "data")
        self.assertEqual((done.returncode, pack.name in done.stdout), (4, True), done)
        self.assertIn("backup-damaged", self.cluster.finding_kinds())
        done = self.try_ctl("backup", "restore", self.name, backup, "db1-rest", "partial")
        self.assertEqual((done.returncode, "missing: offset 0" in done.stdout), (4, True), done)
        self.assertTrue(self.cluster.ctl_json("volume", "db1-rest", "info"))
        self.assert_restores(*self.back_up())
        self.assertEqual([one["state"] for one in self.cluster.backups(self.name)],
                         ["damaged", "ok"])

    def test_renewed_credentials_reach_a_running_job(self):
        server, cluster = self.enterContext(FaultyS3()), self.cluster
        self.addCleanup(server.shutdown)
        self.add_location(server.url, "bw", "4", **CREDENTIALS, POLL_SECONDS=1)
        backup, content = self.back_up(24 * MIB)
        cluster.ctl("location", self.name, "update", "bw", "2")
        job = cluster.ctl_json("backup", "restore", self.name, backup, "renewed", "noWait")["job"]
        cluster.wait("it has begun", lambda: self.last_job()["transferredBytes"] > 0)
        cluster.write_location(self.name, server.url, **CREDENTIALS, AWS_SESSION_TOKEN="next")
        cluster.wait("the file was read", lambda: "x-amz-security-token" in server.headers)
        refused = (403, b"<Error><Code>InvalidAccessKeyId</Code></Error>")
        server.fault = lambda _: None if "x-amz-security-token" in server.headers else refused
        cluster.ctl("backup", "job", str(job["id"]), "wait")
        cluster.attach("renewed")
        self.assertTrue(cluster.read("renewed") == content)

    def test_wrong_settings_are_named_and_not_repeated(self):
        self.add_location(self.folder, MIN_AGE_DAYS=1)
        backup, _ = self.back_up(4096)
        with self.assertRaisesRegex(CommandFailed, "younger than the MIN_AGE_DAYS"):
            self.cluster.ctl("backup", "delete", self.name, backup)
        for name, key in (("other", KEY[::-1]), ("short", "abc"), ("open", KEY)):
            write_private(self.cluster.locations / name, key)
        os.chmod(self.cluster.locations / "open", 0o644)
        for url, settings, error in (
                (self.folder, {"KEY_FILE": "other"}, "encrypted with another key"),
                (self.folder, {"KEY_FILE": ""}, "is encrypted; name its key file"),
                (self.folder, {"KEY_FILE": "short"}, "at least 32 random characters"),
                (self.folder, {"KEY_FILE": "open"}, "readable by other users"),
                (self.folder, {"KEY_FILE": KEY}, "KEY_FILE names no file"),
                (self.folder, {SECRET: "="}, "line 3 sets none of"),
                (self.folder / "missing", {}, "does not exist; create or mount it"),
                ("s3://backups", CREDENTIALS, "names neither a server nor a directory"),
                (f"http://id:{SECRET}@127.0.0.1:1/b", {}, "must not contain credentials"),
                ("http://127.0.0.1:1/b", {}, "a bucket needs credentials")):
            self.cluster.write_location(self.name, url, **settings)
            with self.assertRaisesRegex(CommandFailed, error):
                self.restore(backup)
        self.cluster.write_location(self.name, self.folder, KEY_FILE="other")
        with self.assertRaisesRegex(CommandFailed, "encrypted with another key"):
            self.cluster.ctl("location", self.name, "refresh")
        for secret in (KEY, KEY[::-1], SECRET):
            self.assertNotIn(secret, self.cluster.logs())

    def test_metadata_holds_neither_credentials_nor_key(self):
        def check(expected):
            with scratch() as folder:
                self.cluster.ctl("metadata", "backup", f"{folder}/metadata")
                stored = Path(folder, "metadata").read_bytes()
            self.assertIn(expected.encode(), stored)
            for secret in (KEY, *CREDENTIALS.values()):
                self.assertNotIn(secret.encode(), stored)

        server = self.enterContext(FaultyS3())
        self.add_location(server.url, **CREDENTIALS)
        self.back_up(4096)
        check(server.url)
        self.cluster.write_location(self.name, server.url.replace("//", f"//id:{SECRET}@"))
        with self.assertRaises(CommandFailed):
            self.cluster.ctl("location", self.name, "refresh")
        check("must not contain credentials")

    def test_schedules_run_and_are_monitored(self):
        cluster, address = self.cluster, f"127.0.0.1:{free_port()}"
        restart(cluster, cluster.metadata, metrics=address)
        self.add_location(self.folder)
        cluster.ctl("volume", self.name, "update", "tag", "env=production")
        cluster.follow_manual("Schedules", offsite=self.name, db1=self.name)
        for name in ("nightly", "hourly"):
            self.addCleanup(cluster.ctl, "schedule", name, "delete")
        token = cluster.ctl_json("token", "reader", "create", "role", "read")["token"]

        def get(path):
            request = urllib.request.Request(f"http://{address}/{path}",
                                             headers={"Authorization": f"Bearer {token}"})
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as page:
                return page.read().decode()

        cluster.wait("both are backed up", lambda: len(json.loads(get("backups"))["newest"]) == 2)
        self.assertRegex(get("metrics"),
                         rf'\nstorpool_backup_age_seconds.*volume="{self.name}". \d')
        self.assertIn("hourly", [one["tags"].get("backup-schedule")
                                 for one in cluster.ctl_json("snapshot", "list")])
        authority = f"{self.folder}/authority.pem"
        Path(authority).write_text(
            cluster.ctl(f"--cluster={cluster.cluster_file}", "access", "authority"))
        reader = {"STORPOOL_TOKEN": token, "STORPOOL_AUTHORITY": authority}
        self.assertIn("nightly", cluster.ctl("schedule", "list", settings=reader))
        with self.assertRaisesRegex(CommandFailed, "forbidden"):
            cluster.ctl("schedule", "nightly", "delete", settings=reader)

    def test_dirty_bitmaps(self):
        cluster = self.cluster
        cluster.write(self.name, 0, os.urandom(MIB))
        cluster.ctl("volume", self.name, "snapshot", "monday")
        for offset in (8192, 20 * MIB):
            cluster.write(self.name, offset, os.urandom(8192))
        cluster.ctl("volume", self.name, "snapshot", "tuesday")
        cluster.follow_manual("Changed blocks for other backup tools")
        uri, context = cluster.nbd_uri("tuesday"), "qemu:dirty-bitmap:monday"
        dirty = [(8192, 8192), (20 * MIB, 8192)]
        extents = json.loads(
            subprocess.check_output(["nbdinfo", "--json", f"--map={context}", uri]))
        self.assertEqual([(one["offset"], one["length"]) for one in extents if one["type"]], dirty)
        host, port = cluster.nbd_address.split(":")
        extents = json.loads(subprocess.check_output([
            "qemu-img", "map", "--output=json", "--image-opts", f"driver=nbd,server.type=inet,"
            f"server.host={host},server.port={port},export=tuesday,x-dirty-bitmap={context}"]))
        self.assertEqual([(one["start"], one["length"]) for one in extents if not one["data"]],
                         dirty)
        client, found = nbd.NBD(), {}
        for name in ("base:allocation", context):
            client.add_meta_context(name)
        client.connect_uri(uri)
        client.block_status(16384, 4096,
                            lambda name, _at, entries, _error: found.update({name: entries}))
        client.shutdown()
        self.assertEqual(found,
                         {"base:allocation": [16384, 0], context: [4096, 0, 8192, 1, 4096, 0]})
        for wrong in ([f"--map={context}2", uri], [f"--map={context}", cluster.nbd_uri(self.name)]):
            self.assertNotEqual(subprocess.run(["nbdinfo", *wrong], check=False).returncode, 0)


class MinioFaultsTest(unittest.TestCase):
    def test_refusals_name_their_cause_and_listings_have_pages(self):
        with scratch() as folder, Minio(folder) as minio, Site() as cluster:
            wrong = {**CREDENTIALS, "AWS_SECRET_ACCESS_KEY": "wrong" + SECRET}
            cluster.write_location("offsite", minio.url, **wrong)
            with self.assertRaisesRegex(CommandFailed, "SignatureDoesNotMatch; check the cred"):
                cluster.ctl("location", "offsite", "add")
            self.assertIn("backup-location", cluster.finding_kinds())
            cluster.write_location("offsite", minio.url + "2", **CREDENTIALS)
            with self.assertRaisesRegex(CommandFailed, "NoSuchBucket; create the bucket"):
                cluster.back_up("test")
            cluster.write_location("offsite", minio.url, **CREDENTIALS)
            job = str(cluster.ctl_json("backup", "status")["jobs"][-1]["id"])
            cluster.ctl("backup", "job", job, "retry")
            cluster.ctl("backup", "job", job, "wait")
            self.assertEqual({kind for kind in cluster.finding_kinds() if "backup" in kind}, set())
            self.assertNotIn(SECRET, cluster.logs())
            hosted = f"http://backups.localhost:{minio.address.split(':')[1]}/one"
            cluster.write_location("hosted", hosted, **CREDENTIALS)
            cluster.ctl("location", "hosted", "add")
            backup = cluster.back_up("test", "hosted")["backups"][0]["id"]
            done = offline("list", f"{minio.url}/one",
                           f"--key_file={cluster.locations}/offsite.key", **CREDENTIALS)
            self.assertIn(backup, done.stdout, done)
            for number in range(1000):  # a page of objects that sort before the backup's
                for kind in ("index", "manifest"):
                    self.assertEqual(minio.put(f"/backups/{kind}/-{number}"), 200)
            done = offline("list", f"{cluster.locations}/offsite.conf")
            self.assertIn(cluster.backups("test")[-1]["id"], done.stdout, done)


if __name__ == "__main__":
    unittest.main()
