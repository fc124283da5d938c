"""What the commands tell a newcomer who sets up two hosts and a witness."""
import os
import subprocess
import tempfile
import unittest

from tests.integration.fixture import PROGRAMS
from tools.local_hosts import LocalHost, free_ports

PATHS = {name: os.path.abspath(path) for name, path in PROGRAMS.items()}


class PairTest(unittest.TestCase):
    def set_up(self, host, *words):
        """Returns what the command prints before it stays to run the daemons."""
        host.popen = self.enterContext(subprocess.Popen(
            [host.ctl, "cluster", *words, *host.words], stdout=subprocess.PIPE, text=True,
            env=host.environment, start_new_session=True))
        self.addCleanup(host.kill)
        said = ""
        while "cluster run" not in said:
            self.assertTrue(line := host.popen.stdout.readline(), said)
            said += line
        return said

    def test_the_output_leads_to_a_pair(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(dir=os.environ.get("TEST_TMPDIR")))
        port = free_ports()
        one, two, witness = (LocalHost(folder, PATHS, number, port) for number in (1, 2, 3))

        def ctl(words):
            return subprocess.check_output(
                [one.ctl, words], text=True,
                env={**one.environment, "STORPOOL_CONFIG": one.directory + "/storpool.conf"})

        def printed_join(said, kind):
            lines = [line.split()[2:] for line in said.splitlines() if "cluster join" in line]
            return next(words[:3] for words in lines if words[2] == kind)

        created = self.set_up(one, "create", "disks", one.directory + ".disk", "size", "256M")
        self.assertIn("attach volume NAME", created)
        self.assertTrue(printed_join(created, "witness"))
        self.assertIn("No host has a site", ctl("site list"))
        self.set_up(two, *printed_join(created, "disks"), two.directory + ".disk", "size", "256M")
        joined = self.set_up(witness, *printed_join(ctl("cluster token"), "witness"))
        self.assertIn("Metadata runs on 3 hosts", joined)
        self.assertNotIn("attach volume NAME", joined)
        self.assertRegex(ctl("site list"), r"\| host1 .*\n\| host2 .*\n-")


if __name__ == "__main__":
    unittest.main()
