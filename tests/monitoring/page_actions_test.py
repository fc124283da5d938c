"""The dashboard's actions in Chromium, with their effects checked by storpoolctl.

If PAGE_PICTURES names a directory, every page is drawn there, healthy and with a host down.
"""
import json
import os
import shlex
import signal
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.common.keys import Keys

from tests.backup.fixture import BridgedCluster
from tests.integration.aging import AgedCluster
from tests.integration.fixture import (
    LONG,
    MIB,
    RunningCluster,
    only_if_long,
    programs,
    report_left_out,
)
from tests.integration.load import Load
from tests.integration.shared_metadata import SharedMetadata
from tests.monitoring.browser import MARKUP, BrowserTest, browser
from tests.monitoring.monitored import WithMetrics

PICTURES = os.environ.get("PAGE_PICTURES")
PAGES = ("", "volumes", "snapshots", "hosts", "backups", "backups/db", "trash", "audit",
         "volume/db", "volume/db-1", "host/host1", "host/host2", "disk/101", "disk/201")


class WithEverything(BridgedCluster, WithMetrics):
    pass


class WithThreeDaemons(WithMetrics, SharedMetadata):
    pass


def of_kind(kind, base=RunningCluster, **options):
    class Fixture(base):
        def new_cluster(self):
            cluster = kind(self.folder, programs(), sparse=True, disk_size="1G", **options)
            cluster.metrics = {}
            return cluster
    return Fixture(size_mib=32)


