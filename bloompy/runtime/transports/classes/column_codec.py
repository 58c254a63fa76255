"""`ClassColumnCodec` encodes and decodes the values of one column whose type names classes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any

from msgspec import Raw
from msgspec.msgpack import Decoder, Ext

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import UsageError, WireError
from bloompy.runtime.transports.classes.class_table import ClassTable
from bloompy.runtime.transports.classes.tagged_form import TaggedReader, TaggedWriter
from bloompy.runtime.transports.classes.untagged_check import needs_tag, untagged_check
from bloompy.runtime.transports.classes.untagged_reader import UntaggedReader, added_fields
from bloompy.runtime.transports.value_codec import ENCODER, TAGGED, equals_plain_tuple, pack
from bloompy.schema import Column, PlainRow
from bloompy.schema.annotations import type_of_values
from bloompy.schema.sendable_types import SCALARS, SENDABLE_TYPES_HINT, UNDEFINED_TYPE_HINT, declared_classes, type_problem
from bloompy.schema.type_checks import check_of
from bloompy.values.records import record_class
from bloompy.values.zoned_times import zone_name_if_ambiguous

_RECENT_VALUES = 8
_MAX_RECENT_BYTES = 16_384
"""A codec keeps at most `_RECENT_VALUES` values alive, each with a packed form of at most this size."""


class ClassColumnCodec:
    """Gives each value of a column the untagged form if that keeps it, and otherwise the tagged form.

    Validators, `__eq__` and other methods of the user run here, and may raise anything. So this class catches every `Exception`.

    Threads may share a codec. It remembers only facts that stay true, so a race can at worst repeat some work.

    Args:
        collection: the name of the collection, for errors.
        column, position: the column, and its place in a row.
        guarded, is_committed: as for `RowCodec`.

    Attributes:
        untagged_type: the type as which msgspec decodes the untagged form, or None if the column's type has no such form.
        packed: returns some rows with the values of this column packed for `ENCODER`. Usually they need no copy.
            The encoder can still fail for a large integer, or a set without an order. Call `pack` for each value then.
        subclass_fields: the names of the fields that subclasses add. msgspec skips them in silence if an untagged value has them.

    Raises:
        UsageError: the values of the type cannot be sent.
    """

    def __init__(self, collection: str, column: Column, position: int, guarded: bool, is_committed: bool) -> None:
        self._type = annotation = type_of_values(column.type)
        hint = SENDABLE_TYPES_HINT
        try:
            problem = type_problem(annotation)
            self._check_type = check_of(annotation, in_all_mappings=True)
        except (NameError, TypeError) as error:
            problem = f"an annotation in it cannot be evaluated in its module: {error}"
            hint = UNDEFINED_TYPE_HINT if isinstance(error, NameError) else hint
        if problem:
            message = f"column {column.name!r} of {collection!r} has type {column.text}, whose values cannot be sent or stored: {problem}"
            raise UsageError(message, hint=hint)
        self._place = f"{collection}.{column.name}"
        self._position = position
        self._is_committed = is_committed
        quick_packer = untagged_check(annotation, position, self._pack_each)
        self.packed = quick_packer or self._pack_each
        self.untagged_type = None if quick_packer is None else annotation
        self._decode_untagged: Callable[[bytes], Any] | None = None if self.untagged_type is None else Decoder(annotation).decode
        self._named_records = [cls for cls in declared_classes(annotation, with_subclasses=False) if record_class(cls) is not None]
        self._classes = classes = ClassTable(annotation)
        self.subclass_fields = added_fields(self._named_records, classes.current())
        self._tried_classes: set[type] = set()  # the classes of which a tagged value has been decoded again
        self._always_tagged: set[type] = set()  # the classes of records that have passed `pack`, and have no untagged form here
        # A tick checks a message, and then the outbox encodes it. So the codec of a channel, which is guarded, keeps the last values with
        # their packed forms, by id. Holding the values keeps their ids unique.
        self._recent: dict[int, tuple[Any, Any]] | None = {} if guarded else None
        self._flat_writer = TaggedWriter(classes, is_committed)
        self._tagged_reader = TaggedReader(classes, guarded, is_committed)
        self._untagged_reader = UntaggedReader(classes, guarded, is_committed)

    # -- encoding

    def _pack_each(self, rows: Sequence[PlainRow]) -> Sequence[PlainRow]:
        position = self._position
        return [(*row[:position], self.pack(row[position]), *row[position + 1 :]) for row in rows]

    def pack(self, value: Any) -> Any:
        """Return a value in a form that `ENCODER` takes. Raise WireError if the value would not come back."""
        if type(value) in self._always_tagged and (quick := self._flat_writer.pack_flat(value)) is not None:
            return quick
        recent = self._recent
        if recent is None:
            return self._pack_slowly(value)
        if (known := recent.get(id(value))) is not None:
            return known[1]
        packed = self._pack_slowly(value)
        data: Any = packed.data if type(packed) is Ext else packed
        if type(packed) in (Ext, Raw) and len(data) <= _MAX_RECENT_BYTES and not self._classes.has_mutable_records():
            if len(recent) >= _RECENT_VALUES:
                recent.clear()
            recent[id(value)] = value, packed
        return packed

    def _pack_slowly(self, value: Any) -> Any:
        trial = self._try_untagged(value)
        if trial is not None and _is_unchanged(value, trial[1]):
            return trial[0]
        try:
            return self._pack_tagged(value)
        except Exception as error:
            # Only a field that `==` ignores may have changed. The value still arrives as an equal one, so we accept it.
            with suppress(Exception):
                if trial is not None and trial[1] == value:
                    return trial[0]
            raise self._error(error) from None

    def _pack_tagged(self, value: Any) -> Any:
        kind = type(value)
        if not self._is_committed:
            self._check_column_type(value)
        if kind in (int, type(None)) and self._is_plain_here(value):
            return pack(value)
        writer = TaggedWriter(self._classes, self._is_committed)  # In a shared writer, another thread could replace `written_classes`.
        tagged = writer.pack(value)
        if self._is_committed:
            return tagged
        # Only a trial shows that a class can be made without its constructor, or that a validator takes a part that comes back plainer.
        written_classes = writer.written_classes
        if self._classes.runs_user_code or not written_classes <= self._tried_classes:
            hash(self._tagged_reader.unpack(tagged))
            self._tried_classes |= written_classes
        record = record_class(kind)
        if record is not None and (self._decode_untagged is None or kind not in self._named_records or needs_tag(record)):
            self._always_tagged.add(kind)
        return tagged

    def _is_plain_here(self, value: int | None) -> bool:
        """Return whether None or an integer needs no tag. A large one has an extension of its own in the untagged form."""
        return type(self._untagged_reader.read(pack(value), self._type)) is type(value)

    def _check_column_type(self, value: Any) -> None:
        """Raise WireError if a value does not have the column's type. The schema does not check that for a lattice."""
        try:
            self._check_type(value)
        except TypeError:
            raise WireError(f"{short_repr(value)} is not of type {getattr(self._type, '__name__', self._type)}") from None

    def _try_untagged(self, value: Any) -> tuple[Raw, Any] | None:
        """Return the untagged form of a value, and what a reader makes of it. Return None if that fails, or is hopeless."""
        if self._decode_untagged is None or (type(value) not in self._named_records and record_class(type(value)) is not None):
            return None
        try:
            try:
                data = ENCODER.encode(value)
            except TypeError:
                data = ENCODER.encode(_with_sorted_sets(value))
            return Raw(data), self._decode_untagged(data)
        except Exception:
            return None

    # -- decoding

    def unpack(self, written: Any) -> Any:
        """Return the value for what a decoder without types has found. Raise WireError if it is not a value of this column."""
        try:
            is_tagged = type(written) is Ext and written.code == TAGGED
            value = self._tagged_reader.unpack(written) if is_tagged else self._unpack_untagged(written)
            hash(value)
            if not self._is_committed:
                self._check_column_type(value)
        except Exception as error:
            raise self._error(error) from None
        return value

    def _unpack_untagged(self, written: Any) -> Any:
        if self._decode_untagged is not None:
            with suppress(Exception):
                data = ENCODER.encode(written)
                value = self._decode_untagged(data)
                # msgspec skips the fields of a subclass in silence. The value then encodes to fewer bytes.
                if not any(map(type.__subclasses__, self._named_records)) or len(ENCODER.encode(value)) == len(data):
                    return value
        return self._untagged_reader.read(written, self._type)

    def _error(self, cause: Exception) -> WireError:
        if isinstance(cause, WireError):
            return WireError(f"{self._place}: {cause.message}", hint=cause.hint)
        return WireError(f"{self._place}: {type(cause).__name__}: {cause!s:.300}")


