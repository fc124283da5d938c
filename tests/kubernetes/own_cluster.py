"""The chart's own storage cluster in a real Kubernetes, with the manual's commands.

    bazel run //tests/kubernetes:own_cluster [-- Values | FourNodes | OneGuest]
"""
import base64
import functools
import json
import re
import threading
import time
import unittest
import urllib.request
from typing import Any

from tests.docs.manual import blocks
from tests.integration.fixture import in_background
from tests.integration.stamps import StampWriter
from tests.kubernetes import controller_pod
from tests.kubernetes.control_plane import WORKER
from tests.kubernetes.harness import (
    SIDECARS,
    KubernetesTest,
    claim,
    from_manual,
    main,
    pod,
    snapshot_of,
    start_kubernetes,
)
from tests.kubernetes.namespace_node import NamespaceNode
from tests.kubernetes.worker import DRIVE, Worker
from tools.cluster import CommandFailed

PAGE = "docs/integrations/kubernetes-storage.md"
INSTALL, ALIAS = (from_manual(block).strip() for block in blocks(PAGE, "Install"))
UPGRADE = "helm upgrade storpool chart --namespace storpool --reset-then-reuse-values"


def setUpModule() -> None:
    start_kubernetes().storage.kill_all()


class OwnCluster(KubernetesTest):
    def shell(self, script: str) -> str:
        return self.kubernetes.shell(f"{ALIAS.splitlines()[0]}\n{from_manual(script)}")

    def ask(self, words: str) -> Any:
        return json.loads(self.shell(f"storpoolctl -j {words}"))["data"]

    def pods(self, app: str) -> dict[str, Any]:
        found = self.kubernetes.get(f"-n storpool pods -l app=storpool-{app}")["items"]
        return {one["spec"].get("nodeName", ""): one for one in found}

    def follow(self, node: str, problem: str) -> None:
        """Runs the commands of a message in the node's storage pod."""
        name = self.pods("storage")[node]["metadata"]["name"]
        for command in re.findall("'(.*?)'", problem):
            self.shell(f"kubectl -n storpool exec {name} -- {command}")

    def wait_ready(self, *workloads: str) -> None:
        for name in workloads or ("deploy/storpool-storage", "daemonset/storpool-client"):
            command = f"kubectl -n storpool rollout status --timeout=10s {name}"
            self.wait(f"{name} is ready", functools.partial(self.kubernetes.succeeds, command), 900)

    def wait_problem(self, app: str, node: str, pattern: str) -> str:
        """Until the pod's status and its log have the text, and the pod runs again."""
        found = [""]

        def is_shown() -> bool:
            one = self.pods(app).get(node, {})
            status = one.get("status", {}).get("containerStatuses", [{}])[0]
            found[0] = status.get("lastState", {}).get("terminated", {}).get("message", "")
            if not re.search(pattern, found[0]) or "running" not in status["state"]:
                return False
            return found[0] in self.shell(f"kubectl -n storpool logs {one['metadata']['name']}")
        self.wait(f"the {app} pod on {node} says {pattern}", is_shown)
        return found[0]

    def uninstall(self) -> None:
        self.shell("helm uninstall storpool --namespace storpool")
        self.wait("all pods and Secrets are gone", lambda: not self.kubernetes.get(
            "-n storpool pods,secrets")["items"])


class Values(OwnCluster):
    """No pod runs."""

    def test_values_and_annotations_are_checked(self) -> None:
        self.kubernetes.apply(*({"apiVersion": "v1", "kind": "Node", "metadata": {
            "name": f"node{number}"}} for number in (1, 2, 3, 4)))
        self.shell(f"{INSTALL}\nkubectl annotate node node4 storage.libstorpool.csi/witness=true "
                   f"storage.libstorpool.csi/site=c\n{UPGRADE}")
        self.assertIn("node4 witness site=c",
                      str(self.kubernetes.get("-n storpool deploy/storpool-storage")))
        for value, refusal in {
                "directory=/other": "must stay", "cluster.encryptTrafic=false": "encryptTrafic",
                "cluster.name=prod": "cluster/name", "cluster.nodes.node9.site=a": "not a node",
                "cluster.nodes.node1.drives=sdb": "neither a path", "token=x": "outside one"
        }.items():
            with self.assertRaisesRegex(CommandFailed, f"Error: (?s:.*){refusal}"):
                self.shell(f"{UPGRADE} --set {value}")
        rendered = self.shell(INSTALL.replace("install", "template --kube-version 1.34.0")
                              + " --set serviceMonitor.enabled=true")
        self.assertEqual(re.findall(r"(?m)^kind: (Service|ServiceMonitor)$", rendered),
                         ["Service"] * 3 + ["ServiceMonitor"])
        self.shell("helm uninstall storpool --namespace storpool; kubectl delete nodes --all\n"
                   "kubectl -n storpool delete pods --all --force\nkubectl delete ns storpool")


