"""Fresh hosts with only the package become a highly available cluster, with the manual's one
command on each. Needs root, some minutes and apt's mirror."""
import concurrent.futures
import contextlib
import ctypes
import json
import re
import subprocess
import time

from tests.docs import manual
from tests.integration.stamps import StampWriter
from tests.packages.installed_system import prepare
from tests.packages.machine import Machine

INSTALL = "docs/operations/install.md"
IO = ["qemu-io", "-f", "raw", "nbd://127.0.0.1:10809/db1", "-c"]


def step(text):
    print(f"== {time.strftime('%T')} {text}", flush=True)


class Site:
    """Four hosts with drives and one without, on a switch."""

    def __init__(self, stack, folder, layers):
        self.switch = stack.enter_context(subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "ip link add lan up type bridge; echo; cat"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.switch.stdout.readline()
        self.hosts = [Machine(f"host{number}", layers, folder) for number in range(1, 6)]
        self.app = self.hosts[4]
        for host in self.hosts:
            stack.callback(host.scrap)
            for name in () if host is self.app else ("sdb", "sdc"):
                host.add_disk(name, 512 << 20)
            self.boot(host)

    def link(self, words):
        subprocess.run(["nsenter", f"--target={self.switch.pid}", "--net", "ip", "link",
                        *words.split()], check=True)

    def boot(self, host):
        host.boot()
        self.link(f"add {host.name} up master lan type veth peer name lan "
                  f"address 02:00:00:00:00:0{host.name[-1]} netns {host.init}")
        host.reach("ip", "address", "add", f"10.0.0.{host.name[-1]}/24", "dev", "lan")
        host.reach("ip", "link", "set", "lan", "up")

    def ask(self, words):
        return json.loads(self.app.run(f"storpoolctl -Bj {words}"))["data"]

    def until(self, what, condition):
        end = time.monotonic() + 240
        while not condition():
            if time.monotonic() > end:
                raise TimeoutError(f"{what}:\n{self.app.run('storpoolctl explain', may_fail=True)}")
            time.sleep(1)

    def until_whole(self, *names):
        def is_whole():
            status, hosts = self.ask("status"), self.ask("host list")
            return status["healthy"] and not status["warnings"] and names == tuple(
                one["name"] for one in hosts if one["metadata"] in ("leader", "follower"))
        self.until(f"healthy, with metadata on {names}", is_whole)

    @contextlib.contextmanager
    def writing(self, writer):
        """Writes on the host without drives, and verifies all that was ever acknowledged."""
        def run():
            with open(f"/proc/{self.app.init}/ns/net", "rb") as network:
                assert ctypes.CDLL(None).setns(network.fileno(), 0) == 0  # this thread only
            wrong = writer.verify()
            writer.run()
            return wrong + writer.verify()

        # Leaves the processors to the cluster.
        throttle = "tc qdisc replace dev lan root tbf rate 2mbit burst 16k limit 1m"
        self.app.reach(*throttle.split())
        writer.stop = False
        running = concurrent.futures.ThreadPoolExecutor().submit(run)
        try:
            self.writes_go_on(writer)
            yield
            self.writes_go_on(writer)
        finally:
            writer.stop = True
        assert not running.result(), running.result()
        print(f"{writer.writes} writes verified; longest pause {writer.longest_gap_s:.1f} s")

    def writes_go_on(self, writer):
        wanted = writer.writes + 200
        self.until("writes go on", lambda: writer.writes > wanted)


def form(site):
    """Returns the join command."""
    step("one command on each of three hosts, then a volume")
    first, began = site.hosts[0], time.monotonic()
    print(said := first.run(manual.blocks(INSTALL, "Create the cluster")[0]))
    token = re.search(r"spjoin_\S+", said)[0]
    join, join_client = (block.replace("TOKEN", token)
                         for block in manual.blocks(INSTALL, "Join the other hosts"))
    for host in site.hosts[1:3]:
        print(host.run(join))
    print(first.run(manual.blocks(INSTALL, "Use a volume")[0]))
    first.reach(*IO, "write -P 7 0 16M")
    print(f"three hosts served a volume after {time.monotonic() - began:.1f} s (target: 60 s)")
    site.app.run(join_client)
    site.until_whole("host1", "host2", "host3")
    template, = site.ask("template list")
    assert (template["replication"], template["minCopies"]) == (3, 2), template
    return join


def blocked_ports(site, join):
    step("a firewall on either side is reported before anything changes")
    fourth = site.hosts[3]
    for host, sender, port in ((fourth, "0.0.0.0/0", 7481), (site.hosts[1], "10.0.0.4", 7489)):
        host.reach("nft", "add table ip f; add chain ip f i { type filter hook input priority 0; };"
                   f"add rule ip f i ip saddr {sender} tcp dport {port} drop")
        print(said := fourth.run(f"! {join}"))
        assert re.fullmatch(f"Error: .*10.0.0.{host.name[-1]}:{port}.*firewall.*", said)
        host.reach("nft", "delete table ip f")
    fourth.run("cmp -n 1M /dev/sdb /dev/zero; test ! -e /etc/storpool/cluster")
    assert "host4" not in str(site.ask("host list"))


def without_systemd(site, join):
    step("the removed host leaves, and joins again as if it had no systemd")
    first = site.hosts[0]
    assert "cluster leave" in first.run(f"! {join}")
    first.run("storpoolctl cluster leave; ! systemctl is-enabled storpool_node")
    join = re.sub(r"spjoin_\S+", site.ask("cluster token")["token"], join)
    first.run(f"mv /run/systemd/system /run/hidden; {join.strip()} erase >/said 2>&1 &")
    site.until("it runs", lambda: re.search("cluster run|Error", first.run("cat /said")))
    print(first.run("cat /said"))
    owners = first.run("stat -c %U $(grep -l ^storpool_ /proc/[0-9]*/comm | xargs dirname)")
    assert owners.split() == ["storpool"] * 3, owners
    first.run("storpoolctl attach volume db1 here")
    first.reach(*IO, "read -P 7 0 16M")


def main():
    with contextlib.ExitStack() as stack:
        site = Site(stack, *prepare(stack, __doc__))
        join = form(site)
        blocked_ports(site, join)
        site.app.run("storpoolctl volume db2 create size 1G; storpoolctl attach volume db2 here")
        writer = StampWriter("nbd://127.0.0.1:10809/db2", blocks=2048, seed=1, depth=2)
        with site.writing(writer):
            for host in site.hosts[:3]:
                step(f"{host.name} is unplugged")
                site.link(f"set {host.name} nomaster")
                site.writes_go_on(writer)
                site.link(f"set {host.name} master lan")
                site.until_whole("host1", "host2", "host3")
        step("all hosts lose power and boot again")
        for host in site.hosts:
            site.link(f"delete {host.name}")
            host.stop()
        for host in site.hosts:
            site.boot(host)
        site.until_whole("host1", "host2", "host3")
        with site.writing(writer):
            step("a fourth host joins, and the first is removed")
            site.hosts[3].run(join)
            site.hosts[0].run("storpoolctl detach volume db1 here")
            print(site.hosts[1].run("storpoolctl host host1 remove").splitlines()[-1])
            site.until_whole("host2", "host3", "host4")
        without_systemd(site, join)
    print("all is as the manual says")


if __name__ == "__main__":
    main()
