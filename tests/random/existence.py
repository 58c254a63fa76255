"""Random programs full of existence tests, thresholds and unused loops, on tables in which many rows share a key.

One program in eight gets tables that are large enough for the engine's real thresholds. The others rely on lowered ones.
"""

from __future__ import annotations

import math
from random import Random
from typing import Any

from attrs import evolve

from tests.random.changing import with_changes
from tests.random.source import Declared, Source, Statement
from tests.random.streams import NAN, Input, Operation, Writer

_SHAPES = {"p": ("iii", 1), "q": ("iii", 1), "r": ("iii", 1), "pair": ("ii", 2), "flag": ("i", 0), "odd": ("iin", 1)}
"""The tables, with their types and the width of their keys. Rules loop over `p`, and mostly test the others."""

# The column `c` is usually 1, and `r` has most keys. Few rows therefore pass these conditions, so tests read far, and often flip.
_ON_ROW = ["{y}.c == 0", "{y}.c != 1", "{y}.c > 2", "{y}.c < 1", "{y}.a % 7 == 6", "add({y}.c, 1) == 3", "{y}.c >= self.limit", "abs({y}.c) == 3",
           "not {y}.c"]
_ON_OTHERS = ["{y}.a not in self.r", "{y}.a not in self.r", "({y}.a, {y}.c) in self.pair", "self.r(a={y}.a, c=0)", "not self.r(c={y}.c, b={y}.b)",
              "self.r.get({y}.a, (0, 0, 1)).c != 1", "self.r[{y}.a].c != 1", "self.r[self.r[{y}.a].c].c != 1", "len(self.r(c={y}.c)) < 2",
              "{y}.c > self.flag.a + 1", "any(z.c > 2 for z in self.r(b={y}.c))", "abs({y}.a) not in self.r", "{y}.c not in {{z.c for z in self.r}}"]
_ON_OUTER = ["{y}.a > {x}.a + 5", "{y}.c < {x}.c", "{y}.c >= {x}.a + {x}.c", "add({y}.c, 1) == {x}.a", "({x}.a, {y}.c) in self.pair"]
_SELECTIONS = ["", "", "(b={x}.b)", "(b={x}.b)", "(b={x}.b)", "(b={x}.c)", "(b={x}.b, c={x}.c)", "(b=1)", "(b=abs({x}.b))", "(c={x}.a)"]
_VALUES = ["len(self.q{on})", "sum(y.c for y in self.q{on})", "max(y.a for y in self.q{on})", "min((y.c for y in self.q{on}), default=3)",
           "len({{y.c for y in self.q{on}}})", "self.r[{x}.b].c", "self.r.get({x}.b, (0, 0, 2)).c", "len(self.q{on}) - len(self.r{on})"]
_LIMITS = ["1", "2", "3", "self.limit", "len(self.pair) // 2", "{x}.c"]
_OTHER_TESTS = ["self.r.get({x}.b)", "{x}.b in self.r", "abs({x}.b) not in self.r", "({x}.b, {x}.c) not in self.pair", "self.flag",
                "{x}.c in [y.c for y in self.odd]", "any(y.c is True for y in self.odd(b={x}.b))", "any(str(y.c) == '1.0' for y in self.odd)"]
_ODD_RULES = ["(x.a, 0) for x in self.odd if x.c in {y.c for y in self.odd(b=0)}", "(x.a, 0) for x in self.odd for _ in self.odd(c=x.c)",
              "(x.a, 0) for x in self.odd if any(y.a > 3 for y in self.odd(c=x.c))",
              "(x.a, 0) for x in self.odd if any(str(y.c) == str(x.c) and y.a % 5 == 4 for y in self.odd)"]
"""Rules that compare NaN, and equal values of different types."""
_RAISING = ["all(6 // (y.c - 3) < 7 for y in self.q(b={x}.b))", "not any(6 // (y.c - 3) > 7 + {x}.c for y in self.q(b={x}.b))",
            "6 // (len(self.q(b={x}.b)) - 5) < 7"]
