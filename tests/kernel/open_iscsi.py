"""An installed Debian boots from a volume over iSCSI while a node dies. Then its open-iscsi uses a
datastore that was set up as the manual says, while a path, a portal's machine and a node fail.

Usage: bazel run //tests/kernel:open_iscsi

Wants root, some minutes, 2 GB in the folder for temporary files, and Debian's mirror.
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

from tests.chaos import network
from tests.chaos.hosted_cluster import HOSTS, HostedCluster, running
from tests.chaos.network import ip
from tests.docs import manual
from tests.integration import iscsi
from tests.integration.fixture import programs, wait_for_line
from tests.kernel import debian_guest
from tests.kernel.debian_guest import run, step

PACKAGES = ("open-iscsi", "multipath-tools", "xfsprogs", "e2fsprogs", "iproute2", "kmod", "udev")
QEMU = "iqn.2026-01.com.example:qemu"
RUN_S = 900


def guide(heading: str) -> str:
    return "".join(manual.blocks("docs/integrations/iscsi.md", heading))


def prepare(root: str, kernel: str) -> None:
    run("chroot", root, "apt-get", "install", "-y", "--no-install-recommends", *PACKAGES,
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    # It would take the console from the test.
    os.symlink("/dev/null", f"{root}/etc/systemd/system/serial-getty@ttyS0.service")
    shutil.copytree(f"{kernel}/lib/modules", f"{root}/usr/lib/modules", dirs_exist_ok=True)
    shutil.copy("tests/kernel/open_iscsi.sh", root)
    unit = re.sub("ExecStart=.*", "ExecStart=/bin/sh /open_iscsi.sh", debian_guest.CHECK)
    for path, text in (("guide.sh", guide("Connect from Linux")),
                       ("etc/systemd/system/check.service", unit)):
        with open(os.path.join(root, path), "w", encoding="ascii") as file:
            file.write(text)


def add_storage_networks(net: network.Network) -> list[str]:
    """Each has both clients and a tap. What qemu needs for these."""
    words = []
    for n in (1, 2):
        ip(f"link add san{n} type bridge", f"link set san{n} up", f"tuntap add tap{n} mode tap",
           f"link set tap{n} master san{n} up", f"address add 10.0.{n}.254/24 dev san{n}")
        for client in (1, 2):
            host = net.hosts[f"client{client}"]
            ip(f"link add san{n}c{client} type veth peer name san{n} netns {host.holder.pid}",
               f"link set san{n}c{client} master san{n} up")
            ip(f"address add 10.0.{n}.{client}/24 dev san{n}", f"link set san{n} up", host=host)
        words += ["-nic", f"tap,ifname=tap{n},script=no,downscript=no,model=virtio-net-pci,"
                  f"mac=52:54:00:00:00:0{n}"]
    return words


class Faults:
    """Each lasts from when the guest says "writing" until it says "written"."""

    def __init__(self, cluster: HostedCluster, net: network.Network) -> None:
        self.cluster, self.net, self.client = cluster, net, 0

    def set(self, kind: str, is_on: bool) -> None:
        state = "down" if is_on else "up"
        if kind == "path":
            ip(f"link set tap1 {state}")
        elif kind == "node":
            node = self.cluster.nodes[1]
            node.kill() if is_on else node.start()
        else:
            if is_on:
                self.client = iscsi.target_info(self.cluster, "store1")["currentControllerId"]
            port = self.net.hosts[f"client{self.client}"].number
            ip(f"link set port{port} {state}",
               *(f"link set san{n}c{self.client} {state}" for n in (1, 2)))
            daemon = self.cluster.clients[self.client]
            daemon.kill() if is_on else daemon.start()


def follow(guest: subprocess.Popen[bytes], console: str, faults: Faults) -> list[str]:
    """The lines of its console."""
    end, lines = time.monotonic() + RUN_S, list[str]()
    while guest.poll() is None and time.monotonic() < end:
        time.sleep(0.2)
        with open(console, encoding="utf-8", errors="replace") as file:
            news = file.read().split("\n")[len(lines):-1]
        lines += news
        for line in news:
            if "Welcome to" in line or "has booted" in line:
                step(line.strip())
                faults.set("node", "Welcome to" in line)
            if said := re.search(r"writ(ing|ten) (path|machine|node).*", line):
                step(said.group(0))
                faults.set(said.group(2), said.group(1) == "ing")
    return lines


def try_out(folder: str, kernel: str) -> None:
    with network.Network(HOSTS) as net, running(HostedCluster(
            f"{folder}/cluster", programs(), net, "tests/chaos/libdevice_fault.so")) as cluster:
        nics = add_storage_networks(net)
        path = os.path.dirname(programs()["storpoolctl"]) + ":" + os.environ["PATH"]
        run("sh", "-ec", guide("Export a volume"), env={
            "PATH": path, "STORPOOL_METADATA": cluster.metadata_address,
            "STORPOOL_CLUSTER": cluster.cluster_file})
        cluster.ctl(f"volume root create size {debian_guest.SIZE_MIB}M template three")
        disk = (f"driver=iscsi,transport=tcp,portal=10.0.1.100,initiator-name={QEMU},lun=0,"
                f"target={iscsi.export(cluster, 'root', [QEMU], ['san1'])},user={iscsi.USER},"
                "password-secret=chap")
        secret = ["--object", f"secret,id=chap,data={iscsi.SECRET}"]
        run("qemu-img", "convert", "-n", *secret, "-f", "raw", "--target-image-opts",
            f"{folder}/image", disk)
        step("the guest boots")
        guest, console = debian_guest.start_guest(
            folder, "guest", kernel, f"{folder}/initrd",
            [*secret, "-blockdev", disk + ",node-name=disk"], *nics)
        try:
            text = "\n".join(follow(guest, console, Faults(cluster, net)))
        finally:
            guest.kill()
        if "all is whole" not in text or "Welcome to" not in text:
            raise AssertionError(text[-12000:])
        wait_for_line(cluster, cluster.client, "with header digests, with data digests")
        run("qemu-img", "convert", *secret, "--image-opts", disk, "-O", "raw", f"{folder}/after")
        run("e2fsck", "-fn", f"{folder}/after", stdout=subprocess.DEVNULL)


def main() -> int:
    if len(sys.argv) == 3:  # in namespaces, from which no mirror is reached
        try_out(*sys.argv[1:])
        return 0
    kernel = debian_guest.find_kernel()
    with tempfile.TemporaryDirectory() as folder:
        step("Debian is installed")
        debian_guest.make_image(folder, lambda root: prepare(root, kernel))
        debian_guest.make_initrd(folder, kernel)
        run(*network.OWN_NAMESPACES, sys.executable, *sys.orig_argv[1:], folder, kernel)
    print("all passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
