"""Enforces the C API's rules for handles, so that no Python program can crash by breaking them.

A handle is freed once, when no thread is in a call with it, and after its children.
"""
from __future__ import annotations

import concurrent.futures
import contextlib
import ctypes
import os
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from . import _native

T = TypeVar("T")


class Handle:
    """Owns an sp_cluster, or an sp_volume whose parent is its cluster."""

    def __init__(self, pointer: int | None, parent: Handle | None = None) -> None:
        self.closed = False
        self._pointer, self._parent = pointer, parent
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
                raise ValueError(f"the {'volume' if self._parent else 'connection'} is closed")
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

    def collect(self, visitor_type: Any, convert: Callable[..., T], function: str,
                *arguments: Any) -> list[T]:
        """Calls a function that takes a visitor, and returns what it visits."""
        found = []

        def visit(_context: int, *values: Any) -> int:
            found.append(convert(*values))
            return 0

        # ctypes discards a callback's exception, so on the main thread a KeyboardInterrupt would
        # silently shorten the list.
        visitor = visitor_type(visit)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            thread.submit(self.call, function, *arguments, visitor, None).result()
        return found

    def open_volume(self, name: str, flags: int, timeout_ms: int) -> Handle:
        pointer = ctypes.c_void_p()
        with self._in_use():
            try:
                self.call("sp_volume_open", name, flags, timeout_ms, ctypes.byref(pointer))
            except BaseException:  # a KeyboardInterrupt arrives after the volume was opened
                _native.call("sp_volume_close", pointer)
                raise
            child = Handle(pointer.value, self)
            self._children.add(child)
        return child

    def close(self) -> None:
        if os.getpid() != self._process:  # inherited by fork(): it belongs to the parent
            self.closed = True
            return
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
            _native.call("sp_volume_close" if self._parent else "sp_cluster_free", pointer)
        finally:
            if self._parent:
                self._parent._children.discard(self)
