"""Where tests find what belongs to a release: a folder for each in tests/released, and its programs
in the folder RELEASED_PROGRAMS, if somebody has given them."""
import glob
import os
import unittest

from tests.integration import fixture

FOLDER = "tests/released"
FIRST = "87384fa"  # has no TLS, authentication, scrubbing or drive changes
BELOW_LEVEL_4 = (FIRST, "90b4f6d")  # have no journals, encrypted disks, backups or reactors
FROM_LEVEL_4 = ("8d6c3c7",)
ALL = BELOW_LEVEL_4 + FROM_LEVEL_4  # oldest first
REPEATED = ALL if fixture.LONG else ALL[-1:]  # for tests that only --all repeats with older ones
PROGRAMS = {
    **fixture.PROGRAMS,
    "storpool_bridge": "daemons/bridge/storpool_bridge",
    "storpool_disk": "cli/disk/storpool_disk",
}


def lines(name):
    """{release: lines} of a file that each release has, such as "flags.txt"."""
    found = {}
    for path in sorted(glob.glob(os.path.join(FOLDER, "*", name))):
        with open(path, encoding="utf-8") as f:
            found[os.path.basename(os.path.dirname(path))] = f.read().splitlines()
    if not found:
        raise FileNotFoundError(f"no release has {name}")
    return found


def current_programs():
    return {name: os.path.abspath(path) for name, path in PROGRAMS.items()}


def programs_in(folder):
    return {name: os.path.abspath(os.path.join(folder, name)) for name in PROGRAMS}


def programs_of(release):
    """{"storpool_node": path, ...}; skips the test or subtest if they are missing."""
    folder = os.environ.get("RELEASED_PROGRAMS")
    if not folder or not os.path.isdir(os.path.join(folder, release)):
        raise unittest.SkipTest(f"RELEASED_PROGRAMS lacks {release}: see tests/released/README.md")
    return programs_in(os.path.join(folder, release))


def for_each(test, chosen, scenario):
    """Runs scenario(release, its programs) in a subtest for each of the chosen releases."""
    for release in chosen:
        with test.subTest(release=release):
            its_programs = programs_of(release)
            print(f"with the programs of {release}", flush=True)
            scenario(release, its_programs)
