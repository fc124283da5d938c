"""Volumes of a real cluster over iSCSI, as libiscsi's suite judges them and as QEMU uses them."""
import os
import pathlib
import re
import subprocess
import unittest

from tests.integration.aging import AgedCluster
from tests.integration.fixture import (
    MIB,
    VOLUME,
    RunningCluster,
    in_background,
    only_if_long,
    wait_for_line,
)
from tests.integration.iscsi import (
    SECRET,
    TARGET_SECRET,
    TARGET_USER,
    USER,
    export,
    make_portal_group,
    serve_iscsi,
    target_of,
    url_of,
)
from tests.integration.libiscsi import HOST, SECTOR, Session
from tools.cluster import CommandFailed

# One of the tests whose names begin with I spoils all after it, so each of these has its own run.
RUNS = ("*.[!I]*", "CompareAndWrite.InvalidDataOutSize", "WriteSame10.InvalidDataOutSize",
        "WriteSame16.InvalidDataOutSize", "PreventAllow.ITNexusLoss", "Reserve6.ITNexusLoss",
        "Sanitize.InvalidServiceAction")

SOFT_THRESHOLD_REACHED = 0x3807
JUDGES = ("iqn.2007-10.com.github:sahlberg:libiscsi:iscsi-test",
          "iqn.2007-10.com.github:sahlberg:libiscsi:iscsi-test-2")


def run(*words):
    return subprocess.run(words, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=300, check=False)


def judge(tests, *urls):
    """Whether each "Suite.Test" has passed, was skipped or failed. Some skips show with -V only."""
    said = run("iscsi-test-cu", "--dataloss", "-V", f"--test=ALL.{tests}", *urls).stdout
    verdicts = {}
    for suite in said.split("Suite: ")[1:]:
        for test, text, word in re.findall(r"Test: (\S+) \.\.\.(|.*?\n)(passed|FAILED)", suite,
                                           re.DOTALL):
            verdict = "failed" if word == "FAILED" else "skipped" if "SKIPPED" in text else word
            verdicts[f"{suite.split()[0]}.{test}"] = verdict
            if verdict == "failed":
                print(suite.split()[0], test, text[-300:])
    return verdicts


def documented(name):
    """What docs/reference/compatibility.md says of a test, or of its suite."""
    with open("docs/reference/compatibility.md", encoding="utf-8") as page:
        for verdict, names in re.findall(r"^\| (skipped|failed) \|(.*?)\|", page.read(), re.M):
            if {name, name.split(".")[0]} & set(re.findall(r"`(.*?)`", names)):
                return verdict
    return "passed"


