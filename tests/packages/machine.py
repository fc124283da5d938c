"""A Debian machine in namespaces of Linux: booted by its own systemd, with processes, mounts and
network of its own. What it runs ends with it, and it ends with whoever made it.
"""
import os
import subprocess
import time

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LC_ALL": "C.UTF-8",
               "DEBIAN_FRONTEND": "noninteractive"}
BOOT_S = 60

# Arguments: the system below it, the folder of this machine, what it runs.
ENTER = r"""
set -eu
lower=$1 own=$2 root=$2/root
shift 2
mount --make-rprivate /
mount -t overlay overlay -o "lowerdir=$lower,upperdir=$own/changes,workdir=$own/work" "$root"
mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
while read -r name major minor; do
  mknod -m 666 "$root/dev/$name" c "$major" "$minor"
done <<'DEVICES'
null 1 3
zero 1 5
full 1 7
random 1 8
urandom 1 9
tty 5 0
DEVICES
mkdir "$root"/dev/{pts,shm,mqueue}
mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
ln -s /proc/self/fd "$root/dev/fd"
for disk in "$own"/disks/*; do
  [[ -e $disk ]] || continue
  mknod -m 660 "$root/dev/${disk##*/}" b $(<"$disk")
  chgrp "$(awk -F: '$1 == "disk" { print $3 }' "$root/etc/group")" "$root/dev/${disk##*/}"
done
cd "$root"
mkdir -p outside
pivot_root . outside
umount -l outside
exec "$@"
"""


def unified_cgroups() -> str:
    """Where cgroup2 is mounted: systemd keeps its services apart by it."""
    with open("/proc/mounts", encoding="utf-8") as f:
        for line in f:
            if line.split()[2] == "cgroup2":
                return line.split()[1]
    raise OSError("no cgroup2 is mounted here; systemd needs one")


class Machine:
    def __init__(self, name: str, lower: str, folder: str) -> None:
        self.name, self.lower, self.own = name, lower, os.path.join(folder, name)
        self.changes = os.path.join(self.own, "changes")  # its files, where not those of `lower`
        for part in ("root", "changes/etc", "work", "disks"):
            os.makedirs(os.path.join(self.own, part), exist_ok=True)
        with open(os.path.join(self.changes, "etc/hostname"), "w", encoding="utf-8") as f:
            f.write(name + "\n")
        with open(os.path.join(self.changes, "etc/hosts"), "w", encoding="utf-8") as f:
            f.write(f"127.0.0.1 localhost {name}\n")
        self.cgroup = os.path.join(unified_cgroups(), f"storpool-{os.getpid()}-{name}")
        self.loops: list[str] = []
        self.outer: subprocess.Popen[bytes] | None = None
        self.init = 0  # its systemd, as seen from here

    def add_disk(self, name: str, size_bytes: int) -> None:
        """/dev/NAME, from the next boot on."""
        path = os.path.join(self.own, name + ".img")
        with open(path, "wb") as f:
            f.truncate(size_bytes)
        loop = subprocess.run(["losetup", "--find", "--show", path], stdout=subprocess.PIPE,
                              text=True, check=True).stdout.strip()
        self.loops.append(loop)
        device = os.stat(loop).st_rdev
        with open(os.path.join(self.own, "disks", name), "w", encoding="utf-8") as f:
            f.write(f"{os.major(device)} {os.minor(device)}")

    def _enter(self, namespaces: list[str], *command: str) -> subprocess.Popen[bytes]:
        os.makedirs(self.cgroup, exist_ok=True)
        join = f'echo $$ >"{self.cgroup}/cgroup.procs"; exec "$@"'
        # Ended by the kernel as soon as this process is gone, whatever ends it.
        return subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "bash", "-c", join, "bash", "unshare", "--mount",
             "--pid", "--fork", "--kill-child", "--uts", "--ipc", "--cgroup", *namespaces,
             "bash", "-c", ENTER, "bash", self.lower, self.own, *command],
            env=ENVIRONMENT, stdin=subprocess.DEVNULL)

    def prepare(self, command: str) -> None:
        """Runs `command` in its files while it is off, with this machine's network."""
        with self._enter([], "bash", "-euc", command) as process:
            if process.wait() != 0:
                raise RuntimeError(f"{self.name}: {command} failed")

    def boot(self) -> None:
        """With nothing but loopback."""
        self.outer = self._enter(["--net"], "env", "container=namespaces", "/lib/systemd/systemd",
                                 "--log-target=null", "--show-status=no")
        end = time.monotonic() + BOOT_S
        children = f"/proc/{self.outer.pid}/task/{self.outer.pid}/children"
        while time.monotonic() < end:
            time.sleep(0.2)
            with open(children, encoding="utf-8") as f:
                self.init = int((f.read().split() or [0])[0])
            if self.init and self.run("systemctl is-system-running", may_fail=True) == "running":
                return
        raise TimeoutError(f"{self.name} has not booted after {BOOT_S} s")

    def run(self, command: str, may_fail: bool = False, online: bool = False) -> str:
        """What `command` prints. Online: with the network of this machine, for apt."""
        network = [] if online else ["--net"]
        done = subprocess.run(
            ["nsenter", f"--target={self.init}", "--mount", "--pid", "--uts", "--ipc", "--cgroup",
             *network, "--root", "--wd", "bash", "-euo", "pipefail", "-c", command],
            env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
            stderr=subprocess.DEVNULL if may_fail else subprocess.STDOUT, check=False)
        if done.returncode != 0 and not may_fail:
            raise RuntimeError(f"{self.name}: {command}\nended with {done.returncode}:\n"
                               f"{done.stdout}")
        return done.stdout.strip()

    def reach(self, *command: str) -> str:
        """Runs a program of this machine on the other's network."""
        return subprocess.run(["nsenter", f"--target={self.init}", "--net", *command], text=True,
                              stdout=subprocess.PIPE, check=True).stdout

    def connect(self, others: list[Machine], addresses: list[str]) -> None:
        """Puts this machine and others on one network; they must be up."""
        def ip(machine: Machine, words: str) -> None:
            machine.reach("ip", *words.split())

        ip(self, "link add lan type bridge")
        for number, other in enumerate(others):
            ip(self, f"link add port{number} type veth peer name lan netns {other.init}")
            ip(self, f"link set port{number} master lan up")
        for machine, address in zip((self, *others), addresses, strict=True):
            ip(machine, f"address add {address}/24 dev lan")
            ip(machine, "link set lan up")

    def stop(self) -> None:
        """As a power cut does."""
        if self.outer is not None:
            self.outer.kill()
            self.outer.wait()
            self.outer = None
        for folder, _, _ in os.walk(self.cgroup, topdown=False):
            end = time.monotonic() + 10
            while os.path.isdir(folder):
                try:
                    os.rmdir(folder)
                except OSError:  # its processes are ending
                    if time.monotonic() > end:
                        raise
                    time.sleep(0.05)

    def scrap(self) -> None:
        self.stop()
        for loop in self.loops:
            subprocess.run(["losetup", "--detach", loop], check=False)
        self.loops = []
