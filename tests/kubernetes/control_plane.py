"""A Kubernetes control plane and a storage cluster, as processes in a private network namespace.

The namespace has one bridge and no default route, so no program can reach another machine.
"""
import ctypes
import json
import os
import secrets
import subprocess
from pathlib import Path
from typing import Any

from tests.integration.aging import AgedCluster
from tests.integration.fixture import programs
from tests.kernel.small_guest import wait_for
from tests.runner.runner import CLONE_NEWNET
from tools.cluster import Cluster, CommandFailed, Process

BRIDGE, ADDRESS = "br0", "10.0.0.1"  # The address is the manual's first metadata host.
API_SERVICE = "10.96.0.1"
WORKER = "worker"
NODES = (WORKER, "node1", "node2", "node3", "node4")
SERVICE_ACCOUNT = "system:serviceaccount:storpool:storpool-csi"


def enter_network() -> None:
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace; run as root")
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    subprocess.run(f"ip link set lo up && ip link add {BRIDGE} up type bridge && "
                   f"ip address add {ADDRESS}/24 dev {BRIDGE} && "
                   f"ip address add {API_SERVICE} dev {BRIDGE}", shell=True, check=True)


class OnBridge(Cluster):
    def _node_address(self, _node: int) -> str:
        return f"{ADDRESS}:{self._port()}"

    def create(self) -> None:
        self.metadata_address = f"{ADDRESS}:7480"
        super().create()
        os.environ["STORPOOL_CLUSTER"] = self.cluster_file


class StorageCluster(AgedCluster):
    """Has the template that `storpoolctl cluster create` makes, beside the fixture's."""

    def new_cluster(self) -> Cluster:
        return OnBridge(self.folder, programs(), disk_size="4G", sparse=True)

    def prepare(self) -> None:
        super().prepare()
        self.cluster.ctl("template", "default", "create", "replication", "3")


class ControlPlane:
    """`cache` is the directory of programs.sh. Logs and keys go to `directory`."""

    def __init__(self, cache: Path, directory: Path, storage: Cluster) -> None:
        self.cache, self.directory, self.storage = cache, directory, storage
        self.processes: dict[str, Process] = {}
        self.tokens = {name: secrets.token_hex() for name in ("admin", *NODES)}
        self.environment = {
            "PATH": f"{directory}/bin:{cache}/programs/bin:/usr/bin:/bin", "HOME": str(directory),
            "KUBECONFIG": f"{directory}/admin.kubeconfig"}

    def write(self, name: str, content: Any) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content), "utf-8")
        return path

    def shell(self, script: str, text: str = "") -> str:
        """Runs a script as the administrator, with `text` as its input; returns its output."""
        done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], input=text, text=True,
                              capture_output=True, cwd=self.directory, env=self.environment,
                              timeout=600, check=False)
        if done.returncode != 0:
            raise CommandFailed(f"{script}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def succeeds(self, script: str) -> bool:
        return self.shell(f"if {{ {script}; }} >/dev/null; then echo yes; fi") == "yes"

    def apply(self, *objects: Any) -> None:
        self.shell("kubectl apply -f -",
                   json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def get(self, what: str) -> Any:
        return json.loads(self.shell(f"kubectl get -o json {what}"))

    def spawn(self, name: str, *command: object) -> None:
        process = Process(name, 0, [str(word) for word in command], f"{self.directory}/{name}.log")
        self.processes[name] = process
        process.start()

    def stop(self, *names: str) -> None:
        for name in names or list(self.processes):
            self.processes.pop(name).kill()

    def kubeconfig(self, user: str, token: str) -> Path:
        authority = self.shell("base64 -w0 server.pem")
        return self.write(f"{user}.kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": f"https://{ADDRESS}", "certificate-authority-data": authority}}],
            "users": [{"name": user, "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": user}}]})

    def start(self) -> None:
        self.write("bin/storpoolctl", f'#!/bin/sh\nexec {self.storage.programs["storpoolctl"]} '
                   f"--cluster={self.storage.cluster_file} "
                   f'--metadata={self.storage.metadata_address} "$@"\n').chmod(0o755)
        self.shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "
                   f"-subj /CN=test -addext subjectAltName=IP:{ADDRESS},IP:{API_SERVICE} "
                   "-keyout server.key -out server.pem")
        admin = f"--kubeconfig={self.kubeconfig('admin', self.tokens['admin'])}"
        self.spawn("etcd", "/usr/bin/etcd", f"--data-dir={self.directory}/etcd")
        self.start_api_server()
        wait_for("the API server is ready", lambda: self.succeeds("kubectl get --raw /readyz"), 180)
        self.shell(f"kubectl create -f {self.cache}/sidecars/crds\n"
                   "kubectl wait --for=condition=Established crd --all")
        binaries = self.cache / "programs/bin"
        alone = (admin, "--leader-elect=false", "--secure-port=0")
        # An emulated worker can miss its heartbeats while it starts containers.
        self.spawn("controller-manager", binaries / "kube-controller-manager", *alone,
                   f"--root-ca-file={self.directory}/server.pem", "--node-monitor-grace-period=5m")
        self.spawn("scheduler", binaries / "kube-scheduler", *alone)
        self.spawn("snapshot-controller", self.cache / "sidecars/snapshot-controller", admin)

    def start_api_server(self) -> None:
        tokens = self.write("tokens.csv", f"{self.tokens['admin']},admin,1,system:masters\n" +
                            "".join(f"{self.tokens[name]},system:node:{name},{name},system:nodes\n"
                                    for name in NODES))
        policy = self.write("audit.json", {
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
            "rules": [{"level": "Metadata", "users": [SERVICE_ACCOUNT]}]})
        key, certificate = self.directory / "server.key", self.directory / "server.pem"
        self.spawn(
            "api-server", self.cache / "programs/bin/kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={ADDRESS}",
            "--secure-port=443", f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}", f"--service-account-key-file={certificate}",
            f"--service-account-signing-key-file={key}", "--service-account-issuer=test",
            "--service-cluster-ip-range=10.96.0.0/24", f"--token-auth-file={tokens}",
            "--authorization-mode=Node,RBAC", "--allow-privileged",
            "--kubelet-preferred-address-types=InternalIP", f"--audit-policy-file={policy}",
            f"--audit-log-path={self.directory}/audit")

    def requests_of_sidecars(self) -> list[Any]:
        """The audit records of the chart's service account."""
        lines = (self.directory / "audit").read_text("utf-8").split("\n")[:-1]
        return [json.loads(line) for line in lines]
