"""storpool_disk, and damage of every kind in the file of a disk, at places that it shows."""
import json
import os
import subprocess

BLOCK, PAGE = 4096, 8192
FIRST_COPY_LINEAGE = 0xFFFF << 48  # of the metadata copy


def storpool_disk(*words, code=0):
    """Its lines of JSON; or, if it printed none, its complaint."""
    done = subprocess.run(["cli/disk/storpool_disk", "-j", *words], capture_output=True, text=True,
                          check=False)
    assert done.returncode == code, f"{words}: {done.returncode}, {done.stdout} {done.stderr}"
    return [json.loads(line) for line in done.stdout.splitlines()] or done.stderr


def qemu_io(cluster, volume, *commands):
    words = [word for command in commands for word in ("-c", command)]
    subprocess.run(["qemu-io", "-f", "raw", *words, cluster.nbd_uri(volume)], check=True,
                   stdout=subprocess.DEVNULL)


def wait_for_metadata_copy(cluster):
    """Until a disk has the current state, which a group with a unique name marks."""
    mark = "mark" + os.urandom(8).hex()
    cluster.ctl("placementGroup", mark, "create")

    def is_on_disk():
        with open(cluster.nodes[1].disks[0], "rb") as disk:
            return any(mark.encode() in part for part in iter(lambda: disk.read(8 << 20), b""))

    cluster.wait("the metadata copy is on a disk", is_on_disk, poll_s=1)


class DiskFile:
    """Of a disk that nobody writes to. Offsets are those of one volume that has no snapshot."""

    def __init__(self, path):
        self.path = path
        copy = path + ".copy"  # A node may have it.
        subprocess.run(["cp", "--sparse=always", path, copy], check=True)
        self.batches = sorted(storpool_disk("dump", copy), key=lambda batch: batch["number"])
        os.remove(copy)

    def read(self, at, size=BLOCK):
        with open(self.path, "rb") as file:
            return os.pread(file.fileno(), size, at)

    def write(self, at, data):
        with open(self.path, "r+b") as file:
            os.pwrite(file.fileno(), data, at)
            os.fsync(file.fileno())

    def rot(self, at):
        self.write(at, bytes([self.read(at, 1)[0] ^ 1]))

    def _records(self, kind):
        return [(b, r) for b in self.batches for r in b["records"] if r["kind"] == kind]

    def _writes_of(self, offset):
        """(where its batch is, where the block is) of each version, the oldest first."""
        chunk, block = divmod(offset // BLOCK, 8192)
        return [(b["offset"], r["payload"] + (block - r["first"]) * BLOCK)
                for b, r in self._records("entry")
                if r["data"] and r["lineage"] < FIRST_COPY_LINEAGE
                and "cells" not in r  # The dump also shows each cell as a batch.
                and r["chunk"] == chunk and 0 <= block - r["first"] < r["blocks"]]

    def place(self, offset):
        return self._writes_of(offset)[-1][1]

    # Each of these returns where it has done damage.

    def payload(self, offset):
        self.rot(self.place(offset) + 2048)
        return [self.place(offset)]

    def misdirected(self, offset, other):
        self.write(self.place(offset), self.read(self.place(other)))
        return [self.place(offset)]

    def stale(self, offset):
        self.write(self.place(offset), self.read(self._writes_of(offset)[-2][1]))
        return [self.place(offset)]

    def swapped(self, one, other):
        kept = self.read(self.place(one))
        self.misdirected(one, other)
        self.write(self.place(other), kept)
        return [self.place(one), self.place(other)]

    def record(self, offset):
        """It hides that block and all behind it in its segment or cell."""
        self.rot(self._writes_of(offset)[-1][0] + 100)
        return [self.place(offset)]

    def page(self, number=1):
        at = self._records("table")[-1][1]["payload"] + number * PAGE
        self.rot(at + 100)
        return [at]

    def checkpoint(self):
        at = self._records("announced")[-1][0]["offset"]
        self.rot(at + 100)
        return [at]

    def superblock(self):
        self.rot(40)
        return [0]


def write_patterns(cluster, volume):
    """What damage is done to; the last one is the last of all in the log."""
    wait_for_metadata_copy(cluster)
    qemu_io(cluster, volume, "write -P 1 0 8M", *(f"write -P {n} {n}M 4k" for n in range(40, 48)),
            "write -P 99 42M 4k", "write -P 50 50M 4k")


READ_PATTERNS = ["read -P 1 0 8M", "read -P 0 8M 32M", "read -P 99 42M 4k", "read -P 50 50M 4k",
                 *(f"read -P {n} {n}M 4k" for n in range(40, 48) if n != 42)]


def damage_blocks(file):
    """Five blocks, in four ways."""
    mib = 1 << 20
    return (file.payload(40 * mib) + file.misdirected(41 * mib, 47 * mib) + file.stale(42 * mib) +
            file.swapped(43 * mib, 44 * mib))