class FourNodes(OwnCluster):
    """Three storage nodes and a worker. Their clients serve NBD, because they have no devices."""

    SETTINGS = (" --set settings.STORPOOL_CLIENT_DEVICES=none"
                ",settings.STORPOOL_CLIENT_NBD=0.0.0.0:10809")

    def logs(self) -> str:
        return "\n".join([super().logs(), *(node.logs() for node in self.nodes if node.process)])

    def test_from_installation_to_removal(self) -> None:
        self.nodes = [NamespaceNode(self.kubernetes, number) for number in (1, 2, 3, 4)]
        for node in self.nodes:
            unittest.addModuleCleanup(node.close)
            node.start()
            node.add_drive("/dev/sdb")
        self.wait("the nodes are registered",
                  lambda: len(self.kubernetes.get("nodes")["items"]) == 4)
        self.install_with_a_used_drive()
        self.shell("storpoolctl volume v create size 1G")
        client = next(one["id"] for one in self.ask("service list")
                      if one["host"] == "node4-client")
        self.shell(f"storpoolctl attach volume v client {client}")
        writer = StampWriter(f"nbd://{self.nodes[3].address}/v", 512, 1, depth=1, stride=2 << 20)
        writing = in_background(writer.run)
        self.most_down, self.is_over = 0, threading.Event()
        watching = in_background(self.count_stopped_nodes)
        for step in (self.check_dashboard, self.lose_secrets, self.delete_all_storage_pods,
                     self.drain, self.add_a_used_drive, self.grow, self.shrink):
            before = writer.writes
            step()
            self.assertGreater(writer.writes, before)
        self.is_over.set()
        writer.stop = True
        for task in (watching, writing):
            task.result()
        print(f"{writer.writes} writes; the longest wait was {writer.longest_gap_s:.1f} s")
        self.assertEqual((self.most_down, writer.verify()), (1, []))
        self.reinstall()
        self.assertEqual(writer.verify(), [])
        self.uninstall()
        self.shell("kubectl delete namespace storpool; kubectl delete nodes --all")

    def count_stopped_nodes(self) -> None:
        while not self.is_over.wait(0.1):
            stopped = [":1D39 00000000:0000 0A" not in node.read("/proc/1/net/tcp")  # port 7481
                       for node in self.nodes[:3]]
            self.most_down = max(self.most_down, sum(stopped))

    def wait_healthy(self) -> None:
        self.wait_ready()
        self.wait("the cluster has no finding", lambda: not self.ask("explain"))

    def install_with_a_used_drive(self) -> None:
        self.shell(f"/usr/sbin/mke2fs -q -t ext4 {self.nodes[1].drives['/dev/sdb']}")
        self.shell(INSTALL)
        problem = self.wait_problem("storage", "node2", "/dev/sdb .*ext4")
        self.wait_problem("client", "node4", "lacks the module nbd")
        for node in (self.nodes[0], self.nodes[2]):
            self.shell(f"cmp -n 100M /dev/zero {node.drives['/dev/sdb']}")
        self.follow("node2", problem)
        self.wait_ready("deploy/storpool-storage")
        self.shell(UPGRADE + self.SETTINGS)
        self.wait_healthy()
        self.assertEqual(len(self.ask("metadata status")["daemons"]), 3)

    def secret(self, name: str, key: str) -> str:
        data = self.kubernetes.get(f"-n storpool secret/{name}")["data"]
        return base64.b64decode(data[key]).decode()

    def check_dashboard(self) -> None:
        token = self.shell(blocks(PAGE, "Dashboard")[0].splitlines()[0])
        addresses = self.shell(
            "kubectl -n storpool get endpointslices -o jsonpath='{..addresses[0]}'"
            " -l kubernetes.io/service-name=storpool-dashboard").split()
        self.assertEqual(sorted(addresses), [node.address for node in self.nodes[:3]])
        for address in addresses:
            with urllib.request.urlopen(urllib.request.Request(
                    f"http://{address}:7490/state",
                    headers={"Authorization": f"Bearer {token}"})) as response:
                self.assertIn("node4-client", response.read().decode())

    def lose_secrets(self) -> None:
        self.shell(blocks(PAGE, "What runs")[0])
        former = self.secret("storpool-csi", "token")
        self.shell("kubectl -n storpool delete secrets storpool-{cluster,client,csi,monitoring}")
        self.wait("the Secrets are back", lambda: self.secret("storpool-monitoring", "token"))
        self.assertNotEqual(self.secret("storpool-csi", "token"), former)
        self.assertEqual(self.secret("storpool-cluster", "cluster").strip(),
                         self.shell("cat cluster"))

    def delete_all_storage_pods(self) -> None:
        self.shell("kubectl -n storpool delete pods -l app=storpool-storage")
        self.wait_healthy()

    def drain(self) -> None:
        drain = "kubectl drain --ignore-daemonsets --delete-emptydir-data"
        self.shell(f"{drain} node1")
        with self.assertRaisesRegex(CommandFailed, "disruption budget"):
            self.shell(f"{drain} --timeout=10s node2")
        self.shell(f"kubectl uncordon node1\n{drain} node2\nkubectl uncordon node2")
        self.wait_healthy()

    def add_a_used_drive(self) -> None:
        self.shell(f"/usr/sbin/mke2fs -q -t ext4 {self.nodes[0].add_drive('/dev/sdc')}")
        self.shell(f"{UPGRADE} --set 'cluster.nodes.node1.drives={{/dev/sdb,/dev/sdc}}'")
        problem = self.wait_problem("storage", "node1", "/dev/sdc .*ext4")
        self.wait("node1 serves its other drive", lambda: self.ask("status")["healthy"])
        self.follow("node1", problem)
        self.wait_healthy()

    def grow(self) -> None:
        self.shell(blocks(PAGE, "Add a node or a drive")[0])
        self.wait_healthy()
        self.assertEqual(len(self.ask("placementGroup default list")["disks"]), 5)

    def shrink(self) -> None:
        self.shell(blocks(PAGE, "Remove a node")[0])
        self.wait_healthy()
        self.assertEqual(set(self.pods("storage")), {"node1", "node2", "node3"})

    def reinstall(self) -> None:
        """Meanwhile node3 loses its operating system, and all nodes their power."""
        self.uninstall()
        self.nodes[2].do("rm -r /var/lib/storpool-kubernetes")
        for node in self.nodes:
            node.power_off()
            node.start()
        self.shell(INSTALL + self.SETTINGS)
        problem = self.wait_problem("client", "node3", "already has a host")
        self.wait_ready("deploy/storpool-storage")
        self.shell("\n".join(re.findall("'(.*?)'", problem)))
        self.wait_healthy()


