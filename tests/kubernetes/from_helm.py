"""The driver in a real Kubernetes, installed with the manual's commands.

    bazel run //tests/kubernetes:from_helm [-- WithoutKubelet | WithKubelet]
"""
import re
import unittest
import urllib.request
from pathlib import Path

import yaml  # type: ignore[import]

from daemons.csi import manifests
from tests.docs.manual import blocks
from tests.kubernetes import controller_pod
from tests.kubernetes.control_plane import WORKER, ControlPlane
from tests.kubernetes.harness import (
    SIDECARS,
    KubernetesTest,
    claim,
    from_manual,
    main,
    pod,
    snapshot_of,
    snapshot_source,
    start_kubernetes,
)
from tests.kubernetes.node import TAINT
from tests.kubernetes.worker import Worker
from tools.cluster import CommandFailed

PAGE = "docs/integrations/kubernetes.md"
kubernetes: ControlPlane


def setUpModule() -> None:
    global kubernetes  # noqa: PLW0603
    kubernetes = start_kubernetes()


class Installed(KubernetesTest):
    """Each subclass installs the chart, and ends by checking RBAC and removing everything."""

    def install(self) -> None:
        kubernetes.shell(from_manual(blocks(PAGE, "Install the driver")[0]))
        controller_pod.start(kubernetes)
        self.addCleanup(kubernetes.stop, "driver", *SIDECARS)
        xfs = kubernetes.get("storageclass/storpool")
        xfs["metadata"] = {"name": "xfs"}
        xfs["parameters"]["csi.storage.k8s.io/fstype"] = "xfs"
        kubernetes.apply(xfs)

    def delete_claims(self) -> None:
        kubernetes.shell("kubectl delete pods,pvc,volumesnapshots --all --wait=false")
        self.wait("Kubernetes has no volumes left", lambda: not kubernetes.get(
            "pods,pvc,pv,volumeattachments,volumesnapshots,volumesnapshotcontents")["items"])
        ask = kubernetes.storage.ctl_json
        self.wait("the storage cluster has no snapshots left", lambda: not ask("snapshot", "list"))
        self.assertEqual([one["name"] for one in ask("volume", "list")], ["test"])
        self.assertEqual([one["volume"] for one in ask("attach", "list")], ["test"])

    def check_rbac_and_uninstall(self) -> None:
        requests = kubernetes.requests_of_sidecars()
        self.assertEqual({one["userAgent"].split("/")[0] for one in requests},
                         {f"csi-{name}" for name in SIDECARS})
        self.assertEqual({(one["verb"], one["requestURI"]) for one in requests
                          if one["responseStatus"]["code"] == 403}, set())
        self.doCleanups()
        (kubernetes.directory / "audit").write_bytes(b"")
        kubernetes.shell(blocks(PAGE, "Upgrade or remove the driver")[1])
        kubernetes.shell("kubectl delete storageclass/xfs")
        for host in kubernetes.storage.ctl_json("project", "k8s", "info")["hosts"]:
            kubernetes.storage.ctl(f"host {host} remove")
        kubernetes.storage.ctl("project k8s delete k8s")
        self.wait("the chart's objects are gone", lambda: "storpool" not in kubernetes.shell(
            "kubectl get -A -o name csidrivers,storageclasses,volumeattributesclasses,"
            "volumesnapshotclasses,clusterroles,clusterrolebindings,roles,rolebindings,"
            "serviceaccounts,secrets,deployments,daemonsets,pods,leases"))


