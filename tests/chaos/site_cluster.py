"""Hosts of `cluster create` and `cluster join` in network namespaces, grouped into sites."""
import contextlib
import itertools
import os
import pathlib
import signal
import time

from tests.chaos import network
from tests.integration.local_site import SiteTest
from tools.local_hosts import Adopted, command_of

WITNESS = "witness"
# By site, the numbers of its hosts. Two hosts with a witness name no sites.
LAYOUTS = {
    "two hosts": {"a": [1], "b": [2], WITNESS: [3]},
    "two sites": {"a": [1, 2], "b": [3, 4], WITNESS: [5]},
    "three sites": {"a": [1], "b": [2], "c": [3]},
}


def descendants(pid):
    found = []
    for children in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            found += map(int, children.read_text().split())
    return found + [one for child in found for one in descendants(child)]


class NamespacesTest(SiteTest):
    def lay_out(self, layout, names_sites=True):
        """Runs one command on each host."""
        numbers = LAYOUTS[layout]
        self.net = self.enterContext(network.Network(range(sum(map(len, numbers.values())))))
        for machine in self.net.hosts.values():
            host = self.new_host()
            host.machine, host.launcher = machine, machine.command([])
            host.words[host.words.index(host.ip)] = host.ip = machine.address
            settings = pathlib.Path(host.directory, "storpool.conf.d")
            settings.mkdir(parents=True)
            (settings / "client.conf").write_text(
                f"STORPOOL_CLIENT_NBD={host.ip}:10809\nSTORPOOL_CLIENT_NEVER_PAUSED=true\n")
        self.sites = {site: [self.hosts[n - 1] for n in numbers[site]] for site in numbers}
        words = ["create"]
        for site, hosts in self.sites.items():
            for host in hosts:
                named = ["site", site] if names_sites and layout != "two hosts" else []
                role = [WITNESS] if site == WITNESS else [
                    "disks", host.directory + ".1", host.directory + ".2", "size", "512M", *named]
                host.result = host.start(*words, *role, *host.words)
                if "token" in host.result:
                    words = ["join", host.result["token"]]

    def site_of(self, address):
        return next(site for site, hosts in self.sites.items()
                    if any(address.startswith(host.ip + ":") for host in hosts))

    def leader(self, kind):
        """The address of the one that leads among "daemons" or "etcd", or None."""
        status = self.data("metadata status")
        return next((one["address"] for one in status[kind] if one["status"] == "leads"), None)

    def move_leader(self, kind, site):
        """Pauses each leader elsewhere until another takes over. Returns whether it had to."""
        for tries in itertools.count():
            self.until(f"one of {kind} leads", lambda: self.leader(kind))
            address = self.leader(kind)
            if address is None or self.site_of(address) == site:
                return tries > 0
            self.assertLess(tries, 40, f"none of {kind} in {site} comes to lead")
            host = next(one for one in self.hosts if address.startswith(one.ip + ":"))
            pid = host.daemons()["metadata"]
            if kind == "etcd":
                pid = next(one for one in descendants(pid) if command_of(one))
            os.kill(pid, signal.SIGSTOP)
            time.sleep(1.2 if kind == "etcd" else 3)
            os.kill(pid, signal.SIGCONT)
            time.sleep(1)

    def place_leaders(self, metadata, etcd):
        self.move_leader("daemons", metadata)
        while self.move_leader("etcd", etcd) and self.move_leader("daemons", metadata):
            pass

    @contextlib.contextmanager
    def lost(self, hosts):
        """Like a loss of power: nobody is told."""
        for host in hosts:
            self.net.unplug(host.machine)
        for host in hosts:
            processes = [Adopted(pid) for pid in descendants(host.popen.pid)]
            host.kill()
            for process in processes:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
                process.wait()
        yield
        for host in hosts:
            self.net.plug_in(host.machine)
            for other in self.hosts:  # The loss of the carrier may have removed these.
                if other is not host:
                    self.net.connect(host.machine, other.machine)
            self.run_again(host)

    @contextlib.contextmanager
    def cut(self, senders, receivers, both_ways):
        pairs = [(one.machine, other.machine) for one in senders for other in receivers]
        pairs += [pair[::-1] for pair in pairs if both_ways]
        for pair in pairs:
            self.net.cut(*pair)
        yield
        for pair in pairs:
            self.net.connect(*pair)

    @staticmethod
    def bytes_sent(hosts):
        """By them, to anybody."""
        lines = (line for host in hosts for line in
                 pathlib.Path(f"/proc/{host.machine.holder.pid}/net/dev").read_text().splitlines())
        return sum(int(line.split()[9]) for line in lines if line.split()[0] == "lan:")
