"""Remedies on hosts whose daemons `cluster run` runs."""
import shlex
import unittest

from tests.integration.local_site import SiteTest


class ClusterRunRemediesTest(SiteTest):
    def test_the_printed_command_starts_the_host_again(self):
        _, second = self.cluster(2)
        self.assertIn("at client 2 on host2, stop it first\n    # stop 'storpoolctl cluster run'",
                      self.refusal("service client 2 forget"))
        self.stop(second)
        self.await_finding("host-down", "host host2")
        self.assertNotRegex(self.ctl("explain"), "systemctl|journalctl")
        remedy = next(one for one in self.findings() if one["kind"] == "host-down")["remedies"][0]
        self.assertEqual([(step["action"], step["host"]) for step in remedy["steps"]],
                         [("repair_host", "host2"), ("restart", "host2")])
        words = shlex.split(remedy["commands"][-1])
        self.assertEqual(words[:2], ["storpoolctl", "cluster"])
        second.start(*words[2:])
        self.await_healthy()


if __name__ == "__main__":
    unittest.main()
