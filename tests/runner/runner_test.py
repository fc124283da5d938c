"""The runner hides no failure, loses no case, and keeps tests off each other's ports."""
import os
import socket
import subprocess
import sys
import tempfile
import unittest
import xml.etree.ElementTree as ET
from pathlib import Path

CASES = """
class T(unittest.TestCase):
    def test_a(self): self.id = 7
    def test_b(self):
        with self.subTest(n=1): self.fail()
    def test_c(self): self.skipTest("needs root")
unittest.main()
"""
A, B, C = {"T.test_a": []}, {"T.test_b (n=1)": ["failure"]}, {"T.test_c": ["skipped"]}


class RunnerTest(unittest.TestCase):
    def run_program(self, text, **environment):
        """Returns the exit code and the outcome of each case."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program, report = folder / "some_test.py", folder / "test.xml"
        program.write_text("import socket, sys, unittest\n" + text)
        done = subprocess.run([sys.executable, os.path.abspath("tests/runner/runner.py"), program],
                              env={"XML_OUTPUT_FILE": report, **environment}, capture_output=True,
                              text=True, check=False)
        self.printed = done.stdout
        cases = ET.parse(report).iter("testcase") if report.exists() else []
        return done.returncode, {case.get("name"): [one.tag for one in case] for case in cases}

    def test_each_case_is_reported(self):
        self.assertEqual(self.run_program(CASES), (1, A | B | C))

    def test_each_case_is_in_one_shard(self):
        self.assertEqual([self.run_program(CASES, TEST_TOTAL_SHARDS="2", TEST_SHARD_INDEX=shard)
                          for shard in "01"], [(0, A | C), (1, B)])

    def test_a_case_that_is_left_out_is_reported_without_setting_up_its_class(self):
        program = ("class T(unittest.TestCase):\n"
                   "    setUpClass = classmethod(lambda cls: sys.exit(3))\n"
                   "    @unittest.skip('takes long')\n"
                   "    def test_c(self): pass\n"
                   "unittest.main()")
        self.assertEqual(self.run_program(program), (0, C))

    def test_filter(self):
        self.assertEqual(self.run_program(CASES, TESTBRIDGE_TEST_ONLY="test_a"), (0, A))

    def test_programs_without_cases(self):
        self.assertEqual(self.run_program("sys.exit(3)"), (3, {}))
        self.assertEqual(self.run_program("assert False"), (1, {}))
        self.assertEqual(self.run_program("raise unittest.SkipTest('needs root')"),
                         (0, {"some_test": ["skipped"]}))

    def test_a_port_in_use_outside_is_free_inside(self):
        with socket.create_server(("127.0.0.1", 0)) as outside:
            code, _ = self.run_program(f"inside = socket.create_server({outside.getsockname()})\n"
                                       "socket.create_connection(inside.getsockname())")
        if "no network namespace" in self.printed:
            self.skipTest(self.printed)
        self.assertEqual(code, 0)


if __name__ == "__main__":
    unittest.main()
