"""A Kubernetes node in namespaces of this machine. It is fast, but cannot attach volumes.

It has its own root directory, network, processes and /dev, and cgroups below ours. The settings of
the kernel that kubelet would change are covered by files.
"""
import contextlib
import os
import subprocess
import time
from pathlib import Path

from daemons.csi.image import said_by
from tests.kernel.small_guest import wait_for
from tests.kubernetes.control_plane import BRIDGE, ControlPlane
from tests.kubernetes.node import Node
from tools.cluster import CommandFailed

BOOT = """
mount --bind "$1" "$1"; cd "$1"; mkdir -p dev proc sys run tmp old
mount -t proc proc proc; mount -t sysfs -o ro sys sys
mount -t tmpfs run run; mount -t tmpfs dev dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev/
mkdir dev/pts dev/shm dev/mqueue; mount -t devpts -o newinstance pts dev/pts
ln -s pts/ptmx dev/ptmx; touch dev/kmsg
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \\
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p run); echo "${setting#*=}" >"$file"
  mount --bind "$file" "proc/sys/${setting%=*}"
done
if [ -n "$2" ]; then
  mount -t tmpfs cgroup sys/fs/cgroup
  for options in $2; do
    mkdir "sys/fs/cgroup/${options#name=}"
    mount -t cgroup -o "$options" cgroup "sys/fs/cgroup/${options#name=}"
  done
else
  mount -t cgroup2 cgroup sys/fs/cgroup
  mkdir -p sys/fs/cgroup/init; echo 1 >sys/fs/cgroup/init/cgroup.procs
fi
pivot_root . old; cd /; hash -r
/usr/bin/umount -l /old; /bin/busybox --install -s /bin; /usr/bin/mount --make-rshared /
touch /run/booted
exec /bin/sh -c 'while :; do sleep 99999 & wait; done'
"""


def own_cgroups() -> dict[str, Path]:
    """By the mount options of version 1; or only "", for version 2."""
    lines = [line.split(":") for line in Path("/proc/self/cgroup").read_text("ascii").split()]
    found = {options: Path(f"/sys/fs/cgroup/{options.removeprefix('name=')}{path}")
             for _, options, path in lines if options}
    return found or {"": Path("/sys/fs/cgroup")}


class NamespaceNode(Node):
    def __init__(self, kubernetes: ControlPlane, number: int) -> None:
        super().__init__(kubernetes, f"node{number}", f"10.0.0.{20 + number}")
        self.cgroups = {options: path / f"storpool-{os.getpid()}-{self.name}"
                        for options, path in own_cgroups().items()}
        self.process: subprocess.Popen[bytes] | None = None
        self.pid = ""
        self.drives: dict[str, str] = {}  # loop devices, by their path on the node
        self.fill_root()

    def start(self) -> None:
        """Also after `power_off`."""
        for path in self.cgroups.values():
            path.mkdir()
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (path / name).exists() and "" not in self.cgroups:
                    (path / name).write_text((path.parent / name).read_text("ascii"), "ascii")
        enter = "".join(f"echo $$ >{path}/cgroup.procs\n" for path in self.cgroups.values())
        self.process = subprocess.Popen([
            "sh", "-ec", enter + 'exec "$@"', "sh", "unshare", "--mount", "--pid", "--net", "--uts",
            "--ipc", "--cgroup", "--kill-child", "sh", "-ec", BOOT, "sh", self.root,
            " ".join(self.cgroups)], env={"PATH": "/usr/sbin:/usr/bin:/bin"})
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")

        def has_booted() -> bool:
            self.pid = children.read_text("ascii").strip()
            return os.path.exists(f"/proc/{self.pid}/root/run/booted")
        wait_for(f"{self.name} has booted", has_booted)
        said_by("sh", "-ec", f"ip link add {self.name} type veth peer eth0 netns {self.pid}\n"
                f"ip link set {self.name} master {BRIDGE} up")
        self.do(f"hostname {self.name}; ip link set lo up; ip link set eth0 up\n"
                f"ip address add {self.address}/24 dev eth0")
        for path in self.drives:
            self.plug_in(path)
        self.start_containerd()
        self.do("ctr -n k8s.io images import storpool-csi.tar")
        self.start_kubelet()

    def add_drive(self, path: str) -> str:
        """Returns its name on this machine."""
        file = self.kubernetes.directory / f"{self.name}-{os.path.basename(path)}"
        said_by("truncate", "--size=4G", str(file))
        self.drives[path] = said_by("/usr/sbin/losetup", "--find", "--show", str(file))
        self.plug_in(path)
        return self.drives[path]

    def plug_in(self, path: str) -> None:
        number = os.stat(self.drives[path]).st_rdev
        self.do(f"mknod {path} b {os.major(number)} {os.minor(number)}")

    def do(self, script: str) -> str:
        # It stays in our cgroups at first, which the node cannot see.
        enter = "".join(f"echo $$ >/sys/fs/cgroup/{options.removeprefix('name=') or 'init'}"
                        "/cgroup.procs\n" for options in self.cgroups)
        done = subprocess.run(
            ["nsenter", "--all", f"--target={self.pid}", "/bin/sh", "-ec", enter + script],
            env={"PATH": "/usr/bin:/usr/sbin:/bin"}, capture_output=True, text=True, timeout=300,
            check=False)
        if done.returncode != 0:
            raise CommandFailed(f"{script}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def read(self, path: str) -> str:
        return Path(f"/proc/{self.pid}/root{path}").read_text("utf-8")

    def power_off(self) -> None:
        if self.process is None:
            return
        subprocess.run(["ip", "link", "delete", self.name], check=False)
        self.process.kill()
        self.process.wait()
        self.process = None
        while any(path.exists() for path in self.cgroups.values()):
            time.sleep(0.2)
            for path in self.cgroups.values():
                for folder, _, _ in os.walk(path, topdown=False):
                    with contextlib.suppress(OSError):  # Its processes are still ending.
                        os.rmdir(folder)

    def close(self) -> None:
        self.power_off()
        for device in self.drives.values():
            said_by("/usr/sbin/losetup", "--detach", device)
        said_by("rm", "-rf", "--one-file-system", str(self.root))
