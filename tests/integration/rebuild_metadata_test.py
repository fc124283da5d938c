"""With metadata and all backups lost, the cluster comes back from what its disks hold."""

import http.client
import json
import mmap
import os
import shutil
import time
import unittest

from tests.integration.fixture import VOLUME, RunningCluster, only_if_long
from tests.integration.offline import qemu_io, storpool_disk

LISTS = (("volume", "list"), ("snapshot", "list"), ("placementGroup", "list"),
         ("iscsi", "initiator", "list"))
CHAP_SECRET = "not-on-any-disk"
ARK_S = 2.5  # until disks have a change


def write_all_chunks(cluster, volume, pattern):
    qemu_io(cluster, volume, *(f"write -P {pattern} {32 * i}M 64k" for i in range(8)))


def read_all_chunks(cluster, volume, pattern):
    qemu_io(cluster, volume, *(f"read -P {pattern} {32 * i}M 64k" for i in range(8)))


def lose_metadata(cluster):
    """With all daemons, as by a power cut. Returns the folder, which has the cluster file alone."""
    time.sleep(ARK_S)
    cluster.kill_all()
    folder = os.path.dirname(cluster.cluster_file)
    shutil.rmtree(os.path.join(folder, "store"))
    return folder


def disks_of(cluster, *nodes):
    return [path for node in nodes for path in cluster.nodes[node].disks]


def holds(path, text):
    with open(path, "rb") as disk, mmap.mmap(disk.fileno(), 0, prot=mmap.PROT_READ) as content:
        return content.find(text.encode()) >= 0


class JsonCaller:
    def __init__(self, cluster):
        self.connection = http.client.HTTPConnection(cluster.http_address)
        self.headers = {"Authorization": f"Storpool v1:{cluster.token()}"}

    def __call__(self, call, **body):
        self.connection.request("POST", "/ctrl/1.0/" + call, json.dumps(body), self.headers)
        answer = self.connection.getresponse()
        text = answer.read()
        assert answer.status == 200, text


class RebuildMetadataTest(unittest.TestCase):
    def test_volumes_snapshots_names_and_chains_come_back(self):
        with RunningCluster(nodes=4, replication=2) as cluster:
            write_all_chunks(cluster, VOLUME, 1)
            for words in ("volume test snapshot monday", "volume copy create parent monday",
                          "volume test update size 512M tag owner=ops",
                          "volume empty create template t size 1T",
                          "volume gone create template t size 1G", "volume gone delete gone",
                          "volume copy update rename clone", "attach volume clone client 1",
                          "iscsi config initiator iqn.2026-01.com.example:a create "
                          f"username a secret {CHAP_SECRET}"):
                cluster.ctl(*words.split())
            cluster.kill(cluster.nodes[2])  # Its copies are old from here on.
            write_all_chunks(cluster, VOLUME, 2)
            qemu_io(cluster, "clone", "write -P 3 1M 4k")
            before = [cluster.ctl_json(*words) for words in LISTS]
            folder = lose_metadata(cluster)

            self.assertTrue(holds(cluster.nodes[1].disks[0], "iqn.2026-01.com.example:a"))
            self.assertFalse(holds(cluster.nodes[1].disks[0], CHAP_SECRET))
            summary = os.path.join(cluster.folder, "summary")
            storpool_disk("summary", summary, *disks_of(cluster, 3, 4))
            self.refuses_bad_input(cluster, folder, summary)
            [said] = storpool_disk("rebuild-metadata", folder, *disks_of(cluster, 2, 1), summary)
            self.assertEqual((said["volumes"], said["snapshots"], said["missingDisks"]), (3, 1, []))
            self.assertIn("already", storpool_disk("rebuild-metadata", folder, summary, code=1))

            for process in cluster.processes():
                process.start()
            cluster.wait_services()
            cluster.wait_healthy()
            self.assertEqual([cluster.ctl_json(*words) for words in LISTS], before)
            cluster.ctl("volume", "then", "create", "parent", "monday")
            cluster.kill(cluster.nodes[1])
            for volume, pattern in ((VOLUME, 2), ("then", 1), ("clone", 1)):
                cluster.ctl("attach", "volume", volume, "client", "1")
                read_all_chunks(cluster, volume, pattern)
            qemu_io(cluster, "clone", "read -P 3 1M 4k", "write -P 4 1M 4k", "read -P 4 1M 4k")

    @only_if_long
    def test_ten_thousand_volumes_with_ten_snapshots_each(self):
        with RunningCluster(disk_size="4G") as cluster:
            call = JsonCaller(cluster)
            tags = {f"tag-name-{i}": f"the-value-of-tag-{i}" for i in range(5)}
            for first in range(0, 10000, 100):
                names = [f"volume-{n}" for n in range(first, first + 100)]
                for name in names:
                    call("VolumeCreate", name=name, template="t", size=1 << 20, tags=tags)
                for n in range(10):
                    call("VolumesGroupSnapshot", tags=tags,
                         volumes=[{"volume": name, "name": f"{name}-{n}"} for name in names])
            before = [cluster.ctl_json(*words) for words in LISTS]
            folder = lose_metadata(cluster)
            [said] = storpool_disk("rebuild-metadata", folder, *disks_of(cluster, 1, 2, 3))
            self.assertEqual((said["volumes"], said["snapshots"]), (10001, 100000))
            for process in cluster.processes():
                process.start()
            cluster.wait_healthy()
            self.assertTrue([cluster.ctl_json(*words) for words in LISTS] == before)

    def refuses_bad_input(self, cluster, folder, summary):
        cut = summary + ".cut"
        shutil.copy(summary, cut)
        os.truncate(cut, os.path.getsize(cut) - 1)
        self.assertIn("truncated", storpool_disk("rebuild-metadata", folder, cut, code=1))
        self.assertIn("nothing was created",
                      storpool_disk("rebuild-metadata", folder, summary, "nowhere", code=1))
        other = os.path.join(cluster.folder, "other")
        self.assertIn("copy the cluster file",
                      storpool_disk("rebuild-metadata", other, summary, code=1))
        cluster.ctl("metadata", "init", other)
        shutil.rmtree(os.path.join(other, "store"))
        self.assertIn("another cluster", storpool_disk("rebuild-metadata", other, summary, code=1))

    def test_a_lost_node_costs_only_what_it_alone_had(self):
        with RunningCluster() as cluster:
            write_all_chunks(cluster, VOLUME, 1)
            cluster.ctl("placementGroup", "third", "create", "addDisk", "301")
            cluster.ctl("template", "one", "create", "replication", "1", "placeAll", "third")
            cluster.ctl("volume", "alone", "create", "template", "one", "size", "1G")
            folder = lose_metadata(cluster)
            [said] = storpool_disk("rebuild-metadata", folder, *disks_of(cluster, 1, 2), code=3)
            self.assertEqual((said["missingDisks"], said["chainsWithoutDisk"]), ([301], 64))
            for process in cluster.processes():
                if process is not cluster.nodes[3]:
                    process.start()
            cluster.wait_services()
            cluster.ctl("service", "node", "3", "forget")
            cluster.wait("only what it alone had is down", lambda: (
                lambda status: status["chainsDown"] == 64 and "restored" not in str(status))(
                    cluster.status()))
            cluster.ctl("attach", "volume", VOLUME, "client", "1")
            read_all_chunks(cluster, VOLUME, 1)


if __name__ == "__main__":
    unittest.main()
