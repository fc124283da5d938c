"""Makes the stored data of a release with its own programs, on loopback: one cluster that is
stopped in order, one that loses a node under writes and then all of its processes at once, and
two with tokens and iSCSI settings, of which one keeps its metadata log in etcd, and one with the
features of level 4.
Their disks are sparse, and as small as may be."""
import glob
import json
import os
import secrets
import shutil
import subprocess
import tempfile
from pathlib import Path

import nbd

from tests.integration import iscsi
from tests.integration.stubs import make_token
from tests.released.content import PLAIN_SEEDS, SECTOR, Content, pattern
from tests.released.level_4_cluster import DESTINATION, HERE, SOURCE, Level4Cluster
from tools.cluster import Cluster

MIB = 1 << 20
DISK_SIZE = "192M"
SECTORS_PER_MIB = MIB // SECTOR
# What `storpoolctl -j` says about objects that are stored; the answers are kept beside the data.
LISTS = ("volume list", "snapshot list", "template list", "placementGroup list", "attach list")
SETTINGS = ("token list", "mgmtConfig list", "iscsi basename", "iscsi portalGroup list",
            "iscsi portal list", "iscsi initiator list", "iscsi target list", "iscsi export list")
ETCD_PORT = 9470  # stored with the metadata; free_port() never returns it
# fields of the answers that are of that moment only
PASSING = ("stored", "device", "ready", "currentControllerId", "secondsLeft", "storedSize")
# not the daemons' logs
KEPT = ("metadata", "backup", "disk*", "journal*", "*key", "old-cluster", "locations", "repository",
        "security-*", "worker", "revoked", "host?", "host?.disk", "node?/storage", "node?/client")
# Logs name folders and machines, and nobody reads them again.
LOGS = ("*/store/LOG*", "storpool_*.log")


def lasting(answer):
    """Without what is of that moment only."""
    if isinstance(answer, list):
        return [lasting(item) for item in answer]
    if isinstance(answer, dict):
        return {key: lasting(value) for key, value in answer.items() if key not in PASSING}
    return answer


