"""Volumes and snapshots. Every method asks the cluster.

An object follows a rename, and never reaches a later volume of its name.
"""
import asyncio
import contextlib
import ctypes
import dataclasses
import errno
import re
from collections.abc import AsyncIterator, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Literal, Self

from . import _native, _threads
from ._async_device import AsyncDevice
from ._errors import AlreadyExistsError, Error, NotFoundError
from ._file import File
from ._handle import Handle
from ._native import Extent
from ._reports import TrashedVolume, read

if TYPE_CHECKING:
    from ._cluster import Cluster

Mode = Literal["rb", "r+b"]
_MODES = {"rb": _native.READ_ONLY, "r+b": _native.READ_WRITE}


@dataclasses.dataclass(frozen=True)
class Info:
    """The properties of a volume or snapshot at one moment."""

    name: str
    global_id: str  # unchanged by a rename; never reused
    template: str
    parent: str  # the snapshot that it is based on, or ""
    size: int  # bytes
    created: int  # seconds since 1970
    replication: int
    is_snapshot: bool


def _infos(cluster: Cluster, function: str, *arguments: str | None) -> list[Info]:
    def convert(pointer: Any) -> Info:
        raw = pointer.contents
        return Info(raw.name.decode(), raw.global_id.decode(), raw.template_name.decode(),
                    raw.parent.decode(), raw.size, raw.created, raw.replication,
                    bool(raw.is_snapshot))

    return cluster._handle.collect(_native.VolumeVisitor, convert, function, *arguments)


def _bytes(size: int | str) -> int:
    if not isinstance(size, str):
        return size
    match = re.fullmatch(r"(\d+) ?(?:([KMGTP])(?:I?B)?|B)?", size.strip().upper())
    if not match:
        raise ValueError(f"{size!r} is not a size; give bytes, or a whole number as in '10G'")
    return int(match[1]) << 10 * "BKMGTP".index(match[2] or "B")


@dataclasses.dataclass(frozen=True)
class _Image:
    """What volumes and snapshots have in common."""

    cluster: Cluster = dataclasses.field(repr=False)
    name: str  # when this object was made
    global_id: str = dataclasses.field(default="", repr=False, compare=False)

    def info(self) -> Info:
        with self._named():
            return _infos(self.cluster, "sp_volume_stat", self._reference)[0]

    def open(self, mode: Mode = "rb", *, exclusive: bool = False,
             io_timeout: float | None = None, direct_reads: bool = False) -> File:
        """Opens it as a binary file. `exclusive` holds the write lock until the file is closed.

        Once a request has waited for `io_timeout` seconds, all raise TimedOutError, and the volume
        must be opened again. An abandoned write may be done or not, but not later than that.

        With `direct_reads` the nearest copy answers reads; see SP_DIRECT_READS in storpool.h.
        """
        flags = _native.DIRECT_READS if direct_reads else 0
        return File(self.cluster, self._open(mode, exclusive, io_timeout, flags), self.name, mode)

    @contextlib.asynccontextmanager
    async def open_async(self, mode: Mode = "rb", *, exclusive: bool = False,
                         io_timeout: float | None = None,
                         direct_reads: bool = False) -> AsyncIterator[AsyncDevice]:
        """Opens it for asyncio, for the duration of an `async with` block."""
        flags = _native.POLLED | (_native.DIRECT_READS if direct_reads else 0)
        opening = _threads.start_async(lambda: self._open(mode, exclusive, io_timeout, flags))
        try:
            handle = await asyncio.shield(opening)
        except asyncio.CancelledError:  # the thread cannot be cancelled, and may take the lock
            with contextlib.suppress(OSError, ValueError):
                await _threads.start_async((await opening).close)
            raise
        device = AsyncDevice(handle)
        try:
            yield device
        finally:
            await device._close()

    def clone(self, name: str) -> Volume:
        """Creates a volume with the same contents, without copying data."""
        self._call("sp_volume_clone", name)
        return self.cluster.volumes[name]

    def rename(self, name: str) -> Self:
        """Also while it is open. Returns an object with the new name."""
        self._call("sp_volume_rename", name)
        return dataclasses.replace(self, name=name)

    def tags(self) -> dict[str, str]:
        return {tag["name"]: tag["value"] for tag in self._details()["volume"]["tags"]}

    def set_tag(self, name: str, value: str | None) -> None:
        """None removes it."""
        self._call("sp_volume_set_tag", name, value)

    def used(self) -> int:
        """The bytes of one copy of a volume with its snapshots; what deleting a snapshot frees."""
        used = ctypes.c_uint64()
        self._call("sp_volume_used", ctypes.byref(used))
        return used.value

    def detach(self, client: int | None = None, *, force: bool = False) -> None:
        """Detaches it from one client or all. `force` fences those that have it open."""
        self._call("sp_volume_detach", client or 0, force)
        _native.pass_warning_on()

    @property
    def _reference(self) -> str:
        return f"~{self.global_id}" if self.global_id else self.name

    @contextlib.contextmanager
    def _named(self) -> Iterator[None]:
        try:
            yield
        except Error as error:
            error.strerror = re.sub(rf"{re.escape(self._reference)}\b", lambda _: self.name,
                                    error.strerror or "")
            raise

    def _details(self) -> dict[str, Any]:
        with self._named():
            return self.cluster.call("VolumeInfo", name=self._reference)

    def _call(self, function: str, *arguments: Any) -> None:
        with self._named():
            self.cluster._handle.manage(function, self._reference, *arguments)

    def _open(self, mode: Mode, exclusive: bool, io_timeout: float | None, flags: int) -> Handle:
        if mode not in _MODES:
            raise ValueError(f"the mode must be 'rb' or 'r+b', not {mode!r}")
        if io_timeout is not None and io_timeout < 0.001:
            raise ValueError("io_timeout must be at least a millisecond, or None")
        flags |= _MODES[mode] | (_native.EXCLUSIVE if exclusive else 0)
        with self._named():
            handle = self.cluster._handle.open("volume", "sp_volume_open", self._reference, flags,
                                               self.cluster._timeout_ms)
        handle.call("sp_volume_set_timeout", _native.milliseconds(io_timeout))
        return handle