"""Tests that raise if some binding asks for a certain key. No row passes their conditions, so the order of the rows doesn't matter."""
_ORDER_DEPENDENT = "any(6 // (y.c - 3) < -2 and y.a % 2 for y in self.q(b={x}.b))"
"""Whether this test raises depends on which comes first, a row that passes or a row that raises."""


class _Rules:
    """Writes the rules of one program."""

    def __init__(self, random: Random) -> None:
        self.random = random

    def _one(self, forms: list[str], **names: str) -> str:
        return self.random.choice(forms).format(**{"x": "x", "y": "y", **names})

    def _loops(self, y: str = "y") -> str:
        """The `for` clauses of a subquery, or of a rule that doesn't use their variables."""
        loops = f"for {y} in self.q{self._one(_SELECTIONS)}"
        if self.random.random() < 0.25:
            loops += f" for {y}2 in self.r{self._one(['({y}.a)', '(b={y}.c)', '(c={y}.c, b={x}.c)'], y=y)}"
            loops += f" if {self._one(_ON_ROW, y=y + '2')}" * (self.random.random() < 0.5)
        return loops

    def test(self) -> str:
        """A condition on the row `x`."""
        random = self.random
        on = self._one(_SELECTIONS)
        match random.choice(["bare", *["any"] * 6, "covered", "covered", "value", "value", "set", "set", "other", "or"]):
            case "bare":
                return f"{random.choice(['', 'not '])}self.q{on}"
            case "any":
                conditions = [self._one(random.choice([_ON_ROW, _ON_ROW, _ON_OTHERS, _ON_OTHERS, _ON_OUTER])) for _ in range(random.choice([1, 1, 1, 2]))]
                condition = random.choice([" and ", " or ", " or "]).join(conditions)
                form = random.choice(["any({} {})", "not any({} {})", "all(not ({}) {})", "all(not ({}) {})", "all({} {})"])
                return form.format(condition, self._loops())
            case "covered":  # A change of `r` alone flips this test, often because of a row of `q` that it has passed long ago.
                return f"all(y.a in self.r for y in self.q{random.choice(['', '(b=x.b)'])})"
            case "value":
                return f"{self._one(_VALUES, on=on)} {random.choice(['>=', '<', '=='])} {self._one(_LIMITS)}"
            case "set":
                item, element = random.choice([("x.c", "y.c"), ("x.a", "y.a"), ("(x.b, x.c)", "(y.b, y.c)"), ("x.c", "add(y.a, 1)")])
                return f"{item} {random.choice(['in', 'not in'])} {{{element} for y in self.q{on}}}"
            case "or":
                return f"({self.test()} or {self.test()})"
        return self._one(_OTHER_TESTS)

    def clauses(self) -> str:
        """What follows the loop over `x`."""
        random = self.random
        clauses = [f"if {self.test()}" for _ in range(random.choice([1, 1, 1, 1, 2]))]
        if random.random() < 0.25:
            loop = self._loops("u") + f" if {self._one(_ON_ROW, y='u')}" * (random.random() < 0.5)
            clauses = random.choice([[loop], [loop], [loop, *clauses], [*clauses, loop]])
        return " ".join(random.choice([[], [], [], [], [], ["for w in (x.b, x.c)"], ["for w in self.pair(a=x.b)"]]) + clauses)

    def statement(self, name: str) -> tuple[Declared, Statement]:
        """A collection, and a method that fills it."""
        random = self.random
        head = Declared(name, "scratch", "ii", 2)
        query = f"(x.a, x.c) for x in self.p {self.clauses()}"
        match random.choice([*["view"] * 4, "request", "request", "looping request", "table", "send", "value", "aggregate", "recursion", "mixed", "odd"]):
            case "looping request":
                # Only a loop whose conditions can't raise becomes a test.
                lines = [f"((x.a, x.c) for x in self.ask {self._loops('u')} if u.c == {random.choice([0, 2, 3])})"]
            case "request":
                lines = [f"({query.replace('self.p ', 'self.ask ')})"]
            case "table":
                return evolve(head, kind="table"), Statement((f"self.{name} {random.choice(['<=', '<+'])} ({query})",))
            case "send":
                return Declared(name, "channel", "sii", 3), Statement((f"self.{name} <~ (('n2', {query[1:]})",))
            case "value":
                lines = [f"((x.a, 1 if {self.test()} else 0) for x in self.p)"]
            case "aggregate":
                lines = [f"((x.b, {random.choice(['agg.count()', 'agg.max(x.a)'])}) for x in self.p {self.clauses()})"]
            case "recursion":
                lines = ["((x.a, x.c) for x in self.p(b=0))", f"((x.a, x.c) for o in self.{name} for x in self.p(b=o.b) {self.clauses()})"]
            case "mixed":
                lines = [f"({query})", "((x.a, x.c) for x in self.ask if any(y.c > 2 for y in self.p(b=x.b)))"]
            case "odd":
                lines = [f"({random.choice(_ODD_RULES)})"]
            case _:
                lines = [f"({query})"]
        return head, Statement(tuple(f"self.{name} <= {line}" for line in lines))


