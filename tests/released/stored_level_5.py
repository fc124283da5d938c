"""Makes the stored clusters that have the features of level 5, with the programs of a release.

Each function fills a directory, and returns what stored_test must find there."""
import os

from tests.integration.stubs import make_token
from tests.released.level_5_clusters import PodsCluster, ProjectsCluster, SitesCluster
from tests.released.stored_clusters import DISK_SIZE, SECTORS_PER_MIB, Store, lasting

HOST_FIELDS = ("name", "site", "witness", "restricted", "project", "nodes", "clients", "disks")


def fields(cluster, words, names):
    """The rows of a list without the columns that change by themselves."""
    rows = cluster.ctl_json(*words.split())
    return {words: [{name: row[name] for name in names} for row in rows]}


def projects(folder, programs):
    """Two projects with quotas, tokens and objects of each kind, and two restricted hosts."""
    cluster = ProjectsCluster(folder, programs, disk_size=DISK_SIZE, sparse=True)
    store = Store(cluster)
    try:
        store.start()
        for seed, name in enumerate(("acme-db", "legacy", "b_data", "plain"), 1):
            store.create(name, 4, "template two")
            store.write(name, seed, 100, seed)
            store.detach(name)
        store.ctl("project acme create adopt quota 10M snapshotQuota 6M objectQuota 5 "
                  "maxIops 4000 maxBw 100 template two")
        store.ctl("project beta create prefix b_ adopt")
        store.ctl("project acme add volume legacy")
        store.ctl("iscsi config initiator iqn.2026-01.com.example:acme create")
        store.ctl("project acme add initiator iqn.2026-01.com.example:acme")
        store.snapshot("acme-db", "acme-monday")
        store.snapshot("plain", "image")
        store.ctl("snapshot image public on")
        store.ctl("disk protection encrypt on")
        tokens = {name: make_token(cluster, name, "operate", name) for name in ("acme", "beta")}
        clients = {}
        for name in ("worker", "revoked"):
            os.mkdir(os.path.dirname(cluster.host_file(name)))
            token = cluster.ctl_json("cluster", "token", "restricted", "project", "acme")["token"]
            clients[name] = cluster.ctl_json("cluster", "join", token, "hostname", name, "file",
                                             cluster.host_file(name))["id"]
        cluster.worker.start()
        cluster.wait_services()
        store.ctl(f"attach volume acme-db client {clients['worker']}")
        store.ctl("host revoked revoke")
        cluster.wait_healthy()
        stored = {"lists": store.lists("token list", "project list", "disk protection",
                                       "iscsi initiator list"),
                  "level": cluster.ctl_json("metadata", "level")["level"]}
        cluster.stop()
    finally:
        cluster.kill_all()
    return {**stored, "volumes": store.volumes(), "project_tokens": tokens}


def used_and_listed(cluster):
    """Writes to a volume of the default template, which stays attached to the restricted host."""
    store = Store(cluster)
    store.create("db", 34, "template default")
    store.write("db", 0, 300, 1)
    store.snapshot("db", "monday")
    store.write("db", 33 * SECTORS_PER_MIB, 20, 2)
    cluster.wait("nothing is left to do", lambda: not cluster.ctl_json("explain"))
    lists = {words: lasting(cluster.ctl_json(*words.split())) for words in (
        "volume list", "snapshot list", "template list", "placementGroup list", "attach list")}
    lists |= fields(cluster, "host list", HOST_FIELDS)
    lists |= fields(cluster, "site list", ("name", "status", "hosts", "metadataDaemons"))
    return {"lists": lists, "volumes": store.volumes(),
            "level": cluster.ctl_json("metadata", "level")["level"]}


def sites(folder, programs):
    """Hosts of `cluster create` and `cluster join`, all killed at once."""
    os.mkdir(folder)
    cluster = SitesCluster(folder, programs)
    try:
        cluster.create()
        return used_and_listed(cluster)
    finally:
        cluster.kill_all()


def pods(folder, programs):
    """The chart's pods, all killed at once. One drive was forgotten, but the values still name it:
    only the pod's record of its drives keeps it out."""
    os.mkdir(folder)
    cluster = PodsCluster(folder, programs)
    try:
        cluster.start()
        path, settings = (cluster.pods[0].directory / name for name in ("disk2", "storpool.conf"))
        [disk] = [number for number, disk in cluster.ctl_json("disk", "list").items()
                  if disk["device"] == str(path)]
        cluster.ctl("disk", disk, "softEject")
        cluster.ctl("relocator", "status", "--watch")
        settings.write_text(settings.read_text("utf-8").replace(f",{path}", ""), "utf-8")
        cluster.ctl("disk", disk, "remove")
        cluster.ctl("disk", disk, "forget")
        return {**used_and_listed(cluster), "secrets": cluster.secrets()}
    finally:
        cluster.kill_all()
