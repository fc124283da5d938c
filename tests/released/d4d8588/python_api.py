"""A user of what the package storpool.block of d4d8588 has beyond that of 8d6c3c7. The cluster has
the template "t", the disk 101, and a bridge that knows the location "safe".

Usage: python_api.py METADATA CLUSTER_FILE
"""
import asyncio
import dataclasses
import sys
import unittest

from storpool import block

MIB = 1 << 20
FIELDS = {
    block.Backup: "id location volume schedule damaged created size",
    block.Disk: "host locked chains reads writes read_bytes written_bytes id state reason path "
                "journal drain model serial encrypted capacity used available load smart",
    block.Event: "type text finding volume global_id size",
    block.Finding: "kind subject host severity text cause ends remedies since",
    block.Health: "healthy summary findings",
    block.Load: "reads writes read_bytes written_bytes read_latency_us write_latency_us",
    block.Progress: "state error done size",
    block.Remedy: "text commands machine",
    block.Schedule: "name location templates interval",
    block.Smart: "failing wear_percent temperature media_errors power_on_hours",
    block.Space: "capacity used available provisioned",
    block.TrashedVolume: "name global_id size seconds_left",
    block.Work: "kind done left seconds_left",
}
check = unittest.TestCase()


def first_bytes(volume: block.Volume) -> bytes:
    with volume.open(io_timeout=120, direct_reads=True) as disk:
        return disk.read(4)


async def first_bytes_async(volume: block.Volume) -> bytes:
    async with volume.open_async(io_timeout=120, direct_reads=True) as device:
        return (await device.read(0, 512))[:4]


def use_volumes(cluster: block.Cluster, volume: block.Volume) -> None:
    log = cluster.volumes.create("log", "4M", template="t")
    first, _ = cluster.snapshots.create({"py1": volume, "log1": log})
    with volume.open("r+b") as disk:
        disk.write(b"lost")
    volume.revert(first)
    check.assertEqual(asyncio.run(first_bytes_async(volume)), b"kept")
    check.assertGreaterEqual(volume.used(), 4096)
    log.move("t")
    old = log.rename("old")
    log.set_tag("vm", "17")  # It follows the rename.
    log.set_limits(iops=1000, bandwidth="1M")
    check.assertEqual((old.name, old.global_id, old.tags(), old.limits()),
                      ("old", log.global_id, {"vm": "17"}, (1000, MIB)))
    trash: block.Trash = cluster.trash
    trash.set_retention(3600)
    old.delete()
    [trashed] = trash
    check.assertEqual((trashed.name, trashed.size), ("old", 4 * MIB))
    trash.undelete(trashed, "back").delete()
    trash.purge(trashed)
    check.assertEqual(list(trash), [])


def use_reports(cluster: block.Cluster, volume: block.Volume) -> None:
    for kind, names in FIELDS.items():
        check.assertLessEqual(set(names.split()), {one.name for one in dataclasses.fields(kind)})
    check.assertTrue(cluster.health().summary)
    check.assertGreater(cluster.space().capacity, 2 * cluster.space("t").capacity)
    check.assertIsInstance(cluster.load(), block.Load)
    check.assertIsInstance(cluster.work(), list)
    check.assertRaises(block.BusyError, cluster.forget_disk, 101, force=False)
    cluster.drain_disk(101)
    check.assertIn((101, "UP", "SOFT_EJECT_ON"),
                   [(disk.id, disk.state, disk.drain) for disk in cluster.disks()])
    cluster.drain_disk(101, drain=False)
    watch: block.Watch
    with cluster.watch() as watch:
        check.assertGreaterEqual(watch.fileno(), 0)
        check.assertIsInstance(watch.poll(timeout=0), list)
        volume.resize("16M")
        event = next(one for one in watch if one.type == "volume-resized")
        check.assertEqual((event.volume, event.size, event.finding), ("py", 16 * MIB, None))


def use_backups(cluster: block.Cluster, volume: block.Volume) -> None:
    cluster.call("BackupLocationChange", what="ADD", name="safe")
    backups: block.Backups = cluster.backups
    job = backups.create("safe", volume)
    job.wait(timeout=120)
    check.assertEqual(job.progress().state, "DONE")
    check.assertRaises(block.NotFoundError, block.Job(cluster, job.id + 1000).cancel)
    [backup] = backups
    check.assertEqual((backup.location, backup.volume, backup.size), ("safe", "py", 16 * MIB))
    backups.restore(backup, "restored", template="t").wait()
    check.assertEqual(first_bytes(cluster.volumes["restored"]), b"kept")
    check.assertIsInstance(backups.delete(backup), block.Job)
    backups.put_schedule("nightly", interval=86400, location="safe", template=None, last=1,
                         hourly=2, daily=3, weekly=4, monthly=5)
    check.assertEqual([(one.name, one.interval) for one in backups.schedules()],
                      [("nightly", 86400)])
    backups.delete_schedule("nightly")


def main(metadata: str, cluster_file: str) -> None:
    with block.connect(metadata=metadata, cluster=cluster_file, timeout=120, host="here",
                       poll="off", never_paused="true") as cluster:
        volume = cluster.volumes.create("py", size="8M", template="t")
        with volume.open("r+b") as disk:
            disk.write(b"kept")
        use_volumes(cluster, volume)
        use_reports(cluster, volume)
        use_backups(cluster, volume)


if __name__ == "__main__":
    main(*sys.argv[1:])
