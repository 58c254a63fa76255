"""Sets in the user's functions, and the methods of plain tuples. `judge/test_set_orders.py` tests the sets in rules themselves."""

from __future__ import annotations

from textwrap import indent
from typing import Any, NamedTuple

import pytest

from bloompy import Bloom, exec_source
from bloompy.errors import MisleadingRule, RowError
from bloompy.language.compiler.value_guards.tuple_fields import LOST_NAMES_HINT

EVALUATORS = ("codegen", "naive")
NAMES = frozenset({"ann", "bob", "cy", "di", "ed"})
PROGRAM = """from bloompy import *
class Rules(Bloom):
    given = table("e")
    out = table("no -> value")
    wire = channel("@to -> value")
    @rule
    def derive(self):
        {statement}
    def first(self, members):
        return list(members)[0]
{functions}
"""


class Entry(NamedTuple):
    index: int
    count: int


def program_for(statement: str, functions: str = "def boxed(value): return (value,)") -> type[Bloom]:
    if not statement.startswith(("self.out", "self.wire", "for ")):
        statement = f"self.out <= ((0, {statement}) for (e,) in self.given)"
    return exec_source(PROGRAM.format(statement=statement, functions=functions), {"__name__": "users", "Entry": Entry}, "<rules>")["Rules"]


def derived(program: Bloom, value: Any) -> list[Any]:
    program.given.insert((value,))
    program.tick()
    return [row.value for row in program.out]


@pytest.mark.parametrize(
    "statement",
    [
        "e.index",
        "(1, e.count)",
        "e.index * 2",
        "e.index == 1",
        "e.index is None",
        "e.index in self.given",
        "1 if e.count else 0",
        "f'{e.index}'",
        "'%s' % e.index",
        "'{}'.format(e.count)",
        "str(e.index)",
        "isinstance(e.index, int)",
        "max(e.index, 0)",
        "max([e], key=lambda entry: entry.index)",
        "max([], default=e.index)",
        "Entry(e.index, 1)",
        "boxed(e.index or 0)",
        "agg.max(e.index)",
        "self.wire <~ (('b', g.e.index) for g in self.given)",
        "self.out <= ((0, i) for g in self.given for i in [g.e.index])",
        "for g in self.given: i = g.e.index; self.out <+- (0, i)",
    ],
)
def test_a_method_of_a_plain_tuple_is_not_a_column(statement: str) -> None:
    program = program_for(statement)
    for evaluator in EVALUATORS:
        derived(program(evaluator=evaluator), Entry(1, 2))
        with pytest.raises(RowError, match=r"<rules>:8: the plain tuple \(1, 2\) has no column '(index|count)'") as raised:
            derived(program(evaluator=evaluator), (1, 2))
        assert raised.value.hint == LOST_NAMES_HINT


@pytest.mark.parametrize(
    "statement",
    [
        "e.index(1)",
        "max(e, key=e.count)",
        "sorted({1, 2}, key=e.index if e else None)[0]",
        "next(map(e.count, e))",
        "(e.index if e else e.count)(1)",
        "{'at': e.index}['at'](1)",
        "[rank(1) for rank in [e.index]][0]",
        "applied(e.index, 1)",
        "self.out <= ((0, rank(1)) for g in self.given for rank in [g.e.index])",
        "for g in self.given: rank = g.e.index; self.out <= (0, rank(1))",
    ],
)
def test_a_rule_can_call_a_method_of_a_plain_tuple(statement: str) -> None:
    program = program_for(statement, "def applied(function, value): return function(value)")
    assert [derived(program(evaluator=evaluator), (2, 2, 1)) for evaluator in EVALUATORS] == [[2], [2]]


@pytest.mark.parametrize("evaluator", EVALUATORS)
@pytest.mark.parametrize("statement", ["e.term", "term_of(e)"])
def test_another_column_of_a_plain_tuple_gets_the_same_hint(statement: str, evaluator: str) -> None:
    with pytest.raises(AttributeError) as raised:
        derived(program_for(statement, "def term_of(entry): return entry.term")(evaluator=evaluator), (1, 2))
    assert f"hint: {LOST_NAMES_HINT}" in raised.value.__notes__


def refusal_of(program: type[Bloom], value: Any) -> str:
    """Return the message and the hint of the MisleadingRule that a new instance or its tick raises, or ""."""
    try:
        derived(program(), value)
    except MisleadingRule as error:
        return f"{error.message}; {error.hint}"
    return ""


@pytest.mark.parametrize(
    ("body", "shows_order"),
    [
        ("return next(iter(members))", True),
        ("return ','.join(m.upper() for m in members)", True),
        ("return f'{members}'", True),
        ("others = list(set(members) - {'ann'})\nreturn others[0]", True),
        ("first, *_ = members\nreturn first", True),
        ("for m in members:\n    return m", True),
        ("names = []\nfor m in members:\n    names.append(m)\nreturn tuple(names)", True),
        ("return sorted(list(members))[0]", False),
        ("members = sorted(members)\nreturn tuple(members)", False),
        ("names = list(members)\nnames.sort()\nreturn names[0]", False),
        ("return len([m for m in members])", False),
        ("for m in members:\n    if m == 'cy':\n        return m", False),
        ("if len(members) == 1:\n    return next(iter(members))", False),
        ("return members", False),
    ],
)
def test_a_function_that_shows_the_order_of_a_set_fails_the_tick(body: str, shows_order: bool) -> None:
    program = program_for("pick(e)", f"def pick(members):\n{indent(body, '    ')}")
    assert refusal_of(program, tuple(NAMES)) == ""
    assert refusal_of(program, NAMES).rpartition("; ")[2] == "write sorted(members) in pick" * shows_order


@pytest.mark.parametrize("statement", ["self.first(e)", "self.first(members=e)", "self.out <= ((0, pick(g)) for g in self.given)"])
def test_methods_and_whole_rows_are_checked_too(statement: str) -> None:
    assert "depends on the order" in refusal_of(program_for(statement, "def pick(row): return tuple(row.e)"), NAMES)


def test_a_function_that_calls_hash_is_refused() -> None:
    message = refusal_of(program_for("shard(e)", "def shard(key): return hash(key) % 3"), "ann")
    assert "calls shard, which calls hash" in message


def test_a_function_with_the_name_of_a_builtin_gets_the_set_itself() -> None:
    [value] = derived(program_for("repr(e)", "def repr(members): return members")(), NAMES)
    assert value is NAMES


def test_why_sees_the_same_order() -> None:
    program = program_for("','.join(e)")(provenance=True)
    assert derived(program, NAMES) == ["ann,bob,cy,di,ed"]
    assert "given(" in str(program.why("out", (0, "ann,bob,cy,di,ed")))
