"""Finds out what a helper method reads of `self`, and so whether a rule can simply call it.

The *state* of a program is its collections, and `me`, `now`, `step` and `rand`. The engine must see each read of the state, so the compiler
inlines a helper that has one, or else passes it a snapshot. It also inlines properties. All other helpers stay plain calls.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from functools import cached_property
from types import CodeType, FunctionType, UnionType
from typing import Any

from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes
from bloompy.base.user_code.ownership import Owner, owner_of
from bloompy.base.user_code.variables import closure_of
from bloompy.errors import SourceNotAvailable
from bloompy.language.compiler.borrowed_names import object_in
from bloompy.language.compiler.class_scope import TICK_VALUES, ClassScope
from bloompy.language.compiler.source_lookup import function_syntax
from bloompy.language.declarations import HANDLE_ATTRIBUTES, row


def is_property(member: Any) -> bool:
    """Return whether reading this member of a class runs a function."""
    return isinstance(member, property | cached_property) and getter_of(member) is not None


def getter_of(member: property | cached_property[Any]) -> Any:
    """Return the function that computes a property."""
    return member.fget if isinstance(member, property) else member.func


def functions_of(member: Any) -> list[FunctionType]:
    """Return the functions that get `self` when a rule uses this member. If it has decorators, the method as written comes last."""
    if isinstance(member, staticmethod | classmethod) or not hasattr(type(member), "__get__"):
        return []
    layers = [member]
    for layer in layers:
        inner = [getattr(layer, name, None) for name in ("fget", "func", "__wrapped__")]
        if isinstance(layer, FunctionType):
            # A decorator without `functools.wraps` has the method only in its closure.
            closure = closure_of(layer).values()
            inner += [value for value in closure if isinstance(value, FunctionType) and value.__code__.co_varnames[:1] == ("self",)]
        for wrapped in inner:
            if callable(wrapped) and wrapped not in layers:
                layers.append(wrapped)
    return [layer for layer in layers if isinstance(layer, FunctionType)]


def mentioned_names(code: CodeType) -> set[str]:
    """Return the names of all attributes and globals in a function. This needs no source, and is quick."""
    return set(code.co_names).union(*[mentioned_names(inner) for inner in code.co_consts if isinstance(inner, CodeType)])


def mangled(name: str, method: FunctionType) -> str:
    """Return the attribute that Python reads for `self.<name>` in a method. A private name such as `__size` gets the name of the class."""
    if not name.startswith("__") or name.endswith("__"):
        return name
    class_name = method.__code__.co_qualname.rpartition(".")[0].rpartition(".")[2]
    return f"_{class_name.lstrip('_')}{name}" if class_name.isidentifier() else name


def may_inline(scope: ClassScope, attributes: Iterable[str]) -> bool:
    """Return whether code with these attributes may use a helper that a rule cannot simply call."""
    members = [scope.members[name] for name in attributes if name in scope.members]
    return any(is_property(member) or makes_rows(member) or state_read_by(scope, member) for member in members)


def makes_rows(member: Any) -> bool:
    """Return whether a method uses `row(…)`, which works only inside a rule."""
    if not isinstance(member, FunctionType) or "row" not in mentioned_names(member.__code__) or object_in(member, "row") is not row:
        return False
    return any(isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "row" for node in nodes_of(member))


def first_statement_of(scope: ClassScope, member: Any) -> Span | None:
    """Return the place of a statement such as `self.c <= …` in a method, or of a call that leads to one. Return None if it has neither."""
    visited: list[FunctionType] = []

    def search(function: FunctionType) -> Span | None:
        if function in visited:
            return None
        visited.append(function)
        self_name = function.__code__.co_varnames[:1]
        for statement in _bare_expressions(function):
            match statement.value:
                # Python parses `self.c <+ query` as `self.c < (+query)`, so `<` also covers <+ <- <+- and <~.
                case ast.Compare(ast.Attribute(ast.Name(owner) | ast.Attribute(ast.Name(owner))), [ast.LtE() | ast.Lt()]):
                    is_statement = owner in self_name
                case ast.Call(ast.Attribute(ast.Name(owner) | ast.Call(ast.Name(owner)), name)) if owner in (*self_name, "super"):
                    definitions = scope.definitions_of(mangled(name, function))
                    is_statement = any(search(inner) for definition in definitions for inner in functions_of(definition))
                case _:
                    is_statement = False
            if is_statement:
                return Span.of(statement, function.__code__.co_filename)
        return None

    return next(filter(None, map(search, functions_of(member))), None)


def has_raise(scope: ClassScope, callee: Any, statements: type | UnionType = ast.Raise) -> bool:
    """Return whether a function or method of the user has a `raise`, or else one of these statements, itself or in what it calls."""
    functions = [callee]
    for member in functions:
        for function in functions_of(getattr(member, "__func__", member)):
            if owner_of(function) is not Owner.USER:
                continue
            if any(isinstance(node, statements) for node in nodes_of(function)):
                return True
            used = (scope.members.get(name) or object_in(function, name) for name in sorted(mentioned_names(function.__code__)))
            functions += [
                other for other in used if isinstance(other, FunctionType | staticmethod | classmethod) and other not in functions
            ]
    return False


def is_only_a_check(scope: ClassScope, name: str | None, function: Any) -> bool:
    """Return whether a call as a statement is there for its errors. `name` is that of a helper method, or None for another function.

    A helper method without a result doesn't count, because its lines take the place of the call.
    """
    callee = scope.members.get(name or "", function)
    if name in scope.members and functions_of(callee):
        results = (node.value for inner in functions_of(callee) for node in nodes_of(inner) if isinstance(node, ast.Return))
        return first_statement_of(scope, callee) is None and any(result is not None for result in results)
    return has_raise(scope, callee, ast.Raise | ast.Assert)


def _bare_expressions(function: FunctionType) -> list[ast.Expr]:
    """Return the expressions that a function has as statements, also in blocks."""
    try:
        body = function_syntax(function).body
    except SourceNotAvailable:
        return []
    blocks = (statement for statement in body if isinstance(statement, ast.Expr | ast.For | ast.If | ast.Match))
    return [node for node in all_nodes(*blocks) if isinstance(node, ast.Expr)]


def returned_arguments(member: Any, call: ast.Call) -> list[int]:
    """Return the positions of those arguments of a call that the method visibly returns. Keywords count after the other arguments."""
    if not isinstance(member, FunctionType):
        return []
    parameters = member.__code__.co_varnames[1 : member.__code__.co_argcount]
    results = [node.value for node in nodes_of(member) if isinstance(node, ast.Return)]
    assignments = [node for node in nodes_of(member) if isinstance(node, ast.Assign)]
    for result in results:
        match result:
            case ast.Name(name):
                results += [line.value for line in assignments if name in map(ast.unparse, line.targets) and line.value not in results]
            case ast.IfExp(_, first, second) | ast.Call(ast.Name("min" | "max"), [first, second]):
                results += [first, second]
    returned = {result.id for result in results if isinstance(result, ast.Name)}
    given = [*enumerate(parameters[: len(call.args)]), *enumerate((keyword.arg for keyword in call.keywords), len(call.args))]
    return [position for position, name in given if name in returned]


def nodes_of(function: FunctionType) -> list[ast.AST]:
    """Return all nodes of a function's body, or none if it has no source. If it then reads the state, its `self` raises an error."""
    try:
        return all_nodes(*function_syntax(function).body)
    except SourceNotAvailable:
        return []


