"""The status page in headless Chromium. `bazel run` of it draws the pictures of the guide anew."""

import contextlib
import os
import shutil
import time
import unittest

from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from tests.chaos.time_limits import report_time
from tests.integration.load import Load
from tests.monitoring.monitored import MonitoredCluster
from tests.monitoring.prometheus import make_token

WORKSPACE = os.environ.get("BUILD_WORKSPACE_DIRECTORY")
MARKUP = "<img src=x onerror=alert(1)> & <b>ü</b>"


@contextlib.contextmanager
def browser(folder):
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    for flag in ("headless", "disable-gpu", "disable-quic", "no-first-run", "disable-sync",
                 "disable-background-networking", "disable-component-update", "no-proxy-server",
                 "disable-dev-shm-usage", "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                 f"user-data-dir={folder}/chromium",
                 *(["no-sandbox"] if os.geteuid() == 0 else [])):
        options.add_argument(f"--{flag}")
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    service = Service(shutil.which("chromedriver"), env={**os.environ, "HOME": folder})
    driver = webdriver.Chrome(service=service, options=options)
    try:
        yield driver
    finally:
        driver.quit()


class PageTest(unittest.TestCase):
    def texts(self, selector):
        return self.driver.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector)

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def draw(self, name):
        if WORKSPACE:
            self.driver.save_screenshot(os.path.join(WORKSPACE, "docs", "pictures", name))

    def says_what_status_says(self, cluster):
        def is_same():
            status = cluster.status()
            shown = self.texts("#findings details:not(.note) summary span")
            return (self.texts("#summary") == [status["summary"]]
                    and sorted(shown) == sorted(status["reasons"] + status["warnings"]))

        cluster.wait("the page says what status says", is_same)

    def test_the_page(self):
        with MonitoredCluster() as cluster, browser(cluster.folder) as self.driver:
            self.resize(1100, 760)
            address = cluster.metrics["metadata"]
            self.driver.get(f"http://anybody:{make_token(cluster)}@{address}/")
            cluster.wait_healthy()
            self.says_what_status_says(cluster)
            with Load(cluster, self):
                self.plots_move(cluster)
                self.a_killed_node_shows(cluster)
            self.users_text_stays_text(cluster)
            loaded = self.driver.execute_script(
                "return performance.getEntriesByType('resource').map(e => new URL(e.name).host)")
            self.assertEqual(set(loaded), {address})
            # Chromium's own start page logs that there is no network.
            self.assertEqual([entry for entry in self.driver.get_log("browser")
                              if not entry["message"].startswith("chrome://")], [])
            cluster.metadata.kill()
            cluster.wait("the page says that it is old",
                         lambda: self.texts(".stale #verdict") == ["Metadata does not answer"])

    def plots_move(self, cluster):
        for figure in ("#requests", "#throughput", "#latency"):
            cluster.wait(f"{figure} shows writes", lambda figure=figure: any(
                digit in self.texts(f"{figure} span.write")[0] for digit in "123456789"))
            points = self.driver.execute_script(
                f"return document.querySelector('{figure} polyline.write').getAttribute('points')")
            self.assertIn(0, [float(point.split(",")[1]) for point in points.split()])
        self.assertEqual(self.texts("#volumes td")[:3], ["test", "up", "256 MiB"])
        time.sleep(120 if WORKSPACE else 0)
        self.draw("page.png")

    def a_killed_node_shows(self, cluster):
        began = time.monotonic()
        cluster.nodes[2].kill()
        cluster.wait("the page shows it", lambda: "node 2 is down" in self.texts("#findings")[0],
                     poll_s=0.02)
        report_time("dashboard update after a node is killed", time.monotonic() - began)
        self.says_what_status_says(cluster)
        self.assertEqual(self.texts("#disks td[class]"), ["up", "out", "up"])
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
