"""Detects whether a function or constant that rules use has changed since their views were computed.

Rules look up global names in their Python module each time they run. So a view depends on these names, as well as on its tables.
`NameWatch` takes a snapshot of everything that the rules can reach, and compares it once per tick:

- A name or an attribute has changed if it is bound to another object.
- A dict, list, set or deque has changed if its contents differ.
- A user-defined function has changed if its code object was replaced. The names that it uses are watched in the same way.

Functions in the standard library and in installed packages are assumed never to change. docs/meaning.md, "Names", describes this for users.
"""

from __future__ import annotations

import builtins
import sys
import sysconfig
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property, lru_cache, partial
from operator import attrgetter, contains, getitem, is_
from os import sep
from pathlib import Path
from types import CellType, CodeType, FunctionType, MappingProxyType, MemberDescriptorType, MethodType, ModuleType
from typing import Any, TypeAlias

from bloompy.engine.names.references import NameReferences, named_by_code
from bloompy.engine.rows.tick_types import Environment, Scope

LARGE = 10_000
"""The maximum number of container items that are compared for one program.

If a container has more items than the remaining budget, only its length is compared.
"""
_COST_PER_CONTAINER = 10
"""Each container uses this much of the budget `LARGE`, plus one for each item."""

_MISSING: Any = object()
"""Stands for the value of a name that is not bound."""
_NO_NAMES = Scope({}, {})
_CONTAINERS = (dict, list, set, deque)
_WRITING_METHODS = frozenset({"add", "append", "appendleft", "clear", "discard", "extend", "insert", "remove", "update"})
"""Methods of containers that return nothing. Code that only calls these methods does not depend on the contents."""
_READ_ONLY_CONTAINERS = (tuple, frozenset, MappingProxyType)
"""Read-only containers are not compared. Their items are still watched, because an item may be mutable."""
_LRU_CACHE_WRAPPER: Any = type(lru_cache(len))
_GETTERS = {property: "fget", cached_property: "func"}
"""For each kind of property, the attribute that holds its function."""
_METHOD_TYPES = (FunctionType, staticmethod, classmethod, _LRU_CACHE_WRAPPER, *_GETTERS)
_code_of = attrgetter("__code__")
SCALARS = frozenset({int, str, bytes, float, bool, complex, type(None)})
"""Types whose values are immutable, and refer to no other objects."""
_HEAP_TYPE = 1 << 9
"""CPython's `Py_TPFLAGS_HEAPTYPE`. Classes that Python code defines have this flag, and their attributes can be reassigned."""

Place: TypeAlias = "tuple[int, str]"
"""Identifies something that is watched: `(id(owner), name)` for a name, and `(id(object), "")` for a function or a container."""
Binding: TypeAlias = "tuple[Any, str, Any]"
"""A triple `(namespace, name, value)`, which says that `namespace[name]` was `value`. For an unbound name, the value is `_MISSING`."""
Rules: TypeAlias = "Iterable[tuple[str, NameReferences]]"
"""A group of rules. Each rule is given as the key of its `Scope` and the names that it uses."""


class ContainerSnapshot:
    """The contents of a dict, list, set or deque at one moment.

    Args:
        container: the container to watch.
        max_items: if the container has more items than this, only its length is recorded.

    Attributes:
        own: whether a user-defined function refers to the container. That function may write to it while rules run, for example to cache
            results.
        items: the items that must be searched for further functions and containers. Empty if all items are scalars.
    """

    __slots__ = ("_copy", "_size", "container", "items", "own")

    def __init__(self, container: Any, max_items: int) -> None:
        self.container = container
        self.own = False
        self._size = len(container)
        self.items: tuple[Any, ...] = ()
        # `_copy` is None if only the length counts, a copy of the container if all items are scalars, and otherwise a tuple of the items.
        self._copy: Any = None
        if self._size <= max_items:
            self._copy = items = _items(container)
            if SCALARS.issuperset(map(type, items)):
                self._copy = next(kind for kind in _CONTAINERS if isinstance(container, kind))(container)
            else:
                self.items = items

    def is_unchanged(self) -> bool:
        """Return whether the contents are unchanged.

        A container of scalars is compared by equality. The items of any other container are compared by identity.
        """
        container = self.container
        copy = self._copy
        try:
            if copy is None or len(container) != self._size:
                return len(container) == self._size
            return all(map(is_, _items(container), copy)) if type(copy) is tuple else bool(container == copy)
        except Exception:
            # Another thread is changing the container, or one of its new items cannot be compared.
            return False


