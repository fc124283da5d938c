"""Import and export of disk images, checked by qemu-img through an ordinary client."""
import gzip
import os
import pty
import resource
import signal
import subprocess
import tempfile
import unittest

from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tools.cluster import CommandFailed


def qemu_img(*words):
    return subprocess.check_output(["qemu-img", *words], text=True)


class ImagesTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(
            RunningCluster(size_mib=64, disk_size="512M", nodes=1, replication=1))
        cls.cluster.ctl("mgmtConfig", "trashRetention", "1h")
        cls.cluster.ctl("template", "slow", "create", "replication", "1", "bw", "4")

    def setUp(self):
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(tempfile.mkdtemp(dir=self.cluster.folder))
        with open("in.img", "wb") as image:  # 2 MiB of data, and more written zeros
            image.write(os.urandom(MIB) + bytes(4 * MIB))
            image.seek(32 * MIB - 4096)
            image.write(os.urandom(MIB))
            image.truncate(48 * MIB)

    def ctl(self, line, **more):
        return self.cluster.ctl(*line.split(), **more)

    def start(self, line, **more):
        process = subprocess.Popen([self.cluster.programs["storpoolctl"], *line.split(),
                                    f"--metadata={self.cluster.metadata_address}"], **more)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def names(self, kind):
        return [one["name"] for one in self.cluster.ctl_json(kind, "list")
                if not one.get("deleted")]

    def refuses(self, line, reason, **more):
        def everything():
            return [self.names(kind) for kind in ("volume", "snapshot", "trash")], os.listdir()
        before = everything()
        with self.assertRaisesRegex(CommandFailed, reason):
            self.ctl(line, **more)
        self.assertEqual(everything(), before)

    def assert_holds(self, volume, image="in.img"):
        self.ctl(f"attach volume {volume} client {self.cluster.client_id} mode ro")
        qemu_img("compare", "-f", "raw", "-F", "raw", image, self.cluster.nbd_uri(volume))

    def test_each_format_stays_equal_and_sparse(self):
        for form in ("raw", "qcow2", "vmdk", "vhdx"):
            with self.subTest(form):
                qemu_img("convert", "-O", form, "in.img", f"./a:{form}")
                self.assertIn(f"a {form} image of 48 MiB",
                              self.ctl(f"volume {form} import a:{form} template t"))
                [space] = [one for one in self.cluster.ctl_json("volume", "usedSpace")
                           if one["name"] == form]
                self.assertEqual((space["storedSize"], space["tags"]), (2 * MIB, {}))
                self.assert_holds(form)
                self.ctl(f"volume {form} export out.{form}")
                qemu_img("compare", "-F", form, "in.img", f"out.{form}")
                self.assertLess(os.stat(f"out.{form}").st_blocks * 512, 6 * MIB)
                self.assertEqual([name for name in self.names("snapshot") if "@" in name], [])

    def test_a_huge_thin_raw_image_of_an_odd_size_without_qemu(self):
        with open("thin.raw", "wb") as image:
            image.write(b"QFI\xfb")
            image.seek(1 << 40)
            image.write(b"end")
        self.ctl("volume thin import thin.raw template t", settings={"PATH": ""})
        self.ctl("volume thin freeze")
        self.ctl("snapshot thin export out.img", settings={"PATH": ""})
        qemu_img("compare", "-f", "raw", "-F", "raw", "thin.raw", "out.img")
        self.assertEqual(os.path.getsize("out.img"), (1 << 40) + 512)

    def test_an_existing_volume_and_a_clone(self):
        self.ctl("volume old create size 1M template t")
        self.refuses("volume old import in.img", f"volume old update size {48 * MIB}")
        self.ctl(f"volume old update size {48 * MIB}")
        self.refuses("volume old import in.img template t", "leave out 'template'")
        self.ctl("volume old import in.img")
        with open("small.img", "wb") as image:
            image.write(bytes(8192) + b"x" * 512)
        self.refuses("volume old import small.img", "add 'overwrite'")
        self.ctl("volume old snapshot base")
        self.refuses("volume base import in.img template t", "snapshot base exists")
        self.ctl("volume clone create parent base")
        self.ctl("volume clone export clone.img")
        qemu_img("compare", "in.img", "clone.img")
        self.ctl("volume clone import small.img overwrite")
        self.assert_holds("clone", "small.img")
        self.assert_holds("old")

    def test_a_volume_with_a_writer(self):
        qemu_img("convert", "-n", "in.img", self.cluster.nbd_uri(VOLUME))
        self.refuses(f"volume {VOLUME} import in.img overwrite", f"client {self.cluster.client_id}")
        self.ctl(f"volume {VOLUME} export out format qcow2")
        qemu_img("compare", "-F", "qcow2", "in.img", "out")

    def test_images_that_name_other_files(self):
        qemu_img("create", "-f", "qcow2", "-b", "in.img", "-F", "raw", "overlay")
        qemu_img("convert", "-O", "qcow2", "-o", "data_file=data", "in.img", "split")
        qemu_img("convert", "-O", "vmdk", "-o", "subformat=monolithicFlat", "in.img", "flat")
        for name in ("overlay", "split", "flat"):
            self.refuses(f"volume {name} import {name} template t", "add 'externalFiles'")
            self.ctl(f"volume {name} import {name} template t externalFiles")
            self.assert_holds(name)

    def test_bad_input_changes_nothing(self):
        for name, content in (("empty", b""), ("a.gz", gzip.compress(b"a")), ("a.qcow2", b"<p>")):
            with open(name, "wb") as file:
                file.write(content)
        for name, reason in (("missing", "No such file"), (".", "regular file"), ("empty", "empty"),
                             ("a.gz", "decompress"), ("a.qcow2", "not in qcow2 format")):
            self.refuses(f"volume new import {name} template t", reason)
        for form in ("qcow2", "vmdk"):
            with open("full.img", "wb") as file:
                file.write(b"x" * (4 * MIB))
            qemu_img("convert", "-O", form, "full.img", f"cut.{form}")
            os.truncate(f"cut.{form}", 2 * MIB)
            self.refuses(f"volume new import cut.{form} template t", "incomplete or damaged")
        self.refuses("volume new import in.img template missing", "template list")
        self.refuses("volume missing export out", "volume list")
        self.refuses(f"volume {VOLUME} export in.img", "in.img exists")
        self.refuses(f"volume {VOLUME} export missing/out", "cannot create missing/out")
        self.refuses(f"volume {VOLUME} export out.vhdx", "qemu-utils", settings={"PATH": ""})
        limited = self.start(f"volume {VOLUME} export out", preexec_fn=lambda: resource.setrlimit(
            resource.RLIMIT_FSIZE, (MIB, MIB)))
        self.assertEqual(limited.wait(120), 2)
        self.assertEqual([name for name in os.listdir() if name.startswith("out")], [])

    def test_progress_an_interrupt_and_a_kill(self):
        with open("long.img", "wb") as image:
            image.write(b"x" * (64 * MIB))
        for number in (signal.SIGTERM, signal.SIGKILL):
            leader, follower = pty.openpty()
            process = self.start("volume long import long.img template slow", stderr=follower)
            os.close(follower)
            shown = b""
            while b" left" not in shown.partition(b"importing: ")[2]:
                shown += os.read(leader, 4096)
            process.send_signal(number)
            self.assertNotEqual(process.wait(120), 0)
            os.close(leader)
            self.assertEqual([name for name in self.names("volume") if "long" in name],
                             ["long.importing"] if number == signal.SIGKILL else [])
        self.cluster.wait("the import can be repeated", poll_s=2,
                          condition=lambda: self.ctl("volume long import in.img template t"))
        self.assert_holds("long")
        self.assertNotIn("long.importing", self.names("volume") + self.names("trash"))


if __name__ == "__main__":
    unittest.main()
