"""Splits an expression into the *steps* at which it can lack a row, in the order in which Python reaches them. `row_checks.py` uses these.

`f(self.a[k].x) + self.b[k].y` has two steps, the lookups in `a` and in `b`. A check tests for these rows, and never has to call `f`.
In `k and self.b[k].y`, it tests `k` first. Only inside a comprehension or a lambda does a check run the user's code, in a form that raises
at the missing row.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, NoReturn

from attrs import evolve, frozen

from bloompy.base.stable_repr import stable_repr
from bloompy.language.ir.ast_templates import own_variables, parsed, strict_parts
from bloompy.language.ir.inlined_subqueries import DroppedBinding, is_inlined_subquery
from bloompy.language.ir.lookup_key_expressions import parts_of, row_of
from bloompy.language.ir.nodes import (
    Clause,
    Condition,
    Const,
    Expression,
    Field,
    Get,
    Iterate,
    Lookup,
    Member,
    Python,
    RowVariable,
    TickValue,
    Variable,
)
from bloompy.language.ir.walk import free_names, parts, walk
from bloompy.schema import Key

type Known = tuple[tuple[str, Expression], ...]
"""The collections and keys whose rows certainly exist."""

type _NumberedKey = tuple[int, Key]
"""The number of a lookup, and the key for which it has found no row."""


class Failure(NamedTuple):
    """The clauses that a binding passes if it lacks a required row, with the number of the lookup and its key.

    `is_safe` says that they can't raise an error, and so may come anywhere after the variables of the key.
    """

    clauses: tuple[Clause, ...]
    number: Expression
    key: Expression
    is_safe: bool = False


@frozen
class RowStep:
    """A lookup. Its `number` is None if it isn't required, but it still keeps a binding from reaching the later steps."""

    lookup: Lookup
    number: int | None

    def success(self) -> Member:
        """Return the condition under which Python gets past this step."""
        return Member(self.lookup.collection, self.lookup.key, span=self.lookup.span)

    def failure(self) -> Failure | None:
        """Return how to find the bindings that lack a required row here, or None if there are none."""
        if self.number is None:
            return None
        key, span = self.lookup.key, self.lookup.span
        is_safe = all(map(_is_stored, parts_of(key) or [key]))
        return Failure((Condition(evolve(self.success(), negated=True), span),), Const(self.number, span), key, is_safe)

    def raising(self) -> Expression:
        """Return an expression that calls `raise_miss` if a required row is missing."""
        if self.number is None:
            return self.lookup
        span = self.lookup.span
        return Python("_0 or _1(_2, _3)", (self.success(), Const(raise_miss, span), Const(self.number, span), self.lookup.key), span)


@frozen
class ItemsStep:
    """The items of a subquery. `misses` is the set of their numbered keys. The methods are those of `RowStep`."""

    misses: Expression

    def success(self) -> Expression:
        """Return the condition that no item lacks a row."""
        return _negation(self.misses)

    def failure(self) -> Failure:
        """Return a loop over the misses."""
        return _each_of(self.misses)

    def raising(self) -> Expression:
        """Return an expression that raises one of the misses."""
        return Python("_0(_1)", (Const(raise_any, self.misses.span), self.misses), self.misses.span)


@frozen
class LazyStep:
    """An expression that makes its lookups while it runs. In `checked`, the required ones raise. The methods are those of `RowStep`."""

    written: Expression
    checked: Expression

    def success(self) -> Expression:
        """Return a tuple with the value, which is true unless a lookup drops the binding."""
        return row_of([self.written], self.written.span)

    def failure(self) -> Failure | None:
        """Return a loop over the first miss, or None if no lookup is required."""
        if self.checked == self.written:
            return None
        span = self.written.span
        return _each_of(Python("_0(_1)", (Const(first_miss, span), Python("lambda: _0", (self.checked,), span)), span))

    def raising(self) -> Expression:
        """Return the expression in which the required lookups raise."""
        return self.checked


@frozen
class GuardedStep:
    """A step that Python reaches only if `guard` is true. The methods are those of `RowStep`."""

    guard: Expression
    step: Step

    def success(self) -> Expression:
        """Return the condition that Python skips the step, or gets past it."""
        return Python("_0 or _1", (_negation(self.guard), self.step.success()), self.guard.span)

    def failure(self) -> Failure | None:
        """Return the failure of the step, after a test of the guard."""
        failure = self.step.failure()
        return failure and Failure((Condition(self.guard, self.guard.span), *failure.clauses), failure.number, failure.key)

    def raising(self) -> Expression:
        """Return the raising form of the step, after a test of the guard."""
        return Python("_0 and _1", (self.guard, self.step.raising()), self.guard.span)


type Step = RowStep | ItemsStep | LazyStep | GuardedStep


def _negation(test: Expression) -> Expression:
    return evolve(test, negated=not test.negated) if isinstance(test, Member) else Python("not _0", (test,), test.span)