def _items(container: Any) -> tuple[Any, ...]:
    """Return the items of a container. For a mapping, return its keys followed by its values."""
    return (*container, *container.values()) if isinstance(container, dict | MappingProxyType) else tuple(container)


class NameWatch:
    """A snapshot of all names, functions and containers that some rules depend on.

    Before each tick, call `is_unchanged`. If it returns False, call `take_affected_components` to learn which components to recompute.
    A component is a group of rules that are evaluated together. After each successful tick, call `settle`.

    Args:
        users: the rules to watch, by the number of their component.
        environment: the instance's scopes, params and methods.

    Attributes:
        own: the snapshots of the containers that user-defined functions refer to.
    """

    def __init__(self, users: Mapping[int, Rules], environment: Environment) -> None:
        self._users = users
        self._environment = environment
        self._take_snapshot()

    def is_unchanged(self) -> bool:
        """Return whether everything still matches the snapshot. The time is linear in the number of names and container items."""
        # This runs in every tick, so it uses `map` to keep the loops in C.
        try:
            # Each bound name must still refer to the same object, and each unbound name must still be unbound.
            if not all(map(is_, map(getitem, *self._bound), self._values)) or any(map(contains, *self._unbound)):
                return False
        except KeyError:
            # A name has been deleted.
            return False
        if not all(map(is_, map(_code_of, self._functions), self._codes)):
            return False
        for snapshot in self._contents:  # noqa: SIM110  # A loop is faster than `all` with a generator.
            if not snapshot.is_unchanged():
                return False
        return True

    def take_affected_components(self) -> list[int]:
        """Take a new snapshot, and return the numbers of the components that are affected by changes since the last snapshot."""
        old_bindings = self._bindings
        old_functions = [*zip(self._functions, self._codes, strict=True)]
        old_contents = self._contents
        # Take the new snapshot before comparing with the old one. If another thread changes something in between, the next
        # `is_unchanged` notices it.
        self._take_snapshot()
        changed = {place for place, (namespace, name, value) in old_bindings.items() if _lookup(namespace, name) is not value}
        changed.update((id(function), "") for function, code in old_functions if function.__code__ is not code)
        changed.update((id(snapshot.container), "") for snapshot in old_contents if not snapshot.is_unchanged())
        return [number for number, rules in self._users.items() if not changed.isdisjoint(_walk([rules], self._environment).places())]

    def settle(self) -> None:
        """Update the snapshot if user-defined functions have written to their containers during a tick.

        A function may fill a cache, for example. Such writes must not count as a change.
        """
        if not all(snapshot.is_unchanged() for snapshot in self.own):
            self._take_snapshot()

    def _take_snapshot(self) -> None:
        """Record the current state of everything that the rules can reach.

        The state is stored in parallel lists, which `is_unchanged` passes to `map`.
        """
        walker = _walk(self._users.values(), self._environment)
        self._bindings = walker.bound
        # `_bound` and `_unbound` are each a pair of lists: the namespaces, and the names.
        self._bound: tuple[list[Any], list[str]] = ([], [])
        self._unbound: tuple[list[Any], list[str]] = ([], [])
        self._values: list[Any] = []
        for namespace, name, value in walker.bound.values():
            namespaces, names = self._unbound if value is _MISSING else self._bound
            namespaces.append(namespace)
            names.append(name)
            if value is not _MISSING:
                self._values.append(value)
        self._functions = [function for function, _ in walker.functions.values()]
        self._codes = [code for _, code in walker.functions.values()]
        self._contents = tuple(walker.contents.values())
        self.own = tuple(snapshot for snapshot in self._contents if snapshot.own)


def _walk(users: Iterable[Rules], environment: Environment) -> _ReferenceWalker:
    """Return a walker that has recorded everything that some groups of rules can reach."""
    walker = _ReferenceWalker(environment)
    for rules in users:
        walker.of_rules(rules)
    return walker


