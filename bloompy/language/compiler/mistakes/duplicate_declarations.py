"""Rejects a class body that loses a declaration by accident.

Python silently keeps only the last binding of a name. So a program would lose the first of two rule methods or tables with the same name.
The finished class shows no trace of the lost declaration, so we inspect the source of the class body.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator, Mapping
from types import FrameType
from typing import Any

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes
from bloompy.errors import DeclarationError, DeclaredTwice
from bloompy.language import declarations
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.rule_decorators import bootstrap, invariant, migration, rule
from bloompy.language.compiler.source_lookup import class_syntax
from bloompy.lattices import is_lattice

type Bound = dict[str, ast.stmt]
"""For each name in a class body, the last statement so far that has bound it."""

_RULE_DECORATORS = (rule, bootstrap, migration, invariant)
_DECLARING_FUNCTIONS = (
    declarations.table,
    declarations.scratch,
    declarations.channel,
    declarations.loopback,
    declarations.periodic,
    declarations.stdio,
    declarations.interface.input,
    declarations.interface.output,
    declarations.param,
    declarations.module,
)
_CLASS_CREATION_FUNCTIONS = ("check_body", "_compile", "__init_subclass__", "__new__")
"""The functions that are on the call stack between a class statement and `_frame_of_class`."""
_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def check_body(cls: type, declared: Mapping[str, object]) -> None:
    """Reject a class body that loses a declaration. Call this while Python creates the class, because it inspects the call stack.

    Binding a name twice is allowed in two cases. The bindings may be in different branches of an `if` or `try`.
    Or the second statement may use the old value, as in `x = wrapped(x)` or `@x.setter`.
    If the source of the class is not available, nothing is checked.

    Args:
        cls: the new class.
        declared: the declarations that the class body has ended up with, by name.

    Raises:
        DeclaredTwice: a statement overwrites a declaration. The error points at that statement, and also gives the location of the lost
            declaration.
        DeclarationError: a declaration is not assigned to a name.
    """
    frame = _frame_of_class()
    file = frame.f_code.co_filename
    namespace = {**frame.f_globals, **frame.f_locals}
    syntax = class_syntax(cls.__name__, frame)
    if syntax is None:
        return
    for statement in syntax.body:
        if (hint := _hint_if_unnamed(statement, namespace)) is not None:
            raise DeclarationError(
                "this declaration is not assigned to a name, so it is not part of the program", Span.of(statement, file), hint=hint
            )
    for rebound in _rebound(syntax.body, {}):
        if _declares(rebound.first, namespace) or (rebound.name in declared and _resembles(rebound.first, rebound.second)):
            raise DeclaredTwice(
                f"{cls.__qualname__}.{rebound.name} is declared twice: the declaration at {Span.of(rebound.first, file)} would be lost",
                Span.of(rebound.second, file),
                hint="rename one of them; to choose between two, write `if … else …`",
            )


def _frame_of_class() -> FrameType:
    """Return the stack frame that executes the class statement."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code.co_name in _CLASS_CREATION_FUNCTIONS:
        frame = frame.f_back
    assert frame is not None
    return frame


@frozen
class _Rebound:
    """A name that is bound twice: the statement `second` unconditionally overwrites the value from the statement `first`."""

    name: str
    first: ast.stmt
    second: ast.stmt


def _rebound(block: list[ast.stmt], bound: Bound) -> Iterator[_Rebound]:
    """Yield each name that the block binds again without using its old value. Add the bindings of the block to `bound`."""
    for statement in block:
        if isinstance(statement, ast.Delete):
            for target in statement.targets:
                bound.pop(target.id if isinstance(target, ast.Name) else "", None)
            continue
        for branch in _branches(statement):
            # An overwrite inside a branch is most likely deliberate. So we check each branch as if no name had been bound before it.
            bound_in_branch: Bound = {}
            yield from _rebound(branch, bound_in_branch)
            bound |= bound_in_branch
        for name in _bound_names(statement):
            if name in bound and not _reads(statement, name):
                yield _Rebound(name, bound[name], statement)
            bound[name] = statement


def _branches(statement: ast.stmt) -> Iterator[list[ast.stmt]]:
    """Yield the blocks of a compound statement such as `if` or `try`. A `def` or `class` has its own scope, and yields nothing."""
    if isinstance(statement, (ast.Assign, ast.Expr, *_DEFINITIONS)):
        return
    for part in ("body", "orelse", "finalbody"):
        yield getattr(statement, part, [])
    for part in ("handlers", "cases"):
        yield from (branch.body for branch in getattr(statement, part, []))


