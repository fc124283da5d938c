"""Hosts for daemons: network namespaces on one bridge, with private addresses and no way out. What
one host sends to another can be lost on the way, without a word, in one direction or in both."""
import contextlib
import itertools
import os
import subprocess
import sys
from collections.abc import Iterator

INSIDE = "STORPOOL_CHAOS_INSIDE"
OWN_NAMESPACES = ["unshare", "--user", "--map-root-user", "--net", "--mount"]
NETWORK = "10.9.8."
NETWORK6 = "fd09::"
OWN_NUMBER = 254
NOWHERE = "02:00:00:00:ff:ff"


def enter():
    """Runs this program once more, from its begin, in namespaces of its own. Returns there, and
    here only if that is impossible: then it says why."""
    if os.environ.get(INSIDE):
        return None
    tried = subprocess.run([*OWN_NAMESPACES, "ip", "link", "add", "lan", "type", "bridge"],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if tried.returncode != 0:
        return tried.stdout.strip()
    os.environ[INSIDE] = "1"
    os.execvp(OWN_NAMESPACES[0], [*OWN_NAMESPACES, sys.executable, *sys.orig_argv[1:]])


def ip(*commands, host=None):
    """Each command is a line of words for `ip`."""
    inside = [] if host is None else ["nsenter", f"--net=/proc/{host.holder.pid}/ns/net"]
    subprocess.run([*inside, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Host:
    def __init__(self, number, holder):
        self.number, self.holder = number, holder
        self.address = f"{NETWORK}{number}"
        self.hardware_address = f"02:00:00:00:00:{number:02x}"

    def command(self, command):
        """The same command, to be run on this host; it keeps its process id."""
        return ["nsenter", f"--net=/proc/{self.holder.pid}/ns/net", *command]


class Network:
    """with Network(names) as network: network.hosts[name] are connected to each other and to this
    process."""

    def __init__(self, names):
        self.names = names
        self.hosts = {}

    def __enter__(self):
        ip("link set lo up", "link add lan type bridge",
           f"address add {NETWORK}{OWN_NUMBER}/24 dev lan", "link set lan up")
        for name in self.names:
            self.add(name)
        for one, other in itertools.permutations(self.hosts.values(), 2):
            self.connect(one, other)
        return self

    def __exit__(self, kind, value, trace):
        for host in self.hosts.values():
            ip(f"link delete port{host.number}")  # by itself it would go some time later
            host.holder.kill()
            host.holder.communicate()
        ip("link delete lan")

    def add(self, name: object) -> Host:
        """A further host, which finds its neighbours by ARP."""
        self.hosts[name] = self._new_host(len(self.hosts) + 1)
        return self.hosts[name]

    def _new_host(self, number):
        holder = subprocess.Popen(dies_with_us(["unshare", "--net", "sh", "-c",
                                                "echo; exec sleep infinity"]),
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                  start_new_session=True)  # Cleaning up after Ctrl-C needs it.
        holder.stdout.readline()  # it has its namespace now
        host = Host(number, holder)
        ip(f"link add port{number} type veth peer name lan address {host.hardware_address} "
           f"netns {holder.pid}", f"link set port{number} master lan up")
        ip("link set lo up", f"address add {host.address}/24 dev lan", "link set lan up", host=host)
        return host

    def add_ipv6(self) -> None:
        """Gives this process and each host an address in NETWORK6 too."""
        ip(f"address add {NETWORK6}{OWN_NUMBER}/64 dev lan nodad")
        for host in self.hosts.values():
            ip(f"address add {NETWORK6}{host.number}/64 dev lan nodad", host=host)

    @staticmethod
    def cut(sender, receiver):
        """From now on nothing that the one sends arrives at the other."""
        ip(f"neighbour replace {receiver.address} lladdr {NOWHERE} nud permanent dev lan",
           host=sender)

    @staticmethod
    def connect(sender, receiver):
        ip(f"neighbour replace {receiver.address} lladdr {receiver.hardware_address} nud permanent "
           "dev lan", host=sender)

    @staticmethod
    @contextlib.contextmanager
    def no_route(sender, receiver):
        """Meanwhile the sender's connection attempts fail at once, with an error."""
        ip(f"route add unreachable {receiver.address}", host=sender)
        try:
            yield
        finally:
            ip(f"route delete unreachable {receiver.address}", host=sender)

    @staticmethod
    @contextlib.contextmanager
    def small_mtu(host):
        """Meanwhile its switch port silently drops full-sized packets."""
        ip(f"link set port{host.number} mtu 1000", "link set lan mtu 1500")
        ip("link set lan gso_max_segs 1", host=host)  # Offloaded segments would bypass the MTU.
        try:
            yield
        finally:
            ip(f"link set port{host.number} mtu 1500")
            ip("link set lan gso_max_segs 65535", host=host)

    @staticmethod
    @contextlib.contextmanager
    def small_mtu_between(one: Host, other: Host) -> Iterator[None]:
        """Meanwhile the path between the two silently drops full-sized packets."""
        ip(f"link add name narrow type veth peer name narrow netns {other.holder.pid}", host=one)
        try:
            for here, there in ((one, other), (other, one)):
                ip("link set narrow mtu 1000 gso_max_segs 1 up",
                   f"route add {there.address} dev narrow src {here.address} mtu lock 1500 "
                   "advmss 1460", host=here)
            yield
        finally:
            ip("link delete narrow", host=one)

    @staticmethod
    @contextlib.contextmanager
    def ports_blocked(host: Host, ports: str) -> Iterator[None]:
        """Meanwhile it sends nothing to other hosts from or to the ports "FIRST-LAST"."""
        rules = [f"ipproto tcp {end} {ports} blackhole" for end in ("sport", "dport")]
        ip(*(f"rule add {rule}" for rule in rules), host=host)
        try:
            yield
        finally:
            ip(*(f"rule delete {rule}" for rule in rules), host=host)

    @staticmethod
    def unplug(host):
        """From now on it reaches nobody, and nobody reaches it, this process neither."""
        ip(f"link set port{host.number} down")

    @staticmethod
    def plug_in(host):
        ip(f"link set port{host.number} up")


def dies_with_us(command):
    """The same command, ended by the kernel when the thread that started it is gone."""
    return ["setpriv", "--pdeathsig", "KILL", *command]
