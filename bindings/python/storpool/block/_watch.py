"""A cluster's events."""
import dataclasses
import select
from collections.abc import Iterator
from typing import Any

from . import _native
from ._handle import Handle
from ._reports import Finding, Remedy

_TYPES = ("", "finding-appeared", "finding-ended", "volume-resized", "volume-fenced",
          "events-lost")
_SEVERITIES = ("", "NOTE", "WARNING", "DEGRADED", "CRITICAL")


@dataclasses.dataclass(frozen=True)
class Event:
    type: str  # finding-appeared, finding-ended, volume-resized, volume-fenced or events-lost
    text: str
    finding: Finding | None
    volume: str
    global_id: str
    size: int  # after a resize


def _text(raw: bytes) -> str:
    return raw.decode(errors="replace")


def _finding(raw: Any) -> Finding:
    remedies = [Remedy(_text(one.text), _text(one.commands).splitlines(), _text(one.machine))
                for one in raw.remedies[:raw.remedy_count]]
    return Finding(_text(raw.kind), _text(raw.subject), _text(raw.host), _SEVERITIES[raw.severity],
                   _text(raw.text), _text(raw.cause), _text(raw.ends), remedies, raw.since)


def _event(pointer: Any) -> Event:
    raw = pointer.contents
    return Event(_TYPES[raw.type], _text(raw.text),
                 _finding(raw.finding.contents) if raw.finding else None, _text(raw.volume),
                 _text(raw.global_id), raw.size)


class Watch:
    """Events within about two seconds, beginning with the findings that exist.

    Iterate over it, or wait for fileno() in an event loop and call poll().
    """

    def __init__(self, cluster: object, handle: Handle) -> None:
        self._cluster = cluster  # keeps the connection open
        self._handle = handle
        handle.close_with(self)

    def fileno(self) -> int:
        return self._handle.call("sp_watch_fd")

    def poll(self, timeout: float = 0) -> list[Event]:
        """The waiting events. If there are none, first waits up to `timeout` seconds."""
        waiter = select.poll()
        waiter.register(self, select.POLLIN)
        waiter.poll(timeout * 1000)
        return self._handle.collect(_native.EventVisitor, _event, "sp_watch_poll", 0)

    def __iter__(self) -> Iterator[Event]:
        while not self._handle.closed:
            yield from self.poll(1)

    def close(self) -> None:
        self._handle.close()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()
