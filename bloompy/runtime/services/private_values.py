"""Says where the private values of a service are, so that recordings and pages can hide them.

`PrivacyAnalysis` can't follow a value into packed bytes and out again. Also, all operations share the columns that hold such bytes, so one
password would make every argument private. We therefore analyse the program as its author wrote it, and derive the rest from that:

- A request has the private values of its operation or collection, in columns of the same names.
- A result is hidden if it may be private. The text of an exception may quote anything, so only its class remains.
- The arguments of a waiting call are unpacked, hashed and packed again, because a replay needs them.
- All other packed values are hidden, and so are their sizes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from bloompy.errors import RowError, WireError
from bloompy.language.analysis.private_data_flow import PrivacyAnalysis, ValueLocation
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.services.packed_errors import unpacked_error
from bloompy.runtime.services.protocol import OK, REFUSED, RESPONSE, protocol_of
from bloompy.schema import PlainRow

_PACKED_COLUMNS = frozenset({"data", "error", "arguments", "size_bytes", "records"})
_WATCH_COLUMNS = frozenset({"values", "selection", "position", "call_position", "row", "rows", "parts"})
"""These have values of public collections, or a digest of them."""
_HIDDEN = ValueLocation("packed")

type Redact = Callable[[Any, ValueLocation], Any]
"""Returns a value with hashes in those of its parts that are private at a location."""


class ServicePrivacy:
    """The private values of one service, and of its clients.

    Attributes:
        analysis: that of the program as it was written.
        rows: the location of the rows of each collection, including those that serve clients.
    """

    def __init__(self, service: type[Any]) -> None:
        program = service.program_ir
        self._protocol = protocol_of(service)
        self._schemas = program.without_serving.schemas
        self.analysis = PrivacyAnalysis(program.without_serving, service)
        self.rows = dict(self.analysis.rows)
        has_private_rows = any(self.rows[name].holds() for name in self._protocol.collections)
        self._packed = _PACKED_COLUMNS | _WATCH_COLUMNS if has_private_rows else _PACKED_COLUMNS
        self.rows |= {collection.name: self._location_of(collection) for collection in program.collections if collection.served}

    def _location_of(self, served: Collection) -> ValueLocation:
        subject, _, part = served.name.rpartition(".")
        is_typed = served.name in self._protocol.subjects or (subject in self._schemas and part in ("asked", "selected"))
        columns = self._schemas[subject].index if is_typed else {}

        def location(column: str) -> ValueLocation:
            if column in columns:
                return self.rows[subject].part(columns[column])
            return _HIDDEN if column in self._packed else ValueLocation()

        return ValueLocation(parts=dict(enumerate(map(location, served.schema.names))))

    def readable_part(self, collection: str, row: PlainRow, redact: Redact) -> bytes | None:
        """Return what may remain of the packed bytes in the last column of a row, or None if nothing may."""
        match collection, row:
            case (name, (*_, str(subject), str(status), bytes(data))) if name in (RESPONSE, "bloompy.call_record"):
                return self._readable_answer(subject, status, data)
            case "bloompy.waiter", (*_, bytes(arguments)):
                return self._readable_arguments(arguments, redact)
        return None

    def _readable_answer(self, subject: str, status: str, data: bytes) -> bytes | None:
        if status == REFUSED:
            try:
                names, _ = unpacked_error(data)
            except ValueError:
                return None
            return msgspec.msgpack.encode((names, ""))
        source = self.rows.get(f"{subject}.reply" if subject in self._protocol.operations else subject)
        return data if status != OK or (source is not None and not source.holds()) else None

    def _readable_arguments(self, data: bytes, redact: Redact) -> bytes | None:
        """Several operations may have arguments of the same names and types. A value is then hidden if it is private in one of them."""
        waiting = [operation for operation in self._protocol.operations.values() if operation.declared.waits]
        fitting = [(operation, rows[0]) for operation in waiting if (rows := operation.arguments.unpack(data))]
        if not fitting:
            return None
        first, values = fitting[0]
        hidden = []
        for at, value in enumerate(values):
            private = [location for operation, _ in fitting if (location := self.rows[operation.name].part(at + 1)).holds()]
            hidden.append(redact(value, private[0] if len(private) == 1 else _HIDDEN) if private else value)
        try:
            return first.arguments.pack(tuple(hidden))
        except RowError, WireError:  # The hash of an enum, for example, has another type.
            return None
