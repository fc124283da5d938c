"""Every row of the benchmark runs on real daemons, with little data and short rounds."""
import glob
import json
import subprocess
import unittest

BENCH = ["tests/bench/cluster_bench", "--volume-mib=32", "--seconds=0.2", "--rounds=1"]
GROUPS = {"guest", "client", "vhost", "nbd", "iscsi", "library", "confirmed", "mixed", "reactors",
          "tls", "restricted", "at-rest", "full", "index", "durable"}


class Rows(unittest.TestCase):
    def bench(self, *options):
        with subprocess.Popen([*BENCH, *options], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as run:
            out, err = run.communicate()
        self.assertEqual(run.returncode, 0, out + err)
        self.assertEqual(glob.glob(f"/dev/shm/storpool-bench.{run.pid}.*"), [])
        return out, err

    def test_each_row_is_the_ratio_of_its_sides(self):
        out, err = self.bench("--json")
        rows = {row["row"]: row for row in map(json.loads, out.splitlines())}
        skipped = {"confirmed"} if "confirmed: skipped" in err else set()
        self.assertEqual({name.split("/")[0] for name in rows}, GROUPS - skipped)
        for name, row in rows.items():
            with self.subTest(name):
                ours, theirs, metric = row["measured"], row["reference"], row["metric"]
                if metric == "per_busiest_thread":
                    ratio = theirs["busiest_cpu_us"] / ours["busiest_cpu_us"]
                else:
                    ratio = ours[metric] / theirs[metric]
                self.assertAlmostEqual(row["ratio"] / ratio, 1, delta=0.05)
                depth = int(name.split("-qd")[1])  # bounds rate times latency, by Little's law
                self.assertLess(ours["iops"] * ours["mean_us"], 1.05e6 * depth)
                self.assertGreater(ours["busiest_cpu_us"], 0)
                self.assertGreaterEqual(ours["nodes_cpu_us"], ours["busiest_cpu_us"])
        self.assertGreater(rows["vhost/read-4k-qd32"]["measured"]["client_cpu_us"], 0)
        # With one reactor in each of three nodes, the busiest thread would have a third.
        four = rows["reactors/write-4k-qd128"]["measured"]
        self.assertLess(four["busiest_cpu_us"], four["nodes_cpu_us"] / 4)

    def test_the_table_has_the_selected_row_and_its_target(self):
        lines = self.bench("--row=client/read-4k-qd1")[0].splitlines()
        self.assertEqual(len(lines), 5, lines)
        self.assertRegex(lines[2], r"^client/read-4k-qd1: \S+ x IOPS .*; target 0.95 (met|MISSED)$")


if __name__ == "__main__":
    unittest.main()
