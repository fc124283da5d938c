"""What a client feels of cleaning: p99.9 of small writes to disks that are 80 % full, beside that
on disks that need no cleaning, in pairs of runs of cluster_bench.

Exit code 1 if the median of the ratios is above 3."""
import argparse
import json
import statistics
import subprocess
import sys

from tests.bench.results import say

VOLUME_MIB = 1024
FULL_DISK_MIB = 1408  # of which 1280 are usable
RATIO_MAX = 3


def p999_us(place: str, *options: str) -> float:
    """The first round fills what is free, so the median of three is one beside cleaning."""
    printed = subprocess.run(
        ["tests/bench/cluster_bench", "--json", f"--case=write-4k-qd32-r3-{place}", "--rounds=3",
         "--seconds=3", f"--volume-mib={VOLUME_MIB}", *options],
        check=True, stdout=subprocess.PIPE, text=True).stdout
    return float(json.loads(printed)["p999_us"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--place", choices=["tmpfs", "ext4"], default="tmpfs")
    parser.add_argument("--pairs", type=int, default=5)
    parser.add_argument("--json", action="store_true", help="one object a line")
    options = parser.parse_args()
    ratios = []
    for _ in range(options.pairs):
        without = p999_us(options.place)
        beside = p999_us(options.place, f"--disk-mib={FULL_DISK_MIB}")
        ratios.append(beside / without)
        say([{"without_us": without, "beside_us": beside, "ratio": round(ratios[-1], 2)}],
            options.json)
    say([{"median_ratio": round(statistics.median(ratios), 2)}], options.json)
    return 0 if statistics.median(ratios) <= RATIO_MAX else 1


if __name__ == "__main__":
    sys.exit(main())
