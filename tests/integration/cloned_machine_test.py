"""A machine with all three daemons is cloned, and separated as the manual says."""
import os
import shlex
import subprocess
import unittest

import nbd

from tests.docs import manual
from tests.integration.fixture import VOLUME
from tests.integration.shared_metadata import SharedMetadataCluster
from tools.cluster import Process, free_port


def copy_of(path):
    subprocess.run(["cp", "-a", "--sparse=always", path, path + "-clone"], check=True)
    return path + "-clone"


def duplicates(cluster):
    return sorted(finding["subject"] for finding in cluster.ctl_json("explain")
                  if finding["kind"] == "duplicate-id")


class ClonedMachineTest(unittest.TestCase):
    def clone(self, original, address_flag, **flags):
        clone = Process(original.role, original.number, original.command, original.log + "-clone")
        clone.set_flags(**{address_flag: f"127.0.0.1:{free_port()}"}, **flags)
        self.addCleanup(lambda: clone.running() and clone.kill())
        return clone

    def follow_manual(self, cluster, clones, disk):
        text = "".join(manual.blocks("docs/operations/disaster-recovery.md",
                                     "Separate a cloned machine"))
        text = text.replace("/dev/sdb", disk).replace("/etc/storpool/cluster", cluster.cluster_file)
        by_unit = {f"storpool_{clone.role}": clone for clone in clones}
        for program, *words in map(shlex.split, text.splitlines()):
            if program == "storpoolctl":
                cluster.ctl(*words)
            elif program == "systemctl":
                for unit in words[2:]:
                    {"enable": Process.start, "disable": Process.stop}[words[0]](by_unit[unit])
            else:
                unit, number = program.lower().split("_id=")
                by_unit[unit].number = int(number)
                by_unit[unit].set_flags(id=number)

    def test_the_originals_keep_their_ids_and_the_clone_becomes_a_new_host(self):
        with SharedMetadataCluster(size_mib=64) as cluster:
            cluster.share()
            node, metadata = cluster.nodes[1], cluster.metadata
            for process in (node, metadata):
                process.stop()
            disk = copy_of(node.disks[0])
            clones = [self.clone(cluster.client, "nbd"), self.clone(node, "listen", disks=disk),
                      self.clone(metadata, "listen", http="none",
                                 folder=copy_of(cluster.folder_of(0)))]
            for process in (node, metadata):
                process.start()
            cluster.wait_services()
            cluster.wait_healthy()
            guest = nbd.NBD()
            guest.connect_uri(cluster.nbd_uri(VOLUME))

            def all_are_reported():
                for clone in clones:
                    if not clone.running():  # as systemd does
                        clone.start()
                data = os.urandom(4096)
                guest.pwrite(data, 0)
                self.assertEqual(guest.pread(4096, 0), data)
                return duplicates(cluster) == [
                    "client 1", f"metadata daemon {cluster.addresses[0]}", "node 1"]

            cluster.wait("the clones are reported", all_are_reported, 120, poll_s=1)
            leader = cluster.leader()
            leader.kill()
            leader.start()
            cluster.wait_services()
            cluster.wait("the next leader reports them", all_are_reported, 120, poll_s=1)

            self.follow_manual(cluster, clones, disk)
            cluster.wait("the new host has joined",
                         lambda: all(cluster.service(clone)["up"] for clone in clones[:2]))
            cluster.wait("the findings end", lambda: not duplicates(cluster), 180, poll_s=2)
            self.assertIn("401", cluster.ctl_json("disk", "list"))
            cluster.wait_healthy()
            guest.pwrite(bytes(4096), 0)


if __name__ == "__main__":
    unittest.main()