def branches(node: Expression) -> tuple[Expression, list[tuple[Expression, Expression]]] | None:
    """For `and`, `or` and `… if … else …`, return the test, and each other part with the guard under which Python evaluates it."""
    match node:
        case Python("_0 and _1", (test, second)):
            return test, [(test, second)]
        case Python("_0 or _1", (test, second)):
            return test, [(_negation(test), second)]
        case Python("_0 if _1 else _2", (then, test, otherwise)):
            return test, [(test, then), (_negation(test), otherwise)]
    return None


def _each_of(misses: Expression) -> Failure:
    span = misses.span
    loop = Iterate(("_miss_number", "_miss_key"), misses, span)
    return Failure((loop,), Variable("_miss_number", span), Variable("_miss_key", span))


def _is_stored(value: Expression) -> bool:
    """Return whether a value is taken from a scanned row or is a constant, so that it is hashable and can't raise."""
    return isinstance(value.row if isinstance(value, Field) else value, RowVariable | Const | TickValue) or parts_of(value) == ()


@frozen
class StepFinder:
    """Finds the steps of expressions.

    Attributes:
        number_of: returns the number of a lookup, or None if it isn't required.
        item_steps: returns the steps of the items, if a read is the value of a subquery.
    """

    number_of: Callable[[Lookup], int | None]
    item_steps: Callable[[Lookup | Get], Iterable[Step]]

    def steps(self, node: Expression, known: Known) -> Iterator[Step]:
        """Yield the steps of an expression in the order in which Python reaches them."""
        if choice := branches(node):
            test, guarded_parts = choice
            yield from self.steps(test, known)
            for guard, part in guarded_parts:
                yield from (GuardedStep(guard, step) for step in self.steps(part, (*known, *rows_needed_by(guard))))
            return
        if isinstance(node, Python) and not _evaluates_parts_in_order(node):
            if (checked := self._checked(node, known)) != node or any(isinstance(part, Lookup) for part in walk(node)):
                yield LazyStep(node, checked)
            return
        for part in parts(node):
            yield from self.steps(part, known)
        if isinstance(node, Lookup | Get):
            yield from self.item_steps(node)
        if isinstance(node, Lookup) and (node.collection, node.key) not in known:
            yield RowStep(node, self.number_of(node))

    def _checked(self, node: Expression, known: Known) -> Expression:
        """Return an expression with the same value, in which each lookup is preceded by its steps."""
        if is_inlined_subquery(node):
            return node
        if isinstance(node, Python) and not branches(node):
            hidden = own_variables(node.template)
            known = tuple(row for row in known if hidden.isdisjoint(free_names(row[1])))
            return evolve(node, parts=tuple(self._checked(part, known) for part in node.parts))
        steps = [*self.steps(node, known)]
        if not any(step.failure() for step in steps):
            return node
        return Python("_0 and _1", (row_of([step.raising() for step in steps], node.span), node), node.span)


def _evaluates_parts_in_order(node: Python) -> bool:
    """Return whether an expression just evaluates each of its parts, from the first to the last, and is then done with their lookups."""
    if isinstance(parsed(node.template), ast.Dict) or len(strict_parts(node.template)) < len(node.parts):
        return False
    # In `sum(self.c[k].v for k in keys)`, the lookups happen during the call.
    lazy = (part for part in walk(node) if isinstance(part, Python) and isinstance(parsed(part.template), ast.GeneratorExp | ast.Lambda))
    return not any(isinstance(inner, Lookup | Get) for part in lazy for inner in walk(part))


def rows_needed_by(test: Expression, is_condition: bool = True) -> Iterator[tuple[str, Expression]]:
    """Yield the collection and the key of the rows that exist whenever a condition holds."""
    if isinstance(test, Lookup) or (is_condition and isinstance(test, Member) and not test.negated):
        yield test.collection, test.key
    is_conjunction = is_condition and isinstance(test, Python) and test.template == "_0 and _1"
    for number, part in enumerate(parts(test)):
        if is_conjunction or not isinstance(test, Python) or number in strict_parts(test.template):
            yield from rows_needed_by(part, is_condition=is_conjunction)


# -- the functions that checks call


class _MissFound(Exception):
    """Ends the evaluation of a `LazyStep`. Its arguments are a numbered key."""


def raise_miss(number: int, key: Key) -> NoReturn:
    """Tell `first_miss` that a required lookup has found no row."""
    raise _MissFound(number, key)


def raise_any(misses: Iterable[_NumberedKey]) -> None:
    """Call `raise_miss` for one of some misses, if there are any. The choice is the same in each process."""
    if misses:
        raise_miss(*min(misses, key=stable_repr))


def first_miss(evaluate: Callable[[], object]) -> tuple[_NumberedKey, ...]:
    """Evaluate a `LazyStep`, and return a tuple with its miss, or an empty one."""
    try:
        evaluate()
    except _MissFound as found:
        number, key = found.args
        return ((number, key),)
    except DroppedBinding:
        pass
    return ()
