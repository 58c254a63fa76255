"""Runs a helper method that reads the state, but cannot be inlined, for example because it has a `while`.

Its rule collects the rows of each collection that the helper names, and passes them in. So the engine still sees all that the result
depends on. The helper gets a `self` on which it can read these rows as a test would.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache, partial
from types import MethodType
from typing import Any, NoReturn

from bloompy.errors import UsageError
from bloompy.language.compiler.class_scope import TICK_VALUES
from bloompy.values.deterministic_sorting import sorted_if_possible


def with_state(method: MethodType, /, **state: Any) -> MethodType:
    """Bind a method to a copy of its `self` that has this state: a set of rows for each collection, and a value for each other name."""
    cls = type(method.__self__)
    instance = object.__new__(cls)
    attributes = vars(instance)
    attributes.update(vars(method.__self__))
    for name, value in state.items():
        if name in TICK_VALUES:
            attributes[name] = value
        elif (declaration := getattr(cls, name)).lattice:
            attributes[name] = declaration.bind(declaration.name, _FixedRows({(): declaration.schema.row.make((value,))}))
        else:
            attributes[name] = _handle(declaration, id(value), value)
    attributes["_machine"] = type(attributes["_machine"])(state)
    return MethodType(method.__func__, instance)


@lru_cache(maxsize=32)
def _handle(declaration: Any, identity: int, rows: frozenset[Any]) -> Any:
    """Return a collection with these rows. All bindings of a rule share it. The identity tells {1} from the equal {1.0}."""
    handle = declaration.bind(declaration.name, _FixedRows({declaration.schema.key_of(row): row for row in sorted_if_possible(rows)}))
    vars(handle).update(get=partial(_row_or_default, handle.get, declaration.schema), rows=lambda: _SortedSet(rows))
    if not declaration.schema.key_indexes and (only_row := next(iter(rows), declaration.said.get("default"))) is not None:
        # As in rules, a column comes before an attribute of the collection, such as `name`.
        handle.__class__ = type(declaration)  # This removes the guards of `hidden_columns.py`.
        vars(handle).update({name: value for name, value in zip(declaration.schema.names, only_row, strict=True) if name not in _NEEDED})
    return handle


def _row_or_default(get: Any, schema: Any, key: Any, default: Any = None) -> Any:
    """Do what `get` does in a rule, where the default is a row with named columns."""
    is_row = isinstance(default, tuple) and len(default) == schema.width
    return get(key, schema.row.make(default) if is_row else default)


_NEEDED = ("schema", "said", "get", "lattice")
"""The attributes that a handle needs to read its rows."""


class _SortedSet(frozenset[Any]):
    """A set whose order does not depend on the hash seed."""

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted_if_possible(super().__iter__()))


class _FixedRows:
    """The `CollectionHost` of one collection whose rows cannot change."""

    serves_rule = True
    """Tells the collection that `in` looks only for keys, as it does in a helper that is inlined."""

    def __init__(self, rows_by_key: dict[Any, Any]) -> None:
        self._rows_by_key = rows_by_key

    def rows(self, name: str) -> Any:
        return self._rows_by_key.values()

    def count(self, name: str) -> int:
        return len(self._rows_by_key)

    def row(self, name: str, key: Any) -> Any:
        return self._rows_by_key.get(key)

    def stage(self, name: str, *arguments: Any) -> NoReturn:
        raise UsageError(f"a helper method of a rule can only read {name}", hint="return the rows, and fill the collection in the rule")

    listen = ask = stage
