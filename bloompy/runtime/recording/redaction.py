"""Replaces private values by keyed hashes, before rows are recorded or shown.

Equal values get equal hashes, so a replay can still run the rules that copy and join them.
Hashing keeps the type of strings, bytes and numbers. Tuples and sets keep their shape.
None and empty values stay as they are.

`PrivacyAnalysis` finds out where private values can be. It describes the rows of each collection by a tree of `ValueLocation`s.
The root stands for the whole row, and has a child (a "part") for each column. A note is one entry of a recording; `event_tuple_format.py`
lists its fields.

A class of ours may also list columns in `__tls_keys__`. They hold keys for signatures, which exist only on a node with TLS. Only these very
columns are hashed, because a signature doesn't reveal its key. Marking them `private` would hash whatever is connected to a signed reply,
which in a NameNode is three quarters of all columns.
"""

from __future__ import annotations

import hmac
import os
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from functools import cache
from hashlib import blake2b
from typing import Any

from attrs import evolve

from bloompy.base.withheld import Withheld, WithheldObject
from bloompy.language.analysis.private_data_flow import EACH, PrivacyAnalysis, ValueLocation, has_private
from bloompy.lattices import GREATEST, LEAST, Bag, Map
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.program.services import offers_of, privacy_of_service
from bloompy.runtime.recording.event_tuple_format import ENDED, FAILED, FRAME_RECEIVED, FRAME_SENT, TAG, TICK, Note
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.values import canonical_text
from bloompy.schema import Key, PlainRow

_PROCESS_KEY = os.urandom(32)
"""The hash key of nodes without a secret. It exists only in the memory of this process."""

_ALL_PRIVATE = ValueLocation("all")
"""A location that is private as a whole. It is used for the rows of a collection that the analysis does not know."""
_QUOTING_COLUMNS = ("dead_letter.row", "dead_letter.error")
"""These columns may quote any value."""
_SCALARS = (str, bytes, int, float, type(None))


def redactor_for(cls: type[Bloom], transport: Any) -> Redactor | None:
    """Return the redactor for a node of this class with this transport, or None if the node has nothing to hide."""
    key_columns = getattr(cls, "__tls_keys__", ()) if getattr(transport, "tls", None) else ()
    return Redactor(cls, getattr(transport, "secret", None), key_columns) if key_columns or _has_private(cls) else None


def _service_of(cls: type[Bloom]) -> type[Bloom] | None:
    """Return the class itself if it is a service, or the service whose client it is."""
    return cls if offers_of(cls) else getattr(cls, "__service__", None)


def _has_private(cls: type[Bloom]) -> bool:
    declaring = _service_of(cls) or cls
    return has_private(declaring.program_ir, declaring)


@cached_per_class
def _privacy_of(cls: type[Bloom]) -> PrivacyAnalysis:
    return PrivacyAnalysis(cls.program_ir, cls)


