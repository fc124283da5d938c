"""`cluster report` on hosts of `cluster create` and `cluster join`: what is in the archive, what
must never be, and what it says about the parts that it cannot get."""
import base64
import json
import os
import pathlib
import re
import signal
import subprocess
import tarfile
import unittest

import nbd

from tests.docs import manual
from tests.integration import stubs
from tests.integration.local_site import PATHS, SiteTest

BRIDGE = os.path.abspath("daemons/bridge/storpool_bridge")
[COMMAND] = manual.blocks("docs/operations/troubleshooting.md", "Report a bug")


def encodings(secret):
    raw = secret.encode()
    forms = [raw, raw.hex().encode()]
    if re.fullmatch("([0-9a-f]{2})+", secret):
        forms.append(bytes.fromhex(secret))
    return forms + [base64.b64encode(form).rstrip(b"=") for form in forms]


class ReportTest(SiteTest):
    def report(self, code, host=None, **settings):
        """The files of the archive by name, and what is missing, by what it is."""
        path = self.path("report.tar.gz")
        words = COMMAND.replace("storpoolctl", "-j").replace("report.tar.gz", path)
        done = self.tries(words, host, **settings)
        print(done.stderr, done.stdout)
        self.assertEqual(done.returncode, code)
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        subprocess.run(["tar", "-tzf", path], check=True, stdout=subprocess.DEVNULL)
        with tarfile.open(path) as archive:
            files = {one.name.split("/", 1)[1]: archive.extractfile(one).read() for one in archive}
        data = json.loads(done.stdout)["data"]
        self.assertEqual(data["files"], list(files))
        return files, {gap["what"]: gap for gap in data["missing"]}

    def logs(self, files):
        return sorted(re.sub(r"_127.*|/log.txt", "", name).removeprefix("hosts/")
                      for name, text in files.items() if name.endswith("/log.txt") and text)

    def start_bridge(self, host):
        os.mkdir(self.path("locations"))
        location = pathlib.Path(self.path("locations/offsite.conf"))
        location.write_text(f"URL={self.folder}\nAWS_ACCESS_KEY_ID=planted-s3-id\n"
                            f"AWS_SECRET_ACCESS_KEY=planted-s3-key\nKEY_FILE={self.path('key')}\n")
        location.chmod(0o600)
        bridge = subprocess.Popen([BRIDGE, f"--config={host.directory}/storpool.conf",
                                   f"--cluster={host.directory}/cluster",
                                   f"--locations={location.parent}"])
        self.addCleanup(bridge.wait)
        self.addCleanup(bridge.kill)
        self.until("the bridge runs", lambda: bridge.poll() or "4096" in self.ctl("service list"))
        self.ctl("location offsite add")

    def plant_key_value(self, token):
        admin, _, service = stubs.generate_stubs(self.folder)
        with stubs.secure_channel(f"127.0.0.1:{self.port}", self.path("ca.pem"), token) as channel:
            service.AdminStub(channel).KeyValueChange(admin.KeyValueChangeRequest(
                what="CREATE", bucket="b", set=[{"name": "k", "value": "planted-value"}]))

    def test_it_has_every_daemon_and_no_secret(self):
        subprocess.run([PATHS["storpoolctl"], "disk", "key", "generate", self.path("key")],
                       check=True)
        [first] = self.cluster(1, "encrypt", "recoveryKey", self.path("key"))
        # Audit entries that cannot be written go to the daemon's log.
        self.stop(first)
        os.remove(first.directory + "/metadata/audit.log")
        os.mkdir(first.directory + "/metadata/audit.log")
        self.run_again(first)
        self.await_healthy()
        worker, restricted = self.new_host(), self.data("cluster token restricted")["token"]
        worker.start("join", restricted, *worker.words)
        self.start_bridge(first)
        pathlib.Path(self.path("ca.pem")).write_text(self.ctl("access authority"))
        admin, operate = (self.ctl(f"token {role} create role {role}").strip()
                          for role in ("admin", "operate"))
        self.plant_key_value(admin)
        self.ctl("iscsi config initiator iqn.a:b create username u secret planted-chap")
        self.ctl("volume v create size 32M tag password=planted-tag")
        self.ctl("attach volume v client 1")
        device = nbd.NBD()
        device.connect_uri(f"nbd://127.0.0.1:{self.port + 3}/v")
        device.pwrite(b"planted-data...." * 256, 0)
        device.shutdown()
        with open(first.directory + "/storpool_node.log", "a", encoding="ascii") as log:
            log.write(f"somebody pasted {admin} and https://id:planted-url@example.com/\n")

        files, _ = self.report(0, STORPOOL_TOKEN=admin, STORPOOL_AUTHORITY=self.path("ca.pem"),
                               SP_OTHER_TOOL="planted-setting")
        self.assertEqual(self.logs(files), ["host1/client_1", "host1/client_4096", "host1/metadata",
                                            "host1/node_1", "host2/client_64"])
        self.assertIn(b"STORPOOL_NODE_SCRUB_DAYS=14\n", files["hosts/host1/node_1/settings.txt"])
        self.assertRegex(files["hosts/host2/client_64/process.txt"], rb"version: \d")
        self.assertIn(b"[too-few-hosts]", files["FINDINGS"])
        self.assertIn(b"somebody pasted", files["this-host/storpool_node.log"])
        self.assertIn(b'"password"', files["cluster/volumes.json"])
        self.assertIn(b"iqn.a:b", files["cluster/iscsi.json"])
        everything = b"".join(files.values())
        self.assertIn(b"KeyValueChange", everything)
        secrets = ["planted", admin, operate, self.token, restricted]
        for path in ("key", "host1/disk-key", "host1/cluster", "host2/cluster"):
            secrets.append(max(pathlib.Path(self.path(path)).read_text().split(), key=len))
        for secret in secrets:
            for form in encodings(secret):
                self.assertNotIn(form, everything, secret)

        # A lower role gets what it can list anyway.
        files, missing = self.report(4, STORPOOL_TOKEN=operate,
                                     STORPOOL_AUTHORITY=self.path("ca.pem"))
        self.assertEqual(self.logs(files), [])
        self.assertIn("admin token", str(missing))
        self.assertIn("is not a report", self.refusal(f"cluster report {self.path('key')}"))

    def test_it_collects_the_rest_when_hosts_are_down(self):
        first, second, third = self.cluster(3)
        self.await_calm()
        daemons = ("client_{}", "metadata", "node_{}")
        files, _ = self.report(0, second)
        self.assertEqual(self.logs(files), [f"host{number}/{daemon.format(number)}"
                                            for number in (1, 2, 3) for daemon in daemons])

        hung = second.daemons()["client"]
        os.kill(hung, signal.SIGSTOP)
        third.kill()
        self.await_finding("host-down", "host host3")
        files, missing = self.report(4)
        self.assertIn("host2/node_2", self.logs(files))
        self.assertIn("client 2 on host2", missing)
        self.assertIn("at host host3, run", missing["node 3 on host3, client 3 on host3"]["remedy"])
        self.assertIn(b"node 3 on host3", files["CONTENTS"])

        # No daemon leads, and then none runs.
        second.kill()
        self.stop(first)
        self.run_again(first)
        self.until("metadata listens", lambda: "storpool_metadata: listens" in first.said())
        files, missing = self.report(4)
        self.assertEqual(len(self.logs(files)), 1)
        self.assertIn("all nodes and clients", missing)
        first.kill()
        files, missing = self.report(4)
        self.assertIn(b"node 1 listens", files["this-host/storpool_node.log"])
        self.assertIn("on each host", missing["all nodes and clients"]["remedy"])


if __name__ == "__main__":
    unittest.main()