class Snapshot(_Image):
    """The contents of a volume at one moment; read-only."""

    def changes(self, since: Snapshot | str | None = None) -> list[Extent]:
        """The extents that may differ from the ancestor `since`; without it, all that hold data."""
        with self._named():
            return self.cluster._handle.collect(
                _native.ExtentVisitor, Extent, "sp_snapshot_changes", self._reference,
                since._reference if isinstance(since, Snapshot) else since)

    def delete(self) -> None:
        """Deletes the snapshot. Its clones keep their data."""
        self._call("sp_snapshot_delete")


class Volume(_Image):
    """A thin-provisioned block device."""

    def resize(self, size: int | str, *, allow_shrink: bool = False) -> None:
        self._call("sp_volume_resize", _bytes(size), allow_shrink)

    def snapshot(self, name: str) -> Snapshot:
        """Takes a crash-consistent snapshot. The volume may be in use."""
        self._call("sp_snapshot_create", name)
        return self.cluster.snapshots[name]

    def revert(self, to: Snapshot) -> None:
        """Discards what was written since the snapshot. The volume must be detached."""
        with to._named():
            self._call("sp_volume_revert", to._reference)

    def move(self, template: str) -> None:
        """Gives it another template, also while it is open. Its data moves in the background."""
        self._call("sp_volume_move", template)

    def limits(self) -> tuple[int, int]:
        """Operations and bytes per second; 0: no limit."""
        limits = self._details().get("limitsInForce", {})
        return int(limits.get("iops", 0)), int(limits.get("bandwidthBytes", 0))

    def set_limits(self, *, iops: int = 0, bandwidth: int | str = 0) -> None:
        self._call("sp_volume_set_limits", iops, _bytes(bandwidth))

    def delete(self) -> None:
        self._call("sp_volume_delete")


class _Collection[Image: _Image]:
    _kind: type[Image]

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def info(self) -> list[Info]:
        """The properties of all of them, without a request for each."""
        if self._kind is Snapshot:
            return _infos(self._cluster, "sp_snapshot_list", None)
        return _infos(self._cluster, "sp_volume_list")

    def __iter__(self) -> Iterator[Image]:
        return (self._kind(self._cluster, one.name or f"~{one.global_id}", one.global_id)
                for one in self.info())

    def __getitem__(self, name: str) -> Image:
        info = self._kind(self._cluster, name).info()
        if info.is_snapshot != (self._kind is Snapshot):
            raise NotFoundError(errno.ENOENT, f"{name} is not a {self._kind.__name__.lower()}")
        return self._kind(self._cluster, name, info.global_id)

    def __contains__(self, name: str) -> bool:
        try:
            self[name]
        except NotFoundError:
            return False
        return True


class Snapshots(_Collection[Snapshot]):
    """A cluster's snapshots: iterate over them, or look one up by name."""

    _kind = Snapshot

    def create(self, group: Mapping[str, Volume]) -> list[Snapshot]:
        """Takes a snapshot of each volume, named by its key, all at one instant."""
        with contextlib.ExitStack() as names:
            for volume in group.values():
                names.enter_context(volume._named())
            self._cluster._handle.manage(
                "sp_snapshot_create_group",
                _native.strings(volume._reference for volume in group.values()),
                _native.strings(group), len(group))
        return [self[name] for name in group]


class Volumes(_Collection[Volume]):
    """A cluster's volumes: iterate over them, or look one up by name."""

    _kind = Volume

    def create(self, name: str, size: int | str = 0, *, template: str) -> Volume:
        """`size` is in bytes or binary units ("10G"); by default the template's."""
        self._cluster._handle.manage("sp_volume_create", name, _bytes(size), template)
        return self[name]

    def ensure(self, name: str, size: int | str = 0, *, template: str) -> Volume:
        """Creates the volume unless it exists, with this template and at least this size."""
        with contextlib.suppress(AlreadyExistsError):
            return self.create(name, size, template=template)
        volume = self[name]
        info = volume.info()
        if info.size < _bytes(size) or info.template != template:
            raise AlreadyExistsError(
                errno.EEXIST, f"volume {name} exists with {info.size} bytes and template "
                              f"{info.template!r}; change it, or choose another name")
        return volume


class Trash:
    """Deleted volumes that can still be undeleted: iterate over them."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def __iter__(self) -> Iterator[TrashedVolume]:
        return (read(TrashedVolume, one) for one in self._cluster.call("TrashList")["volumes"])

    def set_retention(self, seconds: int) -> None:
        """For the volumes that are deleted from now on; 0: there is no trash."""
        self._cluster._handle.manage("sp_trash_set_retention", seconds)

    def undelete(self, volume: TrashedVolume, name: str | None = None) -> Volume:
        self._cluster._handle.manage("sp_trash_undelete", f"~{volume.global_id}", name)
        return Volume(self._cluster, name or volume.name, volume.global_id)

    def purge(self, volume: TrashedVolume) -> None:
        self._cluster._handle.manage("sp_trash_purge", f"~{volume.global_id}")
