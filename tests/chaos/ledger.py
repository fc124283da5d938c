"""What each sector of a volume may have: known from what was asked of it and what was answered.

Every write has a number, and each sector that it writes holds (sector, number) over and over. The
numbers of one sector rise in the order in which its writes were sent; no two of them are under way
at once. A write that nobody answered may be there or not, each of its sectors for itself, until a
reader has seen it or a later one, or until nobody is left who could still bring it.
"""
import struct

SECTOR_BYTES = 512
ZEROES = bytes(SECTOR_BYTES)


def content(sector, number):
    return struct.pack("<QQ", sector, number) * (SECTOR_BYTES // 16)


class View:
    """What a reader of some sectors may find, as it is known when the read begins."""

    def __init__(self, ledger, first, count):
        self.first, self.life, self.next_number = first, ledger.life, ledger.next_number
        self.known = ledger.known[first:first + count]
        self.open = {s: tuple(ledger.open[s]) for s in range(first, first + count)
                     if s in ledger.open}

    def allowed(self, sector):
        """Besides these, whatever was sent after the read began."""
        return (self.known[sector - self.first], *self.open.get(sector, ()))


class Ledger:
    def __init__(self, sectors):
        self.next_number = 1
        self.life = 1  # the first number of this life of the client; see begin_life()
        self.known = [0] * sectors  # the newest write that must be there, if none of `open` is
        self.open = {}  # by sector: later writes, sent and not known to be there, oldest first
        self.zeroes = {0}  # the writes that write zeroes; 0 stands for "never written"
        self.newest_zeroes = [0] * sectors

    def begin_life(self):
        """The client was killed. What it had not answered is there by now or never: a new client
        gets the volume only when nobody takes requests of the former one any more."""
        self.life = self.next_number

    def begin_write(self, first, count, zeroes=False):
        number, self.next_number = self.next_number, self.next_number + 1
        for sector in range(first, first + count):
            self.open.setdefault(sector, []).append(number)
            if zeroes:
                self.newest_zeroes[sector] = number
        if zeroes:
            self.zeroes.add(number)
        return number

    def acknowledge(self, number, first, count):
        for sector in range(first, first + count):
            self._is_there(sector, number)

    def begin_read(self, first, count):
        return View(self, first, count)

    def end_read(self, view, data):
        """Returns what cannot be, a text a sector; else remembers what was seen."""
        wrong = []
        for place in range(0, len(data), SECTOR_BYTES):
            sector = view.first + place // SECTOR_BYTES
            found = self._find(view, sector, data[place:place + SECTOR_BYTES])
            if found is None:
                wrong.append(f"sector {sector} has {describe(data[place:place + SECTOR_BYTES])}; "
                             f"it may have {self._names(view.allowed(sector))}")
                continue
            self._is_there(sector, found)
            later = self.open.get(sector)
            if later and later[-1] < self.life == view.life:
                del self.open[sector]
        return wrong

    def check_snapshot(self, view, next_number, data):
        """As end_read(), for a snapshot that was answered before write `next_number` was sent."""
        wrong = []
        for sector, place in enumerate(range(0, len(data), SECTOR_BYTES), view.first):
            held = data[place:place + SECTOR_BYTES]
            found = self._find(view, sector, held)
            if found is None or (held != ZEROES and found >= next_number):
                wrong.append(f"sector {sector} has {describe(held)}; "
                             f"it may have {self._names(view.allowed(sector))}")
        return wrong

    def _is_there(self, sector, number):
        if number < self.known[sector]:
            return  # a read that began before a later write was acknowledged
        self.known[sector] = number
        if later := [n for n in self.open.get(sector, ()) if n > number]:
            self.open[sector] = later
        else:
            self.open.pop(sector, None)

    def _find(self, view, sector, data):
        """The number of the write that the data is of, if it may be there."""
        allowed = view.allowed(sector)
        if data == ZEROES:
            of_zeroes = [n for n in allowed if n in self.zeroes]
            if self.newest_zeroes[sector] >= view.next_number:
                of_zeroes.append(self.newest_zeroes[sector])
            return min(of_zeroes, default=None)
        _, number = struct.unpack_from("<QQ", data)
        sent_since = view.next_number <= number < self.next_number
        return number if data == content(sector, number) and (
            number in allowed or sent_since) else None

    def _names(self, numbers):
        return " or ".join(f"write {n}" + (" (zeroes)" if n in self.zeroes else "")
                           if n else "nothing (zeroes)" for n in numbers)


def describe(data):
    """Of one sector that is not as it should be."""
    sector, number = struct.unpack_from("<QQ", data)
    if data == ZEROES:
        return "zeroes"
    if data == content(sector, number):
        return f"write {number} of sector {sector}"
    return f"what nobody wrote, {data[:16].hex()}..."
