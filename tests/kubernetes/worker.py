"""A Kubernetes worker in QEMU: containerd, kubelet and storpool_client on Linux 6.12."""
import contextlib
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from daemons.csi.image import files_for, image_of, layer_of, said_by
from tests.kernel.small_guest import SmallGuest
from tests.kubernetes.control_plane import BRIDGE, WORKER, ControlPlane
from tests.kubernetes.controller_pod import PROGRAM

ADDRESS, PODS, CLIENT = "10.0.0.11", "10.88.0.0/24", 11
SHELL_IMAGE = "localhost/shell:1"
# Keeps the controller's pods, which run as processes instead, off the worker.
TAINT = {"key": "emulated", "effect": "NoSchedule"}

# runc cannot pivot away from an initramfs, so the disk is mounted over it. `chroot /..` enters it.
BOOT = f"""
ip route del default
ip link set eth1 up; ip addr add {ADDRESS}/24 dev eth1; hostname {WORKER}
mount /dev/vda /mnt; cd /mnt; mkdir -p dev proc sys run tmp
mount -t devtmpfs dev dev; mount -t proc proc proc; mount -t sysfs sys sys
mount -t cgroup2 cgroup sys/fs/cgroup; mount -t tmpfs run run
mount -o move . /
chroot /.. /bin/busybox --install -s /bin
chroot /.. /usr/bin/mount --make-rshared /
"""
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SHELL_IMAGE}"
cni.bin_dir = "/usr/lib/cni"
"""
NETWORK = {"cniVersion": "0.4.0", "name": "pods", "plugins": [{
    "type": "ptp",
    "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": "10.0.0.0/24"}]}}]}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "cgroupDriver": "cgroupfs", "makeIPTablesUtilChains": False, "registerWithTaints": [TAINT],
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"}, "runtimeRequestTimeout": "10m",
    "clusterDNS": ["10.96.0.10"],  # Unused; without it kubelet warns about every pod.
    "syncFrequency": "15s"}  # How soon kubelet notices that a claim has grown.


class Worker:
    def __init__(self, kubernetes: ControlPlane) -> None:
        self.kubernetes = kubernetes
        self.root, self.disk = kubernetes.directory / "root", kubernetes.directory / "root.ext4"
        # The card's high slot number makes it eth1. One emulated processor costs less than two.
        self.guest = SmallGuest(
            "6.12", "nbd xfs overlay loop veth", [],
            qemu=f"-smp 1 -drive file={self.disk},format=raw,if=virtio,cache=unsafe "
                 "-netdev tap,id=t,ifname=tap0,script=no,downscript=no "
                 "-device virtio-net-pci,netdev=t,addr=0x10",
            words="no_timer_check mitigations=off apparmor=0")

    def put(self, source: Path | str, path: str) -> None:
        """Copies a file to the root disk, with the libraries that it needs."""
        needed = subprocess.run(["ldd", source], capture_output=True, text=True, check=False).stdout
        libraries = re.findall(r"(/\S+) \(0x", needed)
        for here, there in ((source, path), *zip(libraries, libraries, strict=True)):
            (self.root / there[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(here, self.root / there[1:])

    def make_disk(self, registrar_image: str) -> None:
        kubernetes, cache = self.kubernetes, self.kubernetes.cache
        for path in ("bin/containerd", "bin/containerd-shim-runc-v2", "bin/ctr", "sbin/runc",
                     "lib/cni/ptp", "lib/cni/host-local", "lib/cni/loopback"):
            self.put(cache / "runtime/usr" / path, f"/usr/{path}")
        for path in ("/usr/bin/mount", "/usr/bin/umount", "/usr/sbin/losetup", "/bin/busybox"):
            self.put(path, path)
        self.put(cache / "programs/bin/kubelet", "/usr/bin/kubelet")
        self.put(kubernetes.storage.programs["storpool_client"], "/usr/bin/storpool_client")
        self.put(kubernetes.storage.cluster_file, "/etc/storpool/cluster")
        self.put(kubernetes.kubeconfig(WORKER, kubernetes.tokens[WORKER]), "/etc/kubeconfig")
        for name, content in {
                "containerd/config.toml": CONTAINERD, "cni/net.d/pods.conflist": NETWORK,
                "kubelet.json": KUBELET, "machine-id": "1" * 32, "resolv.conf": "", "hosts": "",
                "passwd": "root:x:0:0::/:/bin/sh\n", "group": "root:x:0:\n",
                "os-release": "PRETTY_NAME=test\n"}.items():
            kubernetes.write(f"root/etc/{name}", content)
        version = said_by(PROGRAM, "--version").split()[-1]
        for archive, files, name, entrypoint in (
                ("storpool-csi", files_for(PROGRAM), f"storpool-csi:{version}", None),
                ("registrar", {"/registrar": f"{cache}/sidecars/registrar"},
                 registrar_image.removeprefix("localhost/"), ("/registrar",)),
                ("shell", {"/usr/bin/sh": "/bin/busybox"}, SHELL_IMAGE.removeprefix("localhost/"),
                 ("sh", "-c", "trap exit TERM; sleep 99999 & wait"))):
            image = image_of(layer_of(files), name, *([entrypoint] if entrypoint else []))
            (self.root / f"{archive}.tar").write_bytes(image)
        kubernetes.shell(f"/usr/sbin/mke2fs -q -t ext4 -E lazy_itable_init=0 -d root {self.disk} 4G"
                         "\nrm -r root")

    def start(self, registrar_image: str) -> None:
        """Boots, and starts containerd with the tests' own images."""
        self.make_disk(registrar_image)
        subprocess.run(f"ip tuntap add tap0 mode tap && ip link set tap0 master {BRIDGE} up && "
                       f"ip route add {PODS} via {ADDRESS}", shell=True, check=True)
        self.guest.start()
        self.guest.do(BOOT)
        self.do("mkdir -p /run/storpool /etc/storpool.conf.d")  # as the package does
        self.spawn("containerd", "containerd")
        self.do("until [ -S /run/containerd/containerd.sock ]; do sleep 1; done\n"
                "for image in shell registrar; do ctr -n k8s.io images import $image.tar; done")

    def close(self) -> None:
        # A signal to our process group ends guest.sh, but not QEMU.
        with contextlib.suppress(OSError):
            self.guest.monitor("quit")
        if self.guest.process is not None:
            self.guest.process.wait(60)
        self.guest.close()

    def do(self, script: str) -> str:
        script = f"export PATH=/usr/bin:/usr/sbin:/bin\n{script}"
        return self.guest.do(f"chroot /.. /bin/sh -ec {shlex.quote(script)}", 600)

    def spawn(self, name: str, command: str) -> None:
        self.do(f"setsid {command} >>/tmp/{name}.log 2>&1 &\necho $! >/tmp/{name}.pid")

    def start_client(self) -> None:
        self.spawn("client", f"storpool_client --id={CLIENT} --cluster=/etc/storpool/cluster "
                   f"--metadata={self.kubernetes.storage.metadata_address} --nbd= --devices=nbd")

    def start_kubelet(self) -> None:
        self.spawn("kubelet", "kubelet --config=/etc/kubelet.json --kubeconfig=/etc/kubeconfig "
                   f"--node-ip={ADDRESS} --housekeeping-interval=1m")

    def logs(self) -> str:
        return self.do("tail -n 30 /tmp/*.log /var/log/pods/storpool_*/*/*.log || true\n"
                       "dmesg | tail")
