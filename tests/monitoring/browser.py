"""The dashboard in headless Chromium. Under `bazel run`, tests draw the manual's pictures anew."""
import contextlib
import os
import shutil
import unittest

from selenium import webdriver
from selenium.webdriver.chrome.service import Service

WORKSPACE = os.environ.get("BUILD_WORKSPACE_DIRECTORY")
MARKUP = "<img src=x onerror=alert(1)> & <b>ü</b>"


@contextlib.contextmanager
def browser(folder):
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    for flag in ("headless", "disable-gpu", "disable-quic", "no-first-run", "disable-sync",
                 "disable-background-networking", "disable-component-update", "no-proxy-server",
                 "disable-dev-shm-usage", "host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                 # Unseen pages of its own, which would take much of its processor time.
                 "disable-extensions", "disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,"
                 "InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess",
                 f"user-data-dir={folder}/chromium",
                 *(["no-sandbox"] if os.geteuid() == 0 else [])):
        options.add_argument(f"--{flag}")
    options.add_experimental_option(
        "prefs", {"session.restore_on_startup": 4, "session.startup_urls": ["about:blank"]})
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    service = Service(shutil.which("chromedriver"), env={**os.environ, "HOME": folder})
    driver = webdriver.Chrome(service=service, options=options)
    try:
        yield driver
    finally:
        driver.quit()


class BrowserTest(unittest.TestCase):
    def texts(self, selector):
        return self.driver.execute_script(
            "return [...document.querySelectorAll(arguments[0])].map(e => e.textContent)", selector)

    def resize(self, width, height):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def draw(self, name):
        if WORKSPACE:
            self.driver.save_screenshot(os.path.join(WORKSPACE, "docs", "pictures", name))

    def click(self, text):
        self.driver.find_element("xpath", f"//button[.='{text}']").click()

    def console_errors(self):
        """Chromium's own start page logs that there is no network."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if not entry["message"].startswith("chrome://")]
