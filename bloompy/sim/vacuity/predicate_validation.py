"""Validate the conditions that tests give to simulations and models, and interpret the values that these conditions return.

A condition that can never fail hides every bug that it should find. So this module rejects a forgotten `return` or `lambda:`.
It also rejects results that are always true in Python, such as a generator.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from typing import Any, cast

from bloompy.errors import ClusterViolation, UsageError
from bloompy.language.declarations.python_operations import ReadLikeValue
from bloompy.lattices import lmax, lmin
from bloompy.sim.vacuity.check_finder import function_of, syntax_of

_PLAIN_TYPES = frozenset({type(None), int, list, tuple, set, frozenset, dict})


def check_returns_condition(check: Callable[..., object], *, otherwise: str = "it would always pass") -> None:
    """Reject a check that computes a condition but forgets to return it. This reads the source of the function, and does not call it.

    Args:
        check: the function that the test gave.
        otherwise: the consequence of a forgotten `return`, for the error message.

    Raises:
        UsageError: the function ends in a comparison without `return`, or `check` is not a function.
    """
    check_callable(check)
    function = function_of(check)
    syntax = syntax_of(function.__code__) if function is not None else None
    if isinstance(syntax, ast.FunctionDef) and (remedy := next(_missing_returns(syntax.body), "")):
        raise UsageError(f"{syntax.name} returns nothing, so {otherwise}", hint=f"write {remedy}")


def check_has_run(name: str, result: object, *, hint: str) -> None:
    """Reject the result of a call if it shows that the body of the function never ran.

    Calling an `async def`, or a function with `yield`, only creates a coroutine or generator.

    Raises:
        UsageError: the result is a coroutine or a generator.
    """
    if inspect.iscoroutine(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
        if inspect.iscoroutine(result):
            # Close the coroutine, or Python warns that nobody awaited it.
            result.close()
        kind = "a coroutine" if inspect.iscoroutine(result) else "a generator"
        raise UsageError(f"{name} returned {kind}, so its code never ran", hint=hint)


def check_callable(condition: object) -> None:
    """Raise UsageError unless the condition is a function. A plain value could not be evaluated again as the run goes on."""
    if not callable(condition):
        raise UsageError(
            f"{condition!r:.80} is a value, not a function", hint="put `lambda:` in front of it, so that it can be checked repeatedly"
        )


def is_true(name: str, answer: object) -> bool:
    """Return whether a condition holds, given the value that it returned. As in Python, None, 0 and an empty collection are false.

    Args:
        name: how an error names the condition, such as "the condition of sometimes('b leads')".
        answer: the value that the condition returned.

    Raises:
        UsageError: the value is true in Python whatever it contains, such as a generator or `[True, False]`.
    """
    if answer is True or answer is False:
        return answer
    if type(answer) in _PLAIN_TYPES and not answer:  # `run_until` gets such an answer after almost every event.
        return False
    if isinstance(answer, ReadLikeValue):
        return _truth_of_lattice(name, answer)
    check_answer_can_be_false(name, answer)
    if type(answer) in (list, tuple) and _hides_false_condition(cast("Sequence[object]", answer)):
        hint = "write all(…) or any(…) around several conditions, and leave out a message after a comma"
        raise UsageError(f"{name} returned {answer!r:.80}, which is always true", hint=hint)
    return bool(answer)


def _truth_of_lattice(name: str, lattice: Any) -> bool:
    """Return the truth of a lattice's value. Raise UsageError if that is true although nothing was inserted, as a user's bottom may be."""
    value = lattice.value
    if value and value is not True and not issubclass(lattice.lattice, lmax | lmin) and value == lattice.lattice.bottom:
        lattice_name = lattice._compared().name
        message = f"{name} returned the lattice {lattice_name!r}, whose initial value {value!r:.80} is already true"
        raise UsageError(message, hint=f"compare {lattice_name}.value with something")
    return bool(lattice)


def flag_of(name: str, lattice: Any) -> bool:
    """Return the value of a lattice that a goal or a check of a simulation has returned.

    Raises:
        UsageError: the value is not a bool. For these functions, a set that isn't empty means a failure, so its truth would say the
            opposite, and we can't know which the test means.
    """
    value = lattice.value
    if isinstance(value, bool):
        return value
    lattice_name = lattice._compared().name
    hint = f"return a comparison of {lattice_name}.value, or write `bool(…)` or `not …` around it"
    raise UsageError(f"{name} returned the lattice {lattice_name!r}, which is neither True nor False", hint=hint)


def _hides_false_condition(answer: Sequence[object]) -> bool:
    """Return whether a list or tuple looks like `[condition for …]` or `condition, "message"`, and contains a false condition."""
    truths = answer[:1] if len(answer) == 2 and isinstance(answer[1], str) else answer
    return all(isinstance(truth, bool | ReadLikeValue) for truth in truths) and not all(truths)


def check_answer_can_be_false(name: str, answer: object) -> None:
    """Raise UsageError if a condition returned a generator, an awaitable or a function. Python treats all of these as true."""
    if inspect.isawaitable(answer):
        if inspect.iscoroutine(answer):
            # Close the coroutine, or Python warns that nobody awaited it.
            answer.close()
        raise UsageError(f"{name} returned something to await, which is always true", hint="write a plain function, without `async`")
    if isinstance(answer, Iterator):
        raise UsageError(f"{name} returned a generator, which is always true", hint="write all(…), any(…) or `not any(…)` around it")
    if inspect.isroutine(answer):
        raise UsageError(f"{name} returned the function {answer.__name__}, which is always true", hint="call it: write () after it")


def violation(name: str, answer: object) -> ClusterViolation | None:
    """Turn the result of a check into the error to report. Return None if the check passed.

    Args:
        name: the name of the check.
        answer: the result of the check. None, True and an empty collection pass. False and a non-empty collection of rows fail.

    Raises:
        UsageError: the result is of another type.
    """
    if answer is None or answer is True:
        return None
    if answer is False:
        return ClusterViolation(name, False)
    if isinstance(answer, ReadLikeValue):
        return violation(name, flag_of(name, answer))
    if isinstance(answer, str | bytes) or not isinstance(answer, Iterable):
        raise UsageError(f"{name} returned {answer!r:.80}", hint="return True or False, or the rows that must not be there")
    rows = answer if isinstance(answer, Sized) else list(answer)
    return ClusterViolation(name, rows) if len(rows) else None


def _missing_returns(body: list[ast.stmt], keyword: str = "return") -> Iterator[str]:
    """Yield a corrected statement, such as "return a == b", for each branch of `body` that ends in an unused condition.

    `keyword` is the word that the correction puts before the condition.
    """
    match body[-1]:
        case ast.Expr(value) if _is_condition(value):
            yield f"{keyword} {ast.unparse(value)}"
        case ast.If(body=then_branch, orelse=else_branch):
            yield from _missing_returns(then_branch, keyword)
            yield from _missing_returns(else_branch, keyword) if else_branch else ()
        case ast.With(body=inner) | ast.Try(body=inner):
            yield from _missing_returns(inner, keyword)
        case ast.For(body=loop_body):
            # In a loop, `return` would check only the first item.
            yield from _missing_returns(loop_body, "assert")


def _is_condition(value: ast.expr) -> bool:
    """Return whether an expression is useful only for its value, so that it is a mistake as a statement.

    `a == b` is such an expression. `known or seen.append(row)` is different, because it has a side effect.
    """
    match value:
        case ast.BoolOp(values=[*_, last]):
            return _is_condition(last)
        case ast.Call(func=ast.Name("all" | "any" | "bool" | "len")) | ast.Compare() | ast.UnaryOp(op=ast.Not()):
            return True
        case ast.Call(func=ast.Attribute(attr="issubset" | "issuperset" | "isdisjoint")):
            return True
        # These expressions give rows or a plain value. A subscript is not listed, because a test may write `node.table[key]` just to get
        # the KeyError.
        case ast.GeneratorExp() | ast.Name() | ast.BinOp():
            return True
        case ast.ListComp(elt=element) | ast.SetComp(elt=element):
            return not isinstance(element, ast.Call)
    return False
