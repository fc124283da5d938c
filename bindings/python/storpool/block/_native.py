"""The C API through ctypes, which releases the GIL during each call."""
import ctypes
import json
import operator
import warnings
from collections.abc import Iterable
from ctypes import POINTER, c_char_p, c_int, c_int64, c_size_t, c_uint32, c_uint64, c_void_p
from pathlib import Path
from typing import Any, NamedTuple

from ._errors import BY_RESULT, Error

SECTOR = 512
READ_ONLY, READ_WRITE, EXCLUSIVE, POLLED, DIRECT_READS = 0, 1, 0x100, 0x200, 0x400


class Extent(NamedTuple):
    """A range of a volume, in bytes."""

    offset: int
    size: int


class VolumeInfo(ctypes.Structure):
    _fields_ = (("name", c_char_p), ("global_id", c_char_p), ("template_name", c_char_p),
                ("parent", c_char_p), ("size", c_uint64), ("created", c_int64),
                ("replication", c_uint32), ("is_snapshot", c_int))


class RemedyInfo(ctypes.Structure):
    _fields_ = (("text", c_char_p), ("commands", c_char_p), ("machine", c_char_p))


class ErrorDetails(ctypes.Structure):
    _fields_ = (("reason", c_char_p), ("objects", c_void_p), ("object_count", c_size_t),
                ("remedies", c_void_p), ("remedy_count", c_size_t), ("json", c_char_p))


class FindingInfo(ctypes.Structure):
    _fields_ = (("kind", c_char_p), ("subject", c_char_p), ("host", c_char_p), ("severity", c_int),
                ("text", c_char_p), ("cause", c_char_p), ("ends", c_char_p), ("since", c_int64),
                ("remedies", POINTER(RemedyInfo)), ("remedy_count", c_size_t))


class EventInfo(ctypes.Structure):
    _fields_ = (("type", c_int), ("text", c_char_p), ("finding", POINTER(FindingInfo)),
                ("volume", c_char_p), ("global_id", c_char_p), ("size", c_uint64))


EventVisitor = ctypes.CFUNCTYPE(c_int, c_void_p, POINTER(EventInfo))
ErrorVisitor = ctypes.CFUNCTYPE(None, c_void_p, POINTER(ErrorDetails))
Done = ctypes.CFUNCTYPE(None, c_void_p, c_int, c_char_p)
ExtentVisitor = ctypes.CFUNCTYPE(c_int, c_void_p, c_uint64, c_uint64)
VolumeVisitor = ctypes.CFUNCTYPE(c_int, c_void_p, POINTER(VolumeInfo))

