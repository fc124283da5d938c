"""Backups, their schedules and their jobs. storpool_bridge or an appliance does the work."""
import ctypes
import dataclasses
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from . import _native
from ._reports import Backup, Progress, Schedule, read
from ._volumes import Volume

if TYPE_CHECKING:
    from ._cluster import Cluster


@dataclasses.dataclass(frozen=True)
class Job:
    """It goes on without this object."""

    cluster: Cluster = dataclasses.field(repr=False)
    id: int

    def progress(self) -> Progress:
        return read(Progress, self.cluster.call("BackupJobInfo", id=self.id)["job"])

    def wait(self, timeout: float | None = None) -> None:
        """Raises the job's error, or TimedOutError."""
        self.cluster._handle.manage("sp_job_wait", self.id, _native.milliseconds(timeout))

    def cancel(self) -> None:
        self.cluster._handle.manage("sp_job_cancel", self.id)


class Backups:
    """The finished backups at all locations: iterate over them, each volume's oldest first."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def __iter__(self) -> Iterator[Backup]:
        return (read(Backup, one) for one in self._cluster.call("BackupList")["backups"]
                if not one["unfinished"] and not one["series"].endswith("/metadata"))

    def create(self, location: str, *volumes: Volume) -> Job:
        """Backs the volumes up as they are at one instant."""
        return self._start("sp_backup_create", location,
                           _native.strings(one._reference for one in volumes), len(volumes))

    def restore(self, backup: Backup, name: str, *, template: str | None = None) -> Job:
        """The volume appears when it is complete."""
        return self._start("sp_backup_restore", backup.location, backup.id, name, template)

    def delete(self, backup: Backup) -> Job:
        return self._start("sp_backup_delete", backup.location, backup.id)

    def schedules(self) -> list[Schedule]:
        return [read(Schedule, one) for one in self._cluster.call("BackupStatus")["schedules"]]

    def put_schedule(self, name: str, *, interval: int, location: str = "",
                     template: str | None = None, **keep: int) -> None:
        """For the volumes of `template`, and those with the tag vc-policy=NAME.

        `keep` takes last, hourly, daily, weekly and monthly.
        """
        self._cluster.call("BackupScheduleChange", schedule={
            "name": name, "intervalSeconds": interval, "location": location,
            "templates": [template] if template else [], "retention": keep})

    def delete_schedule(self, name: str) -> None:
        self._cluster.call("BackupScheduleChange", schedule={"name": name}, remove=True)

    def _start(self, function: str, *arguments: Any) -> Job:
        job = ctypes.c_uint64()
        self._cluster._handle.manage(function, *arguments, ctypes.byref(job))
        return Job(self._cluster, job.value)
