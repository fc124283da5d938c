"""Debian's Prometheus on loopback, reading the daemons of a test's cluster."""

import contextlib
import json
import os
import re
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

from tests.chaos.network import dies_with_us
from tools.cluster import Cluster, Process, free_port

RULES = "daemons/monitoring/alerts.yml"
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(url: str, authorization: str = "") -> tuple[int, str]:
    request = urllib.request.Request(url, headers={"Authorization": authorization})
    try:
        with DIRECT.open(request, timeout=20) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def make_token(cluster: Cluster, name: str = "monitoring") -> str:
    return str(cluster.ctl_json("token", name, "create", "role", "read")["token"])


def name_of(process: Process) -> str:
    return f"{process.role}{process.number or ''}"


def rules_in_a_hurry() -> str:
    """What takes minutes takes seconds."""
    with open(RULES, encoding="utf-8") as rules:
        return re.sub(r"\[(5m|1h)\]", "[3s]", re.sub(r" *for: \w+\n", "", rules.read()))


class Prometheus:
    def __init__(self, folder: str, targets: list[str], every: str) -> None:
        self.folder, self.address = folder, f"127.0.0.1:{free_port()}"
        self.use_token("")
        self._write("rules.yml", rules_in_a_hurry())
        self._write("config.yml", json.dumps({
            "global": {"scrape_interval": every, "evaluation_interval": every},
            "rule_files": ["rules.yml"],
            "scrape_configs": [{"job_name": "storpool", "static_configs": [{"targets": targets}],
                                "authorization": {"credentials_file": "token"}}]}))

    def _write(self, name: str, text: str) -> None:
        with open(os.path.join(self.folder, name), "w", encoding="utf-8") as file:
            file.write(text)

    def use_token(self, token: str) -> None:
        self._write("token", token)

    @contextlib.contextmanager
    def running(self) -> Iterator[subprocess.Popen[bytes]]:
        command = ["prometheus", "--config.file=config.yml", "--storage.tsdb.path=data",
                   f"--web.listen-address={self.address}", "--log.level=error"]
        with subprocess.Popen(dies_with_us(command), cwd=self.folder) as process:
            try:
                while process.poll() is None and not self._is_ready():
                    time.sleep(0.1)
                yield process
            finally:
                process.kill()

    def _is_ready(self) -> bool:
        with contextlib.suppress(OSError):
            return get(f"http://{self.address}/-/ready")[0] == 200
        return False

    def _ask(self, path: str) -> Any:
        status, text = get(f"http://{self.address}/api/v1/{path}")
        assert status == 200, text
        return json.loads(text)["data"]

    def values(self, query: str) -> list[float]:
        found = self._ask("query?" + urllib.parse.urlencode({"query": query}))["result"]
        return [float(one["value"][1]) for one in found]

    def firing(self) -> set[str]:
        return {alert["labels"]["alertname"].removeprefix("Storpool")
                for alert in self._ask("alerts")["alerts"] if alert["state"] == "firing"}
