"""Several callers who change and read buckets of metadata's key-value store all the time, over the
JSON API of any daemon, and remember when they asked what, and what they heard."""
import collections
import contextlib
import http.client
import itertools
import json
import math
import random
import statistics
import time

from tests.chaos.bucket import REFUSED, Add, Bucket, Read
from tests.chaos.linearizability import NEVER, Operation
from tests.integration.fixture import in_background

CALLERS = 8
CALLS_PER_S = 90  # of all; two thirds ask for changes, of which some are refused
BUCKETS = 8
PATIENCE_S = (0.5, 3)  # some callers wait for longer than others
NOT_DONE = ("busy", "objectExists", "objectDoesNotExist", "invalidParam")


class NotDone(Exception):
    """Nothing was changed, and nothing will be."""


class NotKnown(Exception):
    """It may have been done, or be done yet."""


class Api:
    """Calls metadata at one daemon; after one that did not answer, at the next."""

    def __init__(self, tokens, dice):
        self.daemons, self.dice = list(tokens.items()), dice
        dice.shuffle(self.daemons)

    def call(self, method, words, body=None, patience_s=PATIENCE_S[1]):
        address, token = self.daemons[0]
        if self.dice.random() < 0.05:
            self.daemons.append(self.daemons.pop(0))  # who was away is asked again by and by
        connection = http.client.HTTPConnection(address, timeout=patience_s)
        with contextlib.closing(connection):
            try:
                connection.connect()
            except OSError as error:
                self._leave(address)
                raise NotDone(f"no connection to {address}") from error
            try:
                connection.request(method, f"/ctrl/1.0/{words}", json.dumps(body) if body else None,
                                   {"Authorization": f"Storpool v1:{token}"})
                answer = json.loads(connection.getresponse().read())
            except (OSError, http.client.HTTPException, ValueError) as error:
                self._leave(address)
                raise NotKnown(f"no answer from {address}") from error
        if "error" not in answer:
            return answer["data"]
        error = answer["error"]
        if error["name"] == "runIfVersionIsMismatch":
            return {"version": REFUSED}
        if error["name"] in NOT_DONE:
            self._leave(address)
            raise NotDone(error["descr"])
        raise NotKnown(error["descr"])

    def _leave(self, address):
        if self.daemons[0][0] == address:
            self.daemons.append(self.daemons.pop(0))

    def read(self, bucket, patience_s=PATIENCE_S[1]):
        data = self.call("GET", f"KV/List/{bucket}", patience_s=patience_s)
        return Bucket(data["version"], frozenset(data["pairs"]))

    def insist(self, ask, until):
        """Until it is answered: ask() may be repeated."""
        while True:
            try:
                return ask()
            except (NotDone, NotKnown) as failed:
                if time.monotonic() > until:
                    raise TimeoutError(f"no answer from metadata: {failed}") from failed
                time.sleep(0.05)


class Story:
    """What happened to one bucket."""

    def __init__(self, name):
        self.name, self.history, self.not_done = name, [], []
        self.version = 1  # that somebody saw last


class Calls:
    """with Calls(tokens, seed) as calls: the callers are at work on calls.stories."""

    def __init__(self, tokens, seed):
        self.tokens, self.seed = tokens, seed
        self.api = Api(tokens, random.Random(seed))
        self.stories, self.done_at = [], [time.monotonic()]
        self.under_way = [0.0] * CALLERS  # when each caller began; inf: it is idle
        self.ending = False

    def __enter__(self):
        self.running = [in_background(lambda n=number: self._run(n)) for number in range(CALLERS)]
        return self

    def __exit__(self, kind, value, trace):
        self.ending = True
        for one in self.running:
            one.result()

    def turn_over(self, name, until):
        """From now on new buckets are used. Returns the stories of the former ones, once nobody
        waits for an answer about them."""
        stories = [Story(f"{name}-{number}") for number in range(BUCKETS)]
        for story in stories:
            self.api.insist(lambda one=story.name: self._make(one), until)
        former, self.stories = self.stories, stories
        turned = time.monotonic()
        while any(began <= turned for began in self.under_way):
            time.sleep(0.01)
        return former

    def _make(self, bucket):
        """Each try says by itself whether it is there."""
        with contextlib.suppress(NotDone, NotKnown):
            self.api.call("POST", f"KV/Create/{bucket}")
        return self.api.read(bucket)

    def last_read(self, story, until):
        began = time.monotonic()
        last = self.api.insist(lambda: self.api.read(story.name), until)
        story.history.append(Operation(began, time.monotonic(), Read(), last))
        return last

    def longest_pause_s(self, since):
        """Between two changes that were answered as done, from the last one before `since` on."""
        ends = sorted(self.done_at)
        first = max((i for i, end in enumerate(ends) if end <= since), default=0)
        ends = [max(end, since) for end in ends[first:]] + [time.monotonic()]
        return max(later - end for end, later in itertools.pairwise(ends))

    def changes_per_s(self):
        """The median of the seconds in which any was done."""
        return statistics.median(collections.Counter(map(int, list(self.done_at))).values())

    def _run(self, number):
        dice = random.Random(f"{self.seed} {number}")
        api = Api(self.tokens, dice)
        count = 0
        while not self.ending:
            began = self.under_way[number] = time.monotonic()
            if self.stories:
                count += 1
                self._call(api, dice, dice.choice(self.stories), f"{number}.{count}")
            self.under_way[number] = math.inf
            time.sleep(max(0.01, began + CALLERS / CALLS_PER_S - time.monotonic()))

    def _call(self, api, dice, story, key):
        request, patience_s = Read(), dice.uniform(*PATIENCE_S)
        if dice.random() < 2 / 3:
            request = Add(key, story.version if dice.random() < 0.3 else None)
        began = time.monotonic()
        try:
            if isinstance(request, Read):
                answer = api.read(story.name, patience_s)
                version = answer.version
            else:
                body = {"set": {key: "x"}}
                if request.if_version is not None:
                    body["runIfVersionIs"] = request.if_version
                answer = version = api.call("POST", f"KV/Set/{story.name}", body,
                                            patience_s)["version"]
        except NotDone:
            if isinstance(request, Add):
                story.not_done.append(key)
            return
        except NotKnown:
            if isinstance(request, Add):
                story.history.append(Operation(began, NEVER, request, None))
            return
        ended = time.monotonic()
        story.history.append(Operation(began, ended, request, answer))
        if version != REFUSED:
            story.version = version
            if isinstance(request, Add):
                self.done_at.append(ended)
