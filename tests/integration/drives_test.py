"""Drives come and go while their nodes run."""
import json
import os
import shutil
import subprocess
import time
import unittest

import nbd

from tests.chaos.time_limits import report_time
from tests.integration.fixture import (
    LONG,
    RunningCluster,
    in_background,
    pause,
    restart,
    wait_for_line,
)
from tests.integration.load import Load
from tools.cluster import CommandFailed

ROUNDS = int(os.environ.get("DRIVE_ROUNDS", "3" if LONG else "1"))


def new_disk(cluster, disk, path=None):
    path = path or os.path.join(cluster.folder, f"new{disk}")
    cluster.ctl("disk", "init", path, "id", str(disk), "size", "256M", "sparse", "cluster",
                cluster.cluster_file)
    return path


def info(cluster, disk):
    return cluster.ctl_json("disk", str(disk), "info")


def wait_for(cluster, disk, status):
    cluster.wait(f"disk {disk} is {status}", lambda: info(cluster, disk)["status"] == status)


def error_of(cluster, *words):
    done = subprocess.run([cluster.programs["storpoolctl"], "-j",
                           f"--metadata={cluster.metadata_address}", *words],
                          capture_output=True, check=False)
    return json.loads(done.stdout)["error"]


class Bystander:
    """Writes and reads a volume, one request at a time in each of its chunks, and times them."""

    def __init__(self, uri):
        self.uri, self.stop, self.longest_s, self.requests = uri, False, 0.0, 0

    def run(self):
        handle = nbd.NBD()
        handle.connect_uri(self.uri)
        while not self.stop:
            offset, data = self.requests % 8 << 25, self.requests.to_bytes(8, "little") * 512
            began = time.monotonic()
            handle.pwrite(data, offset)
            written = time.monotonic()
            assert handle.pread(4096, offset) == data
            self.longest_s = max(self.longest_s, written - began, time.monotonic() - written)
            self.requests += 1


