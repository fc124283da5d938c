"""A user of the package storpool.block of 8d6c3c7. The cluster has the template "t".

Usage: python_api.py METADATA CLUSTER_FILE
"""
import asyncio
import errno
import io
import sys
import unittest

from storpool import block

MIB = 1 << 20
check = unittest.TestCase()


def use_file(volume: block.Volume) -> None:
    with volume.open("r+b", exclusive=True) as disk:
        check.assertIsInstance(disk, block.File)
        check.assertEqual((disk.size, disk.write(b"a" * 8192)), (8 * MIB, 8192))
        disk.trim(offset=4096, size=4096)
        check.assertEqual(disk.extents(), [block.Extent(offset=0, size=4096)])
        disk.seek(4095)
        check.assertEqual((disk.read(2), disk.tell()), (b"a\0", 4097))
        disk.seek(0, io.SEEK_END)
        check.assertRaises(block.NoSpaceError, disk.write, b"a")


async def use_async_device(volume: block.Volume) -> None:
    async with volume.open_async("r+b", exclusive=True) as device:
        check.assertIsInstance(device, block.AsyncDevice)
        await device.write(offset=MIB, data=b"b" * 4096)
        await device.trim(offset=MIB, size=512)
        check.assertEqual(await device.read(offset=MIB, size=1024), bytes(512) + b"b" * 512)
        with check.assertRaises(block.InvalidArgumentError):
            await device.read(device.size, 512)


def use_snapshots(cluster: block.Cluster, volume: block.Volume) -> None:
    monday: block.Snapshot = volume.snapshot("py-monday")
    asyncio.run(use_async_device(volume))
    check.assertEqual(volume.snapshot("py-tuesday").changes(since=monday), [(MIB, 4096)])
    clone = cluster.snapshots["py-monday"].clone("py-clone")
    clone.resize(4 * MIB, allow_shrink=True)
    info: block.Info = clone.info()
    check.assertEqual(
        (info.name, info.template, info.parent, info.size, info.replication, info.is_snapshot),
        ("py-clone", "t", "py-monday", 4 * MIB, 3, False))
    check.assertTrue(info.global_id and info.created)
    check.assertIn(info, cluster.volumes.info())
    with clone.open() as disk:
        check.assertEqual(disk.read(2), b"aa")
        clone.detach(client=None, force=True)
        check.assertRaises(block.FencedError, disk.read, 512)
    clone.delete()
    monday.delete()
    check.assertNotIn("py-clone", cluster.volumes)
    check.assertNotIn(monday, list(cluster.snapshots))


def use_errors(cluster: block.Cluster) -> None:
    with check.assertRaises(block.NotFoundError) as caught:
        cluster.volumes["nobody"]
    check.assertEqual(caught.exception.errno, errno.ENOENT)
    check.assertRaises(block.AlreadyExistsError, cluster.volumes.create, "py", MIB, template="t")
    for error, base in ((block.Error, OSError), (block.BusyError, block.Error),
                        (block.NotFoundError, FileNotFoundError),
                        (block.AlreadyExistsError, FileExistsError),
                        (block.InvalidArgumentError, ValueError),
                        (block.AccessDeniedError, PermissionError),
                        (block.TimedOutError, TimeoutError)):
        check.assertTrue(issubclass(error, base), error)


def main(metadata: str, cluster_file: str) -> None:
    with block.connect(metadata=metadata, cluster=cluster_file, timeout=120) as cluster:
        check.assertIsInstance(cluster.volumes, block.Volumes)
        check.assertIsInstance(cluster.snapshots, block.Snapshots)
        volume = cluster.volumes.create("py", size="8M", template="t")
        check.assertEqual(cluster.volumes.ensure("py", size="8M", template="t"), volume)
        answer = cluster.call("VolumeList", filter={"name_prefix": "py"})
        check.assertEqual([one["volume"]["name"] for one in answer["volumes"]], ["py"])
        use_file(volume)
        use_snapshots(cluster, volume)
        use_errors(cluster)


if __name__ == "__main__":
    main(*sys.argv[1:])
