"""The random program of a seed, and its comparison on two evaluators. For a difference, the result has a minimal program with its input."""

from __future__ import annotations

from collections import Counter
from random import Random

from attrs import field, frozen

from tests.random.changing import with_changes
from tests.random.classes import random_classes
from tests.random.compare import THRESHOLDS, Outcome, compare, lowered
from tests.random.existence import existence_case
from tests.random.growing import random_growing
from tests.random.named import random_named, written_out
from tests.random.programs import random_source, random_views
from tests.random.requests import random_requests
from tests.random.shapes import random_shapes
from tests.random.shrink import shrunk
from tests.random.source import Source
from tests.random.streams import Input, Writer

FAMILIES = {
    "programs": (random_source, 3, 9),
    "views": (random_views, 20, 50),
    "growing": (random_growing, 3, 16),
    "shapes": (random_shapes, 15, 50),
    "named": (random_named, 3, 12),
    "classes": (random_classes, 5, 16),
    "requests": (random_requests, 10, 30),
}
"""Each with the least and the most ticks of its programs. Those of the family "changing" are of another one, in a module that changes."""

IN_TURN = ("programs", "views", "growing", "shapes", "named", "changing")
"""The families that make up the family "all". One more would give each known seed another program."""


def case(seed: int, family: str = "programs") -> tuple[Source, tuple[Input, ...]]:
    """The program and the stream of a seed; of the family "all", by turns."""
    random = Random(f"{family} {seed}")
    if family == "all":
        return case(seed, IN_TURN[seed % len(IN_TURN)])
    if family == "changing":
        return with_changes(random, *case(seed, random.choice(["programs", "programs", "views", "views", "views", "growing"])))
    if family == "existence":
        return existence_case(random, is_large=seed % 8 == 4)
    write, least, most = FAMILIES[family]
    source = write(random)
    return source, Writer(random, source).stream(least, most)


def shown(source: Source, stream: tuple[Input, ...]) -> str:
    """A case as text that can be kept as a regression."""
    flags = [
        (", store_fails=True" if one.store_fails else "") + (", restart=True" if one.restart else "") + (f", names={one.names}" if one.names else "")
        for one in stream
    ]
    inputs = "\n".join(f"    Input({one.now}, {one.operations!r}{flag})," for one, flag in zip(stream, flags, strict=True))
    return f"{source.text}\nstream = (\n{inputs}\n)"


@frozen
class Block:
    """What some programs in a row did, and their differences as text."""

    counts: Counter[str] = field(factory=Counter)
    differences: list[str] = field(factory=list)


def run_block(first_seed: int, family: str, evaluators: tuple[str, str] = ("naive", "codegen"), programs: int = 1) -> Block:
    """Compare some programs in a row, every other with the engine going the ways meant for large tables."""
    block = Block()
    for seed in range(first_seed, first_seed + programs):
        with lowered(*thresholds(seed)):
            _run(seed, family, evaluators, block)
    return block


def thresholds(seed: int) -> tuple[str, ...]:
    """Which thresholds are lowered for a seed: none, some or all; and some for most: that of whole ticks, since it is how most ticks run,
    that of deadlines, since few programs have any, and those of following changes and of existence tests, since most tables are small.
    """
    found = [name for number, name in enumerate(THRESHOLDS) if seed % 2 and (seed % 16 == 15 or (seed >> number + 1) % 2)]
    more = {"whole ticks": seed % 3 > 0, "deadlines": seed % 4 > 0, "changes followed": seed % 5 > 1, "existence tests": seed % 8 != 4}
    more["pages"] = seed % 8 == 2
    return tuple(dict.fromkeys([*found, *(name for name, lowers in more.items() if lowers)]))


def _run(seed: int, family: str, evaluators: tuple[str, str], block: Block) -> None:
    source, stream = case(seed, family)
    told = f"--- seed {seed}, lowered: {', '.join(thresholds(seed)) or 'nothing'}"
    try:
        outcome = _compare(source, stream, evaluators, backwards=seed % 4 == 0)
    except Exception as error:
        block.differences.append(f"{told}: {type(error).__name__}: {error}\n{shown(source, stream)}")
        return
    block.counts.update({**outcome.counts, "programs": 1})
    if outcome.difference is not None:
        small, little = shrunk(source, stream, lambda one, two: _difference(one, two, evaluators) is not None)
        block.differences.append(f"{told} differs\n{shown(small, little)}\n{_difference(small, little, evaluators)}")


def _difference(source: Source, stream: tuple[Input, ...], evaluators: tuple[str, str]) -> str | None:
    found = _compare(source, stream, evaluators, backwards=False).difference
    return found or _compare(source, stream, evaluators, backwards=True).difference


def _compare(source: Source, stream: tuple[Input, ...], evaluators: tuple[str, str], backwards: bool) -> Outcome:
    """The second evaluator gets the program without names for values, and perhaps with its rules in the opposite order."""
    plain = written_out(source)
    second = plain.reversed_text if backwards else plain.text
    if plain != source:
        # The two texts have different temporaries. To judge those too, both evaluators first run each text.
        for text in (source.text, second):
            outcome = compare(text, stream, evaluators)
            if outcome.difference is not None:
                return outcome
    return compare(source.text, stream, evaluators, second if second != source.text else None, temporaries=plain == source)
