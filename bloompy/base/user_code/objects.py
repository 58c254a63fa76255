"""Reads the attributes and items of objects without running the user's code, such as a property or `__getattr__`.

This package tests `type(value)`, because `isinstance` asks the value for its `__class__`, which mocks and lazy proxies compute.
"""

from __future__ import annotations

import builtins
import gc
import sys
import weakref
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from contextvars import ContextVar
from types import CellType, MemberDescriptorType
from typing import Any

from bloompy.base.lazy_imports import LAZY_IMPORT, resolve_lazy_import

MISSING: Any = object()
"""Stands for the value of a name that is not bound."""

SCALARS = frozenset({int, str, bytes, float, bool, complex, type(None)})
"""Types whose values are immutable, and refer to no other objects."""

_DICTS: tuple[type, ...] = (dict,)
if sys.version_info >= (3, 15):
    _DICTS += (builtins.frozendict,)

MUTABLE_CONTAINERS = (dict, list, set, deque)
CONTAINERS = (*_DICTS, list, set, deque, tuple, frozenset)

SENTINEL: Any = getattr(builtins, "sentinel", None)
"""The type of unique markers such as `dataclasses.MISSING` (PEP 661). It is None before Python 3.15."""

_LARGEST_ARRAY = 10_000
"""An array with more objects is taken for data, such as a column of texts."""
_CELL_CONTENTS = vars(CellType)["cell_contents"]

referents = gc.get_referents
"""Returns the objects to which some objects refer directly, as far as the garbage collector knows them."""


def container_type(container: Any) -> Any:
    """Return the class in `CONTAINERS` that a container is an instance of."""
    kind = type(container)
    return kind if kind in CONTAINERS else next(base for base in CONTAINERS if issubclass(kind, base))


def items_of(container: Any) -> tuple[Any, ...]:
    """Return the items of a container. For a dict, return its keys followed by its values."""
    kind = container_type(container)
    return (*kind.keys(container), *kind.values(container)) if kind in _DICTS else tuple(kind.__iter__(container))


def is_plain_data(value: Any, max_depth: int = 4) -> bool:
    """Return whether a value consists only of scalars in built-in containers. All loops run in C, so this suits large tables."""
    level = [value]
    for _ in range(max_depth):
        kinds = set(map(type, level)) - SCALARS
        if not kinds or not kinds.issubset(CONTAINERS):
            return not kinds
        level = referents(*dict(zip(map(id, level), level, strict=True)).values())
    return False


def dictionary_of(value: Any) -> dict[str, Any] | None:
    """Return the `__dict__` of an instance or module, or None if it has none."""
    try:
        attributes = object.__getattribute__(value, "__dict__")
    except Exception:  # A proxy may raise any error.
        return None
    return attributes if issubclass(type(attributes), dict) else None


def members_of(cls: Any) -> Mapping[str, Any]:
    """Return what the body of a class defines. msgspec keeps the defaults of a `Struct` elsewhere, so they are added."""
    members: Mapping[str, Any] = vars(cls)
    if not any(base.__name__ == "StructMeta" for base in type.mro(type(cls))):
        return members
    return {**members, "__struct_defaults__": tuple(getattr(default, "factory", default) for default in cls.__struct_defaults__)}


def value_in(namespace: Any, name: str) -> Any:
    """Return `namespace[name]`, or `MISSING` if the name is not bound.

    This completes a `lazy` import of the name, as its first use would. If that import fails, the result is its placeholder.
    """
    value = namespace.get(name, MISSING)
    if LAZY_IMPORT is None or type(namespace) is not dict:
        return value
    # An import can raise anything, for example in a cycle. Python tries again when code uses the name, and reports the error there.
    if type(value) is LAZY_IMPORT:
        with suppress(Exception):
            value = namespace[name] = resolve_lazy_import(value)
    elif value is MISSING and "__path__" in namespace and f"{namespace.get('__name__')}.{name}" in getattr(sys, "lazy_modules", ()):
        with suppress(Exception):  # After `lazy import package.module`, the package has no placeholder for its module.
            getattr(sys.modules[namespace["__name__"]], name)
        value = namespace.get(name, MISSING)
    return value


def variables_of(module: Any) -> dict[str, Any]:
    """Return the variables that the user's code has bound in a module."""
    namespace = vars(module)
    return {name: value_in(namespace, name) for name in list(namespace) if is_users_variable(name)}


class Slot:
    """Presents a slot of an object, or the content of a closure cell, as a namespace. The name in a lookup is ignored."""

    def __init__(self, owner: Any, descriptor: MemberDescriptorType = _CELL_CONTENTS) -> None:
        self._owner = owner
        self._descriptor = descriptor

    def get(self, name: str, default: Any) -> Any:
        """Return the value, or `default` if the slot or cell is empty."""
        try:
            return self._descriptor.__get__(self._owner)
        except AttributeError, TypeError, ValueError:
            return default

    def __getitem__(self, name: str) -> Any:
        return self.get(name, MISSING)

    def __contains__(self, name: str) -> bool:
        return self[name] is not MISSING


def is_users_variable(name: str) -> bool:
    """Return whether a name in a module or object is not one of those that Python and pytest put there."""
    return name == "__getattr__" or not name.startswith(("__", "@"))


def contents_of(value: Any) -> list[Any]:
    """Return the objects that a library's object holds. The garbage collector does not know all of them."""
    kind = type(value)
    if kind is ContextVar:
        return [value.get(None), *referents(value)]
    if issubclass(kind, weakref.ref):
        return [weakref.ref.__call__(value)]
    if (kind.__module__, kind.__name__) == ("numpy", "ndarray") and value.dtype.hasobject and value.size <= _LARGEST_ARRAY:
        return [value.tolist()]
    return referents(value)