class IscsiTest(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(AgedCluster(size_mib=512, disk_size="2G"))
        cls.portals = serve_iscsi(cls.cluster)
        cls.target = target_of(cls.cluster)
        cls.urls = [url_of(portal, cls.target) for portal in cls.portals]
        cls.floating = [make_portal_group(cls.cluster, [1]),
                        make_portal_group(cls.cluster, [1], "second", "127.0.2")]

    @only_if_long
    def test_the_suite_also_while_a_node_dies(self):
        cluster = self.cluster
        cluster.ctl("volume judged create size 512M template t")
        target = export(cluster, "judged", JUDGES, ("san", "second"))
        urls = [url_of(portal, target) for portal in self.floating]

        def all_runs():
            verdicts = {}
            for tests in RUNS:
                verdicts |= judge(tests, urls[0])
            # The first task management test ends the session that the others need.
            for name, verdict in list(verdicts.items()):
                if name.startswith("iSCSITMF.") and verdict == "skipped":
                    verdicts |= judge(name, urls[0])
            return verdicts | judge("MultipathIO", *urls)

        def assert_documented(verdicts):
            print(list(verdicts.values()).count("passed"), "passed")
            self.assertGreaterEqual(len(verdicts), 230)  # libiscsi 1.19; later ones have more
            self.assertEqual({name: verdict for name, verdict in verdicts.items()
                              if verdict != documented(name)}, {})
        assert_documented(all_runs())
        used_s = cluster.nodes[2].cpu_seconds()
        judging = in_background(all_runs)
        cluster.wait("it works", lambda: cluster.nodes[2].cpu_seconds() > used_s + .2)
        cluster.kill(cluster.nodes[2])
        self.addCleanup(cluster.nodes[2].start)
        self.assertTrue(judging.running())
        assert_documented(judging.result())

    def test_the_suites_for_data_and_reservations(self):
        self.cluster.ctl("volume sampled create size 512M template t")
        url = url_of(self.floating[0], export(self.cluster, "sampled", JUDGES))
        for suite in ("Inquiry", "Read16", "Write16", "Unmap", "ProutRegister", "ProutPreempt"):
            verdicts = judge(suite, url)
            self.assertIn("passed", verdicts.values(), suite)
            self.assertEqual(verdicts, {name: documented(name) for name in verdicts})

    def test_an_export_is_for_its_initiator_from_his_networks_by_its_group(self):
        cluster, (portal, other_portal) = self.cluster, self.floating
        cluster.ctl("volume given create size 16M template t")
        target = export(cluster, "given")
        listed = run("iscsi-ls", "-i", HOST, f"iscsi://{USER}%{SECRET}@{portal}").stdout
        self.assertEqual(listed.strip(), f"Target:{target} Portal:{portal},1")

        def refused(said, logged, url, initiator=HOST):
            with self.assertRaisesRegex(ConnectionError, said):
                Session(url, initiator)
            wait_for_line(cluster, cluster.client, f"{initiator} at 127.* is refused: .*{logged}")
        refused("Authorization failure", "not known", url_of(portal, target), "iqn.stranger")
        refused("Authentication failure", "secret is wrong", url_of(portal, target, SECRET[::-1]))
        refused("Target not found", "not exported", url_of(other_portal, target))
        cluster.ctl(f"iscsi config initiator {HOST} addNet 10.0.0.0/8")
        refused("Authorization failure", "outside its allowed networks", url_of(portal, target))
        cluster.ctl(f"iscsi config initiator {HOST} addNet 127.0.0.0/8")
        with Session(url_of(portal, target), reconnects=False) as session:
            session.write(0, bytes(512))
            self.assertNotIn("given", run("nbdinfo", "--list", cluster.nbd_uri("")).stdout)
            cluster.ctl("volume given update size 32M rename renamed")
            cluster.wait("it has grown", lambda: session.size_bytes() == 32 * MIB)
            cluster.ctl(f"iscsi config unexport initiator {HOST} portalGroup san volume renamed")
            with self.assertRaises(ConnectionError):
                session.write(0, bytes(512))

    def test_a_snapshot_is_read_only(self):
        self.cluster.ctl("volume", VOLUME, "snapshot", "frozen")
        self.cluster.ctl("attach", "snapshot", "frozen", "client", "1")
        url = url_of(self.portals[0], target_of(self.cluster, "frozen", "snapshot"))
        self.assertNotEqual(judge("ReadOnly", url)["ReadOnly.ReadOnlySBC"], "failed")
        self.assertIn("write protected",
                      run("qemu-io", "-f", "raw", "-c", "write 0 4k", url).stdout)

    def test_discovery_and_chap(self):
        portal = self.portals[1]
        self.assertIn(f"Target:{self.target} Portal:{portal},2",
                      run("iscsi-ls", f"iscsi://{USER}%{SECRET}@{portal}").stdout)
        self.assertIn("Authentication failure", run("iscsi-ls", f"iscsi://{portal}").stdout)
        self.assertIn("Authentication failure",
                      run("iscsi-inq", url_of(portal, self.target, SECRET[::-1])).stdout)
        wait_for_line(self.cluster, self.cluster.client, "at 127.0.0.1 is refused: its CHAP user")
        self.assertIn("Target not found",
                      run("iscsi-inq", url_of(portal, self.target + "x")).stdout)
        mutual = f"{self.urls[1]}?target_user={TARGET_USER}&target_password="
        self.assertIn("Vendor:LIBSPOOL", run("iscsi-inq", mutual + TARGET_SECRET).stdout)
        self.assertNotEqual(run("iscsi-inq", mutual + SECRET).returncode, 0)

    def test_a_changed_chap_secret_needs_no_restart(self):
        accounts = pathlib.Path(self.cluster.folder, "chap")
        text = accounts.read_text(encoding="ascii")
        self.addCleanup(accounts.write_text, text, encoding="ascii")
        accounts.write_text(text.replace(f" {SECRET} ", f" {SECRET}x "), encoding="ascii")
        for secret, answer in ((SECRET, "Authentication failure"), (SECRET + "x", "LIBSPOOL")):
            self.assertIn(answer,
                          run("iscsi-inq", url_of(self.portals[1], self.target, secret)).stdout)

    def test_a_standalone_target_over_ipv6(self):
        portal = self.portals[2]
        self.assertIn(f"Target:{self.target} Portal:{portal},3",
                      run("iscsi-ls", f"iscsi://{USER}%{SECRET}@{portal}").stdout)
        self.assertIn("Vendor:LIBSPOOL", run("iscsi-inq", self.urls[2]).stdout)
        wait_for_line(self.cluster, self.cluster.client, "at ::1 has logged in")

    def test_qemu_goes_on_when_the_client_is_killed(self):
        qemu = self.enterContext(subprocess.Popen(
            ["qemu-io", "-f", "raw", self.urls[0]], text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(qemu.kill)
        print("write -P 7 30M 4M", file=qemu.stdin, flush=True)
        self.assertIn(f"wrote {4 * MIB}/", qemu.stdout.readline())
        with self.assertRaisesRegex(CommandFailed, "is open at client 1: by iqn.* at 127.0.0.1"):
            self.cluster.ctl("detach", "volume", VOLUME, "client", "1")
        self.cluster.client.kill()
        self.cluster.client.start()
        qemu.communicate("write -P 8 34M 512\n", timeout=60)
        self.assertEqual(qemu.returncode, 0)
        read = run("qemu-io", "-f", "raw", "-c", "read -P 7 30M 4M", "-c", "read -P 8 34M 512",
                   self.cluster.nbd_uri(VOLUME))
        self.assertEqual(read.returncode, 0, read.stdout)


class LowSpaceTest(unittest.TestCase):
    def test_a_host_is_warned_once_before_space_runs_out(self):
        cluster = self.enterContext(RunningCluster(size_mib=16, disk_size="256M"))
        cluster.ctl("volume thin create size 1G template t")
        url = url_of(make_portal_group(cluster, [1]), export(cluster, "thin"))
        session = self.enterContext(Session(url))
        pieces = iter(range(1024))

        def write_more():
            session.write(next(pieces) * MIB // SECTOR, os.urandom(MIB))
            return session.attentions.count(SOFT_THRESHOLD_REACHED)
        self.assertFalse(any(write_more() for _ in range(64)))
        # Slowly, because metadata learns of the usage by heartbeats.
        cluster.wait("the host is warned", write_more, poll_s=0.15)
        self.assertNotIn(" is full", cluster.ctl("status"))
        self.assertEqual(write_more(), 1)


if __name__ == "__main__":
    unittest.main()