class Store:
    """A running cluster, and what its volumes and snapshots must hold."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.contents, self.open, self.tokens = {}, {}, {}

    def start(self):
        self.cluster.create()
        self.cluster.start()
        self.ctl("placementGroup default create addDisk 101 addDisk 201 addDisk 301")
        self.ctl("template one create replication 1")
        self.ctl("template three create replication 3")
        self.ctl("template two create replication 2 iops 5000")

    def ctl(self, words):
        self.cluster.ctl(*words.split())

    def create(self, name, size_mib, words):
        self.ctl(f"volume {name} create size {size_mib}M {words}")
        self.contents[name] = Content(size_mib * MIB)
        self.attach(name)

    def clone(self, name, snapshot, size_mib):
        self.ctl(f"volume {name} create parent {snapshot} size {size_mib}M")
        self.contents[name] = self.contents[snapshot].copy(size_mib * MIB)
        self.attach(name)

    def attach(self, name):
        self.ctl(f"attach volume {name} client {self.cluster.client_id}")
        self.open[name] = nbd.NBD()
        self.open[name].connect_uri(self.cluster.nbd_uri(name))

    def snapshot(self, volume, name):
        self.ctl(f"volume {volume} snapshot {name} tag kind=kept")
        self.contents[name] = self.contents[volume].copy()

    def write(self, name, first, count, seed):
        """`count` sectors from the sector `first` on, in requests of at most 1 MiB."""
        self.contents[name].put(first, count, seed)
        for at in range(first, first + count, SECTORS_PER_MIB):
            part = min(SECTORS_PER_MIB, first + count - at)
            self.open[name].pwrite(self.contents[name].data(at, part), at * SECTOR)

    def trim(self, name, first, count):
        self.contents[name].put(first, count, 0)
        self.open[name].trim(count * SECTOR, first * SECTOR)

    def restart_nodes(self):
        """Each has another incarnation then, and a checkpoint."""
        for node in self.cluster.nodes.values():
            node.stop()
            node.start()
            self.cluster.wait_services()
            self.cluster.wait_healthy()

    def detach(self, name):
        self.open.pop(name).shutdown()
        self.ctl(f"detach volume {name} client {self.cluster.client_id}")

    def delete(self, name):
        self.detach(name)
        self.ctl(f"volume {name} delete {name}")
        del self.contents[name]

    def lists(self, *more):
        """What metadata says of its objects; also makes a backup of it."""
        self.cluster.ctl("metadata", "backup", os.path.join(self.cluster.folder, "backup"))
        return {words: lasting(self.cluster.ctl_json(*words.split()))
                for words in (*LISTS, *more)}

    def volumes(self):
        return {name: {"size_bytes": content.size_bytes, "sha256": content.sha256(),
                       "sectors": content.runs()} for name, content in self.contents.items()}


def stopped_in_order(store):
    """Snapshots, clones, trims, a deleted snapshot between others, cleaning, and a clean stop."""
    mib = SECTORS_PER_MIB
    store.create("db", 40, "template three tag vm=17")
    store.write("db", 0, 4 * mib, 1)
    store.write("db", 33 * mib, mib, 2)
    store.snapshot("db", "monday")
    store.write("db", 1 * mib + 3, 5, 3)  # within a block, and over the border of one
    store.write("db", 2 * mib, mib, 4)
    store.snapshot("db", "tuesday")
    store.trim("db", 3 * mib + 8, 64)
    store.write("db", 33 * mib + 1, 2, 5)
    store.snapshot("db", "wednesday")
    store.ctl("snapshot tuesday delete tuesday")
    del store.contents["tuesday"]
    store.clone("copy", "monday", 44)
    store.write("copy", 2 * mib, 100, 6)
    store.write("copy", 43 * mib, 16, 7)
    store.create("trimmed", 8, "template two")
    store.write("trimmed", 0, 8 * mib, 8)
    store.trim("trimmed", 0, 8 * mib)
    store.write("trimmed", 5 * mib, 24, 9)
    store.create("gone", 2, "template two")
    store.write("gone", 0, mib, 5)
    store.delete("gone")
    store.restart_nodes()
    store.create("busy", 4, "template one")
    store.create("steady", 4, "template three")
    for turn in range(220):  # more than a disk has room for: it cleans, and moves what is steady
        store.write("busy", turn % 4 * mib, mib, PLAIN_SEEDS + turn)
        store.write("steady", 8 * turn, 8, 10)
    store.create("image", 2, "template two")
    store.write("image", 0, 40, 6)
    store.detach("image")
    store.ctl("volume image freeze")
    store.cluster.wait_healthy()
    lists = store.lists()
    for handle in store.open.values():
        handle.shutdown()
    store.cluster.stop()
    return lists


def killed_under_writes(store):
    """A node dies under writes and stays behind; then all end at once, right after an answer."""
    mib = SECTORS_PER_MIB
    store.create("db", 34, "template three")
    store.write("db", 0, 2 * mib, 1)
    store.snapshot("db", "monday")
    lists = store.lists()
    handle, content = store.open["db"], store.contents["db"]
    content.put(mib, 4 * mib, 2)
    under_way = []
    for at in range(mib, 5 * mib, 64):
        data = nbd.Buffer.from_bytearray(bytearray(content.data(at, 64)))
        under_way.append(handle.aio_pwrite(data, at * SECTOR))
        if at == 3 * mib:
            store.cluster.nodes[2].kill()
    while handle.aio_in_flight():
        handle.poll(-1)
    if not all(handle.aio_command_completed(cookie) for cookie in under_way):
        raise RuntimeError("a write has no answer")
    store.write("db", 33 * mib + 1, 77, 3)
    store.cluster.kill_all()
    return lists


def locked_with_iscsi(store):
    """A token of each role, a deleted token, cluster settings and a volume exported over iSCSI."""
    store.create("lun", 4, "template three tag example.com/owner=vmware")
    store.write("lun", 0, 100, 1)
    store.snapshot("lun", "monday")
    store.write("lun", 50, 100, 2)
    store.detach("lun")
    for role in ("read", "operate", "admin"):
        store.tokens[role] = make_token(store.cluster, f"to-{role}", role)
    store.tokens["deleted"] = make_token(store.cluster, "deleted", "admin")
    store.ctl("token deleted delete deleted")
    store.ctl("mgmtConfig rebuildDelay 20m")
    store.ctl("mgmtConfig backgroundLimit 50M")
    store.ctl("iscsi config setBaseName iqn.2026-01.com.example")
    iscsi.make_portal_group(store.cluster, [store.cluster.client_id])
    iscsi.export(store.cluster, "lun")
    store.cluster.wait_healthy()
    lists = store.lists(*SETTINGS)
    store.cluster.stop()
    return lists


def metadata_in_etcd(store):
    """The same with the log in etcd. The daemon's own store is kept as it was before the changes,
    like that of a follower that was down, so they have to be read from etcd."""
    cluster = store.cluster
    folder = os.path.join(cluster.folder, "metadata")
    current, lagging = os.path.join(folder, "store"), os.path.join(cluster.folder, "lagging")
    cluster.metadata.stop()
    cluster.ctl("metadata", "share", folder, "address", "127.0.0.1", "port", str(ETCD_PORT))
    cluster.metadata.start()
    cluster.wait_services()
    cluster.metadata.stop()
    shutil.copytree(current, lagging)
    cluster.metadata.start()
    cluster.wait_services()
    cluster.wait_healthy()
    lists = locked_with_iscsi(store)
    shutil.rmtree(current)
    os.rename(lagging, current)
    return lists


def split_table(store):
    """Returns the sectors written in the volume "wide": in both halves of two chains, before and
    after the split. The volume is too large for a Content."""
    cluster = store.cluster
    store.ctl("template split create replication 2 chains 64")
    store.ctl("volume wide create size 4G template split")
    store.attach("wide")
    before = [chunk * 32 * SECTORS_PER_MIB for chunk in (0, 1, 64, 65)]
    after = [sector + 8 for sector in before]
    for sector in before:
        store.open["wide"].pwrite(pattern(1, sector), sector * SECTOR)
    store.ctl("template split update chains 128")
    cluster.wait("the table is split", lambda: cluster.status()["chainsOpen"] == 128)
    for sector in after:
        store.open["wide"].pwrite(pattern(1, sector), sector * SECTOR)
    return before + after


def backed_up(store):
    """Returns {backup: contents} of a full backup, and of an incremental one by a schedule."""
    cluster = store.cluster
    for name in ("locations", "repository"):
        os.mkdir(cluster.path(name))
    for name, text in (("key", secrets.token_hex(32)),
                       ("conf", f"URL={HERE}/repository\nKEY_FILE=offsite.key")):
        path = Path(cluster.path(f"locations/offsite.{name}"))
        path.touch(0o600)
        path.write_text(text + "\n", encoding="ascii")
    cluster.start_bridge()
    store.ctl("location offsite add")
    store.create("saved", 2, "template split tag vc-policy=nightly")
    store.write("saved", 0, 200, 1)
    contents = [store.volumes()["saved"]]
    store.ctl("volume saved backup offsite wait")
    store.write("saved", 20, 10, 2)
    store.trim("saved", 64, 16)
    contents.append(store.volumes()["saved"])
    store.ctl("schedule nightly set every 1d location offsite keepLast 10 keepWeekly 4 metadata")
    store.ctl("schedule hourly set every 1h keepHourly 24 tag env=production")
    cluster.wait("the schedule has run", lambda: len(cluster.ctl_json("backup", "list")) == 3)
    store.write("saved", 0, 8, 3)
    cluster.bridge.stop()
    backups = sorted(cluster.ctl_json("backup", "list", "volume", "saved"),
                     key=lambda backup: backup["schedule"])
    return {backup["id"]: content for backup, content in zip(backups, contents, strict=True)}


def rotate_secret(store):
    cluster = store.cluster
    shutil.copy(cluster.cluster_file, cluster.path("old-cluster"))
    cluster.ctl("secret", "rotate", "start", cluster.path("new-cluster"))
    cluster.ctl(f"--cluster={cluster.cluster_file}", "secret", "apply", cluster.path("new-cluster"))
    store.ctl("secret rotate switch")
    store.ctl("secret rotate retire")


def create_on_disk(store, name, disk, size_mib):
    """A volume with one copy, and a group and a template of the same name."""
    store.ctl(f"placementGroup {name} create addDisk {disk}")
    store.ctl(f"template {name} create replication 1 placeAll {name}")
    store.create(name, size_mib, f"template {name}")


def killed_during_a_move(store):
    cluster = store.cluster

    def allocated():
        return os.stat(cluster.path(f"disk{DESTINATION}")).st_blocks * 512

    before = allocated()
    store.ctl("volume moving update template destination")
    store.write("moving", 63 * SECTORS_PER_MIB, 20, 2)  # only the destination has this
    cluster.wait("the copy has begun", lambda: allocated() > before + 8 * MIB, poll_s=0.001)
    cluster.kill_all()


def level_4(folder, programs):
    """A split table, backups, the trash, a rotated secret, encrypted disks and journals."""
    cluster = Level4Cluster(folder, programs)
    store = Store(cluster)
    try:
        cluster.create()
        # Ciphertext does not compress, so the encrypted disks join as late as possible.
        cluster.disks_per_node = 1
        cluster.start()
        store.ctl("placementGroup default create addDisk 101 addDisk 201 addDisk 301")
        stored = {"wide": split_table(store), "backups": backed_up(store)}
        store.ctl("mgmtConfig trashRetention 365d")
        store.create("deleted", 2, "template split")
        store.write("deleted", 5, 100, 4)
        stored["trash"] = {"deleted": store.volumes()["deleted"]}
        store.delete("deleted")
        rotate_secret(store)
        store.ctl(f"placementGroup destination create addDisk {DESTINATION}")
        store.ctl("template destination create replication 1 placeAll destination")
        create_on_disk(store, "moving", SOURCE, 64)
        store.write("moving", 0, 64 * SECTORS_PER_MIB, PLAIN_SEEDS)
        for mib in range(64):
            store.write("moving", mib * SECTORS_PER_MIB, 1, 1)
        for name in list(store.open):
            store.detach(name)
        cluster.stop()
        cluster.disks_per_node = 2
        cluster.start()
        for disk in (302, 202, 102):
            create_on_disk(store, f"on{disk}", disk, 1)
            store.write(f"on{disk}", 0, 64, disk)
        store.attach("moving")
        stored["lists"] = {words: lasting(cluster.ctl_json(*words.split())) for words in (
            "placementGroup list", "mgmtConfig list", "location list", "schedule list",
            "backup list", "trash list")}
        stored["level"] = cluster.ctl_json("metadata", "level")["level"]
        killed_during_a_move(store)
    finally:
        cluster.kill_all()
    return {**stored, "volumes": store.volumes()}


def made(make, folder, programs):
    store = Store(Cluster(folder, programs, disk_size=DISK_SIZE, sparse=True))
    try:
        store.start()
        level = store.cluster.ctl_json("metadata", "level")["level"]
        lists = make(store)
    finally:
        store.cluster.kill_all()
    return {"volumes": store.volumes(), "lists": lists, "level": level, "tokens": store.tokens}


def pack(folder, archive):
    kept = [path for name in KEPT for path in glob.glob(f"*/{name}", root_dir=folder)]
    with tempfile.TemporaryDirectory() as copy:
        # Hosts and etcd preallocate files, whose zeroes each test would have to decompress.
        subprocess.run(["cp", "--archive", "--sparse=always", f"{folder}/.", copy], check=True)
        subprocess.run(["tar", "--create", f"--file={archive}", "--sparse", "--sort=name",
                        "--owner=0", "--group=0", "--numeric-owner",
                        *(f"--exclude={name}" for name in LOGS),
                        f"--directory={copy}", *sorted(kept)], check=True)
    subprocess.run(["xz", "-9e", "--force", archive], check=True)


def keep(programs, target, more):
    """Puts stored.tar.xz, and stored.json which says what is in it, into the folder `target`.
    `more` has functions like level_4."""
    with tempfile.TemporaryDirectory(prefix="stored-") as folder:
        clusters = {make.__name__: made(make, os.path.join(folder, make.__name__), programs)
                    for make in (stopped_in_order, killed_under_writes, locked_with_iscsi,
                                 metadata_in_etcd)}
        for make in (level_4, *more):
            clusters[make.__name__] = make(os.path.join(folder, make.__name__), programs)
        pack(folder, os.path.join(os.path.abspath(target), "stored.tar"))
    with open(os.path.join(target, "stored.json"), "w", encoding="utf-8") as f:
        json.dump(clusters, f, indent=1)
        f.write("\n")
