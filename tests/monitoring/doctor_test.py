"""`doctor` on a real network of namespaces, and the files of `cg conf` before systemd's eyes."""

import contextlib
import glob
import json
import os
import subprocess
import tempfile
import unittest

from tests.chaos import network
from tests.chaos.hosted_cluster import HOSTS, HostedCluster, running
from tests.integration.fixture import programs

CPUS = "sys/devices/system/cpu"


def write(root, path, text):
    os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
    with open(os.path.join(root, path), "w", encoding="ascii") as file:
        file.write(text)


class DoctorTest(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.folder = stack.enter_context(
            tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")))

    def said_of_nodes(self, cluster):
        done = subprocess.run(cluster.hosts["node1"].command(
            [cluster.programs["storpoolctl"], f"--metadata={cluster.metadata_address}",
             f"--cluster={cluster.cluster_file}", "-j", "doctor"]),
            capture_output=True, check=False)
        advice = json.loads(done.stdout)["data"]
        self.assertEqual(done.returncode, 4 if advice else 0)
        return "\n".join(one["text"] for one in advice if "node" in one["text"]
                         and "round trip" not in one["text"])

    def test_the_network(self):
        if WITHOUT_NETWORK:
            self.skipTest(WITHOUT_NETWORK)
        with network.Network(HOSTS) as lan, running(HostedCluster(
                self.folder, programs(), lan, "tests/chaos/libdevice_fault.so")) as cluster:
            self.assertEqual(self.said_of_nodes(cluster), "")
            hosts = lan.hosts
            for name in ("node1", "node2"):  # The switch between them stays at 1500.
                network.ip("link set lan mtu 9000", host=hosts[name])
            lan.cut(hosts["node4"], hosts["node1"])
            said = self.said_of_nodes(cluster)
            self.assertRegex(said, "packets of 9000 bytes to node 2 .* are dropped")
            self.assertRegex(said, "the MTU is 9000 here, and 1500 at node 3")
            self.assertRegex(said, "node 4 .* cannot be reached from here")
            listed = cluster.ctl_json("cg", "print")
            self.assertIn(str(cluster.nodes[1].pid), [one["pid"] for one in listed])

    def test_systemd_takes_the_share(self):
        for version in (1, 2):
            root = os.path.join(self.folder, str(version))
            write(root, f"{CPUS}/online", "0-7")
            write(root, "proc/meminfo", "MemTotal: 33554432 kB")
            write(root, "sys/fs/cgroup/cgroup.controllers", "cpuset memory" * (version == 2))
            storpoolctl = programs()["storpoolctl"]
            subprocess.run([storpoolctl, "cg", "conf", "memory", "4G", "root", root], check=True)
            units = os.path.join(root, "etc/systemd/system")
            write(units, "storpool_node.service", "[Service]\nExecStart=/bin/true\n")
            done = subprocess.run(
                ["systemd-analyze", "verify", "--man=no", "storpool_node.service", "storpool.slice",
                 "machine.slice", "user.slice"], env={"SYSTEMD_UNIT_PATH": units + ":"},
                capture_output=True, text=True, check=False)
            self.assertEqual((done.returncode, done.stderr), (0, ""))
            subprocess.run([storpoolctl, "cg", "remove", "root", root], check=True)
            self.assertEqual(glob.glob(f"{root}/etc/**/*.conf", recursive=True), [])


if __name__ == "__main__":
    WITHOUT_NETWORK = network.enter()
    unittest.main()
