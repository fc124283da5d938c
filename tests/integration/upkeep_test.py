"""The second step on hosts of `cluster create` and `cluster join`: keys, secrets and addresses."""
import os
import pathlib
import shutil
import ssl
import subprocess
import time
import unittest

import nbd

from tests.integration.fixture import MIB, RunningCluster
from tests.integration.local_site import PATHS, SiteTest
from tests.integration.own_authority import make_authority
from tests.integration.shared_metadata import ETCD
from tools.cluster import CommandFailed, Process

DATA = os.urandom(MIB)


class KeysTest(SiteTest):
    def generate(self, name):
        path = self.path(name)
        subprocess.run([PATHS["storpoolctl"], "disk", "key", "generate", path], check=True)
        return path

    def add_disk(self, disk, words=""):
        done = self.tries(f"disk init {self.path(f'disk{disk}')} id {disk} size 256M {words}")
        self.ctl(f"disk add {self.path(f'disk{disk}')} server 1")
        self.ctl(f"placementGroup default addDisk {disk}")
        return done.stdout + done.stderr

    def test_disks_that_fall_short_are_named(self):
        first, = self.cluster(1, "encrypt")
        self.assertIn("is not encrypted", self.add_disk(102, "key none"))
        self.await_finding("disk-unencrypted", "disk 102")
        self.ctl("disk protection encrypt off")
        self.await_finding("partly-encrypted", "template default")

        recovery = self.generate("recovery")
        self.ctl(f"disk protection recoveryKey {recovery}")
        self.await_finding("recovery-key-missing", "disk 101")
        self.follow("recovery-key-missing", "set the key")

        os.remove(first.directory + "/disk-key")
        self.await_finding("key-unreadable", "disk 101")
        self.assertIn("disk 101 would stay locked", self.tries("maintenance check node 1").stdout)
        self.follow("key-unreadable", "recovery key", NEW_KEY=first.directory + "/disk-key",
                    RECOVERY_KEY=recovery)

    def test_a_disk_whose_only_key_is_lost_is_replaced(self):
        first, = self.cluster(1, "encrypt")
        os.replace(self.generate("other"), first.directory + "/disk-key")
        self.await_finding("key-unreadable", "disk 101")
        with open(self.path("new"), "wb") as drive:
            drive.truncate(384 * MIB)
        self.follow("key-unreadable", "replace the drive", PATH=self.path("new"))

    def test_a_disk_without_its_key_is_not_called_faulty(self):
        _, second = self.cluster(2, "encrypt")
        key, disk = second.directory + "/disk-key", second.directory + ".disk"
        self.ctl("disk 201 remove")
        os.mkdir(second.directory + "/storpool.conf.d")
        typo = pathlib.Path(second.directory, "storpool.conf.d", "typo.conf")
        typo.write_text("STORPOOL_NODE_IO=fast\n")  # The former key must still open it below.
        self.assertIn("storpool_node would not start",
                      self.refusal(f"disk key change {disk} {self.generate('unused')}", second))
        typo.unlink()
        os.rename(key, self.path("saved"))
        self.assertIn("'key SOURCE'",
                      self.refusal(f"disk key change {disk} {self.generate('other')}", second))
        self.assertIn("locked", self.refusal(f"disk add {disk} server 2"))
        self.await_finding("disk-locked", "disk 201")
        os.rename(self.path("saved"), key)
        self.follow("disk-locked", "key", PATH=disk)

        self.stop(second)
        os.remove(key)
        with self.assertRaisesRegex(CommandFailed, "would stay locked.*disk key change"):
            self.renumber(second, "127.0.0.12")

    def test_a_locked_disk_does_not_keep_the_others_from_a_new_address(self):
        first, = self.cluster(1, "encrypt")
        other, drive = self.generate("other"), self.path("second")
        self.ctl(f"disk add {drive} size 256M")
        self.ctl("disk 102 remove force yes")
        self.ctl(f"disk key change {drive} {other}")
        self.stop(first)
        os.remove(other)
        self.renumber(first, "127.0.0.12")
        self.until("disk 101 is up", lambda: self.data("disk list")["101"]["generationLeft"] == -1)

    def follow(self, kind, text, **values):
        finding = next(one for one in self.findings() if one["kind"] == kind)
        for command in next(one for one in finding["remedies"] if text in one["text"])["commands"]:
            self.ctl(" ".join(values.get(word, word) for word in command.split()[1:]))
        self.await_healthy()
        self.until(f"{kind} has ended", lambda: kind not in dict(self.kinds()))

    def test_a_host_inherits_from_a_group_and_keeps_its_locked_disk(self):
        self.cluster(1, "encrypt")
        self.ctl("disk protection encrypt off")
        self.ctl("placementGroup default encryptedOnly on")
        second = self.new_host()
        self.assertEqual(self.set_up(second, "join", self.token)["diskKey"],
                         second.directory + "/disk-key")
        second.kill()
        shutil.move(second.directory + "/disk-key", self.path("saved"))
        shutil.rmtree(second.directory)
        self.await_finding("host-down", "host host2")
        with self.assertRaisesRegex(CommandFailed, "is locked; put its key back"):
            self.set_up(second, "join", self.token)
        with self.assertRaisesRegex(CommandFailed, "does not open it"):
            self.set_up(second, "join", self.token, "recoveryKey", self.generate("wrong"))
        self.set_up(second, "join", self.token, "diskKey", self.path("saved"))
        self.assertIn("Keep ", second.said())

    def test_options_that_would_have_no_effect_are_refused(self):
        host, recovery = self.new_host(), self.generate("recovery")
        later = pathlib.Path(host.directory, "storpool.conf.d/50-own.conf")
        later.parent.mkdir(parents=True)
        later.write_text(f"STORPOOL_NODE_DISK_KEY={self.generate('other')}\n")
        with self.assertRaisesRegex(CommandFailed, "50-own.conf.*would not use"):
            self.set_up(host, "create", "diskKey", self.generate("key"))
        later.unlink()
        with self.assertRaisesRegex(CommandFailed, "gave no key"):
            self.set_up(host, "create", "diskKey", "command:/bin/false")
        with self.assertRaisesRegex(CommandFailed, "must be another key"):
            self.set_up(host, "create", "diskKey", recovery, "recoveryKey", recovery)
        self.assertFalse(os.path.exists(host.directory + ".disk"))
        self.set_up(host, "create", "encrypt")
        self.stop(host)
        for words in (["diskKey", self.path("key")], ["recoveryKey", recovery]):
            with self.assertRaisesRegex(CommandFailed, "already set up.*disk key change"):
                self.set_up(host, "create", *words)