class _ReferenceWalker:
    """Records every function, object and container that can be reached from the names that rules use.

    Several methods of this class take a flag `own`. It is True if a value was reached through a user-defined function, rather than directly
    from a rule.

    Attributes:
        bound: the names and attributes that were looked up, with their values.
        functions: each function with its current code, by id. Reloading a module may put new code into the same function object.
        contents: the snapshots of the containers, by id.
    """

    def __init__(self, environment: Environment) -> None:
        self.bound: dict[Place, Binding] = {}
        self.functions: dict[int, tuple[FunctionType, CodeType]] = {}
        self.contents: dict[int, ContainerSnapshot] = {}
        self._environment = environment
        # Marks what has been visited. It also keeps these objects alive, so that no id is reused during the walk.
        self._seen: dict[Any, Any] = {}
        self._waiting: list[tuple[Any, bool]] = []  # the values still to follow, each with its flag `own`
        self._item_budget = LARGE
        self._packages: set[str] = set()  # the top-level packages in which the rules are defined

    def places(self) -> Iterable[Place]:
        """Return the `Place` identifiers of all names, functions and containers that the walk has reached."""
        return (*self.bound, *((object_id, "") for object_id in (*self.functions, *self.contents)))

    def of_rules(self, rules: Rules) -> None:
        """Record everything that can be reached from the names that these rules use."""
        for scope_key, references in rules:
            scope = self._environment.scopes.get(scope_key, _NO_NAMES)
            self._packages.add(_package(scope.globals))
            for name, *attributes in references.outside:
                # The closure is captured when the instance is created, so its names cannot be bound to other objects later.
                value = scope.closure[name] if name in scope.closure else self._global(scope.globals, name)
                self._enqueue((self._attribute(value, attributes),), own=False)
            members = [self._environment.methods.get(name) or self._environment.parameters[name] for name, *_ in references.own]
            self._enqueue(members, own=False)
        while self._waiting:
            self._follow_value(*self._waiting.pop())

    # -- looking up names

    def _watch(self, owner: Any, namespace: Any, name: str) -> Any:
        """Record the binding of a name, and return `namespace[name]` or `_MISSING`. `owner` is the object that the namespace belongs to."""
        binding = self.bound.get((id(owner), name))
        if binding is None:
            self._seen[id(owner)] = owner
            binding = self.bound[id(owner), name] = namespace, name, _lookup(namespace, name)
        _, _, value = binding
        return value

    def _global(self, module_globals: dict[str, Any], name: str) -> Any:
        """Watch a global name, and return its value. If the module does not define it, return the builtin of that name, or None."""
        value = self._watch(module_globals, module_globals, name)
        return getattr(builtins, name, None) if value is _MISSING else value

    def _attribute(self, value: Any, attributes: Iterable[str]) -> Any:
        """Follow a chain of attributes from a value, and watch each of them. Return the object at which the walk continues, or None."""
        for name in attributes:
            kind = type(value)
            if issubclass(kind, _CONTAINERS):
                # The result of a container's method depends on the contents, unless the method only writes.
                return None if name in _WRITING_METHODS else value
            if kind is MethodType:
                # The previous name led to a bound method, for example the getter of a property. We cannot know its result without running
                # it, so we watch the method itself.
                return value
            value = self._class_attribute(value, name, value) if issubclass(kind, type) else self._object_attribute(value, name)
        return value

    def _object_attribute(self, value: Any, name: str) -> Any:
        """Watch and return an attribute of an object, without running the user's code.

        Return None if only running that code could find the attribute.
        """
        namespace = _dictionary(value)
        if namespace is not None:
            attribute = self._watch(namespace, namespace, name)
            if attribute is not _MISSING:
                return attribute
        attribute = self._class_attribute(type(value), name, value)
        # A member descriptor means that the attribute is stored in a slot of the object.
        return self._watch(value, _Slots(value), name) if isinstance(attribute, MemberDescriptorType) else attribute

    def _class_attribute(self, owner: type, name: str, receiver: Any, after: type | None = None) -> Any:
        """Look up a name in the MRO of the class `owner`, and return the first value found, or None.

        The name is watched in each class that is searched. Built-in classes are skipped.

        A method is returned bound to `receiver`. If `after` is given, the search starts after that class, as for `super()`.
        """
        classes = owner.__mro__
        if after in classes:
            classes = classes[classes.index(after) + 1 :]
        for cls in classes:
            if cls.__flags__ & _HEAP_TYPE:
                attribute = self._watch(cls, vars(cls), name)
                if attribute is not _MISSING:
                    return _as_method(attribute, owner, receiver)
        return None

    # -- following values

    def _follow_value(self, value: Any, own: bool) -> None:
        """Record a value if it is a container or a function, and enqueue what it refers to."""
        # Only `type` is used, because `isinstance` may read `value.__class__`, which can run the user's code.
        kind = type(value)
        if kind in SCALARS or (id(value), own) in self._seen:
            return
        self._seen[id(value), own] = value
        if issubclass(kind, _CONTAINERS):
            self._enqueue(self._snapshot(value, own).items, own)
        elif issubclass(kind, _READ_ONLY_CONTAINERS):
            if len(value) <= self._item_budget:
                self._item_budget -= len(value)
                self._enqueue(_items(value), own)
        elif kind is FunctionType:
            self._follow_function(value, None)
        elif kind is MethodType:
            self._follow_function(value.__func__, value.__self__)
        elif issubclass(kind, partial):
            self._enqueue((value.func, *value.args, *value.keywords.values()), own)
        elif kind in (staticmethod, _LRU_CACHE_WRAPPER):
            self._enqueue((value.__wrapped__,), own)
        elif issubclass(kind, type):
            # Code that uses a class may create instances, and call any of their methods.
            for cls in value.__mro__:
                if cls.__flags__ & _HEAP_TYPE:
                    methods = [_as_method(member, value, value) for member in tuple(vars(cls).values()) if type(member) in _METHOD_TYPES]
                    self._enqueue(methods, own=True)
        elif kind is not ModuleType:
            # Any other object may be callable, so follow its `__call__` method.
            self._follow_function(getattr(kind, "__call__", None), value)  # noqa: B004  # The method itself is needed, not a test.

    def _snapshot(self, container: Any, own: bool) -> ContainerSnapshot:
        """Return the snapshot of a container. At the first visit, take the snapshot and charge it to the budget."""
        snapshot = self.contents.get(id(container))
        if snapshot is None:
            snapshot = self.contents[id(container)] = ContainerSnapshot(container, self._item_budget)
            if len(container) <= self._item_budget:
                self._item_budget -= _COST_PER_CONTAINER + len(container)
        snapshot.own = snapshot.own or own
        return snapshot

    def _enqueue(self, values: Iterable[Any], own: bool) -> None:
        """Schedule values to be followed, except for scalars."""
        self._waiting += [(value, own) for value in values if type(value) not in SCALARS]

    def _follow_function(self, function: Any, receiver: Any) -> None:
        """Record the code of a Python function, and enqueue everything that it uses.

        For a method, `receiver` is its `self`; otherwise None.
        """
        if type(function) is not FunctionType or (id(function), id(receiver), "called") in self._seen:
            return
        self._seen[id(function), id(receiver), "called"] = function, receiver
        # Follow `__wrapped__` even for a library function, because a library's decorator may wrap a user-defined function.
        self._enqueue((vars(function).get("__wrapped__"),), own=True)
        if self._is_library_function(function):
            return
        _, code = self.functions.setdefault(id(function), (function, function.__code__))
        references = named_by_code(code)
        for name, *attributes in references.outside:
            if name in code.co_freevars:
                cell = (function.__closure__ or ())[code.co_freevars.index(name)]
                value = self._watch(cell, _Cell(cell), name)
            else:
                value = self._global(function.__globals__, name)
            self._enqueue((self._attribute(value, attributes),), own=True)
        if receiver is not None:
            self._enqueue([self._attribute(receiver, path) for path in references.own], own=True)
            # A method that calls `super()` has the free variable `__class__`.
            if "__class__" in code.co_freevars:
                self._enqueue(self._inherited(function, receiver, references.all), own=True)
        for module in self._imported(function, references):
            # It is not known which names the function reads from the module, so watch every name in its code that the module defines.
            self._enqueue([self._watch(module, vars(module), name) for name in references.all if name in vars(module)], own=True)
        self._enqueue((*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()), own=True)

    def _inherited(self, function: FunctionType, receiver: Any, names: Iterable[str]) -> Iterator[Any]:
        """Return what `super().name` would give inside a method, for each of `names`."""
        cell = (function.__closure__ or ())[function.__code__.co_freevars.index("__class__")]
        defining_class = _lookup(_Cell(cell), "")
        owner = receiver if isinstance(receiver, type) else type(receiver)
        return (self._class_attribute(owner, name, receiver, defining_class) for name in names)

    def _imported(self, function: FunctionType, references: NameReferences) -> Iterator[ModuleType]:
        """Yield the user modules that a function imports in its body, if they are loaded.

        Also yield the submodules that the function may read from them.
        """
        package = function.__globals__.get("__package__") or ""
        for imported in references.imported:
            if imported.partition(".")[0] not in sys.stdlib_module_names:
                # The import may be absolute, or relative to the function's package.
                for name in {imported, f"{package}.{imported}".strip(".")}:
                    # The module may not be loaded yet. Watch its entry in `sys.modules`, so that loading it later counts as a change.
                    self._watch(sys.modules, sys.modules, name)
                    for candidate in (name, *(f"{name}.{attribute}" for attribute in references.all)):
                        module = sys.modules.get(candidate)
                        if type(module) is ModuleType and not _library_of(str(getattr(module, "__file__", ""))):
                            yield module

    def _is_library_function(self, function: FunctionType) -> bool:
        """Return whether a function is assumed never to change.

        If the rules are defined in an installed package, that package's functions are still watched.
        """
        library = _library_of(function.__code__.co_filename)
        return bool(library) and (library == "bloompy" or _package(function.__globals__) not in self._packages)


