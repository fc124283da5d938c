"""Who may do what, at each door of a real cluster and for every command there is."""
import glob
import importlib
import json
import os
import queue
import socket
import tempfile
import unittest
import urllib.error
import urllib.request

import grpc

from tests.integration.fixture import VOLUME, RunningCluster, restart, wait_for_line
from tests.integration.stubs import generate_stubs, make_token, save_authority, secure_channel
from tools.cluster import CommandFailed

# What each role may do beyond the one before it. A new command has to be given a place here.
ROLES = {
    "read": """AccessStatus AttachList Changes ClientStatus ClusterLevel DiskList IscsiList
        KeyValueBuckets KeyValueRead MetadataStatus PlacementGroupList RelocatorDisks
        RelocatorStatus ServiceList SnapshotList SpaceList Status TaskList TemplateList
        VolumeDescribe VolumeInfo VolumeList VolumeStatus Watch TrafficList GovernorStatus
        SettingsList WhatIf MaintenanceStatus MaintenanceList RecoverStatus SnapshotChanges
        HostList ForgottenList TrashList SecurityStatus ProjectList DryRun""",
    "operate": """AlarmClear Attach AttachReconnect Detach IscsiChange KeyValueChange Reassign
        SnapshotCreate VolumeCreate VolumeDelete VolumeFreeze VolumeRebase VolumeRevert
        VolumeUpdate AlarmAcknowledge VolumeUndelete TrashPurge BoundChange""",
    "admin": """AccessLock ClusterLevelRaise DiskEject DiskForget DiskUpdate MetadataAdd AuditList
        MetadataBackup MetadataRemove PlacementGroupDelete PlacementGroupUpdate RelocatorSet
        ServiceForget TemplateCreate TemplateDelete TemplateUpdate TokenCreate TokenDelete
        TokenList DiskScrub DiskAdd DiskRemove DiskLocate SettingsUpdate MaintenanceSet TrashConfirm
        HostUpdate HostRemove HostForget ClusterShutdown HostEnroll JoinTokenCreate StandbyStatus
        RiskAccept DaemonReport
        MaintenanceComplete ForgottenAdopt RollbackConfirm MetadataRescan Recover RecoverDiscard
        SecretRotate AccessEncrypt DiskProtect HostRevoke ProjectCreate ProjectUpdate ProjectDelete
        ProjectAssign""",
}
BY_TICKET = {"MetadataJoin", "JoinTokenRedeem", "RestrictedJoin"}
CODE = grpc.StatusCode
LIST_SERVICES = b"\x3a\x00"  # a request of reflection


def code_of(channel, path, request=b"", **more):
    """Of a call with one request, as far as its first answer."""
    call = channel.stream_stream(path)(iter([request]), timeout=30, **more)
    try:
        next(call)
    except grpc.RpcError as error:
        return error.code()
    call.cancel()
    return CODE.OK


class AccessTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.admin, _, cls.service = generate_stubs(
            tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))
        services = importlib.import_module("storpool.v1.service_pb2").DESCRIPTOR.services_by_name
        cls.commands = set(services["Admin"].methods_by_name) - BY_TICKET
        running = RunningCluster(size_mib=64)
        cls.cluster = running.__enter__()
        cls.addClassCleanup(running.__exit__, None, None, None)
        cls.authority = save_authority(cls.cluster)
        cls.tokens = {role: make_token(cls.cluster, f"to-{role}", role) for role in ROLES}

    def channel(self, token=None):
        return self.enterContext(
            secure_channel(self.cluster.metadata_address, self.authority, token))

    def clear_channel(self):
        return self.enterContext(grpc.insecure_channel(self.cluster.metadata_address))

    def codes(self, channel, **more):
        return {name: code_of(channel, f"/storpool.Admin/{name}", **more) for name in self.commands}

    def ctl_with(self, token, *words):
        return self.cluster.ctl(*words, settings={"STORPOOL_TOKEN": token,
                                                  "STORPOOL_AUTHORITY": self.authority})

    def http(self, token, call, body=None, agent="test"):
        request = urllib.request.Request(
            f"http://{self.cluster.http_address}/ctrl/1.0/{call}",
            None if body is None else json.dumps(body).encode(),
            {"Authorization": f"Storpool v1:{token}", "User-Agent": agent})
        try:
            with urllib.request.urlopen(request, timeout=30) as answer:
                return answer.status, ""
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)["error"]["name"]

    def audit(self):
        with open(os.path.join(self.cluster.folder, "metadata/audit.log"), encoding="ascii") as f:
            return [json.loads(line) for line in f]

    def test_each_role_may_do_its_part_and_nothing_else(self):
        allowed = set()
        for role, more in ROLES.items():
            allowed |= set(more.split())
            codes = self.codes(self.channel(self.tokens[role]))
            self.assertNotIn(CODE.UNAUTHENTICATED, codes.values())
            self.assertEqual({name for name, code in codes.items()
                              if code != CODE.PERMISSION_DENIED}, allowed, role)
        self.assertEqual(allowed, self.commands, "a command has no role")
        # MetadataRescan has begun restore mode, in which the other tests' tokens could only read.
        self.cluster.wait("restore mode ends", lambda: self.cluster.ctl("-j", "metadata forgotten"))

    def test_a_stranger_learns_only_whether_it_runs(self):
        admin = self.tokens["admin"]
        reflection = "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"
        as_member = [("storpool-passed", "1"), ("storpool-visitor-bin", b"\x08\x04")]
        lines = len(self.audit())
        for channel, headers in ((self.clear_channel(), []), (self.channel(), as_member),
                                 (self.channel(admin[:-1]), []),
                                 (self.clear_channel(), [("authorization", f"Bearer {admin}")])):
            self.assertEqual(set(self.codes(channel, metadata=headers).values()),
                             {CODE.UNAUTHENTICATED})
            for name in BY_TICKET:
                self.assertNotEqual(code_of(channel, f"/storpool.Admin/{name}"), CODE.OK)
            self.assertEqual(code_of(channel, reflection, LIST_SERVICES), CODE.CANCELLED)
            self.assertEqual(code_of(channel, "/grpc.health.v1.Health/Check"), CODE.OK)
        self.assertEqual(len(self.audit()), lines)
        reader = self.channel(self.tokens["read"])
        self.assertEqual(code_of(reader, reflection, LIST_SERVICES), CODE.OK)
        self.assertEqual(code_of(reader, "/storpool.Admin/TokenList", metadata=as_member),
                         CODE.PERMISSION_DENIED)
        self.assertEqual(self.http("", "VolumesList"), (401, "unauthorized"))

    def test_only_members_talk_as_nodes_and_to_them(self):
        control = importlib.import_module("storpool.v1.control_pb2")
        for channel in (self.clear_channel(), self.channel(self.tokens["admin"])):
            more = queue.Queue()
            more.put(control.ToMetadata())
            [answer] = self.service.ControlStub(channel).Connect(iter(more.get, None), timeout=30)
            more.put(None)
            self.assertTrue(answer.refused.final)
        host, port = self.cluster.service(self.cluster.nodes[1])["address"].split(":")
        with socket.create_connection((host, port), timeout=30) as node:
            node.sendall(b"SPF1" + bytes(60))
            self.assertEqual(node.recv(100), b"")

    def test_secrets_and_portals_of_iscsi_are_not_for_everybody(self):
        read, operate = self.tokens["read"], self.tokens["operate"]
        secret = "known-to-operators"
        self.ctl_with(operate, f"iscsi config initiator iqn.a create username a secret {secret}")
        self.assertIn(secret, self.ctl_with(operate, "-j", "iscsi initiator list"))
        self.assertNotIn(secret, self.ctl_with(read, "-j", "iscsi initiator list"))
        self.assertIn("iqn.a", json.dumps(self.audit()))
        self.assertNotIn(secret, json.dumps(self.audit()))
        group = {"commands": [{"createPortalGroup": {"name": "san"}}]}
        self.assertEqual(self.http(operate, "iSCSIConfig", group), (403, "forbidden"))
        self.assertEqual(self.http(self.tokens["admin"], "iSCSIConfig", group), (200, ""))

    def test_a_dry_run_needs_the_role_of_its_change_and_a_bound_one_is_audited_as_that(self):
        with self.assertRaisesRegex(CommandFailed, "VolumeCreate needs operate"):
            self.ctl_with(self.tokens["read"], "--dry-run", "volume bound create size 1M")
        operate, secret = self.tokens["operate"], "not-for-the-log"
        words = f"iscsi config initiator iqn.bound create username a secret {secret}"
        preview = self.ctl_with(operate, "--dry-run", words)
        self.assertRegex(preview, r"created +\| initiator \| iqn.bound")
        self.ctl_with(operate, preview.split()[-1], words)
        self.assertEqual([(line["command"], line["result"]) for line in self.audit()
                          if "iqn.bound" in line["request"]],
                         [("IscsiChange", "asked"), ("IscsiChange", "done")])
        self.assertNotIn(secret, preview + json.dumps(self.audit()))

    def test_the_json_api_has_the_same_roles(self):
        volume = {"name": "by-json", "size": 1 << 20, "template": "t"}
        read, operate = self.tokens["read"], self.tokens["operate"]
        self.assertEqual(self.http(read, f"VolumeDescribe/{VOLUME}"), (200, ""))
        self.assertEqual(self.http(read, "VolumeCreate", volume), (403, "forbidden"))
        self.assertEqual(self.http(operate, "DiskEject/101", {}), (403, "forbidden"))
        self.assertEqual(self.http(operate, "VolumeCreate", volume, agent='","who":"é'), (200, ""))
        self.assertEqual([(line["result"], line["who"], line["from"], line["command"])
                          for line in self.audit() if "by-json" in line["request"]],
                         [(result, "token to-operate", "127.0.0.1", "VolumeCreate")
                          for result in ("asked", "done")])

    def test_the_life_of_a_token(self):
        token = make_token(self.cluster, "short", "read")
        with self.assertRaisesRegex(CommandFailed, "objectExists"):
            make_token(self.cluster, "short", "admin")
        self.assertEqual((self.audit()[-1]["result"], self.audit()[-1]["who"]),
                         ("objectExists", "the cluster file"))
        self.assertIn("storpoolctl", self.audit()[-1]["says"])
        restart(self.cluster, self.cluster.metadata)
        self.assertEqual(self.ctl_with(token, "access", "status"),
                         "locked; you are connected as token short, with the role read\n")
        refusal = "token short has the role read, and VolumeDelete needs operate"
        with self.assertRaisesRegex(CommandFailed, "forbidden: " + refusal):
            self.ctl_with(token, "volume", VOLUME, "delete", VOLUME)
        wait_for_line(self.cluster, self.cluster.metadata, "from 127.0.0.1: " + refusal)
        self.cluster.ctl("metadata", "backup", os.path.join(self.cluster.folder, "metadata.backup"))
        self.assertEqual(self.audit()[-1]["command"], "MetadataBackup")
        for path in (glob.glob(self.cluster.folder + "/metadata.*") +
                     glob.glob(self.cluster.folder + "/metadata/**/*.*", recursive=True)):
            with open(path, "rb") as file:
                self.assertNotIn(token.encode(), file.read(), path)
        self.assertIn("short", self.cluster.ctl("token", "list"))
        self.cluster.ctl("token", "short", "delete", "short")
        with self.assertRaisesRegex(CommandFailed, "unauthorized: this token was deleted"):
            self.ctl_with(token, "status")
        self.assertEqual(self.http(token, "VolumesList"), (401, "unauthorized"))

    def test_storpoolctl_gets_in_by_the_cluster_file_alone(self):
        elsewhere = self.cluster.cluster_file + ".elsewhere"
        os.rename(self.cluster.cluster_file, elsewhere)
        self.addCleanup(os.rename, elsewhere, self.cluster.cluster_file)
        with self.assertRaisesRegex(CommandFailed, "unauthorized: .* is locked .*--cluster=FILE"):
            self.cluster.ctl("status")
        self.assertIn("cluster file", self.cluster.ctl(f"--cluster={elsewhere}", "access status"))
        for setting in ("STORPOOL_CLUSTER", "STORPOOL_NODE_CLUSTER"):
            self.assertIn("cluster file",
                          self.cluster.ctl("access status", settings={setting: elsewhere}))

    def test_unlocked_it_serves_anybody_but_gives_him_no_key(self):
        self.cluster.ctl("access", "unlock")
        self.addCleanup(self.cluster.ctl, "access", "lock")
        self.assertIn("warning: the cluster is not locked", self.cluster.ctl("status"))
        self.assertEqual({name for name, code in self.codes(self.clear_channel()).items()
                          if code in (CODE.UNAUTHENTICATED, CODE.PERMISSION_DENIED)},
                         {"AccessLock", "TokenCreate", "TokenDelete", "TokenList",
                          "HostEnroll", "JoinTokenCreate", "SecretRotate"})


if __name__ == "__main__":
    unittest.main()
