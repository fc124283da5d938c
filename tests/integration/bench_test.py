"""storpoolctl bench on a real cluster: its results, and that it leaves nothing behind."""
import json
import re
import signal
import subprocess
import unittest

from tests.integration.fixture import VOLUME, RunningCluster


class Bench(unittest.TestCase):
    def setUp(self):
        running = RunningCluster()
        self.cluster = running.__enter__()
        self.addCleanup(running.__exit__, None, None, None)
        self.cluster.wait_healthy()
        self.cluster.wait("the disks have reported their space",
                          lambda: self.cluster.ctl_json("capacity")["free"] > 0)

    def start(self, words, *options):
        cluster = self.cluster
        run = subprocess.Popen(
            [cluster.programs["storpoolctl"], f"--metadata={cluster.metadata_address}",
             f"--cluster={cluster.cluster_file}", *options, "bench", *words.split()],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(run.kill)
        return run

    def volumes(self):
        return [volume["name"] for volume in self.cluster.ctl_json("volume", "list")]

    def start_long_run(self):
        run = self.start("template t size 16M seconds 300 depth 1")
        self.cluster.wait("it has written", lambda: self.cluster.ctl_json("capacity")["stored"] > 0)
        return run

    def test_measures_each_workload_and_deletes_its_volume(self):
        self.cluster.ctl("mgmtConfig", "trashRetention", "24h")
        run = self.start("template t size 16M seconds 1", "-j")
        out, err = run.communicate(timeout=120)
        self.assertEqual((run.returncode, err), (0, ""))
        rows = json.loads(out)["data"]
        self.assertEqual([(r["operation"], r["blockSize"], r["depth"]) for r in rows],
                         [(operation, *shape) for operation in ("read", "write")
                          for shape in ((4096, 1), (4096, 32), (1 << 20, 8))])
        for row in rows:
            # Little's law: rate times latency is the mean number of requests in flight.
            self.assertTrue(0 < row["iops"] * row["meanMicroseconds"] < 1.1e6 * row["depth"], row)
            self.assertAlmostEqual(row["bytesPerSecond"] / row["blockSize"], row["iops"], delta=0.1)
        self.assertEqual(self.volumes(), [VOLUME])
        self.assertEqual(self.cluster.ctl_json("trash", "list"), [])

    def test_refusals_name_the_remedy_and_create_nothing(self):
        for words, remedy in (("blockSize 12K", "power of two"), ("size 1M", "from 16M"),
                              ("blockSize 1M size 32M", "from 64M"), ("template t", "or less"),
                              ("template absent size 16M", "absent")):
            run = self.start(words)
            self.assertIn(remedy, run.communicate(timeout=120)[1])
            self.assertNotEqual(run.returncode, 0)
        self.assertEqual(self.volumes(), [VOLUME])

    def test_an_interrupt_deletes_the_volume(self):
        run = self.start_long_run()
        run.terminate()
        self.assertIn("interrupted", run.communicate(timeout=120)[1])
        self.assertNotEqual(run.returncode, 0)
        self.assertEqual(self.volumes(), [VOLUME])

    def test_an_interrupt_works_while_no_node_answers(self):
        run = self.start_long_run()
        for node in self.cluster.nodes.values():
            node.popen.send_signal(signal.SIGSTOP)
        run.terminate()
        err = run.communicate(timeout=120)[1]
        self.assertIn("interrupted", err)
        for node in self.cluster.nodes.values():
            node.popen.send_signal(signal.SIGCONT)
        self.cluster.wait_healthy()
        for remedy in re.findall(r"run '(volume bench-[^']*)'", err):
            self.cluster.ctl("-B", *remedy.split())
        self.assertEqual(self.volumes(), [VOLUME])


if __name__ == "__main__":
    unittest.main()
