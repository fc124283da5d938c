"""Where tests find what belongs to a release: a folder for each in tests/released, and its programs
in the folder RELEASED_PROGRAMS, if somebody has given them."""
import glob
import os
import unittest

FOLDER = "tests/released"
FIRST = "87384fa"  # has no TLS, authentication, scrubbing or drive changes
NAMES = ("storpool_metadata", "storpool_node", "storpool_client", "storpoolctl")


def lines(name):
    """{release: lines} of a file that each release has, such as "flags.txt"."""
    found = {}
    for path in sorted(glob.glob(os.path.join(FOLDER, "*", name))):
        with open(path, encoding="utf-8") as f:
            found[os.path.basename(os.path.dirname(path))] = f.read().splitlines()
    if not found:
        raise FileNotFoundError(f"no release has {name}")
    return found


def programs_in(folder):
    return {name: os.path.abspath(os.path.join(folder, name)) for name in NAMES}


def released_programs():
    """{release: {"storpool_node": path, ...}}; skips the test if there are none."""
    folder = os.environ.get("RELEASED_PROGRAMS")
    if not folder:
        raise unittest.SkipTest("RELEASED_PROGRAMS is not set: see tests/released/README.md")
    return {release: programs_in(os.path.join(folder, release))
            for release in sorted(os.listdir(folder))}
