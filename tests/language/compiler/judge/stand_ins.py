"""Collections and rows in plain Python, as docs/meaning.md describes them to the author of a rule."""

from __future__ import annotations

from collections import defaultdict, namedtuple
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any

from tests.language.compiler.judge.declarations import Declaration


class MissingRow(Exception):
    """A lookup found no row, or `min` or `max` got no item. `is_required` is false if that only followed from an earlier condition."""

    def __init__(self, is_required: bool) -> None:
        self.is_required = is_required


class FilledByName:
    """Marks a result of `row(…)`. Other rows fill the columns of a collection by position."""


@cache
def _row_class(columns: tuple[str, ...], *marks: type) -> type:
    return type("Row", (namedtuple("Row", columns), *marks), {})


def row(*rows: Any, **keywords: Any) -> Any:
    """Stand in for `bloompy.row`."""
    columns = {name: value for source in rows for name, value in source._asdict().items()} | keywords
    return _row_class(tuple(columns), FilledByName)(**columns)


def _as_tuple(value: Any) -> tuple[Any, ...]:
    return tuple(value) if isinstance(value, tuple) else (value,)


def _by_name(source: Any, columns: tuple[str, ...]) -> tuple[Any, ...]:
    return tuple(getattr(source, column) for column in columns)


class StandIn:
    """A collection during one call of the rule methods. Its rows are sorted, so the least row wins a tie of `min` or `max`.

    Attributes:
        written: the rows that statements have given to the collection, by operator. Reading does not show them.
    """

    def __init__(self, declaration: Declaration, rows: Iterable[tuple[Any, ...]]) -> None:
        self._declaration = declaration
        self._row = _row_class(declaration.columns)
        self._rows = {values[: len(declaration.keys)]: self._row(*values) for values in rows}
        self.written: dict[str, set[tuple[Any, ...]]] = defaultdict(set)

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(self._rows.values()))

    def __len__(self) -> int:
        return len(self._rows)

    def __contains__(self, key: Any) -> bool:
        return self._key(key) in self._rows

    def __call__(self, key: Any = None, /, **columns: Any) -> list[Any]:
        if key is not None:
            names = self._declaration.keys
            columns |= zip(names, _by_name(key, names) if hasattr(key, "_fields") else _as_tuple(key), strict=True)
        return [candidate for candidate in self if _by_name(candidate, tuple(columns)) == tuple(columns.values())]

    def __getitem__(self, key: Any) -> Any:
        if key in self:
            return self.get(key)
        if self._declaration.default is None:
            raise MissingRow(is_required=True)
        return self._row(*self._key(key), self._declaration.default)

    def __getattr__(self, column: str) -> Any:
        if self._declaration.keys or column not in self._declaration.values:
            raise AttributeError(column)
        return getattr(self[()], column)

    def get(self, key: Any, default: Any = None) -> Any:
        return self._rows.get(self._key(key), default and self._row(*default))

    def write(self, operator: str, right_side: Any) -> None:
        """Note the rows of the statement `self operator right_side`."""
        is_single = isinstance(right_side, tuple | str) or not isinstance(right_side, Iterable)
        columns = self._declaration.keys if operator == "<-" else self._declaration.columns
        for head in [right_side] if is_single else right_side:
            values = _by_name(head, columns) if isinstance(head, FilledByName) else _as_tuple(head)
            if len(values) not in (len(columns), len(self._declaration.columns)):
                raise TypeError(f"{values} does not fit the columns {columns}")
            self.written[operator].add(tuple(frozenset(value) if isinstance(value, set) else value for value in values))

    def _key(self, key: Any) -> tuple[Any, ...]:
        names = self._declaration.keys
        return _by_name(key, names) if hasattr(key, "_fields") and len(key) != len(names) else _as_tuple(key)
