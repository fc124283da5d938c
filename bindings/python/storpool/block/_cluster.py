"""The connection to a cluster."""
from __future__ import annotations

import ctypes
import json
import os
from typing import Any

from . import _native
from ._handle import Handle
from ._volumes import Snapshots, Volumes


class Cluster:
    """A connection, made by connect(). Threads may share it."""

    def __init__(self, handle: Handle, timeout_ms: int) -> None:
        self._handle, self._timeout_ms = handle, timeout_ms
        handle.close_with(self)

    @property
    def volumes(self) -> Volumes:
        return Volumes(self)

    @property
    def snapshots(self) -> Snapshots:
        return Snapshots(self)

    def call(self, method: str, /, **request: Any) -> dict[str, Any]:
        """Calls any non-streaming method of the gRPC API, in protobuf's JSON mapping."""
        answer = ctypes.c_void_p()
        try:
            self._handle.call("sp_call", method, json.dumps(request), ctypes.byref(answer))
            return dict(json.loads(ctypes.string_at(answer)))
        finally:
            _native.call("sp_free", answer)

    def close(self) -> None:
        """Closes the volumes that are still open, and disconnects."""
        self._handle.close()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()


def connect(config_file: str | os.PathLike[str] | None = None, *, timeout: float | None = 30,
            **settings: str | int | os.PathLike[str]) -> Cluster:
    """Connects with the settings that storpoolctl uses on this machine, and a leased client id.

    `settings` take precedence: metadata, cluster, client, encryption, authority and log, as for
    sp_cluster_set(). `timeout` limits connecting, opening and each management call, in seconds.
    Reads and writes never time out.
    """
    timeout_ms = -1 if timeout is None else max(0, round(timeout * 1000))
    settings["timeout"] = timeout_ms
    handle = Handle(_native.call("sp_cluster_new"))
    try:
        for key, value in settings.items():
            handle.call("sp_cluster_set", key,
                        str(value) if isinstance(value, int) else os.fspath(value))
        handle.call("sp_cluster_configure", config_file and os.fspath(config_file))
        handle.call("sp_cluster_connect", timeout_ms)
    except BaseException:
        handle.close()
        raise
    return Cluster(handle, timeout_ms)
