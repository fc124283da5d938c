"""The layout of the stored cluster that has the features of level 4, for its maker and its reader.

Disks record the paths of their journals, and metadata those of backup locations. Here these paths
are below the working directory of each program, so the cluster can be unpacked anywhere."""
import contextlib
import json
import os
import subprocess

from tools.cluster import Cluster

HERE = "/proc/self/cwd"
ENCRYPTED, JOURNALED = (102, 202), (102, 302)
SOURCE, DESTINATION = 101, 201  # of the move


class Level4Cluster(Cluster):
    """Each node has a plain disk, and one that is encrypted, has a journal, or both."""

    def __init__(self, folder, programs):
        super().__init__(folder, programs, disks_per_node=2)
        self.bridge = self._process("bridge", 0, [
            programs["storpool_bridge"], f"--cluster={self.cluster_file}",
            f"--metadata={self.metadata_address}", f"--locations={self.path('locations')}"])

    def path(self, name):
        return os.path.join(self.folder, name)

    def create(self):
        os.makedirs(self.folder)
        self.ctl("metadata", "init", self.path("metadata"))
        for key in ("key", "recovery-key"):
            self.ctl("disk", "key", "generate", self.path(key))
        for node in range(1, self.node_count + 1):
            for path, disk in self.disks_of(node):
                words = f"id {disk} size 1G sparse cluster metadata/cluster"
                if disk in ENCRYPTED:
                    words += " key key recoveryKey recovery-key"
                if disk in JOURNALED:
                    words += f" journal {HERE}/journal{disk} journalSize 64M"
                with contextlib.chdir(self.folder):
                    self.ctl("disk", "init", path, *words.split())

    def _process(self, role, number, command, disks=()):
        key = [f"--disk_key={self.path('key')}"] if role == "node" else []
        return super()._process(role, number, ["env", f"--chdir={self.folder}", *command, *key],
                                disks)

    def processes(self):
        return super().processes() + [self.bridge] * (self.bridge.popen is not None)

    @contextlib.contextmanager
    def metadata_alone(self):
        self.metadata = self._process("metadata", 0, [
            self.programs["storpool_metadata"], f"--folder={self.path('metadata')}",
            f"--listen={self.metadata_address}"])
        self.metadata.start()
        self.wait("metadata answers", self.status)
        yield
        self.metadata.stop()

    def start_bridge(self):
        self.bridge.start()
        self.wait("the bridge runs", lambda: self.ctl_json("backup", "status")["bridgeRuns"])

    def disk_tool(self, *words, key="key"):
        """The lines of JSON that storpool_disk prints."""
        printed = subprocess.check_output(
            [self.programs["storpool_disk"], "-j", f"--key={self.path(key)}", *words],
            cwd=self.folder)
        return [json.loads(line) for line in printed.splitlines()]
