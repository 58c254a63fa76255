"""Finds the global and nonlocal names that a rule or a Python function uses, with the attributes that it reads from them.

For `x.price < settings.limit`, the result contains the path `("settings", "limit")`. For a rule, this module searches the query.
For a function, it searches the bytecode.
"""

from __future__ import annotations

import ast
import dis
import re
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType
from typing import TypeAlias

from attrs import frozen

from bloompy.ir.ast_templates import hole, parsed
from bloompy.ir.nodes import Aggregate, Clause, Condition, Exists, Expression, Global, Iterate, Method, Parameter, Python, Select
from bloompy.ir.walk import parts

Path: TypeAlias = tuple[str, ...]
"""A name, followed by the attributes that are read from it. `a.b.c` is `("a", "b", "c")`."""

_VERB = re.compile("LOAD|STORE|DELETE|IMPORT")
"""Matches the words in an instruction's name that say what it does with a name."""
_NAME_OPCODES = frozenset(opcode for opcode in (*dis.hasname, *dis.haslocal, *dis.hasfree) if "SUPER" not in dis.opname[opcode])
"""The opcodes whose argument is a name.

The opcodes for `super().name` are left out, because only some Python versions have them. `change_detection.py` handles `super()` itself.
"""
_IGNORED_OPNAMES = frozenset({"CACHE", "EXTENDED_ARG", "NOP", "PUSH_NULL"})
"""Instructions that may come between a name and its attribute without ending the path."""


@frozen
class NameReferences:
    """The names that one rule or function uses.

    Attributes:
        outside: the paths that begin with a global, a builtin, or a variable of an enclosing function.
        own: the paths that begin with `self`, with that prefix removed. For a rule, these are methods and params. For a function, its first
            parameter counts as `self`.
        imported: the modules that a function imports in its body, as written there.
        all: every global name and attribute name in a function's code, whichever object it is read from.
    """

    outside: tuple[Path, ...]
    own: tuple[Path, ...]
    imported: tuple[str, ...] = ()
    all: tuple[str, ...] = ()


def named_by_query(query: Select) -> NameReferences:
    """Return the names that the expressions of a rule's query use."""
    outside: dict[Path, None] = {}
    own: dict[Path, None] = {}
    for expression in (*query.head, *_expressions_of(query.body)):
        for node, path in _paths_in(expression, ()):
            paths = own if isinstance(node, Method | Parameter) else outside
            paths[path] = None
    return NameReferences(tuple(outside), tuple(own))


def hint_for(error: Exception, query: Select) -> str | None:
    """Return a hint for the user if the error is a `NameError` about a name in the query. Return None for any other error."""
    if type(error) is not NameError or not any(path[0] == error.name for path in named_by_query(query).outside):
        return None
    return f"hint: bind {error.name} with a `for`, as in (… for {error.name} in self.collection), or define it in the module"


def _expressions_of(body: tuple[Clause, ...]) -> Iterator[Expression]:
    """Yield the conditions of a body, and the Python values that it loops over."""
    for clause in body:
        match clause:
            case Iterate(_, expression) | Condition(expression):
                yield expression


def _paths_in(expression: Expression, attributes: Path) -> Iterator[tuple[Expression, Path]]:
    """Yield the node and the path of each name in an expression.

    `attributes` is the chain of attributes that the surrounding code reads from the expression's value.
    """
    match expression:
        case Global(name):
            yield expression, (name, *attributes)
        case Method(name) | Parameter(name):
            yield expression, (name,)
        case Python(template, template_parts):
            yield from _paths_in_template(parsed(template), template_parts, attributes)
        case Exists(body):
            for inner in _expressions_of(body):
                yield from _paths_in(inner, ())
        case _:
            if isinstance(expression, Aggregate) and expression.user:
                yield expression, (expression.function,)
            for part in parts(expression):
                yield from _paths_in(part, ())


