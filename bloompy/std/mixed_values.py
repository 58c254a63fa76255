"""The lattice of `ReplicatedStore`, which also merges values of different types.

Each replica accepts puts on its own, so one can have 5 for a key and another "5". If that merge failed, they would never converge.
"""

from __future__ import annotations

from typing import Any

from bloompy import lattices
from bloompy.errors import UnorderableValues
from bloompy.lattices import Bag, Map
from bloompy.values.stable_order import content_text

_KINDS = (bool, int | float, str, bytes, tuple, frozenset, Bag, Map)
"""Of two values that don't merge by their type, the one of the later kind wins."""


class ByType(lattices.ByType):
    """Merges as its base does, and picks the greater value by `_rank` where that fails.

    This is still a lattice, because the kinds form a chain, and `_rank` agrees with `<` wherever that is defined.
    It has the name of its base because stores contain that name in their schemas.
    """

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        try:
            return lattices.ByType.merge(a, b)
        except UnorderableValues:
            if isinstance(a, Map) and isinstance(b, Map):
                return Map({**a, **b} | {key: ByType.merge(a[key], b[key]) for key in a if key in b})
            return max(a, b, key=_rank)


def merges_by_type(stored: Any, value: Any) -> bool:
    """Return whether a value merges into a stored one without a choice between the two."""
    try:
        lattices.ByType.merge(stored, lattices.ByType.lift(value))
    except UnorderableValues:
        return False
    return True


def _rank(value: Any) -> tuple[Any, ...]:
    """Return a sort key that is defined for all values, and is the same in all processes."""
    kind = next((number for number, cls in enumerate(_KINDS) if isinstance(value, cls)), -1)
    if isinstance(value, tuple):
        # Within a tuple, Python compares a bool as a number.
        return kind, tuple(_rank(int(item) if isinstance(item, bool) else item) for item in value)
    if isinstance(value, int | float | str | bytes):
        return kind, value
    return kind, len(value) if isinstance(value, frozenset) else 0, content_text(value)
