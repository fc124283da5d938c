"""The latency of an authenticated admin command, compared with a release without authentication.

    bazel run -c opt //tests/bench:authentication_bench -- FOLDER_OF_RELEASED_PROGRAMS [--json]

Both clusters run all the time and are asked in turn; figures are medians. Goal: at most 1.2 x.
"""
import argparse
import itertools
import json
import os
import statistics
import time
import urllib.request

import grpc

from tests.bench.commands import many
from tests.bench.results import say
from tests.integration.fixture import PROGRAMS, RunningCluster
from tests.integration.stubs import generate_stubs, make_token, save_authority, secure_channel

NAMES = (f"v{number}" for number in itertools.count())
IN_A_FILE = 50


class ReleasedCluster(RunningCluster):
    def __init__(self, folder):
        super().__init__()
        self.programs = {name: os.path.join(folder, name) for name in PROGRAMS}

    def new_cluster(self):
        cluster = super().new_cluster()
        cluster.programs = self.programs
        return cluster


def ways(cluster, channel, token, options):
    """For each way to make volumes: how often it is timed, how many it makes, and itself."""
    _, volumes, service = generate_stubs(cluster.folder)
    stub = service.AdminStub(channel)
    headers = [("authorization", f"Bearer {token}")] if options else []

    def by_json():
        body = json.dumps({"name": next(NAMES), "size": 1 << 20, "template": "t"}).encode()
        urllib.request.urlopen(urllib.request.Request(
            f"http://{cluster.http_address}/ctrl/1.0/VolumeCreate", body,
            {"Authorization": f"Storpool v1:{token}"})).close()

    def words():
        return f"volume {next(NAMES)} create size 1M template t"

    return {
        "gRPC": (2000, 1, lambda: stub.VolumeCreate(volumes.VolumeCreateRequest(
            name=next(NAMES), template_name="t", size_bytes=1 << 20), metadata=headers)),
        "JSON": (1000, 1, by_json),
        "storpoolctl -f": (10, IN_A_FILE,
                           lambda: many(cluster, [words() for _ in range(IN_A_FILE)])),
        "storpoolctl": (100, 1, lambda: cluster.ctl(*options, words())),
    }


def seconds_of(change):
    began = time.perf_counter()
    change()
    return time.perf_counter() - began


def run(folder):
    with ReleasedCluster(folder) as old, RunningCluster() as new:
        before = ways(old, grpc.insecure_channel(old.metadata_address), old.token(), [])
        now = ways(new, secure_channel(new.metadata_address, save_authority(new)),
                   make_token(new, "bench", "operate"), [f"--cluster={new.cluster_file}"])
        for way, (rounds, changes, change) in now.items():
            pairs = [(seconds_of(before[way][2]), seconds_of(change)) for _ in range(rounds)]
            old_ms, new_ms = (1000 * statistics.median(times) / changes
                              for times in zip(*pairs, strict=True))
            yield {"case": way, "released_ms": round(old_ms, 3), "locked_ms": round(new_ms, 3),
                   "ratio": round(new_ms / old_ms, 2)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("released", help="a folder with the four programs of a release")
    parser.add_argument("--json", action="store_true", help="one object a line")
    options = parser.parse_args()
    say(run(options.released), options.json)


if __name__ == "__main__":
    main()
