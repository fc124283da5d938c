"""What a cluster reports about itself, as plain values. Sizes are in bytes, times in seconds."""
# at() returns a dataclasses.field, which is no shared default.
# ruff: noqa: RUF009
import dataclasses
import typing
from typing import Any


def at(path: str) -> Any:
    """A field with another name than in the gRPC API; dots lead into nested messages."""
    return dataclasses.field(metadata={"path": path})


def read[T](kind: type[T], message: dict[str, Any]) -> T:
    """Makes a report from a message in protobuf's JSON mapping."""
    types = typing.get_type_hints(kind)
    values = {}
    for field in dataclasses.fields(typing.cast(Any, kind)):
        value: Any = message
        for key in field.metadata.get("path", field.name).split("."):
            value = None if value is None else value.get(key)
        values[field.name] = _convert(types[field.name], value)
    return kind(**values)


def _convert(kind: Any, value: Any) -> Any:
    inner, *_ = typing.get_args(kind) or (None,)
    if typing.get_origin(kind) is list:
        return [_convert(inner, one) for one in value or []]
    if inner is not None:  # optional
        return None if value is None else _convert(inner, value)
    if dataclasses.is_dataclass(kind):
        return read(typing.cast(Any, kind), value or {})
    return kind() if value is None else kind(value)


@dataclasses.dataclass(frozen=True)
class Remedy:
    text: str
    commands: list[str]
    machine: str  # where to run them; "": anywhere


@dataclasses.dataclass(frozen=True)
class Finding:
    kind: str  # "disk-failed"
    subject: str  # "disk 2"
    host: str
    severity: str  # "NOTE", "WARNING", "DEGRADED" or "CRITICAL"
    text: str
    cause: str
    ends: str
    remedies: list[Remedy]
    since: int = at("sinceSeconds")


@dataclasses.dataclass(frozen=True)
class Health:
    healthy: bool
    summary: str
    findings: list[Finding]  # the worst first
    # "any one host, or either site"
    survives: str = dataclasses.field(default="", metadata={"path": "survival.text"})


@dataclasses.dataclass(frozen=True)
class Affected:
    name: str  # of a volume or snapshot
    effect: str  # at worst: "WRITES_WAIT", "STOPS" or "LOSES_DATA"
    uncertain: bool  # a resync or an election may spare it
    already: bool  # it is so without the loss, too


@dataclasses.dataclass(frozen=True)
class LossOutcome:
    survives: bool  # no volume or snapshot is affected
    summary: str
    volumes: list[Affected]
    metadata_continues: bool = at("metadataContinues")
    cut_off_hosts: list[str] = at("cutOffHosts")  # whose guests may wait


@dataclasses.dataclass(frozen=True)
class Space:
    capacity: int
    used: int
    available: int
    provisioned: int  # what the volumes would use if they were full


@dataclasses.dataclass(frozen=True)
class Load:
    """Per second, over the last few."""

    reads: int = at("readsPerSecond")
    writes: int = at("writesPerSecond")
    read_bytes: int = at("readBytesPerSecond")
    written_bytes: int = at("writtenBytesPerSecond")
    read_latency_us: int = at("readUs")
    write_latency_us: int = at("writeUs")


@dataclasses.dataclass(frozen=True)
class Smart:
    failing: bool = at("isFailing")
    wear_percent: int | None = at("wearPercent")
    temperature: int | None = at("temperatureCelsius")
    media_errors: int | None = at("mediaErrors")
    power_on_hours: int | None = at("powerOnHours")


OptionalSmart = typing.Optional[Smart]  # noqa: UP045


@dataclasses.dataclass(frozen=True)
class Disk:
    host: str
    locked: bool
    chains: int  # that have a copy on it; 0 once it is drained
    reads: int  # counters since its node started, like the next three
    writes: int
    read_bytes: int = at("readBytes")
    written_bytes: int = at("writtenBytes")
    id: int = at("disk.id")
    state: str = at("disk.state")  # "UP", "DOWN" or "EJECTED"
    reason: str = at("disk.stateReason")
    path: str = at("device.path")
    journal: str = at("device.journal")
    drain: str = at("disk.softEject")  # "SOFT_EJECT_OFF", "SOFT_EJECT_ON" or "SOFT_EJECT_PAUSED"
    model: str = at("device.model")
    serial: str = at("device.serial")
    encrypted: bool = at("device.encrypted")
    capacity: int = at("usableBytes")
    used: int = at("storedBytes")
    available: int = at("freeBytes")
    load: Load = at("rates")
    smart: OptionalSmart = at("health")


@dataclasses.dataclass(frozen=True)
class Work:
    kind: str  # "rebuild", "resync", "relocation", "scrub" or "cleaning"
    done: int = at("doneBytes")
    left: int = at("leftBytes")
    seconds_left: int | None = at("leftSeconds")


@dataclasses.dataclass(frozen=True)
class TrashedVolume:
    name: str = at("volume.name")
    global_id: str = at("volume.globalId")
    size: int = at("volume.sizeBytes")
    seconds_left: int = at("leftSeconds")


@dataclasses.dataclass(frozen=True)
class Backup:
    id: str
    location: str
    volume: str  # its name at the time
    schedule: str
    damaged: bool
    created: int = at("createdSeconds")
    size: int = at("sizeBytes")


@dataclasses.dataclass(frozen=True)
class Schedule:
    name: str
    location: str  # "": it takes local snapshots
    templates: list[str]
    interval: int = at("intervalSeconds")


@dataclasses.dataclass(frozen=True)
class Progress:
    state: str  # "QUEUED", "RUNNING", "DONE" or "FAILED"
    error: str  # of the last attempt
    done: int = at("offsetBytes")  # of the volume that is in progress
    size: int = at("sizeBytes")