class _SharedKeys(Writer):
    """Writes streams in which the first column has many values, the second has few, and some ticks change many rows."""

    def __init__(self, random: Random, source: Source, is_large: bool) -> None:
        super().__init__(random, source)
        self.sizes = {"p": 26, "q": 90, "r": 90, "odd": 40} if is_large else {"p": 6, "q": 12, "r": 12, "odd": 8}
        self.size = 1000  # No table is ever full.
        self.groups = 2 if is_large else random.choice([2, 3])
        self.unusual_share = 0.04 if is_large else 0.25

    def row(self, declared: Declared) -> tuple[Any, ...]:
        random = self.random
        if len(declared.types) < 3:
            return tuple(random.randrange(4) for _ in declared.types)
        last = random.randrange(4) if random.random() < self.unusual_share else 1
        if declared.types[-1] == "n":
            last = random.choice([0, 1, 1.0, True, NAN, math.nan, 2])  # A set finds only `math.nan`.
        return random.randrange(self.sizes.get(declared.name, 8)), random.randrange(self.groups), last

    def _fill(self, table: Declared) -> Operation:
        rows = {row[: table.keys]: row for row in (self.row(table) for _ in range(3 * self.sizes.get(table.name, 2)))}
        self.held[table.name].update(rows)
        return "upsert", table.name, tuple(rows.values())

    def _change(self, table: Declared) -> list[Operation]:
        table = self.random.choice([table, *(one for one in self.source.collections if one.name in ("q", "r"))])
        pick = self.random.random()
        if pick < 0.05:
            return [self._fill(table)]
        if pick < 0.07 and len(table.types) == 3:
            group = self.random.randrange(self.groups)
            return [self._delete(table, [key for key, row in self.held[table.name].items() if row[1] == group])]
        return super()._change(table)


def existence_case(random: Random, is_large: bool, depends_on_order: bool = False) -> tuple[Source, tuple[Input, ...]]:
    """Return a program and its stream. With `depends_on_order`, a test may raise or not, depending on the order of the rows."""
    rules = _Rules(random)
    is_typed = random.random() < 0.5
    tables = [Declared(name, "table", types, keys, durable=name == "flag", typed=is_typed) for name, (types, keys) in _SHAPES.items()]
    heads, statements = map(list, zip(*(rules.statement(f"v{number}") for number in range(3 if is_large else 8)), strict=True))
    if depends_on_order or random.random() < 0.3:
        test = rules._one([_ORDER_DEPENDENT] if depends_on_order else _RAISING)
        heads.append(Declared("risky", "scratch", "i", 1))
        statements.append(Statement((f"self.risky <= (x.a for x in self.{random.choice(['p', 'p', 'ask'])}(c=1) if {test})",)))
    source = Source((*tables, Declared("ask", "input", "iii", 3, typed=is_typed), *heads), tuple(statements)).trimmed()
    stream = _SharedKeys(random, source, is_large).stream(*((6, 9) if is_large else (20, 30)))[:30]
    if random.random() < 0.2 and "risky" not in source.text:
        return with_changes(random, source, stream)
    return source, stream
