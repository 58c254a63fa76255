"""Objects to a goal of `must` that probably means the opposite of what its author thinks.

`must` runs a simulation until a *goal* is reached. A goal is a function that returns True, or the things that are still missing.
So an empty result means "reached". But in all other conditions of a test, an empty result means false.
So `must(lambda: node.got)` looks as if it waits for a row. In fact it passes at once if there is no row.

To find such goals, this module looks at their results and at their source code.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from collections.abc import Set as AbstractSet
from types import FunctionType

from bloompy.base.human_readable_text import short_place
from bloompy.language.declarations import Collection
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.vacuity.check_finder import body_of, first_check, function_of, names_of, returned_by, syntax_of
from bloompy.sim.vacuity.evidence import is_gathering, note_check, note_doubt

_HINT = "to wait for a row, return `bool(…)` or a comparison; if you intend to wait until nothing is there, return `not …`"

_MAX_CALL_DEPTH = 3
"""A goal may return the result of another function, and so on. We read the source of at most this many functions of such a chain."""


def note_doubts_about_goal(sim: SimulationCore, goal: Callable[[], object], answer: object, *, at_once: bool) -> None:
    """Record a doubt if a goal was probably reached by mistake, only because its result is empty.

    Args:
        sim: the simulation.
        goal: the function that was given to `must`.
        answer: the last result of the goal, which counted as reached.
        at_once: whether the goal was reached at its first call.
    """
    if answer is True:
        return
    function = function_of(goal)
    code = function.__code__ if function is not None else None
    name = "the goal of sim.must"
    if code is not None:
        place = short_place(f"{code.co_filename}:{code.co_firstlineno}")
        name += f" ({place})"
    functions = list(_call_chain(function, _MAX_CALL_DEPTH))
    # A collection of an inner module has a name such as "kvs.stored". In source code, its attribute is the last part.
    collections = {full_name.split(".")[-1] for host in sim.hosts.values() for full_name in host.machine.program.by_name}
    results = (result for called in functions for result in _result_expressions(called))
    if isinstance(answer, Collection) or any(_reads_collection(result, collections) for result in results):
        note_doubt(f"{name} returns the rows of a collection, so it counts as reached while there are none", hint=_HINT)
    elif is_gathering() and not (answer is None and any(map(_asserts, functions))):
        # A correct goal reports something as missing in at least one run. If a goal is reached at once in all runs, it may mean the
        # opposite of what its author intended. The condition above exempts a goal that uses `assert`, because such a goal rightly returns
        # None.
        missing = f"it only ever returned {answer!r:.40}, which counts as reached"
        note_check(name, applied=int(not at_once), missing=missing, hint=_HINT, only_warn=True)


def _call_chain(function: FunctionType | None, max_depth: int) -> Iterator[FunctionType]:
    """Yield a function, and recursively the functions whose results it returns, up to `max_depth` levels."""
    if function is None or not max_depth:
        return
    yield function
    for result in _result_expressions(function):
        match result:
            case ast.Call(func=ast.Name(id=name)) if callable(called := names_of(function).get(name)):
                yield from _call_chain(function_of(called), max_depth - 1)


def _result_expressions(function: FunctionType) -> Iterator[ast.expr]:
    """Yield the expressions whose values a function can return. In `a and b` or `a or b`, only `b` counts, because `a` is a guard."""
    syntax = syntax_of(function.__code__)
    stack = returned_by(syntax) if syntax is not None else []
    while stack:
        match stack.pop():
            case ast.BoolOp(values=[*_, last]):
                stack.append(last)
            case ast.IfExp(body=if_true, orelse=if_false):
                stack += [if_true, if_false]
            case result:
                yield result


def _reads_collection(result: ast.expr, collections: AbstractSet[str]) -> bool:
    """Return whether an expression looks like a read of a collection: its rows, some of its rows, one row, or the number of rows.

    The function compares only names. `collections` has the names of the collections of all nodes.
    """
    match result:
        # Such as `len(node.got)`.
        case ast.Call(func=ast.Name("len" | "list" | "set" | "frozenset" | "sorted" | "tuple"), args=[inner]):
            return _reads_collection(inner, collections)
        # Such as `node.got.get(key)`.
        case ast.Call(func=ast.Attribute(value=inner, attr="get" | "rows" | "ask")) if _reads_collection(inner, collections):
            return True
        # Such as `node.got` or `node.got(key)`.
        case ast.Attribute(attr=name) | ast.Call(func=ast.Attribute(attr=name), args=[_, *_]):
            return name in collections
        # Such as `node.got(sender="a")`.
        case ast.Call(func=ast.Attribute(attr=name), keywords=[_, *_]):
            return name in collections
    return False


def _asserts(function: FunctionType) -> bool:
    """Return whether a function has a check, such as `assert`, that can raise an error. Return True if its source is not available."""
    syntax = syntax_of(function.__code__)
    return syntax is None or first_check(body_of(syntax)) is not None
