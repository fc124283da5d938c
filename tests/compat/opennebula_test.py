"""Calls in the forms that OpenNebula's add-on uses, on a front end set up as the manual says. The
add-on itself is in no package registry, and does not run here."""
import json
import os
import subprocess
import unittest

from tests.compat.fixture import ApiCluster
from tests.docs import manual


class OpenNebulaTest(unittest.TestCase):
    def setUp(self):
        self.api = self.enterContext(ApiCluster(size_mib=16, disk_size="256M"))
        cluster = self.cluster = self.api.cluster
        self.etc = os.path.join(cluster.folder, "etc")
        for directory in ("bin", "storpool", "storpool.conf.d"):
            os.makedirs(f"{self.etc}/{directory}")
        control, confget = cluster.programs["storpoolctl"], "cli/storpool_confget"
        for name, program in (("storpoolctl", control), ("storpool", control),
                              ("storpool_confget", confget), ("storpool_confshow", confget)):
            os.symlink(os.path.abspath(program), f"{self.etc}/bin/{name}")
        with open(f"{self.etc}/storpool.conf", "w", encoding="ascii") as file:
            file.write(f"SP_OURID={cluster.client_id}\nSTORPOOL_HOST=front\n"
                       f"STORPOOL_METADATA={cluster.metadata_address}\n"
                       f"STORPOOL_STATE_FOLDER={self.etc}\n")
        [settings] = manual.blocks("docs/reference/json-api.md", "Settings for StorPool's clients")
        [credentials] = manual.blocks("docs/integrations/opennebula.md", "Give the add-on a token")
        [project] = manual.blocks("docs/integrations/opennebula.md", "Prepare the hosts")
        [host] = [one["name"] for one in cluster.ctl_json("host list") if one["clients"]]
        settings = settings.replace("10.0.0.9", self.api.host).replace("=81", f"={self.api.port}")
        self.shell(project.replace("kvm1", host) + settings + credentials,
                   STORPOOL_CLUSTER=cluster.cluster_file)

    def shell(self, script, **settings):
        return subprocess.check_output(
            ["bash", "-ec", script.replace("/etc/", f"{self.etc}/")], text=True,
            env={"PATH": f"{self.etc}/bin:{os.environ['PATH']}",
                 "STORPOOL_CONFIG": f"{self.etc}/storpool.conf", **settings})

    def storpool(self, words):
        said = self.shell(f"source /etc/storpool/addon-storpool.conf; storpool -B -j {words}")
        return json.loads(said)["data"]

    def test_from_the_settings_to_an_attached_disk(self):
        lookup = "storpool_confget -s {} | grep SP_OURID | cut -d = -f 2"
        client = self.shell(lookup.format("front")).strip()
        self.assertEqual(self.shell(lookup.format("kvm1")), "", "so the add-on asks that host")
        self.assertEqual(self.shell(
            'eval "$(storpool_confshow -e SP_CLUSTER_ID SP_CLUSTER_NAME SP_OURID)"; echo $SP_OURID'
        ).strip(), client)
        self.api.token = self.shell("eval $(storpool_confget -S); echo $SP_AUTH_TOKEN").strip()

        self.cluster.ctl("template one-ds-100 create replication 3")
        self.assertIn("one-ds-100", [one["name"] for one in self.storpool("template status")])
        self.storpool("volume one-img-1 size 16M template one-ds-100 create")
        info = self.storpool("volume one-img-1 info")
        self.assertEqual((info["size"], info["templateName"]), (16 << 20, "one-ds-100"))
        self.api.data("POST", "VolumesReassignWait",
                      {"attachTimeout": 20, "reassign": [{"volume": "one-img-1", "rw": [client]}]})
        self.assertIn(("one-img-1", int(client)),
                      [(one["volume"], one["client"]) for one in self.storpool("attach list")])
        self.storpool("volume one-img-1 snapshot one-img-1-snap0")
        self.assertIn("one-img-1-snap0", [one["name"] for one in self.storpool("snapshot list")])
        self.storpool("volume one-img-1-7-0 baseOn one-img-1")
        self.storpool("volume one-img-1-7-0 delete one-img-1-7-0")
        self.assertEqual({one["name"] for one in self.storpool("volume list")},
                         {"one-img-1"})


if __name__ == "__main__":
    unittest.main()
