"""Notices whether a run changes an object that outlives it, such as a counter, a list in a closure, a fixture or a mock.

Such a change would be lost if the run happened in a forked process. `SharedState` collects the objects that a test can reach, and remembers
what each of them refers to. Nearly every change in Python replaces, adds or removes a reference, so comparing the references finds it.

The search follows the arguments, closures and used globals of the user's functions, and the attributes of objects. It also begins at the
mocks and the user's functions that replace a part of a library. It does not follow the globals of libraries: those are mostly caches.
"""

from __future__ import annotations

import gc
import logging
import os
import random
import site
import sys
import sysconfig
import weakref
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache, partial
from itertools import chain
from operator import is_
from types import BuiltinFunctionType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from bloompy.ir.program import Program
from bloompy.schema import Schema

_MAX_REFERENCES = 50_000
"""With more references than this, the comparison after each run would take about as long as a short run."""

_OUR_PACKAGES = frozenset({"bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos"})

_CONSTANT_TYPES = frozenset({
    "NoneType", "bool", "int", "float", "complex", "str", "bytes", "range", "ellipsis", "NotImplementedType", "code", "Pattern", "Decimal",
    "date", "time", "datetime", "timedelta", "timezone", "Struct", "lock", "RLock", "_abc_data", "_tuplegetter",
    "member_descriptor", "getset_descriptor", "method_descriptor", "wrapper_descriptor", "classmethod_descriptor",
    "GenericAlias", "UnionType", "TypeVar", "TypeAliasType",
})  # fmt: skip
"""The names of types written in C whose instances hold nothing that a run can change."""

_TRANSPARENT_TYPES = frozenset({
    "object", "list", "tuple", "dict", "set", "frozenset", "deque", "defaultdict", "OrderedDict", "mappingproxy", "SimpleNamespace", "cell",
    "dict_keys", "dict_values", "dict_items", "slice", "method", "builtin_function_or_method", "builtin_method", "method-wrapper",
    "partial", "property", "staticmethod", "classmethod", "itemgetter", "attrgetter", "methodcaller", "_lru_cache_wrapper", "_StructMixin",
})  # fmt: skip
"""The names of types written in C whose whole state consists of references that the garbage collector sees."""

# These are bits of `type.__flags__`.
_IMMUTABLE_TYPE = 1 << 8
_HEAP_TYPE = 1 << 9


class CannotWatch(Exception):
    """A run could change something without being noticed. The message says what."""