def attributes_read_by(scope: ClassScope, member: Any) -> list[str]:
    """Return the attributes of `self` that a method or property reads, itself or through other helpers."""
    names: dict[str, None] = {}
    functions = functions_of(member)
    for function in functions:
        for name, definitions in _attributes_of_self(scope, function):
            names[name] = None
            functions += [inner for definition in definitions for inner in functions_of(definition) if inner not in functions]
    return [*names]


def state_read_by(scope: ClassScope, member: Any) -> list[str]:
    """Return the parts of the state that a member reads, itself or through other helpers."""
    return [name for name in attributes_read_by(scope, member) if name in scope.collections or name in scope.modules or name in TICK_VALUES]


def _attributes_of_self(scope: ClassScope, function: FunctionType) -> Iterator[tuple[str, list[Any]]]:
    """Yield each attribute of `self` that a function reads, with the members that it can mean."""
    code = function.__code__
    known = (scope.collections, scope.modules, scope.members, TICK_VALUES)
    if not code.co_argcount or not any(name in names for name in mentioned_names(code) for names in known):
        return
    self_name = code.co_varnames[0]
    skipped: set[ast.AST] = set()
    for node in nodes_of(function):
        if node in skipped:
            continue
        match node:
            case ast.Attribute(ast.Attribute(_, name) as owner, attribute) if _is_declaration(scope, name, attribute):
                skipped.add(owner)
            case ast.Attribute(ast.Name(owner_name), name) if owner_name == self_name:
                yield mangled(name, function), scope.definitions_of(mangled(name, function))[:1]
            case ast.Attribute(ast.Call(ast.Name("super")), name):
                yield name, scope.definitions_of(name)
            case ast.Call(ast.Attribute(_, name), [ast.Name(first), *_]) if first == self_name and name in scope.members:
                yield name, scope.definitions_of(name)  # This is `Base.name(self)`.


def _is_declaration(scope: ClassScope, name: str, attribute: str) -> bool:
    """Return whether `self.<name>.<attribute>` reads only how a collection is declared, as `self.log.schema` does."""
    return name in scope.collections and describes_collection(attribute, scope.collections[name].schema.names)


def describes_collection(attribute: str, columns: tuple[str, ...]) -> bool:
    """Return whether an attribute of a collection is the same whatever rows it has."""
    return attribute in HANDLE_ATTRIBUTES and attribute not in (*columns, "get", "rows", "value")
