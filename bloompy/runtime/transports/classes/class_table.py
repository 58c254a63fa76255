"""`ClassTable` has the classes that one column declares, by their stored names. `FieldChecks` checks the fields of their instances."""

from __future__ import annotations

import typing
from collections.abc import Mapping
from functools import cached_property
from typing import Any

import msgspec

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import WireError
from bloompy.schema.annotations import class_of, field_annotations, field_types, members
from bloompy.schema.sendable_types import SCALARS, SENDABLE_TYPES_HINT, class_problem, declared_classes, stored_name
from bloompy.schema.type_checks import Check, check_of
from bloompy.values.frozen_mappings import frozendict
from bloompy.values.records import record_class

_OWN_CLASS = "="
"""Stands before the name of the class that is the type of the column itself. A reader whose class has another name then still finds it."""


class ClassTable:
    """The classes that a type declares. It notices subclasses that are defined later.

    Attributes:
        runs_user_code: whether that is true of any result of `fields_of` so far.
    """

    def __init__(self, annotation: Any) -> None:
        self._annotation = annotation
        options = [class_of(option) for option in members(annotation) if option is not type(None)]
        self._own_class = options[0] if len(options) == 1 else None
        self._by_name: dict[str, list[type]] = {}
        self._classes: list[type] = []
        self._subclasses: list[list[type]] | None = None  # those of each class in `_classes`, when we last looked
        self._has_mutable_records = False
        self._fields: dict[type, FieldChecks] = {}
        self.runs_user_code = False

    def current(self) -> list[type]:
        """Return the classes that the type declares now."""
        if list(map(type.__subclasses__, self._classes)) != self._subclasses:
            classes = declared_classes(self._annotation)
            by_name: dict[str, list[type]] = {}
            for cls in classes:
                by_name.setdefault(stored_name(cls), []).append(cls)
            if not all(record is None or record.is_frozen for record in map(record_class, classes)):
                self._has_mutable_records = True
            self._by_name = by_name
            self._classes = classes
            self._subclasses = list(map(type.__subclasses__, classes))
        return self._classes

    def has_mutable_records(self) -> bool:
        """Return whether the type declares a class of records that is not frozen, or has ever done so."""
        self.current()
        return self._has_mutable_records

    def declares(self, cls: type) -> bool:
        """Return whether the type declares a class."""
        return cls in self._classes or cls in self.current()

    def tag_of(self, cls: type) -> str:
        """Return the text by which `class_named` finds a class."""
        return _OWN_CLASS + stored_name(cls) if cls is self._own_class else stored_name(cls)

    def class_named(self, tag: str) -> type:
        """Return the class with a tag or a stored name. Raise WireError unless there is exactly one."""
        name = tag.removeprefix(_OWN_CLASS)
        if name not in self._by_name:
            self.current()
            if name not in self._by_name and name != tag and self._own_class in self._classes:
                return typing.cast(type, self._own_class)
        classes = self._by_name.get(name, ())
        if len(classes) == 1:
            return classes[0]
        if classes:
            places = " and ".join(f"{cls.__module__}.{cls.__qualname__}" for cls in classes)
            raise WireError(f"{places} have the same name, so a reader cannot tell them apart", hint="rename one of these classes")
        if name == "frozendict":  # Earlier releases wrote the built-in class of Python 3.15 by its name.
            return frozendict
        hint = "define or import that class, under this name, before the node starts; the column's type must name it or a base class"
        raise WireError(f"the column's type declares no class {short_repr(name, 100)}", hint=hint)

    def check_declared(self, cls: type) -> None:
        """Raise WireError unless a reader would find this very class by its stored name."""
        name = stored_name(cls)
        if self.declares(cls):
            self.class_named(name)
        elif name in self._by_name:
            raise WireError(f"the column's type declares another class of the name {name}", hint="make the value with that class")
        else:
            hint = f"name {name} or a base class in the type of the column, or of the field that holds it"
            raise WireError(f"a value of type {name} cannot be sent or stored here", hint=hint)

    def fields_of(self, cls: type) -> FieldChecks:
        """Return the checks for a class of records or named tuples. Raise WireError if its instances cannot be sent."""
        if cls not in self._fields:
            if problem := class_problem(cls):
                raise WireError(problem, hint=SENDABLE_TYPES_HINT)
            fields = FieldChecks(cls)
            if fields.runs_user_code:  # Another thread that finds the class in `_fields` must also see the flag.
                self.runs_user_code = True
            self._fields[cls] = fields
        return self._fields[cls]