class DrivesTest(unittest.TestCase):
    def refused(self, cluster, text, *words):
        with self.assertRaisesRegex(CommandFailed, text):
            cluster.ctl(*words)

    def change_a_drive(self, cluster, number):
        node, first, second = 1 + number % 3, 1000 + 2 * number, 1001 + 2 * number
        cluster.ctl("disk", "add", new_disk(cluster, first), "server", str(node))
        cluster.ctl("placementGroup", "default", "addDisk", str(first))
        cluster.wait("it has chains", lambda: info(cluster, first)["chains"] > 0)
        cluster.ctl("relocator", "status", "--watch")
        cluster.ctl("disk", str(first), "replace", new_disk(cluster, second))
        cluster.wait("it is empty", lambda: info(cluster, first)["chains"] == 0)
        cluster.wait_healthy()
        self.assertGreater(info(cluster, second)["chains"], 0)
        for disk in (first, second):  # The second one is pulled with all that it has.
            cluster.ctl("disk", str(disk), "remove")
            cluster.ctl("disk", str(disk), "forget")
            os.remove(os.path.join(cluster.folder, f"new{disk}"))
        cluster.wait_healthy()

    def test_other_disks_serve_while_drives_are_added_replaced_and_removed(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            cluster.ctl("placementGroup", "others", "create",
                        *(word for disk in ("101", "201", "301") for word in ("addDisk", disk)))
            cluster.ctl("volume", "other", "create", "size", "256M", "replication", "3", "placeAll",
                        "others")
            cluster.ctl("attach", "volume", "other", "client", "1")
            bystander = Bystander(cluster.nbd_uri("other"))
            with Load(cluster, self) as load:
                running = in_background(bystander.run)
                try:
                    for number in range(ROUNDS):
                        self.change_a_drive(cluster, number)
                finally:
                    bystander.stop = True
                running.result()
            print(f"{ROUNDS} rounds: the longest of {2 * bystander.requests} requests of other "
                  f"disks took {bystander.longest_s:.3f} s; the volume on the changing ones "
                  f"paused for {load.writer.longest_gap_s:.3f} s at most")
            report_time("I/O latency of other disks during drive changes", bystander.longest_s)
            self.assertEqual(cluster.status()["alarms"], [])

    def test_an_added_disk_stays_and_a_dead_one_is_replaced_in_its_bay(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster, Load(cluster, self):
            path = new_disk(cluster, 102)
            self.assertEqual(cluster.ctl_json("disk", "add", path, "server", "1")["id"], 102)
            restart(cluster, cluster.nodes[1])
            wait_for(cluster, 102, "up")
            cluster.wait_healthy()

            bay = cluster.nodes[2].disks[0]
            cluster.ctl("disk", "201", "remove")
            self.assertEqual(info(cluster, 201)["reason"], "removed by an operator")
            cluster.ctl("disk", "init", bay, "id", "201", "cluster", cluster.cluster_file,
                        "force", "yes")
            cluster.ctl("disk", "201", "replace", bay)
            cluster.wait_healthy()
            cluster.ctl("disk", "201", "remove")
            said = cluster.ctl("disk", "201", "replace", new_disk(cluster, 202))
            self.assertIn("201 is forgotten", said)
            cluster.wait_healthy()
            self.assertEqual(info(cluster, 202)["chains"], info(cluster, 301)["chains"])

    def test_what_cannot_be_added_or_removed_is_refused_and_changes_nothing(self):
        with RunningCluster(size_mib=64, disk_size="256M", replication=1) as cluster:
            def refused(text, path):
                self.refused(cluster, text, "disk", "add", path, "server", "1")
                error = error_of(cluster, "disk", "add", path, "server", "1")
                self.assertEqual(error["objects"], [{"kind": "drive", "name": path}])
                self.assertEqual(error["descr"].count(path), 1, error)

            junk = os.path.join(cluster.folder, "junk")
            refused("No such file", junk)
            with open(junk, "wb") as file:
                file.truncate(256 << 20)
            refused("'disk init' makes it one", junk)
            refused("already has it", cluster.nodes[1].disks[0])
            refused("in use", cluster.nodes[2].disks[0])
            refused("and so is .*disk101", new_disk(cluster, 101))
            refused("and so is one of node 2", new_disk(cluster, 201))
            taken = new_disk(cluster, 103)
            error = error_of(cluster, "disk", "init", taken, "id", "104", "cluster",
                             cluster.cluster_file)
            self.assertEqual(error["objects"], [{"kind": "drive", "name": taken}])
            self.refused(cluster, "has the only copy", "disk", "101", "remove")
            self.refused(cluster, "is a file, and has no bay", "disk", "101", "locate")
            cluster.ctl("disk", "init", junk, "id", "102", "cluster", cluster.cluster_file)
            cluster.ctl("disk", "add", junk, "server", "1")
            self.assertTrue(cluster.status()["healthy"])
            cluster.ctl("disk", "101", "remove", "force", "yes")
            self.refused(cluster, "has the only copy.*bring it back", "disk", "101", "replace",
                         os.path.join(cluster.folder, "new101"))
            cluster.ctl("disk", "add", cluster.nodes[1].disks[0], "server", "1")
            cluster.wait_healthy()
            self.assertEqual(cluster.nodes[1].stop(), 0)

    def test_disks_come_and_go_with_the_entries_of_a_folder(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            folder = os.path.join(cluster.folder, "links")
            os.mkdir(folder + ".real")
            os.symlink(folder + ".real", folder)
            os.symlink(cluster.nodes[1].disks[0], os.path.join(folder, "sda"))
            os.symlink(new_disk(cluster, 102), os.path.join(folder, "sdb"))
            restart(cluster, cluster.nodes[1], disk_folder=folder)
            wait_for(cluster, 102, "up")
            os.symlink(new_disk(cluster, 103), os.path.join(folder, "sdc"))
            wait_for(cluster, 103, "up")
            os.symlink(new_disk(cluster, 104), os.path.join(folder, ".next"))
            os.rename(os.path.join(folder, ".next"), os.path.join(folder, "sdb"))
            wait_for(cluster, 104, "up")
            self.assertEqual(info(cluster, 102)["reason"], "its device is gone")

            os.symlink(folder, folder + ".loop")  # It cannot be read then, not even by root.
            os.rename(folder + ".loop", folder)
            wait_for_line(cluster, cluster.nodes[1], "cannot be read, so its disks stay")
            pause(1.5)
            self.assertEqual([info(cluster, disk)["status"] for disk in (101, 103)], ["up", "up"])
            self.assertEqual(cluster.status()["alarms"], [])

    def test_a_disk_with_less_room_than_all_its_resyncs_take_is_not_said_to_be_full(self):
        with RunningCluster(size_mib=64, disk_size="128M") as cluster:
            cluster.nodes[1].stop()
            cluster.wait("its chains continue without it", lambda: not cluster.status()["healthy"])
            pause(1)
            cluster.nodes[1].start()
            cluster.wait_services()
            cluster.wait_healthy()
            self.assertEqual(cluster.status()["alarms"], [])

    def test_signs_of_age_are_shown_and_told(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            backing, said = new_disk(cluster, 102), os.path.join(cluster.folder, "said")
            losetup = shutil.which("losetup") or "/sbin/losetup"
            made = subprocess.run([losetup, "--find", "--show", backing], capture_output=True,
                                  text=True, check=False)
            if made.returncode != 0 or os.path.exists("/run/storpool-drives.sock"):
                self.skipTest(f"needs root for a loop device, and no drive helper: {made.stderr}")
            self.addCleanup(subprocess.run, [losetup, "--detach", made.stdout.strip()])

            def say(passed, used):
                with open(said + ".new", "w", encoding="utf-8") as file:
                    json.dump({"smart_status": {"passed": passed}, "temperature": {"current": 40},
                               "nvme_smart_health_information_log": {"percentage_used": used}},
                              file)
                os.rename(said + ".new", said)
                cluster.wait("it is heard", lambda: used == info(cluster, 102).get(
                    "health", {}).get("wearPercent"))

            with open(os.path.join(cluster.folder, "smartctl"), "w", encoding="utf-8") as file:
                file.write(f"#!/bin/sh\nexec /bin/cat {said}\n")
                os.fchmod(file.fileno(), 0o700)
            cluster.nodes[1].command[:0] = ["/usr/bin/env", f"PATH={cluster.folder}"]
            restart(cluster, cluster.nodes[1], health_seconds=1)
            cluster.ctl("disk", "add", made.stdout.strip(), "server", "1")
            cluster.wait_healthy()
            say(True, 7)
            self.assertRegex(cluster.ctl("disk", "102", "info"), r"health +good\nwear +7 %")
            say(True, 93)
            self.assertIn("check the drive of disk 102: 93 % worn",
                          cluster.status()["warnings"])
            self.assertTrue(cluster.status()["healthy"])
            say(False, 101)
            self.assertIn("disk 102 reports that it is failing (101 % worn)",
                          cluster.status()["reasons"][0])
            os.remove(os.path.join(cluster.folder, "smartctl"))
            wait_for_line(cluster, cluster.nodes[1], "reported value: smartctl is not installed")
            self.assertTrue(info(cluster, 102)["health"]["failing"])
            self.refused(cluster, "no LED for the bay of loop", "disk", "102", "locate")


if __name__ == "__main__":
    unittest.main()
