"""Reads the untagged values that msgspec rejects, or would cut short.

Releases before 0.3.0 wrote every value in the untagged form, whether or not it fitted. So their stores and recordings can have None in a
`str` field, or the fields of a subclass. Today's writers get here if the reader declares a wider type, such as `Get | Put` for `Get`.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import date, datetime
from typing import Any

import msgspec

from bloompy.errors import WireError
from bloompy.runtime.transports.classes.class_table import ClassTable
from bloompy.runtime.transports.decode_limits import check_hashes
from bloompy.runtime.transports.value_codec import ENCODER, NESTING_LIMIT, unpack
from bloompy.schema.annotations import class_of, field_types, item_types, members, tuple_field_names
from bloompy.schema.sendable_types import stored_name
from bloompy.values.frozen_mappings import frozendict
from bloompy.values.records import RecordClass, record_class


class UntaggedReader:
    """Reads the values of one column. The arguments are those of `TaggedReader`."""

    def __init__(self, classes: ClassTable, guarded: bool, is_committed: bool) -> None:
        self._classes = classes
        self._guarded = guarded
        self._is_committed = is_committed

    def read(self, written: Any, annotation: Any, depth: int = NESTING_LIMIT) -> Any:
        """Return the value for what a decoder without types has found. A part that fits no declared type stays as it was written."""
        if depth < 0:
            raise WireError(f"a value is nested deeper than {NESTING_LIMIT}")
        options = members(annotation)
        if type(written) is dict:
            return self._from_map(written, options, depth)
        if type(written) is list:
            return self._from_array(written, options, depth)
        if type(written) is msgspec.msgpack.Ext:
            return unpack(written, guarded=self._guarded)
        if type(written) in options:
            return written
        # A datetime is a date, so a column of dates takes one.
        for option in (*options, datetime) if date in options else options:
            with suppress(msgspec.ValidationError, TypeError):
                return msgspec.msgpack.decode(ENCODER.encode(written), type=option)
        return written

    def _from_array(self, written: list[Any], options: tuple[Any, ...], depth: int) -> Any:
        for option in options:
            record = record_class(class_of(option))
            if record is not None and record.is_struct and (config := record.cls.__struct_config__).array_like:
                tags = [] if config.tag is None else [config.tag]
                if written[: len(tags)] == tags:
                    return self._instance(option, dict(zip(record.names, written[len(tags) :], strict=False)), depth)
        containers = [option for option in options if class_of(option) in (tuple, frozenset) or tuple_field_names(class_of(option))]
        if len(containers) > 1:
            raise _ambiguous(written, [class_of(option) for option in containers])
        container = containers[0] if containers else tuple
        names = tuple_field_names(class_of(container))
        if names is not None and len(written) <= len(names):
            return self._instance(container, dict(zip(names, written, strict=False)), depth)
        items = [
            self.read(item, item_type, depth - 1) for item, item_type in zip(written, item_types(container, len(written)), strict=True)
        ]
        if class_of(container) is not frozenset:
            return tuple(items)
        if self._guarded:
            check_hashes(items, "members of a set")
        return frozenset(items)

    def _from_map(self, written: dict[Any, Any], options: tuple[Any, ...], depth: int) -> Any:
        record = self._class_for(written, [class_of(option) for option in options])
        if record is None:
            return frozendict({name: self.read(part, Any, depth - 1) for name, part in written.items()})
        parts = {name: written[key] for key, name in _written_names(record).items() if key in written}
        if self._is_committed:
            # msgspec never wrote the private fields of an attrs class. Their values are lost, but the rest of the store is not.
            parts |= {field.name: None for field in record.fields if _is_unwritten(record, field.name) and field.default is None}
        return self._instance(next((option for option in options if class_of(option) is record.cls), record.cls), parts, depth)

    def _class_for(self, written: dict[Any, Any], named: list[Any]) -> RecordClass | None:
        """Return the class of a record, judged by the names of its fields. `named` has the classes in the type at this place."""
        records = [record for record in map(record_class, self._classes.current()) if record is not None and _has_tag(record, written)]
        expected = [record for record in records if record.cls in named]
        matching = self._with_these_fields(written)
        subclasses = [record for record in matching if not set(record.cls.__mro__).isdisjoint(named)]
        candidates = [record for record in matching if record in expected] or subclasses
        if len(candidates) == 1:
            return candidates[0]
        # A message may be rejected. But stored rows must still open as the declared class, as they did in earlier releases.
        if candidates and (self._guarded or len(expected) != 1):
            raise _ambiguous(written, [record.cls for record in candidates])
        # The class may have gained or lost fields since the value was written.
        fitting = [record for record in expected if _has_required_fields(record, written)]
        if len(fitting) > 1:
            raise _ambiguous(written, [record.cls for record in fitting])
        # Otherwise, a field holds a record of a class that its annotation does not name.
        similar = [record for record in expected if not written.keys().isdisjoint(_written_names(record))]
        return next(iter(fitting or (matching if len(matching) == 1 else similar)), None)

    def _with_these_fields(self, written: dict[Any, Any]) -> list[RecordClass]:
        """Return the declared classes that would write exactly the keys of this map."""
        records = [record for record in map(record_class, self._classes.current()) if record is not None and _has_tag(record, written)]
        matching = [record for record in records if written.keys() - {_tag_field(record)} == _written_names(record).keys()]
        return list(filter(self._can_be_made, matching))

    def _can_be_made(self, record: RecordClass) -> bool:
        try:
            self._classes.fields_of(record.cls)
        except WireError, NameError:
            return False
        return True

    def _instance(self, annotation: Any, parts: dict[str, Any], depth: int) -> Any:
        cls = class_of(annotation)
        types = field_types(annotation)
        values = {name: self._read_field(cls, name, part, types[name], depth - 1) for name, part in parts.items()}
        return self._classes.fields_of(cls).restore(values, self._is_committed)

    def _read_field(self, cls: type, name: str, written: Any, annotation: Any, depth: int) -> Any:
        """Read the field `name` of an instance of `cls`. The readers in `former_types` override this."""
        return self.read(written, annotation, depth)


def added_fields(bases: list[type], classes: list[type]) -> set[str]:
    """Return the written names of the fields that some classes have, and one of their bases among `bases` lacks."""
    names = {cls: _written_names(record).keys() for cls in classes if (record := record_class(cls)) is not None}
    return {name for cls in names for base in bases if base in cls.__mro__ for name in names[cls] - names[base]}


def _ambiguous(written: Any, classes: list[type]) -> WireError:
    message = f"{written!r:.200} does not say whether it is a {' or a '.join(map(stored_name, classes))}"
    return WireError(message, hint="declare the same type as its writer")


def _is_unwritten(record: RecordClass, name: str) -> bool:
    return record.is_attrs and name.startswith("_")


def _written_names(record: RecordClass) -> dict[str, str]:
    """Return the fields that msgspec writes, by the names under which it writes them."""
    keys = record.cls.__struct_encode_fields__ if record.is_struct else record.names
    return {key: name for key, name in zip(keys, record.names, strict=True) if not _is_unwritten(record, name)}


def _has_required_fields(record: RecordClass, written: dict[Any, Any]) -> bool:
    required = {field.name for field in record.fields if field.default is None}
    return all(key in written for key, name in _written_names(record).items() if name in required)


def _tag_field(record: RecordClass) -> str | None:
    """Return the name under which a Struct writes its own tag, or None."""
    return record.cls.__struct_config__.tag_field if record.is_struct else None


def _has_tag(record: RecordClass, written: dict[Any, Any]) -> bool:
    """Return False if a Struct's own tag rules this class out."""
    return _tag_field(record) not in written or bool(written[_tag_field(record)] == record.cls.__struct_config__.tag)
