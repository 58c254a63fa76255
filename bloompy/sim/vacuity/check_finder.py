"""Inspect the source code of a test's functions, to find their return values and their assertions."""

from __future__ import annotations

import ast
import linecache
import warnings
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from types import CodeType, FunctionType
from typing import Any

from bloompy.base.user_code.variables import closure_of

Function = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda

_CHECK_PREFIXES = ("assert", "check", "expect", "must", "require", "raise_if_failed")
"""A function whose name begins with one of these prefixes counts as a check that can fail a test."""


def function_of(target: Callable[..., object]) -> FunctionType | None:
    """Return the plain Python function behind a function, a method or a `partial`. Return None for any other callable."""
    while isinstance(target, partial):
        target = target.func
    function = getattr(target, "__func__", target)
    return function if isinstance(function, FunctionType) else None


def names_of(function: FunctionType) -> dict[str, Any]:
    """Return the values of the global variables and closure variables of a function, by name."""
    visible = {name: value for name, value in function.__globals__.items() if name not in function.__code__.co_freevars}
    return visible | closure_of(function)


def syntax_of(code: CodeType) -> Function | None:
    """Return the syntax tree of a function or lambda, or None if its source is not available."""
    # The file must be part of the cache key, because code objects from different files can be equal.
    return _syntax_of(code, code.co_filename)


@lru_cache(maxsize=1024)
def _syntax_of(code: CodeType, file: str) -> Function | None:
    """Find the function of a code object in the syntax tree of its file, by its first line and its name."""
    source = "".join(linecache.getlines(file))
    candidates = [function for function in _functions_at(_parsed(source), code.co_firstlineno) if _name_of(function) == code.co_name]
    if len(candidates) > 1:
        # Several lambdas begin in this line. The right one is the innermost lambda that contains all instructions of the code.
        starts = [(line, column) for line, _, column, end in code.co_positions() if line and column is not None and end]
        enclosing: list[Function] = [
            node for node in candidates if isinstance(node, ast.Lambda) and all(_contains(node.body, start) for start in starts)
        ]
        candidates = sorted(enclosing, key=lambda node: node.col_offset)[-1:] if starts else []
    return candidates[0] if candidates else None


@lru_cache(maxsize=16)
def _parsed(source: str) -> ast.AST:
    """Return the syntax tree of a file. The tree is empty if the source does not parse."""
    try:
        # Python has shown any syntax warnings already, when it compiled the file.
        with warnings.catch_warnings(action="ignore"):
            return ast.parse(source)
    except SyntaxError, ValueError:
        return ast.Module([], [])


def _functions_at(tree: ast.AST, line: int) -> Iterator[Function]:
    """Yield the functions and lambdas that begin in a line. Enter only the statements that contain the line."""
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.stmt) and not _first_line(node) <= line <= (node.end_lineno or line):
            continue
        if isinstance(node, Function) and _first_line(node) == line:
            yield node
        yield from _functions_at(node, line)


def _first_line(node: ast.stmt | ast.Lambda) -> int:
    """Return the line in which a node begins. As for `co_firstlineno`, decorators count."""
    return min([node.lineno, *(decorator.lineno for decorator in getattr(node, "decorator_list", ()))])


def _name_of(function: Function) -> str:
    return "<lambda>" if isinstance(function, ast.Lambda) else function.name


def _contains(node: ast.expr, position: tuple[int, int]) -> bool:
    """Return whether a (line, column) position lies within the source of an expression."""
    return (node.lineno, node.col_offset) <= position <= (node.end_lineno or 0, node.end_col_offset or 0)


def body_of(function: Function) -> list[ast.stmt]:
    """Return the statements of a function. A lambda counts as a single `return` statement."""
    if isinstance(function, ast.Lambda):
        return [ast.copy_location(ast.Return(function.body), function.body)]
    return function.body


def returned_by(function: Function) -> list[ast.expr]:
    """Return the expressions in the `return` statements of a function."""
    nodes = (node for statement in body_of(function) for node in _walk(statement))
    return [node.value for node in nodes if isinstance(node, ast.Return) and node.value is not None]


def first_check(statements: list[ast.stmt]) -> int | None:
    """Return the line of the first check in the statements, or None. A check is an `assert`, or a call such as `expect(…)`."""
    for node in (node for statement in statements for node in _walk(statement)):
        match node:
            case ast.Assert():
                return node.lineno
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name.lstrip("_").startswith(_CHECK_PREFIXES):
                return node.lineno
    return None


def statements_after(statements: list[ast.stmt], line: int) -> list[ast.stmt]:
    """Return the statements that certainly have not run yet while a function is at this line.

    If the line is inside a loop, the result leaves out the loop's body, which may have run in an earlier iteration.
    The result also leaves out the branches not taken.
    """
    for position, statement in enumerate(statements):
        if statement.lineno <= line <= (statement.end_lineno or line):
            within: list[ast.stmt] = []
            if isinstance(statement, ast.If | ast.With | ast.AsyncWith | ast.Try):
                within = statements_after(statement.body, line) or statements_after(getattr(statement, "orelse", []), line)
            return [*within, *statements[position + 1 :]]
    return []


def _walk(node: ast.AST) -> Iterator[ast.AST]:
    """Yield a node and all its descendants, in the order of the source. Do not enter inner functions."""
    yield node
    if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
        for child in ast.iter_child_nodes(node):
            yield from _walk(child)
