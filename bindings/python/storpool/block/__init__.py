"""Create, manage, read and write the volumes of a libstorpool cluster.

    with block.connect() as cluster:
        volume = cluster.volumes.ensure("db", size="10G", template="three")
        with volume.open("r+b", exclusive=True) as disk:
            disk.write(b"hello")
"""
from ._async_device import AsyncDevice
from ._backups import Backups, Job
from ._cluster import Cluster, connect
from ._errors import (
    AccessDeniedError,
    AlreadyExistsError,
    BusyError,
    Error,
    FencedError,
    InvalidArgumentError,
    NoSpaceError,
    NotFoundError,
    TimedOutError,
)
from ._file import File
from ._native import Extent
from ._reports import (
    Affected,
    Backup,
    Disk,
    Finding,
    Health,
    Load,
    LossOutcome,
    Progress,
    Remedy,
    Schedule,
    Smart,
    Space,
    TrashedVolume,
    Work,
)
from ._volumes import Info, Snapshot, Snapshots, Trash, Volume, Volumes
from ._watch import Event, Watch

__all__ = [
    "AccessDeniedError", "Affected", "AlreadyExistsError", "AsyncDevice", "Backup", "Backups",
    "BusyError", "Cluster", "Disk", "Error", "Event", "Extent", "FencedError", "File", "Finding",
    "Health", "Info", "InvalidArgumentError", "Job", "Load", "LossOutcome", "NoSpaceError",
    "NotFoundError", "Progress", "Remedy", "Schedule", "Smart", "Snapshot", "Snapshots", "Space",
    "TimedOutError", "Trash", "TrashedVolume", "Volume", "Volumes", "Watch", "Work", "connect",
]
