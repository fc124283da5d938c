"""The connection to a cluster."""
import ctypes
import json
import os
from collections.abc import Sequence
from typing import Any

from . import _native
from ._backups import Backups
from ._handle import Handle
from ._reports import Disk, Health, Load, LossOutcome, Space, Work, read
from ._volumes import Snapshots, Trash, Volumes
from ._watch import Watch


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

    @property
    def trash(self) -> Trash:
        return Trash(self)

    @property
    def backups(self) -> Backups:
        return Backups(self)

    def health(self) -> Health:
        return read(Health, self.call("Status"))

    def what_if(self, *, disks: Sequence[int] = (), hosts: Sequence[str] = (),
                racks: Sequence[str] = (), sites: Sequence[str] = (), witness: bool = False,
                links: Sequence[tuple[str, str]] = ()) -> LossOutcome:
        """What if all these were lost at once? A link joins hosts or sites. Changes nothing."""
        return read(LossOutcome, self.call(
            "WhatIf", disks=list(disks), hosts=list(hosts), racks=list(racks), sites=list(sites),
            witness=witness, links=[{"one": one, "other": other} for one, other in links]))

    def space(self, template: str | None = None) -> Space:
        """For the data of a template's volumes; without one on all disks, with every copy."""
        space = (ctypes.c_uint64 * 4)()
        self._handle.manage("sp_space_stat", template, space)
        return Space(*space)

    def load(self) -> Load:
        samples = self.call("TrafficList")["samples"]
        if not samples:  # It raises the refusal if that is because the token is a project's.
            self.space()
        return read(Load, samples[-1].get("rates", {}) if samples else {})

    def work(self) -> list[Work]:
        """The progress of rebuilds and other background work."""
        return [read(Work, one) for one in self.call("GovernorStatus")["work"]]

    def disks(self) -> list[Disk]:
        """A project's token learns only `id`, `state`, `capacity`, `used` and `available`."""
        return [read(Disk, one) for one in self.call("DiskList")["disks"]]

    def drain_disk(self, disk: int, drain: bool = True) -> None:
        """Starts or cancels moving its data to other disks."""
        self._handle.manage("sp_disk_drain", disk, drain)

    def forget_disk(self, disk: int, *, force: bool = False) -> None:
        """For a disk that is drained or has failed. `force` gives up what only it has."""
        self._handle.manage("sp_disk_forget", disk, force)

    def watch(self) -> Watch:
        return Watch(self, self._handle.open("watch", "sp_watch_open", None, None))

    def call(self, method: str, /, **request: Any) -> dict[str, Any]:
        """Calls any non-streaming method of the gRPC API, in protobuf's JSON mapping."""
        def work() -> dict[str, Any]:
            answer = ctypes.c_void_p()
            try:
                self._handle.call("sp_call", method, json.dumps(request), ctypes.byref(answer))
                return dict(json.loads(ctypes.string_at(answer)))
            finally:
                _native.call("sp_free", answer)

        return self._handle.interruptibly(work)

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

    `settings` take precedence: metadata, cluster, token, client, encryption, authority, log, host,
    poll and never_paused, as for sp_cluster_set(). `timeout` limits connecting, opening and
    each management call, in seconds.
    """
    if settings.get("driver", "library") != "library":
        raise ValueError("driver: only C and C++ programs can drive the library")
    timeout_ms = _native.milliseconds(timeout)
    settings["timeout"] = timeout_ms
    handle = Handle(_native.call("sp_cluster_new"))
    try:
        for key, value in settings.items():
            handle.call("sp_cluster_set", key,
                        str(value) if isinstance(value, int) else os.fspath(value))
        handle.call("sp_cluster_configure", config_file and os.fspath(config_file))
        handle.manage("sp_cluster_connect", timeout_ms)
    except BaseException:
        handle.close()
        raise
    return Cluster(handle, timeout_ms)
