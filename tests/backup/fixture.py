"""A small cluster with a bridge, and the commands of the manual."""
import os
import secrets
import shlex
import subprocess
import tempfile
from pathlib import Path

from tests.docs.manual import blocks
from tests.integration.fixture import RunningCluster, programs
from tools.cluster import Cluster, Process

BRIDGE = os.path.abspath("daemons/bridge/storpool_bridge")
MANUAL = "docs/operations/backup.md"
KEY = secrets.token_hex(32)


def scratch():
    return tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR"))


def write_private(path, text):
    Path(path).write_text(text, encoding="utf-8")
    os.chmod(path, 0o600)


def offline(*words, **variables):
    return subprocess.run([BRIDGE, *words], capture_output=True, text=True, env=variables,
                          check=False, timeout=300)


class BridgedCluster(Cluster):
    bridge: Process

    def start(self):
        super().start()
        self.locations = Path(self.folder, "locations")
        self.locations.mkdir()
        write_private(self.locations / "offsite.key", KEY + "\n")
        self.bridge = self.new_bridge(1)
        self.bridge.start()
        self.wait("the bridge leads", lambda: self.ctl_json("backup", "status")["bridgeRuns"])

    def new_bridge(self, number):
        return self._process("bridge", number, [
            BRIDGE, f"--cluster={self.cluster_file}", f"--metadata={self.metadata_address}",
            f"--locations={self.locations}"])

    def processes(self):
        return super().processes() + ([self.bridge] if hasattr(self, "bridge") else [])

    def write_location(self, name, url, **settings):
        lines = {"URL": url, "KEY_FILE": "offsite.key", **settings}
        write_private(self.locations / f"{name}.conf",
                      "".join(f"{key}={value}\n" for key, value in lines.items() if value))

    def follow_manual(self, heading, page=MANUAL, block=0, **words):
        """Runs the storpoolctl commands of a block, with other `words`. Returns their output."""
        lines = map(shlex.split, blocks(page, heading)[block].splitlines())
        return "".join(self.ctl(*(words.get(word, word) for word in line[1:]))
                       for line in lines if line[0] == "storpoolctl")

    def create_volume(self, name, size):
        self.ctl("volume", name, "create", "size", size, "template", "t")
        self.attach(name)

    def attach(self, name, kind="volume"):
        self.ctl("attach", kind, name, "client", str(self.client_id))

    def detach(self, name):
        self.ctl("detach", "volume", name, "all", "force", "yes")

    def write(self, volume, offset, data):
        """Returns `data`."""
        path = Path(self.folder, "pattern")
        path.write_bytes(data)
        subprocess.run(["qemu-io", "-f", "raw", "-c", f"write -s {path} {offset} {len(data)}",
                        self.nbd_uri(volume)], check=True, stdout=subprocess.DEVNULL)
        return data

    def read(self, volume):
        return subprocess.check_output(["nbdcopy", self.nbd_uri(volume), "-"])

    def back_up(self, volume, location="offsite"):
        """Returns the job."""
        return self.ctl_json("volume", volume, "backup", location, "wait")["job"]

    def backups(self, volume):
        return self.ctl_json("backup", "list", "volume", volume)

    def finding_kinds(self):
        return {finding["kind"] for finding in self.ctl_json("explain")}

    def logs(self):
        paths = Path(self.folder).rglob("*.log")
        return "".join(path.read_text(errors="replace") for path in paths)


class Site(RunningCluster):
    """with Site() as cluster: one node, one copy."""

    def __init__(self, size_mib=16, disk_size="512M", **more):
        super().__init__(size_mib, disk_size, **{"replication": 1, "nodes": 1, **more})

    def new_cluster(self):
        return BridgedCluster(self.folder, programs(), nodes=self.nodes, disk_size=self.disk_size,
                              sparse=True)
