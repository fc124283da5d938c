"""Backups that need no other program: round trips, and the released format."""
import hashlib
import os
import unittest
from pathlib import Path

from tests.backup.fixture import Site, offline, scratch, write_private
from tests.backup.servers import CREDENTIALS, FaultyS3

MIB = 1 << 20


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


class FormatTest(unittest.TestCase):
    def test_a_repository_of_version_1_is_restored(self):
        with scratch() as folder:
            write_private(f"{folder}/key", "the key of the repository of version 1")
            backup, digest = Path("tests/backup/version1/expected.txt").read_text().split()
            done = offline("restore", "tests/backup/version1", backup, f"{folder}/image",
                           f"--key_file={folder}/key")
            self.assertEqual(done.returncode, 0, done)
            self.assertEqual(hashlib.sha256(Path(folder, "image").read_bytes()).hexdigest(), digest)


if __name__ == "__main__":
    unittest.main()
