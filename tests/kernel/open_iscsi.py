"""Linux's own initiator, in a guest, writes file systems while a node and the target are killed.

Usage: bazel run //tests/kernel:open_iscsi

Wants root, some minutes, and Debian's mirror.
"""
import subprocess
import sys

from tests.integration import iscsi
from tests.integration.fixture import RunningCluster, wait_for_line

PROGRAMS = ("iscsid", "iscsiadm", "mkfs.ext4", "e2fsck", "mkfs.xfs", "xfs_repair")


def main() -> int:
    subprocess.run(["tools/install.sh", "guest"], check=True)
    with RunningCluster(size_mib=512, disk_size="2G") as cluster:
        portals = [portal.replace("127.0.0.1", "10.0.2.2") for portal in iscsi.serve_iscsi(cluster)]
        words = [iscsi.target_of(cluster), *portals, iscsi.USER, iscsi.SECRET, iscsi.TARGET_USER,
                 iscsi.TARGET_SECRET]
        victims = [cluster.client, cluster.nodes[1]]
        with subprocess.Popen(
                ["tests/kernel/guest.sh", "-l", "crc32c_generic iscsi_tcp sd_mod xfs", "-t", "400",
                 "-a", "-nic user,model=virtio-net-pci", "-ftests/kernel/open_iscsi.sh:/test.sh",
                 *(f"-f/sbin/{name}" for name in PROGRAMS), " ".join(["sh /test.sh", *words])],
                stdout=subprocess.PIPE, text=True) as guest:
            for line in guest.stdout:
                print(line, end="", flush=True)
                if line.strip() == "writing":
                    victim = victims.pop()
                    victim.kill()
                    victim.start()
        if guest.returncode != 0 or victims:
            raise RuntimeError(f"the guest has ended with {guest.returncode}")
        wait_for_line(cluster, cluster.client, "with header digests, with data digests")
    print("all passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