class WithoutKubelet(Installed):
    def test_the_manifests_are_what_the_chart_generates(self) -> None:
        self.assertEqual(
            {path.name: path.read_text() for path in Path("daemons/csi/kubernetes").iterdir()},
            manifests.render(kubernetes.directory, f"{kubernetes.cache}/programs/bin/helm"))

    def test_the_manifests_can_be_deployed_without_helm(self) -> None:
        kubernetes.shell("echo unused >token; echo unused >authority.pem")
        kubernetes.shell(from_manual(blocks(PAGE, "Install without Helm")[0]))
        self.assertTrue(kubernetes.succeeds(
            "kubectl auth can-i create pv --as=system:serviceaccount:storpool:storpool-csi"))
        kubernetes.shell("kubectl delete -f kubernetes/classes.yaml\n"
                         "kubectl delete -k kubernetes\nkubectl delete namespace storpool")

    def test_a_missing_value_is_named(self) -> None:
        required = {"metadata", "token", "authority", "sidecars.registry"}
        for missing in required:
            values = ",".join(f"{name}=x" for name in required - {missing})
            with self.assertRaisesRegex(CommandFailed, rf"\): set {missing}\b"):
                kubernetes.shell(f"helm install storpool chart --set {values}")

    def test_values_reach_their_objects(self) -> None:
        kubernetes.write("values.yaml", {
            "existingSecret": "own", "instance": 7, "image": {"repository": "a/b", "tag": "c"},
            "imagePullSecrets": [{"name": "pull"}], "sidecars": {"registry": "d/"},
            "node": {"kubeletDir": "/k/", "nodeSelector": {"storage": True}}, "seLinuxMount": True,
            "storageClass": {"default": True, "fsType": "xfs", "mountOptions": ["discard"],
                             "parameters": {"iops": 1000000}},
            "volumeAttributesClasses": {"storpool-modest": None}, "snapshots": {"enabled": False}})
        text = kubernetes.shell("helm template x chart --kube-version 1.34.0 -f values.yaml")
        accepted = yaml.safe_load(
            kubernetes.shell("kubectl apply --dry-run=server -o yaml -f -", text))
        objects = {one["kind"]: one for one in accepted["items"]}
        self.assertNotRegex(text, "kind: (Secret|Volume)|csi-snapshotter|/var/lib/kubelet|//[pc]l")
        self.assertEqual(objects["StorageClass"]["parameters"], {
            "template": "default", "iops": "1000000", "csi.storage.k8s.io/fstype": "xfs"})
        self.assertEqual(objects["StorageClass"]["mountOptions"], ["discard"])
        self.assertIn("is-default-class", str(objects["StorageClass"]["metadata"]))
        self.assertTrue(objects["CSIDriver"]["spec"]["seLinuxMount"])
        node = objects["DaemonSet"]["spec"]["template"]["spec"]
        self.assertEqual(node["nodeSelector"], {"kubernetes.io/os": "linux", "storage": "true"})
        self.assertEqual(node["imagePullSecrets"], [{"name": "pull"}])
        self.assertRegex(" ".join(one["image"] for one in node["containers"]), "^a/b:c d/csi-node")
        self.assertEqual(str(objects["Deployment"]["spec"]).count("'own'"), 2)

    def test_claims_are_restored_at_their_own_size(self) -> None:
        self.install()
        self.add_nodes()
        self.check_node_selection()
        self.check_sidecar_probes()
        sizes = {"decimal": ("1G", "storpool"), "odd": ("123456789", "storpool"),
                 "small": ("256Mi", "xfs")}
        for name, (size, storage_class) in sizes.items():
            kubernetes.apply(claim(name, size, storage_class), snapshot_of(name))
            self.bind(name)
            kubernetes.apply(
                claim(f"{name}-restored", size, storage_class, dataSource=snapshot_source(name)))
        self.wait_status("volumesnapshots", "readyToUse", "true")
        self.bind("--all")
        self.wait_status("pvc", "phase", "Bound")
        self.assertEqual(kubernetes.get("pvc/small")["status"]["capacity"]["storage"], "300Mi")
        self.delete_claims()
        kubernetes.shell("kubectl delete nodes --all\n"
                         "kubectl -n storpool delete pods --all --force --wait=false")
        self.check_rbac_and_uninstall()

    def add_nodes(self) -> None:
        """Registers the fixture's client as kubelet would, and adds a node without a client."""
        key = "libstorpool.csi/cluster"
        cluster = kubernetes.storage.ctl_json("volume", "test", "info")["globalId"]
        labels: dict[str, dict[str, str]] = {
            "with-client": {key: cluster.rsplit(".", 1)[0]}, "without-client": {}}
        kubernetes.apply(*({"apiVersion": "v1", "kind": "Node", "metadata": {
            "name": name, "labels": {"kubernetes.io/os": "linux", **more}}}
            for name, more in labels.items()), {
            "apiVersion": "storage.k8s.io/v1", "kind": "CSINode",
            "metadata": {"name": "with-client"},
            "spec": {"drivers": [{"name": "libstorpool.csi", "nodeID": "1",
                                  "topologyKeys": [key]}]}})

    @staticmethod
    def bind(claims: str) -> None:
        """What the scheduler does for a pod."""
        kubernetes.shell(f"kubectl annotate --overwrite pvc {claims} "
                         "volume.kubernetes.io/selected-node=with-client")

    def check_node_selection(self) -> None:
        daemon_set = "-n storpool daemonset/storpool-csi-node"
        self.wait_status(daemon_set, "desiredNumberScheduled", "2")
        commands = from_manual(blocks(PAGE, "Nodes without a client")[0])
        kubernetes.shell(commands.replace("NAME", "with-client"))
        kubernetes.shell(from_manual(blocks(PAGE, "Upgrade or remove the driver")[0]))
        self.wait_status(daemon_set, "desiredNumberScheduled", "1")

    def check_sidecar_probes(self) -> None:
        self.wait("each sidecar has its lease",
                  lambda: len(kubernetes.get("-n storpool leases")["items"]) == len(SIDECARS))
        for container in controller_pod.template(kubernetes)["spec"]["containers"][1:]:
            url = "http://127.0.0.1:{port}{path}".format(**container["livenessProbe"]["httpGet"])
            with urllib.request.urlopen(url) as response:
                self.assertEqual(response.read(), b"ok")


