"""Enforces the C API's rules for handles, so that no Python program can crash by breaking them.

A handle is freed once, when no thread is in a call with it, and after its children.
"""
import contextlib
import ctypes
import os
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from . import _native, _threads

_FREE = {"connection": "sp_cluster_free", "volume": "sp_volume_close", "watch": "sp_watch_close"}


class Handle:
    """Owns an sp_cluster, or an sp_volume or sp_watch whose parent is its cluster."""

    def __init__(self, pointer: int | None, parent: Handle | None = None,
                 kind: str = "connection") -> None:
        self.closed = False
        self._pointer, self._parent, self._kind = pointer, parent, kind
        self._interrupted = 0  # calls that nobody waits for any more
        self._process = os.getpid()
        self._children: set[Handle] = set()
        self._calls = 0
        self._idle = threading.Condition()
        self._closing = threading.RLock()

    def close_with(self, owner: object) -> None:
        """Closes this handle when `owner` is collected, or when the interpreter exits."""
        weakref.finalize(owner, self.close)

    @contextlib.contextmanager
    def _in_use(self) -> Iterator[None]:
        with self._idle:
            if self.closed:
                raise ValueError(f"the {self._kind} is closed")
            self._calls += 1
        try:
            yield
        finally:
            with self._idle:
                self._calls -= 1
                self._idle.notify_all()

    def call(self, function: str, *arguments: Any) -> int:
        with self._in_use():
            return _native.call(function, self._pointer, *arguments)

    def manage(self, function: str, *arguments: Any) -> int:
        return self.interruptibly(lambda: self.call(function, *arguments))

    def interruptibly[T](self, work: Callable[[], T],
                         undo: Callable[[T], None] | None = None) -> T:
        """Python runs signal handlers on the main thread, and only while that is not in C.

        If one raises, the work goes on in the background, and `undo` gets its result.
        """
        if threading.current_thread() is not threading.main_thread():
            return work()
        future = _threads.start(work)
        try:
            future.exception()
        except BaseException:
            self._interrupted += 1

            def end(_: object) -> None:
                if undo and not future.exception():
                    undo(future.result())
                self._interrupted -= 1

            future.add_done_callback(end)
            raise
        return future.result()

    def collect[T](self, visitor_type: Any, convert: Callable[..., T], function: str,
                   *arguments: Any) -> list[T]:
        """Calls a function that takes a visitor, and returns what it visits."""
        found = []

        def visit(_context: int, *values: Any) -> int:
            found.append(convert(*values))
            return 0

        # ctypes discards a callback's exception, so on the main thread a KeyboardInterrupt would
        # silently shorten the list.
        self.manage(function, *arguments, visitor_type(visit), None)
        return found

    def open(self, kind: str, function: str, *arguments: Any) -> Handle:
        def work() -> Handle:
            pointer = ctypes.c_void_p()
            with self._in_use():
                self.call(function, *arguments, ctypes.byref(pointer))
                child = Handle(pointer.value, self, kind)
                self._children.add(child)
            return child

        return self.interruptibly(work, undo=Handle.close)

    def close(self) -> None:
        if os.getpid() != self._process:  # inherited by fork(): it belongs to the parent
            self.closed = True
            return
        if self._interrupted and threading.current_thread() is threading.main_thread():
            self.closed = True
            _threads.start(self._close)  # so that the interruption is not followed by the same wait
        else:
            self._close()

    def _close(self) -> None:
        with self._closing, contextlib.ExitStack() as steps:
            with self._idle:
                self.closed = True
                self._idle.wait_for(lambda: self._calls == 0)
            steps.callback(self._free)
            for child in self._children.copy():
                steps.callback(child.close)

    def _free(self) -> None:
        if self._children:  # closing one was interrupted
            return
        pointer, self._pointer = self._pointer, None
        try:
            _native.call(_FREE[self._kind], pointer)
        finally:
            if self._parent:
                self._parent._children.discard(self)