class SecretsTest(SiteTest):
    def test_an_abandoned_file_is_refused_and_a_host_that_is_left_behind_is_named(self):
        first, second = self.cluster(2)
        abandoned = self.path("abandoned")
        self.ctl(f"secret rotate start {abandoned}")
        self.ctl(f"secret rotate start {self.path('cluster.new')}")
        self.assertIn("abandoned", self.refusal(f"secret apply {abandoned}"))
        self.stop(second)
        self.ctl(f"secret apply {self.path('cluster.new')}")
        self.ctl("secret rotate switch force yes")
        self.assertEqual(self.ctl("secret rotate status").count("node 2"), 1)
        self.ctl("secret rotate retire force yes")
        self.assertIn("abandoned", self.refusal(f"secret apply {abandoned}"))
        self.run_again(second)
        self.await_finding("secret-missed", "host host2")
        self.assertIn("host2", self.ctl("secret rotate status"))
        self.ctl(f"secret apply {first.directory}/cluster", second)
        self.await_healthy()
        self.assertNotIn("secret-missed", dict(self.kinds()))

    def test_neither_a_restore_nor_a_rebuild_goes_back(self):
        host, = self.cluster(1)
        folder, first_file = host.directory + "/metadata", self.path("first")
        shutil.copy(host.directory + "/cluster", first_file)
        self.ctl(f"metadata backup {self.path('backup')}")
        token = self.ctl("token kept create role admin").strip()
        self.ctl(f"secret rotate start {self.path('cluster.new')}")
        shutil.copy(self.path("cluster.new"), self.path("both"))
        self.rotate([host])
        pathlib.Path(self.path("ca")).write_text(self.ctl("access authority"))

        def start_and_check():
            self.run_again(host)
            self.await_healthy()
            self.refusal(f"--cluster={first_file} volume list", STORPOOL_AUTHORITY=self.path("ca"))
            self.ctl("token list", STORPOOL_TOKEN=token, STORPOOL_AUTHORITY=self.path("ca"))
            self.stop(host)
            shutil.rmtree(folder)

        self.stop(host)
        shutil.rmtree(folder)
        self.ctl(f"metadata restore {self.path('backup')} {folder}")
        shutil.copy(first_file, folder + "/cluster")
        refused = subprocess.run(
            [PATHS["storpool_metadata"], f"--config={host.directory}/storpool.conf"],
            capture_output=True, text=True, timeout=120, check=False)
        self.assertIn("secret was rotated", refused.stderr)
        shutil.copy(self.path("both"), folder + "/cluster")
        start_and_check()

        os.mkdir(folder, 0o700)
        shutil.copy(host.directory + "/cluster", folder)
        subprocess.run(["cli/disk/storpool_disk", "rebuild-metadata", folder,
                        host.directory + ".disk"], check=True)
        start_and_check()

    def test_metadata_ends_when_a_rollback_brings_back_a_retired_secret(self):
        host, = self.cluster(1)
        self.stop(host)
        shutil.copytree(host.directory, self.path("image"), ignore=shutil.ignore_patterns("*.sock"))
        self.run_again(host)
        self.await_healthy()
        self.rotate([host])
        shutil.copy(host.directory + "/cluster", self.path("current"))
        self.ctl("access encrypt on")
        self.until("it is on", lambda: not self.data("access encrypt")["switching"])
        time.sleep(5)  # for the copy of metadata to reach the disk
        self.stop(host)
        shutil.rmtree(host.directory)
        os.rename(self.path("image"), host.directory)
        host.begin("run", "directory", host.directory)
        self.until("it ends", lambda: "secret was rotated" in host.said())
        self.stop(host)
        self.ctl(f"secret apply {self.path('current')}")
        self.run_again(host)
        self.until("it is restored", lambda: "metadata-rolled-back" in dict(self.kinds())
                   and "restoring" not in dict(self.kinds()))
        self.assertTrue(self.data("access encrypt")["encrypt"])

    def test_the_json_api_takes_a_new_certificate(self):
        host, used = self.new_host(), self.path("used")
        for name in ("one", "two"):
            make_authority(self.path(name))
        os.symlink("one", used)
        own = pathlib.Path(host.directory, "storpool.conf.d/own.conf")
        own.parent.mkdir(parents=True)
        own.write_text(f"STORPOOL_METADATA_HTTP_CERTIFICATE={used}/server-cert.pem\n"
                       f"STORPOOL_METADATA_HTTP_KEY={used}/server-key.pem\n")
        self.set_up(host, "create")
        for name in ("one", "two"):
            os.remove(used)
            os.symlink(name, used)
            self.assertEqual(ssl.get_server_certificate((host.ip, self.port + 2)),
                             pathlib.Path(used, "server-cert.pem").read_text())

    def test_metadata_takes_new_certificates_for_an_external_etcd(self):
        used, address = self.path("used"), f"127.0.0.1:{self.port}"
        etcd = Process("etcd", 0, [
            ETCD, f"--data-dir={self.path('etcd')}", f"--listen-client-urls=https://{address}",
            f"--advertise-client-urls=https://{address}", "--client-cert-auth",
            f"--listen-peer-urls=http://127.0.0.1:{self.port + 1}",
            f"--trusted-ca-file={used}/ca-cert.pem", f"--cert-file={used}/server-cert.pem",
            f"--key-file={used}/server-key.pem"], self.path("etcd.log"))
        self.addCleanup(etcd.kill)
        for name in ("one", "two"):
            make_authority(self.path(name))
        os.symlink("one", used)
        etcd.start()
        with RunningCluster(nodes=1, replication=1) as cluster:
            cluster.metadata.stop()
            cluster.ctl("metadata", "share", cluster.folder + "/metadata", "etcd", address,
                        "ca", used + "/ca-cert.pem", "certificate", used + "/client-cert.pem",
                        "key", used + "/client-key.pem")
            cluster.metadata.start()
            cluster.wait("it changes", lambda: cluster.ctl("placementGroup", "a", "create"))
            etcd.kill()
            os.remove(used)
            os.symlink("two", used)
            etcd.start()
            cluster.wait("it changes again", lambda: cluster.ctl("placementGroup", "b", "create"))