class FieldChecks:
    """Checks the fields of one class of records or named tuples, as columns are checked. A field may always have its default.

    Attributes:
        record: describes the class, or is None for a named tuple.
        fitting_scalars: for each field, the scalar types whose values need no check.
        runs_user_code: whether the user's code takes part in making or comparing an instance.
    """

    def __init__(self, cls: Any) -> None:
        self._cls = cls
        self.record = record = record_class(cls)
        self._types = field_types(cls)
        self._checks: dict[str, Check] = {name: check_of(field_type, in_all_mappings=True) for name, field_type in self._types.items()}
        self._constrained = {name: written for name, written in field_annotations(cls).items() if _has_constraints(written)}
        self.fitting_scalars = {name: self._fitting_scalars(name) for name in self._types}
        self._has_own_methods = record is not None and (record.post_init is not None or any(map(record.has_own, ("__init__", "__eq__"))))
        self.runs_user_code = self._has_own_methods or (record is not None and record.has_validators)

    def _fitting_scalars(self, name: str) -> frozenset[type]:
        if name in self._constrained:
            return frozenset()
        return SCALARS if self._types[name] is Any else SCALARS.intersection(members(self._types[name]))

    def check(self, values: Mapping[str, Any]) -> None:
        """Raise WireError if the value of a field does not fit its annotation."""
        for name, value in values.items():
            if type(value) in self.fitting_scalars[name]:
                continue
            try:
                self._checks[name](value)
                if name in self._constrained:
                    msgspec.convert(value, self._constrained[name])
            except TypeError, ValueError, msgspec.ValidationError:
                if not self._is_default(name, values):
                    raise self._misfit(name, value) from None

    def _is_default(self, name: str, values: Mapping[str, Any]) -> bool:
        try:
            default = getattr(self.assemble({other: value for other, value in values.items() if other != name}), name)
        except TypeError:  # The field has no default.
            return False
        return type(default) is type(values[name]) and bool(default == values[name])

    def _misfit(self, name: str, value: Any) -> WireError:
        field_type = self._constrained.get(name, self._types[name])
        text = field_type.__qualname__ if isinstance(field_type, type) else str(field_type)
        wider = f"{text} | {'None' if value is None else type(value).__name__}"
        message = f"the field {stored_name(self._cls)}.{name} is {short_repr(value)}, which is not of type {text}"
        return WireError(message, hint=f"give it a value of that type, or declare `{name}: {wider}`")

    def assemble(self, values: Mapping[str, Any]) -> Any:
        """Make an instance without its constructor. Raise TypeError if a field without a default has no value."""
        if self.record is not None:
            return self.record.assemble(values)
        complete = {**getattr(self._cls, "_field_defaults", {}), **values}
        for name in self._types.keys() - complete.keys():
            raise TypeError(f"{self._cls.__qualname__} has no value for its field {name!r}; give a new field a default")
        return tuple.__new__(self._cls, [complete[name] for name in self._types])

    def restore(self, values: Mapping[str, Any], is_committed: bool) -> Any:
        """Make an instance from decoded values. Check them and run the validators, but let nothing reject values that are committed."""
        if not is_committed:
            self.check(values)
        if self.record is not None:
            try:
                return self.record.restore(values)
            except Exception:  # A validator may raise anything.
                if not is_committed:
                    raise
        return self.assemble(values)

    def check_restorable(self, record: Any, values: Mapping[str, Any]) -> None:
        """Raise an error if the values of a record's fields are not enough to make it again."""
        if self.record is None or not self.runs_user_code:
            return
        name = stored_name(self._cls)
        hint = f"keep all data of {name} in its fields, and let its validators and its post-init method accept their own results"
        try:
            copy = self.record.restore(values)
        except Exception as error:  # A validator may raise anything.
            raise WireError(f"{name} rejects the fields of {short_repr(record)}: {type(error).__name__}: {error}", hint=hint) from None
        for attribute, value in getattr(record, "__dict__", {}).items() if self._has_own_methods else ():
            if attribute in values or attribute.startswith("_attrs") or isinstance(getattr(self._cls, attribute, None), cached_property):
                continue
            if not hasattr(copy, attribute) or (type(value) in SCALARS and getattr(copy, attribute) != value):
                raise WireError(f"{short_repr(record)} would lose its attribute {attribute!r}, which is not a field", hint=hint)
        if (self.record.is_struct or self.record.has_own("__eq__")) and self._has_own_methods and copy != record:
            raise WireError(f"{short_repr(record)} would not come back equal", hint=hint)


def _has_constraints(annotation: Any) -> bool:
    """Return whether an annotation has a `msgspec.Meta`, such as a least value."""
    return isinstance(annotation, msgspec.Meta) or any(map(_has_constraints, typing.get_args(annotation)))
