#!/usr/bin/env python3
"""Generates the manifests in kubernetes/ from the Helm chart in chart/.

It also records the checksums of both, so that a test without Helm notices a change to either.
"""
import argparse
import hashlib
import re
import subprocess
import sys
from pathlib import Path

CHECKSUMS = "manifests.sha256"
HEADER = "# Generated from the Helm chart by daemons/csi/manifests.py.\n"
# The manifests leave the Secret to the user, and keep the template name of earlier releases.
VALUES = "existingSecret=storpool-csi,sidecars.registry=REGISTRY,storageClass.parameters.template=t"
# The pods of the chart's own cluster, for a test that runs their commands without Helm.
HOSTS = "testdata/hosts.yaml"
HOST_VALUES = ",".join((
    "cluster.enabled=true,sidecars.registry=REGISTRY,settings.STORPOOL_CLIENT_DEVICES=none",
    "settings.STORPOOL_CLIENT_NBD=$(NODE_IP):10809",
    "settings.STORPOOL_CLIENT_SOCKET=/run/storpool/client.sock",
    *(f"cluster.nodes.node{number}.drives={{512M}}" for number in (1, 2, 3))))
KUSTOMIZATION = """\
# Deploy with kubectl apply -k DIRECTORY, after the steps in docs/integrations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: storpool
resources:
  - driver.yaml
  - roles.yaml
  - controller.yaml
  - node.yaml
# Give each image the newName under which your nodes find it. The csi-* images are the sidecars of
# Kubernetes SIG Storage.
images:
"""


def run_helm(directory: Path, helm: str, values: str) -> str:
    return subprocess.run([helm, "template", "storpool", directory / "chart", f"--set={values}",
                           "--kube-version=1.34.0"],
                          stdout=subprocess.PIPE, text=True, check=True).stdout


def render_hosts(directory: Path, helm: str) -> str:
    documents = run_helm(directory, helm, HOST_VALUES).split("---\n")
    return HEADER + "---\n".join(text for text in documents if "hostNetwork" in text)


def render(directory: Path, helm: str = "helm") -> dict[str, str]:
    """The manifests by file name. Namespace and image locations move to the kustomization."""
    output = run_helm(directory, helm, VALUES)
    images = {}

    def shorten(image: re.Match[str]) -> str:
        location, name, tag = image.groups()
        new_name = "" if location == "REGISTRY" else f"newName: {location}/{name}, "
        images[name] = f"  - {{name: {name}, {new_name}newTag: {tag}}}\n"
        return f"image: {name}"
    output = re.sub(r'image: "(\S+)/(\S+):(\S+)"', shorten, output)
    output = re.sub(r"(?m)^ +namespace: .*\n", "", output)
    documents: dict[str, list[str]] = {}
    for document in output.split("---\n# Source: storpool/templates/")[1:]:
        name, text = document.split("\n", 1)
        documents.setdefault(name, []).append(text.strip() + "\n")
    documents["kustomization.yaml"] = [KUSTOMIZATION + "".join(images.values())]
    return {name: HEADER + "---\n".join(texts) for name, texts in documents.items()}


def checksums(directory: Path) -> str:
    """Of the chart and the manifests, in the format of sha256sum."""
    paths = sorted([*directory.glob("chart/**/*.*"), *directory.glob("kubernetes/*.yaml"),
                    directory / HOSTS])
    return "".join(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  "
                   f"{path.relative_to(directory)}\n" for path in paths)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--helm", default="helm", help="the Helm program; default: %(default)s")
    options = parser.parse_args()
    directory = Path(__file__).resolve().parent
    try:
        for name, text in render(directory, options.helm).items():
            (directory / "kubernetes" / name).write_text(text, encoding="utf-8")
        (directory / HOSTS).write_text(render_hosts(directory, options.helm), encoding="utf-8")
        (directory / CHECKSUMS).write_text(checksums(directory), encoding="utf-8")
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"manifests.py: {error}\nIf Helm is missing, tests/kubernetes/programs.sh fetches "
                 "it; give its path with --helm.")


if __name__ == "__main__":
    main()
