"""The sockets that attach prints. tests/kernel/vhost_user.py runs a real guest on them."""
import ctypes
import os
import socket
import struct
import tempfile
import unittest

import nbd

from tests.integration.fixture import MIB, VOLUME, RunningCluster, restart, wait_for_line
from tools.cluster import CommandFailed

SET_MEMORY_TABLE, SET_RING_SIZE, SET_RING_KICK, GET_CONFIG = 5, 8, 12, 24


class VhostTest(unittest.TestCase):
    def connect(self, path, size_mib):
        link = self.enterContext(socket.socket(socket.AF_UNIX))
        link.connect(path)
        link.sendall(struct.pack("<6IQ", GET_CONFIG, 1, 20, 0, 8, 0, 0))
        sectors = struct.unpack("<6IQ", link.recv(32, socket.MSG_WAITALL))[-1]
        self.assertEqual(sectors * 512, size_mib * MIB)
        return link

    def start_ring_in_truncated_memory(self, link):
        def send(kind, files, *words):  # and waits for the acknowledgement
            message = struct.pack(f"<3I{len(words)}Q", kind, 9, 8 * len(words), *words)
            socket.send_fds(link, [message], files)
            link.recv(20, socket.MSG_WAITALL)

        # Portable builds of Python lack os.memfd_create.
        memory, kick = ctypes.CDLL(None).memfd_create(b"guest", 0), os.eventfd(0)
        os.ftruncate(memory, MIB)
        send(SET_MEMORY_TABLE, [memory], 1, 0, MIB, 0, 0)
        send(SET_RING_SIZE, [], 8 << 32)
        os.ftruncate(memory, 0)
        send(SET_RING_KICK, [kick], 0)

    def test_sockets_follow_their_attachments(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(dir="/tmp"))  # a short path
        with RunningCluster(size_mib=64) as cluster:
            restart(cluster, cluster.client, vhost=f"{folder}/vhost", reactors=2,
                    nbd=f"unix:{folder}/n&d")
            cluster.ctl("volume", "other", "create", "size", "32M", "template", "t")
            _, uri, other = cluster.ctl("attach", "volume", "other", "client", "1").split()
            client = nbd.NBD()
            client.connect_uri(uri)
            self.assertEqual(client.get_size(), 32 * MIB)
            client.shutdown()
            path = cluster.ctl_json("attach", "volume", VOLUME, "client", "1")["vhostSocket"]
            for one in cluster.ctl_json("attach", "list"):
                self.assertEqual(one["vhostSocket"], f"{folder}/vhost/{one['globalId']}")

            cluster.ctl("volume", "other", "update", "rename", "renamed")
            link = self.connect(other, 32)
            with self.assertRaisesRegex(CommandFailed, f"by process {os.getpid()} at {other}"):
                cluster.ctl("detach", "volume", "renamed", "client", "1")
            cluster.ctl("detach", "volume", "renamed", "client", "1", "force", "yes")
            self.assertEqual(link.recv(1), b"")

            self.start_ring_in_truncated_memory(self.connect(path, 64))
            wait_for_line(cluster, cluster.client, "guest memory was truncated")
            self.connect(path, 64).close()
            cluster.ctl("detach", "volume", VOLUME, "client", "1")
            self.assertEqual(os.listdir(f"{folder}/vhost"), [])


if __name__ == "__main__":
    unittest.main()