class WithKubelet(Installed):
    """One sequence, because each pod takes long to start in the emulator."""

    worker: Worker

    def logs(self) -> str:
        return f"{super().logs()}\n{self.worker.logs()}"

    @classmethod
    def setUpClass(cls) -> None:
        cls.worker = Worker(kubernetes)
        unittest.addModuleCleanup(cls.worker.close)

    @staticmethod
    def run_in(name: str, script: str) -> str:
        return kubernetes.shell(f"kubectl exec -i {name} -- sh -e", script)

    def test_from_installation_to_removal(self) -> None:
        self.install()
        self.start_worker()
        self.start_writer()
        for step in (self.restore_and_clone, self.restart_kubelet, self.restart_client, self.grow,
                     self.change_limits, self.list_orphans, self.check_no_restarts):
            with self.subTest(step.__name__):
                step()
        self.delete_claims()
        self.check_worker_is_clean()
        self.check_rbac_and_uninstall()

    def start_worker(self) -> None:
        self.worker.start()
        self.worker.do(blocks(PAGE, "The image")[0].splitlines()[-1])
        self.worker.start_kubelet()
        self.wait("the driver is registered", lambda: kubernetes.get(
            f"csinode/{WORKER}")["spec"]["drivers"], 600)

    def start_writer(self) -> None:
        kubernetes.apply(
            next(yaml.safe_load_all(blocks(PAGE, "Claims and snapshots")[0])),
            claim("decimal", "1G"), claim("small", "256Mi", "xfs"),
            claim("block", "64Mi", volumeMode="Block"),
            pod("writer", ["db", "decimal", "small"], "block",
                "for i in $(seq 9999); do echo $i >>/db/count; sync /db/count; sleep 1; done"))
        self.wait_status("pod/writer", "phase", "Running")

    def restore_and_clone(self) -> None:
        self.run_in("writer", "for file in /db/f /decimal/f /small/f; do for i in 1 2 3 4 5; do\n"
                    "echo $i | dd of=$file$i conv=fsync; done; done\n"
                    "echo block | dd of=/raw conv=fsync")
        _, monday, restored = yaml.safe_load_all(blocks(PAGE, "Claims and snapshots")[0])
        kubernetes.apply(monday, snapshot_of("decimal"), snapshot_of("small"))
        self.wait_status("volumesnapshots", "readyToUse", "true")
        self.run_in("writer", "echo 6 >/db/f6; echo 6 >/decimal/f6; echo 6 >/small/f6; sync")
        clone = {"kind": "PersistentVolumeClaim"}
        kubernetes.apply(
            restored,
            claim("ext4-ro", "1G", mode="ReadOnlyMany", dataSource=snapshot_source("decimal")),
            claim("xfs-ro", "256Mi", "xfs", "ReadOnlyMany", dataSource=snapshot_source("small")),
            claim("clone", "256Mi", "xfs", dataSource=clone | {"name": "small"}),
            claim("block-clone", "64Mi", volumeMode="Block", dataSource=clone | {"name": "block"}),
            pod("reader", ["db-of-monday", "ext4-ro", "xfs-ro", "clone"], "block-clone"))
        self.wait_status("pod/reader", "phase", "Running")
        self.assertEqual(self.run_in("reader", """
            for name in db-of-monday ext4-ro xfs-ro clone; do
              echo $name $(cat /$name/f?) $(touch /$name/new 2>&1 | sed 's/.*: //')
            done
            head -c 5 /raw""").splitlines(), [
                "db-of-monday 1 2 3 4 5", "ext4-ro 1 2 3 4 5 Read-only file system",
                "xfs-ro 1 2 3 4 5 Read-only file system", "clone 1 2 3 4 5 6", "block"])
        self.assertGreater(self.size_mib("reader", "/db-of-monday"), 19000)
        self.run_in("writer", "[ ! -e /small/new ]")

    def size_mib(self, name: str, path: str) -> int:
        return int(self.run_in(name, f"df -Pm {path} | tail -n 1").split()[1])

    def restart_kubelet(self) -> None:
        volume = kubernetes.get("pvc/db")["spec"]["volumeName"]

        def count() -> int:
            lines = self.worker.do(f"cat /var/lib/kubelet/pods/*/volumes/*/{volume}/mount/count")
            numbers = [int(line) for line in lines.split()]
            self.assertEqual(numbers, list(range(1, len(numbers) + 1)))
            return len(numbers)
        self.worker.do("kill -KILL $(cat /tmp/kubelet.pid)")
        before = count()
        self.wait("the pod writes without kubelet", lambda: count() > before + 3)
        self.worker.start_kubelet()
        self.wait("the driver is registered again", lambda: int(self.worker.do(
            "cat /var/log/pods/storpool_*/registrar/*.log | grep -c registered")) >= 2)
        self.wait("kubelet serves the pod", lambda: self.run_in("writer", "echo yes"))
        before = count()
        self.wait("the pod still writes", lambda: count() > before + 3)

    def restart_client(self) -> None:
        kubernetes.shell("kubectl -n storpool delete secret storpool-client\n"
                         "kubectl -n storpool delete pods -l app=storpool-client")
        self.run_in("writer", "echo 7 | dd of=/db/f7 conv=fsync")

    def grow(self) -> None:
        for name, size in (("decimal", "2G"), ("small", "1Gi"), ("block", "128Mi")):
            kubernetes.shell(f"kubectl patch pvc/{name} "
                             f"-p 'spec: {{resources: {{requests: {{storage: {size}}}}}}}'")
        self.wait_status("pvc/decimal", "capacity.storage", "2G")
        self.wait_status("pvc/small", "capacity.storage", "1Gi")
        self.wait_status("pvc/block", "capacity.storage", "128Mi")
        self.assertGreater(self.size_mib("writer", "/decimal"), 1800)
        self.assertGreater(self.size_mib("writer", "/small"), 900)
        self.assertEqual(self.run_in("writer", "blockdev --getsize64 /raw"), str(128 << 20))

    def change_limits(self) -> None:
        kubernetes.shell("kubectl patch pvc/db "
                         "-p 'spec: {volumeAttributesClassName: storpool-modest}'")
        self.wait_status("pvc/db", "currentVolumeAttributesClassName", "storpool-modest")
        volume = kubernetes.get("pvc/db")["spec"]["volumeName"]
        self.assertEqual(kubernetes.storage.ctl_json(f"volume k8s-{volume} info")["iops"], 1000)

    def list_orphans(self) -> None:
        """Also runs the controller's own container under kubelet, with its Secret and probe."""
        template = controller_pod.template(kubernetes)
        driver = template["spec"]["containers"][0]
        template["metadata"] |= {"name": "controller", "namespace": "storpool"}
        template["spec"] |= {"containers": [driver], "tolerations": [TAINT]}
        kubernetes.apply({"apiVersion": "v1", "kind": "Pod", **template})
        self.wait_status("-n storpool pod/controller", "phase", "Running")
        kubernetes.storage.ctl("volume k8s-orphan create size 1M template t tag csi=kubernetes")
        orphans = kubernetes.shell(blocks(PAGE, "Volume ownership")[0])
        kubernetes.storage.ctl("volume k8s-orphan delete k8s-orphan")
        self.assertRegex(orphans, r"^volume k8s-orphan \S+$")
        for name in ("pod/controller", "daemonset/storpool-csi-node"):
            kubernetes.shell(f"kubectl -n storpool exec {name} -c driver -- " +
                             " ".join(driver["livenessProbe"]["exec"]["command"]))

    def check_no_restarts(self) -> None:
        restarts = kubernetes.shell("kubectl get pods -A -o jsonpath='{..restartCount}'")
        self.assertEqual(set(restarts.split()), {"0"})

    def check_worker_is_clean(self) -> None:
        self.assertEqual(re.findall(r".*(?:storpool-csi|kubernetes.io.csi).*",
                                    self.worker.do("cat /proc/self/mountinfo")), [])
        self.wait("the worker has no devices left", lambda: not self.worker.do(
            "losetup -a; find /dev -path '/dev/storpool*' ! -type d\n"
            "find /sys/devices/virtual/block -maxdepth 2 -name pid"))


if __name__ == "__main__":
    main()
