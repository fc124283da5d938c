"""Scripts written for a release go on working: no flag, setting, command, parameter or JSON call of
it is lost, and storpoolctl answers with the same exit codes and names of errors."""
import os
import re
import subprocess
import unittest

from tests.compat.fixture import ApiCluster
from tests.integration.fixture import VOLUME, RunningCluster, programs
from tests.released import interface, releases


class InterfaceTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.api = ApiCluster(size_mib=64, disk_size="256M")
        cls.api.__enter__()
        cls.addClassCleanup(cls.api.__exit__, None, None, None)
        cls.cluster = cls.api.cluster
        cls.cluster.wait_healthy()

    def assert_kept(self, file, now):
        for release, lines in releases.lines(file).items():
            self.assertEqual(sorted(set(lines) - set(now)), [],
                             f"released with {release}, and not accepted any more")

    def test_flags(self):
        now = releases.current_programs()
        self.assert_kept("flags.txt",
                         interface.flags(now) + interface.options(now) + interface.subcommands(now))

    def test_commands_and_their_parameters(self):
        commands = interface.commands(programs())
        # A parameter that was required may have become optional.
        as_required = [re.sub(r"\[([^][]*)\]", r"\1", command, count=1) for command in commands]
        now = dict(map(interface.parameters, as_required + commands))
        for release, lines in releases.lines("commands.txt").items():
            for name, parameters in map(interface.parameters, lines):
                with self.subTest(command=name):
                    self.assertTrue(name in now, f"'{name}' is a command of release {release}, "
                                    "and storpoolctl does not know it any more")
                    self.assertEqual(parameters - now[name], set(),
                                     f"'{name}' had these parameters in release {release}")

    def test_json_calls(self):
        for release, lines in releases.lines("calls.txt").items():
            for line in lines:
                method, path = line.split()
                query = re.sub(r"\{\w+\}", "1", path)
                # "[" is no JSON: nothing is changed.
                _, answer = self.api.ask(method, query, "[" if method == "POST" else None)
                self.assertNotEqual(answer.get("error", {}).get("name"), "unknownCall",
                                    f"{line} is a JSON call of release {release}")

    @releases.repeated()  # Each has the commands of those before it.
    def test_answers_of_storpoolctl(self, release):
        lines = releases.lines("answers.txt")[release]
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            cluster.wait_healthy()
            now = interface.answers_again(programs()["storpoolctl"], cluster, lines)
        # What was not supported may have been built.
        now = [then if then.startswith("2 notSupported ") and one.startswith("0 ") else one
               for one, then in zip(now, lines, strict=True)]
        self.assertEqual(now, lines, f"scripts for release {release} know another exit code, "
                         "or another error (EXIT ERROR WORDS)")

    def test_settings(self):
        """Those of the environment and of storpool.conf have the same names."""
        said = self.run_with({"STORPOOL_METADATA": "127.0.0.1:1"}, "storpoolctl", "status")
        self.assertIn("127.0.0.1:1", said, "STORPOOL_METADATA is a released setting")
        said = self.run_with({"SP_OURID": str(self.cluster.client_id),
                              "STORPOOL_METADATA": self.cluster.metadata_address},
                             "storpoolctl", "attach", "volume", VOLUME, "here")
        self.assertIn("OK", said, "SP_OURID is a released setting")
        for daemon in ("storpool_node", "storpool_client"):
            said = self.run_with({"SP_OURID": "many"}, daemon, "--cluster=none")
            self.assertIn("SP_OURID", said, f"SP_OURID is a released setting of {daemon}")

    @staticmethod
    def run_with(settings, program, *words):
        done = subprocess.run([programs()[program], *words], env={**os.environ, **settings},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
        return done.stdout


if __name__ == "__main__":
    unittest.main()
