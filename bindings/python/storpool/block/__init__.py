"""Create, manage, read and write the volumes of a libstorpool cluster.

    with block.connect() as cluster:
        volume = cluster.volumes.ensure("db", size="10G", template="three")
        with volume.open("r+b", exclusive=True) as disk:
            disk.write(b"hello")
"""
from ._async_device import AsyncDevice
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
from ._volumes import Info, Snapshot, Snapshots, Volume, Volumes

__all__ = [
    "AccessDeniedError", "AlreadyExistsError", "AsyncDevice", "BusyError", "Cluster", "Error",
    "Extent", "FencedError", "File", "Info", "InvalidArgumentError", "NoSpaceError",
    "NotFoundError", "Snapshot", "Snapshots", "TimedOutError", "Volume", "Volumes", "connect",
]
