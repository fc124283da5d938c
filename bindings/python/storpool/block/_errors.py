"""Exceptions for the results of the C API. Each is also the closest built-in exception."""
from collections.abc import Sequence
from typing import Any


class Error(OSError):
    """A failed call. `strerror` names the object, the cause and the remedy.

    Programs read the fields of ApiError (docs/reference/errors.md), in protobuf's JSON mapping.
    """

    reason: str = ""
    objects: Sequence[dict[str, str]] = ()
    remedies: Sequence[dict[str, Any]] = ()


class InvalidArgumentError(Error, ValueError):
    """A malformed name, size, range or setting."""


class NotFoundError(Error, FileNotFoundError):
    """No such volume, snapshot, template or placement group."""


class AccessDeniedError(Error, PermissionError):
    """The credentials are wrong, or the volume is read-only."""


class BusyError(Error):
    """The volume is locked, attached or being detached."""


class NoSpaceError(Error):
    """The cluster is full, or a write would pass the end of the volume."""


class FencedError(Error):
    """The volume was detached by force. Unfinished writes may or may not have been made."""


class TimedOutError(Error, TimeoutError):
    """Metadata did not answer in time. A change may or may not have been made."""


class AlreadyExistsError(Error, FileExistsError):
    """The name is taken."""


# By enum sp_error of storpool.h.
BY_RESULT: dict[int, type[Error]] = {
    -1: InvalidArgumentError, -2: NotFoundError, -3: AccessDeniedError, -4: BusyError,
    -5: NoSpaceError, -7: FencedError, -8: TimedOutError, -12: AlreadyExistsError,
}
