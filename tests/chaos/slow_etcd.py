"""Moves the metadata log into an etcd whose answers can be delayed, and back again."""
import contextlib
import os
import queue
import shutil
import socket
import time

from tests.chaos.network import dies_with_us
from tests.integration.fixture import in_background
from tests.integration.shared_metadata import ETCD, is_well
from tools.cluster import Process, free_port


class DelayingProxy:
    """Forwards TCP connections to a port of loopback; what comes back is `delay_s` late."""

    def __init__(self, listener, port):
        self.listener, self.port = listener, port
        self.delay_s = 0
        in_background(self._accept)

    def _accept(self):
        while True:  # until the listener is shut down
            caller, _ = self.listener.accept()
            server = socket.create_connection(("127.0.0.1", self.port))
            self._forward(caller, server, lambda: 0)
            self._forward(server, caller, lambda: self.delay_s)

    @staticmethod
    def _forward(source, target, delay_s):
        pieces = queue.SimpleQueue()
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def receive():
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    pieces.put((time.monotonic() + delay_s(), data))
            pieces.put(None)

        def send():
            for due, data in iter(pieces.get, None):
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)
        in_background(receive)
        in_background(send)


@contextlib.contextmanager
def log_in_etcd(cluster, own_address):
    """Yields the DelayingProxy. `own_address`: where metadata reaches this process."""
    def convert(*words):
        cluster.metadata.stop()
        cluster.ctl("metadata", *words)
        cluster.metadata.start()
        cluster.wait_services()

    folder, data = os.path.join(cluster.folder, "metadata"), os.path.join(cluster.folder, "etcd")
    port, peer = free_port(), f"http://127.0.0.1:{free_port()}"
    url = f"http://127.0.0.1:{port}"
    etcd = Process("etcd", 0, dies_with_us([
        ETCD, f"--data-dir={data}", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
        f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=default={peer}"]), data + ".log")
    with socket.create_server((own_address, 0)) as listener:
        etcd.start()
        try:
            cluster.wait("etcd answers", lambda: is_well(f"127.0.0.1:{port}"))
            proxy = DelayingProxy(listener, port)
            convert("share", folder, "etcd", f"{own_address}:{listener.getsockname()[1]}")
            yield proxy
            proxy.delay_s = 0
            convert("unshare", folder)
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            etcd.kill()
            shutil.rmtree(data, ignore_errors=True)
