"""`LazilyKeyedRows`: a batch of input rows that is only indexed by key if somebody looks up a key."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

from bloompy.schema import Key, PlainRow


class LazilyKeyedRows(Mapping[Key, PlainRow]):
    """Stands in for a dict of rows by key. Most rules only loop over their input, and so never pay for its keys.

    Args:
        rows: the rows, which must all have different keys.
        key_of: returns the key of a row.
    """

    def __init__(self, rows: Sequence[PlainRow], key_of: Callable[[PlainRow], Key]) -> None:
        self._rows = rows
        self._key_of = key_of

    @cached_property
    def by_key(self) -> dict[Key, PlainRow]:
        """The dict for which this object stands."""
        return dict(zip(map(self._key_of, self._rows), self._rows, strict=True))

    @cached_property
    def get(self) -> Any:
        """The dict's own method, because a join calls it for each row of its other side."""
        return self.by_key.get

    def values(self) -> Any:
        """Return the rows."""
        return self._rows

    def items(self) -> Any:
        """Return the keys with their rows."""
        return self.by_key.items()

    def __len__(self) -> int:
        return len(self._rows)

    def __getitem__(self, key: Key) -> PlainRow:
        return self.by_key[key]

    def __contains__(self, key: object) -> bool:
        return key in self.by_key

    def __iter__(self) -> Iterator[Key]:
        return iter(self.by_key)


def as_dict(rows: Any) -> dict[Key, PlainRow]:
    """Return the dict of rows for the value of a variable of the tick function, which is either that dict or a `LazilyKeyedRows`."""
    return rows.by_key if type(rows) is LazilyKeyedRows else rows