class OneGuest(OwnCluster):
    """A node that has no program of ours outside the image."""

    worker: Worker

    def logs(self) -> str:
        return f"{super().logs()}\n{self.worker.logs()}"

    def install(self) -> None:
        first, second, *_ = INSTALL.splitlines()
        self.shell(f"{first}\n{second}\n--set 'cluster.nodes.{WORKER}.drives={{{DRIVE}}}' "
                   "--set readinessSeconds=45")  # A probe takes seconds in the emulator.
        self.wait_ready("deploy/storpool-storage", "daemonset/storpool-client",
                        "daemonset/storpool-csi-node")
        controller_pod.start(self.kubernetes)

    def count(self) -> int:
        """How far the writer has come. It would have stopped at an error."""
        lines = self.worker.do("cat /var/lib/kubelet/pods/*/volumes/*csi/*/mount/count")
        numbers = [int(line) for line in lines.split()]
        self.assertEqual(numbers, list(range(1, len(numbers) + 1)))
        return len(numbers)

    def wait_for_writes(self) -> None:
        before = self.count()
        self.wait("the pod writes", lambda: self.count() > before + 3)
        self.assertNotRegex(self.worker.do("dmesg"), "I/O error|EXT4-fs error")

    def test_a_pod_writes_through_every_restart(self) -> None:
        self.worker = Worker(self.kubernetes)
        unittest.addModuleCleanup(self.worker.close)
        self.worker.start()
        self.worker.do("ctr -n k8s.io images import storpool-csi.tar")
        self.worker.start_kubelet()
        self.wait("the node is registered", lambda: self.kubernetes.get(f"node/{WORKER}"))
        self.install()
        self.kubernetes.apply(claim("db", "256Mi"), claim("raw", "64Mi", volumeMode="Block"), pod(
            "writer", ["db"], "raw", "for i in $(seq 9999); do echo $i >>/db/count; sync /db/count;"
            " echo $i | dd of=/raw conv=fsync 2>/dev/null; sleep 0.5; done"))
        self.wait_status("pod/writer", "phase", "Running")
        self.kubernetes.apply(snapshot_of("db"))
        self.wait_status("volumesnapshots", "readyToUse", "true")
        for app in ("storage", "client", "csi-node"):
            self.shell(f"kubectl -n storpool delete pods -l app=storpool-{app}")
            self.wait_ready(f"{'deploy' if app == 'storage' else 'daemonset'}/storpool-{app}")
            self.wait_for_writes()
        self.kubernetes.stop("driver", *SIDECARS)
        self.wait_for_writes()
        self.uninstall()
        time.sleep(40)  # longer than the kernel's time limit for a request
        self.install()
        self.wait_for_writes()
        written = self.count()
        self.shell("kubectl delete pod writer")
        self.kubernetes.apply(pod("reader", ["db"], "raw"))
        self.wait_status("pod/reader", "phase", "Running")
        self.assertGreaterEqual(self.count(), written)
        self.assertIn("healthy", self.shell(ALIAS))


if __name__ == "__main__":
    main()
