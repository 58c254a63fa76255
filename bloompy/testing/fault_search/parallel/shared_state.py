"""Notices whether a run changes an object that outlives it, such as a counter, a list in a closure, a fixture or a mock.

Such a change would be lost if the run happened in a forked process. `SharedState` collects the objects that a test can reach, and remembers
what each of them refers to. Nearly every change in Python replaces, adds or removes a reference, so comparing the references finds it.

The walk of `bloompy.base.user_code` finds these objects. It also begins at the mocks and the user's functions that replace a part of a
library. It does not follow the globals of libraries: those are mostly caches.
"""

from __future__ import annotations

import logging
import random
import sys
import weakref
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cache, partial
from itertools import chain
from operator import is_
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, ForwardRef

from bloompy.base.user_code.objects import referents
from bloompy.base.user_code.ownership import HEAP_TYPE, Owner, home_of, is_users, owner_of_module
from bloompy.base.user_code.walk import Walk
from bloompy.language.ir.program import Program
from bloompy.program.class_cache import ClassCache
from bloompy.schema import Schema

_MAX_REFERENCES = 50_000
"""With more references than this, the comparison after each run would take about as long as a short run."""

_CONSTANT_TYPES = frozenset({
    "NoneType", "bool", "int", "float", "complex", "str", "bytes", "range", "ellipsis", "NotImplementedType", "code", "Pattern", "Decimal",
    "date", "time", "datetime", "timedelta", "timezone", "Struct", "lock", "RLock", "_abc_data", "_tuplegetter",
    "member_descriptor", "getset_descriptor", "method_descriptor", "wrapper_descriptor", "classmethod_descriptor",
    "sentinel", "NoDefaultType", "_PlaceholderType",
})  # fmt: skip
"""The names of types written in C whose instances hold nothing that a run can change."""

_FROZEN_TYPES = frozenset({
    "tuple", "frozenset", "frozendict", "Template", "Interpolation",
    "GenericAlias", "Union", "TypeAliasType", "TypeVar", "TypeVarTuple", "ParamSpec", "ParamSpecArgs", "ParamSpecKwargs",
})  # fmt: skip
"""The names of types written in C whose instances may refer to changing objects, but change at most by caching a lazy value."""

_TRANSPARENT_TYPES = frozenset({
    "object", "list", "dict", "set", "deque", "defaultdict", "OrderedDict", "mappingproxy", "SimpleNamespace", "cell",
    "dict_keys", "dict_values", "dict_items", "slice", "method", "builtin_function_or_method", "builtin_method", "method-wrapper",
    "partial", "property", "staticmethod", "classmethod", "itemgetter", "attrgetter", "methodcaller", "_lru_cache_wrapper",
})  # fmt: skip
"""The names of types written in C whose whole state consists of references that the garbage collector sees."""

_IMMUTABLE_TYPE = 1 << 8  # a bit of `type.__flags__`


class CannotWatch(Exception):
    """A run could change something without being noticed. The message says what."""


