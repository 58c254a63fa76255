"""Finds timeouts that nothing wakes.

Rules run only in ticks, and the passing of time causes no tick. So without a periodic, `self.now - s.at > 2` is tested only when something
else arrives.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from itertools import pairwise

from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.analysis.stratification import closure_of
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import Expression, Program, Python, Rule, TickValue

REMEDY = "declare a timer, such as `timer = periodic(1.0)`, and add `for _ in self.timer` to the rule"

_TREND_OF_TEST: dict[type[ast.cmpop], int] = {ast.Gt: 1, ast.GtE: 1, ast.Lt: -1, ast.LtE: -1}
"""1 if a comparison becomes true when its left side grows, and -1 if it becomes false."""
_SIGNS_OF_PARTS = {"_0 + _1": (1, 1), "_0 - _1": (1, -1), "-_0": (-1,), "not _0": (-1,)}


def unwoken_timeouts(program: Program) -> list[Rule]:
    """Return the rules that compare the clock with a time and need no message or input, in a program without any periodic.

    A view that only handlers of messages read is left out, because it is up to date whenever they run.
    """
    if any(collection.kind == "periodic" for collection in program.collections):
        return []
    rules = [rule for rule in program.rules if rule.kind == "rule" and rule.head]
    timeouts = [rule for rule in rules if any(any(_trends_of_comparison(node)) for node in expressions(rule.query))]
    if not timeouts:
        return []
    reads = {id(rule): references(rule, program.schemas) for rule in rules}
    view_rules = [rule for rule in rules if rule.operator in ("<=", "=") and program.by_name[rule.head].kind != "table"]

    def needs_only(rule: Rule, names: set[str]) -> bool:
        return all(read.collection in names for read in reads[id(rule)] if read.required)

    tables = [collection.name for collection in program.collections if collection.kind == "table"]
    lasting = closure_of(tables, lambda names: (rule.head for rule in view_rules if needs_only(rule, names)))
    inputless = [rule for rule in rules if needs_only(rule, lasting)]
    # A stale view matters if it is an output, if only Python code can be its reader, or if such a rule turns it into an effect.
    read_names = {read.collection for rule in rules for read in reads[id(rule)]}
    results = {rule.head for rule in view_rules if rule.head not in read_names or program.by_name[rule.head].kind == "output"}

    def matters(rule: Rule, names: set[str]) -> bool:
        return rule.head in names or rule not in view_rules

    needed = closure_of(results, lambda names: (read.collection for rule in inputless if matters(rule, names) for read in reads[id(rule)]))
    return [rule for rule in timeouts if needs_only(rule, lasting) and matters(rule, needed)]


def describe_unwoken(rule: Rule) -> str:
    """Return a sentence, without the remedy, about a result of `unwoken_timeouts`."""
    return f"{rule.label} compares a time with self.now, but the program has no periodic, so no tick runs when that time comes"


def becomes_true_with_time(test: Expression) -> bool:
    """Return whether a test is a comparison that the growth of `self.now` can make true, and never false."""
    return _trend(test) > 0


def _trend(expression: Expression) -> int:
    """Return 1 if a sum or a comparison grows with `self.now`, -1 if it shrinks, and 0 if it is constant or we can't tell."""
    if not isinstance(expression, Python):
        return int(expression == TickValue("now"))
    signs = _SIGNS_OF_PARTS.get(expression.template, ())
    trends = {sign * _trend(part) for sign, part in zip(signs, expression.parts, strict=False)}
    return sum(trends.union(_trends_of_comparison(expression)))


def _trends_of_comparison(expression: Expression) -> Iterator[int]:
    """Yield the `_trend` of each inequality in a comparison. `a < b <= c` has two, and any other expression has none."""
    if not isinstance(expression, Python) or not isinstance(node := parsed(expression.template), ast.Compare):
        return
    operands = [expression.parts[index] if (index := hole(side)) is not None else None for side in (node.left, *node.comparators)]
    for operator, (left, right) in zip(node.ops, pairwise(operands), strict=True):
        if left is not None and right is not None:
            yield _TREND_OF_TEST.get(type(operator), 0) * sum({_trend(left), -_trend(right)})
