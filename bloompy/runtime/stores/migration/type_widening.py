"""Decides whether the new type of a column is wide enough for the stored values, so that the rows need no migration.

Each value must come back equal to what was stored. `float` counts as wider than `int`, although that is exact only up to 2**53.
Larger integers are checked one by one when the rows are converted.

Every other change needs a migration: for example narrowing a type, or turning a string into a date.
"""

from __future__ import annotations

import typing
from typing import Any

from bloompy.lattices import is_lattice
from bloompy.schema.sendable_types import declared_classes, is_closed
from bloompy.values.frozen_mappings import is_frozen_mapping
from bloompy.values.records import record_class


def can_hold(new: Any, old: Any) -> bool:
    """Return whether a column of type `new` can hold every value of type `old`, except perhaps large integers."""
    if new == old:
        return True
    if is_lattice(new) or is_lattice(old):
        return False
    if _is_union(old):
        return all(can_hold(new, member) for member in typing.get_args(old))
    if typing.get_origin(old) is typing.Literal:
        return all(_takes_value(new, value) for value in typing.get_args(old))
    if new is Any or new is object:
        # A column without a type holds only the builtin values that `value_codec.py` knows. Other values can be decoded only if their type
        # is declared.
        return is_closed(old)
    if _is_union(new):
        return any(can_hold(member, old) for member in typing.get_args(new))
    return _takes_items(new, old) or (new is float and old is int) or _is_base_class(new, old)


def _is_base_class(new: Any, old: Any) -> bool:
    """Return whether `old` is a class of records that inherits from `new`, and that a column of the type `new` therefore declares."""
    return isinstance(new, type) and record_class(old) is not None and new in old.__mro__ and old in declared_classes(new)


def _is_union(annotation: Any) -> bool:
    return typing.get_origin(annotation) is typing.Union


def _takes_value(new: Any, value: Any) -> bool:
    """Return whether a column of type `new` can hold this one value of a `Literal`."""
    alternatives = typing.get_args(new) if _is_union(new) else (new,)
    literals = [literal for alternative in alternatives for literal in _literal_values(alternative)]
    # The types are compared too, because 1 == True.
    return any(literal == value and type(literal) is type(value) for literal in literals) or can_hold(new, type(value))


def _literal_values(annotation: Any) -> tuple[Any, ...]:
    """Return the values of a `Literal` type, or () for any other type."""
    return typing.get_args(annotation) if typing.get_origin(annotation) is typing.Literal else ()


def _takes_items(new: Any, old: Any) -> bool:
    """Return whether both types are tuples, frozensets or frozen mappings, and the items of `new` can hold the items of `old`."""
    new_kind = typing.get_origin(new) or new
    old_kind = typing.get_origin(old) or old
    if new_kind is old_kind and is_frozen_mapping(new_kind):
        return all(map(can_hold, typing.get_args(new) or (Any, Any), typing.get_args(old) or (Any, Any), strict=False))
    if new_kind is not old_kind or new_kind not in (tuple, frozenset):
        return False
    new_items = typing.get_args(new) or (Any, ...)
    old_items = typing.get_args(old) or (Any, ...)
    # A tuple of fixed length can hold only tuples of the same fixed length.
    if new_kind is tuple and new_items[-1] is not ...:
        return len(new_items) == len(old_items) and old_items[-1] is not ... and all(map(can_hold, new_items, old_items, strict=True))
    return all(can_hold(new_items[0], old_item) for old_item in old_items if old_item is not ...)