def _as_method(attribute: Any, owner: type, receiver: Any) -> Any:
    """Bind an attribute of the class `owner` to `receiver`, as Python would. For a property, bind its getter instead of calling it."""
    kind = type(attribute)
    if kind is classmethod:
        attribute = attribute.__func__
        receiver = owner
    elif kind in _GETTERS:
        attribute = getattr(attribute, _GETTERS[kind])
    return MethodType(attribute, receiver) if type(attribute) is FunctionType else attribute


def _dictionary(value: Any) -> dict[str, Any] | None:
    """Return the `__dict__` of an object, or None if that is missing or is not a plain dict."""
    try:
        names = value.__dict__
    except Exception:
        # The object has no `__dict__`, or is a proxy that may raise any error.
        return None
    return names if type(names) is dict else None


def _lookup(namespace: Any, name: str) -> Any:
    """Return `namespace[name]`, or `_MISSING` if the name is not bound."""
    try:
        return namespace[name]
    except KeyError:
        return _MISSING


class _Slots:
    """Presents the slots of an object as a namespace, so that they can be watched like the entries of a dict."""

    def __init__(self, owner: Any) -> None:
        self._owner = owner

    def __getitem__(self, name: str) -> Any:
        try:
            return getattr(self._owner, name)
        except AttributeError:
            raise KeyError(name) from None

    def __contains__(self, name: str) -> bool:
        return hasattr(self._owner, name)


