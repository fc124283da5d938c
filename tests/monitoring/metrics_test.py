"""Prometheus and promtool are content with what the daemons show, and nobody else gets it."""

import base64
import json
import os
import re
import ssl
import subprocess
import unittest
import urllib.request

from tests.integration.fixture import VOLUME, restart
from tests.integration.load import Load
from tests.integration.offline import qemu_io
from tests.monitoring.monitored import MonitoredCluster
from tests.monitoring.prometheus import RULES, Prometheus, get, make_token


def promtool(*words, text=None):
    done = subprocess.run(["promtool", *words], input=text, capture_output=True, text=True,
                          check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def total(text, name, **labels):
    return sum(float(line.rsplit(" ", 1)[1]) for line in text.splitlines()
               if re.match(rf"storpool_{name}[{{ ]", line)
               and all(f'{key}="{value}"' in line for key, value in labels.items()))


class MetricsTest(unittest.TestCase):
    def test_each_rule_is_tested(self):
        promtool("check", "rules", RULES)
        tests = RULES.replace(".yml", "_test.yml")
        promtool("test", "rules", tests)
        with open(RULES, encoding="utf-8") as rules, open(tests, encoding="utf-8") as cases:
            self.assertEqual(set(re.findall(r"alert: (\w+)", rules.read())),
                             set(re.findall(r'alertname="(\w+)"', cases.read())))

    def test_twelve_disks(self):
        with MonitoredCluster(disks_per_node=4, disk_size="256M") as cluster:
            token = make_token(cluster)
            cluster.wait_healthy()
            # Behind the blocks that Load writes, and verifies also if it has not.
            qemu_io(cluster, VOLUME, "write 16M 4k", "write 32M 8k", "read 16M 4k")
            text = ""
            for address in cluster.metrics.values():
                status, one = get(f"http://{address}/metrics", f"Bearer {token}")
                self.assertEqual(status, 200, one)
                promtool("check", "metrics", text=one)
                text += one
            self.requests_are_counted_at_each_hop(text)
            with open("docs/operations/monitoring.md", encoding="utf-8") as page:
                told = set(re.findall(r"`(\w+)`", page.read()))
            self.assertEqual(set(re.findall(r"# TYPE storpool_(\w+)", text)) - told, set())
            self.board_has_data(cluster, token)

    def requests_are_counted_at_each_hop(self, text):
        count = "request_seconds_count"
        self.assertEqual(total(text, f"volume_{count}", volume=VOLUME, op="write"), 2)
        self.assertEqual(total(text, "client_bytes_total", op="write"), 12288)
        self.assertEqual(total(text, f"client_{count}", op="read"), 1)
        self.assertEqual(total(text, f"disk_{count}", hop="store", op="write"), 6)
        self.assertEqual(total(text, f"disk_{count}", hop="store", op="read"), 1)
        self.assertEqual(total(text, f"disk_{count}", hop="mirrors"), 2)
        self.assertGreaterEqual(total(text, f"disk_{count}", hop="drive", op="write"), 6)
        self.assertGreater(total(text, "client_request_seconds_sum", op="write"),
                           total(text, "disk_request_seconds_sum", hop="mirrors"))
        self.assertEqual((total(text, "disk_up"), total(text, "healthy")), (12, 1))
        self.assertEqual([total(text, name, host="host1")
                          for name in ("host_up", "node_info", "client_info")], [1, 1, 1])

    def board_has_data(self, cluster, token):
        prometheus = Prometheus(cluster.folder, list(cluster.metrics.values()), "1s")
        prometheus.use_token(token)
        with open("daemons/monitoring/grafana.json", encoding="utf-8") as file:
            panels = json.load(file)["panels"]
        queries = [target["expr"].replace("$__rate_interval", "10s")
                   for panel in panels for target in panel["targets"]]
        with prometheus.running():
            cluster.wait("all daemons are read", lambda: prometheus.values("sum(up)") == [5])
            with Load(cluster, self):
                for query in queries:
                    cluster.wait(query, lambda query=query: any(
                        value >= 0 for value in prometheus.values(query)))
                cluster.wait("the list has latencies", lambda: any(
                    disk["perSecond"]["writeP99Us"] > 0
                    for disk in cluster.ctl_json("disk", "list", "performance").values()))

    def test_only_tokens_that_hold_get_in(self):
        with MonitoredCluster(nodes=1, replication=1) as cluster:
            token = make_token(cluster)
            basic = "Basic " + base64.b64encode(f"anybody:{token}".encode()).decode()
            urls = [f"http://{address}/metrics" for address in cluster.metrics.values()]
            urls += [f"http://{cluster.metrics['metadata']}/{path}" for path in ("", "state")]

            def all_say(status, authorization):
                cluster.wait(f"all answer {status}", lambda: {
                    get(url, authorization)[0] for url in urls} == {status})

            for wrong in ("", "Bearer ", f"Bearer {token}x", "Basic !", f"Basic {token}"):
                all_say(401, wrong)
            all_say(200, basic)
            self.assertEqual(get(urls[1] + "x", basic)[0], 404)
            self.over_tls(cluster, basic)
            cluster.ctl("token", "monitoring", "delete", "monitoring")
            all_say(401, basic)
            cluster.ctl("access", "unlock")
            all_say(200, "")

    def over_tls(self, cluster, authorization):
        node, address = cluster.nodes[1], cluster.metrics["node1"]
        restart(cluster, node, metrics=f"https://{address}")
        folder = os.path.join(cluster.folder, "certificates")
        cluster.ctl(f"--cluster={cluster.cluster_file}", "access", "certificate", "me", folder)
        context = ssl.create_default_context(cafile=os.path.join(folder, "ca-cert.pem"))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        opener.addheaders = [("Authorization", authorization)]
        with opener.open(f"https://{address}/metrics", timeout=20) as answer:
            self.assertIn(b"storpool_disk_free_bytes", answer.read())
        restart(cluster, node, metrics=address)


if __name__ == "__main__":
    unittest.main()
