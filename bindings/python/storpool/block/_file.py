"""An open volume as a file object."""
import ctypes
import errno
import io
import operator
import os
import threading
from typing import Any

from ._errors import NoSpaceError
from ._handle import Handle
from ._native import SECTOR, Extent, ExtentVisitor


class File(io.RawIOBase):
    """An unbuffered binary file of fixed size. A write is durable when it returns.

    Any offset and length work. A write to part of a 512-byte sector reads and rewrites that sector,
    so writers with different File objects must not share a sector.
    """

    def __init__(self, cluster: object, handle: Handle, name: str, mode: str) -> None:
        self.name, self.mode = name, mode
        self._cluster = cluster  # keeps the connection open
        self._handle = handle
        self._position = 0
        self._lock = threading.Lock()

    @property
    def size(self) -> int:
        """In bytes. It follows a resize."""
        return self._handle.call("sp_volume_size")

    @property
    def closed(self) -> bool:
        return self._handle.closed

    def close(self) -> None:
        self._handle.close()

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def writable(self) -> bool:
        return self.mode == "r+b"

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        with self._lock:
            origins = {os.SEEK_SET: 0, os.SEEK_CUR: self._position, os.SEEK_END: self.size}
            if whence not in origins:
                raise ValueError("whence must be SEEK_SET, SEEK_CUR or SEEK_END; see extents()")
            position = origins[whence] + operator.index(offset)
            if position < 0:
                raise ValueError(f"negative seek position {position}")
            self._position = position
            return position

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        with self._lock:
            count = min(len(view), self.size - self._position)
            if count <= 0:
                return 0
            if self._position % SECTOR == 0 and count % SECTOR == 0:
                memory = (ctypes.c_char * count).from_buffer(view)
                self._handle.call("sp_read", memory, count, self._position)
            else:
                view[:count] = self._read_unaligned(self._position, count)
            self._position += count
            return count

    def readall(self) -> bytes:
        return self.read(max(0, self.size - self._position)) or b""

    def write(self, buffer: Any) -> int:
        """Writes all of `buffer`, or raises. A write past the end changes nothing."""
        if not self.writable():
            raise io.UnsupportedOperation(f"{self.name} is open read-only; use the mode 'r+b'")
        data = buffer if isinstance(buffer, bytes) else memoryview(buffer).tobytes()
        with self._lock:
            start, end = self._position, self._position + len(data)
            if end > self.size:
                raise NoSpaceError(errno.ENOSPC, f"the write ends at byte {end}, but {self.name} "
                                                 f"has {self.size} bytes; resize it first")
            if data:
                first = start - start % SECTOR
                sectors = (self._read_unaligned(first, start - first) + data +
                           self._read_unaligned(end, -end % SECTOR))
                self._handle.call("sp_write", sectors, len(sectors), first)
            self._position = end
            return len(data)

    def trim(self, offset: int, size: int) -> None:
        """Frees a range, which then reads as zeroes. Both numbers are multiples of 512."""
        with self._lock:
            self._handle.call("sp_trim", size, offset)

    def extents(self) -> list[Extent]:
        """The allocated extents, in ascending order. The rest reads as zeroes."""
        return self._handle.collect(ExtentVisitor, Extent, "sp_extents", self.size, 0)

    def _read_unaligned(self, offset: int, count: int) -> bytes:
        if count == 0:
            return b""
        skip = offset % SECTOR
        sectors = ctypes.create_string_buffer(skip + count + -(offset + count) % SECTOR)
        self._handle.call("sp_read", sectors, len(sectors), offset - skip)
        return sectors.raw[skip:skip + count]
