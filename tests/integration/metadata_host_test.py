"""A metadata daemon on a host in trouble: a full file system, a slow start, wrong permissions."""
import contextlib
import os
import shutil
import subprocess
import unittest

from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tools.cluster import CommandFailed

ON_TMPFS = 'mount -t tmpfs -o size=200M tmpfs "$0" && cp -a "$0.copy/." "$0" && exec "$@"'


class MetadataHostTest(unittest.TestCase):
    def test_a_full_file_system_refuses_users_and_still_fails_over(self):
        with RunningCluster(size_mib=64) as cluster:
            folder = os.path.dirname(cluster.cluster_file)
            daemon = cluster.metadata
            daemon.stop()
            shutil.copytree(folder, folder + ".copy")
            daemon.command[:0] = ["unshare", "-rm", "sh", "-c", ON_TMPFS, folder]
            daemon.start()
            cluster.wait_healthy()
            path = f"/proc/{daemon.pid}/root{folder}/filler"
            with open(path, "wb", buffering=0) as filler:
                filler.write(bytes(shutil.disk_usage(path).free - 20 * MIB))
                self.assertRegex(cluster.ctl("status"), "warning: the file system .* nearly full")
                cluster.ctl("placementGroup", "before", "create")
                with contextlib.suppress(OSError):
                    filler.write(bytes(30 * MIB))
            self.assertFalse(cluster.status()["healthy"])
            with self.assertRaisesRegex(CommandFailed, "the file system .* is full: 0 B"):
                cluster.ctl("placementGroup", "after", "create")
            cluster.kill(cluster.nodes[3])
            subprocess.run(["qemu-io", "-f", "raw", "-c", "write 0 4k", cluster.nbd_uri(VOLUME)],
                           check=True, timeout=60)
            os.remove(path)
            cluster.ctl("placementGroup", "after", "create")
            self.assertNotIn("file system", cluster.ctl("status"))

    def test_nothing_runs_before_the_certificate_is_loaded(self):
        with RunningCluster(size_mib=64, nodes=1, replication=1) as cluster:
            daemon = cluster.metadata
            daemon.stop()
            os.remove(daemon.log)
            pipe = os.path.join(cluster.folder, "certificate")
            os.mkfifo(pipe)
            daemon.set_flags(certificate=pipe, key=pipe)
            daemon.start()
            with open(pipe, "wb"):  # Returns once the daemon waits for the content.
                self.assertNotIn("leads in term", daemon.log_tail())

    def test_a_directory_of_another_user_is_explained(self):
        with RunningCluster(size_mib=64, nodes=1, replication=1) as cluster:
            cluster.metadata.stop()
            folder = os.path.dirname(cluster.cluster_file)
            os.chmod(folder, 0)
            # Without capabilities, also if the test runs as root.
            ended = subprocess.run(["unshare", "--user", *cluster.metadata.command], check=False,
                                   capture_output=True, text=True, timeout=60)
            os.chmod(folder, 0o700)
            self.assertEqual(ended.returncode, 1)
            self.assertIn(f"chown -R storpool: {folder}", ended.stderr)


if __name__ == "__main__":
    unittest.main()
