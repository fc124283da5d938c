"""Faults of the etcd members that the daemons run themselves. Remedies are run as printed."""
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import unittest
import urllib.request
from unittest import mock

from tests.chaos.network import enter, ip
from tests.integration.fixture import MIB, VOLUME
from tests.integration.shared_metadata import ETCD, SharedMetadataCluster, listens, port_pair
from tools.cluster import CommandFailed


class EtcdFaultsTest(unittest.TestCase):
    def setUp(self):
        # An error has room for its commands only if the paths in them are of an ordinary length.
        self.enterContext(mock.patch.dict(os.environ, TEST_TMPDIR="/tmp"))
        self.cluster = self.enterContext(SharedMetadataCluster(size_mib=64))
        self.ports = [port_pair() for _ in range(3)]
        self.io("write -P 7 0 4k")

    def io(self, command):
        subprocess.run(["qemu-io", "-f", "raw", "-c", command, self.cluster.nbd_uri(VOLUME)],
                       check=True, timeout=90)

    def place(self, number):
        return "address", "127.0.0.1", "port", str(self.ports[number])

    def share(self, count):
        cluster = self.cluster
        cluster.metadata.stop()
        cluster.ctl("metadata", "share", cluster.folder_of(0), *self.place(0))
        cluster.metadata.start()
        self.wait_for_votes(1)
        for number in range(1, count):
            cluster.join(number, *self.place(number))
            self.wait_for_votes(number + 1)

    def wait_for_votes(self, count):
        def all_vote():
            status = self.cluster.ctl_json("metadata", "status")
            return all(sorted(one["status"] for one in status[kind]) ==
                       ["follows"] * (count - 1) + ["leads"] for kind in ("daemons", "etcd"))
        self.cluster.wait(f"{count} members vote", all_vote, timeout_s=120, poll_s=0.5)

    def etcd_is(self, script):
        path = pathlib.Path(self.cluster.folder, "etcd")
        path.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        path.chmod(0o755)
        return mock.patch.dict(os.environ, PATH=f"{path.parent}:{os.environ['PATH']}")

    def wait_for_text(self, text, *words):
        """Returns the output or error of a command, once it contains `text`."""
        seen = []

        def appears():
            try:
                seen.append(self.cluster.ctl(*words))
            except CommandFailed as failed:
                seen.append(str(failed))
            return text in " ".join(seen[-1].split())
        self.cluster.wait(f"{words} says {text}", appears, poll_s=0.5)
        return seen[-1]

    def shell(self, command, **settings):
        programs = os.path.dirname(self.cluster.programs["storpoolctl"])
        return subprocess.check_output(command, shell=True, text=True, timeout=120, env={
            "PATH": f"{programs}:{os.environ['PATH']}",
            "STORPOOL_STATE_FOLDER": self.cluster.folder,
            "STORPOOL_METADATA": self.cluster.metadata_address, **settings})

    def run_remedy(self, text, daemon):
        commands = re.findall(r"^ {6}(\S.*)$", text, re.MULTILINE)
        self.assertTrue(commands, text)
        for command in commands:
            if unit := re.fullmatch(r"systemctl (start|stop) storpool_metadata", command):
                getattr(daemon, unit[1])()
            else:
                self.shell(command)

    def lose_all_but(self, survivor):
        for daemon in self.cluster.all_metadata():
            if daemon is not survivor:
                daemon.kill()

    def assert_restored(self):
        self.cluster.wait_healthy()
        self.cluster.change("restored")
        self.io("read -P 7 0 4k")

    def test_a_follower_without_quorum_says_how_to_continue(self):
        self.share(3)
        survivor = next(d for d in self.cluster.all_metadata() if d is not self.cluster.leader())
        token = self.cluster.token()
        self.lose_all_but(survivor)
        self.run_remedy(self.wait_for_text("1 of 3 members answer", "explain"), survivor)
        self.assert_restored()
        restored = pathlib.Path(self.cluster.folder_of(survivor.number), "token")
        self.assertEqual(restored.read_text(encoding="ascii").strip(), token)

    def test_a_leader_without_quorum_answers_every_change(self):
        self.share(3)
        survivor = self.cluster.leader()
        self.lose_all_but(survivor)
        with self.assertRaisesRegex(CommandFailed, "nothing can be changed now"):
            self.cluster.ctl("placementGroup", "waiting", "create")
        self.assertFalse(self.cluster.status()["healthy"])
        refusal = self.wait_for_text("no quorum", "placementGroup", "refused", "create")
        self.assertNotIn("may still be committed", refusal)
        self.run_remedy(refusal, survivor)
        self.assert_restored()

    def test_a_daemon_that_knows_lost_changes_stays_up_and_says_what_to_do(self):
        self.share(3)
        cluster = self.cluster
        behind, reverted, ahead = cluster.all_metadata()
        folder = cluster.folder_of(reverted.number)
        behind.stop()
        reverted.stop()
        shutil.copytree(folder, folder + ".image", ignore=shutil.ignore_patterns("*.sock*"))
        reverted.start()
        cluster.change("lost")
        cluster.wait("it has the change", lambda: not any(
            one["commandsBehind"] for one in cluster.ctl_json("metadata", "status")["daemons"]
            if one["address"] == cluster.addresses[ahead.number]))
        ahead.stop()
        reverted.stop()
        shutil.rmtree(folder)
        os.rename(folder + ".image", folder)
        behind.start()
        reverted.start()
        for number in range(20):
            cluster.change(f"instead{number}")
        ahead.start()
        # Depending on etcd's elections, a leader reports it, or none is left and this daemon does.
        advice = self.wait_for_text("was started from an image", "explain")
        self.assertTrue(ahead.running())
        removal = re.search(r"stop storpool_metadata\n(.*\n.*metadata remove .*)", advice)[1]
        self.assertIn(cluster.addresses[ahead.number], removal)
        ahead.stop()
        self.shell(removal)
        self.wait_for_votes(2)

    def test_a_member_with_damaged_data_rejoins(self):
        self.share(3)
        daemon = self.cluster.all_metadata()[2]
        data = pathlib.Path(self.cluster.folder_of(2), "etcd/data")
        for damage in (lambda: (data / "member/snap/db").write_bytes(b"x" * MIB),
                       lambda: shutil.rmtree(data)):
            daemon.stop()
            self.wait_for_text("only 2 of 3 etcd members vote", "status")
            damage()
            daemon.start()
            self.wait_for_votes(3)
        self.cluster.metadata.kill()
        self.cluster.change("needs-its-vote")

    def test_a_taken_port_is_named_and_costs_no_data(self):
        self.share(3)
        daemon = self.cluster.all_metadata()[2]
        daemon.kill()
        self.cluster.wait("etcd ends with its daemon",
                          lambda: not listens(f"127.0.0.1:{self.ports[2] + 1}"))
        with socket.create_server(("127.0.0.1", self.ports[2] + 1)):
            daemon.start()
            self.wait_for_text("the port is in use", "explain")
            self.assertFalse(self.cluster.status()["healthy"])
        self.wait_for_votes(3)
        self.assertNotIn("rejoining", daemon.log_tail(10000))
        daemon.kill()
        advice = self.wait_for_text("storpoolctl metadata remove", "explain")
        self.shell(re.search("storpoolctl metadata remove .*", advice)[0])
        self.cluster.wait_healthy()

    def test_a_daemon_with_a_new_address_says_how_to_join_again(self):
        self.share(2)
        ip("address add 10.0.0.3/32 dev lo")
        self.cluster.addresses[2] = "10.0.0.3:7480"
        daemon = self.cluster.join(2, "address", "10.0.0.3")
        self.wait_for_votes(3)
        daemon.stop()
        ip("address delete 10.0.0.3/32 dev lo", "address add 10.0.0.4/32 dev lo")
        daemon.set_flags(listen="10.0.0.4:7480")
        daemon.start()
        self.assertEqual(daemon.popen.wait(60), 1)
        ticket = ""
        for command in daemon.log_tail(1).split("join again: ")[1].split("; "):
            printed = self.shell(command.replace("TICKET", ticket),
                                 STORPOOL_METADATA_LISTEN="10.0.0.4:7480")
            ticket += "".join(re.findall(r"join (storpool-\S+)", printed))
        daemon.start()
        self.wait_for_votes(3)

    def test_join_refuses_a_host_whose_member_could_not_start(self):
        self.share(1)
        with self.assertRaisesRegex(CommandFailed, "does not have the address 10.0.0.9"):
            self.cluster.join(1, "address", "10.0.0.9")
        with self.assertRaisesRegex(CommandFailed, "the port is in use"):
            self.cluster.join(1, *self.place(0))
        with self.etcd_is("echo etcd Version: 3.3.25"), \
                self.assertRaisesRegex(CommandFailed, "etcd 3.3.25 on this machine cannot join"):
            self.cluster.join(1, *self.place(1))

    def test_large_changes_do_not_fill_etcd(self):
        with self.etcd_is(f'exec {ETCD} --quota-backend-bytes={64 * MIB} "$@"'):
            self.share(1)
        self.post("KV/Create/b", {})
        for turn in range(150):
            self.post("KV/Set/b", {"set": {f"k{k}": f"{turn:04}" * 15000 for k in range(15)}})
        self.cluster.kill(self.cluster.nodes[3])
        self.io("write 0 4k")

    def test_a_full_etcd_recovers_by_itself(self):
        with self.etcd_is(f'exec {ETCD} --quota-backend-bytes={4 * MIB} "$@"'):
            self.share(3)
        files = f"{self.cluster.folder_of(0)}/etcd"
        put = ["etcdctl", f"--endpoints=https://127.0.0.1:{self.ports[0]}",
               f"--cacert={files}/authority.pem", f"--cert={files}/certificate.pem",
               f"--key={files}/key.pem", "put", "filler"]
        self.cluster.wait("old revisions fill etcd", lambda: b"space exceeded" in subprocess.run(
            put, input=b"x" * 500000, capture_output=True, check=False).stderr)
        self.cluster.change("after")
        self.cluster.wait_healthy()

    def post(self, call, body):
        request = urllib.request.Request(
            f"http://{self.cluster.http_address}/ctrl/1.0/{call}", json.dumps(body).encode(),
            {"Authorization": "Storpool v1:" + self.cluster.token()})
        urllib.request.urlopen(request, timeout=60).close()


if __name__ == "__main__":
    if why_not := enter():
        sys.exit(why_not)
    ip("link set lo up")
    unittest.main()
