"""The trash, tags and the audit log, through storpoolctl and real daemons."""
import csv
import io
import json
import os
import subprocess
import unicodedata
import unittest

from tests.integration.fixture import VOLUME, RunningCluster
from tests.integration.shared_metadata import SharedMetadataCluster
from tests.monitoring.newcomer import Newcomer, findings_of
from tools.cluster import CommandFailed


class VolumesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(RunningCluster(nodes=1, replication=1))

    def qemu_io(self, volume, command):
        self.cluster.ctl(f"attach volume {volume} client {self.cluster.client_id}")
        subprocess.run(["qemu-io", "-f", "raw", "-c", command, self.cluster.nbd_uri(volume)],
                       check=True)
        self.cluster.ctl(f"detach volume {volume} all")

    def test_undelete_after_a_rescan(self):
        ctl = self.cluster.ctl
        self.assertIn("The trash is off", ctl("trash list"))
        ctl("mgmtConfig trashRetention 24h")
        ctl("volume db create size 64M template t")
        self.qemu_io("db", "write -P 7 0 1M")
        restore = ctl("volume db delete db").split("restore it: ")[1]
        [entry] = self.cluster.ctl_json("trash list")
        self.assertEqual((entry["name"], entry["storedSize"]), ("db", 1 << 20))
        ctl("metadata rescan force yes")
        self.assertIn("held", Newcomer(self.cluster).apply("trash-held", "confirm"))
        self.assertNotIn("trash-held", [one["kind"] for one in findings_of(self.cluster)])
        ctl(restore)
        self.qemu_io("db", "read -P 7 0 1M")
        ctl("volume db delete db skipTrash")
        for purge in ("trash purge db", "trash purgeAll"):
            ctl("volume db create size 64M template t")
            ctl("volume db delete db")
            ctl(purge)
            self.assertEqual(self.cluster.ctl_json("trash list"), [])

    def test_tag_values_stay_text(self):
        ctl = self.cluster.ctl
        for value in ("Müller<ann@example.com>", "東京 size 1M shrinkOk", '=1+1,"a";\\ b=c',
                      "two\nlines\r\x1b[2J\u009b\u202e."):
            ctl("volume", VOLUME, "update", "tag", f"note={value}")
            self.assertEqual(self.cluster.ctl_json("volume list")[0]["tags"], {"note": value})
            [row] = csv.DictReader(io.StringIO(ctl("-c", "volume list")))
            shown = row["tags"].removeprefix("note=")
            self.assertEqual(json.loads(shown) if shown[0] == '"' else shown, value)
            lines = ctl("volume list", settings={"LC_ALL": "C.UTF-8"}).splitlines()
            self.assertTrue("".join(lines).isprintable())
            self.assertEqual({sum(1 + (unicodedata.east_asian_width(c) == "W") for c in line)
                              for line in lines}, {len(lines[0])})
        self.assertEqual(len(self.cluster.ctl_json("audit list match Müller")), 1)
        for value in (b"M\xfcller", b"\x80", b"\xe2\x82", b"\xc0\x80", b"\xed\xa0\x80"):
            refused = subprocess.run(
                [self.cluster.programs["storpoolctl"], "volume", VOLUME, "update", "tag",
                 b"note=" + value, f"--metadata={self.cluster.metadata_address}"],
                capture_output=True, check=False)
            self.assertIn(b"the tag is not UTF-8", refused.stderr)


class AuditTest(unittest.TestCase):
    def test_the_log_spans_leaders(self):
        cluster = self.enterContext(SharedMetadataCluster(nodes=1, replication=1))
        cluster.share()
        cluster.change("audited-first")
        first = cluster.leader()
        first.stop()
        cluster.change("audited-second")
        with self.assertRaises(CommandFailed):
            cluster.ctl("placementGroup audited-third delete audited-third")
        with self.assertRaisesRegex(CommandFailed, f"{cluster.addresses[first.number]} are miss"):
            cluster.ctl("audit list")
        first.start()
        cluster.wait("all logs are readable", lambda: cluster.ctl("audit list"))
        entries = cluster.ctl_json("audit list match audited-")
        self.assertEqual([(one["request"].split('"')[1], one["result"]) for one in entries],
                         [("audited-first", "done"), ("audited-second", "done"),
                          ("audited-third", "objectDoesNotExist")])
        self.assertNotEqual(entries[0]["metadata"], entries[1]["metadata"])
        self.assertEqual(cluster.ctl_json("audit list count 2"), entries[1:])
        self.assertEqual(cluster.ctl_json("audit list since", entries[0]["time"])[-3:], entries)
        self.assertEqual(cluster.ctl_json("audit list since 2099-01-01"), [])

        authority = os.path.join(cluster.folder, "authority.pem")
        with open(authority, "w", encoding="ascii") as file:
            file.write(cluster.ctl(f"--cluster={cluster.cluster_file}", "access authority"))

        def list_as(role):
            token = cluster.ctl(f"token {role} create role {role}")
            return cluster.ctl("audit list", settings={"STORPOOL_TOKEN": token,
                                                       "STORPOOL_AUTHORITY": authority})
        self.assertIn("audited-first", list_as("admin"))
        with self.assertRaisesRegex(CommandFailed, "forbidden"):
            list_as("operate")


if __name__ == "__main__":
    unittest.main()
