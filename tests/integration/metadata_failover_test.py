"""Metadata on several machines: whoever is lost, changes go on, and what was done stays done."""
import os
import random
import statistics
import time
import unittest

from tests.chaos.time_limits import report_time
from tests.integration.fixture import VOLUME, in_background, wait_for_writes
from tests.integration.shared_metadata import SharedMetadataCluster, stand_still
from tests.integration.stamps import StampWriter

ROUNDS = 5
SEED = 20


class MetadataFailoverTest(unittest.TestCase):
    def test_one_becomes_three_and_each_may_be_lost(self):
        rng = random.Random(SEED)
        with SharedMetadataCluster(size_mib=64) as cluster:
            writer = StampWriter(cluster.nbd_uri(VOLUME), blocks=2048, seed=SEED)
            running = in_background(writer.run)
            wait_for_writes(cluster, writer)
            print(f"no changes for {cluster.share():.1f} s while the log moved")
            made, pauses = [], []

            def change():
                made.append(f"g{len(made)}")
                cluster.change(made[-1])

            change()
            for number in range(ROUNDS):
                leader = cluster.leader()
                victim = leader if number % 2 == 0 else rng.choice(
                    cluster.all_metadata() + cluster.etcd)
                kill = rng.random() < 0.5
                victim.kill() if kill else stand_still(victim, True)
                began = time.monotonic()
                change()
                pauses.append(time.monotonic() - began)
                print(f"{'killed' if kill else 'stopped'} {victim.role} {victim.number}"
                      f"{', which led' if victim is leader else ''}: {pauses[-1]:.2f} s")
                victim.start() if kill else stand_still(victim, False)
                change()
            self.lose_a_folder(cluster)
            change()
            there = cluster.ctl_json("placementGroup", "list")
            self.assertLessEqual(set(made), set(there))
            report_time("metadata failover", max(pauses))
            report_time("median metadata failover", statistics.median(pauses[::2]))
            cluster.wait_healthy()
            writer.stop = True
            running.result()
            self.assertEqual(writer.reconnects, 0)
            report_time("I/O pause during metadata failover", writer.longest_gap_s)
            self.assertEqual(writer.verify(), [])


    def lose_a_folder(self, cluster):
        """A follower whose store was damaged takes the state of the leader, and can lead then."""
        leader = cluster.leader()
        follower = next(one for one in cluster.all_metadata() if one is not leader)
        follower.kill()
        store = os.path.join(cluster.folder_of(follower.number), "store")
        damaged = [name for name in os.listdir(store) if name.startswith("MANIFEST")]
        for name in damaged:
            with open(os.path.join(store, name), "r+b") as f:
                f.write(b"damaged")
        self.assertTrue(damaged)
        follower.start()
        cluster.wait("it has the state of another one", lambda: "has the leader's state"
                     in follower.log_tail(1000))
        for one in cluster.all_metadata():
            if one is not follower:
                one.kill()
        cluster.wait("it leads", lambda: cluster.leader() is follower)
        for one in cluster.all_metadata():
            if one is not follower:
                one.start()


if __name__ == "__main__":
    unittest.main()
