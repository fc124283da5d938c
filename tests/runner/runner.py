"""Runs a Python test in a network namespace of its own, and reports each case to Bazel.

Usage: runner.py TEST.py [ARGUMENT...]

The test is an ordinary program. If it calls unittest.main(), its cases are split among Bazel's
shards and selected by --test_filter. If it raises unittest.SkipTest, it is reported as skipped.
"""
import ctypes
import fcntl
import os
import runpy
import socket
import struct
import sys
import time
import unittest
import xml.etree.ElementTree as ET
from pathlib import Path

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def isolate_network():
    """Leaves this process and its children with a private loopback interface and no other."""
    libc = ctypes.CDLL(None, use_errno=True)
    user, group = os.geteuid(), os.getegid()
    if libc.unshare(CLONE_NEWNET if user == 0 else CLONE_NEWNET | CLONE_NEWUSER) != 0:
        print(f"no network namespace ({os.strerror(ctypes.get_errno())}): using free ports of "
              "the machine's loopback interface", flush=True)
        return
    if user != 0:
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


def write_report(outcomes):
    """Writes JUnit XML for (case, outcome, message); outcome is None, "failure" or "skipped"."""
    suite = ET.Element("testsuite")
    for name, outcome, message in outcomes:
        case = ET.SubElement(suite, "testcase", name=name)
        if outcome:
            ET.SubElement(case, outcome, message=message)
    if path := os.environ.get("XML_OUTPUT_FILE"):
        ET.ElementTree(suite).write(path)


def name_of(case):
    # Through the class, because a test may have an attribute named id.
    return type(case).id(case).replace("__main__.", "")


def cases_of(suite):
    for test in suite:
        yield from cases_of(test) if isinstance(test, unittest.TestSuite) else [test]


def skip_reason(case):
    """The reason that a decorator of unittest gave for skipping the case, or None."""
    return getattr(getattr(case, case._testMethodName), "__unittest_skip_why__", None)


class Result(unittest.TextTestResult):
    passed = ()

    def startTest(self, test):
        self.began = time.monotonic()
        super().startTest(test)

    def stopTest(self, test):
        super().stopTest(test)
        self.stream.writeln(f"{time.monotonic() - self.began:.0f} s: {name_of(test)}")

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed += (test,)


class Runner(unittest.TextTestRunner):
    resultclass = Result

    def run(self, test):
        wanted = os.environ.get("TESTBRIDGE_TEST_ONLY", "")
        shard = int(os.environ.get("TEST_SHARD_INDEX", "0"))
        shards = int(os.environ.get("TEST_TOTAL_SHARDS", "1"))
        cases = [case for case in cases_of(test) if wanted in name_of(case)]
        # Skipped cases neither count for a shard's share nor have their class set up.
        left_out = [(case, reason) for case in cases if (reason := skip_reason(case))]
        cases = [case for case in cases if not skip_reason(case)]
        self.verbosity = 2
        result = super().run(unittest.TestSuite(cases[shard::shards]))
        result.skipped += left_out[shard::shards]
        failed = result.failures + result.errors
        write_report([(name_of(case), None, "") for case in result.passed] +
                     [(name_of(case), "failure", "") for case, _ in failed] +
                     [(name_of(case), "skipped", reason) for case, reason in result.skipped])
        return result


def main():
    del sys.argv[0]
    isolate_network()
    unittest.runner.TextTestRunner = Runner
    try:
        runpy.run_path(sys.argv[0], run_name="__main__")
    except unittest.SkipTest as reason:
        print(f"skipped: {reason}")
        write_report([(Path(sys.argv[0]).stem, "skipped", str(reason))])


if __name__ == "__main__":
    main()
