"""Control planes in Python and Go, over gRPC, with stubs that protoc makes of the .proto files.
They read many volumes in pages, repeat themselves safely, and go on when metadata's leader is lost.
"""
import contextlib
import os
import shutil
import socket
import subprocess
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc

from tests.integration.fixture import LONG, VOLUME, in_background
from tests.integration.shared_metadata import SharedMetadataCluster
from tests.integration.stubs import (
    generate_stubs,
    make_token,
    run_protoc,
    save_authority,
    secure_channel,
)

VOLUMES = 10000 if LONG else 2100
AT_ONCE = 64
SEEN = 60  # volumes made while others follow
GIB = 1 << 30
WHEELS = os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels")
GO_CLIENT = os.path.abspath("tests/integration/go_client")


def build_go_client(folder):
    """The program, which takes the address of metadata and what to do."""
    shutil.copytree(GO_CLIENT, folder, dirs_exist_ok=True)
    run_protoc(*(f"--{plugin}_{option}" for plugin in ("go", "go-grpc")
                 for option in (f"out={folder}", "opt=module=libstorpool")))
    subprocess.run(["go", "build", "-o", "client", "."], cwd=folder, check=True, env={
        "PATH": os.environ["PATH"], "HOME": folder, "GOPROXY": "off", "GOFLAGS": "-modcacherw",
        "GOMODCACHE": os.path.join(WHEELS, "go"), "GOCACHE": os.path.join(WHEELS, "go-build")})
    return os.path.join(folder, "client")


class Follower(threading.Thread):
    """Reads a stream of changes and keeps the names of volumes that it has seen come and go."""

    def __init__(self, stream):
        super().__init__(daemon=True)
        self.stream, self.came, self.went, self.error = stream, set(), set(), None
        self.began, self.gaps = threading.Event(), 0
        self.start()

    def run(self):
        try:
            for answer in self.stream:
                self.began.set()
                self.gaps += answer.list_anew
                for change in answer.changes:
                    if change.HasField("volume"):
                        (self.went if change.gone else self.came).add(change.volume.volume.name)
        except grpc.RpcError as error:
            self.error = error


def proxy_that_cuts(listener, address, cuts):
    """Forwards connections. Before it passes on what the server sent, cuts() may end one."""
    def copy(source, target, ends):
        with contextlib.suppress(OSError):
            while (data := source.recv(1 << 16)) and not ends():
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    host, port = address.rsplit(":", 1)
    while True:
        caller, _ = listener.accept()
        server = socket.create_connection((host, int(port)))
        in_background(lambda ends=(caller, server): copy(*ends, lambda: False))
        in_background(lambda ends=(server, caller): copy(*ends, cuts))


class ControlPlaneTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR"))
        self.admin, self.volumes, self.service = generate_stubs(folder)
        self.go_client = build_go_client(os.path.join(folder, "go"))

    def create(self, name, request_id=""):
        return self.volumes.VolumeCreateRequest(name=name, template_name="t", size_bytes=GIB,
                                                request_id=request_id)

    def error_of(self, call, request):
        """The code of gRPC, and StorPool's name of the error."""
        with self.assertRaises(grpc.RpcError) as caught:
            call(request)
        details = dict(caught.exception.trailing_metadata())["grpc-status-details-bin"]
        return caught.exception.code(), self.admin.ApiError.FromString(details).name

    def test_all(self):
        with SharedMetadataCluster(size_mib=64) as cluster:
            self.key = save_authority(cluster), make_token(cluster, "plane", "operate")
            self.settings = {"STORPOOL_AUTHORITY": self.key[0], "STORPOOL_TOKEN": self.key[1]}
            with secure_channel(cluster.addresses[0], *self.key) as channel:
                stub = self.service.AdminStub(channel)
                self.make_many(stub)
                self.read_in_pages(stub)
                self.repeat_and_fail(stub)
                self.two_change_one(stub)
            self.assertEqual(self.go(cluster.addresses[0], "pages", "many"), str(VOLUMES))
            self.assertEqual(self.go(cluster.addresses[0], "create", "twice"), "objectExists")
            cluster.share()
            self.follow_over_a_lost_leader(cluster)

    def go(self, *words):
        return subprocess.run([self.go_client, *words], check=True, timeout=120, text=True,
                              stdout=subprocess.PIPE, env=self.settings).stdout.strip()

    def make_many(self, stub):
        under_way = []
        for number in range(VOLUMES):
            under_way.append(stub.VolumeCreate.future(self.create(f"many{number:05}")))
            if len(under_way) >= AT_ONCE:
                under_way.pop(0).result()
        for call in under_way:
            call.result()

    def read_in_pages(self, stub):
        request = self.volumes.VolumeListRequest(
            page_size=999, filter=self.volumes.VolumeFilter(name_prefix="many"))
        names, longest_s = [], 0
        while True:
            began = time.monotonic()
            answer = stub.VolumeList(request)
            longest_s = max(longest_s, time.monotonic() - began)
            names += [one.volume.name for one in answer.volumes]
            if not answer.next_page:
                break
            request.page = answer.next_page
        print(f"{len(names)} volumes in pages, the slowest in {longest_s * 1000:.0f} ms")
        self.assertEqual(names, [f"many{number:05}" for number in range(VOLUMES)])

    def repeat_and_fail(self, stub):
        first = stub.VolumeCreate(self.create("once", "request-1"))
        again = stub.VolumeCreate(self.create("once", "request-1"))
        self.assertEqual(first.global_id, again.global_id)
        self.assertEqual(self.error_of(stub.VolumeCreate, self.create("once")),
                         (grpc.StatusCode.ALREADY_EXISTS, "objectExists"))
        self.assertEqual(
            self.error_of(stub.VolumeInfo, self.volumes.VolumeInfoRequest(name="nobody")),
            (grpc.StatusCode.NOT_FOUND, "objectDoesNotExist"))

    def two_change_one(self, stub):
        seen = stub.VolumeInfo(self.volumes.VolumeInfoRequest(name=VOLUME)).version
        mine, yours = (self.volumes.VolumeUpdateRequest(
            name=VOLUME, run_if_version_is=seen, limits=self.volumes.LimitsUpdate(iops=iops))
            for iops in (100000, 200000))
        stub.VolumeUpdate(mine)
        self.assertEqual(self.error_of(stub.VolumeUpdate, yours),
                         (grpc.StatusCode.FAILED_PRECONDITION, "runIfVersionIsMismatch"))

    def follow_over_a_lost_leader(self, cluster):
        leader = cluster.leader()
        follower = next(one for one in cluster.all_metadata() if one is not leader)
        with secure_channel(cluster.addresses[follower.number], *self.key) as channel:
            stub = self.service.AdminStub(channel)
            watch = Follower(stub.Watch(self.admin.ChangesRequest(
                kinds=[self.admin.ChangesRequest.VOLUMES])))
            self.assertTrue(watch.began.wait(30), watch.error)
            in_go = subprocess.Popen([self.go_client, cluster.addresses[follower.number], "follow",
                                      "seen", str(SEEN)], stdout=subprocess.PIPE, text=True,
                                     env=self.settings)
            self.assertEqual(in_go.stdout.readline(), "begun\n")
            made = set()
            for number in range(SEEN):
                if number == SEEN // 3:
                    freezing = self.freeze_and_kill(cluster, stub, leader, follower)
                name = f"seen{number}"
                cluster.wait(f"{name} is made", lambda name=name: self.made(stub, name),
                             poll_s=0.05)
                made.add(name)
            self.assertEqual(freezing.result(), "OK\n")
            stub.VolumeDelete(self.volumes.VolumeDeleteRequest(name="seen0"))
            cluster.wait("the watch has seen all", lambda: made <= watch.came | watch.went
                         and "seen0" in watch.went)
            self.assertIsNone(watch.error)
            self.assertEqual(watch.gaps, 0)
            self.assertEqual(in_go.communicate(timeout=30)[0], f"{SEEN}\n")
            self.assertEqual(in_go.returncode, 0)
            self.passed_on_as_who_asks(cluster, stub, watch)

    def freeze_and_kill(self, cluster, stub, leader, follower):
        """The leader dies when it has frozen a volume, and storpoolctl loses the reply. Returns the
        future output of storpoolctl."""
        def kills():
            if not leader.running():
                return False
            if stub.SnapshotList(self.volumes.SnapshotListRequest()).volumes:
                leader.kill()
            return not leader.running()

        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        in_background(lambda: proxy_that_cuts(listener, cluster.addresses[follower.number], kills))
        freezing = self.enterContext(ThreadPoolExecutor()).submit(
            cluster.ctl, f"--metadata=127.0.0.1:{listener.getsockname()[1]}", "volume", "once",
            "freeze")
        cluster.wait("the leader is killed", lambda: not leader.running(), poll_s=0.01)
        return freezing

    def passed_on_as_who_asks(self, cluster, stub, watch):
        """One of the two that are left follows, and does not lend its own key to a guest."""
        for daemon in cluster.all_metadata():
            if not daemon.running():
                continue
            with secure_channel(cluster.addresses[daemon.number], *self.key) as channel:
                there = self.service.AdminStub(channel)
                self.assertEqual(there.AccessStatus(self.admin.AccessStatusRequest()).who,
                                 "token plane")
                self.assertEqual(
                    self.error_of(lambda request, there=there: list(there.MetadataBackup(request)),
                                  self.admin.MetadataBackupRequest()),
                    (grpc.StatusCode.PERMISSION_DENIED, "forbidden"))
        cluster.ctl("token", "plane", "delete", "plane")
        self.assertEqual(self.error_of(stub.VolumeCreate, self.create("late")),
                         (grpc.StatusCode.UNAUTHENTICATED, "unauthorized"))
        cluster.ctl("volume", "unseen", "create", "size", "1G", "template", "t")
        watch.join(30)
        self.assertEqual(watch.error.code(), grpc.StatusCode.UNAUTHENTICATED)
        self.assertNotIn("unseen", watch.came)

    def made(self, stub, name):
        """Whoever does not know whether it was done says it again, with the same id."""
        try:
            stub.VolumeCreate(self.create(name, f"make-{name}"))
            return True
        except grpc.RpcError:
            return False


if __name__ == "__main__":
    unittest.main()
