"""The engine, built and run as the README says, against real daemons."""
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.integration.fixture import MIB, RunningCluster

FIO_SOURCE = Path(os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels"), "fio")


def install_library(prefix):
    for folder in ("include", "lib/pkgconfig"):
        (prefix / folder).mkdir(parents=True)
    shutil.copy("bindings/c/storpool.h", prefix / "include")
    shutil.copy("bindings/c/libstorpool.pc", prefix / "lib/pkgconfig")
    shutil.copy("bindings/c/libstorpool.so.0", prefix / "lib")
    (prefix / "lib/libstorpool.so").symlink_to("libstorpool.so.0")


@unittest.skipUnless(FIO_SOURCE.exists(), "tools/wheels.sh has not fetched the source of fio")
class EngineTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        install_library(cls.folder)
        subprocess.run(["bindings/fio/build.sh", FIO_SOURCE, cls.folder / "fio-storpool.so"],
                       check=True, env={**os.environ,
                                        "PKG_CONFIG_PATH": cls.folder / "lib/pkgconfig"})
        cls.cluster = cls.enterClassContext(RunningCluster(size_mib=32))
        cls.cluster.ctl("volume", "scratch", "create", "size", "8M", "template", "t")

    def fio(self, *options):
        return subprocess.run(
            ["fio", "--name=test", "--ioengine=./fio-storpool.so", "--output-format=json",
             "--output=result", "--bs=4k", "--iodepth=32", *options],
            cwd=self.folder, text=True, capture_output=True, check=False, timeout=120,
            env={**os.environ, "STORPOOL_METADATA": self.cluster.metadata_address,
                 "STORPOOL_CLUSTER": self.cluster.cluster_file})

    def test_verifies_what_it_wrote(self):
        done = self.fio("--volume=scratch", "--exclusive=1", "--rw=randwrite", "--verify=crc32c")
        self.assertEqual(done.returncode, 0, done.stderr)
        job, = json.loads((self.folder / "result").read_text())["jobs"]
        self.assertEqual((job["write"]["io_bytes"], job["read"]["io_bytes"]), (8 * MIB, 8 * MIB))

    def test_names_a_missing_volume(self):
        done = self.fio("--volume=missing", "--rw=randread")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("missing", done.stderr)


if __name__ == "__main__":
    unittest.main()
