"""Registers `Row` classes with hypothesis, so that `hypothesis.strategies.from_type` can generate their rows.

`register` is a package entry point: hypothesis calls it whenever a program imports hypothesis.
So this module imports as little as possible.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hypothesis import strategies as st

from bloompy.base.signatures import annotations_of
from bloompy.schema import Row, on_row_class


def register() -> None:
    """Register every `Row` class with hypothesis, including the classes that are declared later."""
    if _register_class not in on_row_class:
        on_row_class.append(_register_class)
        for row_class in _declared_subclasses(Row):
            _register_class(row_class)


def _register_class(row: type[Row]) -> None:
    st.register_type_strategy(row, _row_strategy)


def _row_strategy(row: type[Row]) -> st.SearchStrategy[Any]:
    from bloompy.testing.strategies import rows  # Imported here, because only tests that generate rows need it.

    return rows(row)


def _declared_subclasses(row: type[Row]) -> Iterator[type[Row]]:
    """Yield all direct and indirect subclasses of `row` that a user has declared.

    The classes that bloompy generates for schema strings are left out, because user code cannot refer to them by name.
    """
    for subclass in row.__subclasses__():
        if annotations_of(subclass):
            yield subclass
        yield from _declared_subclasses(subclass)
