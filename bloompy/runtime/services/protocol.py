"""The messages between a service and its clients.

Each request names its client's address, a *caller* and a number. A caller is a random name that has one request at a time.

| channel | asks |
|---|---|
| `book.call3` | to run the operation `book`. The number counts its arguments, so a later version can add some that have defaults. |
| `sold.read` | for some rows of the public collection `sold` |
| `sold.poll` | for the snapshot of a watch, or its next changes. The caller is the name of the watch. |
| `bloompy.describe` | which of these channels the service has |

Requests have typed columns, by which groups route them. All answers share the channel `bloompy.response`, and hold their values as bytes,
as the stored tables do. No table of ours depends on the user's types, so a store still opens after those have changed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from types import NoneType
from typing import Any
from zlib import crc32

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError, UsageError
from bloompy.language.compiler.operations import HEADER_PREFIX, Operation
from bloompy.language.declarations import Collection
from bloompy.language.ir import nodes
from bloompy.lattices import is_lattice
from bloompy.program.class_cache import cached_per_class
from bloompy.program.services import offers_of
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Column, PlainRow, Schema, parse_schema, schema_of
from bloompy.schema.annotations import members

PREFIX = "bloompy"
"""The collections that all operations and watches share have this name as their module."""
RESPONSE = f"{PREFIX}.response"
DESCRIBE = f"{PREFIX}.describe"
CALL_RECORDS = f"{PREFIX}.call_record"

# The status of a response.
OK = "ok"
REFUSED = "refused"  # The operation has raised an exception.
WITHDRAWN = "withdrawn"  # The caller has stopped waiting.
FULL = "full"  # There is no room for another waiting call or watch.
ERASED = "erased"  # The call has run, but its large result is gone.
FORGOTTEN = "forgotten"  # The service can't tell whether the call has run. The data have the earliest time that it accepts.
LOST = "lost"  # The service no longer has this watch.
TOO_LARGE = "too large"  # The rows of a read must come in pages.
FORBIDDEN = "forbidden"  # The node's function `users` has rejected the request.
PARTIAL = "partial"  # The selected rows may be on several partitions.

OPENING = -1
"""The first poll of a watch has this in place of the number of the last change that it has seen."""


def _header(text: str) -> tuple[Column, ...]:
    columns = parse_schema(text, {"str": str, "int": int, "float": float, "bool": bool, "Position": bytes | None}.__getitem__).columns
    return tuple(evolve(column, name=HEADER_PREFIX + column.name) for column in columns)


_ADDRESSED = "@to: str, client: str, caller: str, no: int"
_CALL = _header(f"{_ADDRESSED} -> since: float")
_WAITING_CALL = _header(f"{_ADDRESSED} -> since: float, withdraws: bool")
_READ = _header(f"{_ADDRESSED} -> path: int, given: int")
_POLL = _header(f"{_ADDRESSED} -> after: int, stamp: float, position: Position, closes: bool, path: int, given: int")
RESPONSE_SCHEMA = schema_of(
    [
        *_header("@client: str, caller: str, no: int"),
        Column("subject", str, "str"),
        Column("status", str, "str"),
        Column("data", bytes, "bytes"),
    ]
)
"""A response. `subject` is the name of the operation or collection."""

_HERE = Span.of_code(_header.__code__)


def _channel(name: str, columns: Sequence[Column]) -> nodes.Collection:
    return nodes.Collection(name, "channel", schema_of(list(columns), says_key=True), span=_HERE)


class Packer:
    """Turns rows into bytes and back. The bytes begin with a checksum of the columns' names, since rows are only read by position.

    Raises:
        DeclarationError: a column has a type that cannot be sent.
    """

    def __init__(self, name: str, columns: Sequence[Column], span: Span) -> None:
        self._name = name
        self._checksum = crc32(repr([(column.name, column.key) for column in columns]).encode()).to_bytes(4)
        # Without a key, a value may be NaN.
        self.schema = schema_of([evolve(column, key=False, address=False) for column in columns], span, says_key=True)
        try:
            self._codec = RowCodec(name, self.schema, guarded=True)
        except UsageError as error:
            raise DeclarationError(error.message, span, hint=error.hint) from None

    def pack(self, row: PlainRow) -> bytes:
        """Encode one row. Raise RowError or WireError if it doesn't fit the columns."""
        return self._checksum + self._codec.encode((self.schema.check(self._name, row),))

    def pack_all(self, rows: Sequence[PlainRow]) -> bytes:
        """Encode any number of rows."""
        return self._checksum + self._codec.encode(self.schema.check_all(self._name, rows))

    def unpack(self, data: bytes) -> list[PlainRow] | None:
        """Decode rows, or return None if they have other columns or types."""
        if not data.startswith(self._checksum):
            return None
        errors: list[Exception] = []
        rows = self._codec.decode(data[4:], errors.append)
        return None if errors else rows

    def unpack_or_nothing(self, data: bytes) -> list[PlainRow]:
        """Decode rows that a table of ours holds. If an earlier version has packed them with other columns, return none."""
        return self.unpack(data) or []


