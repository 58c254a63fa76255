"""A write to packed pages is atomic, like one to a dictionary, wherever Ctrl-C comes."""

from __future__ import annotations

from copy import deepcopy
from itertools import count
from random import Random

import pytest

from bloompy.engine.rows.packed_pages import PackedPages
from tests.interrupts.presses import Presser
from tests.random.compare import lowered

pytestmark = pytest.mark.slow

KEYS = [*range(20), None, 2.5]
"""The last two keys are irregular, so their rows are kept outside the pages."""


def perform(rows, operation: str, key, value: int) -> None:
    match operation:
        case "set":
            rows[key] = (key, value)
        case "setdefault":
            rows.setdefault(key, (key, value))
        case "pop":
            rows.pop(key, None)
        case "del" if key in rows:
            del rows[key]
        case "get":
            rows.get(key)
        case "settle" if isinstance(rows, PackedPages):
            rows.settle()


def check_equal(pages: PackedPages, expected: dict) -> None:
    """Compare every way of reading. Then change every row, since stale bookkeeping shows only when a page is packed again."""
    for rows in expected, {key: (key, "changed") for key in expected}:
        if rows is not expected:
            pages.update(rows)
            pages.settle()
        assert len(pages) == len(rows)
        assert sorted(pages.rows(), key=repr) == sorted(rows.values(), key=repr)
        assert [pages.get(key) for key in KEYS] == [rows.get(key) for key in KEYS]


@pytest.mark.campaign(size=2)
def test_an_interrupted_write_has_no_effect(seeds):
    for seed in seeds:
        random = Random(seed)
        shuffled = random.sample(KEYS, len(KEYS))
        # Filling and emptying the table in order and at random makes pages split and merge in every way.
        phases = [("set", KEYS), ("del", KEYS[::-1]), ("setdefault", shuffled), ("pop", sorted(shuffled, key=repr))]
        steps = []
        for operation, keys in phases:
            for key in keys:
                steps += [(operation, key), random.choice([("settle", None), ("get", random.choice(KEYS)), ("set", KEYS[0])])]
        expected = {}
        with lowered("pages"):
            pages = PackedPages([], 1)
            for value, (operation, key) in enumerate(steps):
                for moment in count(1):
                    trial = deepcopy(pages)
                    try:
                        with Presser(moment):
                            perform(trial, operation, key, value)
                    except KeyboardInterrupt:
                        check_equal(trial, expected)
                    else:
                        break
                assert moment > 1
                pages = trial
                perform(expected, operation, key, value)
                check_equal(deepcopy(pages), expected)
