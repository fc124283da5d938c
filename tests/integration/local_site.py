"""Hosts of `cluster create` and `cluster join` as directories, for the tests of their upkeep."""
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import tempfile
import unittest

from tests.integration.fixture import PROGRAMS
from tools.cluster import wait_until
from tools.local_hosts import LocalHost, free_ports

PATHS = {name: os.path.abspath(path) for name, path in PROGRAMS.items()}


def etcd_admits(address, folder):
    """Whether it takes the certificate in `folder`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(folder + "/certificate.pem", folder + "/key.pem")
    try:
        with context.wrap_socket(socket.create_connection(address.split(":"), 10)) as tls:
            tls.sendall(b"GET /version HTTP/1.0\r\n\r\n")
            return b" 200 " in tls.recv(100)
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return False


class SiteTest(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp(prefix="site-", dir=os.environ.get("TEST_TMPDIR"))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.port = free_ports()
        self.hosts = []
        self.addCleanup(self.show_logs)

    def show_logs(self):
        for log in sorted(pathlib.Path(self.folder).glob("*/*.log")):
            lines = [line for line in log.read_text().splitlines() if not line.startswith("{")]
            print(f"--- {log}", *lines[-15:], sep="\n")

    def path(self, name):
        return os.path.join(self.folder, name)

    def new_host(self):
        self.hosts.append(LocalHost(self.folder, PATHS, len(self.hosts) + 1, self.port))
        self.addCleanup(self.hosts[-1].kill)
        return self.hosts[-1]

    def set_up(self, host, *words):
        return host.start(*words, "disks", host.directory + ".disk", "size", "384M", *host.words)

    def cluster(self, count, *words):
        self.token = self.set_up(self.new_host(), "create", *words)["token"]
        for _ in range(count - 1):
            self.set_up(self.new_host(), "join", self.token)
        return list(self.hosts)

    def tries(self, words, host=None, **settings):
        host = host or self.hosts[0]
        return subprocess.run(
            [host.ctl, "-B", *words.split()], capture_output=True, text=True, timeout=300,
            stdin=subprocess.DEVNULL, check=False,
            env={**host.environment, "STORPOOL_CONFIG": host.directory + "/storpool.conf",
                 **settings})

    def ctl(self, words, host=None, **settings):
        done = self.tries(words, host, **settings)
        self.assertEqual(done.returncode, 0, f"{words}: {done.stderr}")
        return done.stdout

    def refusal(self, words, host=None, **settings):
        done = self.tries(words, host, **settings)
        self.assertNotEqual(done.returncode, 0, f"{words}: {done.stdout}")
        return done.stderr

    def data(self, words, host=None):
        return json.loads(self.ctl("-j " + words, host))["data"]

    def until(self, what, condition):
        wait_until(what, condition, 180, state=lambda: self.tries("explain"))

    def findings(self):
        done = self.tries("-j explain")
        return None if done.returncode else json.loads(done.stdout)["data"]

    def kinds(self):
        return {(one["kind"], one["subject"]) for one in self.findings() or []}

    def await_finding(self, kind, subject):
        self.until(f"{kind} of {subject}", lambda: (kind, subject) in self.kinds())

    def await_calm(self):
        self.until("no finding", lambda: self.findings() == [])

    def await_healthy(self):
        self.until("healthy", lambda: self.tries("status check").returncode == 0)

    def stop(self, host):
        host.popen.terminate()
        host.popen.wait(120)

    def run_again(self, host):
        host.start("run", "directory", host.directory)

    def renumber(self, host, ip, *words):
        host.start("renumber", "address", ip, *words, "directory", host.directory)
        host.words[host.words.index(host.ip)] = host.ip = ip

    def rotate(self, hosts):
        new = self.path("cluster.new")
        self.ctl(f"secret rotate start {new}")
        for host in hosts:
            self.ctl(f"secret apply {new}", host)
        self.ctl("secret rotate switch")
        self.ctl("secret rotate retire")
        os.remove(new)
