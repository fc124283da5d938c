"""What all test nodes share: a root directory with containerd, kubelet and the images."""
import abc
import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

from daemons.csi.image import files_for, image_of, layer_of, said_by
from tests.integration.fixture import programs
from tests.kubernetes.control_plane import ADDRESS, API_SERVICE, ControlPlane

SHELL_IMAGE = "localhost/shell:1"
# Keeps the controller's pods, which run as processes instead, off the nodes.
TAINT = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}
PODS = "10.88.0.0/24"
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SHELL_IMAGE}"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
"""
NETWORK = {"cniVersion": "0.4.0", "name": "pods", "plugins": [{
    "type": "ptp",
    "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": "10.0.0.0/24"}]}}]}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "cgroupDriver": "cgroupfs", "makeIPTablesUtilChains": False, "failSwapOn": False,
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"}, "runtimeRequestTimeout": "10m",
    "evictionHard": {"nodefs.available": "0%"}, "imageGCHighThresholdPercent": 100,
    "clusterDNS": ["10.96.0.10"],  # Unused; without it kubelet warns about every pod.
    "registerWithTaints": [TAINT],
    "syncFrequency": "15s"}  # How soon kubelet notices that a claim has grown.


def own_programs() -> dict[str, str]:
    return programs() | {name: os.path.abspath(path) for name, path in {
        "storpool_csi": "daemons/csi/storpool_csi", "storpool_pod": "daemons/pod/storpool_pod",
        "storpool_disk": "cli/disk/storpool_disk"}.items()}


@functools.cache
def images(cache: Path) -> dict[str, bytes]:
    """The archives, by file name."""
    version = said_by(own_programs()["storpool_csi"], "--version").split()[-1]
    values = Path("daemons/csi/chart/values.yaml").read_text("utf-8")
    registrar = re.findall(r"node-driver-registrar: (\S+)", values)[0]
    return {
        "storpool-csi.tar": image_of(layer_of(files_for(own_programs())),
                                     f"storpool-csi:{version}"),
        "registrar.tar": image_of(layer_of({"/registrar": f"{cache}/sidecars/registrar"}),
                                  f"csi-node-driver-registrar:{registrar}", ("/registrar",)),
        "shell.tar": image_of(layer_of({"/usr/bin/sh": "/bin/busybox"}),
                              SHELL_IMAGE.removeprefix("localhost/"),
                              ("sh", "-c", "trap exit TERM; sleep 99999 & wait"))}


class Node(abc.ABC):
    def __init__(self, kubernetes: ControlPlane, name: str, address: str) -> None:
        self.kubernetes, self.name, self.address = kubernetes, name, address
        self.root = kubernetes.directory / name

    @abc.abstractmethod
    def do(self, script: str) -> str:
        """Runs a script on the node, and returns its output."""

    def put(self, source: Path | str, path: str) -> None:
        """Copies a file to the root directory, with the libraries that it needs."""
        needed = subprocess.run(["ldd", source], capture_output=True, text=True, check=False).stdout
        libraries = re.findall(r"(/\S+) \(0x", needed)
        for here, there in ((source, path), *zip(libraries, libraries, strict=True)):
            (self.root / there[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(here, self.root / there[1:])

    def fill_root(self) -> None:
        kubernetes, cache = self.kubernetes, self.kubernetes.cache
        for path in ("bin/containerd", "bin/containerd-shim-runc-v2", "bin/ctr", "sbin/runc",
                     "lib/cni/ptp", "lib/cni/host-local", "lib/cni/loopback"):
            self.put(cache / "runtime/usr" / path, f"/usr/{path}")
        for path in ("/usr/bin/mount", "/usr/bin/umount", "/usr/sbin/losetup", "/bin/busybox"):
            self.put(path, path)
        self.put(cache / "programs/bin/kubelet", "/usr/bin/kubelet")
        self.put(kubernetes.kubeconfig(self.name, kubernetes.tokens[self.name]), "/etc/kubeconfig")
        for name, content in {
                "containerd/config.toml": CONTAINERD, "cni/net.d/pods.conflist": NETWORK,
                "kubelet.json": KUBELET, "machine-id": "1" * 32,
                "resolv.conf": "", "hosts": "", "passwd": "root:x:0:0::/:/bin/sh\n",
                "group": "root:x:0:\n", "os-release": "PRETTY_NAME=test\n"}.items():
            kubernetes.write(f"{self.name}/etc/{name}", content)
        for name, image in images(cache).items():
            (self.root / name).write_bytes(image)

    def spawn(self, name: str, command: str) -> None:
        self.do(f"setsid {command} >>/tmp/{name}.log 2>&1 </dev/null &\necho $! >/tmp/{name}.pid")

    def start_containerd(self) -> None:
        """With the tests' own images. No kube-proxy runs, so the API's Service gets a route."""
        self.do(f"ip route add {API_SERVICE} via {ADDRESS}")
        self.spawn("containerd", "containerd")
        self.do("until [ -S /run/containerd/containerd.sock ]; do sleep 1; done\n"
                "for image in shell registrar; do ctr -n k8s.io images import $image.tar; done")

    def start_kubelet(self) -> None:
        self.spawn("kubelet", "kubelet --config=/etc/kubelet.json --kubeconfig=/etc/kubeconfig "
                   f"--node-ip={self.address} --housekeeping-interval=1m")

    def logs(self) -> str:
        return self.do("tail -n 20 /tmp/*.log /var/log/pods/storpool_*/*/*.log || true")