class _Cell:
    """Presents a closure cell as a namespace, so that it can be watched like an entry of a dict. The name in a lookup is ignored."""

    def __init__(self, cell: CellType) -> None:
        self._cell = cell

    def __getitem__(self, name: str) -> Any:
        try:
            return self._cell.cell_contents
        except ValueError:  # The cell is empty.
            raise KeyError(name) from None

    def __contains__(self, name: str) -> bool:
        return _lookup(self, name) is not _MISSING


def _package(module_globals: Mapping[str, Any]) -> str:
    """Return the name of the top-level package of a module."""
    return str(module_globals.get("__name__", "")).partition(".")[0]


_BLOOMPY = Path(__file__).parents[2]
"""The folder of the package. Its functions lead to large containers such as `sys.modules`, which no tick should have to compare."""
_INSTALLED = tuple({str(sysconfig.get_path(kind)) for kind in ("stdlib", "platstdlib", "purelib", "platlib")})
"""The folders of the standard library and of installed packages."""


@lru_cache(maxsize=1024)
def _library_of(file: str) -> str:
    """Classify a source file: "bloompy" for bloompy's own code, "installed" for Python and installed packages, and "" for the user's."""
    if file.startswith(f"{_BLOOMPY}{sep}") and not file.startswith(f"{_BLOOMPY / 'std'}{sep}"):
        return "bloompy"
    return "installed" if file.startswith((*_INSTALLED, "<frozen ", "<attrs generated ")) else ""
