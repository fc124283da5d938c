"""long_run.py in a tree whose programs are shell scripts."""
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SIM, CHAOS = ".bazel/bin/tests/sim/sim", ".bazel/bin/tests/chaos/chaos"
HISTORIES = ".bazel/bin/tests/histories/histories"
AS_USER = ("import os, runpy, sys; os.geteuid = lambda: {}; del sys.argv[0]; "
           "runpy.run_path(sys.argv[0], run_name='__main__')")
FAILURE = "seed 7 FAILED; replay it with: sim --seed=7"


class LongRunTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in ("tools/install.sh", "tools/build_cache.py", "bin/bazel"):
            self.fake(path, "")
        self.fake(SIM, "echo '9 seeds, 0 failed'")
        self.fake(CHAOS, "echo 'seed 3, features: moves'")
        self.fake(HISTORIES, "echo '8 histories, 0 failed'")
        for program in (CHAOS, HISTORIES):
            (self.root / f"{program}.runfiles/storpool").mkdir(parents=True)
        shutil.copy(Path(__file__).with_name("long_run.py"), self.root / "tools")

    def fake(self, name, script):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'#!/bin/sh\necho {path.name} "$@" >>{self.root}/calls\n{script}\n')
        path.chmod(0o755)

    def calls(self, program):
        lines = (self.root / "calls").read_text().splitlines()
        return [line.partition(" ")[2] for line in lines if line.split()[0] == program]

    def start(self, *words, user=0):
        return subprocess.Popen(
            [sys.executable, "-c", AS_USER.format(user), self.root / "tools/long_run.py", *words],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={**os.environ, "PATH": f"{self.root}/bin:{os.environ['PATH']}"})

    def summary(self, run, exit_code):
        output = run.communicate(timeout=30)[0]
        self.assertEqual(run.returncode, exit_code, output)
        return output.partition("=== summary\n")[2]

    def test_the_minutes_are_divided(self):
        summary = self.summary(self.start("--minutes=16"), 0)
        self.assertEqual(self.calls("bazel"), ["build //tests/sim //tests/chaos //tests/histories"])
        self.assertEqual(self.calls("sim"), ["--minutes=8"])
        # The first run took no time, so the second gets all of it.
        self.assertEqual([round(float(call.split("=")[1])) for call in self.calls("chaos")], [4, 8])
        self.assertIn("simulator: passed\n  9 seeds, 0 failed\n", summary)
        self.assertIn("chaos 2 of 2: passed\n  seed 3, features: moves\n", summary)
        self.assertEqual(self.calls("histories"), ["--count=8"])
        self.assertIn("histories: passed\n  8 histories, 0 failed\n", summary)

    def test_the_run_goes_on_after_failures_and_lists_them(self):
        self.fake(SIM, f"echo '{FAILURE}'; exit 1")
        self.fake(CHAOS, "exit 3")
        self.fake(HISTORIES, f"echo '{FAILURE}'; exit 1")
        summary = self.summary(self.start("--minutes=6", "--chaos-minutes=5", "--histories=30"), 1)
        self.assertEqual(self.calls("sim"), ["--minutes=1"])
        self.assertIn(f"simulator: FAILED\n  {FAILURE}\n", summary)
        self.assertIn("chaos 2 of 2: FAILED\n  exit code 3", summary)
        self.assertEqual(self.calls("histories"), ["--count=30"])
        self.assertIn(f"histories: FAILED\n  {FAILURE}\n", summary)

    def test_without_root_the_simulator_gets_all_minutes(self):
        summary = self.summary(self.start("--minutes=2", user=1000), 0)
        self.assertEqual((self.calls("sim"), self.calls("chaos")), (["--minutes=2"], []))
        self.assertIn("chaos: SKIPPED\n  it needs root", summary)
        self.assertIn("histories: SKIPPED\n  they need root", summary)

    def test_nothing_runs_after_wrong_options_or_a_failed_build(self):
        self.summary(self.start("--minutes=1", "--chaos-minutes=2"), 2)
        self.fake("bin/bazel", "exit 1")
        self.summary(self.start(), 2)
        self.assertEqual((len(self.calls("bazel")), self.calls("sim")), (1, []))

    def test_ctrl_c_ends_all_children_and_prints_the_summary(self):
        # The output ends only when the grandchild has ended too.
        self.fake(SIM, f"sleep 60 & echo '{FAILURE}'; wait")
        run = self.start()
        self.assertIn(f"{FAILURE}\n", run.stdout)
        run.send_signal(signal.SIGINT)
        self.assertEqual(self.summary(run, 1), f"simulator: FAILED\n  {FAILURE}\n")
        self.assertEqual((self.calls("chaos"), self.calls("histories")), ([], []))


if __name__ == "__main__":
    unittest.main()
