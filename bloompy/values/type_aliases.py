"""Spells out a type, so that checks, codecs and checksums see the same type however the user has named it.

Each place that takes a type from a user calls one of these functions first. No other code knows `type` statements (PEP 695).
"""

from __future__ import annotations

import operator
import types
import typing
from collections.abc import Iterable, Mapping
from functools import reduce
from typing import Any

from bloompy.base.lazy_imports import resolve_lazy_import
from bloompy.values.frozen_mappings import FROZENDICTS, frozendict


def is_alias(value: object) -> bool:
    """Return whether a value comes from a `type` statement, or from its backport in `typing_extensions`."""
    return type(value).__name__ == "TypeAliasType"


def spelled_out(annotation: Any) -> Any:
    """Replace the aliases and lazy imports in a type by their values, and Python's `frozendict` by ours.

    Where an alias refers to itself, the result has `Any`. If there is nothing to replace, the result is the very same object.

    Raises:
        NameError: an alias names something that is not defined.
    """
    return _replaced(annotation, {}, ())


def concrete_type(annotation: Any, within: Any = None) -> Any:
    """Spell out a type, and also replace its type variables. A variable without an argument becomes its bound, or else `Any`.

    Args:
        annotation: the type.
        within: the generic class in which the type is written, with its arguments, as in `Box[int]`.
    """
    annotation = spelled_out(annotation)
    variables = _variables_in(annotation)
    if not variables:
        return annotation
    parameters = getattr(typing.get_origin(within), "__parameters__", ())
    given = _by_parameter(parameters, [concrete_type(argument) for argument in typing.get_args(within)])
    return _replaced(annotation, {variable: _widest(variable, ()) for variable in variables} | given, ())


def _variables_in(annotation: Any) -> list[Any]:
    if isinstance(annotation, typing.TypeVar | typing.TypeVarTuple):
        return [annotation]
    return [variable for argument in typing.get_args(annotation) for variable in _variables_in(argument)]


def _widest(variable: Any, enclosing: tuple[Any, ...]) -> Any:
    """Return what a type variable without an argument stands for."""
    if isinstance(variable, typing.TypeVarTuple):
        return Any, ...
    try:
        bound = _replaced(variable.__bound__ or Any, {}, enclosing)
    except NameError:  # Only type checkers know this bound.
        return Any
    return _replaced(bound, dict.fromkeys(_variables_in(bound), Any), enclosing)


def _by_parameter(parameters: tuple[Any, ...], arguments: list[Any]) -> dict[Any, Any]:
    """Assign arguments to type parameters. `*Ts` gets a tuple of those that the others leave."""
    for start, parameter in enumerate(parameters):
        if isinstance(parameter, typing.TypeVarTuple) and arguments:
            end = start + len(arguments) - len(parameters) + 1
            arguments = [*arguments[:start], tuple(arguments[start:end]), *arguments[end:]]
    return dict(zip(parameters, arguments, strict=False))


def _replaced(annotation: Any, variables: Mapping[Any, Any], enclosing: tuple[Any, ...]) -> Any:
    """Spell out a type, and replace the given type variables. `enclosing` has the aliases of whose values this type is a part."""
    annotation = resolve_lazy_import(annotation)
    if isinstance(annotation, type):
        return frozendict if annotation in FROZENDICTS else annotation
    if isinstance(annotation, typing.TypeVar):
        return variables.get(annotation, annotation)
    if is_alias(annotation):
        return _value_of(annotation, [], enclosing)
    origin: Any = typing.get_origin(annotation)
    if origin is None:
        return annotation
    written = typing.get_args(annotation)
    arguments = _all_replaced(written, variables, enclosing)
    if is_alias(origin):
        return _value_of(origin, arguments, enclosing)
    if origin in FROZENDICTS and origin is not frozendict:
        origin = frozendict
    elif len(arguments) == len(written) and all(map(operator.is_, arguments, written, strict=True)):
        return annotation
    return _applied(origin, arguments)


def _all_replaced(written: Iterable[Any], variables: Mapping[Any, Any], enclosing: tuple[Any, ...]) -> list[Any]:
    """Do the work of `_replaced` for the arguments of a generic type."""
    arguments = []
    for argument in written:
        if typing.get_origin(argument) is typing.Unpack:
            arguments += variables.get(typing.get_args(argument)[0], [argument])
        else:
            arguments.append(_replaced(argument, variables, enclosing))
    return arguments


def _value_of(alias: Any, arguments: list[Any], enclosing: tuple[Any, ...]) -> Any:
    """Return the type that an alias with these arguments stands for."""
    if alias in enclosing:
        return Any
    enclosing = (*enclosing, alias)
    variables = _by_parameter(alias.__type_params__, arguments)
    for parameter in alias.__type_params__[len(variables) :]:
        has_default = isinstance(parameter, typing.TypeVar) and parameter.has_default()
        variables[parameter] = _replaced(parameter.__default__, variables, enclosing) if has_default else _widest(parameter, enclosing)
    return _replaced(alias.__value__, variables, enclosing)


def _applied(origin: Any, arguments: list[Any]) -> Any:
    """Build a generic type as a user would write it, so that it also prints the same."""
    if origin is typing.Union:
        return reduce(operator.or_, [types.NoneType if argument is None else argument for argument in arguments])
    if origin is tuple and ... in arguments and len(arguments) > 2:  # `*Ts` has no arguments, and stands beside other items.
        return tuple[Any, ...]
    return origin[arguments[0] if len(arguments) == 1 else tuple(arguments)]
