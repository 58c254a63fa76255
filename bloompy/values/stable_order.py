"""An order and a text for values of any class, which are the same in every process. The values need not support `<`."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any

from bloompy.base.stable_repr import stable_repr
from bloompy.values.records import record_class


def in_stable_order(values: Collection[Any]) -> list[Any]:
    """Sort values into an order that depends neither on the hash seed nor on the order in which they come."""
    if set(map(type, values)) in ({int}, {str}, {bytes}):
        return sorted(values)
    by_text = {(type(value).__name__, stable_text(value)): value for value in values}
    if len(by_text) == len(values):
        return [by_text[text] for text in sorted(by_text)]
    # Some values look alike, because their `repr` leaves out a field.
    return sorted(values, key=lambda value: (type(value).__name__, stable_text(value), content_text(value)))


def stable_text(value: Any) -> str:
    """Return `stable_repr` without the memory addresses of objects."""
    text = stable_repr(value)
    return re.sub(r" object at 0x\w+>", " object>", text) if " object at 0x" in text else text


def content_text(value: Any) -> str:
    """Describe all that `==` compares in a value, also the fields that its `repr` hides. Sets are sorted at any depth.

    The replay tokens of models hold these texts, so their wording must never change.
    """
    if type(value) in (str, int):  # Most values are these.
        return stable_repr(value)
    if isinstance(value, frozenset | set):
        return "{" + ", ".join(sorted(map(content_text, value))) + "}"
    if isinstance(value, Mapping):
        return "{" + ", ".join(sorted(f"{content_text(key)}: {content_text(item)}" for key, item in value.items())) + "}"
    if isinstance(value, tuple | list):
        return "(" + ", ".join(map(content_text, value)) + ("," if len(value) == 1 else "") + ")"
    if isinstance(value, float) and value.is_integer():
        return repr(int(value))  # 1.0 equals 1, so a set keeps whichever of the two it gets first.
    if (record := record_class(type(value))) is not None:
        return type(value).__name__ + content_text([getattr(value, field.name) for field in record.fields if field.is_compared])
    text = stable_repr(value)
    return type(value).__name__ if text == object.__repr__(value) else text
