"""A Linux guest verifies its data on vhost-user-blk through crashes, resizes and live migrations.

Usage: bazel run //tests/kernel:vhost_user

Two clients and two QEMU processes on this machine stand for two hosts. QEMU's options come from
the manual.
"""
import contextlib
import itertools
import os
import re
import signal
import time
from collections.abc import Iterator

from tests.docs.manual import blocks
from tests.integration.fixture import MIB, VOLUME, in_background, wait_for_line
from tests.kernel.small_guest import SmallGuest, wait_for
from tests.monitoring.monitored import MonitoredCluster, WithMetrics, direct_reads
from tools.cluster import CommandFailed

SNAPSHOT = "blank"
LIMIT_S = 300
# Not a multiple of 64 pages. For those, QEMU before 9.0 takes a fast path that misses writes by
# emulated processors, and a busy guest arrives with corrupt memory.
MEMORY = f"{384 * 1024 + 8}K"


def qemu_options(volume_socket: str, snapshot_socket: str) -> str:
    lines = blocks("docs/integrations/qemu.md", "Start a guest")[0].splitlines()
    memory, disk = " ".join(lines[:2]), " ".join(lines[2:])
    disks = [re.sub(r"path=[^,]+", f"path={path}", disk.replace("db1", name))
             for name, path in ((VOLUME, volume_socket), (SNAPSHOT, snapshot_socket))]
    return " ".join([memory.replace("4G", MEMORY), *disks])


