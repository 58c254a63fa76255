"""Decides what a tick of a class takes, from the attribute `__batch__` of the class, its bases and its modules.

`bloompy/engine/one_input_machine.py` runs the classes that take one input at a time. "Batching" in docs/meaning.md defines an input.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from typing import Any, Literal

from bloompy.base.source_span import Span
from bloompy.base.user_code.ownership import is_ours
from bloompy.errors import DeclarationError
from bloompy.language.analysis.rule_authors import is_users_rule
from bloompy.language.compiler.source_lookup import class_syntax
from bloompy.language.declarations.inner_programs import ModuleDeclaration
from bloompy.language.ir import nodes
from bloompy.language.ir.program import is_operation
from bloompy.program.class_cache import cached_per_class, modules_of

type Batching = Literal["input", "message", "all"]
"""What a tick takes: one input, which is the default; one row; or everything that waits."""


@cached_per_class
def batching_of(cls: type[Any]) -> Batching:
    """Return what each tick of a compiled class takes."""
    if takes_one_row(cls):
        return "message"
    if users_choice(cls) == "all":
        return "all"
    # Our servers are written for batches, but a user's rules for messages of their own are not.
    return "all" if is_server(cls) and not (cls.__has_tick_values__ and users_requests(cls, cls.program_ir)) else "input"


def takes_one_row(cls: type[Any]) -> bool:
    """Return whether a class or one of its modules says "message". Its declarations must be merged, but its rules need not be compiled."""
    return says_message(cls) or _module_with_one_row(cls) is not None


def says_message(cls: type[Any]) -> bool:
    """Return whether a class or one of its bases says "message". The "all" of a server doesn't hide that of an unrelated mixin."""
    return any(vars(setter)["__batch__"] == "message" for setter in _deciding_classes(cls))


def users_choice(cls: type[Any]) -> str | None:
    """Return the `__batch__` that a user's class has chosen, or None."""
    return next((vars(setter)["__batch__"] for setter in _deciding_classes(cls) if not is_ours(setter)), None)


def is_server(cls: type[Any]) -> bool:
    """Return whether a class inherits "all" from one of ours, whose rules are written for several messages in a tick."""
    return any(is_ours(setter) and vars(setter)["__batch__"] == "all" for setter in _deciding_classes(cls))


def _deciding_classes(cls: type[Any]) -> list[type]:
    """Return the classes in the MRO that set `__batch__`, except those that a subclass overrules."""
    setters = [base for base in cls.__mro__ if "__batch__" in vars(base)]
    return [base for base in setters if not any(other is not base and issubclass(other, base) for other in setters)]


def users_requests(cls: type[Any], program: nodes.Program) -> frozenset[str]:
    """Return the channels and inputs that a user's rules read, if rows come into them from outside. Invariants don't count.

    The result also has the loopbacks and inputs through which we feed the inputs of a user's module, such as a log. It has nothing
    of a module that says "all".
    """
    rules = [rule for rule in program.rules if rule.head and is_users_rule(rule)]
    if not rules:
        return frozenset()
    from bloompy.language.analysis.dependencies import references  # Imported late, because our own servers start faster without it.

    batched = tuple(_batched_modules(cls))
    read = {reference.collection for rule in rules for reference in references(rule, {}) if not reference.collection.startswith(batched)}
    feeding = [rule for rule in program.rules if rule.head in read and program.by_name[rule.head].kind == "input"]
    sources = (reference.collection for rule in feeding for reference in references(rule, {}))
    read |= {name for name in sources if program.by_name[name].kind in ("loopback", "input")}
    filled = {rule.head for rule in program.rules if rule.operator != "<~"}
    requests = {name for name in read - filled if program.by_name[name].kind in ("channel", "loopback", "stdio", "input")}
    # Generated rules stand between an operation and its channels, such as `book.call3`.
    operations = {name for name in read if is_operation(name, program.by_name)}
    channels = (collection.name for collection in program.collections if collection.kind == "channel")
    return frozenset(requests | {name for name in channels if name.rpartition(".")[0] in operations})


def _batched_modules(cls: type[Any]) -> Iterator[str]:
    """Yield the prefix of each module, at any depth, for whose class a user has chosen "all"."""
    for name, declaration in modules_of(cls).items():
        inner_prefixes = [""] if users_choice(declaration.program) == "all" else _batched_modules(declaration.program)
        yield from (f"{name}.{prefix}" for prefix in inner_prefixes)


def check_batch_attribute(cls: type[Any]) -> None:
    """Raise DeclarationError if `__batch__` has an unknown value, or contradicts a module. Call this while Python creates the class."""
    if not hasattr(cls, "__batch__"):
        return
    value = cls.__batch__
    if not isinstance(value, str) or value not in ("all", "message"):
        message = f"{cls.__qualname__}.__batch__ = {value!r:.80} does not say what a tick takes"
        hint = 'leave it out for one input in each tick, or write "message" for one row, or "all" for everything that waits'
        raise DeclarationError(message, span_of_batch_attribute(cls), hint=hint)
    if users_choice(cls) == "all" and (inner := _module_with_one_row(cls)) is not None:
        message = f'{cls.__qualname__} has __batch__ = "all", but its module {inner.name!r} needs one row in each tick'
        hint = f'a module shares the ticks of its program, so write __batch__ = "message" in {cls.__name__}'
        raise DeclarationError(message, inner.span, hint=hint)


def span_of_batch_attribute(cls: type[Any]) -> Span:
    """Return where the body of a class sets `__batch__`, or else the class statement. Call this while Python creates the class."""
    frame = sys._getframe(1)
    while frame.f_back is not None and frame.f_code.co_name in ("check_batch_attribute", "_compile", "__init_subclass__", "__new__"):
        frame = frame.f_back
    file = frame.f_code.co_filename
    syntax = class_syntax(cls.__name__, frame)
    for statement in syntax.body if syntax is not None else ():
        if any(isinstance(child, ast.Name) and child.id == "__batch__" for child in ast.iter_child_nodes(statement)):
            return Span.of(statement, file)
    return Span.of_frame(frame)


def _module_with_one_row(cls: type[Any]) -> ModuleDeclaration | None:
    """Return the first module of a class whose program says "message", or has a module that does. Return None if there is none."""
    for declaration in modules_of(cls).values():
        if takes_one_row(declaration.program):
            return declaration
    return None
