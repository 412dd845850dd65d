"""Which interleavings a run takes."""

import itertools
import random
import re

from .changes import CHANGES
from .pauses import PAUSES
from .schedule import LEVELS, Interleaving


def variants(change, pause):
    every = (Interleaving(change, pause, *choice) for choice in itertools.product(["single", "block"], LEVELS, [False, True]))
    return [interleaving for interleaving in every if interleaving.is_possible()]


def in_turn(lists):
    """The first items of all lists, then the second ones, and so on."""
    return [item for row in itertools.zip_longest(*lists) for item in row if item is not None]


def select(seed, sample, pattern="", is_wanted=lambda _: True):
    """Returns a sample of the interleavings whose names match the pattern.

    The order is random, but has every change before any is repeated, and every pair of a change and a pause before any pair is repeated.
    `sample` is a number, or "changes", "pairs" or "all" for one of these prefixes.
    """
    draw = random.Random(seed)

    def shuffled(items):
        return draw.sample(items, len(items))

    def matching(change, pause):
        return shuffled([one for one in variants(change, pause) if re.search(pattern, one.name) and is_wanted(one)])

    by_change = [pairs for change in shuffled(CHANGES) if (pairs := list(filter(None, (matching(change, pause) for pause in shuffled(PAUSES)))))]
    pairs = in_turn(by_change)
    every = in_turn(pairs)
    assert every, f"no interleaving matches {pattern}"
    sizes = {"changes": len(by_change), "pairs": len(pairs), "all": len(every)}
    return every[: sizes[sample] if sample in sizes else int(sample)]