def _paths_in_template(node: ast.AST, template_parts: tuple[Expression, ...], attributes: Path) -> Iterator[tuple[Expression, Path]]:
    """Yield the names used in one AST node of an expression template.

    A template looks like `_0.limit + _1`. Its placeholders stand for `template_parts`.

    `attributes` is the chain of attributes that the surrounding code reads from the value of `node`.
    """
    if (number := hole(node)) is not None:
        yield from _paths_in(template_parts[number], attributes)
    elif isinstance(node, ast.Attribute):
        yield from _paths_in_template(node.value, template_parts, (node.attr, *attributes))
    else:
        for child in ast.iter_child_nodes(node):
            yield from _paths_in_template(child, template_parts, ())


@lru_cache(maxsize=4096)
def named_by_code(code: CodeType) -> NameReferences:
    """Return the names that a function uses, including those in nested functions.

    If the function assigns to a global or nonlocal variable, that variable is left out. Such a variable is the function's private state,
    for example a cache.
    """
    self_name = code.co_varnames[0] if code.co_argcount else None
    outside: dict[Path, None] = {}
    own: dict[Path, None] = {}
    assigned: set[str] = set()
    imported: dict[str, None] = {}
    codes = code, *_nested_codes(code)
    for current in codes:
        # A path begins when a name is loaded, and grows with each attribute that is loaded directly afterwards.
        open_path: list[str] = []
        for operation, name in _name_operations(current):
            if operation == "LOAD ATTRIBUTE" and open_path:
                open_path.append(name)
                continue
            _record_path(open_path, self_name, outside, own)
            open_path = []
            is_nonlocal = name in code.co_freevars
            if operation in ("LOAD GLOBAL", "LOAD NAME") or (operation == "LOAD VARIABLE" and (name == self_name or is_nonlocal)):
                open_path = [name]
            elif operation == "STORE GLOBAL" or (operation == "STORE VARIABLE" and is_nonlocal):
                assigned.add(name)
            elif operation == "IMPORT NAME":
                imported[name] = None
    names = dict.fromkeys(name for current in codes for name in current.co_names)
    return NameReferences(tuple(path for path in outside if path[0] not in assigned), tuple(own), tuple(imported), tuple(names))


def _name_operations(code: CodeType) -> Iterator[tuple[str, str]]:
    """Yield what each instruction does with a name, such as `("LOAD GLOBAL", "len")`. Yield `("", "")` for any other instruction.

    Each Python version has its own instructions, and some combine two operations, as `STORE_FAST_LOAD_FAST` does. So instructions are
    recognised through the tables of `dis` and the words in their names.
    `tests/engine/test_name_references.py` compares the results with the syntax trees of many functions.
    """
    for instruction in dis.get_instructions(code):
        if instruction.is_jump_target:
            # A jump can also lead here, so this instruction must not extend the path of the previous one.
            yield "", ""
        if instruction.opname in _IGNORED_OPNAMES:
            continue
        names = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
        verbs = _VERB.findall(instruction.opname) if instruction.opcode in _NAME_OPCODES else ()
        if verbs:
            for verb, name in zip(verbs, names, strict=False):
                yield f"{verb} {_kind_of_name(instruction)}", name
        else:
            yield "", ""


def _kind_of_name(instruction: dis.Instruction) -> str:
    """Return what an instruction's argument names: "VARIABLE" (local or nonlocal), "ATTRIBUTE", "GLOBAL", or else a plain "NAME"."""
    if instruction.opcode not in dis.hasname:
        return "VARIABLE"
    word = instruction.opname.rpartition("_")[2]
    return {"ATTR": "ATTRIBUTE", "METHOD": "ATTRIBUTE", "NAME": "NAME"}.get(word, "GLOBAL")


def _record_path(path: list[str], self_name: str | None, outside: dict[Path, None], own: dict[Path, None]) -> None:
    """Add a finished path to `own` if it reads an attribute of `self_name`, or to `outside` if it begins with another name."""
    if path and path[0] != self_name:
        outside[tuple(path)] = None
    elif len(path) > 1:
        own[tuple(path[1:])] = None


def _nested_codes(code: CodeType) -> Iterator[CodeType]:
    """Yield the code objects of all functions, lambdas, classes and comprehensions inside a function, at any depth."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_codes(constant)
