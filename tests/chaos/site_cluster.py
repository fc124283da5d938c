"""Hosts of `cluster create` and `cluster join` in network namespaces, grouped into sites."""
import contextlib
import json
import os
import pathlib
import signal
import subprocess

from tests.chaos import network
from tests.integration.local_site import SiteTest
from tools.local_hosts import Adopted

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

    def host_at(self, address):
        return next(host for host in self.hosts if address.startswith(host.ip + ":"))

    def site_of(self, address):
        return next(site for site, hosts in self.sites.items() if self.host_at(address) in hosts)

    def metadata_leads_in(self, site):
        """If not, pauses the daemons elsewhere until that of the site has taken over."""
        daemons = self.data("metadata status")["daemons"]
        wanted = next(one for one in daemons if self.site_of(one["address"]) == site)
        if wanted["status"] == "leads":
            return True
        with contextlib.ExitStack() as paused:
            for daemon in daemons:
                if daemon is not wanted:
                    pid = self.host_at(daemon["address"]).daemons()["metadata"]
                    os.kill(pid, signal.SIGSTOP)
                    paused.callback(os.kill, pid, signal.SIGCONT)
            self.until(f"metadata in {site} answers", lambda: self.tries(
                "volume list", self.host_at(wanted["address"])).returncode == 0)
        return False

    def etcd_leads_in(self, site):
        """If not, asks etcd to move the lead there. `metadata status` would show it only later."""
        members = [one["address"] for one in self.data("metadata status")["etcd"]]
        wanted = next(one for one in members if self.site_of(one) == site)
        files = self.host_at(wanted).directory + "/metadata/etcd"

        def etcdctl(addresses, *words):
            return subprocess.run(
                ["etcdctl", "--endpoints=" + ",".join(f"https://{one}" for one in addresses),
                 f"--cacert={files}/authority.pem", f"--cert={files}/certificate.pem",
                 f"--key={files}/key.pem", "--write-out=json", *words],
                env={"PATH": os.environ["PATH"]}, stdout=subprocess.PIPE, check=False)

        asked = etcdctl([wanted], "endpoint", "status")
        if asked.returncode != 0:
            return False
        status = json.loads(asked.stdout)[0]["Status"]
        member = status["header"]["member_id"]
        if status.get("leader") == member:
            return True
        etcdctl(members, "move-leader", f"{member:x}")
        return False

    def place_leaders(self, metadata, etcd):
        self.until(f"metadata leads in {metadata} and etcd in {etcd}",
                   lambda: self.metadata_leads_in(metadata) and self.etcd_leads_in(etcd))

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
