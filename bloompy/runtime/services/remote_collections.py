"""`RemoteCollection`: a public table or scratch as an attribute of a client, which can read and watch it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NoReturn, Self

from bloompy.errors import CallTimeout, RequestFailed, RowError, UsageError, WatchLost, WireError
from bloompy.language.collection_options.default_rows import NONE
from bloompy.language.declarations import Collection
from bloompy.language.declarations.row_comparison import selected_rows
from bloompy.runtime.services.exchanges import Exchange, Exchanges
from bloompy.runtime.services.news import UNSENDABLE_ROW, News, news_in
from bloompy.runtime.services.protocol import FULL, OK, OPENING, PARTIAL, TOO_LARGE, ServedCollection
from bloompy.schema import Key, PlainRow, Row
from bloompy.schema.changes import Change
from bloompy.values.deterministic_sorting import sorted_if_possible


class RemoteRows:
    """Reads a public collection. It is the `CollectionHost` of a `RemoteCollection`."""

    def __init__(self, served: ServedCollection, exchanges: Exchanges) -> None:
        self.served = served
        self.exchanges = exchanges

    def selection(self, columns: Mapping[str, Any]) -> PlainRow:
        """Return the selection of the rows with these values. Raise UsageError or RowError if no row could have them."""
        served = self.served
        selection = served.selection(columns)
        try:
            return served.selections.schema.check(served.name, selection)
        except RowError:
            # That error would show the whole selection, of which the user has written only a part.
            wanted = ", ".join(f"{name}={value!r:.80}" for name, value in columns.items())
            raise RowError(f"no row of {served.name} can have {wanted}", hint=f"its columns are {served.schema}") from None

    def read(self, columns: Mapping[str, Any]) -> Exchange[list[Any]]:
        """Return the rows with these values, as they were at one moment during the exchange."""
        __tracebackhide__ = True
        selection = self.selection(columns)
        exchanges = self.exchanges
        caller, number, _ = call = exchanges.begin()
        response = yield from self.ask_service(self.served.read.name, (caller, number, *selection))
        exchanges.end(call)
        if response.status != TOO_LARGE:
            return self.rows_in([response.data])
        with Watch(self, selection) as watch:
            return sorted_if_possible((yield from watch.next_change()).inserted)

    def ask_service(self, channel: str, values: PlainRow) -> Exchange[Any]:
        """Send a request, and return its response. Raise UsageError if no single partition has the selected rows."""
        __tracebackhide__ = True
        name = self.served.name
        timeout_s = self.exchanges.timeout_s
        try:
            response = yield from self.exchanges.ask(channel, values, timeout_s)
        except RequestFailed:
            raise
        except CallTimeout as error:
            message = f"{self.exchanges.address} has not sent the rows of {name} within {timeout_s:g} s"
            raise type(error)(f"{message}: {error.reason}" if error.reason else message, hint="it is safe to ask again") from None
        if response.status == PARTIAL:
            column = response.data.decode()
            raise UsageError(f"{name} is partitioned by {column!r}, so you can only read the rows of one {column}", hint=f"pass {column}=…")
        return response

    def rows_in(self, packed: Iterable[bytes]) -> list[Any]:
        """Return packed rows as `Row` objects."""
        served = self.served
        rows: list[PlainRow] = []
        for data in packed:
            if data.startswith(UNSENDABLE_ROW):
                raise WireError(data.removeprefix(UNSENDABLE_ROW).decode(), hint=f"declare the types of the columns of {served.name}")
            if (unpacked := served.rows.unpack(data)) is None:
                hint = "pass connect the version of the class that the service runs"
                raise RequestFailed(f"the service's {served.name} doesn't have the columns ({served.schema})", hint=hint)
            rows += unpacked
        return [*map(served.schema.row.make, rows)]

    # -- `CollectionHost`

    def rows(self, collection: str) -> list[Any]:
        """Return all rows."""
        return self.exchanges.run(self.read({}))

    def row(self, collection: str, key: Key) -> PlainRow | None:
        """Return the row with a key, or None."""
        return next(iter(self.ask(collection, self.columns_of(key))), None)

    def columns_of(self, key: Key) -> dict[str, Any]:
        """Return the values of a key by column."""
        names = self.served.schema.key_names
        return dict(zip(names, (key,) if len(names) == 1 else key, strict=True))

    def count(self, collection: str) -> int:
        """Return the number of rows."""
        return len(self.rows(collection))

    def ask(self, collection: str, columns: Mapping[str, Any]) -> frozenset[Any]:
        """Return the rows with these values."""
        return frozenset(self.exchanges.run(self.read(columns)))

    def stage(self, collection: str, operation: str, rows: tuple[Any, ...]) -> NoReturn:
        """Refuse to change rows."""
        raise UsageError(f"a client can only read {collection}", hint="call an operation of the service that changes it")

    def listen(self, collection: str, callback: Callable[[Any], object]) -> NoReturn:
        """Refuse a callback."""
        raise UsageError(f"a client has no callbacks for {collection}", hint=f"write `for change in client.{collection}.watch():`")


class RemoteCollection(Collection[Any, *tuple[Any, ...]]):
    """A public collection of a service. You read it like a local one, and each read is one linearizable request."""

    _host: RemoteRows

    @classmethod
    def of(cls, served: ServedCollection, exchanges: Exchanges) -> Self:
        """Return the attribute of a client."""
        declared = served.declared
        return cls(declared.kind, declared.schema, declared.span, **declared.said).bind(served.name, RemoteRows(served, exchanges))

    def __call__(self, key: Any = NONE, /, **columns: Any) -> Any:
        """Return the rows with this key, or with these values. Without any argument, return all rows."""
        __tracebackhide__ = True
        return selected_rows(self._name, self.schema, self._host.exchanges.run(self._host.read(self._columns(key, columns))))

    async def aio(self, key: Any = NONE, /, **columns: Any) -> Any:
        """Select rows from a coroutine."""
        __tracebackhide__ = True
        return selected_rows(self._name, self.schema, await self._host.exchanges.run_async(self._host.read(self._columns(key, columns))))

    def watch(self, key: Any = NONE, /, **columns: Any) -> Watch:
        """Return an iterator whose first `Change` inserts all selected rows. Each later one is what a tick has changed among them."""
        return Watch(self._host, self._host.selection(self._columns(key, columns)))

    def __iter__(self) -> Any:
        # `list(…)` asks an iterator for its length, and not the collection, so this takes only one request.
        return iter(self._host.rows(self._name))

    def _columns(self, key: Any, columns: dict[str, Any]) -> dict[str, Any]:
        if key is NONE:
            return columns
        key = self.schema.key_by_names(self._name, key) if isinstance(key, Row) else key
        return self._host.columns_of(self._normal_key(key)) | columns

    def __repr__(self) -> str:
        return f"<{self._kind} {self._name} ({self.schema}) at {self._host.exchanges.address}>"


class Watch:
    """The changes of some rows, for `for` or `async for`. Use it in a `with` block, or call `close`, to end it at once.

    If the service doesn't answer within the client's timeout, the iterator raises `CallTimeout`, and you can go on with it later.
    """

    def __init__(self, source: RemoteRows, selection: PlainRow) -> None:
        self._source = source
        self._selection = selection
        self._name = source.exchanges.new_caller()
        self._polls = 0
        self._after = OPENING  # the number of the last change that we have
        self._stamp = 0.0
        self._position: bytes | None = b""  # the last row of the snapshot so far, or None once it is complete
        self._snapshot: set[bytes] = set()
        self._unread: deque[Change[Any]] = deque()
        self._is_closed = False

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change[Any]:
        __tracebackhide__ = True
        if self._is_closed:
            raise StopIteration
        return self._source.exchanges.run(self.next_change())

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Change[Any]:
        __tracebackhide__ = True
        if self._is_closed:
            raise StopAsyncIteration
        return await self._source.exchanges.run_async(self.next_change())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """End the watch. Otherwise the service keeps it until the client stops, or hasn't asked for a minute."""
        self._is_closed = True
        exchanges = self._source.exchanges
        if (farewell := exchanges.farewells.pop(self._name, None)) is not None:
            exchanges.tell(*farewell)

    def __del__(self) -> None:
        # The garbage collector may run in any thread and at any moment, so we must not send anything here.
        self._source.exchanges.farewells.pop(self._name, None)

    def next_change(self) -> Exchange[Change[Any]]:
        """Poll until there is a change, and return it."""
        __tracebackhide__ = True
        source = self._source
        name = source.served.name
        channel = source.served.poll.name
        source.exchanges.farewells[self._name] = channel, (self._name, 0, 0, 0.0, None, True, *self._selection)
        while not self._unread:
            self._polls += 1
            poll = self._name, self._polls, self._after, self._stamp, self._position, False, *self._selection
            try:
                response = yield from source.ask_service(channel, poll)
            except CallTimeout as error:
                if self._position is not None or not (yield from self._is_just_quiet(error)):
                    raise
                continue
            if response.status == FULL:
                raise WatchLost(f"{name} cannot be watched, because the service has no room for more watches", hint="close other watches")
            if response.status != OK:
                raise WatchLost(f"the service no longer has this watch of {name}", hint="start a new watch, and read its changes promptly")
            for news in news_in(response.data):
                self._take(news)
        return self._unread.popleft()

    def _is_just_quiet(self, error: CallTimeout) -> Exchange[bool]:
        """Return whether a poll has timed out only because nothing has changed."""
        exchanges = self._source.exchanges
        try:
            is_answering = yield from exchanges.check_channel(self._source.served.poll.name, exchanges.timeout_s)
        except RequestFailed as mismatch:
            raise WatchLost(mismatch.message, hint=mismatch.hint) from None
        return is_answering and not isinstance(error, RequestFailed)

    def _take(self, news: News) -> None:
        rows_in = self._source.rows_in
        if self._position is None:
            self._unread.append(Change(frozenset(rows_in(news.inserted)), frozenset(rows_in(news.deleted))))
        else:
            self._snapshot.difference_update(news.deleted)
            self._snapshot.update(news.inserted)
            if news.has_more:
                self._position = news.inserted[-1]
            elif news.has_more is not None:
                self._unread.append(Change(frozenset(rows_in(self._snapshot)), frozenset()))
                self._position = None
                self._snapshot = set()
        self._after = news.number
        self._stamp = news.stamp
