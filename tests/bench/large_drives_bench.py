"""The memory of a node with four sparse drives of 16 TB, each with a million scattered chunks, and
how long it takes to serve again after a kill. Some 20 GB are written; --chunks makes it less.

Exit code 1 if the node has more than its budgets allow."""
import argparse
import subprocess
import sys
import time

from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tools.cluster import Cluster

DRIVES = 4
DRIVE_BYTES = 16 * 10**12
CHUNK_MIB = 32
ALLOWED_MIB = DRIVES * (256 + 16 * 24) + 64


def peak_mib(pid: int) -> float:
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM:")) / 1024


def visit_chunks(cluster: Cluster, chunks: int, *options: str) -> None:
    """One request of 4 KiB to each of the first chunks."""
    subprocess.run(["qemu-img", "bench", "-q", "-f", "raw", "-d", "128", "-s", "4096", "-S",
                    str(CHUNK_MIB * MIB), "-c", str(chunks), *options, cluster.nbd_uri(VOLUME)],
                   check=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--chunks", type=int, default=1_000_000, help="of each drive")
    chunks = DRIVES * parser.parse_args().chunks
    with RunningCluster(size_mib=chunks * CHUNK_MIB, disk_size=str(DRIVE_BYTES), replication=1,
                        nodes=1, disks_per_node=DRIVES) as cluster:
        node = cluster.nodes[1]
        visit_chunks(cluster, chunks, "-w", "--pattern=7")
        writing_mib = peak_mib(node.pid)
        node.kill()
        began = time.monotonic()
        node.start()
        cluster.wait_healthy()
        visit_chunks(cluster, 1024)
        back_s = time.monotonic() - began
        visit_chunks(cluster, chunks // 20)
        most_mib = max(writing_mib, peak_mib(node.pid))
    print(f"{chunks} chunks: at most {most_mib:.0f} MiB of {ALLOWED_MIB}; "
          f"serves {back_s:.1f} s after a kill")
    return 0 if most_mib <= ALLOWED_MIB else 1


if __name__ == "__main__":
    sys.exit(main())
