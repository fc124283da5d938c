"""Whether what callers saw of one object fits some order in which its operations took effect, each
at one moment between its begin and its end: the search of Wing and Gong, with Lowe's memory of the
places where it has been. Pure; small histories only, since the search may be exponential."""
import contextlib
import math
from collections.abc import Callable, Hashable, Sequence
from typing import NamedTuple

NEVER = math.inf


class Operation(NamedTuple):
    """`answer` is None if it is not known: then `ended` is NEVER, since the operation may take
    effect at any later time, or never."""

    began: float
    ended: float
    request: Hashable
    answer: Hashable | None


class Impossible(Exception):
    """An object in this state does not answer so."""


def is_linearizable[State: Hashable](history: Sequence[Operation], state: State,
                                     step: Callable[[State, Operation], State]) -> bool:
    """`state` is that before the history; step() gives the one after an operation, or raises
    Impossible."""
    # Answered ones last: they are tried first.
    history = sorted(history, key=lambda one: (one.ended < NEVER, -one.began))
    answered = sum(1 << i for i, one in enumerate(history) if one.ended < NEVER)
    been = {(0, state)}
    to_try = [(0, state)]
    while to_try:
        done, state = to_try.pop()
        if done & answered == answered:
            return True
        left = [i for i in range(len(history)) if not done >> i & 1]
        first_end = min(history[i].ended for i in left)
        next_places = []
        for i in left:
            if history[i].began > first_end:
                continue  # another one had ended before this one began
            with contextlib.suppress(Impossible):
                next_places.append((done | 1 << i, step(state, history[i])))
                if next_places[-1][1] == state:  # it can come first in any order that there is
                    next_places = next_places[-1:]
                    break
        to_try += [place for place in next_places if place not in been]
        been.update(next_places)
    return False
