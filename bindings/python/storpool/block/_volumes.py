"""Volumes and snapshots. The objects hold only a name: every method asks the cluster."""
from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import errno
import re
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar

from . import _native
from ._async_device import AsyncDevice
from ._errors import AlreadyExistsError, NotFoundError
from ._file import File
from ._handle import Handle
from ._native import Extent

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
    name: str

    def info(self) -> Info:
        return _infos(self.cluster, "sp_volume_stat", self.name)[0]

    def open(self, mode: Mode = "rb", *, exclusive: bool = False) -> File:
        """Opens it as a binary file. `exclusive` holds the write lock until the file is closed."""
        return File(self.cluster, self._open(mode, exclusive, 0), self.name, mode)

    @contextlib.asynccontextmanager
    async def open_async(self, mode: Mode = "rb", *,
                         exclusive: bool = False) -> AsyncIterator[AsyncDevice]:
        """Opens it for asyncio, for the duration of an `async with` block."""
        opening = asyncio.get_running_loop().run_in_executor(
            None, self._open, mode, exclusive, _native.POLLED)
        try:
            handle = await asyncio.shield(opening)
        except asyncio.CancelledError:  # the thread cannot be cancelled, and may take the lock
            with contextlib.suppress(OSError, ValueError):
                await asyncio.to_thread((await opening).close)
            raise
        device = AsyncDevice(handle)
        try:
            yield device
        finally:
            await device._close()

    def clone(self, name: str) -> Volume:
        """Creates a volume with the same contents, without copying data."""
        self._call("sp_volume_clone", name)
        return Volume(self.cluster, name)

    def detach(self, client: int | None = None, *, force: bool = False) -> None:
        """Detaches it from one client or all. `force` fences those that have it open."""
        self._call("sp_volume_detach", client or 0, force)

    def _call(self, function: str, *arguments: Any) -> None:
        self.cluster._handle.call(function, self.name, *arguments)

    def _open(self, mode: Mode, exclusive: bool, flags: int) -> Handle:
        if mode not in _MODES:
            raise ValueError(f"the mode must be 'rb' or 'r+b', not {mode!r}")
        flags |= _MODES[mode] | (_native.EXCLUSIVE if exclusive else 0)
        return self.cluster._handle.open_volume(self.name, flags, self.cluster._timeout_ms)


class Snapshot(_Image):
    """The contents of a volume at one moment; read-only."""

    def changes(self, since: Snapshot | str | None = None) -> list[Extent]:
        """The extents that may differ from the ancestor `since`; without it, all that hold data."""
        return self.cluster._handle.collect(
            _native.ExtentVisitor, Extent, "sp_snapshot_changes", self.name,
            since.name if isinstance(since, Snapshot) else since)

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
        return Snapshot(self.cluster, name)

    def delete(self) -> None:
        self._call("sp_volume_delete")


Image = TypeVar("Image", bound=_Image)


class _Collection(Generic[Image]):
    _kind: type[Image]

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def info(self) -> list[Info]:
        """The properties of all of them, without a request for each."""
        if self._kind is Snapshot:
            return _infos(self._cluster, "sp_snapshot_list", None)
        return _infos(self._cluster, "sp_volume_list")

    def __iter__(self) -> Iterator[Image]:
        return (self._kind(self._cluster, one.name or f"~{one.global_id}") for one in self.info())

    def __getitem__(self, name: str) -> Image:
        image = self._kind(self._cluster, name)
        if image.info().is_snapshot != (self._kind is Snapshot):
            raise NotFoundError(errno.ENOENT, f"{name} is not a {self._kind.__name__.lower()}")
        return image

    def __contains__(self, name: str) -> bool:
        try:
            self[name]
        except NotFoundError:
            return False
        return True


class Snapshots(_Collection[Snapshot]):
    """A cluster's snapshots: iterate over them, or look one up by name."""

    _kind = Snapshot


class Volumes(_Collection[Volume]):
    """A cluster's volumes: iterate over them, or look one up by name."""

    _kind = Volume

    def create(self, name: str, size: int | str = 0, *, template: str) -> Volume:
        """`size` is in bytes or binary units ("10G"); by default the template's."""
        self._cluster._handle.call("sp_volume_create", name, _bytes(size), template)
        return Volume(self._cluster, name)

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
