"""Where tests find what belongs to a release: a folder for each in tests/released, and its programs
in the folder RELEASED_PROGRAMS, if somebody has given them."""
import glob
import os
import unittest

from tests.integration import fixture

FOLDER = "tests/released"
FIRST = "87384fa"  # has no TLS, authentication, scrubbing or drive changes
BELOW_LEVEL_4 = (FIRST, "90b4f6d")  # have no journals, encrypted disks, backups or reactors
FROM_LEVEL_5 = ("d4d8588",)  # have projects, restricted hosts, sites and the Helm chart
FROM_LEVEL_4 = ("8d6c3c7", *FROM_LEVEL_5)
ALL = BELOW_LEVEL_4 + FROM_LEVEL_4  # oldest first
WITH_TOKENS = ALL[1:]
PROGRAMS = {
    **fixture.PROGRAMS,
    "storpool_bridge": "daemons/bridge/storpool_bridge",
    "storpool_disk": "cli/disk/storpool_disk",
    "storpool_csi": "daemons/csi/storpool_csi",
    "storpool_pod": "daemons/pod/storpool_pod",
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
    """{"storpool_node": path, ...}; skips the test if they are missing."""
    folder = os.environ.get("RELEASED_PROGRAMS")
    if not folder or not os.path.isdir(os.path.join(folder, release)):
        raise unittest.SkipTest(f"RELEASED_PROGRAMS lacks {release}: see tests/released/README.md")
    return programs_in(os.path.join(folder, release))


class ForEach:
    """Makes a test case NAME_RELEASE for each release from the method NAME(self, release).

    The cases of releases that are not in `by_default` run only with ./test.sh --all."""

    def __init__(self, chosen=ALL, by_default=ALL):
        self.chosen, self.by_default, self.method = chosen, by_default, None

    def __call__(self, method):
        self.method = method
        return self

    def __set_name__(self, owner, name):
        setattr(owner, name, None)
        for release in self.chosen:
            def case(test, release=release):
                self.method(test, release)
            setattr(owner, f"{name}_{release}",
                    case if release in self.by_default else fixture.only_if_long(case))


def repeated(chosen=ALL):
    """ForEach, for a test that only ./test.sh --all repeats with the oldest releases."""
    return ForEach(chosen, by_default=FROM_LEVEL_4)
