"""Two clusters that share a directory: the second site, and StorPool's Python package unchanged."""
import os
import unittest

from tests.backup.fixture import Site, scratch
from tests.compat.fixture import install_packages
from tools.cluster import CommandFailed

PAGE = "docs/operations/second-site.md"
MIB = 1 << 20


class SitesTest(unittest.TestCase):
    def setUp(self):
        self.shared = self.enterContext(scratch())
        self.first, self.second = self.enterContext(Site()), self.enterContext(Site())
        for cluster in (self.first, self.second):
            cluster.write_location("offsite", self.shared, POLL_SECONDS=1)

    def await_copy(self, volume):
        self.second.wait("the newest backup has a copy", lambda: (
            copies := self.second.backups(volume)) and copies[-1]["localSnapshot"] and len(
                copies) == len(self.first.backups(volume)))

    def test_fail_over_and_back(self):
        first, second = self.first, self.second
        first.ctl("location", "offsite", "add")
        second.follow_manual("Follow", PAGE)
        first.create_volume("db1", "16M")
        first.create_volume("log1", "1M")
        for size in (16 * MIB, MIB):
            first.write("db1", 0, os.urandom(size))
            first.write("log1", 0, os.urandom(4096))
            first.ctl("volume", "groupBackup", "offsite", "db1", "log1", "wait")
            self.await_copy("db1")
        followed = second.ctl_json("backup", "status")["jobs"][-1]
        self.assertLess(followed["transferredBytes"], 2 * MIB)
        backed_up = {name: first.read(name) for name in ("db1", "log1")}
        first.write("db1", 8 * MIB, os.urandom(4096))  # never reaches the second site
        stale = first.read("db1")
        first.kill_all()

        second.follow_manual("Fail over", PAGE)
        for name, content in backed_up.items():
            second.attach(name)
            self.assertTrue(second.read(name) == content, name)
        second.write("db1", 4 * MIB, os.urandom(MIB))
        second.follow_manual("Fail back", PAGE)
        second.write("db1", 12 * MIB, os.urandom(4096))
        second.follow_manual("Fail back", PAGE)
        sent = [job["transferredBytes"] for job in second.ctl_json("backup", "status")["jobs"]
                if job["kind"] == "send back"]
        self.assertTrue(MIB < sent[0] < 1.1 * MIB and sent[1] < 0.1 * MIB, sent)

        for process in first.processes():
            process.start()
        first.wait_healthy()
        with self.assertRaisesRegex(CommandFailed, "detach it first"):
            first.follow_manual("Fail back", PAGE, block=1)
        first.detach("db1")
        kept = first.follow_manual("Fail back", PAGE, block=1).split()[-1]
        self.assertLess(first.ctl_json("backup", "status")["jobs"][-1]["transferredBytes"], 2 * MIB)
        first.attach("db1")
        first.attach(kept, "snapshot")
        self.assertTrue(first.read("db1") == second.read("db1"))
        self.assertTrue(first.read(kept) == stale)

        self.assertNotIn("warning", second.ctl_json("site", "sendBack", "offsite", "db1", "noWait"))
        second.bridge.kill()
        unseen = second.ctl_json("site", "sendBack", "offsite", "db1", "noWait")
        self.assertIn("would apply older changes", unseen["warning"])
        cancelled = second.ctl_json("backup", "job", str(unseen["job"]["id"]), "cancel")
        self.assertIn("would apply older changes", cancelled["warning"])
        self.assertIn("backup-unmarked", second.finding_kinds())
        second.bridge.start()
        second.wait("it is marked", lambda: "backup-unmarked" not in second.finding_kinds())

    def test_the_package_storpool_backs_up_and_restores(self):
        install_packages()
        from storpool import spapi
        first, second = self.first, self.second
        here, there = (spapi.Api("127.0.0.1", int(one.http_address.split(":")[1]), one.token(),
                                 transientRetries=0) for one in (first, second))
        for api in (here, there):
            api.locationAdd({"id": "b", "name": "offsite"})
            api.locationUpdate({"location": "offsite", "sendBufferSize": 4096})
        there.locationRename({"location": "offsite", "name": "remote"})
        self.assertEqual([(one.id, one.name) for one in there.locationsList()["locations"]],
                         [("b", "remote")])
        first.create_volume("db1", "1M")
        content = first.write("db1", 0, os.urandom(MIB))
        first.detach("db1")
        made = here.volumeBackup({"volume": "db1", "location": "offsite", "tags": {"k": "v"}})
        group = here.volumesGroupBackup({"location": "offsite", "volumes": ["db1", "test"]})
        self.assertEqual(set(group.backups), {"db1", "test"})
        here.volumeDelete("db1")
        first.wait("the uploads have ended", lambda: not here.exportsList()["exports"])
        second.wait("all are listed", lambda: len(there.snapshotsRemoteList()["snapshots"]) == 3)
        [remote] = [one for one in there.snapshotsRemoteList()["snapshots"]
                    if one.remoteId == made.remoteId]
        self.assertEqual((remote.name, remote.size, remote.tags), ("db1", MIB, {"k": "v"}))
        source = {"remoteLocation": "remote", "remoteId": made.remoteId, "template": "t"}
        there.volumeFromRemote({**source, "name": "restored"})
        there.snapshotFromRemote({**source, "name": "copy"})
        there.volumeCreate({"name": "unrelated", "size": MIB, "template": "t"})
        there.volumeRevert("unrelated", {"toSnapshot": "copy"})
        for name in ("restored", "unrelated"):
            second.attach(name)
            self.assertTrue(second.read(name) == content, name)
        with self.assertRaisesRegex(spapi.ApiError, "objectExists"):
            there.snapshotFromRemote({**source, "name": "copy"})

        here.snapshotCreate("test", {"name": "monday"})
        here.snapshotExport({"snapshot": "monday", "location": "offsite"})
        [export] = here.exportsList()["exports"]
        self.assertEqual((export.snapshot, export.backingUp), ("monday", False))
        there.snapshotFromRemote({**source, "remoteId": export.globalId})
        here.snapshotUnexport({"snapshot": "monday", "all": True})
        self.assertEqual(here.exportsList()["exports"], [])
        here.snapshotsRemoteUnexport({"remoteSnapshots": [
            {"location": "offsite", "globalSnapshotId": one.remoteId}
            for one in here.snapshotsRemoteList()["snapshots"]]})
        self.assertEqual(here.snapshotsRemoteList()["snapshots"], [])
        here.locationRemove({"location": "offsite"})
        self.assertEqual(here.locationsList()["locations"], [])


if __name__ == "__main__":
    unittest.main()
