"""A cluster grows from 3 to 24 disks under verified load, and its chain table grows with it."""
import os
import unittest

from tests.integration.aging import AgedCluster
from tests.integration.fixture import MIB, wait_for_writes
from tests.integration.load import Load


def add_disks(cluster, per_node):
    for node in cluster.nodes:
        for disk in range(node * 100 + cluster.disks_per_node + 1, node * 100 + per_node + 1):
            path = os.path.join(cluster.folder, f"disk{disk}")
            cluster.ctl(f"disk init {path} id {disk} size {cluster.disk_size} sparse "
                        f"cluster {cluster.cluster_file}")
            cluster.ctl(f"disk add {path} server {node}")
            cluster.ctl(f"placementGroup default addDisk {disk}")
    cluster.disks_per_node = per_node


def chains_by_disk(cluster):
    return [disk["chains"] for disk in cluster.ctl_json("disk", "list").values()]


def is_balanced(cluster):
    chains = chains_by_disk(cluster)
    return (not cluster.ctl_json("relocator", "status")["volumesToRelocate"]
            and min(chains) >= 16 and sum(chains) / len(chains) >= 0.9 * max(chains))


class ClusterGrowthTest(unittest.TestCase):
    def test_from_3_to_24_disks(self):
        with AgedCluster(size_mib=16384, disk_size="16G") as cluster:
            self.assertEqual(chains_by_disk(cluster), [64] * 3)
            with Load(cluster, self, stride=8 * MIB) as load:
                for per_node in (2, 4, 8):
                    add_disks(cluster, per_node)
                    cluster.wait("the chains are spread", lambda: is_balanced(cluster), 400, 1)
                    cluster.wait_healthy()
                    wait_for_writes(cluster, load.writer)
                    print(f"{3 * per_node} disks: {sum(chains_by_disk(cluster)) // 3} chains, "
                          f"longest pause {load.writer.longest_gap_s:.2f} s", flush=True)
                self.assertEqual(load.writer.reconnects, 0)
            self.assertGreaterEqual(sum(chains_by_disk(cluster)), 3 * 256)


if __name__ == "__main__":
    unittest.main()
