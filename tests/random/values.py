"""Random values of queries, within each other, with names, slices, and variables that hide others, against Python."""

from __future__ import annotations

from random import Random
from types import SimpleNamespace
from typing import Any

from bloompy import exec_source
from tests.misleading import misleading_rules_accepted

TABLES = {"a": "k, n", "b": "k, n, m", "c": "n"}
PROGRAM = """
from bloompy import *
class P(Bloom):
    a = table("k, n")
    b = table("k, n, m")
    c = table("n")
    out = scratch("k, n, value")
    sums = scratch("k, value")
"""


class Rows(list[Any]):
    """A collection as Python sees it: rows, or those that a selection finds."""

    def __call__(self, **columns: int) -> Rows:
        return Rows(row for row in self if all(getattr(row, name) == value for name, value in columns.items()))


class Writer:
    """Writes values over the tables; `bound` has the rows in reach by name."""

    def __init__(self, random: Random) -> None:
        self.random = random

    def column(self, bound: dict[str, str]) -> str:
        name = self.random.choice(list(bound))
        return f"{name}.{self.random.choice(TABLES[bound[name]].split(', '))}"

    def number(self, bound: dict[str, str], depth: int) -> str:
        if not depth or self.random.random() < 0.3:
            return self.random.choice([self.column(bound), self.column(bound), str(self.random.randrange(3))])
        if self.random.random() < 0.3:
            return f"({self.number(bound, depth - 1)} {self.random.choice('+-*')} {self.number(bound, depth - 1)})"
        return self.value(bound, depth - 1)

    def value(self, bound: dict[str, str], depth: int) -> str:
        inner, rows = self.rows(bound, depth)
        x = self.number(inner, depth)
        forms = [f"len([1 {rows}])", f"len({{{x} {rows}}})", f"sum({x} {rows})", f"max(({x} {rows}), default={self.number(bound, 0)})"]
        forms += [f"sum({{{x} {rows}}})", f"len(sorted({x} {rows}))", f"int({self.number(bound, 0)} in {{{x} {rows}}})", f"int(any({x} {rows}))"]
        end = self.number(bound, 0)
        forms += [f"sum(sorted({x} {rows})[{end}:])", f"sum(numbers[:{end}])", f"(numbers[-1] if {end} in numbers else 0)", f"sum(h * {end} for h in numbers)"]
        table = self.random.choice(list(TABLES))
        return self.random.choice([*forms, f"len(self.{table})", f"len(self.{table}(n={self.number(bound, depth)}))"])

    def rows(self, bound: dict[str, str], depth: int) -> tuple[dict[str, str], str]:
        """One or two `for`s, with conditions; their names may be those of rows around, which only the first `for` still reads."""
        found, clauses = dict(bound), []
        names = self.random.sample("xyz", self.random.choice([1, 1, 2]))
        for name in names:
            table, near = self.random.choice(list(TABLES)), {one: at for one, at in found.items() if not clauses or one not in names or one in names[: len(clauses)]}
            selected = f"(n={self.number(near, 0)})" if near and self.random.random() < 0.5 else ""
            clauses.append(f"for {name} in self.{table}{selected}")
            found[name] = table
        if self.random.random() < 0.6:
            clauses.append(f"if {self.number(found, depth)} {self.random.choice(['==', '==', '<', '!='])} {self.number(found, 0)}")
        return found, " ".join(clauses)


def check(seed: int) -> None:
    """A random program with values in its rows, in its conditions under a name, and in an aggregate beside a column."""
    random = Random(f"values {seed}")
    writer = Writer(random)
    value, summed, compared = writer.value({"x": "a"}, 2), writer.value({"x": "a"}, 1), writer.number({"x": "a"}, 2)
    limit = f"len([1 {writer.rows({}, 1)[1]}])"
    numbers = random.choice(["sorted(x.n for x in self.b)", "tuple(sorted({y.k for y in self.a}))", "(0, *sorted(z.n for z in self.c))[::-1]"])
    query = f"[(x.k, x.n, {value}) for x in self.a if {compared} <= limit]"
    rules = [f"numbers = {numbers}", f"limit = {limit}", f"self.out <= {query}", f"self.sums <= ((x.k, x.k * 2 - agg.sum({summed})) for x in self.a)"]
    text = f"{PROGRAM}    @rule\n    def rules(self):\n        {'; '.join(rules)}\n"
    with misleading_rules_accepted():
        programs: list[Any] = [exec_source(text)["P"](evaluator=name) for name in ("naive", "codegen")]
    for _ in range(3):
        changes = [(name, tuple(random.randrange(3) for _ in columns.split(", ")), random.random() < 0.6) for name, columns in TABLES.items() for _ in range(4)]
        for program in programs:
            for name, row, comes in changes:
                (getattr(program, name).insert if comes else getattr(program, name).delete)(row)
            program.tick()
        known: dict[str, Any] = {"self": SimpleNamespace(**{name: Rows(getattr(programs[0], name)) for name in TABLES})}
        known["numbers"] = eval(numbers, known)
        known["limit"] = eval(limit, known)
        sums = f"[(one.k, one.k * 2 - sum([{summed} for x in self.a if x.k == one.k])) for one in self.a]"
        for program in programs:
            assert {*map(tuple, program.out)} == {*eval(query, known)}, f"seed {seed}\n{text}"
            assert {*map(tuple, program.sums)} == {*eval(sums, known)}, f"seed {seed}\n{text}"
