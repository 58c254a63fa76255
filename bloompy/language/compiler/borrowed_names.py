"""Names that a rule needs, but that its own method cannot see.

A rule has one scope: the globals and the closure of its method. An inlined helper method may come from another module, or use a global
that a variable of the rule hides. The rule then *borrows* the name: each instance adds it to the closure of the method's scope.
"""

from __future__ import annotations

import builtins
import sys
from types import FunctionType
from typing import Any

from attrs import frozen

from bloompy.base.lazy_imports import LAZY_IMPORT
from bloompy.base.user_code.objects import MISSING as MISSING
from bloompy.base.user_code.objects import value_in

type Function = Any
"""A `FunctionType` in a field of a class. With its real type, mypy would take the field for a method."""


def object_in(function: FunctionType, name: str) -> Any:
    """Return the current value of a closure variable, global or builtin of a function. Return MISSING if it is not defined yet."""
    if name in function.__code__.co_freevars:
        try:
            return (function.__closure__ or ())[function.__code__.co_freevars.index(name)].cell_contents
        except ValueError:
            # The closure's cell is empty: the enclosing function has not assigned the variable yet.
            return MISSING
    return global_in(function.__globals__, name) if name in function.__globals__ else getattr(builtins, name, MISSING)


def global_in(namespace: dict[str, Any], name: str) -> Any:
    """Return the current value of a module's variable. Return MISSING if it is not defined yet, or if its `lazy` import fails for now."""
    value = value_in(namespace, name)
    return MISSING if type(value) is LAZY_IMPORT else value


@frozen(eq=False)
class FixedValue:
    """A value that never changes: a builtin, a function of `support_functions`, or the default of an argument."""

    value: Any


@frozen
class NameOf:
    """A closure variable or a global of a helper method."""

    function: Function
    name: str


@frozen
class ModuleOf:
    """The globals of a helper method. A rule reads them as attributes, and so notices when they change."""

    function: Function


@frozen
class OwnClass:
    """The class of the instance, from which a rule reads constants such as `self.LIMIT`."""


type Borrowed = FixedValue | NameOf | ModuleOf | OwnClass


class _Globals:
    """Stands in for the module of globals that belong to none, such as those of `exec_source`."""

    def __init__(self, variables: dict[str, Any]) -> None:
        self.__dict__ = variables


def current_value(borrowed: Borrowed, cls: type | None = None) -> Any:
    """Return what a borrowed name stands for in an instance of `cls`, or MISSING."""
    match borrowed:
        case FixedValue(value):
            return value
        case NameOf(function, name):
            return object_in(function, name)
        case ModuleOf(function):
            module = sys.modules.get(function.__module__)
            return module if getattr(module, "__dict__", None) is function.__globals__ else _Globals(function.__globals__)
    return cls
