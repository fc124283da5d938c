"""Writes to the volume of a test's cluster, for as long as something else is done to it."""
from tests.integration.fixture import VOLUME, in_background, wait_for_writes
from tests.integration.stamps import BLOCK, StampWriter


class Load:
    """with Load(cluster): writes all the time; at the end everything is there."""

    def __init__(self, cluster, test, stride=BLOCK):
        self.cluster, self.test = cluster, test
        self.writer = StampWriter(cluster.nbd_uri(VOLUME), blocks=2048, seed=1, stride=stride)

    def __enter__(self):
        self.running = in_background(self.writer.run)
        wait_for_writes(self.cluster, self.writer)
        return self

    def __exit__(self, kind, value, trace):
        self.writer.stop = True
        if kind is None:
            self.running.result()
            self.test.assertEqual(self.writer.errors, [])
            self.test.assertEqual(self.writer.verify(), [])

    def kill_and_bring_back(self, number):
        self.cluster.kill(self.cluster.nodes[number])
        wait_for_writes(self.cluster, self.writer)
        self.cluster.nodes[number].start()
        self.cluster.wait_services()
        self.cluster.wait_healthy()
