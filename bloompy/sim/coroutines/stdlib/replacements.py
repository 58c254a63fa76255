"""Puts simulated functions in the place of those of `time` and `random`, for as long as a simulated event loop runs a callback.

These functions are written in C, so we cannot wrap them. We replace their names instead: in their own modules, and in each module of the
user that has said `from time import monotonic`. Other threads see the replacements meanwhile, but get the real results from them.
"""

from __future__ import annotations

import random
import sys
import threading
import time
from collections.abc import Callable
from functools import partial, update_wrapper
from operator import is_
from pkgutil import resolve_name
from types import ModuleType
from typing import Any

from bloompy.base.lazy_imports import LAZY_IMPORT
from bloompy.base.user_code.ownership import is_users_file
from bloompy.sim.coroutines.stdlib.sources import TaskSources, sources_for, watch_garbage_collector

type Namespace = dict[str, Any]


class _Replacement:
    """Calls `simulated` with the sources of the running loop, or else the real function.

    It is no function, because a class that keeps it as an attribute must not turn it into a method.
    """

    def __init__(self, module: ModuleType, name: str, simulated: Callable[..., Any]) -> None:
        self.real = getattr(module, name)
        update_wrapper(self, self.real)
        self._path = f"{module.__name__}:{name}"
        self._simulated = simulated

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        sources = sources_for(sys._getframe(1))
        if sources is None:
            return self.real(*arguments, **options)
        return self._simulated(sources, *arguments, **options)

    def __reduce__(self) -> tuple[Any, ...]:
        return resolve_name, (self._path,)


def _in_nanoseconds(read: Callable[[TaskSources], float], sources: TaskSources) -> int:
    return round(read(sources) * 1e9)


def _sleep(real_sleep: Callable[[float], None], sources: TaskSources, seconds: float) -> None:
    sources.sleep(seconds, real_sleep)


def _call_generator(name: str, sources: TaskSources, /, *arguments: Any, **options: Any) -> Any:
    return getattr(sources.random, name)(*arguments, **options)


def _seed(sources: TaskSources, a: Any = None, version: int = 2) -> None:
    """Do what `random.seed` does. Without a value, that would take a seed from the operating system, so the numbers just go on."""
    if a is not None:
        sources.random.seed(a, version)


def _all_replacements() -> list[_Replacement]:
    clocks = {"time": TaskSources.time, "monotonic": TaskSources.monotonic, "perf_counter": TaskSources.monotonic}
    draws = [name for name in random.__all__ if name.islower() and name != "seed"]
    return [
        *(_Replacement(time, name, read) for name, read in clocks.items()),
        *(_Replacement(time, f"{name}_ns", partial(_in_nanoseconds, read)) for name, read in clocks.items()),
        _Replacement(time, "sleep", partial(_sleep, time.sleep)),
        *(_Replacement(random, name, partial(_call_generator, name)) for name in draws),
        _Replacement(random, "seed", _seed),
    ]


class _ReplacedNames:
    """The names of one namespace that stand for real functions. A name that somebody else has changed, as a mock does, stays as it is."""

    def __init__(self, namespace: Namespace, replacements: dict[str, _Replacement]) -> None:
        self._namespace = namespace
        self.replacements = replacements
        self._real = {name: replacement.real for name, replacement in replacements.items()}

    def install(self) -> None:
        self._exchange(self._real, self.replacements)

    def restore(self) -> None:
        self._exchange(self.replacements, self._real)

    def _exchange(self, old: Namespace, new: Namespace) -> None:
        namespace = self._namespace
        if all(map(is_, map(namespace.get, old), old.values(), strict=False)):  # This is the usual case, and only saves time.
            namespace.update(new)
            return
        for name, function in old.items():
            if namespace.get(name) is function:
                namespace[name] = new[name]


class Replacements:
    """A context manager that installs the replacements. It may be nested, and several threads may be inside it."""

    def __init__(self) -> None:
        self._by_real_id = {id(replacement.real): replacement for replacement in _all_replacements()}
        self._names: dict[int, _ReplacedNames] = {}  # by the id of the namespace, which the value keeps alive
        self._lazy_names: dict[int, tuple[Namespace, list[str]]] = {}  # those that were not imported yet, by the id of the namespace
        self._seen_modules = set[str]()
        self._module_count = 0
        self._depth = 0
        self._lock = threading.RLock()  # The garbage collector may close a loop in the middle of `__enter__`.
        self.add_namespace(vars(time))
        self.add_namespace(vars(random))

    @property
    def real_functions(self) -> list[Callable[..., Any]]:
        """The functions that are replaced."""
        return [replacement.real for replacement in self._by_real_id.values()]

    def __enter__(self) -> None:
        with self._lock:
            if self._depth == 0:
                # The test may have completed a `lazy` import since the last callback, which loads a module or binds a name.
                self._add_new_modules()
                if self._lazy_names:
                    self._add_imported_names()
            self._depth += 1
            if self._depth == 1:
                watch_garbage_collector()
                for names in tuple(self._names.values()):
                    names.install()

    def __exit__(self, *error: object) -> None:
        with self._lock:
            self._depth -= 1
            if self._depth == 0:
                for names in tuple(self._names.values()):
                    names.restore()

    def _add_new_modules(self) -> None:
        """Add the user's modules that were imported since the last call."""
        if len(sys.modules) == self._module_count:
            return
        self._module_count = len(sys.modules)
        for name in sys.modules.keys() - self._seen_modules:
            self._seen_modules.add(name)
            module = sys.modules.get(name)
            # A module of another type may be lazy, and would load if we looked into it.
            if type(module) is ModuleType and isinstance(file := vars(module).get("__file__"), str) and is_users_file(file):
                self.add_namespace(vars(module))

    def _add_imported_names(self) -> None:
        """Look again at each namespace in which a `lazy` import has bound its name."""
        for key, (namespace, names) in tuple(self._lazy_names.items()):
            if set(map(type, map(namespace.get, names))) != {LAZY_IMPORT}:
                del self._lazy_names[key]
                self.add_namespace(namespace)

    def add_namespace(self, namespace: Namespace) -> None:
        """Replace the real functions among these globals, too."""
        by_id = self._by_real_id
        variables = tuple(namespace.items())
        if LAZY_IMPORT is not None and (lazy_names := [name for name, value in variables if type(value) is LAZY_IMPORT]):
            self._lazy_names[id(namespace)] = namespace, lazy_names
        replacements = {name: by_id[id(value)] for name, value in variables if id(value) in by_id}
        if not replacements:
            return
        with self._lock:
            # While the replacements are installed, we see only the names that are new.
            if (earlier := self._names.get(id(namespace))) is not None:
                replacements = earlier.replacements | replacements
            names = self._names[id(namespace)] = _ReplacedNames(namespace, replacements)
            if self._depth:
                names.install()


REPLACEMENTS = Replacements()
"""The replacements of this process."""
