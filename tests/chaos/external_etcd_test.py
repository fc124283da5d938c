"""An external etcd whose members are on hosts of their own."""
import signal
import unittest

from tests.chaos import network
from tests.integration.fixture import RunningCluster, end_in_order, programs
from tests.integration.shared_metadata import SharedMetadata


class SpreadEtcd(SharedMetadata):
    hosts = ()

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        own = f"{network.NETWORK}{network.OWN_NUMBER}"
        self.addresses = [one.replace("127.0.0.1", own) for one in self.addresses]

    def _etcd_addresses(self):
        return [[f"{host.address}:{port}" for host in self.hosts] for port in (2380, 2379)]

    def _etcd_process(self, member, command):
        return super()._etcd_process(member, self.hosts[member].command(command))


class SpreadEtcdCluster(RunningCluster):
    def new_cluster(self):
        return SpreadEtcd(self.folder, programs(), nodes=1, disk_size=self.disk_size, sparse=True)


class ExternalEtcdTest(unittest.TestCase):
    def test_a_cut_between_followers_is_reported(self):
        net = self.enterContext(network.Network(range(3)))
        cluster = self.enterContext(SpreadEtcdCluster(size_mib=64, nodes=1, replication=1))
        cluster.hosts = list(net.hosts.values())
        cluster.share()

        def status():
            return cluster.ctl_json("metadata", "status")

        def followers():
            return sorted(one["address"] for one in status()["etcd"] if one["status"] == "follows")

        cluster.wait("all are well", lambda: (
            len(followers()) == 2 and status()["outlook"] == "any one may be lost"))
        ends = followers()
        leader, = {one["address"] for one in status()["etcd"]} - set(ends)
        one, other = (host for host in cluster.hosts if f"{host.address}:2379" in ends)
        net.cut(one, other)
        outlook = f"if etcd at {leader} is lost, nothing can be changed"
        cluster.wait("the cut is noticed", lambda: status()["outlook"] == outlook, poll_s=0.5)
        self.assertIn(f"the link between etcd at {ends[0]} and etcd at {ends[1]} is broken",
                      cluster.ctl("status"))
        net.connect(one, other)
        cluster.wait("the repair is noticed", lambda: not status()["warnings"], poll_s=0.5)


if __name__ == "__main__":
    if why_not := network.enter():
        raise unittest.SkipTest(f"needs network namespaces: {why_not}")
    signal.signal(signal.SIGTERM, end_in_order)
    unittest.main()