class AddressesTest(SiteTest):
    def device(self):
        handle = nbd.NBD()
        handle.connect_uri(f"nbd://{self.hosts[0].ip}:{self.port + 3}/v")
        return handle

    def with_data(self, count):
        hosts = self.cluster(count)
        self.ctl("volume v create size 32M")
        self.ctl("attach volume v client 1")
        self.device().pwrite(DATA, 0)
        return hosts

    def assert_whole(self):
        self.await_healthy()
        self.assertEqual(self.device().pread(len(DATA), 0), DATA)
        self.assertEqual([one["addresses"] for one in self.data("host list")],
                         [[host.ip] for host in self.hosts])

    def test_the_only_metadata_host_moves_and_another_follows(self):
        first, second = self.with_data(2)
        with self.assertRaisesRegex(CommandFailed, "daemons are running"):
            first.popen, running = None, first.popen
            self.renumber(first, "127.0.0.11")
        first.popen = running
        self.assertIn("with the address 127.0.0.11", self.ctl(
            f"--dry-run cluster renumber address 127.0.0.11 directory {first.directory}"))
        for host in self.hosts:
            self.stop(host)
        self.renumber(first, "127.0.0.11")
        self.renumber(second, second.ip, "metadata", f"{first.ip}:{self.port}")
        self.assert_whole()
        self.set_up(self.new_host(), "join", self.data("cluster token")["token"])
        self.await_calm()

    def test_all_move_at_once_and_a_reinstalled_one_again(self):
        first, second, third = self.with_data(3)
        for host in self.hosts:
            self.stop(host)
        with self.assertRaisesRegex(CommandFailed, "no leader.*'alone'"):
            self.renumber(first, "127.0.0.2")
        # Each takes the address of the next.
        self.renumber(first, "127.0.0.2", "alone")
        self.renumber(second, "127.0.0.3", "metadata", f"{first.ip}:{self.port}")
        self.renumber(third, "127.0.0.1", "metadata", f"{first.ip}:{self.port}")
        self.await_calm()
        self.assert_whole()

        third.kill()
        shutil.rmtree(third.directory)
        self.await_finding("host-down", "host host3")
        self.until("it is the only finding",
                   lambda: [one["kind"] for one in self.findings() if "detailOf" not in one]
                   == ["host-down"])
        self.assertEqual(self.ctl("explain").count("ends when:"), 1)
        third.words[third.words.index(third.ip)] = third.ip = "127.0.0.33"
        self.set_up(third, "join", self.data("cluster token")["token"])
        self.assertIn("Keep ", third.said())
        self.await_calm()
        self.assert_whole()


if __name__ == "__main__":
    unittest.main()
