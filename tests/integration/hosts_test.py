"""Hosts of a cluster that was set up by hand, whose daemons know only the first metadata address:
a rack, the removal of that first host under verified writes, and a shutdown."""
import json
import os
import subprocess
import unittest

from tests.integration.fixture import (
    VOLUME,
    RunningCluster,
    in_background,
    programs,
    wait_for_line,
    wait_for_writes,
)
from tests.integration.shared_metadata import SharedMetadata, listens, port_pair
from tests.integration.stamps import StampWriter
from tools.cluster import Cluster, CommandFailed, Process


class Hosts(SharedMetadata):
    """Node N and metadata daemon N - 1 are on hostN; the client has a host of its own."""

    daemons = 4

    def start(self):
        Cluster.start(self)
        self.metadata_address = ",".join(self.addresses)
        self.places = [("address", "127.0.0.1", "port", str(port_pair())) for _ in self.addresses]

    def _process(self, role, number, command, disks=()):
        process = super()._process(role, number, command, disks)
        host = {"metadata": f"host{number + 1}", "node": f"host{number}", "client": "guests"}[role]
        process.set_flags(host=host)
        if role != "metadata":
            process.set_flags(state_folder=os.path.join(self.folder, host))
        return process

    def share(self):
        self.metadata.stop()
        self.ctl("metadata", "share", self.folder_of(0), *self.places[0])
        self.metadata.start()
        self.wait_for_votes(1)
        for number in (1, 2):
            self.join(number, *self.places[number])
            self.wait_for_votes(number + 1)

    def wait_for_votes(self, count):
        def all_vote():
            status = self.ctl_json("metadata", "status")
            return all(sorted(one["status"] for one in status[kind]) ==
                       ["follows"] * (count - 1) + ["leads"] for kind in ("daemons", "etcd"))
        self.wait(f"{count} daemons vote", all_vote)

    def operator(self, command):
        """storpoolctl on a workstation that is configured with the first address only."""
        done = subprocess.run(
            [self.programs["storpoolctl"], "-B", *command.removeprefix("storpoolctl").split()],
            stdout=subprocess.PIPE, text=True, timeout=300, check=True,
            env={"STORPOOL_METADATA": self.addresses[0], "STORPOOL_CLUSTER": self.cluster_file,
                 "STORPOOL_STATE_FOLDER": os.path.join(self.folder, "operator")})
        return done.stdout

    def hosts(self):
        return {one["name"]: one for one in json.loads(self.operator("-j host list"))["data"]}

    def removal_remedies(self):
        [finding] = [one for one in self.ctl_json("explain") if one["kind"] == "host-removal"]
        return [remedy["commands"][0] for remedy in finding["remedies"]]


class HostsCluster(RunningCluster):
    def new_cluster(self):
        return Hosts(self.folder, programs(), nodes=self.nodes, sparse=True)


class HostsTest(unittest.TestCase):
    def assert_stop(self, processes, reason):
        for process in processes:
            self.assertEqual(process.popen.wait(60), 0, process.log_tail())
            self.assertIn(reason, process.log_tail(40))

    def remove_the_first_host(self, cluster):
        cluster.wait_healthy()
        with self.assertRaisesRegex(CommandFailed, "2 of the 3 daemons"):
            cluster.ctl("host host1 remove")
        cluster.join(3, *cluster.places[3])
        cluster.wait_for_votes(4)
        cluster.operator("host host1 remove noWait")
        follow, cancel = cluster.removal_remedies()
        cluster.operator(cancel)
        self.assertEqual(cluster.hosts()["host1"]["status"], "up")
        self.assertIn("host1 is removed", cluster.operator(follow))
        first = [cluster.metadata, cluster.nodes[1]]
        self.assert_stop(first, "was removed")
        for process in first:
            process.start()
        self.assert_stop(first, "was removed")
        cluster.wait_for_votes(3)
        cluster.wait_healthy()
        print(cluster.operator("host list"))
        self.assertEqual({name: one["status"] for name, one in cluster.hosts().items()}, {
            "host1": "removed", "host2": "up", "host3": "up", "host4": "up", "guests": "up"})

    def test_the_first_host_is_removed_and_the_others_are_shut_down(self):
        with HostsCluster(size_mib=64, nodes=4) as cluster:
            cluster.share()
            cluster.operator("host host2 rack b")
            self.assertEqual(cluster.service(cluster.nodes[2])["faultSet"], "b")
            for kind, host in (("disk", "host4"), ("service", "host4"), ("attach", "guests")):
                self.assertIn(host, cluster.ctl(kind, "list"))
            writer = StampWriter(cluster.nbd_uri(VOLUME), blocks=2048, seed=5)
            running = in_background(writer.run)
            self.remove_the_first_host(cluster)
            wait_for_writes(cluster, writer)
            with self.assertRaisesRegex(CommandFailed, f"volume {VOLUME} is being read or written"):
                cluster.ctl("cluster shutdown")
            writer.stop = True
            running.result()
            self.assertEqual(writer.reconnects, 0)

            others = [process for process in cluster.processes() if process.running()]
            cluster.operator("cluster shutdown")
            self.assert_stop(others, "the cluster is shutting down")
            # No mirror is behind, so any one is enough. All find metadata without the first host.
            for process in (*cluster.more_metadata, cluster.nodes[2], cluster.client):
                process.start()
            cluster.wait("the volume is served", lambda: subprocess.run(
                ["qemu-io", "-f", "raw", "-c", "read 0 4k", cluster.nbd_uri(VOLUME)], timeout=60,
                capture_output=True, check=False).returncode == 0, poll_s=1)
            self.assertEqual(writer.verify(), [])
            self.assertIn("(host host3)", cluster.operator("explain"))

    def test_a_join_does_not_displace_a_member_that_is_back(self):
        with HostsCluster(size_mib=64, nodes=1, replication=1) as cluster:
            cluster.share()
            members = {one["name"] for one in cluster.ctl_json("metadata", "status")["etcd"]}
            third = cluster.more_metadata[1]
            ticket = cluster.ctl_json("metadata", "add")["ticket"]
            join = ("metadata", "join", ticket, "folder", cluster.folder_of(3), *cluster.places[2])
            with self.assertRaisesRegex(CommandFailed, "stop what uses it"):
                cluster.ctl(*join)
            third.stop()
            cluster.ctl(*join)
            third.start()
            cluster.wait("its member is back", lambda: listens(f"127.0.0.1:{cluster.places[2][3]}"))
            fourth = Process("metadata", 3, third.command, cluster.folder_of(3) + ".log")
            fourth.set_flags(folder=cluster.folder_of(3), listen=cluster.addresses[3])
            cluster.more_metadata.append(fourth)
            fourth.start()
            wait_for_line(cluster, fourth, "another etcd member has its address")
            self.assertEqual({one["name"] for one in cluster.ctl_json("metadata status")["etcd"]},
                             members)


if __name__ == "__main__":
    unittest.main()
