"""What a feature of a chaos run can do, and the cluster that has features."""
import contextlib
import random
import subprocess
import threading

from tests.chaos.hosted_cluster import HostedCluster
from tests.integration.fixture import in_background
from tools.cluster import CommandFailed

COMMAND_S = 15


class Feature:
    """Each method does nothing unless a feature overrides it. They are called in this order."""

    counted = ""  # what `count` counts
    interval_s = (1, 6)  # between two calls of act()

    def __init__(self, cluster, dice):
        self.cluster, self.dice = cluster, dice
        self.count = 0

    def disk_words(self, _path):
        """More arguments for each `disk init`."""
        return []

    def configure(self, _process):
        """Sets flags of a node or client before its first start."""

    def prepare(self):
        """In the running cluster, before the load begins."""

    def act(self):
        """Again and again during each fault, on a thread of its own. Commands may fail here."""

    def check(self):
        """After each fault, in a healthy cluster. Raises Wrong; commands must succeed here."""

    def ctl(self, *words):
        return self.cluster.ctl(*words, timeout_s=COMMAND_S)


class FeatureCluster(HostedCluster):
    """`features`: classes by name. Each has its own dice, so that it behaves the same way whichever
    others are chosen."""

    def __init__(self, folder, programs, network, device_fault_library, features, seed):
        super().__init__(folder, programs, network, device_fault_library)
        self.loads = []
        self.features = {name: feature(self, random.Random(f"{seed} {name}"))
                         for name, feature in features.items()}

    def ctl(self, *words, **more):
        if words[:2] == ("disk", "init"):
            for feature in self.features.values():
                words += tuple(feature.disk_words(words[2]))
        return super().ctl(*words, **more)

    def _process(self, role, number, command, disks=()):
        process = super()._process(role, number, command, disks)
        if role != "metadata":
            for feature in self.features.values():
                feature.configure(process)
        return process

    @contextlib.contextmanager
    def features_acting(self):
        ending = threading.Event()

        def run(feature):
            while not ending.wait(feature.dice.uniform(*feature.interval_s)):
                with contextlib.suppress(CommandFailed, subprocess.TimeoutExpired):
                    feature.act()
        threads = [in_background(lambda one=one: run(one)) for one in self.features.values()]
        try:
            yield
        finally:
            ending.set()
            for thread in threads:
                thread.result()
