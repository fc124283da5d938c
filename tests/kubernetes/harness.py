"""What the tests in a real Kubernetes share."""
import shutil
import subprocess
import tempfile
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.kernel.small_guest import GuestTest
from tests.kubernetes.control_plane import ControlPlane, StorageCluster, enter_network
from tests.kubernetes.node import SHELL_IMAGE, TAINT

SIDECARS = ("provisioner", "attacher", "resizer", "snapshotter")


def from_manual(commands: str) -> str:
    return commands.replace("/usr/share/storpool/", "./").replace("REGISTRY", "localhost")


def start_kubernetes() -> ControlPlane:
    """For setUpModule."""
    cache = subprocess.run("tests/kubernetes/programs.sh", stdout=subprocess.PIPE, text=True,
                           check=True).stdout.strip()
    enter_network()
    storage = unittest.enterModuleContext(StorageCluster(size_mib=32))
    # Not in Bazel's directory, whose path is too long for a socket.
    directory = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(dir="/tmp")))
    for name in ("chart", "kubernetes"):
        shutil.copytree(f"daemons/csi/{name}", directory / name)
    kubernetes = ControlPlane(Path(cache), directory, storage)
    unittest.addModuleCleanup(kubernetes.stop)
    kubernetes.start()
    KubernetesTest.kubernetes = kubernetes
    return kubernetes


def claim(name: str, size: str, storage_class: str = "storpool", mode: str = "ReadWriteOnce",
          **spec: Any) -> Any:
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
            "spec": {"storageClassName": storage_class, "accessModes": [mode],
                     "resources": {"requests": {"storage": size}}, **spec}}


def snapshot_of(name: str) -> Any:
    return {"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
            "metadata": {"name": name},
            "spec": {"volumeSnapshotClassName": "storpool",
                     "source": {"persistentVolumeClaimName": name}}}


def snapshot_source(name: str) -> Any:
    return {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": name}


def pod(name: str, claims: list[str], raw: str, script: str = ":") -> Any:
    """Has each of the claims mounted at /NAME, and the claim `raw` as the device /raw."""
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "tolerations": [TAINT], "automountServiceAccountToken": False,
        "volumes": [{"name": one, "persistentVolumeClaim": {"claimName": one}}
                    for one in (*claims, raw)],
        "containers": [{
            "name": "shell", "image": SHELL_IMAGE,
            "command": ["sh", "-ec", f"trap exit TERM; ({script}; sleep 99999) & wait $!"],
            "volumeMounts": [{"name": one, "mountPath": f"/{one}"} for one in claims],
            "volumeDevices": [{"name": raw, "devicePath": "/raw"}]}]}}


class KubernetesTest(GuestTest):
    kubernetes: ControlPlane
    began = time.monotonic()

    def logs(self) -> str:
        return "\n".join([*(f"--- {name}\n{process.log_tail(8)}"
                            for name, process in self.kubernetes.processes.items()),
                          self.kubernetes.shell("kubectl get -A -o wide pods,pvc,volumesnapshots\n"
                                                "kubectl events -A --types=Warning | tail -n 30")])

    def wait(self, what: str, condition: Callable[[], object], limit_s: float = 300) -> None:
        self.kubernetes.storage.wait(what, condition, limit_s, poll_s=2)
        print(f"{time.monotonic() - self.began:4.0f} s: {what}", flush=True)

    def wait_status(self, what: str, path: str, value: str) -> None:
        self.wait(f"{what} has {path}={value}", lambda: set(self.kubernetes.shell(
            f"kubectl get {what} --no-headers -o 'custom-columns=:.status.{path}'").split())
            == {value})


def main() -> None:
    try:
        unittest.main(verbosity=2)
    finally:
        unittest.case.doModuleCleanups()  # unittest skips them after Ctrl-C.
