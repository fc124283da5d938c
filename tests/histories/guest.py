"""A guest of one volume. It writes each block once, so that old data reads as zeroes."""
import contextlib
import functools
import struct
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import nbd

from tests.histories.machines import NBD_PORT, Machine, Wrong

CHUNK_BYTES = 32 << 20
WRITE_S, READ_S = 15, 90
BATCH = 16


class Guest:
    def __init__(self, volume: str, chunks: int, block_bytes: int) -> None:
        self.volume, self.chunks, self.block_bytes = volume, chunks, block_bytes
        self.machine: Machine | None = None
        self.sent: list[int] = []  # offsets
        self.acknowledged: set[int] = set()
        self.excused: set[int] = set()  # No readable drive had them.
        self.lock = threading.Lock()

    def content(self, offset: int) -> bytes:
        return struct.pack("<8sQ", self.volume.encode(), offset) * (self.block_bytes // 16)

    def write(self, patience_s: float = WRITE_S) -> bool:
        """The next block of each chunk. Returns whether all were acknowledged."""
        with self.lock:
            within = len(self.sent) // self.chunks * self.block_bytes
            if within >= CHUNK_BYTES:
                return False
            offsets = [chunk * CHUNK_BYTES + within for chunk in range(self.chunks)]
            self.sent += offsets
        done = self._request(offsets, patience_s, lambda handle, offset, completion: (
            handle.aio_pwrite(self.content(offset), offset, completion, nbd.CMD_FLAG_FUA)))
        with self.lock:
            self.acknowledged |= done
        return len(done) == len(offsets)

    def missing_in(self, image: Path, offsets: Iterable[int]) -> set[int]:
        with image.open("rb") as file:
            return {offset for offset in offsets
                    if (file.seek(offset), file.read(self.block_bytes))[1] != self.content(offset)}

    def verify(self) -> int:
        """Returns how many acknowledged blocks are lost, with an excuse."""
        with self.lock:
            acknowledged = sorted(self.acknowledged)
        lost = []
        for first in range(0, len(acknowledged), BATCH):
            buffers = {one: bytearray(self.block_bytes) for one in acknowledged[first:][:BATCH]}
            done = self._request(list(buffers), READ_S, functools.partial(self._read, buffers))
            for offset, data in buffers.items():
                if offset in done and data == self.content(offset):
                    continue
                what = ("cannot be read" if offset not in done else
                        "has foreign data" if any(data) else "has lost its write")
                if offset not in self.excused or (offset in done and any(data)):
                    raise Wrong(f"volume {self.volume}: block {offset % CHUNK_BYTES // len(data)} "
                                f"of chunk {offset // CHUNK_BYTES} {what}, although it was "
                                "acknowledged and a readable drive had it")
                lost.append(offset)
        with self.lock:
            self.acknowledged.difference_update(lost)
            self.excused.clear()
        return len(lost)

    @staticmethod
    def _read(buffers: dict[int, bytearray], handle: Any, offset: int, completion: Any) -> None:
        handle.aio_pread(buffers[offset], offset, completion)

    def _request(self, offsets: list[int], patience_s: float,
                 send: Callable[[Any, int, Any], object]) -> set[int]:
        """Over a new connection. Returns those that have succeeded in time."""
        done: set[int] = set()

        def on_done(offset: int, error: Any) -> int:
            if error.value == 0:
                done.add(offset)
            return 1

        machine, handle, end = self.machine, nbd.NBD(), time.monotonic() + patience_s
        if machine is None or not machine.is_on:
            return done
        with contextlib.suppress(nbd.Error):
            handle.aio_connect_uri(f"nbd://{machine.port.address}:{NBD_PORT}/{self.volume}")
            while handle.aio_is_connecting() and time.monotonic() < end:
                handle.poll(200)
            for offset in offsets:
                send(handle, offset, functools.partial(on_done, offset))
            while handle.aio_in_flight() and machine.is_on and time.monotonic() < end:
                handle.poll(200)
        return set(done)