class ServedOperation:
    """The messages of one operation.

    Attributes:
        channels: a channel for each number of arguments that a call may have. A client uses the last one.
        results: packs a result, as a row with one column.
    """

    def __init__(self, name: str, declared: Operation[..., Any]) -> None:
        self.name = name
        self.declared = declared
        self.header = _WAITING_CALL if declared.waits else _CALL
        arguments = declared.arguments
        required = max((count for count, column in enumerate(arguments, 1) if column.name not in declared.defaults), default=0)
        counts = range(required, len(arguments) + 1)
        self.channels = [_channel(f"{name}.call{count}", (*self.header, *arguments[:count])) for count in counts]
        self.results = Packer(f"the result of {name}", [declared.result], declared.span)
        self.arguments = Packer(name, [*arguments] or [Column("nothing", NoneType, "None")], declared.span)

    @property
    def may_return_none(self) -> bool:
        """Whether the type of the result allows None."""
        return self.declared.may_return_none

    def arguments_in(self, request: PlainRow) -> dict[str, Any]:
        """Return the arguments of a row of one of the `channels`, by name."""
        values = request[len(self.header) :]
        given = {column.name: value for column, value in zip(self.declared.arguments, values, strict=False)}
        return {column.name: (self.declared.defaults | given)[column.name] for column in self.declared.arguments}


class ServedCollection:
    """The messages of one public collection.

    A *selection* is (path, given, a value for each of the `columns`). Bit i of `given` says whether column i must have its value.

    Attributes:
        columns: those that can select rows, beginning with the key.
        paths: the ways to find selected rows by an index. Each has the names of the columns that it needs.
        rows: packs rows of the collection.
        selections: packs a selection.
    """

    def __init__(self, name: str, declared: Collection[Any, *tuple[Any, ...]]) -> None:
        self.name = name
        self.declared = declared
        self.schema: Schema = declared.schema
        if taken := [column for column in self.schema.names if column in {header.name for header in _POLL}]:
            message = f"{name} cannot be public, because its requests need the name of its column {taken[0]!r}"
            raise DeclarationError(message, declared.span, hint="rename the column")
        self.columns = sorted((column for column in self.schema.columns if not is_lattice(column.type)), key=lambda column: not column.key)
        key = self.schema.key_names
        prefixes = [tuple(key[:length]) for length in range(len(key), 0, -1)]
        self.paths = [*prefixes, *((column.name,) for column in self.columns[1:] if key), ()]
        optional = [_optional(column) for column in self.columns]
        self.read = _channel(f"{name}.read", (*_READ, *optional))
        self.poll = _channel(f"{name}.poll", (*_POLL, *optional))
        self.channels = [self.read, self.poll]
        self._plans: dict[tuple[str, ...], tuple[int, int, list[str]]] = {}  # the results of `_plan`
        self.rows = Packer(name, self.schema.columns, declared.span)
        # The key decides the paths, so it must be part of the checksum.
        keyed = [evolve(column, key=original.key) for column, original in zip(optional, self.columns, strict=True)]
        self.selections = Packer(name, (*_READ[-2:], *keyed), declared.span)

    def selection(self, values: Mapping[str, Any]) -> PlainRow:
        """Return the selection of the rows that have these values. Raise UsageError if a name is not that of a column."""
        names = tuple(values)
        path, given, spellings = self._plans.get(names) or self._plans.setdefault(names, self._plan(names))
        return path, given, *map(values.get, spellings)

    def _plan(self, written_names: tuple[str, ...]) -> tuple[int, int, list[str]]:
        """Return the path and the bits for a selection by these columns, and the name of each column as the caller writes it."""
        names = [column.name for column in self.columns]
        spellings = {self.schema.declared_name(name): name for name in written_names}
        if unknown := [name for name in spellings if name not in names]:
            raise UsageError(f"{self.name} has no column {unknown[0]!r} by which to select", hint=f"use {', '.join(names)}")
        path = next(number for number, needed in enumerate(self.paths) if all(name in spellings for name in needed))
        return path, sum(1 << names.index(name) for name in spellings), [spellings.get(name, name) for name in names]

    def selected_in(self, request: PlainRow) -> dict[str, Any]:
        """Return the values by which a row of one of the `channels` selects, by column."""
        given, *values = request[len(request) - len(self.columns) - 1 :]
        return {column.name: value for bit, (column, value) in enumerate(zip(self.columns, values, strict=True)) if given >> bit & 1}


def _optional(column: Column) -> Column:
    if column.type in (Any, object) or NoneType in members(column.type):
        return Column(column.name, column.type, column.text, key=False)
    return Column(column.name, column.type | None, f"{column.text} | None", key=False)


class ServiceProtocol:
    """All that a class offers to its clients.

    Attributes:
        operations, collections: by their dotted names.
    """

    def __init__(self, cls: type[Any]) -> None:
        offers = offers_of(cls).items()
        self.operations = {name: ServedOperation(name, offer) for name, offer in offers if isinstance(offer, Operation)}
        self.collections = {name: ServedCollection(name, offer) for name, offer in offers if isinstance(offer, Collection)}

    @cached_property
    def subjects(self) -> dict[str, ServedOperation | ServedCollection]:
        """The operation or collection to which each request belongs, by the name of its channel."""
        served: list[ServedOperation | ServedCollection] = [*self.operations.values(), *self.collections.values()]
        return {channel.name: subject for subject in served for channel in subject.channels}

    @cached_property
    def requests(self) -> list[nodes.Collection]:
        """The channels on which clients send."""
        channels = {channel.name: channel for subject in self.subjects.values() for channel in subject.channels}
        return [*channels.values(), _channel(DESCRIBE, _header(_ADDRESSED))]

    @property
    def channels(self) -> list[nodes.Collection]:
        """All channels between the service and its clients."""
        return [*self.requests, nodes.Collection(RESPONSE, "channel", RESPONSE_SCHEMA, span=_HERE)]


@cached_per_class
def protocol_of(cls: type[Any]) -> ServiceProtocol:
    """Return the protocol of a class. It has no operations and collections unless the class is a service."""
    return ServiceProtocol(cls)
