"""A Kubernetes node in QEMU, on Linux 6.12, whose kernel can attach volumes."""
import contextlib
import shlex
import subprocess

from tests.kernel.small_guest import SmallGuest
from tests.kubernetes.control_plane import BRIDGE, WORKER, ControlPlane
from tests.kubernetes.node import PODS, Node

ADDRESS = "10.0.0.11"
DRIVE = "/dev/vdb"  # blank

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


class Worker(Node):
    def __init__(self, kubernetes: ControlPlane) -> None:
        super().__init__(kubernetes, WORKER, ADDRESS)
        drives = "".join(f"-drive file={kubernetes.directory}/{name},format=raw,if=virtio,"
                         "cache=unsafe " for name in ("root.ext4", "drive"))
        # The card's high slot number makes it eth1. One emulated processor costs less than two.
        self.guest = SmallGuest(
            "6.12", "nbd xfs overlay loop veth", [],
            qemu=f"-smp 1 -m 3072 {drives} -netdev tap,id=t,ifname=tap0,script=no,downscript=no "
                 "-device virtio-net-pci,netdev=t,addr=0x10",
            words="no_timer_check mitigations=off apparmor=0")

    def start(self) -> None:
        self.fill_root()
        self.kubernetes.shell(
            f"/usr/sbin/mke2fs -q -t ext4 -E lazy_itable_init=0 -d {self.root} root.ext4 8G\n"
            f"rm -r {self.root}\ntruncate -s 4G drive")
        subprocess.run(f"ip tuntap add tap0 mode tap && ip link set tap0 master {BRIDGE} up && "
                       f"ip route add {PODS} via {ADDRESS}", shell=True, check=True)
        self.guest.start()
        self.guest.do(BOOT)
        self.start_containerd()

    def close(self) -> None:
        # A signal to our process group ends guest.sh, but not QEMU.
        with contextlib.suppress(OSError):
            self.guest.monitor("quit")
        if self.guest.process is not None:
            self.guest.process.wait(60)
        self.guest.close()
        subprocess.run(f"ip link delete tap0; ip route delete {PODS}", shell=True, check=False)

    def do(self, script: str) -> str:
        script = f"export PATH=/usr/bin:/usr/sbin:/bin\n{script}"
        return self.guest.do(f"chroot /.. /bin/sh -ec {shlex.quote(script)}", 600)

    def start_kubelet(self) -> None:
        """The daemons have time limits, so their pods get more of the processor than usual."""
        super().start_kubelet()
        self.do("until [ -e /sys/fs/cgroup/kubepods/burstable ]; do sleep 3; done")
        self.spawn("weights", "sh -c 'cd /sys/fs/cgroup; while sleep 10; do "
                   "echo 150 >kubepods/cpu.weight; done'")

    def logs(self) -> str:
        return f"{super().logs()}\n{self.do('dmesg | tail')}"
