"""Programs as text: their declarations and, below, the statements of a rule."""

from __future__ import annotations

import re
from functools import cache
from textwrap import dedent, indent
from typing import Any

from bloompy import Bloom, exec_source

_NAMES = "Bloom, agg, channel, interface, lattice, loopback, param, periodic, rule, row, scratch, table"


@cache
def written(text: str) -> type[Bloom]:
    """A class P; lines such as `a, b = table("x"), scratch("x")` declare something, all others are the rule P.go."""
    lines = dedent(text).strip().splitlines()
    declared = [line for line in lines if re.match(r"\w[\w, ]* = ", line) and "self." not in line]
    statements = [line for line in lines if line not in declared]
    rule = ["@rule", "def go(self):", indent("\n".join(statements), "    ")] if statements else []
    body = indent("\n".join([*declared, *rule]), "    ")
    made: type[Bloom] = exec_source(f"from bloompy import {_NAMES}\nclass P(Bloom):\n{body}\n")["P"]
    return made


def after(program: Bloom, *ticks: str) -> Bloom:
    """A program after ticks a second apart; before each, Python is run that names its collections."""
    names: dict[str, Any] = {one.name: getattr(program, one.name) for one in type(program).program_ir.collections if one.name.isidentifier()}
    for done in ticks:
        exec(done, names)
        program.tick(now=program.step + 1.0)
    return program