def _with_sorted_sets(value: Any) -> Any:
    """Replace each frozenset in a value by a list of its members, sorted by their encoded bytes.

    The encoder sorts sets itself, but it cannot sort members that have no order, such as enums.
    """
    if type(value) is frozenset:
        return [Raw(item) for item in sorted(ENCODER.encode(_with_sorted_sets(item)) for item in value)]
    return tuple([_with_sorted_sets(item) for item in value]) if isinstance(value, tuple) else value


def _is_unchanged(value: Any, decoded: Any) -> bool:
    """Return whether a value has come back, and would for any reader that accepts it.

    Unlike `==`, this also compares the fields that `==` ignores, and takes NaN for NaN.
    """
    if type(value) in SCALARS and value == decoded:
        return True
    if (record := record_class(type(value))) is not None:
        if type(decoded) is not type(value) or needs_tag(record):
            return False
        with suppress(Exception):
            has_same_fields = all(_is_unchanged(getattr(value, name), getattr(decoded, name)) for name in record.names)
            return has_same_fields and (not record.has_own("__eq__") or bool(value == decoded))
        return False
    if isinstance(value, tuple):
        if type(decoded) is not type(value) and not equals_plain_tuple(value):
            return False
        return isinstance(decoded, tuple) and len(value) == len(decoded) and all(map(_is_unchanged, value, decoded, strict=True))
    if isinstance(value, frozenset) and value == decoded:
        twins = {member: member for member in decoded}
        return all(_is_unchanged(member, twins[member]) for member in value)
    if type(value) is datetime and type(decoded) is datetime and value.tzinfo and decoded.tzinfo:
        # A zone of another library has no name that we could write, so its instant must do.
        return value - decoded == timedelta() and not zone_name_if_ambiguous(value)
    return bool(value == decoded or (value != value and decoded != decoded))
