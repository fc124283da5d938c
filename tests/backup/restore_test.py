"""Backups that need no other program: round trips, and the released format."""
import hashlib
import os
import unittest
from pathlib import Path

from tests.backup.fixture import Site, offline, scratch, write_private
from tests.backup.servers import CREDENTIALS, FaultyS3

MIB = 1 << 20
VERSION_1 = Path("tests/backup/version1")


class RoundTripTest(unittest.TestCase):
    def test_through_a_directory(self):
        self.back_up_twice_and_restore(self.enterContext(scratch()))

    def test_through_a_bucket(self):
        server = self.enterContext(FaultyS3())
        self.addCleanup(server.shutdown)
        self.back_up_twice_and_restore(server.url, **CREDENTIALS)

    def back_up_twice_and_restore(self, url, **settings):
        folder, cluster = self.enterContext(scratch()), self.enterContext(Site())
        cluster.write_location("offsite", url, **settings)
        cluster.ctl("location", "offsite", "add")
        cluster.create_volume("db1", "40M")
        content, backups = bytearray(40 * MIB), {}
        # The first write crosses the end of a chunk, and the second overwrites a part of it.
        for offset, size in ((30 * MIB, 4 * MIB), (31 * MIB + 512, 8192)):
            content[offset:offset + size] = cluster.write("db1", offset, os.urandom(size))
            job = cluster.back_up("db1")
            backups[job["backups"][0]["id"]] = bytes(content)
        self.assertEqual(len(backups), 2)
        self.assertLess(job["transferredBytes"], MIB)
        self.assertIn("no damage", cluster.follow_manual("Verify"))
        cluster.detach("db1")
        cluster.ctl("volume", "db1", "delete", "db1")

        for number, (backup, expected) in enumerate(backups.items()):
            name = f"restored{number}"
            cluster.follow_manual("Restore to a volume", BACKUP=backup, **{"db1-restored": name})
            cluster.attach(name)
            self.assertTrue(cluster.read(name) == expected, name)
            done = offline("restore", f"{cluster.locations}/offsite.conf", backup,
                           f"{folder}/{name}")
            self.assertEqual(done.returncode, 0, done)
            self.assertTrue(Path(folder, name).read_bytes() == expected, name)


class BucketTest(unittest.TestCase):
    """The released repository, on servers that behave as those of clouds do."""

    def setUp(self):
        self.folder = self.enterContext(scratch())
        write_private(f"{self.folder}/key", "the key of the repository of version 1")
        self.backup, self.digest = (VERSION_1 / "expected.txt").read_text().split()

    def server(self, root="/backups", prefix=""):
        server = self.enterContext(FaultyS3(root))
        self.addCleanup(server.shutdown)
        server.objects = {prefix + str(path.relative_to(VERSION_1)): path.read_bytes()
                          for path in VERSION_1.glob("*/*/*/*")}
        return server

    def restore(self, url, *words, **variables):
        image = Path(self.folder, "image")
        image.unlink(missing_ok=True)
        return offline("restore", url, self.backup, image, f"--key_file={self.folder}/key", *words,
                       **CREDENTIALS, **variables)

    def assert_restores(self, url, **variables):
        done = self.restore(url, **variables)
        self.assertEqual(done.returncode, 0, done)
        image = Path(self.folder, "image").read_bytes()
        self.assertEqual(hashlib.sha256(image).hexdigest(), self.digest)

    def test_a_session_token_is_signed_and_its_expiry_is_named(self):
        server = self.server()
        self.assert_restores(server.url, AWS_SESSION_TOKEN="a/token=")
        self.assertEqual(server.headers["x-amz-security-token"], "a/token=")
        self.assertIn("x-amz-security-token", server.headers["authorization"])
        server.fault = lambda _: (400, b"<Error><Code>ExpiredToken</Code></Error>")
        self.assertIn("renew the credentials", self.restore(server.url).stderr)

    def test_the_host_may_name_the_bucket(self):
        for prefix in ("", "one/", "one/two/"):
            self.assert_restores(f"{self.server('', prefix).url}/{prefix}")

    def test_redirects_are_followed_and_signed_anew(self):
        first, second = self.server(), self.server()
        moved = (f"<Error><Code>PermanentRedirect</Code><Region>eu-north-1</Region>"
                 f"<Endpoint>backups.{second.address}</Endpoint></Error>")
        for answer in ((307, f"http://{second.address}".encode()), (301, moved.encode())):
            first.fault = lambda _, answer=answer: answer
            self.assert_restores(first.url)
            self.assertEqual(second.headers["host"], second.address)
        self.assertIn("/eu-north-1/", second.headers["authorization"])
        first.fault = lambda _: (307, f"http://{first.address}".encode())
        self.assertIn("redirects too often", self.restore(first.url).stderr)

    def test_an_unreadable_index_is_rebuilt_and_an_unreadable_pack_is_listed(self):
        server = self.server()
        archived = (403, b"<Error><Code>InvalidObjectState</Code></Error>")
        server.broken[min(server.objects)] = archived
        self.assert_restores(server.url)
        server.broken[max(server.objects)] = archived
        done = self.restore(server.url)
        self.assertEqual((done.returncode, "--partial" in done.stderr), (1, True), done)
        done = self.restore(server.url, "--partial")
        self.assertEqual((done.returncode, "missing: offset" in done.stdout), (3, True), done)


class FormatTest(unittest.TestCase):
    def test_a_repository_of_version_1_is_restored(self):
        with scratch() as folder:
            write_private(f"{folder}/key", "the key of the repository of version 1")
            backup, digest = (VERSION_1 / "expected.txt").read_text().split()
            done = offline("restore", VERSION_1, backup, f"{folder}/image",
                           f"--key_file={folder}/key")
            self.assertEqual(done.returncode, 0, done)
            self.assertEqual(hashlib.sha256(Path(folder, "image").read_bytes()).hexdigest(), digest)


if __name__ == "__main__":
    unittest.main()
