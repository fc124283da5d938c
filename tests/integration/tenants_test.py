"""Projects and restricted hosts with real daemons, set up as the manual says."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import time
import unittest
import urllib.error
import urllib.request

import nbd

from tests.chaos.load import VOLUME_MIB, Load
from tests.integration.local_site import PATHS, SiteTest
from tools.cluster import CommandFailed, Process

BLOCK = 4096


class TenantTest(SiteTest):
    def join(self, token_words):
        host = self.new_host()
        host.client = host.start("join", self.data(token_words)["token"], *host.words)["id"]
        return host

    def attach(self, volume, host):
        if self.tries(f"volume {volume} info").returncode != 0:
            self.ctl(f"volume {volume} create size {VOLUME_MIB}M")
        self.ctl(f"attach volume {volume} client {host.client}")
        return f"nbd://{host.ip}:{self.port + 3}/{volume}"

    def load(self, uri):
        return self.enterContext(Load("v", uri, seed=1, per_second=200))

    def assert_goes_on(self, load):
        goal = load.answered + 200
        self.until("I/O goes on", lambda: load.answered > goal or load.wrong)
        self.assertEqual(load.wrong, [])

    def assert_has_no_secret(self, host):
        secret = pathlib.Path(self.hosts[0].directory, "cluster").read_text().split()[5]
        for path in pathlib.Path(host.directory).iterdir():
            self.assertNotIn(secret, path.read_text(), path)

    def rekey(self, host):
        token = self.data(f"host {host.name} rekey")["token"]
        return self.ctl(f"cluster join {token} directory {host.directory}", host), token


class ProjectTest(TenantTest):
    def metrics(self, token):
        request = urllib.request.Request(f"http://127.0.0.1:{self.port + 10}/metrics",
                                         headers={"Authorization": f"Bearer {token}"})
        with urllib.request.urlopen(request, timeout=30) as response:
            return response.read().decode()

    def test_a_tenant_has_its_own_host_volumes_and_quota(self):
        self.cluster(1)
        self.ctl("project acme create quota 96M maxIops 5000 template default")
        self.ctl("volume plain create size 32M")
        worker = self.join("cluster token restricted project acme")
        self.assert_has_no_secret(worker)
        self.assertNotIn("behind metadata's", self.tries("doctor").stdout)
        self.assertIn(", with metadata at ", self.ctl(
            f"--dry-run cluster renumber directory {worker.directory}", worker))
        self.assertIn("restricted host",
                      self.refusal(f"--cluster={worker.directory}/cluster volume list", worker))
        pathlib.Path(self.path("ca.pem")).write_text(self.ctl("access authority"))
        token = self.ctl("token acme create role operate project acme").strip()
        tenant = {"host": worker, "STORPOOL_TOKEN": token,
                  "STORPOOL_AUTHORITY": self.path("ca.pem")}

        self.assertIn("must begin with acme-", self.refusal("volume v create size 64M", **tenant))
        self.ctl("volume acme-v create size 64M", **tenant)
        self.assertRegex(self.refusal("volume acme-w create size 64M", **tenant), "96 MiB.*64 MiB")
        self.assertNotIn("plain", self.ctl("volume list", **tenant))
        self.assertIn("add host", self.refusal("attach volume acme-v client 1", **tenant))
        self.ctl(f"attach volume acme-v client {worker.client}", **tenant)
        self.ctl("project acme update quota 1M")
        handle = nbd.NBD()
        handle.connect_uri(f"nbd://{worker.ip}:{self.port + 3}/acme-v")
        handle.pwrite(b"a" * BLOCK, 40 << 20)
        self.assertEqual(handle.pread(BLOCK, 40 << 20), b"a" * BLOCK)
        for words in ("explain", "top disks", "site list", "disk list info", "disk list scrub",
                      "disk list performance", "disk 101 info"):
            self.assertIn("belongs to project acme", self.refusal(words, **tenant))
        self.assertIn("101", self.ctl("disk list", **tenant))
        self.assertRegex(self.ctl("template status", **tenant), r"\| +- \|")  # what is stored
        self.assertIn("project acme of cluster", self.ctl("status", **tenant))

        self.assertEqual(self.data("project acme info")["used"]["volumeBytes"], 64 << 20)
        self.ctl("project acme update metadataBudget 1K")
        refusal = self.refusal("volume acme-v update tag a=b", **tenant)
        self.assertIn("metadata budget of 1 KiB", refusal)
        self.assertEqual(self.data("project acme info")["metadata"]["budgetBytes"], 1024)
        metrics = self.metrics(self.ctl("token metrics create role read").strip())
        self.assertRegex(metrics, r'storpool_project_used_bytes\{[^}]*"volumes"[^}]*\} 67108864')
        self.assertRegex(metrics, r"storpool_project_metadata_budget_bytes\{[^}]*\} 1024")
        self.assertRaises(urllib.error.HTTPError, self.metrics, token)
        self.assertIn("has a host named host1", self.refusal(
            f"cluster join {self.data('cluster token restricted')['token']} hostname host1 "
            f"file {self.path('file')}"))


class RestrictedHostTest(TenantTest):
    def test_a_hypervisor_is_converted_under_load_and_outlives_a_rotation(self):
        first, = self.cluster(1)
        host = self.join("cluster token")
        load = self.load(self.attach("v", host))
        self.assert_goes_on(load)
        for says in ("rotate the secret", "is a restricted host"):
            self.assertIn("is running, but there is no", self.refusal(
                f"cluster join {self.data('host host2 rekey')['token']} file {self.path('typo')}"))
            load.client_dies = True
            said, token = self.rekey(host)
            self.assertIn(says, said)
            self.until("it has reconnected", lambda: not load.client_dies)
            self.assert_goes_on(load)
        self.assertIn("was used", self.refusal(f"cluster join {token} file {self.path('thief')}"))
        self.assert_has_no_secret(host)
        self.assertNotIn("could not be sent",
                         pathlib.Path(host.directory, "storpool_client.log").read_text())

        self.ctl("access encrypt on")
        self.rotate([first])
        self.assert_goes_on(load)
        metadata = first.daemons()["metadata"]
        os.kill(metadata, signal.SIGSTOP)
        time.sleep(3)
        self.assert_goes_on(load)
        os.kill(metadata, signal.SIGCONT)
        self.assertEqual(load.complaints(), [])

        load.client_dies = True  # It has to know the new CA from its own files.
        self.stop(host)
        self.run_again(host)
        load.read_all()
        self.until("all is read", load.quiet)
        self.assertEqual(load.wrong, [])
        self.until("etcd has restarted with the new keys",
                   lambda: "metadata-restart" not in {kind for kind, _ in self.kinds()})
        self.assertEqual({kind for kind, _ in self.kinds()}, {"metadata", "too-few-hosts"})

    def assert_is_refused_whole(self, words, host, cause):
        """Also as a dry run, and no file of the host changes."""
        def files():
            return {path: path.read_bytes() for path in pathlib.Path(host.directory).glob("*")
                    if path.name.startswith(("cluster", "storpool.conf")) and path.is_file()}
        before = files()
        for prefix in ("--dry-run ", ""):
            self.assertRegex(self.refusal(prefix + words, host), cause)
        self.assertEqual(files(), before)

    @contextlib.contextmanager
    def setting(self, host, line):
        path = pathlib.Path(host.directory, "storpool.conf.d", "test.conf")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(line + "\n")
        yield
        path.unlink()

    def test_no_command_leaves_a_daemon_that_cannot_start(self):
        first, = self.cluster(1)
        host, other = self.join("cluster token"), self.join("cluster token")
        host.environment["PATH"] += ":" + os.path.abspath("daemons/bridge")
        join = f"cluster join {self.data('host host2 rekey')['token']}"
        for line, cause in {
                f"STORPOOL_CLIENT_METRICS=https://{host.ip}:1": "--metrics: a restricted host",
                "STORPOOL_CLIENT_NBD_TLS=cluster": "certificate for NBD",
                "STORPOOL_CLIENT_ISCSI_CHAP=/none": "CHAP accounts /none",
                "STORPOOL_CLIENT_ISCSI=192.0.2.1:3260": "not an address of this machine",
                "STORPOOL_CLIENT_METRIX=1": "test.conf: line 1: the setting",
                f"STORPOOL_BRIDGE_CLUSTER={host.directory}/cluster":
                    "storpool_bridge .*test.conf.* would not start: the new /"}.items():
            with self.subTest(line), self.setting(host, line):
                for where in (f"directory {host.directory}", f"file {host.directory}/cluster"):
                    self.assert_is_refused_whole(f"{join} {where}", host, cause)

        self.assert_is_refused_whole(f"{join} file {other.directory}/cluster", other,
                                     f"another host: client {other.client} of host3")
        self.assertIn("another host", self.refusal(f"{join} file {other.directory}/cluster", host))
        self.assertIn("metadata daemon",
                      self.refusal(f"{join} file {first.directory}/metadata/cluster"))

        newcomer = self.new_host()
        with self.setting(newcomer, "STORPOOL_NODE_IO=fast"):
            self.assert_is_refused_whole(
                f"cluster join {self.token} disks {self.path('disk')} size 384M "
                + " ".join(newcomer.words), newcomer, "storpool_node would not start")
        self.assertFalse(os.path.exists(self.path("disk")))
        self.assertEqual(len(self.data("host list")), 3)

        renumber = f"--dry-run cluster renumber address 127.0.0.9 directory {first.directory}"
        with self.setting(first, "STORPOOL_METADATA_HTTP_CERTIFICATE=/none"):
            self.assertIn("storpool_metadata would not start", self.refusal(renumber))
        with self.setting(first, f"STORPOOL_NODE_METRICS=https://{first.ip}:1"):
            self.assertIn("would not use https://127.0.0.9:1", self.refusal(renumber))
        self.ctl(renumber)

        self.ctl(f"secret rotate start {self.path('new')}")
        with self.setting(first, "STORPOOL_NODE_DISK_MEMORY=1M"):
            self.assert_is_refused_whole(f"secret apply {self.path('new')}", first,
                                         "storpool_node would not start")
        # A host whose address has changed needs the secret before it can be renumbered.
        with self.setting(first, "STORPOOL_NODE_METRICS=192.0.2.1:1"):
            self.ctl(f"secret apply {self.path('new')}")

    def test_a_hand_started_client_is_checked_and_a_restricted_host_never_needs_the_secret(self):
        first, = self.cluster(1)
        shutil.copy(first.directory + "/cluster", self.path("file"))
        client = Process("client", 7, [
            PATHS["storpool_client"], "--id=7", "--host", "guest", "--nbd=127.0.0.1:0",
            "--nbd_tls=cluster", f"--cluster={self.path('file')}",
            f"--metadata={first.ip}:{self.port}", f"--state_folder={self.folder}"],
            self.path("client.log"))
        client.start()
        self.addCleanup(client.stop)
        self.until("it has registered", lambda: self.tries("host guest rekey").returncode == 0)
        token = self.data("host guest rekey")["token"]
        self.assertRegex(
            self.refusal(f"cluster join {token} file {self.path('file')}"),
            rf"process {client.popen.pid}\) would not start: .*certificate for NBD")

        worker = self.join("cluster token restricted")
        self.attach("exposed", worker)
        self.stop(worker)
        self.ctl(f"secret rotate start {self.path('new')}")
        self.assertIn("must not get the secret",
                      self.refusal(f"secret apply {self.path('new')}", worker))

        def remedies():
            return json.dumps([one["remedies"] for one in self.findings() or []
                               if one["kind"] == "secret-rotation"])
        self.assertIn("secret apply", remedies())
        self.assertNotIn(worker.name, remedies())
        self.ctl(f"secret apply {self.path('new')}")
        self.ctl(f"--cluster={self.path('file')} secret apply {self.path('new')}")
        self.until("only the restricted host is pending", lambda: "need no file" in remedies())
        self.assertNotIn("secret apply", remedies())
        self.assertIn("secret rotate start FILE", self.refusal("host host1 revoke"))
        self.assertEqual(self.data(f"host {worker.name} revoke")["detached"], ["exposed"])
        self.assertEqual(self.data("secret rotate status")["pending"], [])

    def writer(self, uri):
        handle = nbd.NBD()
        handle.connect_uri(uri)
        for chunk in range(64):
            handle.pwrite(b"1" * BLOCK, chunk << 25)
        return handle

    def stop_unheard(self, client):
        """Ends its connection to metadata too, where news of a revocation would wait for it."""
        os.kill(client, signal.SIGSTOP)
        hosts = self.hosts[:-1]  # The last one is the client's.
        for host in hosts:
            os.kill(host.daemons()["metadata"], signal.SIGKILL)

        def are_only_others_up():
            listed = self.tries("-j host list")
            return listed.returncode == 0 and len(hosts) == sum(
                one["status"] == "up" for one in json.loads(listed.stdout)["data"])
        self.until("metadata is back without the client", are_only_others_up)

    def assert_no_write_lands(self, handle, client, confirmed, reader):
        """The stopped client goes on with 64 writes. Metadata is stopped meanwhile, so the client
        cannot hear of its revocation, and only the nodes can refuse it. The nodes of `confirmed`
        know of the revocation."""
        hosts = self.hosts[:-1]  # The last one is the client's.
        self.until("all daemons run", lambda: all(
            {"metadata", "node"} <= host.daemons().keys() for host in hosts))

        def has_refused(host):  # After `cluster run` the node logs to that command's output.
            log = host.said() + pathlib.Path(host.directory, "storpool_node.log").read_text()
            return re.search("refused client .*: its host key is revoked", log)
        self.assertFalse(any(map(has_refused, hosts)))
        writes = {handle.aio_pwrite(b"2" * BLOCK, chunk << 25) for chunk in range(64)}

        def have_all_failed():
            with contextlib.suppress(nbd.Error):  # The client may have ended.
                while handle.aio_in_flight() > 0 and handle.poll(0):
                    pass
            for write in list(writes):
                try:
                    self.assertFalse(handle.aio_command_completed(write), "a write succeeded")
                except nbd.Error:
                    writes.remove(write)
            return not writes

        def is_refused_by_all():
            self.assertFalse(have_all_failed(), "the client has given up by itself")
            return all(map(has_refused, confirmed))

        with contextlib.ExitStack() as stopped:
            for metadata in [host.daemons()["metadata"] for host in hosts]:
                os.kill(metadata, signal.SIGSTOP)
                stopped.callback(os.kill, metadata, signal.SIGCONT)
            os.kill(client, signal.SIGCONT)
            self.until("the nodes have refused the writing client", is_refused_by_all)
        self.until("every write has failed", have_all_failed)
        handle = nbd.NBD()
        handle.connect_uri(reader())
        self.assertEqual({bytes(handle.pread(BLOCK, chunk << 25)) for chunk in range(64)},
                         {b"1" * BLOCK})

    def test_a_revocation_holds_with_a_node_down(self):
        first, second, third = self.cluster(3)
        first.client, host = 1, self.join("cluster token restricted")
        handle, client = self.writer(self.attach("v", host)), host.daemons()["client"]
        self.stop_unheard(client)
        self.stop(third)
        self.assertEqual(self.data(f"host {host.name} revoke")["unconfirmedNodes"], [3])
        self.run_again(third)
        self.assert_no_write_lands(handle, client, [first, second], lambda: self.attach("v", first))
        self.assertIn("revoked", self.ctl("host list"))
        self.assertIn("revoked", self.refusal(f"attach volume v client {host.client}"))
        self.await_healthy()
        self.rekey(host)
        self.ctl("detach volume v all force yes")
        self.writer(self.attach("v", host))

    def test_a_revocation_outlives_a_restore_of_metadata(self):
        first, = self.cluster(1)
        first.client, host = 1, self.join("cluster token restricted")
        handle, client = self.writer(self.attach("v", host)), host.daemons()["client"]
        self.ctl(f"metadata backup {self.path('backup')}")
        self.stop_unheard(client)
        self.ctl(f"host {host.name} revoke")
        self.stop(first)
        folder = first.directory + "/metadata"
        os.rename(folder, self.path("lost"))
        self.ctl(f"metadata restore {self.path('backup')} {folder}")
        os.link(self.path("lost/cluster"), folder + "/cluster")
        self.run_again(first)
        self.until("the restore is over",
                   lambda: self.tries("volume w create size 1M").returncode == 0)
        self.until("it is detached", lambda: self.data("attach list") == [])
        self.assert_no_write_lands(handle, client, [first], lambda: self.attach("v", first))
        self.assertIn("revoked", self.ctl("host list"))
        self.stop(host)
        with self.assertRaisesRegex(CommandFailed, "revoked"):
            host.start("join", self.data("cluster token restricted")["token"], *host.words)
        self.ctl(f"cluster leave directory {host.directory}", host)

    def test_a_withdrawal_warns_without_most_nodes_and_outlives_a_restore_of_the_backup(self):
        first, second = self.cluster(2)
        for name in ("early", "late", "last"):
            self.ctl(f"token {name} create role read")
        self.ctl("volume v create size 1M")
        self.ctl(f"metadata backup {self.path('backup')}")
        self.ctl("volume v rename mistake")
        self.assertEqual(self.tries("token early delete early").stderr, "")
        self.stop(second)
        self.assertIn("only 1 of 2 nodes", self.tries("token late delete late").stderr)
        self.assertIn("only 1 of 2 nodes", self.data("token last delete last")["warning"])
        self.until("a finding says so", lambda: ("copy-outdated", "metadata") in self.kinds())
        self.assertNotIn("warning", self.data("volume mistake tag a=b"))
        self.stop(first)
        folder = first.directory + "/metadata"
        os.rename(folder, self.path("lost"))
        self.ctl(f"metadata restore {self.path('backup')} {folder} backupOnly")
        os.link(self.path("lost/cluster"), folder + "/cluster")
        self.run_again(first)
        self.run_again(second)
        self.until("the restore is over",
                   lambda: self.tries("volume w create size 1M").returncode == 0)
        self.assertEqual([one["name"] for one in self.data("volume list")], ["v", "w"])
        self.assertNotRegex(self.ctl("token list"), "early|late|last")

    def test_a_client_of_a_manual_setup_needs_only_its_file(self):
        self.cluster(1)
        token = self.data("cluster token restricted")["token"]
        joined = self.data(f"cluster join {token} hostname guest file {self.path('file')}")
        self.assertEqual(joined, self.data(f"cluster join {token} file {self.path('file')}"))
        client = Process("client", 1, [
            PATHS["storpool_client"], "--nbd=",
            f"--cluster={self.path('file')}", f"--metadata={joined['metadata'][0]}",
            f"--state_folder={self.folder}"], self.path("client.log"))
        client.start()
        self.addCleanup(client.stop)
        self.until("it is up", lambda: ("guest", "up") in [
            (one["name"], one["status"]) for one in self.data("host list")])
        self.ctl("host guest remove")
        self.until("it has ended", lambda: client.popen.poll() is not None)


if __name__ == "__main__":
    unittest.main()
