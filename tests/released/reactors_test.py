"""A rolling upgrade from a release, under writes, that ends with several reactors in every node."""
import os
import re
import unittest

from tests.integration.fixture import restart, wait_for_writes
from tests.integration.load import Load
from tests.released import mixed_test, releases


class TwoDisksPerNode(mixed_test.MixedCluster):
    def new_cluster(self):
        cluster = super().new_cluster()
        cluster.disks_per_node = 2
        return cluster


def log_of(process):
    return process.log_tail(lines=100_000)


class ReactorsTest(unittest.TestCase):
    def restart(self, cluster, process, load, check=True):
        if process.role == "node" and check:
            cluster.ctl("--watch", "maintenance", "check", "node", str(process.number))
        if process.role != "metadata":
            process.set_flags(reactors=2)
        cluster.upgrade(process)
        wait_for_writes(cluster, load.writer)

    def raise_level(self, cluster, load):
        nodes = list(cluster.nodes.values())
        for node in nodes:
            self.assertNotIn("on reactor 1", log_of(node))
        remedy = re.search("one reactor serves all disks: .* run 'storpoolctl (.*)', then "
                           "restart this node", log_of(nodes[0]))
        cluster.ctl(*remedy.group(1).split())
        for node in nodes:
            self.restart(cluster, node, load)

    @releases.repeated()
    def test_rolling_upgrade(self, release):
        programs = releases.programs_of(release)
        released = {"node1", "node2", "node3", "metadata", "client1"}
        with TwoDisksPerNode(programs, released) as cluster, Load(cluster, self) as load:
            cluster.wait_healthy()
            first, *others = nodes = list(cluster.nodes.values())
            if release in releases.FROM_LEVEL_4:  # one released node has several reactors, too
                restart(cluster, nodes[-1], reactors=2)
                self.assertIn("on reactor 1", log_of(nodes[-1]))
                os.truncate(nodes[-1].log, 0)
            # One node goes ahead of metadata, and so works with each kind of released daemon.
            self.restart(cluster, first, load, check=release != releases.FIRST)
            for process in (cluster.metadata, *others, cluster.client):
                self.restart(cluster, process, load)
            reconnects = load.writer.reconnects
            if release in releases.BELOW_LEVEL_4:
                self.raise_level(cluster, load)
            for node in nodes:
                self.assertIn("on reactor 1", log_of(node))
            mixed_test.snapshot_and_clone(cluster)
            load.kill_and_bring_back(2)
            self.assertEqual(load.writer.reconnects, reconnects)
            servers = [s for s in cluster.ctl_json("service", "list") if s["kind"] == "server"]
            self.assertEqual(len(servers), len(nodes))


if __name__ == "__main__":
    unittest.main()
