"""The features that a seed chooses from. To add one, subclass Feature and list it in FEATURES."""
import functools
import os
import pathlib
import random
import re
import shutil

from tests.chaos.faults import JOURNAL_SUFFIX, Wrong
from tests.chaos.feature import Feature
from tests.chaos.hosted_cluster import NODES, VOLUMES
from tests.chaos.snapshots import Snapshots
from tests.integration.aging import age

CHAINS_MAX = 512


class Aging(Feature):
    counted = "clusters aged"

    def prepare(self):
        age(self.cluster, "three")
        self.count += 1


class OnMostDisks(Feature):
    """A format for three quarters of the disks."""

    counted = "faults survived"
    listed_as = ""  # the field of `disk list`

    def __init__(self, cluster, dice):
        super().__init__(cluster, dice)
        paths = [path for node in range(1, NODES + 1) for path, _ in cluster.disks_of(node)]
        self.paths = set(dice.sample(paths, len(paths) * 3 // 4))

    def check(self):
        disks = self.cluster.ctl_json("disk", "list").values()
        listed = {disk["path"] for disk in disks if disk.get(self.listed_as)}
        if listed != self.paths:
            raise Wrong(f"{self.listed_as} disks are {sorted(listed)}, not {sorted(self.paths)}")
        self.count += 1


class Journals(OnMostDisks):
    listed_as = "journaled"

    def disk_words(self, path):
        words = ["journal", path + JOURNAL_SUFFIX, "journalSize", "64M"]
        return words if path in self.paths else []


class Encryption(OnMostDisks):
    listed_as = "encrypted"

    def __init__(self, cluster, dice):
        super().__init__(cluster, dice)
        self.key = os.path.join(cluster.folder, "key")

    def disk_words(self, path):
        if path not in self.paths:
            return []
        if not os.path.exists(self.key):
            self.ctl("disk", "key", "generate", self.key)
        if not os.path.exists(path):
            return ["key", self.key]
        os.remove(path)  # Formatting an existing file with a key would overwrite all of it.
        return ["key", self.key, "size", self.cluster.disk_size]

    def configure(self, process):
        if process.role == "node":
            process.set_flags(disk_key=self.key)


class Reactors(Feature):
    """The daemons of one role start with several, and draw another number for each restart."""

    counted = "starts on a reactor other than the first"

    def __init__(self, role, cluster, dice):
        super().__init__(cluster, dice)
        self.role = role

    def configure(self, process):
        if process.role == self.role:
            process.set_flags(reactors=self.dice.randint(2, 4))

    def check(self):
        processes = [one for one in self.cluster.processes() if one.role == self.role]
        logs = "".join(pathlib.Path(one.log).read_text(errors="replace") for one in processes)
        self.count = len(re.findall(r"(disks on|is attached, .*) reactor [1-9]", logs))
        for process in processes:
            process.set_flags(reactors=self.dice.randint(1, 4))


def template_of(cluster, volume):
    return cluster.ctl_json("volume", volume, "info")["templateName"]


class Moves(Feature):
    """Attached volumes move between two templates. Both have the same disks and number of copies,
    so a fault excuses the same requests wherever the volume is."""

    counted = "volumes moved"

    def prepare(self):
        for volume, copies in VOLUMES.items():
            self.ctl(f"template {volume}-other create replication {copies} placeAll all")

    def act(self):
        volume = self.dice.choice(list(VOLUMES))
        at_home = template_of(self.cluster, volume) == volume
        self.ctl(f"volume {volume} update template {volume}{'-other' if at_home else ''}")
        self.count += 1

    def check(self):
        """Starts one more move, whose copy meets the next fault."""
        self.cluster.wait("the moved volumes are copied", lambda: not any(
            task["kind"] == "fill" for task in self.cluster.ctl_json("task", "list")))
        self.act()


class Splits(Feature):
    """The table of a volume is doubled. Chains are never merged, so a seed has only few splits."""

    counted = "tables split"
    interval_s = (1, 15)

    def __init__(self, cluster, dice):
        super().__init__(cluster, dice)
        cluster.disk_size = "4G"  # A disk takes one chain per 4 MiB.
        self.promised = {}  # chains, by template

    def chains(self):
        return {one["name"]: one["chains"] for one in self.cluster.ctl_json("template", "list")}

    def act(self):
        template = template_of(self.cluster, self.dice.choice(list(VOLUMES)))
        if (wanted := 2 * self.chains()[template]) <= CHAINS_MAX:
            self.ctl(f"template {template} update chains {wanted}")
            self.count += self.promised.get(template) != wanted
            self.promised[template] = wanted

    def check(self):
        self.cluster.wait(f"the templates have at least these chains: {self.promised}", lambda: all(
            chains >= self.promised.get(name, 0) for name, chains in self.chains().items()))


class Rotation(Feature):
    """The secret is rotated again and again, by the steps of the manual. A step that fails is
    repeated. Each daemon has its own cluster file and state directory, as on separate hosts."""

    counted = "secrets retired"
    interval_s = (0.5, 3)

    def __init__(self, cluster, dice):
        super().__init__(cluster, dice)
        self.files = [cluster.cluster_file]
        self.steps = []

    def configure(self, process):
        folder = os.path.join(self.cluster.folder, f"{process.role}{process.number}")
        os.mkdir(folder)
        self.files.append(shutil.copy(self.cluster.cluster_file, folder))
        process.set_flags(cluster=self.files[-1], state_folder=folder)

    def plan(self):
        """The cluster file and the words of each command."""
        own, new = self.files[0], os.path.join(self.cluster.folder, f"secret{self.count + 2}")
        return [(own, "rotate", "start", new),
                *((file, "apply", new) for file in self.dice.sample(self.files, len(self.files))),
                (own, "rotate", "switch"), (own, "rotate", "retire")]

    def act(self):
        self.steps = self.steps or self.plan()
        for file, *words in self.steps[:self.dice.randint(1, 4)]:
            self.ctl(f"--cluster={file}", "secret", *words)
            del self.steps[0]
        self.count += not self.steps

    def check(self):
        self.act()


FEATURES = {
    "aging": Aging,
    "snapshots": Snapshots,
    "journals": Journals,
    "encryption": Encryption,
    "splits": Splits,
    "moves": Moves,
    "rotation": Rotation,
    "node-reactors": functools.partial(Reactors, "node"),
    "client-reactors": functools.partial(Reactors, "client"),
}


def draw(seed):
    """The names of a seed's features. Each is on in half of the seeds, whatever the others are."""
    return [name for name in FEATURES if random.Random(f"{seed} has {name}").random() < 0.5]
