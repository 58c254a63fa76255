"""Checks the laws of a user's lattice on the values that a program merges.

A lattice value only grows, so its first values are small. We check every merge of small values, and no merge of large ones, whose cost
we would multiply. Counting merges instead would make the outcome depend on when a process started, and replicas and replays would disagree.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from bloompy.base.human_readable_text import short_repr
from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.errors import LawlessLattice
from bloompy.lattices.base import Lattice
from bloompy.lattices.kinds import lmap
from bloompy.lattices.values import Bag
from bloompy.values.records import record_class

MAX_PARTS = 32
"""A value is small if it has at most this many parts, counting the items and fields at any depth."""

_SCALARS = frozenset({type(None), bool, int, float, str, bytes})


def needs_law_checks(lattice: type[Lattice]) -> bool:
    """Return whether a lattice merges with code of the user, either itself or for the values of a map."""
    return _has_users_merge(lattice) or (issubclass(lattice, lmap) and needs_law_checks(lattice.of))


def _has_users_merge(lattice: type[Lattice]) -> bool:
    owner = next((base for base in lattice.__mro__ if "merge" in vars(base)), lattice)
    return owner.__module__.partition(".")[0] not in OUR_PACKAGES


def check_laws(place: str, lattice: type[Lattice], values: Sequence[Any]) -> None:
    """Merge some values one after another for as long as they are small, and check the laws at each step.

    Args:
        place: the column that holds the values, for the error.
        lattice: a lattice that `needs_law_checks`.
        values: the values that the program has merged into one, or the only value of a key.

    Raises:
        LawlessLattice: the result would change if the values arrived twice or in another order.
    """
    if issubclass(lattice, lmap) and not _has_users_merge(lattice):
        _check_values_of_maps(place, lattice, values)
        return
    laws = _Laws(place, lattice)
    merged = values[0]
    for position, value in enumerate(values):
        if not _is_small(value) or (position and not _is_small(merged)):
            return
        laws.require_equal("idempotent", (value, value), value)
        if position:
            merged = laws.checked_merge(merged, value)


def _check_values_of_maps(place: str, lattice: type[lmap], maps: Sequence[Mapping[Any, Any]]) -> None:
    """Check the values of the keys that the small maps have. A large map, such as the stored one, only adds its values for these keys."""
    values_by_key: dict[Any, list[Any]] = {}
    for items in maps:
        if len(items) <= MAX_PARTS:
            for key, value in items.items():
                values_by_key.setdefault(key, []).append(value)
    first = maps[0]
    for key, values in values_by_key.items():
        check_laws(place, lattice.of, [first[key], *values] if len(first) > MAX_PARTS and key in first else values)


class _Laws:
    """Tests the laws of one lattice, and words the error."""

    def __init__(self, place: str, lattice: type[Lattice]) -> None:
        self._place = place
        self._lattice = lattice

    def checked_merge(self, a: Any, b: Any) -> Any:
        """Return the merge of two values, after checking that neither their order nor a second copy of one makes a difference."""
        merged = self._lattice.merge(a, b)
        self.require_equal("commutative", (b, a), merged, (a, b))
        # If `merge` is idempotent and associative, then merge(merge(a, b), b) == merge(a, merge(b, b)) == merge(a, b), and likewise for a.
        self.require_equal("associative", (merged, b), merged, (a, b))
        self.require_equal("associative", (a, merged), merged, (a, b))
        return merged

    def require_equal(self, law: str, arguments: tuple[Any, Any], expected: Any, origin: tuple[Any, Any] | None = None) -> None:
        """Raise LawlessLattice unless merging `arguments` gives `expected`, which may be the result of merging the values `origin`."""
        try:
            result = self._lattice.merge(*arguments)
        except Exception as error:  # The program itself would not have made this call, so the error needs an explanation.
            raise self._error(law, f"{_call_text(arguments)} raises {type(error).__name__}: {error}") from error
        if result != expected:
            expectation = f"not {short_repr(expected)}" if origin is None else f"although {_call_text(origin)} is {short_repr(expected)}"
            raise self._error(law, f"{_call_text(arguments)} is {short_repr(result)}, {expectation}")

    def _error(self, law: str, evidence: str) -> LawlessLattice:
        hint = (
            "a merge must give the same result if values arrive twice or in another order, as `max` and `|` do; "
            "to add numbers, keep a row for each, and use sum(…) or agg.sum(…)"
        )
        return LawlessLattice(f"{self._place}: the merge of {self._lattice.__name__} is not {law}, because {evidence}", hint=hint)


def _call_text(arguments: tuple[Any, Any]) -> str:
    return f"merge({', '.join(map(short_repr, arguments))})"


def _is_small(value: Any) -> bool:
    """Return whether a value has at most `MAX_PARTS` parts. This never looks at more than that many."""
    parts = [value]
    for part in parts:
        if type(part) in _SCALARS:
            continue
        inner = _parts_of(part)
        if len(parts) - 1 + len(inner) > MAX_PARTS:
            return False
        parts += inner
    return True


def _parts_of(value: Any) -> Collection[Any]:
    """Return the items or fields of a value."""
    if isinstance(value, tuple | frozenset | Bag):
        return value
    if isinstance(value, Mapping):
        return value.values()
    record = record_class(type(value))
    return () if record is None else [getattr(value, name) for name in record.names]
