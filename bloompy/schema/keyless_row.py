"""`KeylessRow`, the base class of typed rows for collections that hold at most one row."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Self, SupportsIndex, cast, overload

from bloompy.schema.schema import Row

if TYPE_CHECKING:
    from collections.abc import Callable

    from bloompy.schema.changes import Changes
    from bloompy.schema.operand_types import Operand, Selection


class KeylessRow(Row):
    """A `Row` class without a key, like the schema `"-> ballot, leader"`. A collection with such rows holds at most one.

        from bloompy import Bloom, KeylessRow, table

        class Promise(KeylessRow):
            ballot: int = 0
            leader: str = ""

        class Acceptor(Bloom):
            promised = table(Promise)

        assert Acceptor().promised.ballot == 0

    If all fields have defaults, these are also the `default=` of a table or scratch, unless you give another.
    """

    __slots__ = ()
    _is_keyless = True

    # Python has no type for "a table that also has the attributes of its row". So that type checkers can check `self.promised.ballot`,
    # `table` and `scratch` tell them that the collection is its row. The row therefore needs the methods of a collection for them.
    if TYPE_CHECKING:
        # mypy allows columns with these names only if the direct base repeats them. An annotation would make them fields.
        count = cast(Any, ...)
        index = cast(Any, ...)

        def insert(self, *rows: tuple[Any, ...]) -> None:
            """Stand for `Collection.insert`."""

        def upsert(self, *rows: tuple[Any, ...]) -> None:
            """Stand for `Table.upsert`."""

        def delete(self, *rows: object) -> None:
            """Stand for `Table.delete`."""

        def on_insert(self, callback: Callable[[Self], object]) -> None:
            """Stand for `Collection.on_insert`."""

        def rows(self) -> frozenset[Self]:
            """Stand for `Collection.rows`."""
            ...

        def ask(self, /, **columns: Any) -> frozenset[Self]:
            """Stand for `Collection.ask`."""
            ...

        async def aio(self, /, **columns: Any) -> Selection[Self]:
            """Stand for `Collection.aio`."""
            ...

        def watch(self, /, **columns: Any) -> Changes[Self]:
            """Stand for `Collection.watch`."""
            ...

        def arrow(self) -> Any:
            """Stand for `Collection.arrow`."""

        @overload
        def get(self, key: tuple[()], default: None = None) -> Self | None: ...
        @overload
        def get(self, key: tuple[()], default: tuple[Any, ...]) -> Self: ...
        def get(self, key: Any, default: Any = None) -> Any:
            """Stand for `Collection.get`."""

        @overload
        def __getitem__(self, key: tuple[()], /) -> Self: ...
        @overload
        def __getitem__(self, key: SupportsIndex | slice, /) -> Any: ...
        def __getitem__(self, key: Any, /) -> Any: ...

        def __call__(self, key: tuple[()] = (), /, **columns: Any) -> Selection[Self] | Any: ...
        def __le__(self, query: object, /) -> bool: ...
        def __lt__(self, query: Operand[Self] | tuple[Any, ...], /) -> bool: ...