class ActionsTest(BrowserTest):
    def start(self, fixture):
        folder = self.enterContext(tempfile.TemporaryDirectory(
            dir=os.environ.get("TEST_TMPDIR"), ignore_cleanup_errors=True))
        with ThreadPoolExecutor(1) as pool:
            driver = pool.submit(self.enterContext, browser(folder))
            self.cluster = self.enterContext(fixture)
        self.driver = driver.result()
        self.address = self.cluster.metrics["metadata"]
        self.ctl, self.ask = self.cluster.ctl, self.cluster.ctl_json
        self.by_command = False
        self.resize(1200, 900)

    def wait(self, what, condition):
        try:
            self.cluster.wait(what, condition, 40)
        except TimeoutError:
            self.fail(f"{what}: {self.texts('body')} {self.console_errors()}")

    def sign_in(self, words):
        """The first token goes to the browser's own prompt, later ones to the page."""
        name = words.split()[0]
        token = self.ctl(f"token {name} create {words.removeprefix(name)}").strip()
        if self.address in self.driver.current_url:
            self.click("Use a token")
            self.driver.switch_to.active_element.send_keys(token, Keys.ENTER)
        else:
            self.driver.get(f"http://anybody:{token}@{self.address}/")
        self.wait("it is signed in", lambda: f"token {name}," in "".join(self.texts("#who")))
        return token

    def visit(self, page):
        self.driver.execute_script("location.hash = arguments[0]", f"#/{page}")
        self.wait("the page is drawn", lambda: self.texts(f"main > [data-key='#/{page}']"))

    def open(self, page, text, within="main"):
        def press():
            action = self.driver.execute_script(
                "return [...document.querySelectorAll(arguments[0])]"
                ".find(e => e.textContent == arguments[1])", f"{within} .action", text)
            try:
                if action:
                    action.send_keys(Keys.ENTER)
            except StaleElementReferenceException:  # New data have arrived meanwhile.
                return False
            return action
        self.visit(page)
        self.wait(f"{page} offers {text}", press)

    def fill(self, **values):
        for name, value in values.items():
            field = self.driver.find_element("css selector", f"dialog [name={name}]")
            if field.tag_name == "input":
                field.clear()
                field.send_keys(value)
                continue
            steps = self.texts(f"[name={name}] option").index(value)
            field.send_keys(Keys.HOME, Keys.DOWN * steps)

    def submit(self):
        self.driver.find_element("css selector", "#buttons button").send_keys(Keys.ENTER)

    def act(self, page, text, within="main", confirm=None, loses=None, **values):
        """By the keyboard alone; or else runs the dialog's storpoolctl line."""
        self.open(page, text, within)
        self.fill(**values)
        self.assertEqual(bool(self.texts("#loss")), bool(confirm))
        if confirm:
            self.wait("the loss is named", lambda: loses in self.texts("#loss")[0])
            self.fill(confirmation=confirm[:-1])
            self.submit()
            self.assertEqual(self.texts("dialog[open] #outcome"), [""])
            self.fill(confirmation=confirm)
        if self.by_command:
            self.ctl(*shlex.split(self.texts("#command")[0])[1:])
            self.driver.switch_to.active_element.send_keys(Keys.ESCAPE)
            self.driver.refresh()
        else:
            self.submit()
        self.wait(f"{text} is done", lambda: not self.texts("dialog[open]"))

    def post(self, token, method, body, **headers):
        request = urllib.request.Request(
            f"http://{self.address}/api/{method}", json.dumps(body).encode(),
            {name.replace("_", "-"): value for name, value in {
                "Authorization": token and f"Bearer {token}", "Storpool_Request_Id": "none",
                **headers}.items() if value})
        try:
            with urllib.request.urlopen(request) as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code

    def names(self, what):
        return {one["name"] for one in self.ask(f"{what} list")}

    def prepare(self):
        self.start(of_kind(WithEverything, AgedCluster, nodes=4))
        self.cluster.write_location("offsite", f"{self.cluster.folder}/backups")
        os.mkdir(f"{self.cluster.folder}/backups")
        for command in ("location offsite add", "mgmtConfig trashRetention 24h",
                        "template two create replication 2"):
            self.ctl(command)
        self.sign_in("alice role admin")

    def change_volumes(self):
        cluster = self.cluster
        self.act("volumes", "Create volume", name="db", size="64M", template="t")
        cluster.attach("db")
        data = cluster.write("db", 0, os.urandom(MIB))
        self.act("volume/db", "Snapshot", name="db-1")
        cluster.write("db", 0, bytes(MIB))
        self.act("volume/db", "Resize", size="1.5G")
        self.assertEqual(self.ask("volume db info")["size"], 1536 * MIB)
        self.wait("the size shows", lambda: "1.5 GiB" in self.texts("#facts dd"))
        cluster.detach("db")
        self.act("volume/db", "Resize", size="32M", confirm="db", loses="The last 1.5 GiB")
        self.act("volume/db", "Limit", iops="5000", bw="80M")
        self.act("volume/db", "Revert", confirm="db", loses="Everything written to db since")
        info = self.ask("volume db info")
        self.assertEqual((info["size"], info["iops"], info["bw"]), (32 * MIB, 5000, 80 * 1024))
        self.act("volume/db", "Clone", "#snapshots", name="of-snapshot")
        self.act("volume/db", "Clone", "#facts", name="of-volume")
        self.ctl("volume of-snapshot snapshot")
        self.act("volume/db", "Back up")
        self.act("volume/db", "Restore", name="restored")
        self.wait("it is restored", lambda: "restored" in self.names("volume"))
        self.visit("volume/db")
        self.wait("the clones show",
                  lambda: self.texts("#clones a") == ["of-snapshot", "of-volume"])
        self.act("volume/of-volume", "Move", template="two")
        self.assertEqual(self.ask("volume of-volume info")["templateName"], "two")
        self.act("volume/restored", "Delete", "#facts", "restored", "24 h in the trash")
        self.assertNotIn("restored", self.names("volume"))
        self.act("trash", "Undelete", name="back")
        for name in ("db", "of-snapshot", "of-volume", "back"):
            cluster.attach(name)
            self.assertTrue(cluster.read(name)[:MIB] == data, name)
        cluster.detach("back")
        self.ctl("volume back delete back")
        self.driver.refresh()
        self.act("trash", "Purge", confirm="back", loses="for good")
        self.assertFalse(self.ask("trash list"))
        self.act("volume/of-snapshot", "Delete", "#snapshots", next(
            name for name in self.names("snapshot") if name.startswith("of-snapshot@")), "for good")
        self.assertFalse([name for name in self.names("snapshot") if name.startswith("of-snap")])

    def change_hosts(self):
        self.act("disk/401", "Drain")
        self.assertEqual(self.ask("disk 401 info")["softEject"], "on")
        self.act("disk/401", "Stop draining")
        self.assertEqual(self.ask("disk 401 info")["softEject"], "off")
        self.wait("node 2 may stop", lambda: self.ctl("maintenance check node 2"))
        self.act("host/host2", "Start maintenance", time="2h", description=MARKUP)
        (node,) = self.ask("maintenance list")["nodes"]
        self.assertEqual((node["nodeId"], node["duration"], node["description"]), (2, 7200, MARKUP))
        self.wait("the reason shows", lambda: MARKUP in self.texts("#facts")[0])
        self.act("host/host2", "Complete maintenance")
        self.assertFalse(self.ask("maintenance list")["nodes"])
        self.wait("node 2 may stop", lambda: self.ctl("maintenance set node 2 duration 1h"))
        self.visit("")
        finding = "#findings [data-key='maintenance node 2']"
        self.wait("its finding shows", lambda: self.texts(finding))
        self.driver.find_element("css selector", f"{finding} summary").click()
        self.act("", "Complete the maintenance of node 2", finding)
        self.assertFalse(self.ask("maintenance list")["nodes"])

    def test_each_action_and_who_may_use_it(self):
        self.prepare()
        self.change_volumes()
        self.change_hosts()
        self.visit("audit")
        self.wait("the audit log has it", lambda: self.texts("#audit td")[1:4] == [
            "token alice127.0.0.1, dashboard", "MaintenanceCompletenode: 2", "done"])
        self.assertEqual((self.texts("img"), [error for error in self.console_errors()
                                              if "404" not in error]), ([], []))
        self.open("volume/db", "Revert")
        self.fill(confirmation="db")
        self.submit()
        self.wait("the refusal shows", lambda: "attached" in self.texts("#outcome")[0])
        self.driver.switch_to.active_element.send_keys(Keys.ESCAPE)
        if LONG:
            self.check_changes_behind_dialogs()
            self.check_what_goes_with_a_volume()
        else:
            report_left_out("changes behind open dialogs, and what is deleted with a volume")
        self.check_other_origins()
        self.check_other_tokens()

    def submit_after(self, commands, outcome, **values):
        """Somebody else runs the commands while the dialog is open."""
        self.fill(**values)
        for command in commands:
            self.ctl(command)
        self.submit()
        self.wait(f"it says {outcome}", lambda: outcome in "".join(
            self.texts("dialog[open] #outcome, #notice")))
        self.driver.switch_to.active_element.send_keys(Keys.ESCAPE)

    def check_changes_behind_dialogs(self):
        for command in ("volume r create size 1M template t", "volume r snapshot r-1"):
            self.ctl(command)
        replace = ("volume r delete r skipTrash", "volume r create parent r-1")
        self.open("volume/r", "Revert")
        self.submit_after(replace, "does not exist", confirmation="r")
        for text, values in (("Move", {"template": "two"}), ("Resize", {"size": "2M"}),
                             ("Limit", {"iops": "9"}), ("Snapshot", {}), ("Clone", {})):
            self.driver.refresh()
            self.open("volume/r", text, "#facts")
            if text == "Move":
                self.assertEqual(self.texts("#warning"), ["Its 3 copies become 2."])
            self.submit_after(replace, "does not exist", **values)
        self.driver.refresh()
        self.open("volume/r", "Limit")
        self.submit_after(["volume r update bw 10M"], "were set", iops="100")
        info = self.ask("volume r info")
        self.assertEqual((info["iops"], info["bw"]), (100, 10 * 1024))
        self.driver.refresh()
        self.open("volume/r", "Delete", "#facts")
        self.wait("it promises the trash", lambda: "24 h" in self.texts("#loss")[0])
        self.submit_after(["mgmtConfig trashRetention 0"], "Read it again", confirmation="r")
        self.assertIn("r", self.names("volume"))
        self.ctl("mgmtConfig trashRetention 24h")

    def check_what_goes_with_a_volume(self):
        for command in ("snapshot r-2", "snapshot r-3", "revert r-2", "snapshot r-bound bound"):
            self.ctl(f"volume r {command}")
        self.driver.refresh()
        self.wait("those that the revert has left are listed",
                  lambda: self.texts("#snapshots a") == ["r-bound", "r-3", "r-2"])
        self.act("volume/r", "Delete", "#facts", "r", "from them: r-bound.")
        self.act("trash", "Purge", confirm="r", loses="from them: r-bound.")
        self.visit("snapshots")
        self.wait("those without a volume are listed", lambda: [
            name for name in self.texts("#snapshots td:first-child a") if name.startswith("r-")
        ] == ["r-3", "r-2", "r-1"])
        self.open("backups/db", "Restore")
        self.fill(name="db")
        self.wait("it objects", lambda: self.texts("#warning") == ["The name db is in use."])

    def check_other_origins(self):
        token = self.ctl("token script create role admin").strip()
        body = {"name": "forged", "sizeBytes": MIB, "templateName": "t"}
        for headers in ({"Origin": "http://example.com"}, {"Origin": "null"},
                        {"Sec_Fetch_Site": "same-site"}, {"Storpool_Request_Id": ""}):
            self.assertEqual(self.post(token, "VolumeCreate", body, **headers), 403, headers)
        self.assertEqual(self.post(token, "TokenCreate", {"name": "x"}), 404)
        self.assertEqual(self.post("", "VolumeCreate", body), 401)
        self.ctl("access unlock")
        self.assertEqual([self.post("", method, request) for method, request in (
            ("Status", {}), ("VolumeCreate", body), ("Audit", {}))], [200, 403, 403])
        self.ctl("access lock")
        self.assertNotIn("forged", self.names("volume"))

    def check_other_tokens(self):
        self.driver.refresh()
        self.ctl("project acme create")
        self.ctl("volume acme-own create size 1M template t")
        changes = {
            "VolumeCreate": {"name": "acme-new", "baseOn": "db"}, "VolumeDelete": {"name": "db"},
            "VolumeUpdate": {"name": "db", "sizeBytes": 2**31}, "DiskUpdate": {"disk": 101},
            "SnapshotCreate": {"volumes": [{"volume": "db"}]}, "VolumeUndelete": {"name": "db"},
            "VolumeRevert": {"name": "db", "toSnapshot": "db-1"}, "TrashPurge": {"name": "db"},
            "MaintenanceSet": {"node": 1, "durationSeconds": 9}, "MaintenanceComplete": {"node": 1},
            "BackupJobCreate": {"kind": "BACKUP", "location": "offsite", "volumes": ["db"]},
            "Audit": {"daemon": self.cluster.metadata_address}}
        before = self.ask("volume db info"), self.names("snapshot")
        for words, refusals, title in (("bob role read", {403}, "Volume db"),
                                       ("acme role operate project acme", {403, 404}, None)):
            token = self.sign_in(words)
            for page, shown in (("volume/db", title), ("disk/101", title and "Disk 101"),
                                ("host/host1", title and "Host host1")):
                self.visit(page)
                self.wait(f"{page} is loaded", lambda shown=shown: shown in self.texts("h2")
                          if shown else self.texts(".problem, main .faint"))
                self.assertEqual(self.texts(".action"), [])
            self.assertEqual({self.post(token, *change) for change in changes.items()}, refusals)
        self.assertEqual((self.ask("volume db info"), self.names("snapshot")), before)
        for path in ("state", "metrics", "backups", "history/cluster", "history/disk/101",
                     f"history/volume/{before[0]['globalId']}"):
            with self.assertRaises(urllib.error.HTTPError, msg=path):
                urllib.request.urlopen(urllib.request.Request(
                    f"http://{self.address}/{path}", headers={"Authorization": f"Bearer {token}"}))
        self.act("volume/acme-own", "Resize", size="2M")
        self.assertEqual(self.ask("volume acme-own info")["size"], 2 * MIB)
        self.visit("")
        self.wait("only its own is listed", lambda: self.texts("#volumes a") == ["acme-own"])
        self.assertEqual(self.texts(".problem, #disks"), [])

    @only_if_long
    def test_an_action_is_done_once_through_a_failover(self):
        self.start(of_kind(WithThreeDaemons))
        cluster = self.cluster
        cluster.share()
        leader = cluster.leader()
        follower = next(one for one in cluster.all_metadata() if one is not leader)
        self.address = cluster.metrics[f"metadata{follower.number or ''}"]
        self.sign_in("alice role admin")
        self.open("volume/test", "Snapshot")
        # The leader begins the snapshot, and waits for the client.
        os.kill(cluster.client.pid, signal.SIGSTOP)
        self.submit()
        audit = Path(cluster.folder_of(leader.number), "audit.log")
        cluster.wait("it has begun", lambda: "SnapshotCreate" in audit.read_text(), poll_s=0.01)
        time.sleep(0.3)
        leader.kill()
        os.kill(cluster.client.pid, signal.SIGCONT)
        self.wait("it says that it retries", lambda: "Trying again" in self.texts("#outcome")[0])
        self.wait("it ends", lambda: self.texts("#notice") == ["A snapshot of test was taken."])
        self.assertEqual(len(self.names("snapshot")), 1)
        self.visit("audit")
        self.wait("the gap is named", lambda: "Incomplete" in "".join(self.texts("#audit")))
        leader.start()
        self.wait("both attempts are listed", lambda: sum(
            "SnapshotCreate" in text for text in self.texts("#audit td")) >= 2)

    @only_if_long
    def test_the_storpoolctl_lines_do_the_same(self):
        self.prepare()
        self.by_command = True
        self.change_volumes()
        self.change_hosts()

    @only_if_long
    def test_every_page_fits_a_narrow_window_also_with_a_host_down(self):
        self.prepare()
        for command in ("volume db create size 1G template t tag owner=sales",
                        "volume db snapshot db-1", "volume copy create parent db-1",
                        "attach volume db client 1", "volume db backup offsite wait",
                        "schedule nightly set every 1d location offsite keepDaily 7",
                        "volume old create size 1G template t", "volume old delete old"):
            self.ctl(command)
        with Load(self.cluster, self):
            self.look_at_pages("healthy")
            self.cluster.nodes[2].kill()
            self.wait("it shows", lambda: "not healthy" in self.texts("#verdict")[0])
            self.look_at_pages("down")

    def look_at_pages(self, state):
        for page in PAGES:
            self.visit(page)
            self.wait(f"{page} is loaded", lambda: self.texts("main h2"))
            time.sleep(3 if PICTURES else 0.5)
            self.assertEqual(self.texts(".problem"), [], page)
            for width, scheme in ((360, "dark"), (1200, "light")):
                self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {
                    "features": [{"name": "prefers-color-scheme", "value": scheme}]})
                self.resize(width, 300)
                used, height = self.driver.execute_script(
                    "const {scrollWidth, scrollHeight} = document.documentElement;"
                    "return [scrollWidth, scrollHeight]")
                self.assertLessEqual(used, width, page)
                if PICTURES:
                    self.resize(width, height)
                    name = page.replace("/", "-") or "overview"
                    self.driver.save_screenshot(f"{PICTURES}/{state}-{width}-{name}.png")


if __name__ == "__main__":
    unittest.main()