class SharedState:
    """A snapshot of the objects that a test can reach.

    Args:
        test: the test function.
        arguments: other objects that each run gets, such as the options of its simulation.

    Raises:
        CannotWatch: the test can reach too many objects, or one with hidden state, such as an open file or an iterator.
            Or it looks up names that only a run can tell.
    """

    def __init__(self, test: object, arguments: Iterable[object]) -> None:
        self._homes = {home_of(str(getattr(test, "__module__", "")))}
        self._is_users_module = cache(self._belongs_to_user)
        self._watched = self._collect([test, *arguments, *self._patches()])
        # The snapshot keeps the old objects alive, so no new object can get the address of an old one.
        self._references = referents(*self._watched)
        # The garbage collector does not list the keys of a dict if they are all texts. It also does not say where one container ends, so
        # it would miss an item that moves to the next container.
        self._dicts = [value for value in self._watched if type(value) is dict]
        self._containers = [value for value in self._watched if type(value) in (list, set, dict, deque)]
        self._keys = list(chain.from_iterable(self._dicts))
        self._lengths = list(map(len, self._containers))
        self._random_state = random.getstate()

    def restore_after_fork(self) -> None:
        """Undo the only change that a fork itself makes: Python seeds the module `random` again in the child."""
        random.setstate(self._random_state)

    def has_changed(self) -> bool:
        """Return whether an object has changed since the snapshot, or the module `random` has drawn a number."""
        references = referents(*self._watched)
        return not (
            len(references) == len(self._references)
            and all(map(is_, references, self._references, strict=True))
            and list(map(len, self._containers)) == self._lengths
            and all(map(is_, chain.from_iterable(self._dicts), self._keys, strict=False))
            and random.getstate() == self._random_state
        )

    def _collect(self, starts: Iterable[object]) -> list[Any]:
        """Return the objects that these lead to, and that a run can change."""
        walk = Walk(_MAX_REFERENCES, stop=lambda reached: _is_constant(reached.value), is_exhaustive=True)
        walk.homes |= {home for home in self._homes if self._is_users_module(home)}
        for start in starts:
            walk.add(start)
        walk.run()
        # The walk stops at schemas, but rules can call the methods of their row classes.
        for row_class in dict.fromkeys(reached.value.row for reached in walk.reached if type(reached.value) is Schema):
            walk.add(row_class)
        walk.run()
        if walk.blind_spots:
            raise CannotWatch(f"the test can reach {walk.blind_spots[0]}")
        watched: list[Any] = [function.value.__globals__ for function, _ in walk.code]
        # These are the globals of the modules on a path such as `settings.limit`.
        namespaces = (lookup.namespace for lookup in walk.paths.lookups.values() if type(lookup.namespace) is dict)
        watched += [namespace for namespace in namespaces if "__name__" in namespace and self._is_users_module(namespace["__name__"])]
        for value in {id(reached.value): reached.value for reached in walk.reached}.values():
            if issubclass(type(value), ModuleType | type):
                if is_users(value, walk.homes):
                    watched += [referent for referent in referents(value) if type(referent) is dict]
            elif type(value) not in (FunctionType, weakref.ref) and not _is_frozen(type(value)) and not _is_constant(value):
                watched.append(value)
        return list({id(value): value for value in watched}.values())

    def _patches(self) -> Iterator[object]:
        """Yield the mocks and the user's objects that have been put into the modules and classes of libraries."""
        for name, module in list(sys.modules.items()):
            if type(module) is ModuleType and not self._is_users_module(name):
                values = list(vars(module).values())
                classes = [value for value in values if issubclass(type(value), type) and value.__module__ == name]
                for library_class in classes:
                    values += vars(library_class).values()
                yield from filter(self._is_patch, values)

    def _is_patch(self, value: Any) -> bool:
        """Return whether an attribute of a library's module or class is a mock, or comes from the user's code."""
        value_type = type(value)
        if value_type is FunctionType:
            module_name = value.__globals__.get("__name__")
            if module_name is None:
                return "mock" in vars(value)  # `create_autospec` makes such functions.
            return module_name in sys.modules and self._is_users_module(module_name)
        if value_type in (MethodType, staticmethod, classmethod):
            return self._is_patch(value.__func__)
        if value_type is partial:
            return self._is_patch(value.func)
        if value_type is property:
            return self._is_patch(value.fget)
        module_name = value_type.__module__
        if module_name == "unittest.mock":
            return hasattr(value_type, "assert_called")
        return module_name in sys.modules and self._is_users_module(module_name)

    def _belongs_to_user(self, module_name: str) -> bool:
        """Return whether a module is the user's. The package of the test is, even if it is installed."""
        owner = owner_of_module(module_name)
        return owner is Owner.USER or (owner is Owner.INSTALLED and home_of(module_name) in self._homes)


def _is_constant(value: Any) -> bool:
    """Return whether an object holds nothing that a run can change. Raise CannotWatch if its changes cannot be seen."""
    # `isinstance` would ask the object for its `__class__`, which mocks and lazy proxies compute.
    value_type = type(value)
    if value_type in (FunctionType, weakref.ref) or issubclass(value_type, ModuleType | type):
        return False
    # Compiled programs and schemas never change, but they fill caches. A worker watches the loggers in another way.
    if issubclass(value_type, Program | Schema | ClassCache | logging.Logger):
        return True
    if value_type is ForwardRef:  # It stands for a text, but refers to all variables of its module.
        return True
    native_base = _native_base(value_type)
    # The operations of a server's subclass have codecs, and msgspec notes its view of a record or an enum in that class.
    # These keep nothing between calls, but may refer to hooks of the user.
    if home_of(native_base.__module__) == "msgspec":
        return False
    native_name = native_base.__name__
    is_known = native_name in _CONSTANT_TYPES or native_name in _FROZEN_TYPES or native_name in _TRANSPARENT_TYPES
    # An interpreter or its queue is only a number, under which Python keeps the state.
    if not is_known or str(value_type.__module__).startswith("concurrent.interpreters"):
        raise CannotWatch(f"the test can reach an object of the type {value_type.__qualname__}, whose changes cannot be seen")
    return native_name in _CONSTANT_TYPES


def _is_frozen(value_type: type) -> bool:
    """Return whether a class is one of the `_FROZEN_TYPES` itself. A subclass can add attributes."""
    return value_type.__name__ in _FROZEN_TYPES and _native_base(value_type) is value_type


def _native_base(value_type: type) -> type:
    """Return the first class written in C among a class and its bases. It determines what an instance holds besides its attributes."""
    return next(
        base
        for base in value_type.__mro__
        if base.__name__ != "Generic"  # This class is written in C, but it adds nothing to an instance.
        and (base.__flags__ & (HEAP_TYPE | _IMMUTABLE_TYPE) != HEAP_TYPE or type(vars(base).get("__new__")) is BuiltinFunctionType)
    )
