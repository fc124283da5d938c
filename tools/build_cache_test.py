"""The shared cache stays within its size and does not outlive the compiler that filled it."""
import os
import tempfile
import unittest
from pathlib import Path

from tools.build_cache import maintain


class BuildCacheTest(unittest.TestCase):
    def setUp(self):
        self.cache = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, read, written in (("cas/00/old", 2, 2), ("cas/01/read", 9, 1),
                                    ("ac/00/new", 5, 5)):
            path = self.cache / name
            path.parent.mkdir(parents=True)
            path.write_bytes(bytes(100))
            os.utime(path, (read, written))

    def entries(self):
        return sorted(path.name for path in self.cache.glob("*/*/*"))

    def test_the_least_recently_used_entries_go_first(self):
        maintain(self.cache, 299, {})
        self.assertEqual(self.entries(), ["new", "read"])
        maintain(self.cache, 100, {})
        self.assertEqual(self.entries(), ["read"])

    def test_only_a_changed_version_empties_the_cache(self):
        for versions in ({"g++": "1"}, {"g++": "1", "libaio-dev": "1"}, {"g++": "1"}):
            self.assertEqual(maintain(self.cache, 300, versions), [])
        self.assertEqual(len(self.entries()), 3)
        self.assertEqual(maintain(self.cache, 300, {"libaio-dev": "2"}), ["libaio-dev"])
        self.assertEqual(self.entries(), [])
        self.assertEqual(maintain(self.cache, 300, {"libaio-dev": "2"}), [])


if __name__ == "__main__":
    unittest.main()
