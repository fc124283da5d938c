"""The chart's storage and client pods as processes on loopback, with a stand-in for the API."""
import base64
import http.server
import json
import os
import ssl
import subprocess
import threading
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import]

from daemons.csi.manifests import HOSTS
from tests.integration.fixture import programs

PROGRAMS = programs() | {"storpool_pod": os.path.abspath("daemons/pod/storpool_pod")}
CONTAINERS = {container["name"]: container
              for one in yaml.safe_load_all(Path("daemons/csi", HOSTS).read_text("utf-8"))
              for container in one["spec"]["template"]["spec"]["containers"]}


class Api(http.server.HTTPServer):
    """Has Secrets with versions, and the Deployment. Writes the service account to `folder`."""

    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder, self.version, self.is_down, self.is_installed = folder, 0, False, True
        self.secrets: dict[str, Any] = {}
        for name in ("token", "namespace"):
            (folder / name).write_text("storpool", "ascii")
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
                       "-subj /CN=test -addext subjectAltName=IP:127.0.0.1 -keyout key -out ca.crt",
                       shell=True, cwd=folder, capture_output=True, check=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "ca.crt", folder / "key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def value(self, name: str, key: str) -> str:
        return base64.b64decode(self.secrets.get(name, {}).get("data", {}).get(key, "")).decode()

    def answer(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        name = body["metadata"]["name"] if method == "POST" else path.split("/")[-1]
        if self.is_down or not self.is_installed:
            return 503 if self.is_down else 403, {}
        if "/secrets" not in path:
            return 200, {"metadata": {"name": name, "uid": "1"}, "spec": {"replicas": 3}}
        present = self.secrets.get(name, {"metadata": {"resourceVersion": ""}})
        if method == "GET":
            return 200 if name in self.secrets else 404, present
        if body["metadata"]["resourceVersion"] != present["metadata"]["resourceVersion"]:
            return 409, {}
        self.version += 1
        body["metadata"]["resourceVersion"] = str(self.version)
        self.secrets[name] = body
        volume = self.folder / name  # as kubelet mounts it
        volume.mkdir(exist_ok=True)
        for key in body.get("data", ()):
            (volume / "new").write_text(self.value(name, key), "utf-8")
            (volume / "new").rename(volume / key)
        return 200, body


class Handler(http.server.BaseHTTPRequestHandler):
    server: Api

    def answer(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        status, value = self.server.answer(self.command, self.path, body)
        text = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_PUT = do_PATCH = answer

    def log_message(self, *_: Any) -> None:
        pass


class Pod:
    """`edits` replace pieces of its arguments, as other values would."""

    def __init__(self, api: Api, role: str, number: int,
                 paths: dict[str, str] = PROGRAMS) -> None:
        self.api, self.role, self.programs = api, role, paths
        self.node, self.ip = f"node{number}", f"127.0.0.{number + 1}"
        self.root = api.folder / self.node
        self.directory, self.status = self.root / role, self.root / f"{role}-pod"
        self.status.mkdir(parents=True)
        self.edits: dict[str, str] = {}
        self.process: subprocess.Popen[bytes] | None = None

    def command(self, words: list[str]) -> list[str]:
        text = json.dumps([*words, f"--status_folder={self.status}",
                           f"--service_account={self.api.folder}"])
        for old, new in {"/var/lib/storpool-kubernetes": self.root, "/run/storpool": self.root,
                         "/join": self.api.folder / "storpool-client", "$(POD)": self.node,
                         "$(NODE)": self.node, "$(NODE_IP)": self.ip, **self.edits}.items():
            text = text.replace(old, str(new))
        return [self.programs["storpool_pod"], *json.loads(text)[1:]]

    def start(self) -> None:
        container = CONTAINERS[self.role]
        folders = map(os.path.dirname, self.programs.values())
        environment = {
            **{one["name"]: one["value"] for one in container["env"]
               if one["name"].startswith("STORPOOL_POD_")},
            "PATH": ":".join([*folders, "/usr/sbin", "/usr/bin"]),
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(self.api.server_port)}
        with open(self.status / "log", "ab") as log:
            self.process = subprocess.Popen(self.command(container["command"] + container["args"]),
                                            env=environment, stdout=log, stderr=log)

    def has_ended(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def terminate(self) -> None:
        assert self.process is not None
        self.process.terminate()

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        (self.status / "state").unlink(missing_ok=True)

    def read(self, name: str) -> str:
        """"state" as the probe reads it, "message" or "log"."""
        path = self.status / name
        return path.read_text("utf-8") if path.exists() else ""

    def probe(self) -> subprocess.CompletedProcess[str]:
        words = CONTAINERS[self.role]["readinessProbe"]["exec"]["command"]
        return subprocess.run([word.replace("/run/pod", str(self.status)) for word in words],
                              capture_output=True, text=True, check=False)

    def run(self, command: str) -> str:
        """A storpoolctl command, as by kubectl exec."""
        done = subprocess.run([self.programs["storpoolctl"], *command.split()[1:]], text=True,
                              env={"STORPOOL_CONFIG": f"{self.status}/storpool.conf"},
                              capture_output=True, timeout=180, check=False)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return done.stdout
