"""The collections and values that every judged program can use, and the random rows that a caller gives it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from functools import wraps
from itertools import product
from random import Random
from typing import Any, NamedTuple

Contents = dict[str, set[tuple[Any, ...]]]
"""Rows, by the name of their collection."""

TICKS = 5
NUMBERS = range(3)
PARAMS = {"peers": (2, 0, 2), "quorum": 2}


@dataclass(frozen=True)
class Get:
    key: int


@dataclass(frozen=True)
class Put:
    key: int
    value: int


class Role(Enum):
    LEADER = 0
    FOLLOWER = 1
    LEARNER = 2


def plus_one(method: Callable[..., int]) -> Callable[..., int]:
    """Decorate a method so that its result changes. A compiler that inlines the wrapped method gets another result."""

    @wraps(method)
    def wrapper(*arguments: Any, **keywords: Any) -> int:
        return method(*arguments, **keywords) + 1

    return wrapper


def rendered(template: Any) -> str:
    """Return a text with all that a t-string holds."""
    return repr((template.strings, [(part.value, part.expression, part.conversion, part.format_spec) for part in template.interpolations]))


class Declaration(NamedTuple):
    """A collection. `default` is the value of its only value column in a lookup that finds no row."""

    kind: str
    keys: tuple[str, ...]
    values: tuple[str, ...] = ()
    default: int | None = None

    @property
    def columns(self) -> tuple[str, ...]:
        return self.keys + self.values


GIVEN = {
    "kv": Declaration("table", ("k",), ("v",)),
    "pairs": Declaration("table", ("k", "v")),
    "counts": Declaration("table", ("k",), ("v",), default=0),
    "by_v": Declaration("table", ("v",), ("w",)),
    "members": Declaration("table", ("k",)),
    "leader": Declaration("table", (), ("v",)),
    "term": Declaration("table", (), ("v",), default=1),
    "ask": Declaration("input", ("k", "v")),
    "request": Declaration("input", ("id",), ("v", "k", "command", "role")),
}
"""The caller changes these collections before each tick."""
CHANGED = {
    "seen": Declaration("table", ("k", "v")),
    "store": Declaration("table", ("k",), ("v",)),
}
"""The caller fills these tables before the first tick. Rules read them, and change them for the next tick."""
DERIVED = {
    "view": Declaration("scratch", ("k", "v")),
    "out": Declaration("scratch", ("no", "k", "v")),
    "log": Declaration("table", ("no", "k", "v")),
    "wire": Declaration("channel", ("to", "no", "k", "v")),
}
"""Only rules fill these collections, and they read only `view`. The column `no` says which statement derived a row."""
COLLECTIONS = GIVEN | CHANGED | DERIVED
INPUTS = [name for name, declaration in COLLECTIONS.items() if declaration.kind == "input"]


def random_ticks(seed: int) -> list[Contents]:
    """Return for each tick all rows of the collections that the caller sets."""
    random = Random(seed)
    ticks = [{name: _random_rows(random, declaration) for name, declaration in (GIVEN | CHANGED).items()}]
    while len(ticks) < TICKS:
        ticks.append({name: ticks[-1][name] if random.random() < 0.3 else _random_rows(random, GIVEN[name]) for name in GIVEN})
    return ticks


def _random_rows(random: Random, declaration: Declaration) -> set[tuple[Any, ...]]:
    density = random.choice([0, 0.5, 0.7, 0.7, 0.9, 1]) / max(1, len(declaration.keys))
    keys = [key for key in product(NUMBERS, repeat=len(declaration.keys)) if random.random() < density]
    return {(*key, *(_random_value(random, column) for column in declaration.values)) for key in keys}


def _random_value(random: Random, column: str) -> Any:
    number = random.choice(NUMBERS)
    if column == "command":
        return random.choice([Get(number), Put(number, random.choice(NUMBERS))])
    return Role(number) if column == "role" else number
