"""How the values of each column type look in JSON.

A *form* reads such values, writes them, and has their JSON Schema. msgspec validates and describes the scalars. We take containers and
classes apart ourselves, because msgspec has no `Row`, writes NaN as null, and would turn an instance of a subclass into one of its base.

An error says where a value is wrong and what was expected, but never quotes the value, which may be private.
"""

from __future__ import annotations

import datetime
import math
import typing
from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal
from enum import Enum, Flag
from types import NoneType
from typing import Any, Literal
from uuid import UUID

import msgspec
from attrs import frozen

from bloompy.base.json_values import to_json_value
from bloompy.errors import WireError
from bloompy.runtime.transports.decode_limits import check_hashes
from bloompy.runtime.transports.untyped_json import as_json, from_json
from bloompy.schema.annotations import class_of, field_types, members, tuple_field_names
from bloompy.schema.sendable_types import declared_classes, stored_name
from bloompy.schema.type_checks import check_of
from bloompy.values.frozen_mappings import is_frozen_mapping
from bloompy.values.records import record_class

type JsonSchema = dict[str, Any]

CLASS_FIELD = "$class"
"""If a type allows instances of several classes, this field of an object names the class."""

_KINDS: dict[type, str] = {
    NoneType: "null",
    bool: "boolean",
    int: "number",
    float: "number",
    str: "string",
    list: "array",
    dict: "object",
}
_SCALARS: dict[Any, tuple[str, str]] = {
    NoneType: ("null", "null"),
    bool: ("boolean", "true or false"),
    int: ("number", "an integer"),
    float: ("number", "a number"),
    str: ("string", "a string"),
    bytes: ("string", "a string in base64"),
    datetime.date: ("string", 'a date such as "2026-03-04"'),
    datetime.time: ("string", 'a time such as "17:30:00"'),
    datetime.datetime: ("string", 'a date and time such as "2026-03-04T17:30:00Z"'),
    datetime.timedelta: ("string", 'a duration such as "PT90S"'),
    Decimal: ("string", 'a number in a string, such as "1.50"'),
    UUID: ("string", "a UUID in a string"),
}
"""The kind of each scalar type in JSON, and its description in an error."""


class Mismatch(Exception):
    """Some JSON doesn't fit its form."""


class NoJsonForm(Exception):
    """The values of a type could not be read back from JSON."""


def kind_of(json: Any) -> str:
    """Return what a decoded value is in JSON: "null", "boolean", "number", "string", "array" or "object"."""
    return _KINDS[type(json)]


@frozen
class JsonForm:
    """The form of one type.

    Attributes:
        kinds: the results of `kind_of` that its values can have.
        expected: describes them in an error.
        convert: gets JSON of such a kind and its place. It returns the value, or raises Mismatch or one of the errors that `read` catches.
        write: returns a value as JSON.
    """

    kinds: frozenset[str]
    expected: str
    schema: JsonSchema
    convert: Callable[[Any, str], Any]
    write: Callable[[Any], Any]

    def read(self, json: Any, place: str) -> Any:
        """Return the value for some JSON, or raise Mismatch. `place` names it in the error, as in "order.items[2]"."""
        if kind_of(json) in self.kinds:
            try:
                return self.convert(json, place)
            except WireError as error:
                raise Mismatch(f"{place}: {error.message}") from None
            except ValueError, TypeError, OverflowError, msgspec.MsgspecError:
                pass  # These errors may quote the value.
        raise Mismatch(f"{place} must be {self.expected}")


@frozen
class Fields:
    """An object with fixed names: the arguments of a call, a row, or an instance of a class."""

    forms: dict[str, JsonForm]
    required: tuple[str, ...]

    @property
    def schema(self) -> JsonSchema:
        """The schema of the object."""
        properties = {name: form.schema for name, form in self.forms.items()}
        return {"type": "object", "properties": properties, "required": [*self.required], "additionalProperties": False}

    def read(self, json: dict[str, Any], place: str) -> dict[str, Any]:
        """Return the values of the fields that an object has, or raise Mismatch."""
        if unknown := [name for name in json if name not in self.forms]:
            raise Mismatch(f"{place} has no {unknown[0]!r:.80}; it takes {', '.join(self.forms) or 'nothing'}")
        if missing := [name for name in self.required if name not in json]:
            raise Mismatch(f"{place} needs {', '.join(missing)}")
        return {name: self.forms[name].read(item, f"{place}.{name}") for name, item in json.items()}

    def write(self, values: Iterable[tuple[str, Any]]) -> dict[str, Any]:
        """Return the object for pairs of a name and a value."""
        # A field may have None as its default, even if its type doesn't allow that.
        return {name: None if value is None else self.forms[name].write(value) for name, value in values}


