"""storpool_disk on the disks of a cluster that is gone."""
import filecmp
import hashlib
import itertools
import os
import shutil
import subprocess
import unittest

from tests.integration.fixture import MIB, VOLUME, RunningCluster
from tests.integration.offline import (
    DiskFile,
    damage_blocks,
    qemu_io,
    storpool_disk,
    write_patterns,
)


def digest_of(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha1").digest()


def copy_of(cluster, volume):
    path = os.path.join(cluster.folder, f"expected{len(os.listdir(cluster.folder))}")
    subprocess.run(["nbdcopy", cluster.nbd_uri(volume), path], check=True)
    return path


def id_of(cluster, volume):
    return next(one["id"] for one in cluster.ctl_json("volume", "list") if one["name"] == volume)


def make_history(cluster):
    """The test's volume with two snapshots, a third that is deleted, and a clone of the first."""
    states = []
    for n, snapshot in enumerate(["s1", "gone", "s2"], 1):
        qemu_io(cluster, VOLUME, f"write -P {n} {n}M 5M", f"write -P {n + 10} {60 + 30 * n}M 1M",
                f"write -P {n + 20} {4000 + 512 * n} 512", f"discard {2 * n}M 64k")
        cluster.ctl("volume", VOLUME, "snapshot", snapshot)
        if snapshot != "gone":
            states.append(copy_of(cluster, VOLUME))
    cluster.ctl("snapshot", "gone", "delete", "gone")
    cluster.ctl("volume", "clone", "create", "parent", "s1", "template", "t", "size", "200M")
    cluster.ctl("attach", "volume", "clone", "client", "1")
    qemu_io(cluster, "clone", "write -P 30 3M 6k", "write -z 5M 8k", "write -P 31 199M 4k")
    qemu_io(cluster, VOLUME, "write -P 40 4M 2M", "write -P 41 130M 4k")
    return [*states, copy_of(cluster, VOLUME), copy_of(cluster, "clone")]


class OfflineDisksTest(unittest.TestCase):
    def export(self, cluster, what, disks, code=0):
        path = os.path.join(cluster.folder, "exported")
        for old in (path, path + ".partial"):
            if os.path.exists(old):
                os.remove(old)
        return storpool_disk("export", str(what), path, *disks, code=code)[0]

    def test_any_two_sets_of_three_bring_back_volumes_snapshots_and_clones(self):
        with RunningCluster(size_mib=160, disk_size="256M", disks_per_node=2) as cluster:
            expected = make_history(cluster)
            volume, clone = id_of(cluster, VOLUME), id_of(cluster, "clone")
            sets = [node.disks for node in cluster.nodes.values()]
            self.assertIn("in use by another process", storpool_disk("info", sets[0][0], code=1))
            self.assertEqual(storpool_disk("identify", sets[0][0])[0]["disk"], 101)
            cluster.kill_all()
            shutil.rmtree(os.path.join(cluster.folder, "metadata"))
            before = digest_of(sets[0][0])
            for one, other in itertools.combinations(sets, 2):
                listed = storpool_disk("list", *one, *other)[0]
                snapshots = [i["image"] for i in listed
                             if (i["volume"], i["kind"]) == (volume, "snapshot")]
                for what, right in zip([*snapshots, volume, clone], expected, strict=True):
                    made = self.export(cluster, what, one + other)
                    self.assertTrue(filecmp.cmp(made["file"], right, shallow=False), what)
            storpool_disk("verify", *sets[0])
            self.assertEqual(digest_of(sets[0][0]), before)

            halves = [self.export(cluster, volume, [disk], code=3) for disk in sets[0]]
            self.assertEqual({gap["why"] for half in halves for gap in half["gaps"]}, {"missing"})
            self.assertEqual(sum(gap["size"] for half in halves for gap in half["gaps"]), 160 * MIB)
            self.assertTrue(halves[0]["file"].endswith(".partial"))
            self.assertIn("no volume 999", storpool_disk("export", "999", "x", *sets[0], code=1))
            self.assertIn("exists",
                          storpool_disk("export", str(volume), sets[1][0], *sets[0], code=1))

    def test_a_set_that_was_away_gives_nothing_old(self):
        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            qemu_io(cluster, VOLUME, "write -P 1 0 40M")
            cluster.kill(cluster.nodes[1])
            qemu_io(cluster, VOLUME, "write -P 2 1M 36M")
            expected, volume = copy_of(cluster, VOLUME), id_of(cluster, VOLUME)
            cluster.stop()
            away, second, third = (node.disks[0] for node in cluster.nodes.values())
            for offset in (0, 2 * MIB):  # one that the first has too, and one that it has old
                DiskFile(second).payload(offset)
            made = self.export(cluster, volume, [away, second], code=3)
            self.assertEqual(made["gaps"], [{"offset": 2 * MIB, "size": 4096, "why": "damaged"}])
            made = self.export(cluster, volume, [away, second, third])
            self.assertTrue(filecmp.cmp(made["file"], expected, shallow=False))

    def test_verify_says_each_kind_of_damage_and_where_it_is(self):
        def found(path):
            said = storpool_disk("verify", path, code=3)
            # A damaged record may also hide the metadata copy, if that was written after it.
            return sorted((one["damage"], one["offset"]) for one in said
                          if "damage" in one and "metadata copy" not in one["text"])

        with RunningCluster(size_mib=64, disk_size="256M") as cluster:
            write_patterns(cluster, VOLUME)
            volume = id_of(cluster, VOLUME)
            cluster.stop()
            first, second, third = (DiskFile(node.disks[0]) for node in cluster.nodes.values())
            self.assertEqual(storpool_disk("info", first.path)[0]["stored"], 8 * MIB + 9 * 4096)
            planted = {"block": damage_blocks(first), "record": first.record(50 * MIB),
                       "page": first.page(), "superblock": first.superblock()}
            self.assertEqual(found(first.path),
                             sorted((kind, at) for kind in planted for at in planted[kind]))
            at = second.checkpoint()[0]
            self.assertEqual(found(second.path), [("checkpoint", at)])
            pages = third.page(0) + third.page(1)
            self.assertEqual(found(third.path), [("page", at) for at in pages])
            self.assertEqual(self.export(cluster, volume, [third.path])["gaps"], [])
            third.record(2 * MIB)  # Now the lost table cannot be rebuilt.
            gaps = self.export(cluster, volume, [third.path], code=3)["gaps"]
            self.assertEqual({gap["why"] for gap in gaps}, {"damaged"})

    def test_wrong_words_and_what_is_no_disk(self):
        for words in ([], ["erase", "x"], ["info"], ["dump", "a", "b", "c"], ["info", "--all"]):
            self.assertIn("--help", storpool_disk(*words, code=2))
        self.assertIn("cannot open disk nothing", storpool_disk("info", "nothing", code=1))
        path = os.path.join(os.environ["TEST_TMPDIR"], "zeroes")
        with open(path, "wb") as file:
            file.truncate(MIB)
        self.assertIn("is not a disk of any cluster", storpool_disk("verify", path, code=1))
        self.assertEqual(storpool_disk("identify", path, code=1), "")


if __name__ == "__main__":
    unittest.main()
