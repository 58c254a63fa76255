"""`frozendict`, a mapping that rows can hold, and the test for other classes of its kind."""

from __future__ import annotations

import builtins
import sys
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Self, cast


class frozendict[K, V](Mapping[K, V]):
    """A dict that cannot change, so a row can hold it. It keeps the order of its keys, but equals any dict with the same items.

        from bloompy import Bloom, frozendict, table

        class Shards(Bloom):
            config = table("no: int -> owners: frozendict[int, str]", durable=True)

        owners = frozendict({1: "a"}) | {2: "b"}
        assert owners == {1: "a", 2: "b"}

    A column of this type freezes a plain dict. To send or store a frozendict, declare the type of its column.

    On Python 3.15, calling this class returns a built-in `frozendict`, which `isinstance` and `match` accept as one of ours. A value
    therefore has the same class before and after a message or a restart, and libraries such as `json` understand it.

    Args:
        items: a mapping, or pairs of a key and a value. The values must be hashable, as everything in a row.
        named: further items, as for `dict`.
    """

    __slots__ = ("_hash", "_items")

    if sys.version_info >= (3, 15):

        def __new__(cls, /, *args: Any, **named: Any) -> Self:
            # We can't simply be the built-in class. Stored data names this one, and users' subclasses pass their items to `__init__`.
            return cast("Self", builtins.frozendict(*args, **named)) if cls is frozendict else super().__new__(cls)

    def __init__(self, items: Mapping[K, V] | Iterable[tuple[K, V]] = (), /, **named: V) -> None:
        self._items: dict[Any, V] = dict(items, **named)
        self._hash: int | None = None

    def __getitem__(self, key: K) -> V:
        return self._items[key]

    def __contains__(self, key: object) -> bool:
        return key in self._items

    def __iter__(self) -> Iterator[K]:
        return iter(self._items)

    def __len__(self) -> int:
        return len(self._items)

    def __eq__(self, other: object) -> bool:
        if frozendict in type(other).__mro__:  # `isinstance` would accept the built-in class, too.
            return self._items == cast("frozendict[Any, Any]", other)._items
        return self._items == other if isinstance(other, _EQUAL_MAPPINGS) else NotImplemented

    def __hash__(self) -> int:
        if self._hash is None:
            self._hash = hash(frozenset(self._items.items()))
        return self._hash

    def __or__(self, other: Mapping[K, V]) -> frozendict[K, V]:
        return frozendict({**self._items, **other}) if isinstance(other, Mapping) else NotImplemented

    def __ror__(self, other: Mapping[K, V]) -> frozendict[K, V]:
        return frozendict({**other, **self._items}) if isinstance(other, Mapping) else NotImplemented

    def __reduce__(self) -> tuple[Any, ...]:
        # The hash stays behind, because texts have other hashes in another process.
        return type(self), (self._items,)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._items!r})"


FROZENDICTS: tuple[type[Mapping[Any, Any]], ...] = (frozendict,)
"""Our class, and Python's own (PEP 814). Their instances are equal and hash alike. We write both as ours, which every Python can read."""
if sys.version_info >= (3, 15):
    FROZENDICTS += (builtins.frozendict,)
    frozendict.register(builtins.frozendict)

_EQUAL_MAPPINGS: tuple[type, ...] = (dict, *FROZENDICTS)


def is_frozen_mapping(cls: Any) -> bool:
    """Return whether this is `frozendict`, or another class of hashable mappings. We expect that its constructor takes a dict.

    The `Map` of the lattices does not count, because it consists of more than its items.
    """
    if not isinstance(cls, type) or not issubclass(cls, Mapping):
        return False
    return cls.__hash__ is not None and not cls.__module__.startswith("bloompy.lattices")