class JsonForms:
    """Builds the forms for one service. Each class is described only once, so a class may refer to itself."""

    def __init__(self) -> None:
        self._classes: dict[Any, tuple[str, Fields]] = {}

    def components(self) -> dict[str, JsonSchema]:
        """Return the schemas of all classes, under the names by which other schemas refer to them."""
        schemas = {}
        for annotation, (name, fields) in self._classes.items():
            schemas[name] = schema = fields.schema
            schema["properties"][CLASS_FIELD] = {"const": stored_name(class_of(annotation))}
        return schemas

    def of(self, annotation: Any) -> JsonForm:
        """Return the form of a type, or raise NoJsonForm."""
        alternatives = [_without_notes(member) for outer in members(annotation) for member in members(_without_notes(outer))]
        classes = [member for member in alternatives if _is_users_class(class_of(member))]
        choices = [(member, self._of_built_in(member)) for member in alternatives if member not in classes]
        if classes:
            choices.append((object, self._of_classes(classes)))
        if not any("string" in form.kinds for _, form in choices):
            choices = [(member, _ANY_FLOAT if member is float else form) for member, form in choices]
        return choices[0][1] if len(choices) == 1 else _union(annotation, choices)

    def _of_built_in(self, annotation: Any) -> JsonForm:
        cls = class_of(annotation)
        arguments = typing.get_args(annotation)
        if annotation is Any or annotation is object:
            return _UNTYPED
        if annotation in _SCALARS:
            return _scalar(annotation)
        if cls is Literal:
            return _one_of(annotation, arguments)
        if issubclass(cls, Flag):
            return JsonForm(frozenset({"number"}), "an integer of flags", {"type": "integer"}, lambda json, _: cls(json), to_json_value)
        if issubclass(cls, Enum):
            return _one_of(annotation, cls)
        if cls is frozenset:
            return _set(self.of(arguments[0] if arguments else Any))
        if cls is tuple and arguments and arguments[-1] is not ...:
            return _fixed_array([*map(self.of, arguments)])
        if cls is tuple:
            return _array(self.of(arguments[0] if arguments else Any))
        if is_frozen_mapping(cls):
            key_type, value_type = arguments if len(arguments) == 2 else (Any, Any)
            return _object(cls, self.of(value_type)) if key_type is str else _pairs(cls, self.of(key_type), self.of(value_type))
        raise NoJsonForm(f"{annotation} doesn't say which values it has")

    def _of_classes(self, annotations: list[Any]) -> JsonForm:
        """Return the form for the instances of some classes, and of their subclasses."""
        by_class = {
            cls: annotation if cls is class_of(annotation) else cls
            for annotation in annotations
            for cls in declared_classes(class_of(annotation))
            if issubclass(cls, class_of(annotation)) and _field_names(cls) is not None
        }
        if not by_class:
            raise NoJsonForm(f"{stored_name(class_of(annotations[0]))} has no fields")
        described = {cls: self._described(annotation) for cls, annotation in by_class.items()}
        by_name = {stored_name(cls): cls for cls in by_class}
        # If the type names only one class, its objects need no name, so a new subclass breaks no caller.
        implied = class_of(annotations[0]) if len(annotations) == 1 and class_of(annotations[0]) in by_class else None

        def convert(json: dict[str, Any], place: str) -> Any:
            cls = by_name.get(json[CLASS_FIELD]) if CLASS_FIELD in json else implied
            if cls is None:
                raise Mismatch(f'{place} needs the field "{CLASS_FIELD}" with one of {", ".join(by_name)}')
            _, fields = described[cls]
            values = fields.read({name: item for name, item in json.items() if name != CLASS_FIELD}, place)
            try:
                return _instance(cls, values)
            except Exception as error:  # A validator of the user may raise anything.
                raise Mismatch(f"{place} is not a valid {stored_name(cls)}: its checks raise {type(error).__name__}") from None

        def write(value: Any) -> dict[str, Any]:
            cls = type(value)
            _, fields = described[cls]
            names = fields.forms
            values = value if isinstance(value, tuple) else [getattr(value, name) for name in names]
            return ({} if cls is implied else {CLASS_FIELD: stored_name(cls)}) | fields.write(zip(names, values, strict=True))

        schemas = [
            {"$ref": f"#/components/schemas/{name}"} | ({} if cls is implied else {"required": [CLASS_FIELD]})
            for cls, (name, _) in described.items()
        ]
        return JsonForm(frozenset({"object"}), "an object", schemas[0] if len(schemas) == 1 else {"anyOf": schemas}, convert, write)

    def _described(self, annotation: Any) -> tuple[str, Fields]:
        """Return the name of a class among the `components`, and its fields. These are still incomplete while we describe one of them."""
        if annotation not in self._classes:
            cls = class_of(annotation)
            # OpenAPI allows only ASCII in these names. Classes of different modules, or `Box[int]` and `Box[str]`, get numbers.
            name = stored_name(cls).encode("ascii", "backslashreplace").decode().replace("\\", "_")
            if any(name == taken for taken, _ in self._classes.values()):
                name += f"-{len(self._classes)}"
            fields = Fields({}, _required_fields(cls))
            self._classes[annotation] = name, fields
            fields.forms.update({field: self.of(field_type) for field, field_type in field_types(annotation).items()})
        return self._classes[annotation]


