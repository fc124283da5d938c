"""The dashboard's overview in Chromium, with a read-only token."""

import contextlib
import http.client
import json
import re
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.chaos.time_limits import report_time
from tests.integration.fixture import VOLUME, only_if_long, restart
from tests.integration.load import Load
from tests.integration.offline import qemu_io
from tests.monitoring.browser import MARKUP, WORKSPACE, BrowserTest, browser
from tests.monitoring.monitored import MonitoredCluster
from tests.monitoring.prometheus import make_token

VOLUMES = 10000


def create_volume(cluster, name, size):
    with contextlib.closing(http.client.HTTPConnection(cluster.http_address)) as api:
        api.request("POST", "/ctrl/1.0/VolumeCreate",
                    json.dumps({"name": name, "size": size, "template": "t"}),
                    {"Authorization": f"Storpool v1:{cluster.token()}"})
        answer = api.getresponse()
        assert answer.status == 200, answer.read()


class PageTest(BrowserTest):
    def log_in(self, cluster):
        said = cluster.ctl("dashboard",
                           settings={"STORPOOL_METADATA_METRICS": cluster.metrics["metadata"]})
        url = said.split()[1]
        self.driver.get(url.replace("//", f"//anybody:{make_token(cluster)}@"))

    def says_what_status_says(self, cluster):
        def is_same():
            status = cluster.status()
            shown = self.texts("#findings details:not(.note) summary span")
            line = f'{status["summary"]}; survives the loss of: {status["survives"]["text"]}'
            return (self.texts("#summary") == [line]
                    and sorted(shown) == sorted(status["reasons"] + status["warnings"]))

        cluster.wait("the page says what status says", is_same)

    def test_the_page(self):
        with MonitoredCluster() as cluster, browser(cluster.folder) as self.driver:
            self.resize(1200, 1180)
            address = cluster.metrics["metadata"]
            self.log_in(cluster)
            cluster.wait_healthy()
            self.says_what_status_says(cluster)
            with Load(cluster, self):
                self.plots_move(cluster)
                self.top_shows_the_load(cluster)
                self.a_killed_node_shows(cluster)
            self.users_text_stays_text(cluster)
            loaded = self.driver.execute_script(
                "return performance.getEntriesByType('resource').map(e => new URL(e.name).host)")
            self.assertEqual(set(loaded), {address})
            self.assertEqual(self.console_errors(), [])
            cluster.metadata.kill()
            cluster.wait("the page says that it is old",
                         lambda: self.texts(".stale #verdict") == ["Metadata does not answer"])

    @only_if_long
    def test_many_volumes(self):
        with MonitoredCluster() as cluster, browser(cluster.folder) as self.driver:
            with ThreadPoolExecutor(8) as pool:
                list(pool.map(lambda n: create_volume(cluster, f"vm{n}", n << 20),
                              range(1, VOLUMES)))
            cluster.ctl("volume vm77 update tag owner=sales")
            cluster.ctl("volume vm500 snapshot")
            qemu_io(cluster, VOLUME, "write 0 3M")
            cluster.nodes[3].set_flags(name=MARKUP, fault_set="rack2")
            restart(cluster, cluster.nodes[3])
            cluster.wait_healthy()
            self.resize(1200, 900)
            self.log_in(cluster)
            cluster.wait("all are listed",
                         lambda: self.texts("#volumes .range") == [f"1\u201325 of {VOLUMES}"])
            cluster.wait("space is measured", lambda: "measured at" in self.texts("#measured")[0])
            self.assertEqual(self.texts("#disks h3, h3 + article :is(h4, strong)"),
                             ["Rack rack2", "host3", f"{MARKUP} (node 3)"])
            cluster.ctl("host host3 site east")
            cluster.wait("the site heads its rack", lambda: [
                text.split(",")[0] for text in self.texts("#disks h3")
            ] == ["Site east: up", "Rack rack2"])
            for button, first in (("size", f"vm{VOLUMES - 1}"), ("Next", f"vm{VOLUMES - 26}"),
                                  ("size", "vm1"), ("snapshots", "vm500"), ("used", VOLUME)):
                self.click(button)
                self.assertEqual(self.texts("#volumes td")[0], first, button)
            self.assertEqual(self.texts("#volumes td")[3], "3 MiB")
            self.driver.find_element("css selector", "#volumes input").send_keys("VM Sales")
            self.assertEqual(self.texts("#volumes td:first-child"), ["vm77"])
            cluster.ctl("volume vm77 delete vm77")
            cluster.wait("the list follows",
                         lambda: self.texts("#volumes .range") == ["Nothing found"])
            self.driver.get(self.driver.current_url + "#/volume/vm500")
            cluster.wait("its page shows", lambda: self.texts("#snapshots tbody tr"))

    def top_shows_the_load(self, cluster):
        cluster.ctl("volume idle create size 1G template t")
        cluster.ctl("attach volume idle client 1")
        expected = [(VOLUME, True), ("idle", False)]
        for order in ("iops", "throughput", "latency"):
            cluster.wait(f"top by {order} shows it", lambda order=order: expected == [
                (one["name"], one["perSecond"]["writes"] > 0)
                for one in cluster.ctl_json("top", "by", order)])
        rates = [disk["perSecond"] for disk in cluster.ctl_json("top disks by latency count 2")]
        first, second = (max(one["readP99Us"], one["writeP99Us"]) for one in rates)
        self.assertGreaterEqual(first, second)

    def plots_move(self, cluster):
        for figure in ("#requests", "#throughput", "#latency"):
            cluster.wait(f"{figure} shows writes", lambda figure=figure: any(
                digit in self.texts(f"{figure} span.write")[0] for digit in "123456789"))
            points = self.driver.execute_script(
                f"return document.querySelector('{figure} path.write').getAttribute('d')")
            peak = 100 - min(map(float, re.findall(r",([\d.]+)", points)))
            self.assertTrue(38 <= peak <= 100, peak)  # The axis ends at the next round number.
            self.assertEqual(len(set(self.texts(f"{figure} .y-axis small"))), 3)
        self.assertEqual(self.texts("#volumes td")[:3], ["test", "up", "256 MiB"])
        self.assertEqual(self.texts("#metadata td")[1:3], ["up", "leader"])
        capacity = cluster.ctl_json("template", "status")[0]["stored"]["capacity"]
        self.assertEqual(self.texts("#templates td")[3], f"{capacity / 2**20:.0f} MiB")
        time.sleep(120 if WORKSPACE else 0)
        self.click("24 hours")
        cluster.wait("the day shows writes and space", lambda: all(
            re.search("[1-9]", "".join(self.texts(shown)))
            for shown in ("#requests span.write", "#space span.read")))
        self.click("5 minutes")
        self.click("Measure again")
        cluster.wait("used space shows", lambda: self.texts("#volumes td")[3] not in ("-", "0 B"))
        self.driver.execute_script("scrollTo(0, 0)")
        self.draw("page.png")
        self.driver.find_element("link text", VOLUME).click()
        cluster.wait("the volume's own load shows", lambda: self.texts("#facts") and re.search(
            "[1-9]", "".join(self.texts("#requests span.write"))))
        time.sleep(60 if WORKSPACE else 0)
        self.draw("page-volume.png")
        self.driver.back()

    def a_killed_node_shows(self, cluster):
        began = time.monotonic()
        cluster.nodes[2].kill()
        cluster.wait("the page shows it", lambda: "node 2 is down" in self.texts("#findings")[0],
                     poll_s=0.02)
        report_time("dashboard update after a node is killed", time.monotonic() - began)
        self.says_what_status_says(cluster)
        self.assertEqual(self.texts("#disks td[class]"), ["up", "out", "up"])
        self.assertEqual(self.texts("#disks article.down h4"), ["host2"])
        self.resize(360, 760)
        self.driver.find_element("css selector", "#findings summary").click()
        time.sleep(1.5)  # Past the next answer: it stays open.
        self.assertIn("systemctl restart storpool_node", self.texts("#findings [open] pre"))
        self.assertLessEqual(
            self.driver.execute_script("return document.documentElement.scrollWidth"), 360)
        self.draw("page-phone.png")

    def users_text_stays_text(self, cluster):
        cluster.ctl("maintenance", "set", "node", "2", "duration", "1h", "description", MARKUP)
        cluster.wait("the description shows", lambda: MARKUP in self.texts("#findings")[0])
        self.assertEqual(self.texts("img"), [])


if __name__ == "__main__":
    unittest.main()
