"""What a stored volume holds: for each sector the seed of the pattern that was written there.

Maker and reader of stored data use the same patterns; sha256 sums, kept beside them, notice a
change of the patterns themselves."""
import hashlib
import itertools
import re

SECTOR = 512
PIECE_SECTORS = 2048
ZEROES = 0
PLAIN_SEEDS = 1000  # from here on all sectors are alike: a lot of them compresses to nothing


def pattern(seed, sector):
    """The bytes of one sector: they say whose they are, and compress well."""
    if seed >= PLAIN_SEEDS:
        sector = 0
    return b"seed %05d sector %013d\n" % (seed, sector) * (SECTOR // 32)


class Content:
    def __init__(self, size_bytes, seeds=None):
        self.seeds = seeds or [ZEROES] * (size_bytes // SECTOR)

    def copy(self, size_bytes=None):
        """Of a snapshot, or of a clone that may be longer."""
        more = (size_bytes or self.size_bytes) - self.size_bytes
        return Content(0, self.seeds + [ZEROES] * (more // SECTOR))

    @property
    def size_bytes(self):
        return len(self.seeds) * SECTOR

    def put(self, first, count, seed):
        self.seeds[first:first + count] = [seed] * count

    def data(self, first, count):
        seeds = self.seeds[first:first + count]
        if not any(seeds):  # as most of a stored volume
            return bytes(len(seeds) * SECTOR)
        return b"".join(bytes(SECTOR) if seed == ZEROES else pattern(seed, sector)
                        for sector, seed in enumerate(seeds, first))

    def pieces(self):
        """(first sector, bytes) of the whole, in pieces of at most 1 MiB."""
        for first in range(0, len(self.seeds), PIECE_SECTORS):
            yield first, self.data(first, PIECE_SECTORS)

    def sha256(self):
        digest = hashlib.sha256()
        for _, data in self.pieces():
            digest.update(data)
        return digest.hexdigest()

    def runs(self):
        """"FIRST+COUNT:SEED ..." of the sectors that are not zero: how a manifest keeps it."""
        found, first = [], 0
        for seed, run in itertools.groupby(self.seeds):
            count = len(list(run))
            if seed != ZEROES:
                found.append(f"{first}+{count}:{seed}")
            first += count
        return " ".join(found)

    @classmethod
    def from_runs(cls, size_bytes, runs):
        content = cls(size_bytes)
        for run in runs.split():
            content.put(*(int(number) for number in re.split("[+:]", run)))
        return content