# -- classes


def _without_notes(annotation: Any) -> Any:
    return typing.get_args(annotation)[0] if typing.get_origin(annotation) is typing.Annotated else annotation


def _is_users_class(cls: Any) -> bool:
    """Return whether this is a record, a named tuple, a `Row` class, or a base class of such classes."""
    return isinstance(cls, type) and cls is not Any and cls in declared_classes(cls) and not issubclass(cls, Enum | Mapping)


def _field_names(cls: type) -> tuple[str, ...] | None:
    record = record_class(cls)
    return tuple_field_names(cls) if record is None else record.names


def _tuple_defaults(cls: Any) -> Mapping[str, Any]:
    defaults: Mapping[str, Any] = cls._field_defaults if hasattr(cls, "_field_defaults") else cls.schema.field_defaults
    return defaults


def _required_fields(cls: type) -> tuple[str, ...]:
    if (record := record_class(cls)) is not None:
        return tuple(field.name for field in record.fields if field.default is None)
    return tuple(name for name in tuple_field_names(cls) or () if name not in _tuple_defaults(cls))


def _instance(cls: type, values: dict[str, Any]) -> Any:
    """Make an instance as the receiver of a message does, so validators run but converters don't."""
    if (record := record_class(cls)) is not None:
        return record.restore(values)
    values = {**_tuple_defaults(cls), **values}
    return tuple.__new__(cls, [values[name] for name in tuple_field_names(cls) or ()])


# -- scalars


def _scalar(cls: Any) -> JsonForm:
    kind, expected = _SCALARS[cls]

    def write(value: Any) -> Any:
        if isinstance(value, float) and not math.isfinite(value):
            raise NoJsonForm("NaN and infinity are strings in JSON, so they can't share a type with other strings")
        return to_json_value(value)

    return JsonForm(frozenset({kind}), expected, msgspec.json.schema(cls), lambda json, _: msgspec.convert(json, cls), write)


_NOT_FINITE = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}
_FloatInJson: Any = float | Literal["NaN", "Infinity", "-Infinity"]
_ANY_FLOAT = JsonForm(
    frozenset({"number", "string"}),
    'a number, "NaN", "Infinity" or "-Infinity"',
    msgspec.json.schema(_FloatInJson),
    lambda json, _: float(msgspec.convert(json, _FloatInJson)),
    lambda value: value if math.isfinite(value) else _NOT_FINITE[repr(value)],
)
_UNTYPED = JsonForm(
    frozenset(_KINDS.values()),
    'a scalar, an array, or an object with just the field "base64", "set" or "float"',
    {},
    lambda json, _: from_json(json),
    as_json,
)


