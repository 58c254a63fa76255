"""The building blocks of type inference: the Python types of declared columns, of built-in values such as `self.now`, and of aggregates."""

from __future__ import annotations

import typing
from collections.abc import Mapping
from typing import Any

from bloompy.lattices import is_lattice

type Types = frozenset[type]
"""The classes that a value may be an instance of. The empty set means that no value can occur."""

ANY: Types = frozenset({object})
"""Stands for a value whose type is not known."""

_NO_VALUE: Types = frozenset()

OF_TICK: Mapping[str, type] = {"me": str, "now": float, "step": int, "rand": float}
"""The types of `self.me`, `self.now`, `self.step` and `self.rand`.

A caller may pass an int as `now`. It is still safe to infer float, because an int below 2**1024 works wherever a float does.
"""

OF_AGGREGATES: Mapping[str, type] = {
    **dict.fromkeys(("count", "count_distinct", "approx_distinct", "rank"), int),
    **dict.fromkeys(("any", "all"), bool),
    **dict.fromkeys(("collect", "top", "sample"), tuple),
    "collect_set": frozenset,
    "approx_percentile": float,
}
"""The result types of the aggregates whose result type does not depend on their input."""


def declared_types(annotation: Any) -> Types:
    """Return the types of the values that a column with this annotation accepts, or `ANY` if the annotation does not restrict them."""
    if annotation is Any:
        return ANY
    if type(annotation) is type:
        return frozenset({annotation})
    origin = typing.get_origin(annotation)
    if origin is typing.Annotated:
        return declared_types(typing.get_args(annotation)[0])
    if annotation is None:
        return frozenset({type(None)})
    if origin is typing.Union:
        return join(*map(declared_types, typing.get_args(annotation)))
    if origin is typing.Literal:
        return frozenset(type(value) for value in typing.get_args(annotation))
    cls = origin if origin is not None else annotation
    if is_lattice(cls):  # The values of a lattice are not instances of the lattice class.
        return ANY
    return frozenset({cls}) if isinstance(cls, type) else ANY


def join(*type_sets: Types) -> Types:
    """Return the union of several sets of types. If one of them is `ANY`, the result is `ANY`."""
    union = _NO_VALUE.union(*type_sets)
    return ANY if object in union else union
