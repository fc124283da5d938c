"""Records the TCP packets of chosen ports, in the network namespace that the test has made."""
import os
import socket
import struct
import unittest

from tests.integration.fixture import in_background

ETH_P_IP = 0x0800
SO_RCVBUFFORCE = 33


class Capture:
    def __init__(self, ports):
        if os.readlink("/proc/self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
            raise unittest.SkipTest("the test has no network namespace of its own to capture in")
        self.ports, self.packets, self.stop = set(ports), [], False

    def __enter__(self):
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
        self.socket.bind(("lo", ETH_P_IP))
        if os.geteuid() == 0:
            self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
        self.socket.settimeout(0.2)
        self.reading = in_background(self.read)
        return self

    def read(self):
        while not self.stop:
            try:
                packet = self.socket.recv(1 << 17)
            except TimeoutError:
                continue
            ports = struct.unpack_from("!HH", packet, (packet[0] & 15) * 4)
            if packet[9] == socket.IPPROTO_TCP and self.ports.intersection(ports):
                self.packets.append(packet)

    def __exit__(self, kind, value, trace):
        self.stop = True
        self.reading.result()
        self.socket.close()

    def size(self):
        return sum(map(len, self.packets))

    def has(self, marker):
        return any(marker in packet for packet in self.packets)
