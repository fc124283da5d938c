"""A cluster of a release becomes one with three metadata daemons while its volume is in use; its
nodes and its client stay as they are."""
import time
import unittest

from tests.integration.fixture import VOLUME, in_background, wait_for_writes
from tests.integration.shared_metadata import SharedMetadata
from tests.integration.stamps import StampWriter
from tests.released import releases
from tests.released.mixed_test import DaemonsOfTwoReleases, MixedCluster

EVERYBODY = {"metadata", "node1", "node2", "node3", "client1"}


class SharedMetadataOfRelease(SharedMetadata, DaemonsOfTwoReleases):
    """Its further daemons are of today."""


class ReleasedCluster(MixedCluster):
    def new_cluster(self):
        return SharedMetadataOfRelease(self.folder, self.released_programs, self.released,
                                       nodes=self.nodes, disk_size=self.disk_size, sparse=True)


class SharedMetadataTest(unittest.TestCase):
    @releases.repeated()
    def test_from_one_of_a_release_to_three(self, release):
        with ReleasedCluster(releases.programs_of(release), EVERYBODY) as cluster:
            self.share_and_lose_the_leader(cluster)

    def share_and_lose_the_leader(self, cluster):
        writer = StampWriter(cluster.nbd_uri(VOLUME), blocks=2048, seed=7)
        running = in_background(writer.run)
        wait_for_writes(cluster, writer)
        cluster.upgrade(cluster.metadata)
        print(f"no changes for {cluster.share():.1f} s while the log moved")
        cluster.change("before")
        killed = cluster.leader()
        killed.kill()
        began = time.monotonic()
        cluster.change("after")
        print(f"no changes for {time.monotonic() - began:.1f} s after the leader's death")
        self.assertLessEqual({"before", "after"}, set(cluster.ctl_json("placementGroup", "list")))
        # Nodes and the client of the release find the next leader, too: it throws a lost node out.
        cluster.nodes[2].kill()
        wait_for_writes(cluster, writer)
        writer.stop = True
        running.result()
        self.assertEqual(writer.reconnects, 0)
        self.assertEqual(writer.verify(), [])
        # What waits for a level comes to such a cluster, too.
        killed.start()
        for process in (cluster.nodes[2], cluster.nodes[1], cluster.nodes[3], cluster.client):
            cluster.upgrade(process)
        cluster.ctl("metadata", "level", "raise")
        cluster.ctl("iscsi", "config", "portalGroup", "san", "create")


if __name__ == "__main__":
    unittest.main()
