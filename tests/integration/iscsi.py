"""The client of a test's cluster as an iSCSI target."""
import os

from tests.integration.fixture import VOLUME, restart

USER, SECRET = "host1", "0123456789abcdef"
TARGET_USER, TARGET_SECRET = "storpool", "fedcba9876543210"


def serve_iscsi(cluster):
    """Its two portals, which ask for CHAP."""
    portals = [f"127.0.0.1:{cluster._port()}" for _ in range(2)]
    accounts = os.path.join(cluster.folder, "chap")
    with open(os.open(accounts, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as file:
        file.write(f"{USER} {SECRET} {TARGET_USER} {TARGET_SECRET}\n")
    restart(cluster, cluster.client, iscsi=",".join(portals), iscsi_chap=accounts)
    cluster.wait("its volumes are attached again",
                 lambda: all(a["ready"] for a in cluster.ctl_json("attach", "list")))
    return portals


def target_of(cluster, name=VOLUME, kind="volume"):
    return "iqn.2026-12.local.storpool:" + cluster.ctl_json(kind, name, "info")["globalId"]


def url_of(portal, target, secret=SECRET):
    return f"iscsi://{USER}%{secret}@{portal}/{target}/0"
