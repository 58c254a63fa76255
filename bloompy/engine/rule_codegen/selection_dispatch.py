"""Lets the tick function skip a rule if no row of this tick can pass the rule's filter on a column.

The tick function is the generated function that runs all rules for one tick. Most rules of a server begin like
`for r in self.request if r.op == "rm"`, or `if r.op in ON_FILES`. Each of these *selection tests* is assigned one bit in the mask `_on`.
The tick function looks up each row's value once in a `SelectionMasks`, and then calls only the rules whose bits are set:

    for _row in r3.values(): _on |= r3_1[_row[1]]       # r3_1 is the `SelectionMasks` for column 1 of r3
    if _on & 32: _rule7(…)

The rule still evaluates its own condition, so an extra bit only costs time. But a missing bit would skip a rule that has to run.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from attrs import frozen

from bloompy.engine.planning.rule_lowering import LoweredRule
from bloompy.engine.rows.tick_types import Scope
from bloompy.language.ir.nodes import Condition, Const, Expression, Field, Global, Python, RowVariable, Scan, Select
from bloompy.language.ir.query_cache import cached_per_query

type Column = tuple[str, int]
"""The name of a relation, and the position of one of its columns."""

_MAX_CACHED_VALUES = 1_000
"""A `SelectionMasks` caches the masks of at most this many values."""


@frozen
class SelectionTest:
    """A rule's test of a column against fixed values: `== "rm"`, `in ("rm", "mv")`, `== REMOVE` or `in ON_FILES`.

    Attributes:
        values: the tuple of accepted strings. If `scope` is set, this is instead the global name that the rule compares with.
        scope: the key of the `Scope` in which to look up that name, or "" if the values are literals.
        single: whether the name stands for one value (`==`), rather than for a container (`in`).
    """

    values: Any
    scope: str = ""
    single: bool = False

    def passes(self, value: Any, scopes: Mapping[str, Scope]) -> bool:
        """Return False if `value` is certain to fail the test, and otherwise True.

        The result is only certain for plain strings in built-in containers, because other types may define their own comparisons.
        """
        values = self.values
        if self.scope:
            scope = scopes.get(self.scope)
            values = scope and scope.value_of(values)
            values = (values,) if self.single else values
        if type(value) is not str or type(values) not in (tuple, frozenset, set, list, dict):
            return True
        return value in values or any(type(accepted) is not str for accepted in values)


def selections(derivation: LoweredRule) -> Iterator[tuple[Column, SelectionTest]]:
    """Yield the selection tests at the start of a rule, each with the column that it tests.

    The search stops at the first clause that is neither a scan nor a selection test. That clause may raise an error, which would be hidden
    if a later test made us skip the rule.
    """
    for column, operand, single in _leading_comparisons(derivation.query):
        test = _selection_test(operand, single, derivation.rule.scope)
        if test is not None:
            yield column, test
        # A global name may refer to any object, so a comparison with it may raise an error. So we stop after that test, too.
        if test is None or test.scope:
            return


@cached_per_query
def _leading_comparisons(query: Select) -> tuple[tuple[Column, Expression, bool], ...]:
    """Return the conditions `column == operand` and `column in operand` that precede all others. The flag is True for `==`."""
    comparisons = []
    scanned: dict[str, str] = {}
    for clause in query.body:
        match clause:
            case Scan(target=str(target), collection=collection):
                scanned[target] = collection
            case Condition(Python("_0 == _1" | "_0 in _1" as form, (Field(RowVariable(name), index=index), operand))) if name in scanned:
                comparisons.append(((scanned[name], index), operand, form == "_0 == _1"))
            case _:
                break
    return tuple(comparisons)


def _selection_test(operand: Expression, single: bool, scope: str) -> SelectionTest | None:
    """Return the test for the right side of `==` or `in`.

    `single` is True for `==`. The right side must be a global name or consist of string literals; otherwise return None.
    """
    match operand:
        case Const(str(value)) if single:
            return SelectionTest((value,))
        case Global(name):
            return SelectionTest(name, scope, single)
        # This case matches a tuple, list or set literal, such as `(_0, _1)`.
        case Python(template, parts) if not single and template[1:-1].rstrip(",") == ", ".join(f"_{i}" for i in range(len(parts))):
            values = tuple(part.value for part in parts if isinstance(part, Const) and type(part.value) is str)
            return SelectionTest(values) if len(values) == len(parts) else None
    return None


class SelectionMasks(dict[Any, int]):
    """Maps a value of one column to the bit mask of the tests that it may pass. Masks are computed on demand, and cached for strings.

    Args:
        scopes: the scopes in which the tests look up global names.
        tests: pairs of a bit and a test.
    """

    def __init__(self, scopes: Mapping[str, Scope], tests: Iterable[tuple[int, SelectionTest]]) -> None:
        super().__init__()
        self._scopes = scopes
        self._tests = tests

    def __missing__(self, value: Any) -> int:
        mask = sum(bit for bit, test in self._tests if test.passes(value, self._scopes))
        if type(value) is str and len(self) < _MAX_CACHED_VALUES:
            self[value] = mask
        return mask
