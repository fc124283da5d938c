"""A cluster of installed programs.

As a program, it serves a volume from /usr/bin, before and after metadata moves into etcd.
"""
import os

import nbd

from tests.integration.fixture import MIB, PROGRAMS, VOLUME, RunningCluster
from tests.integration.shared_metadata import SharedMetadata
from tools.cluster import Cluster


class InstalledCluster(RunningCluster):
    def __init__(self, directory: str | os.PathLike[str]) -> None:
        super().__init__(size_mib=32)
        self.programs = {name: os.path.join(directory, name) for name in PROGRAMS}

    def new_cluster(self) -> SharedMetadata:
        return SharedMetadata(self.folder, self.programs, disk_size=self.disk_size, sparse=True)


def write_and_read(cluster: Cluster, volume: str = VOLUME) -> None:
    data, device = os.urandom(MIB), nbd.NBD()
    device.connect_uri(cluster.nbd_uri(volume))
    device.pwrite(data, 0)
    if device.pread(MIB, 0) != data:
        raise AssertionError(f"{volume} returned other data than was written")
    device.shutdown()


def main() -> None:
    with InstalledCluster("/usr/bin") as cluster:
        write_and_read(cluster)
        cluster.share()
        cluster.leader().kill()
        cluster.change("after-failover")
        cluster.ctl("volume", "second", "create", "size", "32M", "template", "t")
        cluster.ctl("attach", "volume", "second", "client", str(cluster.client_id))
        write_and_read(cluster, "second")


if __name__ == "__main__":
    main()
