"""Takes apart the objects that `pickle`'s protocol would not bring back equal: records, named tuples and frozen mappings."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import msgspec

from bloompy.values.records import RecordClass
from bloompy_mr.errors import DataError

_PICKLE_HOOKS = ("__new__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__")
_DECORATOR_MODULES = ("dataclasses", "attr._make")


def is_plain_record(kind: Any) -> bool:
    """Return whether a class of records has `==`, and its author has not said how to pickle it."""
    if kind.__eq__ is object.__eq__:
        return False
    if issubclass(kind, msgspec.Struct):
        return bool(kind.__reduce__ is msgspec.Struct.__reduce__)
    hooks = [getattr(kind, name) for name in _PICKLE_HOOKS if getattr(kind, name, None) is not getattr(object, name, None)]
    return all(getattr(hook, "__module__", "") in _DECORATOR_MODULES for hook in hooks)


def attributes_of(value: Any, record: RecordClass) -> dict[str, Any]:
    """Return the attributes of a plain record by name. Names stay right if a later program has the fields in another order."""
    if record.is_struct or hasattr(value, "__setstate__"):  # The decorator has added slots, and has decided that only the fields count.
        return {name: getattr(value, name) for name in record.names}
    attributes = merged_state(object.__getstate__(value))
    attributes.pop("_attrs_cached_hash", None)  # Texts have other hashes in another process.
    return attributes


def merged_state(state: Any) -> dict[str, Any]:
    """Return the default state of `pickle` as one dict. That state is None, a dict, or a pair of these if the class has slots."""
    attributes, slots = state if type(state) is tuple else (state, None)
    return {**(attributes or {}), **(slots or {})}


def record_with(attributes: dict[str, Any], record: RecordClass) -> Any:
    """Return a record with these attributes. Raise DataError if its class has changed so that they do not fit."""
    try:
        value = record.assemble(attributes)
        if record.is_struct:  # Its constructor has run `__post_init__`, which may have converted a field for a second time.
            for name, attribute in attributes.items():
                msgspec.structs.force_setattr(value, name, attribute)
        for name in attributes.keys() - record.names:
            object.__setattr__(value, name, attributes[name])
    except (TypeError, AttributeError) as error:
        message = f"a stored {record.cls.__qualname__} has the fields {', '.join(attributes)}, which do not fit its class: {error}"
        raise DataError(message, hint="read the file with the class that wrote it, or write it again") from None
    return value


def is_named_tuple(kind: Any) -> bool:
    """Return whether `pickle` would pass the items of such a tuple to its `__new__`, which may convert them for a second time."""
    has_generated_arguments = getattr(getattr(kind, "__getnewargs__", None), "__module__", "") == "collections"
    return has_generated_arguments and _has_default_reduce(kind)


def _has_default_reduce(kind: Any) -> bool:
    return kind.__reduce__ is object.__reduce__ and kind.__reduce_ex__ is object.__reduce_ex__


def needs_constructor(value: Any) -> bool:
    """Return whether `type(value)(dict(value))` copies a frozen mapping whose author has not said how to pickle it.

    `pickle` sets the items of a dict one by one, which a frozen one forbids. It also copies a cached hash, which is wrong in another
    process.
    """
    kind: Any = type(value)
    if not _has_default_reduce(kind):
        return False
    with suppress(Exception):  # The constructor may take other arguments, and an item may have no hash.
        copy = kind(dict(value))
        # Asking for the hashes makes both cache them. Equal states then show that the items are all that the value has.
        return hash(copy) == hash(value) and copy == value and copy.__getstate__() == value.__getstate__()
    return False
