"""Many or large requests leave a daemon within its budgets of memory and descriptors, and the
connections that it already has keep working."""
import queue
import re
import resource
import select
import socket
import unittest
import urllib.request
from pathlib import Path

import grpc
import nbd

from tests.integration.fixture import MIB, VOLUME, RunningCluster, restart, wait_for_line

CODE = grpc.StatusCode


def peak_mib(process):
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) // 1024


class Budgets(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(RunningCluster(size_mib=64, nodes=1, replication=1))

    def guest(self):
        handle = nbd.NBD()
        handle.set_request_structured_replies(False)  # Zeroes are sent, too.
        handle.connect_uri(self.cluster.nbd_uri(VOLUME))
        return handle

    def connect(self, address):
        host, port = address.split(":")
        return self.enterContext(socket.create_connection((host, int(port)), timeout=60))

    def channel(self):
        return self.enterContext(grpc.insecure_channel(
            self.cluster.metadata_address, [("grpc.use_local_subchannel_pool", 1)]))

    def test_grpc_authenticates_before_it_parses(self):
        malformed = b"\xff" * 100
        for method in ("Reassign", "Watch", "MetadataBackup"):
            call = self.channel().unary_stream(f"/storpool.Admin/{method}")(malformed)
            self.assertEqual(call.code(), CODE.UNAUTHENTICATED, method)
        # The stream stays open, like a daemon's: a peer that has hung up gets no reply.
        requests = queue.SimpleQueue()
        requests.put(malformed)
        self.addCleanup(requests.put, None)
        connect = self.channel().stream_stream("/storpool.Control/Connect")
        replies = connect(iter(requests.get, None))
        self.assertIn(b"authentication required", next(replies))

    def test_grpc_connections_share_one_budget(self):
        empty_entries = b"\x0a\0" * (24 * MIB)
        calls = [self.channel().unary_unary("/storpool.Admin/Reassign").future(
            empty_entries, timeout=120) for _ in range(16)]
        self.assertLessEqual({call.code() for call in calls},
                             {CODE.UNAUTHENTICATED, CODE.RESOURCE_EXHAUSTED, CODE.UNAVAILABLE})
        self.assertLess(peak_mib(self.cluster.metadata), 512)
        self.cluster.wait_healthy()

    def test_http_bodies_share_one_budget(self):
        authorization = f"Storpool v1:{self.cluster.token()}"
        head = (f"POST /ctrl/1.0/VolumeCreate HTTP/1.1\r\nAuthorization: {authorization}\r\n"
                f"Content-Length: {MIB}\r\n\r\n").encode()
        unfinished = [self.connect(self.cluster.http_address) for _ in range(17)]
        for connection in unfinished:
            connection.sendall(head + bytes(MIB - 1))
        refused = select.select(unfinished, [], [], 60)[0][0]
        self.assertIn(b" 503 ", refused.recv(4096))
        small = urllib.request.Request(
            f"http://{self.cluster.http_address}/ctrl/1.0/VolumeUpdate/{VOLUME}",
            b'{"tags": {"a": "b"}}', {"Authorization": authorization})
        with urllib.request.urlopen(small, timeout=60) as response:
            self.assertEqual(response.status, 200)

    def test_slow_nbd_readers_leave_memory_for_others(self):
        target = nbd.Buffer(32 * MIB)
        readers = [self.guest() for _ in range(24)]
        for reader in readers:
            reader.aio_pread(target, 32 * MIB)
        wait_for_line(self.cluster, self.cluster.client, "is waiting for memory")
        self.assertEqual(self.guest().pread(MIB, 32 * MIB), bytes(MIB))
        self.assertLess(peak_mib(self.cluster.client), 600)
        last = readers.pop()
        readers.clear()
        while last.aio_in_flight():
            self.assertTrue(last.poll(60000))

    def test_incoming_connections_leave_descriptors_for_the_nodes(self):
        client, guest = self.cluster.client, self.guest()
        limits = resource.prlimit(client.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(client.pid, resource.RLIMIT_NOFILE, (128, limits[1]))
        self.addCleanup(resource.prlimit, client.pid, resource.RLIMIT_NOFILE, limits)
        greetings = [self.connect(self.cluster.nbd_address).recv(8) for _ in range(140)]
        self.assertEqual((greetings[0], greetings[-1]), (b"NBDMAGIC", b""))
        wait_for_line(self.cluster, client, "too many open files")
        restart(self.cluster, self.cluster.nodes[1])
        guest.pwrite(b"x" * 4096, 0)
        self.assertEqual(guest.pread(4096, 0), b"x" * 4096)


if __name__ == "__main__":
    unittest.main()
