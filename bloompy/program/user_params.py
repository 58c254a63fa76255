"""Finds the params that a user's classes declare, and tells whether their own code reads them."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Mapping
from types import FunctionType
from typing import TYPE_CHECKING, Any

from bloompy.base.user_code.ownership import Owner, owner_of
from bloompy.base.user_code.variables import closure_of
from bloompy.language.compiler.helper_methods import functions_of
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.declarations import Collection, ModuleDeclaration, Param
from bloompy.program.class_cache import modules_of

if TYPE_CHECKING:
    from bloompy.program import Bloom


def written_by_user(cls: type) -> list[type]:
    """Return the classes in the MRO that come neither from bloompy nor from Python."""
    return [base for base in cls.__mro__ if owner_of(base) in (Owner.USER, Owner.INSTALLED) and "__generated__" not in vars(base)]


def chosen_defaults(cls: type | None) -> dict[str, Any]:
    """Return the default of each param that the user's classes declare, even if it equals the default that they inherit."""
    classes = written_by_user(cls) if cls else []
    return {name: member.default for base in reversed(classes) for name, member in vars(base).items() if isinstance(member, Param)}


def user_params(cls: type[Bloom]) -> dict[str, Param]:
    """Return the params of the user's classes and modules, by dotted name. One that only gives a param of ours a default is left out."""
    params = {}
    for name in chosen_defaults(cls):
        declared = cls._declared.get(name)
        if isinstance(declared, Param) and (not inherits_name(cls, name) or is_read_by_user(cls, name)):
            params[name] = declared
    for prefix, module in modules_of(cls).items():
        # A param that gets its value from an outer param counts, and is private or not, under that name.
        passed = {name for name, value in module.parameters.items() if isinstance(value, Param)}
        params |= {f"{prefix}.{name}": declared for name, declared in user_params(module.program).items() if name not in passed}
    return params


def unless_chosen(values: Mapping[str, Any], cls: type | None) -> dict[str, Any]:
    """Return the values that a server or a cluster suggests for params, without those for which the user's class has a default."""
    chosen = chosen_defaults(cls)
    return {name: value for name, value in values.items() if name not in chosen}


def inherits_name(cls: type, name: str) -> bool:
    """Return whether one of bloompy's classes in the MRO has this name."""
    return any(name in vars(base) and owner_of(base) is Owner.BLOOMPY for base in cls.__mro__)


def is_read_by_user(cls: type, name: str) -> bool:
    """Return whether a param is read by a class of the user that declares it, or by a subclass of that class."""
    readers = (base for base in written_by_user(cls) if name in chosen_defaults(base))
    return any(_reads(member, name, inherits_name(cls, key)) for base in readers for key, member in vars(base).items())


def _reads(member: object, name: str, replaces_ours: bool) -> bool:
    """Return whether a member of a class body reads a param. Passing it on as our own declaration does is no use of its own."""
    if isinstance(member, Collection):
        values = [] if replaces_ours else list(member.said.values())
    elif isinstance(member, ModuleDeclaration):
        values = [value for key, value in member.parameters.items() if not (replaces_ours and key == name)]
    else:
        return method_reads(member, name)
    return any(isinstance(value, Param) and value.name == name for value in values)


def method_reads(member: object, name: str) -> bool:
    """Return whether a method has `self.name`, or passes `self` to a function of the user that has this attribute."""
    from bloompy.base.user_code.bytecode import names_in  # Imported late, because few classes declare one of our params.

    methods = [member.function] if isinstance(member, RuleMethod) else functions_of(member)
    functions = list(methods)
    for function in functions:
        names = names_in(function.__code__)
        paths = {use.path[1:2] for use in names.uses if use.origin == "self"}
        if (name,) in paths:
            return True
        # If `self` stands alone, any variable may hold it.
        if () in paths or function not in methods:
            if name in names.attributes:
                return True
            variables = ChainMap(dict(closure_of(function)), function.__globals__)
            for called in (variables.get(use.path[0]) for use in names.uses):
                if isinstance(called, FunctionType) and owner_of(called) is Owner.USER and called not in functions:
                    functions.append(called)
    return False
