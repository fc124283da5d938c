"""An open volume for asyncio. The event loop watches the volume's completion descriptor."""
import asyncio
import contextlib
import ctypes
import itertools
import os
from typing import Any

from . import _native, _threads
from ._handle import Handle

# Each request's future and arguments. The library uses the buffer among them until the request
# completes, even if its task was cancelled.
_in_flight: dict[int, tuple[asyncio.Future[None], tuple[Any, ...]]] = {}
_request_ids = itertools.count(1)


def _resolve(future: asyncio.Future[None], result: int, message: bytes) -> None:
    if future.cancelled():
        return
    if result == 0:
        future.set_result(None)
    else:
        future.set_exception(_native.error(result, message))


@_native.Done
def _on_done(request_id: int, result: int, message: bytes) -> None:
    """Runs on the loop's thread, or on the thread that closes the volume."""
    future, _ = _in_flight.pop(request_id)
    with contextlib.suppress(RuntimeError):  # the loop is closed
        future.get_loop().call_soon_threadsafe(_resolve, future, result, message)


class AsyncDevice:
    """Concurrent requests at offsets and with sizes that are multiples of 512.

    Cancelling a task does not cancel its request: a write may still be made. Leaving the
    `async with` block waits for all requests.
    """

    def __init__(self, handle: Handle) -> None:
        self._handle = handle
        self._loop = asyncio.get_running_loop()
        # A duplicate, since closing the connection closes the original under the event loop.
        self._descriptor = os.dup(handle.call("sp_volume_fd"))
        self._loop.add_reader(self._descriptor, self._poll)

    @property
    def size(self) -> int:
        """In bytes. It follows a resize."""
        return self._handle.call("sp_volume_size")

    async def read(self, offset: int, size: int) -> bytes:
        buffer = ctypes.create_string_buffer(size)
        await self._submit("sp_aio_read", buffer, size, offset)
        return buffer.raw

    async def write(self, offset: int, data: bytes | bytearray | memoryview) -> None:
        """Returns when the data is durable."""
        stable = data if isinstance(data, bytes) else memoryview(data).tobytes()
        await self._submit("sp_aio_write", stable, len(stable), offset)

    async def trim(self, offset: int, size: int) -> None:
        """Frees a range, which then reads as zeroes."""
        await self._submit("sp_aio_trim", size, offset)

    def _submit(self, function: str, *arguments: Any) -> asyncio.Future[None]:
        request_id, future = next(_request_ids), self._loop.create_future()
        _in_flight[request_id] = future, arguments
        try:
            self._handle.call(function, *arguments, _on_done, request_id)
        except Exception:
            del _in_flight[request_id]
            raise
        return future

    def _poll(self) -> None:
        if self._handle.closed:
            self._loop.remove_reader(self._descriptor)
        else:
            self._handle.call("sp_volume_poll", 0)

    async def _close(self) -> None:
        self._loop.remove_reader(self._descriptor)
        os.close(self._descriptor)
        await asyncio.shield(_threads.start_async(self._handle.close))