class SharedState:
    """A snapshot of the objects that a test can reach.

    Args:
        test: the test function.
        arguments: other objects that each run gets, such as the options of its simulation.

    Raises:
        CannotWatch: the test can reach too many objects, or one with hidden state, such as an open file or an iterator.
    """

    def __init__(self, test: object, arguments: Iterable[object]) -> None:
        self._user_package = str(getattr(test, "__module__", "")).partition(".")[0]
        self._is_library_by_name: dict[str, bool] = {}
        self._watched: list[Any] = []
        self._namespaces: dict[int, dict[str, Any]] = {}  # The globals of the user's functions, by id.
        self._collect([test, *arguments, *self._patches()])
        self._watched += self._namespaces.values()
        # The snapshot keeps the old objects alive, so no new object can get the address of an old one.
        self._references = gc.get_referents(*self._watched)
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
        references = gc.get_referents(*self._watched)
        return not (
            len(references) == len(self._references)
            and all(map(is_, references, self._references))
            and list(map(len, self._containers)) == self._lengths
            and all(map(is_, chain.from_iterable(self._dicts), self._keys))
            and random.getstate() == self._random_state
        )

    def _collect(self, pending: list[object]) -> None:
        """Watch these objects, and all that they lead to."""
        seen: dict[int, object] = {}
        reference_count = 0
        while pending:
            value = pending.pop()
            if id(value) in seen:
                continue
            seen[id(value)] = value
            successors = self._watch(value)
            reference_count += len(successors)
            if reference_count > _MAX_REFERENCES:
                raise CannotWatch("the test can reach too many objects to watch them for changes")
            pending += successors

    def _watch(self, value: Any) -> list[object]:
        """Watch one object if a run can change it. Return the objects to which it leads."""
        # `isinstance` would ask the object for its `__class__`, which mocks and lazy proxies compute.
        value_type = type(value)
        if value_type is FunctionType:
            return self._parts_of_function(value)
        if issubclass(value_type, ModuleType):
            return [] if self._is_library(value.__name__) else self._parts_of_namespace(vars(value))
        if issubclass(value_type, type):
            if self._is_library(value.__module__):
                return []
            self._watched += [referent for referent in gc.get_referents(value) if type(referent) is dict]
            return [*value.__bases__, *vars(value).values()]
        # Compiled programs and schemas never change, but they fill caches. A worker watches the loggers in another way.
        if issubclass(value_type, Program | Schema | logging.Logger):
            return []
        if value_type is weakref.ref:
            return [value()]
        native_name = _native_base(value_type).__name__
        if native_name in _CONSTANT_TYPES:
            return []
        if native_name not in _TRANSPARENT_TYPES:
            raise CannotWatch(f"the test can reach an object of the type {value_type.__qualname__}, whose changes cannot be seen")
        if value_type not in (tuple, frozenset):
            # Python creates the dict of an instance on first use. That must not look like a change later.
            with suppress(AttributeError, TypeError):
                object.__getattribute__(value, "__dict__")
            self._watched.append(value)
        return gc.get_referents(value)

    def _parts_of_function(self, function: FunctionType) -> list[object]:
        """Return the objects that a function can use. For a function of a library, leave out the globals."""
        parts: list[object] = [*(function.__closure__ or ())]
        if self._is_library(function.__globals__.get("__name__")):
            return [*parts, *vars(function).values()]
        parts += [vars(function), function.__defaults__, function.__kwdefaults__]
        self._namespaces[id(function.__globals__)] = function.__globals__
        for name in _names_in(function.__code__):
            # A function can also import a module itself.
            parts += [namespace[name] for namespace in (function.__globals__, sys.modules) if name in namespace]
        return parts

    def _parts_of_namespace(self, namespace: dict[str, Any]) -> list[object]:
        """Watch the globals of a user's module, and return their values, except those that Python and pytest have put there."""
        self._namespaces[id(namespace)] = namespace
        return [value for name, value in namespace.items() if not name.startswith(("__", "@"))]

    def _patches(self) -> Iterator[object]:
        """Yield the mocks and the user's objects that have been put into the modules and classes of libraries."""
        for name, module in list(sys.modules.items()):
            if type(module) is ModuleType and self._is_library(name):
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
            return module_name in sys.modules and not self._is_library(module_name)
        if value_type in (MethodType, staticmethod, classmethod):
            return self._is_patch(value.__func__)
        if value_type is partial:
            return self._is_patch(value.func)
        if value_type is property:
            return self._is_patch(value.fget)
        module_name = value_type.__module__
        if module_name == "unittest.mock":
            return hasattr(value_type, "assert_called")
        return module_name in sys.modules and not self._is_library(module_name)

    def _is_library(self, module_name: object) -> bool:
        """Return whether a module belongs to Python, to bloompy, or to an installed package other than that of the test."""
        if not isinstance(module_name, str):
            return False
        is_library = self._is_library_by_name.get(module_name)
        if is_library is None:
            package = module_name.partition(".")[0]
            if package in _OUR_PACKAGES:
                is_library = True
            elif package in sys.stdlib_module_names or package != self._user_package:
                is_library = package != "__main__" and _is_installed(module_name, package)
            else:
                is_library = False
            self._is_library_by_name[module_name] = is_library
        return is_library


def _is_installed(module_name: str, package: str) -> bool:
    """Return whether a module is built into Python, or lies in one of the folders for the standard library and installed packages."""
    # An extension can create submodules that have no file. They belong to its package.
    for name in (module_name, package):
        file = getattr(sys.modules.get(name), "__dict__", {}).get("__file__")
        if isinstance(file, str):
            return file.startswith(_library_folders())
    # Cython keeps the types that its extensions share in a module without a file, such as `_cython_3_1_0`.
    return package in sys.stdlib_module_names or package.startswith("_cython_")


@cache
def _library_folders() -> tuple[str, ...]:
    """Return the folders of the standard library and of installed packages, each with a final slash."""
    folders = [sysconfig.get_path("stdlib"), sysconfig.get_path("platstdlib"), *site.getsitepackages(), site.getusersitepackages()]
    return tuple(os.path.join(folder, "") for folder in folders)


def _native_base(value_type: type) -> type:
    """Return the first class written in C among a class and its bases. It determines what an instance holds besides its attributes."""
    return next(
        base
        for base in value_type.__mro__
        if base.__name__ != "Generic"  # Since Python 3.12 this class is written in C, but it adds nothing to an instance.
        and (base.__flags__ & (_HEAP_TYPE | _IMMUTABLE_TYPE) != _HEAP_TYPE or type(vars(base).get("__new__")) is BuiltinFunctionType)
    )


def _names_in(code: CodeType) -> Iterator[str]:
    """Yield the names of the globals, attributes and modules that a function or one of its inner functions uses."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names_in(constant)