class Scenario:
    def __init__(self, cluster: WithMetrics, ends: contextlib.ExitStack) -> None:
        self.cluster, self.ends = cluster, ends
        self.migrations = itertools.count()
        self.clients = {1: cluster.client, 2: cluster._new_client(2, "")}
        cluster.ctl("detach", "volume", VOLUME, "client", "1")
        cluster.ctl("volume", VOLUME, "snapshot", SNAPSHOT)
        for number, client in self.clients.items():
            if client.running():
                client.stop()
            client.set_flags(never_paused=True, nbd=f"unix:{cluster.folder}/nbd{number}",
                             vhost=f"{cluster.folder}/vhost{number}", reactors=2)
            client.start()
            ends.callback(client.kill)
        cluster.wait("client 2 is up", lambda: any(
            s["up"] and s["name"] == "client 2" for s in cluster.ctl_json("service", "list")))
        self.guest = self.prepare_guest(1, "")
        self.guest.start()
        self.guest.do("echo 0 >/tmp/progress")
        self.guest.spawn("verifier", "disk_verifier /dev/vda /tmp/progress")

    def prepare_guest(self, client: int, more_options: str) -> SmallGuest:
        sockets = [self.cluster.ctl("attach", kind, name, "client", str(client)).split()[-1]
                   for kind, name in (("volume", VOLUME), ("snapshot", SNAPSHOT))]
        guest = SmallGuest("6.12", "", ["tests/kernel/disk_verifier:/bin/disk_verifier"],
                           f"{qemu_options(*sockets)} {more_options}")
        self.ends.callback(guest.close)
        return guest

    def progress(self) -> int:
        said = self.guest.do("cat /tmp/verifier.log /tmp/progress")
        assert said.isdigit(), said
        return int(said)

    def expect_progress(self, requests: int = 100) -> None:
        goal = self.progress() + requests
        wait_for("every thread of the guest goes on", lambda: self.progress() >= goal, LIMIT_S)

    def expect_size(self, mib: int) -> None:
        wait_for(f"the guest sees {mib} MiB",
                 lambda: self.guest.do("blockdev --getsize64 /dev/vda") == str(mib * MIB), LIMIT_S)
        self.guest.do(f"""head -c {4 * MIB} /dev/urandom >/tmp/tail
            dd if=/tmp/tail of=/dev/vda bs=4M seek={mib // 4 - 1} oflag=direct
            dd if=/dev/vda bs=4M skip={mib // 4 - 1} iflag=direct | cmp - /tmp/tail""")

    @contextlib.contextmanager
    def volume_down(self) -> Iterator[None]:
        """With a write of the guest in flight."""
        for node in self.cluster.nodes.values():
            os.kill(node.pid, signal.SIGSTOP)
        self.guest.spawn("dd", "dd if=/dev/zero of=/dev/vda bs=1M seek=40 count=1 oflag=direct")
        wait_for("a write is in flight",
                 lambda: self.guest.do("cat /sys/block/vda/inflight").split()[1] != "0")
        yield
        for node in self.cluster.nodes.values():
            os.kill(node.pid, signal.SIGCONT)
        self.cluster.wait_healthy()

    def migrate(self, client: int, during: contextlib.AbstractContextManager[None]) -> None:
        channel = f"{self.cluster.folder}/migration{next(self.migrations)}"
        source, destination = self.guest, self.prepare_guest(client, f"-incoming unix:{channel}")
        arrival = in_background(destination.start)
        wait_for("the destination listens", lambda: os.path.exists(channel), LIMIT_S)
        with during:
            source.monitor("migrate", uri=f"unix:{channel}")
            arrival.result(LIMIT_S)
            source.cut_power()
            self.guest = destination

    def check_devices(self) -> None:
        self.guest.do("""set -x; cd /sys/block
            [ -d vda/mq/1 ]
            [ $(cat vda/queue/write_zeroes_max_bytes) -gt 0 ]
            [ $(cat vda/queue/physical_block_size) = 4096 ]
            [ $(cat vda/ro)$(cat vdb/ro) = 01 ]
            [ $(head -c 1048576 /dev/vdb | tr -d '\\0' | wc -c) = 0 ]""")
        try:
            self.cluster.ctl("detach", "volume", VOLUME, "client", "1")
        except CommandFailed as refusal:
            assert "by process" in str(refusal), refusal
        else:
            raise AssertionError("a volume in use was detached")

    def limit_iops(self) -> None:
        self.cluster.ctl("volume", VOLUME, "update", "iops", "40")
        wait_for_line(self.cluster, self.clients[1], "40 operations")
        self.expect_progress(5)
        start = time.monotonic()
        self.expect_progress(25)
        assert 25 * 8 / (time.monotonic() - start) < 60, "the guest exceeds its limit"
        self.cluster.ctl("volume", VOLUME, "update", "iops", "-")

    def kill_client(self) -> None:
        for _ in range(3):
            self.clients[1].kill()
            self.clients[1].start()
            self.expect_progress()

    def kill_node(self) -> None:
        node = self.cluster.nodes[2]
        self.cluster.kill(node)
        self.expect_progress()
        node.start()
        self.cluster.wait_services()
        self.cluster.wait_healthy()

    def grow(self) -> None:
        self.cluster.ctl("volume", VOLUME, "update", "size", "96M")
        self.expect_size(96)

    def grow_while_client_is_stopped(self) -> None:
        assert self.clients[1].stop() == 0
        self.cluster.ctl("volume", VOLUME, "update", "size", "128M")
        self.clients[1].start()
        self.expect_size(128)

    def migrate_on_one_host(self) -> None:
        self.migrate(1, contextlib.nullcontext())

    def restart_client_while_paused(self) -> None:
        """The disk hangs on QEMU 7.2, and the manual's remedy is a migration."""
        self.guest.monitor("stop")
        assert self.clients[1].stop() == 0
        self.clients[1].start()
        self.cluster.wait_services()
        time.sleep(3)  # QEMU reconnects once a second, and reports nothing
        self.guest.monitor("cont")
        self.migrate_on_one_host()

    def migrate_under_load(self) -> None:
        assert direct_reads(self.cluster, 1) > 0
        self.migrate(2, contextlib.nullcontext())
        self.cluster.ctl("detach", "volume", VOLUME, "client", "1")
        self.expect_progress(500)
        assert direct_reads(self.cluster, 2) > 0

    def pause_while_volume_is_down(self) -> None:
        with self.volume_down():
            in_background(lambda: self.guest.monitor("stop")).result(LIMIT_S)
            self.guest.monitor("cont")

    def migrate_while_volume_is_down(self) -> None:
        self.migrate(1, self.volume_down())
        wait_for_line(self.cluster, self.clients[1], "unfinished writes at client 2")
        self.cluster.ctl("detach", "volume", VOLUME, "client", "2")
        self.expect_progress(500)


def main() -> None:
    with MonitoredCluster(size_mib=64) as cluster, contextlib.ExitStack() as ends:
        scenario = Scenario(cluster, ends)
        for step in (scenario.check_devices, scenario.limit_iops, scenario.kill_client,
                     scenario.kill_node, scenario.grow, scenario.grow_while_client_is_stopped,
                     scenario.migrate_on_one_host, scenario.restart_client_while_paused,
                     scenario.migrate_under_load, scenario.pause_while_volume_is_down,
                     scenario.migrate_while_volume_is_down):
            scenario.expect_progress()
            print(step.__name__.replace("_", " "), flush=True)
            step()
        assert "I/O error" not in scenario.guest.do("dmesg")
    print("all passed")


if __name__ == "__main__":
    main()