def _bound_names(statement: ast.stmt) -> Iterator[str]:
    """Yield the names that an assignment, an import, a `def` or a `class` binds."""
    match statement:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
            yield name
        case ast.Assign(targets):
            yield from (node.id for target in targets for node in all_nodes(target) if _stores(node))  # type: ignore[attr-defined]
        case ast.AnnAssign(ast.Name(name), _, value) if value is not None:
            yield name
        case ast.Import(aliases) | ast.ImportFrom(_, aliases):
            yield from (alias.asname or alias.name.partition(".")[0] for alias in aliases)


def _stores(node: ast.AST) -> bool:
    """Return whether the node is a name that is being assigned to."""
    return isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)


def _reads(statement: ast.stmt, name: str) -> bool:
    """Return whether the statement uses the old value of the name, in its right side or in a decorator."""
    evaluated: list[ast.AST] = []
    if isinstance(statement, _DEFINITIONS):
        evaluated += statement.decorator_list
    elif isinstance(statement, ast.Assign | ast.AnnAssign) and statement.value is not None:
        evaluated.append(statement.value)
    return any(isinstance(node, ast.Name) and node.id == name for expression in evaluated for node in ast.walk(expression))


def _declares(statement: ast.stmt, namespace: Mapping[str, Any]) -> bool:
    """Return whether the statement declares a rule method, a collection, a lattice, a param or a module.

    Only direct uses of bloompy's functions and decorators are recognized, not a user's wrappers.
    """
    if isinstance(statement, _DEFINITIONS):
        decorators = (_resolve(_without_arguments(node), namespace) for node in statement.decorator_list)
        return any(decorator is rule_decorator for decorator in decorators for rule_decorator in _RULE_DECORATORS)
    return any(_is_declaration(value, namespace) for value in _assigned_values(statement))


def _is_declaration(value: ast.expr, namespace: Mapping[str, Any]) -> bool:
    """Return whether the expression is a call that declares something, such as `table(…)`, `param(…)` or `lattice.lmax()`."""
    called = _resolve(value.func, namespace) if isinstance(value, ast.Call) else MISSING
    return is_lattice(called) or any(called is function for function in _DECLARING_FUNCTIONS)


def _hint_if_unnamed(statement: ast.stmt, namespace: Mapping[str, Any]) -> str | None:
    """Return a hint if the statement makes a declaration but does not assign it to a name. Return None for any other statement.

    The three mistakes are a bare `table(…)`, a colon as in `link: table(…)`, and a trailing comma as in `link = table(…),`.
    """
    match statement:
        case ast.Expr(value) if _is_declaration(value, namespace):
            return f"write name = {ast.unparse(value)}"
        case ast.AnnAssign(target, annotation, None) if _is_declaration(annotation, namespace):
            return f"write {ast.unparse(target)} = {ast.unparse(annotation)}"
        case ast.Assign([ast.Name(name)], ast.Tuple([only])) if _is_declaration(only, namespace):
            return f"remove the trailing comma: {name} = {ast.unparse(only)}"
    return None


def _resembles(first: ast.stmt, second: ast.stmt) -> bool:
    """Guess whether the statement `first` was a declaration. The caller knows that `second`, which overwrites it, is a declaration.

    The guess is yes if `first` defines a method, or if both statements call the same function, such as a user's wrapper of `table`.
    """
    if isinstance(first, ast.FunctionDef | ast.AsyncFunctionDef):
        return True
    called_by_first = {ast.dump(value.func) for value in _assigned_values(first) if isinstance(value, ast.Call)}
    return any(ast.dump(value.func) in called_by_first for value in _assigned_values(second) if isinstance(value, ast.Call))


def _assigned_values(statement: ast.stmt) -> list[ast.expr]:
    """Return the values that an assignment assigns: one for `a = x`, two for `a, b = x, y`. Return [] for any other statement."""
    value = statement.value if isinstance(statement, ast.Assign | ast.AnnAssign) else None
    if value is None:
        return []
    return list(value.elts) if isinstance(value, ast.Tuple | ast.List) else [value]


def _without_arguments(decorator: ast.expr) -> ast.expr:
    """Strip the arguments from a decorator: `bootstrap(once=True)` becomes `bootstrap`."""
    return decorator.func if isinstance(decorator, ast.Call) else decorator


def _resolve(node: ast.expr, namespace: Mapping[str, Any]) -> Any:
    """Return the object that a name or dotted name refers to in the namespace. Return MISSING if there is none."""
    if isinstance(node, ast.Name):
        return namespace.get(node.id, MISSING)
    if isinstance(node, ast.Attribute):
        return getattr(_resolve(node.value, namespace), node.attr, MISSING)
    return MISSING
