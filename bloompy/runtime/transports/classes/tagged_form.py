"""Writes and reads the tagged form of a value: the MessagePack extension 6. Stores hold it, so it must never change.

The data of the extension is one MessagePack *tree*. None, a bool, a number, a str or bytes stands for itself. Anything else is a pair:

| value | first item | second item |
|---|---|---|
| a record or a named tuple | the name of its class | a map from the names of its fields to their trees |
| a member of an enum | the name of its class | its value if that is an int or a str, and otherwise its name in an array |
| a frozen mapping of a declared class | the name of its class | its keys and values in turn, in one array |
| a value of Python or bloompy | one of the numbers below | its parts in an array, or its text |

The name of a class begins with "=" if that class is the type of the column.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from itertools import chain
from typing import Any
from uuid import UUID

from msgspec.msgpack import Decoder, Ext

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import WireError
from bloompy.lattices import GREATEST, LEAST, Bag, Map
from bloompy.runtime.transports.classes.class_table import ClassTable, FieldChecks
from bloompy.runtime.transports.decode_limits import check_hashes
from bloompy.runtime.transports.value_codec import ENCODER, NESTING_LIMIT, TAGGED, check_equals_plain_tuple, pack, unpack
from bloompy.schema.annotations import tuple_field_names
from bloompy.schema.sendable_types import SCALARS, SENDABLE_TYPES_HINT
from bloompy.values.frozen_mappings import FROZENDICTS, frozendict, is_frozen_mapping
from bloompy.values.records import record_class
from bloompy.values.zoned_times import zone_name_if_ambiguous, zone_named

_TUPLE = 0
_FROZENSET = 1
_FROZENDICT = 2
_MAP = 3
_BAG = 4
_TIMEDELTA = 5
_AMBIGUOUS_TIME = 6
_TEXT_TAGS: dict[type, int] = {date: 7, datetime: 8, time: 9, Decimal: 10, UUID: 11}
"""The classes whose values are written as their `str`."""
_TEXT_PARSERS: dict[int, Callable[[str], Any]] = {tag: getattr(cls, "fromisoformat", cls) for cls, tag in _TEXT_TAGS.items()}

_DECODER = Decoder()


def _too_deep() -> WireError:
    return WireError(f"a value is nested deeper than {NESTING_LIMIT}", hint="flatten it into columns or rows")


class TaggedWriter:
    """Writes the values of one column.

    Args:
        classes: the classes that the column declares.
        is_committed: whether the values are in a store already. It is too late to refuse them then, so they are not checked.

    Attributes:
        written_classes: the classes that the last `pack` has named.
    """

    def __init__(self, classes: ClassTable, is_committed: bool) -> None:
        self._classes = classes
        self._is_committed = is_committed
        self.written_classes: set[type] = set()
        self._flat: dict[type, tuple[str, FieldChecks]] = {}  # the tag and the fields of each class that `pack_flat` has met

    def pack(self, value: Any) -> Ext:
        """Return the tagged form of a value. Raise WireError if the value would not come back."""
        self.written_classes = set()
        return Ext(TAGGED, ENCODER.encode(self._tree(value, NESTING_LIMIT)))

    def pack_flat(self, record: Any) -> Ext | None:
        """Quickly pack a record of a class that `pack` has accepted before. Return None unless all fields are fitting scalars."""
        kind = type(record)
        if kind not in self._flat:
            self._flat[kind] = self._classes.tag_of(kind), self._classes.fields_of(kind)
        tag, fields = self._flat[kind]
        if fields.runs_user_code:
            return None
        values = {}
        try:
            for name, scalars in fields.fitting_scalars.items():
                values[name] = value = getattr(record, name)
                if type(value) not in scalars:
                    return None
            return Ext(TAGGED, ENCODER.encode((tag, values)))
        except AttributeError, OverflowError, UnicodeEncodeError:
            return None

    def _tree(self, value: Any, depth: int) -> Any:
        kind = type(value)
        if kind in SCALARS:
            return pack(value) if kind is int else value
        if depth == 0:
            raise _too_deep()
        if (record := record_class(kind)) is not None:
            return self._with_fields(value, {name: getattr(value, name) for name in record.names}, depth)
        if isinstance(value, Enum):
            return self._enum_member(value)
        if isinstance(value, tuple):
            names = tuple_field_names(kind)
            if names is not None and self._classes.declares(kind):
                return self._with_fields(value, dict(zip(names, value, strict=True)), depth)
            check_equals_plain_tuple(value)
            return _TUPLE, self._trees(value, depth)
        if kind is frozenset:
            # Sorting gives equal sets the same bytes in every process.
            return _FROZENSET, sorted(self._trees(value, depth), key=ENCODER.encode)
        if kind is Map:
            return _MAP, self._trees(chain.from_iterable(value.items()), depth)
        if kind is Bag:
            return _BAG, self._trees(chain.from_iterable(value._unordered_counts().items()), depth)
        if is_frozen_mapping(kind):
            return self._mapping_tag(value), self._trees(chain.from_iterable(value.items()), depth)
        return _standard_tree(value)

    def _trees(self, values: Iterable[Any], depth: int) -> list[Any]:
        return [self._tree(value, depth - 1) for value in values]

    def _name(self, cls: type) -> str:
        if not self._is_committed:
            self._classes.check_declared(cls)
        self.written_classes.add(cls)
        return self._classes.tag_of(cls)

    def _with_fields(self, value: Any, values: dict[str, Any], depth: int) -> tuple[str, dict[str, Any]]:
        name = self._name(type(value))
        if not self._is_committed:
            fields = self._classes.fields_of(type(value))
            fields.check(values)
            fields.check_restorable(value, values)
        return name, {field: self._tree(part, depth - 1) for field, part in values.items()}

    def _enum_member(self, member: Enum) -> Any:
        value = member.value
        if type(value) in SCALARS and member == value and not self._classes.declares(type(member)):
            return pack(value)  # An IntEnum in a field of the type int comes back as the equal number, as it does in a column.
        return self._name(type(member)), pack(value) if type(value) in (int, str) else [member.name]

    def _mapping_tag(self, mapping: Any) -> int | str:
        kind = type(mapping)
        if kind in FROZENDICTS:
            return _FROZENDICT
        name = self._name(kind)
        if not self._is_committed and kind(dict(mapping)) != mapping:
            raise WireError(
                f"{short_repr(mapping)} would not come back equal", hint="let the constructor of its class take a dict of its items"
            )
        return name


def _standard_tree(value: Any) -> Any:
    """Return the tree of a date, a Decimal or the like. Raise WireError for a value of an unknown class."""
    kind = type(value)
    if value is LEAST or value is GREATEST:
        return float(value)
    if kind is timedelta:
        return _TIMEDELTA, [value.days, value.seconds, value.microseconds]
    if kind is datetime and (zone := zone_name_if_ambiguous(value)):
        zone_named(zone)  # The reader must find the zone.
        return _AMBIGUOUS_TIME, [str(value.replace(tzinfo=None)), zone, value.fold]
    if kind in _TEXT_TAGS:
        return _TEXT_TAGS[kind], str(value)
    raise WireError(f"a value of type {kind.__qualname__} cannot be sent or stored: {short_repr(value)}", hint=SENDABLE_TYPES_HINT)


class TaggedReader:
    """Reads the values of one column. It trusts nothing in a tree.

    Args:
        classes: the classes that the column declares.
        guarded: whether the values come from a peer. Sets and mappings are then checked for hash flooding.
        is_committed: whether the values come from a store. A field that does not fit its annotation is then read as it was written.
    """

    def __init__(self, classes: ClassTable, guarded: bool, is_committed: bool) -> None:
        self._classes = classes
        self._guarded = guarded
        self._records: dict[str, FieldChecks] = {}  # by tag, the classes of records that were read before
        self._is_committed = is_committed

    def unpack(self, tagged: Ext) -> Any:
        """Return the value of a tagged form. A malformed one, or a validator of the user, can raise any error."""
        return self._value(_DECODER.decode(tagged.data), NESTING_LIMIT)

    def _value(self, tree: Any, depth: int) -> Any:
        if type(tree) is not list:
            return unpack(tree, depth + 1, self._guarded)
        if depth == 0:
            raise _too_deep()
        tag, content = tree
        if type(tag) is str:
            return self._with_fields(self._records[tag], content, depth) if tag in self._records else self._instance(tag, content, depth)
        if tag in _TEXT_PARSERS and type(content) is str:
            return _TEXT_PARSERS[tag](content)
        parts = self._values(content, depth)
        if tag == _TUPLE:
            return tuple(parts)
        if tag == _FROZENSET:
            return frozenset(self._without_flooding(parts))
        if tag == _FROZENDICT:
            return frozendict(self._items(parts))
        if tag == _MAP:
            return Map.received(self._items(parts).items())
        if tag == _BAG:
            return Bag(self._items(parts))
        if tag == _TIMEDELTA:
            return timedelta(*parts)
        if tag == _AMBIGUOUS_TIME:
            text, zone, fold = parts
            return datetime.fromisoformat(text).replace(tzinfo=zone_named(zone), fold=fold)
        raise WireError(f"a value has the unknown tag {short_repr(tag, 100)}")

    def _values(self, trees: Any, depth: int) -> list[Any]:
        if type(trees) is not list:
            raise WireError("a value is malformed: its parts must be encoded as an array")
        return [tree if type(tree) in SCALARS else self._value(tree, depth - 1) for tree in trees]

    def _items(self, keys_and_values: list[Any]) -> dict[Any, Any]:
        return dict(zip(self._without_flooding(keys_and_values[::2]), keys_and_values[1::2], strict=True))

    def _without_flooding(self, keys: list[Any]) -> list[Any]:
        if self._guarded:
            check_hashes(keys, "members of a set or keys of a mapping")
        return keys

    def _instance(self, tag: str, content: Any, depth: int) -> Any:
        cls: Any = self._classes.class_named(tag)
        if record_class(cls) is None:
            if issubclass(cls, Enum):
                return cls[content[0]] if type(content) is list else cls(unpack(content, guarded=self._guarded))
            if is_frozen_mapping(cls):
                return cls(self._items(self._values(content, depth)))
            if tuple_field_names(cls) is None:
                raise WireError(f"a value of type {cls.__qualname__} cannot be sent or stored", hint=SENDABLE_TYPES_HINT)
        fields = self._classes.fields_of(cls)
        if tag == self._classes.tag_of(cls):  # A peer could make up any number of former names.
            self._records[tag] = fields
        return self._with_fields(fields, content, depth)

    def _with_fields(self, fields: FieldChecks, trees: dict[str, Any], depth: int) -> Any:
        if type(trees) is not dict:
            raise WireError("the fields of a value are not in a map")
        values = {}
        needs_checks = fields.runs_user_code
        # As in the untagged form, a field that this version of the class lacks is left out.
        for name, scalars in fields.fitting_scalars.items():
            if name in trees:
                values[name] = tree = trees[name]
                if type(tree) not in scalars:
                    values[name] = self._value(tree, depth - 1)
                    needs_checks = True
        return fields.restore(values, self._is_committed) if needs_checks else fields.assemble(values)
