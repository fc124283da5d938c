"""Reads and writes of one volume over NBD, as a guest sends them: each is timed, and what it is
answered is held against the ledger."""
import collections
import concurrent.futures
import contextlib
import errno
import random
import time

import nbd

from tests.chaos.ledger import SECTOR_BYTES, Ledger, content
from tests.integration.fixture import MIB, in_background

SPOTS = 64
SPOT_SECTORS = 64
SPOT_DISTANCE_BYTES = 32 * MIB  # each lies in a chunk of its own: together they use all chains
VOLUME_MIB = SPOTS * SPOT_DISTANCE_BYTES // MIB
UNDER_WAY_MAX = 200  # some that hang must not keep others from being sent
PATIENCE_S = 8.0
STOOD_STILL_S = 0.5  # this program itself, on a busy machine


class Request:
    def __init__(self, what, began, first=0, count=0):
        self.what, self.began, self.first, self.count = what, began, first, count
        self.ended = None
        self.number = None  # of a write
        self.view = self.buffer = None  # of a read

    def overlaps(self, other):
        return self.first < other.first + other.count and other.first < self.first + self.count

    def __str__(self):
        if not self.count:
            return self.what
        number = f" (write {self.number})" if self.number else ""
        return f"{self.what} of {self.count} sectors from {self.first} on{number}"


def longest_stretch_s(began, now, excuses):
    """The longest time without an excuse between the two."""
    longest_s, since = 0.0, began
    for start, end in sorted(excuses):
        if end > since and start < now:
            longest_s = max(longest_s, start - since)
            since = end
    return max(longest_s, now - since)