def _one_of(annotation: Any, allowed: Iterable[Any]) -> JsonForm:
    """Return the form of an enum or a `Literal`. The member of an enum is written as its value."""
    try:
        written = [(to_json_value(value), value) for value in allowed]
    except TypeError:
        raise NoJsonForm(f"{annotation} has a value that JSON lacks") from None
    by_text = {msgspec.json.encode(json): value for json, value in written}
    if len(by_text) < len(written):
        raise NoJsonForm(f"two values of {annotation} look alike in JSON")
    expected = f"one of {b', '.join(by_text).decode()}"

    def convert(json: Any, place: str) -> Any:
        # JavaScript writes 2.0 as 2, so we compare values. But Python would also take `true` for 1.
        for candidate, value in written:
            if candidate == json and kind_of(candidate) == kind_of(json):
                return value
        raise Mismatch(f"{place} must be {expected}")

    kinds = frozenset(kind_of(json) for json, _ in written)
    return JsonForm(kinds, expected, {"enum": [json for json, _ in written]}, convert, to_json_value)


# -- containers


def _array(item: JsonForm) -> JsonForm:
    return JsonForm(
        frozenset({"array"}),
        "an array",
        {"type": "array", "items": item.schema},
        lambda json, place: tuple(item.read(part, f"{place}[{index}]") for index, part in enumerate(json)),
        lambda value: [*map(item.write, value)],
    )


def _fixed_array(items: list[JsonForm]) -> JsonForm:
    count = len(items)
    return JsonForm(
        frozenset({"array"}),
        f"an array of length {count}",
        {"type": "array", "prefixItems": [item.schema for item in items], "minItems": count, "maxItems": count},
        lambda json, place: tuple(item.read(part, f"{place}[{index}]") for index, (item, part) in enumerate(zip(items, json, strict=True))),
        lambda value: [item.write(part) for item, part in zip(items, value, strict=True)],
    )


def _set(item: JsonForm) -> JsonForm:
    array = _array(item)

    def convert(json: list[Any], place: str) -> frozenset[Any]:
        items = array.convert(json, place)
        check_hashes(items, "members of a set")
        return frozenset(items)

    return JsonForm(array.kinds, array.expected, array.schema, convert, lambda value: sorted(array.write(value), key=msgspec.json.encode))


def _object(cls: Any, item: JsonForm) -> JsonForm:
    """Return the form of a mapping whose keys are strings."""
    return JsonForm(
        frozenset({"object"}),
        "an object",
        {"type": "object", "additionalProperties": item.schema},
        lambda json, place: cls({key: item.read(part, f"a value of {place}") for key, part in json.items()}),
        lambda value: {key: item.write(part) for key, part in value.items()},
    )


def _pairs(cls: Any, key: JsonForm, item: JsonForm) -> JsonForm:
    """Return the form of any other mapping."""
    array = _array(_fixed_array([key, item]))

    def convert(json: list[Any], place: str) -> Any:
        pairs = array.convert(json, place)
        check_hashes([first for first, _ in pairs], "keys of a mapping")
        return cls(dict(pairs))

    def write(value: Any) -> list[Any]:
        return sorted(array.write(value.items()), key=msgspec.json.encode)

    return JsonForm(array.kinds, "an array of [key, value] pairs", array.schema, convert, write)


def _union(annotation: Any, choices: list[tuple[Any, JsonForm]]) -> JsonForm:
    """Return the form of a union. The kind of some JSON must decide which member it belongs to, except that an int may meet a float."""
    by_type = dict(choices)
    if any(form is _UNTYPED for _, form in choices):
        return _UNTYPED
    by_kind: dict[str, JsonForm] = {}
    for member, form in choices:
        if member is int and float in by_type:
            continue
        if shared := form.kinds & by_kind.keys():
            raise NoJsonForm(f"two members of {annotation} could both be a JSON {min(shared)}")
        by_kind |= dict.fromkeys(form.kinds, form)
    checks = [(check_of(member), form) for member, form in choices]

    def convert(json: Any, place: str) -> Any:
        form = by_type[int] if type(json) is int and int in by_type else by_kind[kind_of(json)]
        return form.read(json, place)

    def write(value: Any) -> Any:
        if type(value) in by_type:
            return by_type[type(value)].write(value)
        if _field_names(type(value)) is not None and object in by_type:
            return by_type[object].write(value)
        return next(form for check, form in checks if _passes(check, value)).write(value)

    expected = " or ".join(form.expected for _, form in choices)
    return JsonForm(frozenset(by_kind), expected, {"anyOf": [form.schema for _, form in choices]}, convert, write)


def _passes(check: Callable[[Any], Any], value: Any) -> bool:
    try:
        check(value)
    except TypeError:
        return False
    return True
