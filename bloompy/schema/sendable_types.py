"""Says which column types messages and stores can hold, and which classes the values of a column may have.

A column *declares* the classes in its type, those in the types of their fields, and all their subclasses that this process has defined.
Bytes from a peer or from a disk can only choose among these classes. So no name ever makes bloompy import anything.
"""

from __future__ import annotations

import sys
import typing
from collections.abc import Iterator, MutableMapping, MutableSequence, MutableSet
from contextlib import suppress
from enum import Enum
from typing import Any
from weakref import WeakValueDictionary

from bloompy.lattices import Bag, Map, is_lattice
from bloompy.schema.annotations import class_of, field_types, has_init_variables, members, tuple_field_names, type_of_values
from bloompy.schema.columns import Column
from bloompy.values.frozen_mappings import frozendict, is_frozen_mapping
from bloompy.values.records import record_class

SCALARS = frozenset({type(None), bool, int, float, str, bytes})

SENDABLE_TYPES_HINT = "use builtins, tuples, frozensets, frozendicts, enums, frozen attrs or data classes, datetime, Decimal or UUID"

UNDEFINED_TYPE_HINT = "define or import that name at the top level of its module, and not under `if TYPE_CHECKING:`"

_STANDARD_CLASSES = frozenset({"datetime.date", "datetime.datetime", "datetime.time", "datetime.timedelta", "decimal.Decimal", "uuid.UUID"})
"""These classes are listed by name, so that this module need not import them."""

_ABSTRACT_MODULES = ("collections.abc", "numbers", "typing", "abc")
"""A class of these modules, such as `Sequence`, says too little to declare its subclasses."""

_NAMED_IN_COLUMNS: WeakValueDictionary[tuple[str, str], type] = WeakValueDictionary()


def is_closed(annotation: Any) -> bool:
    """Return whether the values of a type are those that a column without a type can hold, too. Lattices count as closed."""
    if annotation is Any or annotation is object or is_lattice(annotation):
        return True
    origin = typing.get_origin(annotation)
    if origin is typing.Literal:
        return all(type(value) in SCALARS for value in typing.get_args(annotation))
    if origin in (tuple, frozenset) or len(members(annotation)) > 1:
        return all(argument is Ellipsis or is_closed(argument) for argument in typing.get_args(annotation))
    return annotation is None or annotation in (tuple, frozenset) or annotation in SCALARS


def has_classes(column: Column) -> bool:
    """Return whether only a reader that knows the type of a column can decode its values."""
    return column.type not in (Any, int, str, float, bool, bytes, tuple) and not is_closed(type_of_values(column.type))


def note_column_type(column_type: Any) -> None:
    """Remember the classes that the type of a column names, for `classes_in_columns`."""
    for cls in _named_classes(type_of_values(column_type)):
        _NAMED_IN_COLUMNS.pop(_place(cls), None)  # It moves to the end.
        _NAMED_IN_COLUMNS[_place(cls)] = cls


def classes_in_columns() -> dict[tuple[str, str], type]:
    """Return the classes that any column in this process declares, by module and qualified name. Of namesakes, the latest counts."""
    return {_place(cls): cls for named in list(_NAMED_IN_COLUMNS.values()) for cls in declared_classes(named)}


def stored_name(cls: type) -> str:
    """Return the name under which messages and stores have a class. It stays the same if the class moves to another module."""
    return cls.__qualname__.rpartition("<locals>.")[2]


def field_name(cls: type, field: str) -> str:
    """Return the name under which a store records the annotation of a field."""
    return f"{stored_name(cls)}.{field}"


def declared_classes(annotation: Any, *, with_subclasses: bool = True) -> list[type]:
    """Return the classes that a type declares, apart from those of Python and bloompy."""
    classes: dict[type, None] = {}
    waiting = list(_named_classes(annotation))
    for cls in waiting:
        if cls in classes or _is_built_in(cls):
            continue
        classes[cls] = None
        # An annotation may raise anything. `type_problem` reports that, or the codec does when it meets a value of this class.
        with suppress(Exception):
            waiting += [named for field_type in field_types(cls).values() for named in _named_classes(field_type)]
        if with_subclasses:
            waiting += _current_subclasses(cls)
    # A class that a type names hides its namesakes among the subclasses: these are leftovers or later definitions.
    named = {_place(cls): cls for cls in declared_classes(annotation, with_subclasses=False)} if with_subclasses else {}
    return [cls for cls in classes if named.get(_place(cls), cls) is cls]


def _place(cls: type) -> tuple[str, str]:
    return cls.__module__, cls.__qualname__


def _current_subclasses(cls: type) -> list[type]:
    """Return the direct subclasses of a class. If one statement has made several, only the last one counts.

    A notebook's cell that runs again leaves its earlier class behind, and so does a decorator that adds slots.
    """
    subclasses: list[type] = type.__subclasses__(cls)
    return list({_place(subclass): subclass for subclass in subclasses}.values())


def _named_classes(annotation: Any) -> Iterator[type]:
    """Yield the classes in the text of a type."""
    for member in members(annotation):
        if class_of(member) is typing.Literal:
            yield from map(type, typing.get_args(member))
        elif class_of(member) is typing.Annotated:
            yield from _named_classes(typing.get_args(member)[0])
        elif isinstance(class_of(member), type):
            yield class_of(member)
            for argument in typing.get_args(member):
                yield from _named_classes(argument)


def _is_built_in(cls: type) -> bool:
    """Return whether the codecs know a class without a declaration."""
    if cls in SCALARS or cls in (object, tuple, frozenset, frozendict, Map, Bag) or is_lattice(cls):
        return True
    # A class that `ABCMeta` makes for a caller also claims the module "abc".
    if cls.__module__ in _ABSTRACT_MODULES and hasattr(sys.modules[cls.__module__], cls.__name__):
        return True
    return ".".join(_place(cls)) in _STANDARD_CLASSES


def type_problem(annotation: Any) -> str:
    """Return why the values of a type cannot be sent or stored, or "" if they can.

    Raises:
        NameError: the annotation of a field names something that is not defined, or not yet.
    """
    return next(filter(None, map(class_problem, declared_classes(annotation, with_subclasses=False))), "")


def class_problem(cls: type) -> str:
    """Return `type_problem` for one class, without the classes of its fields."""
    field_types(cls)
    if record_class(cls) is not None:
        if cls.__hash__ is None:
            return f"{cls.__qualname__} cannot be hashed: make it frozen"
        return f"{cls.__qualname__} has an InitVar, which its instances do not keep" if has_init_variables(cls) else ""
    if issubclass(cls, Enum) or is_frozen_mapping(cls) or tuple_field_names(cls) is not None:
        return ""
    if issubclass(cls, MutableSequence | MutableSet | MutableMapping):
        return "a part of it can be changed in place, so it cannot be hashed"
    # A class without a constructor can be the common base of records, which may be defined later.
    has_no_constructor = not any({"__init__", "__new__"} & vars(base).keys() for base in cls.__mro__[:-1])
    return "" if has_no_constructor or any(map(record_class, declared_classes(cls))) else f"{cls.__qualname__} is not known"
