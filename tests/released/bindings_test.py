"""Python and Go programs of each release run with today's package, module and daemons."""
import glob
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path

from tests.integration.fixture import RunningCluster
from tests.integration.stubs import make_token, save_authority
from tests.released import releases
from tools.cluster import Process

WHEELS = os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels")


class BindingsTest(unittest.TestCase):
    def setUp(self):
        self.work = self.enterContext(tempfile.TemporaryDirectory())

    def each_program(self, name, run):
        """run(path, cluster)"""
        paths = glob.glob(os.path.abspath(f"{releases.FOLDER}/*/{name}"))
        self.assertTrue(paths, f"no release has {name}")
        for path in paths:
            with self.subTest(path), RunningCluster(size_mib=8) as cluster:
                run(path, cluster)

    def run_python(self, path, cluster):
        folder = Path(cluster.folder)
        (folder / "repository").mkdir()
        (folder / "safe.conf").touch(0o600)
        (folder / "safe.conf").write_text(f"URL={folder}/repository\n", encoding="ascii")
        bridge = Process("bridge", 0, [
            releases.current_programs()["storpool_bridge"], f"--cluster={cluster.cluster_file}",
            f"--metadata={cluster.metadata_address}", f"--locations={folder}"],
            str(folder / "bridge.log"))
        bridge.start()
        self.addCleanup(bridge.kill)
        subprocess.run([sys.executable, "-B", path, cluster.metadata_address, cluster.cluster_file],
                       env={"PYTHONPATH": self.work}, check=True)

    def test_python(self):
        wheel = subprocess.check_output(
            ["bindings/python/wheel.sh", self.work, "1", "any", "bindings/c/libstorpool.so.0"],
            text=True).strip()
        with zipfile.ZipFile(wheel) as files:
            files.extractall(self.work)
        self.each_program("python_api.py", self.run_python)

    def go(self, *words):
        # -mod=mod stands in for "go mod tidy", which needs the network.
        subprocess.run(["go", *words], cwd=self.work, check=True, env={
            "PATH": os.environ["PATH"], "HOME": self.work, "GOPROXY": "off", "GOSUMDB": "off",
            "GOFLAGS": "-modcacherw -mod=mod", "GOMODCACHE": f"{WHEELS}/go",
            "GOCACHE": f"{WHEELS}/go-build"})

    def run_go(self, path, cluster):
        shutil.copyfile(path, f"{self.work}/main.go")
        self.go("run", "-gcflags=libstorpool/...=-N -l", ".", cluster.metadata_address,
                make_token(cluster, "go", "operate"), save_authority(cluster),
                make_token(cluster, "go-admin", "admin"))

    def test_go(self):
        subprocess.run(["bindings/go/export.sh", f"{self.work}/libstorpool"], check=True)
        self.go("mod", "init", "released")
        self.go("mod", "edit", "-require=libstorpool@v0.0.0", "-replace=libstorpool=./libstorpool")
        self.each_program("go_api.go", self.run_go)


if __name__ == "__main__":
    unittest.main()
