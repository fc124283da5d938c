"""Delays the packets of one link in one direction, on kernels without netem too.

The link is cut, so the bridge floods the sender's packets to all its ports. A spare port collects
them, and each is sent out of the receiver's port when it is due. Open connections are affected as
well as new ones, and daemons need no other addresses."""
import collections
import contextlib
import select
import socket
import threading
import time

from tests.chaos.network import NOWHERE, Network, ip
from tests.integration.fixture import in_background

ETH_P_IP = 0x0800
SOL_PACKET, PACKET_VNET_HDR = 263, 15
OFFLOAD_BYTES = 10  # That option's header, which keeps checksum and segmentation offloads intact.
DESTINATION = slice(OFFLOAD_BYTES, OFFLOAD_BYTES + 6)
SPARE_PORT = "fe:ff:ff:ff:ff:ff"  # The bridge takes the lowest address of its ports as its own.
POLL_S = 0.005


def hardware_bytes(address):
    return bytes.fromhex(address.replace(":", ""))


def relay(tap, receiver, delay_s, ending):
    """Returns when it is to end and has delivered all packets."""
    held = collections.deque()
    while held or not ending.is_set():
        if select.select([tap], [], [], POLL_S)[0]:
            packet = bytearray(tap.recv(1 << 17))
            if packet[DESTINATION] == hardware_bytes(NOWHERE):
                packet[DESTINATION] = hardware_bytes(receiver.hardware_address)
                held.append((time.monotonic() + delay_s, packet))
        while held and held[0][0] <= time.monotonic():
            tap.sendto(held.popleft()[1], (f"port{receiver.number}", ETH_P_IP))


@contextlib.contextmanager
def late_link(sender, receiver, delay_s):
    """Meanwhile all that the one host sends to the other is late. No other link may be cut."""
    with contextlib.ExitStack() as stack:
        ip(f"link add late type veth peer name portlate address {SPARE_PORT}",
           "link set portlate master lan up", "link set late up")
        stack.callback(ip, "link delete late")
        tap = stack.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
        tap.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
        tap.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
        tap.bind(("late", ETH_P_IP))
        ending = threading.Event()
        stack.callback(in_background(lambda: relay(tap, receiver, delay_s, ending)).result)
        stack.callback(ending.set)
        Network.cut(sender, receiver)
        stack.callback(Network.connect, sender, receiver)
        yield
