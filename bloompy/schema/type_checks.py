"""Checks at run time whether values have the types that their columns declare.

`check_of` turns a type annotation into a function that checks one value. A `Schema` builds these functions once, and calls them for the
rows that it checks.
"""

from __future__ import annotations

import typing
from collections.abc import Callable, Mapping
from functools import partial
from operator import ne
from typing import Any

from bloompy.base.withheld import WithheldObject
from bloompy.lattices import is_lattice
from bloompy.values.frozen_mappings import frozendict, is_frozen_mapping

type Check = Callable[[Any], Any]
"""A function that checks one value. It returns the value, converted if necessary (an int to a float, say), or raises TypeError."""


def check_of(annotation: Any, *, in_all_mappings: bool = False) -> Check:
    """Return the function that checks values of a type.

    It supports classes, lattices, unions, `Literal`, `tuple[…]`, `frozenset[…]` and `frozendict[…]`, and ignores the notes of `Annotated`.
    For any other generic type, it checks only the class of the container, and not the items. The codecs set `in_all_mappings`, which also
    checks the items of other frozen mappings. A column does not, because existing stores may hold any items there.

    Raises:
        TypeError: the annotation is not a type.
    """
    if type(annotation) is type and annotation in _BUILTIN_CHECKS:
        return _BUILTIN_CHECKS[annotation]
    if annotation is Any or annotation is object:
        return lambda value: value
    if annotation is None or annotation is type(None):
        return _check_class(type(None))
    if is_lattice(annotation):
        return annotation.lift  # type: ignore[no-any-return]  # The annotation has the type Any.
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    check_of_part = partial(check_of, in_all_mappings=in_all_mappings)
    if origin is typing.Union:
        return _check_union([check_of_part(argument) for argument in arguments], arguments)
    if origin is typing.Annotated and not is_lattice(arguments[0]):  # A column would not merge a lattice that has notes.
        return check_of_part(arguments[0])
    if origin is typing.Literal:
        return _check_literal(arguments)
    if origin is tuple:
        return _check_tuple(arguments, check_of_part)
    if origin is frozenset and arguments:
        return _check_frozenset(check_of_part(arguments[0]))
    if origin is not None:
        annotation = origin
    if is_frozen_mapping(annotation):
        checks_items = len(arguments) == 2 and (in_all_mappings or annotation is frozendict)
        return _check_mapping(annotation, *map(check_of_part, arguments if checks_items else (Any, Any)))
    if not isinstance(annotation, type):
        raise TypeError(f"{annotation!r} is not a type")
    return _check_class(annotation)


def _check_class(expected: type) -> Check:
    """Return a check for instances of a class. A bool does not count as a number, and an int is converted if `expected` is float."""

    def check(value: Any) -> Any:
        if type(value) is expected:
            return value
        if isinstance(value, bool) and expected in (int, float):
            raise TypeError("a bool is not a number here; write int(…)")
        if isinstance(value, expected) or (type(value) is WithheldObject and expected not in (tuple, frozenset)):
            return value
        if expected is float and isinstance(value, int):
            try:
                return float(value)
            except OverflowError:
                raise TypeError("this int is too large for a float") from None
        # The text becomes the hint of a RowError. If the text is empty, the hint lists the columns.
        raise TypeError("None is not allowed; to allow it, declare the column as `… | None`" if value is None else "")

    return check


_BUILTIN_CHECKS: dict[type, Check] = {cls: _check_class(cls) for cls in (bool, int, float, str, bytes, tuple, frozenset)}
"""Most columns have one of these types, and share its check."""


def _check_union(member_checks: list[Check], member_types: tuple[Any, ...]) -> Check:
    """Return a check for a union, given its member types and their checks."""

    def check(value: Any) -> Any:
        if type(value) in member_types:
            return value
        conversions = []
        # Prefer a member that accepts the value unchanged, so that 1 stays an int in a column of the type `float | int`.
        for member_check in member_checks:
            try:
                converted = member_check(value)
            except TypeError:
                continue
            if converted is value:
                return value
            conversions.append(converted)
        if not conversions:
            raise TypeError
        # The check of a tuple always makes a new one. Prefer an equal one, in which no large int has become a float.
        return next((converted for converted in conversions if converted == value), conversions[0])

    return check


def _check_literal(allowed: tuple[Any, ...]) -> Check:
    """Return a check for `Literal[…]`. It also compares the types, because Python considers 1, 1.0 and True equal."""

    def check(value: Any) -> Any:
        if any(value == literal and type(value) is type(literal) for literal in allowed):
            return value
        raise TypeError(f"allowed are {', '.join(map(repr, allowed))}")

    return check


def _check_tuple(arguments: tuple[Any, ...], check_of_part: Callable[[Any], Check]) -> Check:
    """Return a check for `tuple[A, ...]`, which allows any length, or for `tuple[A, B]`, which has a type for each position."""
    check_is_tuple = _check_class(tuple)
    if not arguments:
        return check_is_tuple
    if len(arguments) == 2 and arguments[1] is Ellipsis:
        check_item = check_of_part(arguments[0])
        return lambda value: tuple(check_item(item) for item in check_is_tuple(value))
    item_checks = [check_of_part(argument) for argument in arguments]

    def check(value: Any) -> Any:
        if len(check_is_tuple(value)) != len(item_checks):
            raise TypeError(f"expected {len(item_checks)} items")
        return tuple(item_check(item) for item_check, item in zip(item_checks, value, strict=True))

    return check


def _check_frozenset(check_item: Check) -> Check:
    """Return a check for a frozenset whose items must all pass `check_item`."""
    check_is_frozenset = _check_class(frozenset)
    return lambda value: frozenset(check_item(item) for item in check_is_frozenset(value))


def _check_mapping(expected: type, check_key: Check, check_item: Check) -> Check:
    """Return a check for a class of frozen mappings. It converts any other mapping, such as a dict."""

    def check(value: Any) -> Any:
        if type(value) is WithheldObject:
            return value
        if not isinstance(value, Mapping):
            raise TypeError(f"give a {expected.__name__} or a dict")
        items = {check_key(key): check_item(item) for key, item in value.items()}
        return value if isinstance(value, expected) and hashable(value) and items == dict(value) else expected(items)

    return check


def freezes_dicts(annotation: Any) -> bool:
    """Return whether a type has `frozendict` in it, so that its check converts a dict."""
    return (typing.get_origin(annotation) or annotation) is frozendict or any(map(freezes_dicts, typing.get_args(annotation)))


def is_union_with(annotation: Any, member: type) -> bool:
    """Return whether the annotation is a union that contains `member`. For example, `int | None` contains `int`."""
    return typing.get_origin(annotation) is typing.Union and member in typing.get_args(annotation)


def may_be_tuple(annotation: Any) -> bool:
    """Return whether a column of this type can hold a tuple. A `Row` is a tuple, too."""
    if typing.get_origin(annotation) is typing.Union:
        return any(map(may_be_tuple, typing.get_args(annotation)))
    plain_type = typing.get_origin(annotation) or annotation
    return plain_type in (Any, object) or (isinstance(plain_type, type) and issubclass(plain_type, tuple))


def hashable(value: Any) -> bool:
    """Return whether a value is hashable, as all values in rows must be."""
    try:
        hash(value)
    except TypeError:
        return False
    return True


def is_sound(row: tuple[Any, ...]) -> bool:
    """Return whether a row is hashable, and none of its columns is NaN."""
    try:
        hash(row)  # This runs for each stored row, so it saves the call of `hashable`.
    except TypeError:
        return False
    # Only NaN differs from itself.
    return not any(map(ne, row, row, strict=True))
