"""The commands that the chart renders for its storage and client pods."""
import itertools
import json
import re
import shutil
import tempfile
import time
import unittest
from pathlib import Path

from tests.integration.fixture import in_background, only_if_long
from tests.integration.stamps import StampWriter
from tests.kubernetes.local_pods import Api, Pod

THIRD = "node3 drives=512M"


class PodsTest(unittest.TestCase):
    def setUp(self):
        # Not in Bazel's directory, whose path is too long for a socket.
        self.api = Api(Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp"))))
        self.addCleanup(self.api.server_close)
        self.addCleanup(self.api.shutdown)
        self.pods = [Pod(self.api, "storage", number) for number in (1, 2, 3)]
        self.client = Pod(self.api, "client", 1)
        for pod in (*self.pods, self.client):
            self.addCleanup(pod.kill)

    def wait(self, condition):
        end = time.monotonic() + 120
        while not condition():
            self.assertLess(time.monotonic(), end, "\n".join(
                f"--- {pod.node}\n{pod.read('log')[-3000:]}" for pod in (*self.pods, self.client)))
            time.sleep(0.05)

    def wait_ready(self, *pods):
        self.wait(lambda: all(pod.read("state") == "ready" for pod in pods))

    def start(self, *pods):
        for pod in pods:
            pod.kill()
            pod.start()
        self.wait_ready(*pods)

    def ask(self, words):
        return json.loads(self.pods[0].run(f"storpoolctl -Bj {words}"))["data"]

    def check_is_one_cluster(self):
        self.assertEqual({(pod.directory / "cluster").read_text() for pod in self.pods},
                         {self.api.value("storpool-cluster", "cluster")})
        self.assertEqual(sum(pod.read("log").count("Create cluster") for pod in self.pods), 1)

    def problem_of(self, pod):
        """It ends once with the message, and then stays with the same one."""
        pod.kill()
        pod.start()
        self.wait(pod.has_ended)
        message = pod.read("message")
        self.assertEqual(pod.process.returncode, 1)
        self.assertIn(message, pod.read("log"))
        pod.kill()
        pod.start()
        self.wait(lambda: pod.read("state") == message)
        self.assertEqual((pod.probe().returncode, pod.has_ended()), (1, False))
        self.assertIn(message, pod.probe().stdout)
        return message

    def restart_all_at_once(self, pods):
        """Returns how many nodes were stopped at a time, at most."""
        waiting, most_down = list(pods), 0
        for pod in pods:
            pod.terminate()
        while waiting:
            self.wait(lambda: any(pod.has_ended() for pod in waiting))
            time.sleep(2)  # Another could follow.
            ended = [pod for pod in waiting if pod.has_ended()]
            most_down = max(most_down, len(ended))
            for pod in ended:
                self.assertEqual(pod.process.returncode, 0)
                waiting.remove(pod)
                pod.kill()
                pod.start()
        self.wait_ready(*pods)
        return most_down

    def write(self):
        self.ask("volume v create size 1G")
        # A witness may have taken the first free id.
        client = re.search(r"client (\d+) exports", self.client.read("log"))[1]
        self.ask(f"attach volume v client {client}")
        self.writer = StampWriter(f"nbd://{self.client.ip}/v", 256, 1, depth=1, stride=4 << 20)
        self.writing = in_background(self.writer.run)
        self.addCleanup(setattr, self.writer, "stop", True)
        self.wait(lambda: self.writer.writes > 100)

    def check_remedy_for_client(self):
        def remedies():
            return [one["remedies"][0] for one in self.ask("explain")
                    if one["kind"] == "client-down"]

        client = re.search(r"client (\d+) exports", self.client.read("log"))[1]
        self.ask("volume idle create size 1G")
        self.ask(f"attach volume idle client {client}")
        self.client.kill()
        self.wait(remedies)
        self.assertRegex(remedies()[0]["commands"][0],
                         r"^kubectl -n [a-z]+ delete pod -l app=storpool-client .*nodeName=node1$")
        self.assertNotRegex(json.dumps(self.ask("explain")), "systemctl|journalctl")
        self.start(self.client)

    def check_writes(self):
        self.writer.stop = True
        self.writing.result()
        self.assertEqual(self.writer.verify(), [])

    def test_pods_form_one_cluster_and_stop_one_at_a_time(self):
        used = self.pods[1].directory / "disk1"
        used.parent.mkdir()
        used.write_bytes(b"data" * 2**24)
        for pod in (self.pods[0], self.pods[2], self.client):
            pod.start()
        self.assertRegex(self.problem_of(self.pods[1]), "disk1 is not empty.*wipefs -a /")
        self.assertEqual(used.read_bytes(), b"data" * 2**24)
        self.assertEqual(list(self.api.folder.glob("*/*/disk1")), [used])
        used.unlink()
        self.wait_ready(*self.pods, self.client)
        self.assertEqual(self.client.probe().returncode, 0)
        self.check_is_one_cluster()
        self.check_remedy_for_client()
        self.write()
        self.api.secrets.clear()
        self.pods[2].edits = {THIRD: THIRD + ",512M"}
        self.assertEqual(self.restart_all_at_once(self.pods), 1)
        self.check_writes()
        self.check_is_one_cluster()
        self.assertEqual(len(self.ask("placementGroup default list")["disks"]), 4)
        self.assertFalse(self.ask("maintenance list")["nodes"])
        self.assertEqual(len(self.api.value("storpool-csi", "metadata").split(",")), 3)
        self.api.is_installed = False
        for pod in self.pods:
            pod.terminate()
        self.wait(lambda: all(pod.has_ended() for pod in self.pods))

    def test_a_forgotten_disk_does_not_return(self):
        def disks():
            return self.ask("host list")[0]["disks"]

        pod, others = self.pods[0], f"\\nnode2 drives=512M\\n{THIRD}"
        pod.edits = {others: ",512M"}
        self.start(pod)
        kept, forgotten = disks()
        for verb in ("softEject", "remove", "forget"):
            self.ask(f"disk {forgotten} {verb}")
        pod.terminate()
        self.wait(pod.has_ended)
        pod.edits = {others: ""}
        self.start(pod)
        self.assertEqual(disks(), [kept])

    def test_a_dropped_drive_may_exchange_its_name_with_a_needed_one(self):
        pod = self.pods[0]
        pod.edits = {f"\\nnode2 drives=512M\\n{THIRD}": ",512M"}
        self.start(pod)
        kept, forgotten = self.ask("host list")[0]["disks"]
        for verb in ("softEject", "remove", "forget"):
            self.ask(f"disk {forgotten} {verb}")
        pod.terminate()
        self.wait(pod.has_ended)
        first, second, aside = (pod.directory / name for name in ("disk1", "disk2", "aside"))
        for old, new in ((first, aside), (second, first), (aside, second)):
            old.rename(new)
        self.start(pod)
        host = self.ask("host list")[0]
        self.assertEqual((host["disks"], host["disksUp"]), ([kept], 1))

    def test_a_replaced_disk_does_not_return_after_a_kill(self):
        pod, others = self.pods[0], f"\\nnode2 drives=512M\\n{THIRD}"
        pod.edits = {others: ",512M"}
        self.start(pod)
        kept, forgotten = self.ask("host list")[0]["disks"]
        drive = pod.status / "new"
        self.ask(f"disk init {drive} id 150 size 512M sparse")
        self.ask(f"disk {forgotten} replace {drive}")
        self.ask(f"disk {forgotten} remove")
        self.ask(f"disk {forgotten} forget")
        pod.kill()
        self.start(pod)
        self.assertEqual(self.ask("host list")[0]["disks"], [kept, 150])

    def test_one_command_in_the_pod_replaces_a_disk(self):
        pod, others = self.pods[0], f"\\nnode2 drives=512M\\n{THIRD}"
        pod.edits = {others: ""}
        self.start(pod)
        added = self.ask(f"disk 101 replace {pod.status / 'new'} size 512M")["id"]
        pod.kill()
        self.start(pod)
        self.assertEqual(self.ask("host list")[0]["disks"], [added])

    @only_if_long
    def test_any_order_makes_one_cluster(self):
        for order in (None, *itertools.permutations(range(3))):
            with self.subTest(order):
                for pod in [self.pods[index] for index in order] if order else self.pods:
                    pod.start()
                    self.wait(lambda pod=pod, order=order: not order or pod.read("state")
                              not in ("", "starting"))
                self.wait_ready(*self.pods)
                self.check_is_one_cluster()
            self.doCleanups()
            self.setUp()

    @only_if_long
    def test_setup_survives_being_killed_at_each_step(self):
        for step in ("Create cluster", "Format ", "Write ", "Start the", "Add the disks"):
            with self.subTest(step):
                for pod in self.pods:
                    pod.start()
                self.wait(lambda step=step: any(step in pod.read("log") for pod in self.pods))
                for pod in self.pods:
                    pod.kill()
                self.api.secrets.clear()
                self.start(*self.pods)
                self.assertEqual(len(self.ask("placementGroup default list")["disks"]), 3)
            self.doCleanups()
            self.setUp()

    @only_if_long
    def test_hosts_start_without_kubernetes_and_at_a_new_address(self):
        self.start(*self.pods, self.client)
        self.write()
        self.api.is_down = True
        shutil.rmtree(self.api.folder / "storpool-client")
        for pod in (*self.pods, self.client):
            pod.kill()
        self.start(*self.pods, self.client)
        self.pods[2].ip = "127.0.0.9"
        self.start(self.pods[2])
        self.wait(lambda: self.ask("status")["healthy"])
        self.check_writes()

    @only_if_long
    def test_a_node_of_another_cluster_is_left_alone(self):
        stray = self.pods[2]
        stray.edits = {"node1 drives=512M\\nnode2 drives=512M\\n": ""}
        self.start(stray, self.client)
        stray.kill()
        self.api.secrets.clear()
        for pod in self.pods[:2]:
            pod.edits = {f"node2 drives=512M\\n{THIRD}": "node2 drives=512M"}
        self.start(*self.pods[:2])
        stray.edits = {}
        before = (stray.directory / "disk1").stat().st_mtime_ns
        for pod in (stray, self.client):
            message = self.problem_of(pod)
            self.assertIn("belongs to another cluster", message)
            pod.run(re.findall("'(storpoolctl.*?)'", message)[0])
        self.wait(lambda: "disk erase" in stray.read("state"))
        self.assertEqual((stray.directory / "disk1").stat().st_mtime_ns, before)
        stray.run(re.findall("'(storpoolctl.*?)'", stray.read("state"))[0])
        self.wait_ready(stray, self.client)

    @only_if_long
    def test_a_witness_and_single_copies_also_take_turns(self):
        for pod in self.pods:
            pod.edits = {THIRD: "node3 witness"}
        self.start(*self.pods, self.client)
        self.write()
        self.assertEqual(self.restart_all_at_once(self.pods), 1)
        self.ask("template one create replication 1")
        self.ask("volume one create size 1G template one")
        self.assertEqual(self.restart_all_at_once(self.pods[:2]), 1)
        self.assertIn("stopping, although", self.pods[0].read("log"))
        self.check_writes()

    @only_if_long
    def test_a_hosts_only_drive_is_replaced(self):
        self.start(*self.pods, self.client)
        self.write()
        pod = self.pods[1]
        pod.kill()
        (pod.directory / "disk1").unlink()
        (old,) = next(one["disks"] for one in self.ask("host list") if one["name"] == pod.node)
        (pod.status / "reported").write_text("problem")  # The container has restarted already.
        self.start(pod)
        self.ask(f"disk {old} forget")
        self.wait(lambda: self.ask("status")["healthy"])
        self.assertEqual(self.ask("volume v info")["replication"], 3)
        self.assertEqual(len(self.ask("placementGroup default list")["disks"]), 3)
        self.check_writes()

    @only_if_long
    def test_a_failing_daemon_is_named_and_keeps_the_others_running(self):
        self.start(*self.pods)
        broken = self.pods[2]
        broken.edits = {"--settings=": "--settings=STORPOOL_METADATA_LOG_LEVEL=wrong"}
        (broken.status / "reported").write_text("problem")
        broken.kill()
        broken.start()
        self.wait(lambda: "storpool_metadata keeps failing" in broken.read("state"))
        self.wait(lambda: any(one["metadata"] == "down" for one in self.ask("host list")))
        self.ask(f"metadata remove {broken.ip}:7480")
        self.pods[1].terminate()
        time.sleep(30)
        self.assertFalse(self.pods[1].has_ended())
        self.assertRegex(self.pods[1].read("log"), "waiting to stop: .*metadata")

    @only_if_long
    def test_a_pod_waits_while_another_host_is_lost(self):
        self.start(*self.pods, self.client)
        self.write()
        self.pods[1].kill()
        self.pods[0].terminate()
        time.sleep(20)
        self.assertFalse(self.pods[0].has_ended())
        self.assertIn("waiting to stop", self.pods[0].read("log"))
        self.start(self.pods[1])
        self.wait(self.pods[0].has_ended)
        self.check_writes()


if __name__ == "__main__":
    unittest.main()
