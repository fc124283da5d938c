"""storpool.block, installed from a wheel beside StorPool's own package, against real daemons."""
import asyncio
import errno
import importlib
import io
import os
import random
import subprocess
import sys
import tarfile
import tempfile
import unittest

from tests.docs import manual
from tests.integration.fixture import MIB, RunningCluster

WHEELS = os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels")


def install(directory):
    wheel = subprocess.check_output(
        ["bindings/python/wheel.sh", directory, "1", f"linux_{os.uname().machine}",
         "bindings/c/libstorpool.so.0"], text=True).strip()
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--no-index", "--no-compile",
                    f"--find-links={WHEELS}", f"--target={directory}", wheel, "storpool"],
                   check=True)
    # The sources are beside this file, and must not be found instead.
    sys.path = [directory, *(path for path in sys.path if not path.endswith("bindings/python"))]
    return importlib.import_module("storpool.block")


class BlockTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.site = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.block = install(cls.site)
        cls.daemons = cls.enterClassContext(RunningCluster(size_mib=32))
        cls.cluster = cls.enterClassContext(cls.connect())

    @classmethod
    def connect(cls):
        return cls.block.connect(metadata=cls.daemons.metadata_address,
                                 cluster=cls.daemons.cluster_file)

    def setUp(self):
        self.name = self.id().rsplit(".", 1)[1]
        self.volume = self.cluster.volumes.create(self.name, "64M", template="t")

    def python(self, program):
        return subprocess.check_output([sys.executable, "-c", program], text=True, timeout=120,
                                       stderr=subprocess.STDOUT, cwd=self.site, env={
            "STORPOOL_METADATA": self.daemons.metadata_address,
            "STORPOOL_CLUSTER": self.daemons.cluster_file})

    def test_readme_example_beside_storpools_package(self):
        self.daemons.ctl("template", "three", "create", "replication", "3")
        example, = manual.blocks("bindings/python/README.md", "Example")
        output = self.python("import storpool.spapi\n" + example)
        self.assertEqual(output.splitlines()[-1], "hello world")

    def test_unaligned_io_matches_a_memory_file(self):
        chance, model = random.Random(1), io.BytesIO(bytes(16384))
        with self.volume.open("r+b") as disk:
            for _ in range(200):
                offset, size = (chance.randrange(1, 8) * 512 + chance.choice((-512, -1, 0, 1, 77))
                                for _ in range(2))
                self.assertEqual(disk.seek(offset), model.seek(offset))
                if chance.random() < 0.5:
                    data = bytearray(chance.randbytes(size))
                    self.assertEqual(disk.write(data), model.write(data))
                else:
                    self.assertEqual(disk.read(size), model.read(size))
                self.assertEqual(disk.tell(), model.tell())

    def test_the_host_that_direct_reads_prefer_comes_from_the_settings(self):
        config = os.path.join(self.site, "storpool.conf")
        with open(config, "w", encoding="ascii") as file:
            file.write("STORPOOL_HOST=elsewhere\n")
        cluster = self.enterContext(self.block.connect(
            config, metadata=self.daemons.metadata_address, cluster=self.daemons.cluster_file))
        with cluster.volumes[self.name].open("r+b", exclusive=True, direct_reads=True) as disk:
            self.assertEqual(disk.read(512), bytes(512))
            self.assertIn("elsewhere", self.daemons.ctl("attach", "list"))

    def test_end_of_the_volume(self):
        with self.volume.open("r+b") as disk:
            disk.seek(-3, os.SEEK_END)
            self.assertRaises(self.block.NoSpaceError, disk.write, b"four")
            self.assertEqual(disk.read(), bytes(3))
            self.assertEqual(disk.read(1), b"")
            self.volume.resize("96 MiB")
            self.daemons.wait("the file has grown", lambda: disk.size == 96 * MIB)
            self.assertEqual(disk.write(b"four"), 4)

    def test_standard_library_accepts_the_file(self):
        with self.volume.open("r+b") as disk, tarfile.open(fileobj=disk, mode="w") as archive:
            archive.addfile(tarfile.TarInfo("member"))
        with io.BufferedReader(self.volume.open()) as disk, tarfile.open(fileobj=disk) as archive:
            self.assertEqual(archive.getnames(), ["member"])

    def test_snapshots_clones_and_extents(self):
        with self.volume.open("r+b") as disk:
            disk.write(b"a" * MIB)
            first = self.volume.snapshot("first")
            disk.seek(40 * MIB)
            disk.write(b"b" * MIB)
            second = self.volume.snapshot("second")
            self.assertEqual(disk.extents(), [(0, MIB), (40 * MIB, MIB)])
            disk.trim(0, 4096)
            disk.seek(4095)
            self.assertEqual(disk.read(2), b"\0a")
        self.assertEqual(second.changes(since=first), [(40 * MIB, MIB)])
        clone = first.clone("clone")
        with clone.open() as disk:
            self.assertEqual(disk.read(2), b"aa")
        info = clone.info()
        self.assertEqual((info.parent, info.size, info.replication), ("first", 64 * MIB, 3))
        self.assertIn(clone, list(self.cluster.volumes))
        self.assertIn(second, list(self.cluster.snapshots))
        self.assertNotIn("first", self.cluster.volumes)
        clone.delete()
        second.delete()
        self.assertNotIn("clone", self.cluster.volumes)
        self.assertNotIn(second, list(self.cluster.snapshots))

    def test_ensure_and_generic_call(self):
        self.assertEqual(self.cluster.volumes.ensure(self.name, "64M", template="t"), self.volume)
        with self.assertRaises(self.block.AlreadyExistsError):
            self.cluster.volumes.ensure(self.name, "1G", template="t")
        answer = self.cluster.call("VolumeList", filter={"name_prefix": self.name})
        self.assertEqual([one["volume"]["name"] for one in answer["volumes"]], [self.name])

    def test_errors(self):
        with self.assertRaisesRegex(self.block.NotFoundError, "absent") as caught:
            self.cluster.volumes["absent"]
        self.assertEqual(caught.exception.errno, errno.ENOENT)
        self.assertEqual(caught.exception.objects, [{"kind": "volume", "name": "absent"}])
        create = self.cluster.volumes.create
        self.assertRaises(FileExistsError, create, self.name, "1G", template="t")
        for name, size in (("a\0b", MIB), ("a", -MIB), ("a", (1 << 64) + MIB), ("a", "1 ton")):
            self.assertRaises(ValueError, create, name, size, template="t")
        self.assertRaises(ValueError, self.volume.open, "w")
        self.assertRaisesRegex(ValueError, "colour", self.block.connect, colour="red")
        with self.volume.open() as disk:
            self.assertRaises(io.UnsupportedOperation, disk.write, b"a")
        self.assertRaisesRegex(ValueError, "closed", disk.read, 1)

    def test_write_lock_ends_by_a_forced_detach(self):
        with self.connect() as other:
            holder = other.volumes[self.name].open("r+b", exclusive=True)
            self.assertRaises(self.block.BusyError, self.volume.open, "r+b")
            self.volume.detach(force=True)
            self.assertRaises(self.block.FencedError, holder.write, bytes(512))
        self.assertTrue(holder.closed)

    def test_exit_closes_what_is_open(self):
        self.assertEqual(self.python(
            "from storpool import block\n"
            f"disk = block.connect().volumes['{self.name}'].open('r+b', exclusive=True)\n"
            "disk.write(b'kept')"), "")
        with self.volume.open("r+b", exclusive=True) as disk:
            self.assertEqual(disk.read(4), b"kept")

    def test_an_object_follows_a_rename_and_errors_use_its_name(self):
        renamed = self.volume.rename("moved")
        other = self.cluster.volumes.create(self.name, "32M", template="t")
        self.volume.set_tag("a", "b")
        self.volume.set_limits(iops=1000)
        self.assertEqual((renamed.tags(), renamed.limits()), ({"a": "b"}, (1000, 0)))
        self.assertEqual((other.tags(), other.limits()), ({}, (0, 0)))
        renamed.delete()
        with self.assertRaisesRegex(self.block.NotFoundError, "^[^~]*moved[^~]*$"):
            renamed.resize("1G")

    def test_group_snapshots_revert_move_and_trash(self):
        other = self.cluster.volumes.create("partner", "32M", template="t")
        first, _ = self.cluster.snapshots.create({"g1": self.volume, "g2": other})
        with self.volume.open("r+b") as disk:
            disk.write(b"x" * 4096)
        self.assertEqual(self.volume.used(), 4096)
        self.volume.revert(first)
        with self.volume.open() as disk:
            self.assertEqual(disk.read(1), b"\0")
        self.daemons.ctl("template", "two", "create", "replication", "2")
        self.volume.move("two")
        self.assertEqual(self.volume.info().template, "two")
        trash = self.cluster.trash
        trash.set_retention(3600)
        self.addCleanup(trash.set_retention, 0)
        other.delete()
        self.assertEqual(trash.undelete(*trash, "back").info().name, "back")
        other.delete()
        trash.purge(*trash)
        self.assertEqual(list(trash), [])

    def test_health_disks_and_events(self):
        self.assertEqual({(one.state, one.smart) for one in self.cluster.disks()}, {("UP", None)})
        self.assertGreater(self.cluster.space().capacity, 2 * self.cluster.space("t").capacity)
        with self.assertRaisesRegex(self.block.BusyError, "drain it first"):
            self.cluster.forget_disk(101)
        with self.cluster.watch() as watch:
            self.volume.resize("96M")
            self.assertEqual(next(one.size for one in watch if one.volume == self.name), 96 * MIB)
            self.daemons.ctl("disk", "101", "eject")
            found = next(one.finding for one in watch
                         if one.finding and one.finding.kind == "disk-ejected")
            self.assertIn(found.remedies, [one.remedies for one in self.cluster.health().findings])
            self.daemons.ctl(*found.remedies[0].commands[0].split()[1:])
            next(one for one in watch
                 if one.type == "finding-ended" and one.finding.kind == "disk-ejected")

    def test_a_tenant_is_refused_the_figures_of_the_cluster(self):
        self.daemons.ctl("project", "acme", "create", "quota", "1G", "template", "t")
        token = self.daemons.ctl("token", "acme", "create", "role", "read", "project", "acme")
        authority = os.path.join(self.site, "authority.pem")
        with open(authority, "w", encoding="ascii") as file:
            file.write(self.daemons.ctl(f"--cluster={self.daemons.cluster_file}",
                                        "access", "authority"))
        with self.block.connect(metadata=self.daemons.metadata_address, authority=authority,
                                token=token.strip()) as tenant:
            for call in (tenant.space, tenant.load):
                self.assertRaisesRegex(self.block.AccessDeniedError, "project acme", call)
            self.assertGreater(tenant.space("t").available, 0)

    def test_a_dry_run_and_its_bound_change(self):
        change = {"@type": "type.googleapis.com/storpool.VolumeDeleteRequest", "name": self.name}
        preview = self.cluster.call("DryRun", change=change)
        self.assertEqual([one["name"] for one in preview["effects"]], [self.name])
        self.cluster.call("BoundChange", change=change, digest=preview["digest"])
        self.assertRaises(self.block.NotFoundError, self.cluster.call, "DryRun", change=change)

    def test_what_if(self):
        self.assertTrue(self.cluster.what_if().survives)
        outcome = self.cluster.what_if(disks=[disk.id for disk in self.cluster.disks()])
        effects = {one.name: one.effect for one in outcome.volumes}
        self.assertEqual(effects[self.name], "LOSES_DATA")
        self.assertIn("disk", self.cluster.health().survives)

    def test_backups(self):
        locations = self.enterContext(tempfile.TemporaryDirectory())
        os.mkdir(locations + "/data")
        with open(locations + "/safe.conf", "w", encoding="ascii") as file:
            file.write(f"URL={locations}/data\n")
        bridge = self.enterContext(subprocess.Popen(
            ["daemons/bridge/storpool_bridge", f"--cluster={self.daemons.cluster_file}",
             f"--metadata={self.daemons.metadata_address}", f"--locations={locations}",
             f"--state_folder={locations}"]))
        self.addCleanup(bridge.terminate)
        self.cluster.call("BackupLocationChange", what="ADD", name="safe")
        backups = self.cluster.backups
        with self.volume.open("r+b") as disk:
            disk.write(b"kept")
        job = backups.create("safe", self.volume)
        job.wait()
        self.assertEqual(job.progress().state, "DONE")
        backups.restore(*backups, "restored").wait()
        with self.cluster.volumes["restored"].open() as disk:
            self.assertEqual(disk.read(4), b"kept")
        backups.put_schedule("nightly", interval=86400, location="safe", daily=7)
        self.assertEqual(backups.schedules(), [self.block.Schedule("nightly", "safe", [], 86400)])
        backups.delete_schedule("nightly")

    def test_a_thread_works_after_the_main_thread_has_returned(self):
        self.assertEqual(self.python(f"""if True:
            import asyncio, threading
            from storpool import block
            async def read(volume):
                async with volume.open_async() as device:
                    return len(await device.read(0, 512))
            def work():
                threading.main_thread().join()
                with block.connect() as cluster:
                    volume, = (one for one in cluster.volumes if one.name == "{self.name}")
                    print(asyncio.run(read(volume)))
            threading.Thread(target=work).start()"""), "512\n")

    def test_a_signal_handler_ends_a_wait(self):
        self.assertIn("interrupted", self.python("""if True:
            import signal, socket
            from storpool import block
            silent = socket.create_server(("127.0.0.1", 0))
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            signal.alarm(1)
            try:
                block.connect(metadata=f"127.0.0.1:{silent.getsockname()[1]}", timeout=None)
            except KeyboardInterrupt:
                print("interrupted")""").splitlines())

    def test_asyncio(self):
        blocks = {i * 4096: bytes([i]) * 4096 for i in range(1, 65)}

        async def use():
            async with self.volume.open_async("r+b") as device:
                await asyncio.gather(*(device.write(*item) for item in blocks.items()))
                self.assertEqual(await asyncio.gather(*(device.read(at, 4096) for at in blocks)),
                                 list(blocks.values()))
                await device.trim(4096, 512)
                self.assertEqual(await device.read(4096, 512), bytes(512))
                for offset in (1, device.size):
                    with self.assertRaises(self.block.InvalidArgumentError):
                        await device.read(offset, 512)
                cancelled = asyncio.create_task(device.read(0, 8 * MIB))
                unfinished = asyncio.create_task(device.read(8192, 4096))
                await asyncio.sleep(0)
                cancelled.cancel()
            self.assertEqual(await unfinished, blocks[8192])

        asyncio.run(use())


if __name__ == "__main__":
    unittest.main()