# Name: (result, arguments...).
_SIGNATURES: dict[str, tuple[Any, ...]] = {
    "sp_errno": (c_int, c_int),
    "sp_last_message": (c_char_p,),
    "sp_last_warning": (c_char_p,),
    "sp_last_error": (None, ErrorVisitor, c_void_p),
    "sp_cluster_new": (c_void_p,),
    "sp_cluster_set": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_cluster_configure": (c_int, c_void_p, c_char_p),
    "sp_cluster_connect": (c_int, c_void_p, c_int64),
    "sp_cluster_free": (None, c_void_p),
    "sp_call": (c_int, c_void_p, c_char_p, c_char_p, POINTER(c_void_p)),
    "sp_free": (None, c_void_p),
    "sp_volume_create": (c_int, c_void_p, c_char_p, c_uint64, c_char_p),
    "sp_volume_clone": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_volume_resize": (c_int, c_void_p, c_char_p, c_uint64, c_int),
    "sp_volume_delete": (c_int, c_void_p, c_char_p),
    "sp_volume_detach": (c_int, c_void_p, c_char_p, c_uint32, c_int),
    "sp_volume_stat": (c_int, c_void_p, c_char_p, VolumeVisitor, c_void_p),
    "sp_volume_list": (c_int, c_void_p, VolumeVisitor, c_void_p),
    "sp_snapshot_create": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_snapshot_delete": (c_int, c_void_p, c_char_p),
    "sp_snapshot_list": (c_int, c_void_p, c_char_p, VolumeVisitor, c_void_p),
    "sp_snapshot_changes": (c_int, c_void_p, c_char_p, c_char_p, ExtentVisitor, c_void_p),
    "sp_snapshot_create_group": (c_int, c_void_p, c_void_p, c_void_p, c_size_t),
    "sp_volume_rename": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_volume_revert": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_volume_move": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_volume_set_tag": (c_int, c_void_p, c_char_p, c_char_p, c_char_p),
    "sp_volume_set_limits": (c_int, c_void_p, c_char_p, c_uint64, c_uint64),
    "sp_volume_used": (c_int, c_void_p, c_char_p, c_void_p),
    "sp_trash_set_retention": (c_int, c_void_p, c_uint64),
    "sp_trash_undelete": (c_int, c_void_p, c_char_p, c_char_p),
    "sp_trash_purge": (c_int, c_void_p, c_char_p),
    "sp_space_stat": (c_int, c_void_p, c_char_p, c_void_p),
    "sp_disk_drain": (c_int, c_void_p, c_uint32, c_int),
    "sp_disk_forget": (c_int, c_void_p, c_uint32, c_int),
    "sp_backup_create": (c_int, c_void_p, c_char_p, c_void_p, c_size_t, c_void_p),
    "sp_backup_restore": (c_int, c_void_p, c_char_p, c_char_p, c_char_p, c_char_p, c_void_p),
    "sp_backup_delete": (c_int, c_void_p, c_char_p, c_char_p, c_void_p),
    "sp_job_wait": (c_int, c_void_p, c_uint64, c_int64),
    "sp_job_cancel": (c_int, c_void_p, c_uint64),
    "sp_watch_open": (c_int, c_void_p, c_void_p, c_void_p, POINTER(c_void_p)),
    "sp_watch_fd": (c_int, c_void_p),
    "sp_watch_poll": (c_int, c_void_p, c_int64, EventVisitor, c_void_p),
    "sp_watch_close": (None, c_void_p),
    "sp_volume_set_timeout": (c_int, c_void_p, c_int64),
    "sp_volume_open": (c_int, c_void_p, c_char_p, c_int, c_int64, POINTER(c_void_p)),
    "sp_volume_close": (c_int, c_void_p),
    "sp_volume_size": (c_uint64, c_void_p),
    "sp_volume_fd": (c_int, c_void_p),
    "sp_volume_poll": (c_int, c_void_p, c_int64),
    "sp_extents": (c_int, c_void_p, c_uint64, c_uint64, ExtentVisitor, c_void_p),
    "sp_read": (c_int, c_void_p, c_void_p, c_size_t, c_uint64),
    "sp_write": (c_int, c_void_p, c_void_p, c_size_t, c_uint64),
    "sp_trim": (c_int, c_void_p, c_uint64, c_uint64),
    "sp_aio_read": (c_int, c_void_p, c_void_p, c_size_t, c_uint64, Done, c_void_p),
    "sp_aio_write": (c_int, c_void_p, c_void_p, c_size_t, c_uint64, Done, c_void_p),
    "sp_aio_trim": (c_int, c_void_p, c_uint64, c_uint64, Done, c_void_p),
}


def _load() -> ctypes.CDLL:
    bundled = Path(__file__).with_name("libstorpool.so.0")
    loaded = ctypes.CDLL(str(bundled) if bundled.exists() else bundled.name)
    for name, (result, *arguments) in _SIGNATURES.items():
        function = getattr(loaded, name)
        function.restype, function.argtypes = result, arguments
    return loaded


_library = _load()


def _convert(kind: Any, value: Any) -> Any:
    """ctypes would silently cut a string at a null character and wrap an integer around."""
    if kind is c_char_p and value is not None:
        if not isinstance(value, str):
            raise TypeError(f"expected a string, not {value!r}")
        if "\0" in value:
            raise ValueError(f"{value!r} contains a null character")
        return value.encode(errors="surrogateescape")
    if kind in (c_uint32, c_uint64, c_size_t) and kind(operator.index(value)).value != value:
        raise ValueError(f"{value} is negative or too large")
    return value


def strings(values: Iterable[str]) -> ctypes.Array[c_char_p]:
    encoded = [_convert(c_char_p, value) for value in values]
    return (c_char_p * len(encoded))(*encoded)


def milliseconds(timeout: float | None) -> int:
    return -1 if timeout is None else max(0, round(timeout * 1000))


def error(result: int, message: bytes) -> Error:
    return BY_RESULT.get(result, Error)(_library.sp_errno(result), message.decode(errors="replace"))


def _last_error(result: int) -> Error:
    failure = error(result, _library.sp_last_message())
    _library.sp_last_error(
        ErrorVisitor(lambda _, details: vars(failure).update(json.loads(details[0].json))), None)
    return failure


def pass_warning_on() -> None:
    """Issues the warning of this thread's last admin command, for the line of the user's call."""
    if text := _library.sp_last_warning():
        warnings.warn(text.decode(errors="replace"), RuntimeWarning, stacklevel=3)


def call(name: str, *arguments: Any) -> int:
    """Calls a function of the library, and raises its error."""
    function = getattr(_library, name)
    result: int = function(*map(_convert, function.argtypes, arguments, strict=True)) or 0
    if result < 0:
        raise _last_error(result)
    return result
