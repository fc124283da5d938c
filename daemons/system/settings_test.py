"""Every option of the daemons has its line in storpool.conf, with its default, and no line there is
of an option that does not exist. Arguments: the daemons.
"""
import os
import re
import subprocess
import sys
import unittest

CONF = "daemons/system/storpool.conf"
PROGRAMS = sys.argv[1:]
SHARED = ("SP_OURID", "STORPOOL_METADATA", "STORPOOL_AUTHORITY", "STORPOOL_ENCRYPTION",
          "STORPOOL_HOST", "STORPOOL_STATE_FOLDER")


def settings_of(program: str) -> dict[str, str]:
    """{setting: default} as --help says them."""
    said = subprocess.run([program, "--help"], stdout=subprocess.PIPE, text=True, env={},
                          check=True).stdout
    found: dict[str, str] = {}
    for text in re.findall(r"^  --\w+=VALUE\n((?:      .*\n)+)", said, re.MULTILINE):
        words = " ".join(text.split())
        default = re.search(r" Default: (\S+)\. Setting: ", words)
        setting = re.findall(r" Setting: (\w+)", words)[0]
        found[setting] = default.group(1) if default else ""
    return found


class SettingsTest(unittest.TestCase):
    def test_storpool_conf_has_every_option(self) -> None:
        with open(CONF, encoding="utf-8") as f:
            lines = re.findall(r"^(#?)(\w+)=(.*)$", f.read(), re.MULTILINE)
        self.assertEqual(len(lines), len({key for _, key, _ in lines}), "a setting stands twice")
        said = {key: value for comment, key, value in lines if comment}
        known: dict[str, str] = {}
        for program in PROGRAMS:
            name = os.path.basename(program)
            of_program = settings_of(program)
            self.assertTrue(of_program)
            for key, default in of_program.items():
                self.assertTrue(key.startswith(name.upper() + "_"), key)
                self.assertIn(key, [key for _, key, _ in lines], f"{CONF} lacks {key}")
                self.assertEqual(said.get(key, default), default, f"{CONF}: {key}")
            known.update(of_program)
        self.assertEqual({key for _, key, _ in lines} - set(known), set(SHARED))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
