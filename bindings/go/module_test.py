"""The README's program, as another module that imports ours, against real daemons."""
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.docs import manual
from tests.integration.fixture import VOLUME
from tests.integration.shared_metadata import SharedMetadataCluster
from tests.integration.stubs import make_token, save_authority

README = "bindings/go/README.md"
WHEELS = os.environ.get("STORPOOL_WHEELS", "/var/tmp/storpool-wheels")


class ModuleTest(unittest.TestCase):
    def setUp(self):
        self.module = Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["bindings/go/export.sh", self.module / "libstorpool"], check=True)
        (self.module / "main.go").write_text(manual.blocks(README, "Example")[0])
        # -mod=mod stands in for "go mod tidy", which needs the network.
        script = (f"go mod init example\n{manual.blocks(README, 'Install')[0]}"
                  "go build\ngo test -vet=off libstorpool/client")
        subprocess.run(["sh", "-ec", script], cwd=self.module, check=True, env={
            "PATH": os.environ["PATH"], "HOME": self.module, "GOPROXY": "off", "GOSUMDB": "off",
            "GOFLAGS": "-modcacherw -mod=mod", "GOMODCACHE": f"{WHEELS}/go",
            "GOCACHE": f"{WHEELS}/go-build"})

    def example(self, *arguments):
        return subprocess.run(["./example", *arguments], cwd=self.module, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout

    def test_creates_and_lists_through_a_failover(self):
        with SharedMetadataCluster(size_mib=32) as cluster:
            cluster.ctl("template", "three", "create", "replication", "3")
            shutil.copy(save_authority(cluster), self.module)
            (self.module / "token").write_text("wrong")
            self.assertIn("Unauthenticated", self.example("a", *cluster.addresses))
            (self.module / "token").write_text(make_token(cluster, "mine", "operate") + "\n")
            self.assertIn("connection refused", self.example("a", cluster.addresses[1]))
            self.assertCountEqual(self.example("a", *cluster.addresses).split(), ["a", VOLUME])
            self.assertIn("AlreadyExists", self.example("a", *cluster.addresses))
            cluster.share()
            cluster.leader().kill()
            self.assertCountEqual(self.example("b", *cluster.addresses).split(), ["a", "b", VOLUME])


if __name__ == "__main__":
    unittest.main()
