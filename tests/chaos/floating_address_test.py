"""The floating address of metadata: three daemons on hosts of their own share a log, and whoever
else is on the network finds the one that leads at one address, whichever is lost."""
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
import urllib.request

from tests.chaos import network
from tests.chaos.metadata_hosts import MetadataHosts
from tests.chaos.time_limits import report_time
from tests.integration.fixture import end_in_order, programs
from tests.integration.shared_metadata import stand_still

HOSTS = ["metadata0", "metadata1", "metadata2", "etcd0", "etcd1", "etcd2", "client1"]
ADDRESS = f"{network.NETWORK}99"
LASTS_S = 10  # the address, at a host whose daemon does not run


class FloatingCluster(MetadataHosts):
    """Metadata listens for the JSON API where it does unless told otherwise."""

    def _process(self, role, number, command, disks=()):
        if role == "metadata":
            command = [word for word in command if not word.startswith("--http=")]
            command.append(f"--floating_address={ADDRESS}/24")
        return super()._process(role, number, command, disks)

    def api_answers(self):
        request = urllib.request.Request(
            f"http://{ADDRESS}:81/ctrl/1.0/ServicesList",
            headers={"Authorization": f"Storpool v1:{self.token()}"})
        try:
            with urllib.request.urlopen(request, timeout=1) as answer:
                return "data" in json.load(answer)
        except OSError:
            return False

    def has_one_leader(self):
        daemons = self.ctl_json("metadata", "status")["daemons"]
        return sorted(one["status"] for one in daemons) == ["follows", "follows", "leads"]

    def has_address(self, daemon):
        words = self.host(daemon).command(["ip", "-json", "address", "show", "to", ADDRESS])
        said = subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout
        return any(json.loads(said))


def neighbour():
    """The hardware address that this process's own host knows for the floating one."""
    said = subprocess.run(["ip", "-json", "neighbour", "show", ADDRESS], stdout=subprocess.PIPE,
                          text=True, check=True).stdout
    return next((one.get("lladdr") for one in json.loads(said)), None)


class FloatingAddressTest(unittest.TestCase):
    def test_it_is_where_metadata_leads(self):
        with network.Network(HOSTS) as net:
            folder = tempfile.mkdtemp(prefix="storpool-", dir=os.environ.get("TEST_TMPDIR"))
            cluster = FloatingCluster(folder, programs(), net, nodes=0)
            try:
                cluster.create()
                cluster.start()
                cluster.share()
                self.move(cluster)
            except BaseException:
                for process in cluster.processes():
                    print(f"--- {process.role} {process.number}\n{process.log_tail(40)}")
                raise
            finally:
                cluster.kill_all()
                shutil.rmtree(folder, ignore_errors=True)

    def move(self, cluster):
        self.leads_at_the_address(cluster, None)

        killed = cluster.leader()
        killed.kill()
        self.leads_at_the_address(cluster, killed)
        killed.start()
        cluster.wait("its host has lost the address", lambda: not cluster.has_address(killed),
                     LASTS_S)

        stopped = cluster.leader()
        stand_still(stopped, True)
        self.leads_at_the_address(cluster, stopped)
        cluster.wait("it ends where nobody holds it", lambda: not cluster.has_address(stopped),
                     LASTS_S + 2)
        stand_still(stopped, False)
        back = []

        def follows():
            back.append(cluster.has_address(stopped))
            return cluster.has_one_leader()

        cluster.wait("it follows", follows, poll_s=0.02)
        self.assertNotIn(True, back)
        self.leads_at_the_address(cluster, stopped)

        ended = cluster.leader()
        ended.stop()
        self.assertFalse(cluster.has_address(ended))
        self.leads_at_the_address(cluster, ended)

    def leads_at_the_address(self, cluster, former):
        """Soon, and this process's host notices."""
        began = time.monotonic()
        cluster.wait("another one leads", lambda: cluster.leader() is not former)
        elected = time.monotonic()
        report_time("metadata failover", elected - began)
        hardware = cluster.host(cluster.leader()).hardware_address
        cluster.wait("the API answers at its host",
                     lambda: cluster.api_answers() and neighbour() == hardware)
        report_time("move of the floating address", time.monotonic() - elected)
        self.assertTrue(cluster.has_address(cluster.leader()))


if __name__ == "__main__":
    if why_not := network.enter():
        raise unittest.SkipTest(f"needs network namespaces: {why_not}")
    signal.signal(signal.SIGTERM, end_in_order)
    unittest.main()
