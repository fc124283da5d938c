"""From one metadata daemon to three by tickets, and back to one. Each runs its own member of etcd,
and a volume is in use throughout."""
import os
import shutil
import time
import unittest

from tests.integration.fixture import VOLUME, in_background, wait_for_writes
from tests.integration.shared_metadata import SharedMetadataCluster, port_pair
from tests.integration.stamps import StampWriter
from tools.cluster import CommandFailed


class MetadataMembersTest(unittest.TestCase):
    def test_from_one_to_three_and_back(self):
        with SharedMetadataCluster(size_mib=64) as cluster:
            writer = StampWriter(cluster.nbd_uri(VOLUME), blocks=2048, seed=3)
            running = in_background(writer.run)
            wait_for_writes(cluster, writer)
            self.assertIn("metadata share", self.refusal(cluster, "metadata", "add"))
            cluster.change("one")
            print(f"no changes for {self.share(cluster):.1f} s while the log moved")
            cluster.change("shared")

            self.refuses_bad_tickets(cluster)
            for number in (1, 2):
                cluster.join(number, *self.place_of(number))
                self.wait_for(cluster, number + 1)
            cluster.change("three")
            self.assertEqual(cluster.ctl_json("metadata", "status")["outlook"],
                             "any one may be lost")

            # A machine is lost, and joins anew with an empty disk before anybody has removed it.
            lost = cluster.leader()
            lost.kill()
            began = time.monotonic()
            cluster.change("after")
            print(f"no changes for {time.monotonic() - began:.1f} s after a machine was lost")
            shutil.rmtree(cluster.folder_of(lost.number))
            ticket = cluster.ctl_json("metadata", "add")["ticket"]
            cluster.ctl("metadata", "join", ticket, "folder", cluster.folder_of(lost.number),
                        *self.place_of(lost.number))
            lost.start()
            cluster.wait("the former one is away", lambda: "away" in [
                one["status"] for one in cluster.ctl_json("metadata", "status")["daemons"]])
            cluster.ctl("metadata", "remove", cluster.addresses[lost.number])
            self.wait_for(cluster, 3)

            # Leaders are removed while they run; the last one takes its log back.
            left = cluster.all_metadata()
            while len(left) > 1:
                leader = cluster.leader()
                left.remove(leader)
                cluster.ctl("metadata", "remove", cluster.addresses[leader.number], "force")
                leader.popen.wait(timeout=60)
                self.assertIn("was removed", leader.log_tail())
                leader.popen = None  # it was to end
                self.wait_for(cluster, len(left))
            last = left[0]
            cluster.change("last")
            folder = cluster.folder_of(last.number)
            self.assertIn("in use", self.refusal(cluster, "metadata", "unshare", folder))
            last.stop()
            began = time.monotonic()
            cluster.ctl("metadata", "unshare", folder)
            last.start()
            cluster.change("alone")
            print(f"no changes for {time.monotonic() - began:.1f} s while the log came back")
            self.assertFalse(os.path.exists(os.path.join(folder, "etcd")))
            self.assertEqual(cluster.ctl_json("metadata", "status")["etcd"], [])
            self.assertLessEqual({"one", "shared", "three", "after", "last", "alone"},
                                 set(cluster.ctl_json("placementGroup", "list")))
            writer.stop = True
            running.result()
            self.assertEqual(writer.reconnects, 0)
            self.assertEqual(writer.verify(), [])

    def setUp(self):
        self.ports = [port_pair() for _ in range(3)]

    def place_of(self, number):
        """Where the member of etcd of this daemon is."""
        return "address", "127.0.0.1", "port", str(self.ports[number])

    def share(self, cluster):
        cluster.metadata.stop()
        began = time.monotonic()
        cluster.ctl("metadata", "share", cluster.folder_of(0), *self.place_of(0))
        cluster.metadata.start()
        cluster.change("sharing")
        return time.monotonic() - began

    def wait_for(self, cluster, count):
        """So many daemons, each with a member of etcd that has its vote."""
        def well():
            status = cluster.ctl_json("metadata", "status")
            return all(sorted(one["status"] for one in status[kind]) ==
                       ["follows"] * (count - 1) + ["leads"] for kind in ("daemons", "etcd"))
        cluster.wait(f"{count} are well", well)

    def refuses_bad_tickets(self, cluster):
        ticket = cluster.ctl_json("metadata", "add")["ticket"]
        folder = os.path.join(cluster.folder, "nowhere")

        def refusal(ticket, *more):
            return self.refusal(cluster, "metadata", "join", ticket, "folder", folder, *more)

        here = ("address", "127.0.0.1")
        self.assertIn("invalid or incomplete", refusal(ticket[:-1], *here))
        self.assertIn("STORPOOL_METADATA_LISTEN", refusal(ticket))
        self.assertIn("holds the metadata", self.refusal(
            cluster, "metadata", "join", ticket, "folder", cluster.folder_of(0), *here))
        cluster.ctl("metadata", "join", ticket, "folder", folder, *here)
        folder += "2"
        self.assertIn("already used", refusal(ticket, *here))

    def refusal(self, cluster, *words):
        with self.assertRaises(CommandFailed) as refused:
            cluster.ctl(*words)
        return str(refused.exception)


if __name__ == "__main__":
    unittest.main()
