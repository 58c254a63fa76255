"""Random programs whose module changes under them: constants become names of the module, which are bound anew between ticks.

Any program and stream of another family will do. Of the integers in its rules some are written as a name, as what a function returns, or as
what a dict, a class or a list holds; before some ticks one of them gets another value. The naive evaluator knows nothing of that: it finds
every name anew in every tick.
"""

from __future__ import annotations

import re
from random import Random
from typing import Any

from attrs import evolve

from tests.random.source import Source, Statement
from tests.random.streams import Input

FORMS = ("{0}", "{0}", "HELD['{0}']", "HELD.get('{0}')", "LISTED['{0}'][0]", "Settings.{0}", "settings.{0}", "call_{0}()", "call_held('{0}')", "call_by_default('{0}')")
"""How a rule may name a constant."""

CLASSES = """
from functools import partial
from types import SimpleNamespace

HELD, LISTED, settings = {}, {}, SimpleNamespace()

class Settings:
    pass

def change(name, value):
    globals()[name] = HELD[name] = value
    LISTED.setdefault(name, [value])[0] = value
    setattr(Settings, name, value)
    setattr(settings, name, value)

def held(name, where=HELD):
    return where[name]

call_by_default = partial(held)

def call_held(name):
    return [HELD[one] for one in (name,)][0]
"""

_GUARDS = r"!= 0(?= and 4 //)|// \(\S+ \+ 1\)"
"""These keep a condition from dividing by zero. They stay, because it is undefined for which rows a condition is tested at all."""
_INTEGER = re.compile(_GUARDS + r"""|"[^"]*"|'[^']*'|(?P<before>(?:%|//) ?)?(?<![\w.])(?P<value>\d)(?![\w.])""")


def with_changes(random: Random, source: Source, stream: tuple[Input, ...]) -> tuple[Source, tuple[Input, ...]]:
    """The program with some constants as names, and the stream with new values for them."""
    values: list[int] = []

    def written(found: re.Match[str]) -> str:
        if found["value"] is None or found["before"] or random.random() < 0.5:
            return found[0]
        values.append(int(found["value"]))
        return random.choice(FORMS).format(f"K{len(values) - 1}")

    statements = tuple(Statement(tuple(_INTEGER.sub(written, line) for line in one.lines), one.kind) for one in source.statements)
    names = [f"K{number}" for number in range(len(values))]
    header = CLASSES + "".join(
        f"\nchange('{name}', {value})\ndef call_{name}():\n    return {name}\n" for name, value in zip(names, values, strict=True)
    )
    changed = tuple(
        evolve(given, names=tuple((name, random.randint(0, 4)) for name in random.sample(names, min(len(names), random.choice([1, 1, 2])))))
        if random.random() < 0.4
        else given
        for given in stream
    )
    return evolve(source, statements=statements, header=source.header + header), changed


def change(names: dict[str, Any], changes: tuple[tuple[str, int], ...]) -> None:
    """Give constants of a module their new values."""
    for name, value in changes:
        names["change"](name, value)