class Redactor:
    """Hides the private values of one program.

    Args:
        cls: the program's class.
        secret: the cluster's secret. Nodes with the same secret compute the same hashes.
        key_columns: further columns to hash, each as "collection.column". Values that are computed from them stay visible.
    """

    def __init__(self, cls: type[Bloom], secret: bytes | None, key_columns: Collection[str] = ()) -> None:
        self._key = hmac.digest(secret, b"bloompy private values", "sha256") if secret else _PROCESS_KEY
        self._schemas = cls.program_ir.schemas
        self._rows = {name: ValueLocation() for name in self._schemas}
        self._parameters = defaultdict[str, ValueLocation](ValueLocation)
        self._service: Any = None  # the `ServicePrivacy` of a service with private values, or of its client
        if _has_private(cls) and (service := _service_of(cls)) is not None:
            self._service = privacy_of_service(service)
            self._rows = {name: self._service.rows[name] for name in self._schemas}
            self._parameters |= self._service.analysis.parameters
        elif _has_private(cls):
            privacy = _privacy_of(cls)
            self._rows |= privacy.rows
            self._parameters |= privacy.parameters
        for column in (*key_columns, *_QUOTING_COLUMNS):
            collection, _, name = column.rpartition(".")
            # The analysis is shared by all nodes of the class, so we replace its location instead of marking it.
            parts = [
                _ALL_PRIVATE if other == name else self._rows[collection].part(at)
                for at, other in enumerate(self._schemas[collection].names)
            ]
            self._rows[collection] = ValueLocation(parts=dict(enumerate(parts)))
        # The collections that cannot contain private values.
        self._public = {name for name, location in self._rows.items() if not location.holds()}
        self._holds_private = cache(ValueLocation.holds)

    def header(self, header: RecordingHeader) -> RecordingHeader:
        """Return the header with its private params hashed. Its field `private` lists the hashed columns and params."""
        locations = self._parameters
        hashed = {name: self._redact(value, locations[name]) for name, value in header.parameters.items() if locations[name].holds()}
        # During a replay, functions may receive these bytes. The class `Withheld` tells them that the bytes are a hash, and not the real
        # value.
        marked = {name: Withheld(value) if isinstance(value, bytes) else value for name, value in hashed.items()}
        private_columns = [
            f"{collection}.{column}"
            for collection, row_location in self._rows.items()
            for position, column in enumerate(self._schemas[collection].names)
            if row_location.part(position).holds()
        ]
        return evolve(header, parameters={**header.parameters, **marked}, private=(*private_columns, *hashed))

    def row(self, collection: str, row: Any) -> Any:
        """Return the row with its private values hashed."""
        if collection in self._public:
            return row
        redacted = self._redact(row, self._rows.get(collection, _ALL_PRIVATE))
        if self._service is not None and (readable := self._service.readable_part(collection, row, self._redact)) is not None:
            return _tuple_like(redacted, (*redacted[:-1], readable))
        return redacted

    def rows(self, collection: str, rows: Iterable[PlainRow]) -> Any:
        """Return a tuple of the rows with their private values hashed. For a public collection, return `rows` itself."""
        return rows if collection in self._public else tuple([self.row(collection, row) for row in rows])

    def note(self, note: Note) -> Note:
        """Return the note with the private values in all its rows hashed. Do not pass a `TICK` note that has only times and no rows.

        An error is reduced to its class name, because its text may quote any value.
        """
        tag = note[TAG]
        if tag == TICK:
            _, step, start, end, cpu_s, now, rand, events, changes, moved, carried, sent = note
            moved = {table: rows if table in self._public else self._redact_moved(table, rows) for table, rows in moved.items()}
            events = self._redact_collections(events)
            changes = self._redact_changes(changes)
            carried = self._redact_collections(carried)
            sent = self._redact_collections(sent)
            return tag, step, start, end, cpu_s, now, rand, events, changes, moved, carried, sent
        if tag == FAILED:
            _, step, start, end, error, now, rand, events, changes = note
            return tag, step, start, end, _without_text(error), now, rand, self._redact_collections(events), self._redact_changes(changes)
        if tag == FRAME_RECEIVED:
            _, time, peer, number, messages = note
            messages = [(channel, self._redact_rows(channel, rows)) for channel, rows in messages]
            channels = [channel for channel, _ in messages]
            return tag, time, peer, self._redact_frame_number(number, channels), messages
        if tag == FRAME_SENT:
            _, time, peer, number, channels = note
            return tag, time, peer, self._redact_frame_number(number, channels), channels
        if tag == ENDED:
            _, time, error = note
            return tag, time, error and _without_text(error)
        return note

    # -- The fields of notes

    def _redact_collections(self, rows_by_collection: Mapping[str, Any] | None) -> Any:
        """Redact `{collection: rows}`. A list of rows stays a list, and a tuple stays a tuple."""
        if not rows_by_collection or self._public.issuperset(rows_by_collection):
            return rows_by_collection
        return {name: self._redact_rows(name, rows) for name, rows in rows_by_collection.items()}

    def _redact_rows(self, collection: str, rows: Any) -> Any:
        """Redact a list or tuple of rows. A `RowBatch` with private values becomes a plain list, because its frames would reveal them."""
        redacted = self.rows(collection, rows)
        return redacted if redacted is rows or type(rows) is tuple else list(redacted)

    def _redact_moved(self, table: str, moved: Mapping[Key, PlainRow | None]) -> Any:
        """Redact the keys and rows of one table in the field `moved`. A deleted key still maps to None."""
        keys = self._redact_keys(table, moved)
        rows = [row and self.row(table, row) for row in moved.values()]
        return dict(zip(keys, rows, strict=True))

    def _redact_keys(self, table: str, keys: Iterable[Key]) -> Any:
        """Redact the keys of a table, so that they match the keys of its redacted rows."""
        if table in self._public:
            return keys
        locations = [*map(self._rows[table].part, self._schemas[table].key_indexes)]
        # A key of one column is a bare value, and not a tuple.
        only_location = locations[0] if len(locations) == 1 else None
        return [
            self._redact(key, only_location) if only_location else tuple(map(self._redact, key, locations, strict=False)) for key in keys
        ]

    def _redact_changes(self, changes: Mapping[str, Any] | None) -> Any:
        """Redact the staged changes of all tables, which are in the form of `plain_changes`."""
        if not changes:
            return changes
        return {table: staged if table in self._public else self._redact_staged(table, *staged) for table, staged in changes.items()}

    def _redact_staged(self, table: str, inserts: Mapping[Key, PlainRow], changes: list[Any]) -> Any:
        """Redact the staged changes of one table, and return them as the same pair `(inserts, changes)`.

        Each change is `(key, operations, lost)`. If the key's row has expired, `lost` maps the name of each `expired(…)` collection to that
        row. Otherwise `lost` is None.
        """
        keys = self._redact_keys(table, [key for key, _, _ in changes])
        redacted_changes = []
        for key, (_, operations, lost) in zip(keys, changes, strict=True):
            redacted_operations = [(operation, self.row(table, row)) for operation, row in operations]
            redacted_lost = lost and {name: self.row(name, lost[name]) for name in lost}
            redacted_changes.append((key, redacted_operations, redacted_lost))
        redacted_inserts = dict(zip(self._redact_keys(table, inserts), self.rows(table, inserts.values()), strict=True))
        return redacted_inserts, redacted_changes

    def _redact_frame_number(self, number: int, channels: Iterable[str]) -> int:
        """Hash the number of a frame if it could reveal private values.

        A negative number is a checksum of the frame. An attacker could use the checksum to confirm a guess at a private value.
        The hashed number is negative too.
        """
        return number if number >= 0 or self._public.issuperset(channels) else ~self._hash(number)

    # -- Values

    def _redact(self, value: Any, location: ValueLocation) -> Any:
        """Return the value with its private parts hashed. `location` says which parts are private."""
        location = location.one  # the representative of all locations that the analysis has merged with this one
        if location.private:
            return self._hash(value)
        # If a rule iterates over the value, all its elements share one location.
        element_location = location.parts.get(EACH)
        if not self._holds_private(location) or (element_location is None and isinstance(value, _SCALARS)):
            return value
        if isinstance(value, tuple):
            parts = (location.parts.get(position, element_location) for position in range(len(value)))
            items = [item if part is None else self._redact(item, part) for item, part in zip(value, parts, strict=True)]
            return _tuple_like(value, items)
        if element_location and isinstance(value, frozenset):
            return frozenset(self._redact(item, element_location) for item in value)
        # Some part is private, but this type cannot be redacted part by part.
        return self._hash(value)

    def _hash(self, value: Any) -> Any:
        """Return the keyed hash of a whole value. Texts, bytes, bools and numbers keep their type."""
        if value is None or value is LEAST or value is GREATEST:
            return value
        if isinstance(value, str):
            return value and f"private:{self._digest(b's', value.encode(errors='surrogatepass')).hex()}"
        if isinstance(value, bytes):
            return value and b"private:" + self._digest(b"b", value).hex().encode()
        if isinstance(value, bool):
            # One secret bit decides whether all bools are flipped. True and False therefore stay different.
            return value != bool(self._digest(b"t", b"")[0] & 1)
        if isinstance(value, int | float):
            # 1 equals 1.0, so both must get equal hashes. They are hashed from the same text.
            text = hex(int(value)) if isinstance(value, int) or value.is_integer() else value.hex()
            # Keep 53 of the digest's 96 bits, which a float holds exactly.
            number = int.from_bytes(self._digest(b"n", text.encode())) >> 43
            return number if isinstance(value, int) else float(number)
        return self._hash_parts(value)

    def _hash_parts(self, value: Any) -> Any:
        """Hash each element of a tuple, set, map or bag, and keep its shape. A value of any other class becomes one hashed text."""
        if isinstance(value, tuple):
            return _tuple_like(value, map(self._hash, value))
        if isinstance(value, frozenset):
            return frozenset(map(self._hash, value))
        if isinstance(value, Map):
            return Map.made({self._hash(key): self._hash(item) for key, item in value.items()}, value.of)
        if isinstance(value, Bag):
            return Bag({self._hash(item): count for item, count in value._unordered_counts().items()})
        return WithheldObject(f"private:{self._digest(b'o', canonical_text(value).encode()).hex()}")

    def _digest(self, kind: bytes, data: bytes) -> bytes:
        """Return 12 bytes of keyed hash. `kind` separates the types, so that a text and the same bytes get different hashes."""
        return blake2b(data, key=self._key, person=kind, digest_size=12).digest()


def _tuple_like(value: tuple[Any, ...], items: Iterable[Any]) -> tuple[Any, ...]:
    """Return the items as a tuple of the same class as `value`, so that rules can still read the fields of a named tuple."""
    return tuple.__new__(type(value), items)


def _without_text(error: str) -> str:
    """Replace the message in "ErrorClass: message" by a fixed explanation."""
    return f"{error.partition(':')[0]}: its text is not recorded, since the program has private values"
