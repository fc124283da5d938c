"""The clients of a test's cluster as iSCSI targets: by themselves, or as its controllers."""
import os

from tests.integration.fixture import VOLUME, restart
from tests.integration.libiscsi import HOST

USER, SECRET = "host1", "0123456789abcdef"
TARGET_USER, TARGET_SECRET = "storpool", "fedcba9876543210"


def serve_iscsi(cluster):
    """Its portals, which ask for CHAP: two of IPv4 and one of IPv6."""
    portals = [f"{host}:{cluster._port()}" for host in ("127.0.0.1", "127.0.0.1", "[::1]")]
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


def make_portal_group(cluster, controllers, name="san", network="127.0.1"):
    """Its floating address. Those of loopback are on the machine anyway. An IPv6 network is given
    as "fd09::"."""
    is_ipv6 = ":" in network
    stem = network if is_ipv6 else f"{network}."
    port = cluster._port() if network.startswith("127.") else 3260
    cluster.ctl(f"iscsi config portalGroup {name} create")
    cluster.ctl(f"iscsi config portalGroup {name} addNet {stem}100/{64 if is_ipv6 else 24}")
    for number in controllers:
        cluster.ctl(f"iscsi config portal create portalGroup {name} "
                    f"address {stem}{100 + number} controller {number} port {port}")
    return f"[{stem}100]:{port}" if is_ipv6 else f"{stem}100:{port}"


def export(cluster, volume, initiators=(HOST,), groups=("san",)):
    """The name of its target. Initiators that are new get the account of USER."""
    known = {one["name"] for one in cluster.ctl_json("iscsi", "initiator", "list").values()}
    cluster.ctl(f"iscsi config target create {volume}")
    for initiator in initiators:
        if initiator not in known:
            cluster.ctl(f"iscsi config initiator {initiator} create username {USER} "
                        f"secret {SECRET}")
        for group in groups:
            cluster.ctl(f"iscsi config export initiator {initiator} portalGroup {group} "
                        f"volume {volume}")
    return target_info(cluster, volume)["name"]


def target_info(cluster, volume):
    return next(one for one in cluster.ctl_json("iscsi", "target", "list").values()
                if one["volume"] == volume)