class Load:
    """with Load(...): sends `per_second` requests a second to the volume, until the end."""

    def __init__(self, volume, uri, seed, per_second):
        self.volume, self.uri, self.pause_s = volume, uri, 1 / per_second
        self.dice = random.Random(seed)
        self.ledger = Ledger(SPOTS * SPOT_SECTORS)
        self.wrong, self.late = [], []  # texts; requests
        self.answered, self.longest_wait_s = 0, 0.0
        self.excuses = []  # [begin, end]: nobody could have answered then
        self.under_way = set()
        self.to_read = collections.deque()  # spots
        self.views_wanted = collections.deque()  # futures
        self.sending, self.ending, self.client_dies = True, False, False
        self.handle = None
        self.due = self.looked_at = time.monotonic()

    def __enter__(self):
        self.running = in_background(self._run)
        return self

    def __exit__(self, kind, value, trace):
        self.ending = True
        self.running.result()

    # ---- for others ---------------------------------------------------------------------------

    @contextlib.contextmanager
    def excused(self):
        """Nobody can serve this volume meanwhile."""
        period = [time.monotonic(), float("inf")]
        self.excuses.append(period)
        yield
        period[1] = time.monotonic()

    def move(self, uri):
        """Another client has the volume now; the former one has lost it."""
        self.client_dies, self.uri = True, uri

    def read_all(self):
        """Sends only reads from now on, of every sector once."""
        self.sending = False
        self.to_read.extend(range(SPOTS))

    def quiet(self):
        if not self.running.running():
            self.running.result()  # raises what ended it
        return not self.to_read and not self.under_way

    def go_on(self):
        self.sending = True

    def oldest_request_s(self):
        now = time.monotonic()
        return max((now - one.began for one in self.under_way.copy() if one.count), default=0)

    def view_of_all(self):
        """What the volume may hold now. Only the load's own thread can tell."""
        view = concurrent.futures.Future()
        self.views_wanted.append(view)
        return view.result(PATIENCE_S)

    def complaints(self):
        """What was wrong since the last call."""
        wrong, late, self.wrong, self.late = self.wrong, self.late, [], []
        now = time.monotonic()
        for request in sorted(late, key=lambda one: one.began):
            wrong.append(f"{request} waited {request.ended - request.began:.1f} s"
                         if request.ended else
                         f"{request} still waits after {now - request.began:.1f} s")
        return [f"volume {self.volume}: {text}" for text in wrong]

    # ---- on its thread ------------------------------------------------------------------------

    def _run(self):
        while self._connected():
            connected_to = self.uri
            try:
                while not self.ending and self.uri == connected_to:
                    self._send_due()
                    self.handle.poll(10)
                    self._between_polls()
            except nbd.Error as error:
                if not self.client_dies:
                    self.wrong.append(f"its connection broke, and no client was killed: {error}")
            for request in list(self.under_way):
                self._end(request)
            self.ledger.begin_life()

    def _connected(self):
        """Tries until it is, and says False if there is nothing more to do."""
        request = Request("a new connection", time.monotonic())
        self.under_way.add(request)
        while not self.ending:
            self.handle = nbd.NBD()
            try:
                self.handle.aio_connect_uri(self.uri)
                while not self.handle.aio_is_ready() and not self.ending:
                    self.handle.poll(10)
                    self._between_polls()
            except nbd.Error:
                self._between_polls()
                time.sleep(0.05)
                continue
            self._end(request)
            self.client_dies = False
            return not self.ending
        return False

    def _between_polls(self):
        while self.views_wanted:
            self.views_wanted.popleft().set_result(self.ledger.begin_read(0, SPOTS * SPOT_SECTORS))
        self._look_at_the_time()

    def _look_at_the_time(self):
        now = time.monotonic()
        if now - self.looked_at > STOOD_STILL_S:
            self.excuses.append([self.looked_at, now])
        self.looked_at = now
        for request in self.under_way:
            if (request.began + PATIENCE_S < now and request not in self.late
                    and self._waited_s(request) > PATIENCE_S):
                self.late.append(request)

    def _waited_s(self, request):
        return longest_stretch_s(request.began, time.monotonic(), self.excuses)

    def _end(self, request):
        self.under_way.discard(request)
        request.ended = time.monotonic()
        self.longest_wait_s = max(self.longest_wait_s, self._waited_s(request))

    def _send_due(self):
        while self.to_read and len(self.under_way) < UNDER_WAY_MAX:
            self._read(self.to_read.popleft() * SPOT_SECTORS, SPOT_SECTORS)
        now = time.monotonic()
        while self.sending and self.due <= now:
            self.due = max(self.due + self.pause_s, now - 1)
            if len(self.under_way) < UNDER_WAY_MAX:
                self._send_any()

    def _send_any(self):
        first = self.dice.randrange(SPOT_SECTORS)
        count = min(self.dice.choice((1, 8, 8, SPOT_SECTORS)), SPOT_SECTORS - first)
        first += self.dice.randrange(SPOTS) * SPOT_SECTORS
        what = self.dice.choices((self._read, self._write, self._write_zeroes), (4, 5, 1))[0]
        if what == self._read or self.may_write(Request("", 0, first, count)):
            what(first, count)

    def may_write(self, wanted):
        """No two writes of a sector are under way at once."""
        return not any(one.number and one.overlaps(wanted) for one in self.under_way)

    def _read(self, first, count):
        request = Request("read", time.monotonic(), first, count)
        request.view = self.ledger.begin_read(first, count)
        request.buffer = nbd.Buffer(count * SECTOR_BYTES)
        self.under_way.add(request)
        self.handle.aio_pread(request.buffer, offset_bytes(first),
                              completion=lambda error: self._done(request, error.value))

    def _write(self, first, count):
        request = self._begin_write("write", first, count, zeroes=False)
        data = b"".join(content(s, request.number) for s in range(first, first + count))
        self.send_write(request, data)

    def _write_zeroes(self, first, count):
        request = self._begin_write("write of zeroes", first, count, zeroes=True)
        self.handle.aio_zero(count * SECTOR_BYTES, offset_bytes(first),
                             completion=lambda error: self._done(request, error.value))

    def _begin_write(self, what, first, count, zeroes):
        request = Request(what, time.monotonic(), first, count)
        request.number = self.ledger.begin_write(first, count, zeroes)
        self.under_way.add(request)
        return request

    def send_write(self, request, data):
        self.handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)),
                               offset_bytes(request.first),
                               completion=lambda error: self._done(request, error.value))

    def _done(self, request, error):
        """libnbd says that it has ended."""
        if request.ended:
            return 1  # given up before
        self._end(request)
        if error in (errno.ENOTCONN, errno.ESHUTDOWN):
            return 1  # _run() says what is to be said about it
        if error:
            self.wrong.append(f"{request} failed with {errno.errorcode[error]}")
            return 1
        self.answered += 1
        if request.number:
            self.ledger.acknowledge(request.number, request.first, request.count)
        else:
            found = self.ledger.end_read(request.view, bytes(request.buffer.to_bytearray()))
            if found:
                more = f"; and {len(found) - 1} more sectors" if len(found) > 1 else ""
                self.wrong.append(f"{request}: {found[0]}{more}")
        return 1


def offset_bytes(sector):
    """Where the ledger's sector lies in the volume."""
    spot, place = divmod(sector, SPOT_SECTORS)
    return spot * SPOT_DISTANCE_BYTES + place * SECTOR_BYTES
