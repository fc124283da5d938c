"""Where real daemons send direct reads, by their metrics. The client shares a host with node 1.

How reads spread under load depends on the speed of each process, so tests/sim/direct_reads_test.cc
checks that in virtual time.
"""
import subprocess
import unittest

from tests.integration.aging import age
from tests.integration.fixture import VOLUME, restart
from tests.monitoring.monitored import MonitoredCluster, direct_reads, total

BLOCKS = 8192  # of the volume


class DirectReadsTest(unittest.TestCase):
    def fio(self, cluster, pattern, depth):
        subprocess.run(["fio", "--name=v", "--ioengine=nbd", f"--uri={cluster.nbd_uri(VOLUME)}",
                        f"--rw={pattern}", "--bs=4k", f"--iodepth={depth}", "--verify=crc32c",
                        f"--do_verify={int('read' in pattern)}", "--verify_state_save=0"],
                       check=True, stdout=subprocess.DEVNULL)

    def read_shares(self, cluster, read):
        def served():
            return [total(cluster, f"node{node}", "disk_bytes_total", 'op="read"', 'hop="store"')
                    for node in cluster.nodes]
        before = served()
        read()
        more = [now - then for now, then in zip(served(), before, strict=True)]
        print([round(one / sum(more), 4) for one in more])
        return [one / sum(more) for one in more]

    def test_reads_prefer_the_local_node_and_are_direct_until_a_second_writer_comes(self):
        with MonitoredCluster(size_mib=BLOCKS // 256) as cluster:
            age(cluster, "t")
            # Named as in Kubernetes. The other test has the same host name as the node.
            restart(cluster, cluster.client, never_paused=True, host="host1-client")
            cluster.ctl("attach", "volume", VOLUME, "client", "1")
            self.fio(cluster, "write", 32)
            # A client that did not know its host would read a third from each node. On a busy
            # machine the local node is sometimes slow, and is then avoided.
            shares = self.read_shares(cluster, lambda: self.fio(cluster, "randread", 1))
            self.assertGreater(shares[0], 0.8)
            # Under load every mirror answers, and fio verifies what it returns.
            shares = self.read_shares(cluster, lambda: self.fio(cluster, "randread", 128))
            self.assertGreater(min(shares), 0)
            self.assertGreater(direct_reads(cluster, 1), BLOCKS)

            second = cluster._new_client(2, f"127.0.0.1:{cluster._port()}")
            self.addCleanup(second.kill)
            second.start()
            cluster.wait("client 2 is up", lambda: any(
                s["up"] and s["name"] == "client 2" for s in cluster.ctl_json("service", "list")))
            cluster.ctl("attach", "volume", VOLUME, "client", "2")
            before = direct_reads(cluster, 1)
            self.fio(cluster, "randread", 32)
            self.assertEqual(direct_reads(cluster, 1), before)

            cluster.ctl("detach", "volume", VOLUME, "client", "2")
            restart(cluster, cluster.client, direct_reads=False)
            cluster.ctl("attach", "volume", VOLUME, "client", "1")
            self.fio(cluster, "randread", 32)
            self.assertEqual(direct_reads(cluster, 1), 0)

    def test_storpoolctl_reads_on_the_host_of_its_setting(self):
        with MonitoredCluster(size_mib=32) as cluster:
            cluster.wait("space is reported", lambda: cluster.ctl_json("capacity")["free"] > 0)
            settings = {"STORPOOL_HOST": "host3", "STORPOOL_CLUSTER": cluster.cluster_file}
            shares = self.read_shares(cluster, lambda: cluster.ctl(
                "bench template t size 32M blockSize 4K depth 1 only read", settings=settings))
            self.assertGreater(shares[2], 0.8)


if __name__ == "__main__":
    unittest.main()
