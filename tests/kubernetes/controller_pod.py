"""Runs the containers of the installed controller Deployment as processes on this machine.

Arguments, environment, Secret and service account come from the API server. The sidecars are too
large to run in an emulated guest.
"""
import base64
import os
import re
from typing import Any

from tests.kubernetes.control_plane import ControlPlane

PROGRAM = "daemons/csi/storpool_csi"


def template(kubernetes: ControlPlane) -> Any:
    return kubernetes.get("-n storpool deployment/storpool-csi-controller")["spec"]["template"]


def start(kubernetes: ControlPlane) -> None:
    pod = template(kubernetes)["spec"]
    token = kubernetes.shell(f"kubectl -n storpool create token {pod['serviceAccountName']} "
                             "--duration=4h")
    in_cluster = (f"--kubeconfig={kubernetes.kubeconfig('sidecar', token)}",
                  "--leader-election-namespace=storpool")

    def secret(name: str) -> dict[str, str]:
        data = kubernetes.get(f"-n storpool secret/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def value_of(variable: Any) -> str:
        if source := variable.get("valueFrom", {}).get("secretKeyRef"):
            return secret(source["name"])[source["key"]]
        return str(variable["value"])

    for volume in pod["volumes"]:
        if "secret" in volume:
            for key, text in secret(volume["secret"]["secretName"]).items():
                kubernetes.write(f"volumes/{volume['name']}/{key}", text)
    for container in pod["containers"]:
        environment = [f"{one['name']}={value_of(one)}" for one in container.get("env", ())]
        name = container["image"].split("/")[-1].split(":")[0]
        command = ([os.path.abspath(PROGRAM)] if name == "storpool-csi" else
                   [f"{kubernetes.cache}/sidecars/{name}", *in_cluster])
        words = [*environment, *command, *container["args"]]
        for mount in container["volumeMounts"]:
            words = [re.sub(f"(=|=unix://){mount['mountPath']}/",
                            rf"\1{kubernetes.directory}/volumes/{mount['name']}/", word)
                     for word in words]
        kubernetes.spawn(container["name"], "env", "-i", *words)
