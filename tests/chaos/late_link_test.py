"""A late link delays one direction of one link, and loses nothing."""
import ctypes
import os
import socket
import time
import unittest

from tests.chaos import network
from tests.chaos.late_link import late_link
from tests.integration.fixture import in_background

CLONE_NEWNET = 0x40000000
DELAY_S = 2
DATA = os.urandom(8000)  # several packets


def on_host(host, function):
    def run():
        with open(f"/proc/{host.holder.pid}/ns/net", "rb") as namespace:
            if ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                raise OSError("setns failed")
        return function()
    return in_background(run).result()


class LateLinkTest(unittest.TestCase):
    def connect(self, one, other):
        with on_host(other, lambda: socket.create_server((other.address, 0))) as listener:
            near = on_host(one, lambda: socket.create_connection(listener.getsockname()))
            return self.enterContext(near), self.enterContext(listener.accept()[0])

    def latency_s(self, sender, receiver):
        began = time.monotonic()
        sender.sendall(DATA)
        self.assertEqual(receiver.recv(len(DATA), socket.MSG_WAITALL), DATA)
        return time.monotonic() - began

    def test_only_one_direction_of_one_link_is_late(self):
        a, b, c = self.enterContext(network.Network("abc")).hosts.values()
        forth, back, aside, later = (self.connect(*ends)
                                     for ends in ((a, b), (b, a), (a, c), (a, b)))
        with late_link(a, b, DELAY_S):
            self.assertGreaterEqual(self.latency_s(*forth), DELAY_S)
            self.assertLess(self.latency_s(*back), DELAY_S)
            self.assertLess(self.latency_s(*aside), DELAY_S)
        self.assertLess(self.latency_s(*later), DELAY_S)


if __name__ == "__main__":
    if why_not := network.enter():
        raise unittest.SkipTest(f"needs network namespaces: {why_not}")
    unittest.main()
