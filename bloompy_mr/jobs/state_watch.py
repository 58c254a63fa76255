"""Notices how a task has changed the user's variables and objects, by comparing them with a snapshot.

Unlike a search of the code, a comparison sees every change, including those through another name or by a function such as
`heapq.heappush`. The snapshot copies no values. It holds the items of each container and the variables of each function, class, module and
object, so a comparison mostly compares pointers. The objects of libraries are compared by a checksum of their pickle.
"""

from __future__ import annotations

import pickle
import zlib
from collections import defaultdict, deque
from collections.abc import Buffer, Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from functools import cache, cached_property, partial, partialmethod
from itertools import chain, islice
from numbers import Number
from types import (
    BuiltinMethodType,
    FunctionType,
    MappingProxyType,
    MemberDescriptorType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple

from bloompy.base.lazy_imports import LAZY_IMPORT
from bloompy.base.reload_caches import cached_until_reload
from bloompy.base.user_code.lazy_loads import report_lazy_loads
from bloompy.base.user_code.objects import CONTAINERS, MISSING, MUTABLE_CONTAINERS, SCALARS, Slot, dictionary_of, referents
from bloompy.base.user_code.ownership import Owner, is_ours, owner_of
from bloompy.base.user_code.variables import closure_of
from bloompy_mr.jobs.random_streams import is_generator_class, is_seeded_by, name_of_global_generator

_Cached: Any = type(cache(len))
_WRAPPERS = (staticmethod, classmethod, property, cached_property, partialmethod, MappingProxyType)


class Effect(Enum):
    """What a change means for the user."""

    TEMPORARY = "the program can't be expected to rely on it, so undoing it is enough"
    KEPT = "the program keeps state, and would go wrong if each task silently started again"
    DRAWN = "the program has drawn random numbers, which each copy of the generator would repeat"


class Change(NamedTuple):
    """A change of the variable `name`, or of something that it holds."""

    name: str
    effect: Effect


class Globals(NamedTuple):
    """Stands for the global variables of some functions. Functions that were pickled by value have no module."""

    variables: dict[str, Any]


class _Part(NamedTuple):
    """Objects of one class that the variable `name` leads to, and their snapshot. `is_loaded` says that a lazy load has created them."""

    name: str
    objects: list[Any]
    snapshot: Any
    is_loaded: bool


class StateWatch:
    """A snapshot of all that some values lead to, except for the caches of `functools` and the variables of libraries.

    Args:
        roots: the values, each with the name by which the user knows it. Functions, classes and `Globals` need no name.
    """

    def __init__(self, roots: Iterable[tuple[str, Any]]) -> None:
        self._owners: list[_Part] = []  # objects that have variables
        self._containers: list[_Part] = []
        self._opaque: list[_Part] = []  # objects of libraries
        self._functions: list[FunctionType] = []
        self._seen: dict[int, Any] = {}  # It keeps the objects alive, so that none of their ids is reused.
        self._loaded_names: set[str] = set()  # the variables that lazy loads have assigned
        self._waiting = deque(roots)
        self._add_waiting(is_loaded=False)

    def accept_lazy_loads(self) -> None:
        """From now on, make the value of each lazy load a part of the snapshot. Only one watch in a process can do so."""
        codes = [function.__code__ for function in self._functions]
        # With `input_file`, even code without arguments can depend on its task.
        depends_on_task = any("input_file" in code.co_names for code in codes)
        report_lazy_loads([] if depends_on_task else codes, self._accept_loaded)

    def changes(self) -> list[Change]:
        """Return the differences from the snapshot."""
        changes = [change for part in self._owners for change in _changed_variables(part, self._loaded_names)]
        changes += [Change(part.name, effect) for part in self._containers if (effect := _effect_on_containers(part))]
        changes += [Change(part.name, effect) for part in self._opaque if (effect := self._effect_on_opaque(part))]
        return changes

    # -- taking the snapshot

    def _add_waiting(self, is_loaded: bool) -> None:
        while self._waiting:
            name, value = self._waiting.popleft()
            # A large table is taken apart level by level, which is many times faster than a visit of each item.
            level = [value]
            while level:
                level = [inner for objects in self._unseen_by_class(level) for inner in self._add(name, objects, is_loaded)]

    def _unseen_by_class(self, values: list[Any]) -> Iterable[list[Any]]:
        by_class = defaultdict[type, list[Any]](list)
        if not SCALARS.issuperset(map(type, values)):
            for value in values:
                if type(value) not in SCALARS and (key := id(value.variables if type(value) is Globals else value)) not in self._seen:
                    # Tables have many tuples, but no cycle consists only of tuples.
                    if type(value) is not tuple:
                        self._seen[key] = value
                    by_class[type(value)].append(value)
        return by_class.values()

    def _add(self, name: str, objects: list[Any], is_loaded: bool) -> Iterable[Any]:
        """Add objects of one class to the snapshot, and return the values in them that go by the same name."""
        kind = type(objects[0])
        if kind is Globals:
            return self._add_owners("", objects, is_loaded)
        if kind is FunctionType or issubclass(kind, type | ModuleType):
            for definition in objects:
                self._add_definition(definition, is_loaded)
            return ()
        if kind is MethodType:
            self._waiting += [("self", method.__self__) for method in objects]
            return [method.__func__ for method in objects]
        if kind in (BuiltinMethodType, MethodWrapperType):
            return [method.__self__ for method in objects]
        if kind is _Cached:
            return [function.__wrapped__ for function in objects]
        if kind is partial:
            return [part for call in objects for part in (call.func, *call.args, *call.keywords.values())]
        if kind in _WRAPPERS:
            return referents(*objects)
        inner: list[Any] = []
        if issubclass(kind, CONTAINERS):
            inner = _items_of(objects)
            if issubclass(kind, MUTABLE_CONTAINERS):
                self._containers.append(_Part(name, objects, (list(map(len, objects)), inner), is_loaded))
        if _has_only_users_attributes(kind):
            return [*inner, kind, *self._add_owners(name, objects, is_loaded)]
        if issubclass(kind, CONTAINERS):
            return inner
        return [kind, *self._add_opaque(name, objects, is_loaded)]

    def _add_definition(self, definition: Any, is_loaded: bool) -> None:
        """Add a function, class or module."""
        is_function = type(definition) is FunctionType
        if owner_of(definition) is not Owner.USER:
            if is_function:  # A library's decorator holds the user's function, next to a state of its own.
                held = [*closure_of(definition).values(), *vars(definition).get("registry", {}).values()]
                self._waiting += [("", value) for value in held if type(value) is FunctionType]
            return
        if is_function:
            self._functions.append(definition)
            self._waiting.append(("", Globals(definition.__globals__)))
        elif isinstance(definition, type):
            self._waiting += [("", base) for base in definition.__bases__]
        self._add_owners("" if is_function else definition.__name__, [definition], is_loaded)

    def _add_owners(self, name: str, owners: list[Any], is_loaded: bool) -> Iterable[Any]:
        """Add objects that have variables. The variables of a single object get their own names, and those of a table are returned."""
        snapshots = list(map(_variables_of, owners))
        self._owners.append(_Part(name, owners, snapshots, is_loaded))
        if name and len(owners) > 1:
            return chain.from_iterable(map(dict.values, snapshots))
        self._waiting += [(_dotted(name, variable), value) for snapshot in snapshots for variable, value in snapshot.items()]
        return ()

    def _add_opaque(self, name: str, objects: list[Any], is_loaded: bool) -> Iterable[Any]:
        """Add objects whose state belongs to a library, and return the generators and the user's code in them."""
        kind = type(objects[0])
        hashing: object = kind.__hash__
        is_immutable = hashing not in (None, object.__hash__)
        # What a loaded model changes in itself is its own cache, and its pickle may take as long as the load.
        is_model = is_loaded and not is_generator_class(kind) and not issubclass(kind, Iterator | Buffer)
        if is_immutable or is_model or kind is LAZY_IMPORT or any(map(is_ours, kind.__mro__)):
            return ()
        held = []
        for value in objects:
            if not name_of_global_generator(value):
                checksum = _Checksum(value)
                held += checksum.left_out
                if checksum.value is not None or (is_loaded and issubclass(kind, Iterator)):
                    self._opaque.append(_Part(name, [value], checksum.value, is_loaded))
        return held

    def _accept_loaded(self, names: frozenset[str]) -> None:
        """Add the values that a lazy load has just assigned, together with its flags, such as `self.is_loaded`."""
        assigned = [
            (part.name, snapshot, name, value)
            for part in self._owners
            for owner, snapshot in zip(part.objects, part.snapshot, strict=True)
            for name, value in _variables_of(owner).items()
            if name in names and value is not snapshot.get(name) and (_value_before(owner, snapshot, name) is None or type(value) is bool)
        ]
        if all(isinstance(value, Number) for *_, value in assigned):  # Such code sets a flag or starts a count, and loads nothing.
            return
        for owner_name, snapshot, name, value in assigned:
            snapshot[name] = value
            self._loaded_names.add(name)
            self._waiting.append((_dotted(owner_name, name), value))
        self._add_waiting(is_loaded=True)

    def _effect_on_opaque(self, part: _Part) -> Effect | None:
        (value,) = part.objects
        if part.snapshot is not None and _Checksum(value).value == part.snapshot:
            return None
        if part.is_loaded:
            return Effect.TEMPORARY
        if is_generator_class(type(value)):
            return Effect.TEMPORARY if is_seeded_by(self._functions, part.name) else Effect.DRAWN
        # Any other object may only have filled a cache of its own.
        return Effect.KEPT if isinstance(value, Iterator | Buffer) else Effect.TEMPORARY


# -- variables


def _variables_of(owner: Any) -> dict[str, Any]:
    """Return a copy of the variables of a function, class, module or object, without those of Python and of libraries."""
    kind = type(owner)
    if kind is FunctionType:
        parameters = owner.__code__.co_varnames[: owner.__code__.co_argcount]
        defaults = dict(zip(reversed(parameters), reversed(owner.__defaults__ or ()), strict=False))
        return {**defaults, **(owner.__kwdefaults__ or {}), **closure_of(owner), **vars(owner)}
    if kind is Globals or issubclass(kind, ModuleType):
        variables = owner.variables if kind is Globals else vars(owner)
        return {name: value for name, value in variables.items() if not name.startswith(("__", "@"))}
    if issubclass(kind, type):
        # Libraries keep caches in the classes that inherit from theirs, as `enum.Flag` does.
        hidden = "__" if _has_only_users_attributes(owner) else "_"
        return {name: value for name, value in vars(owner).items() if not name.startswith(hidden) or type(value) is FunctionType}
    variables = dict(dictionary_of(owner) or ())
    for name, member in _special_members(kind):
        if type(member) is cached_property:
            variables.pop(name, None)
        elif (value := Slot(owner, member)[name]) is not MISSING:
            variables[name] = value
    return variables


@cached_until_reload
def _special_members(kind: type) -> list[tuple[str, Any]]:
    """Return the slots and the cached properties of a class, with their names."""
    members = [(name, member) for base in kind.__mro__ for name, member in vars(base).items() if not name.startswith("__")]
    return [(name, member) for name, member in members if type(member) in (MemberDescriptorType, cached_property)]


@cached_until_reload
def _has_only_users_attributes(kind: type) -> bool:
    """Return whether the user's code sets the attributes of a class's instances, because no library's constructor takes part."""
    if kind is SimpleNamespace:
        return True
    libraries = [base for base in kind.__mro__[:-1] if owner_of(base) is not Owner.USER and base.__module__ != "typing"]
    return kind not in (object, *libraries) and not any("__init__" in vars(base) and not issubclass(base, CONTAINERS) for base in libraries)


def _changed_variables(part: _Part, loaded_names: set[str]) -> Iterator[Change]:
    current = list(map(_variables_of, part.objects))
    if _is_equal(current, part.snapshot):
        return
    for owner, now, snapshot in zip(part.objects, current, part.snapshot, strict=True):
        before = {name: _value_before(owner, snapshot, name) for name in snapshot | now}
        # A `lazy` import replaces its placeholder on first use.
        names = [name for name in before if type(before[name]) is not LAZY_IMPORT]
        changed = [name for name in names if not _is_equal([now.get(name, MISSING)], [snapshot.get(name, MISSING)])]
        # A variable that had no value is being set up or loaded, and a flag may say that this has happened.
        sets_up = any(before[name] is None for name in changed)
        for name in changed:
            is_unset = before[name] is None or name in loaded_names or (sets_up and type(before[name]) is bool)
            only_hides = name in now and _is_equal([now[name]], [before[name]])  # It repeats the value of the class.
            yield Change(_dotted(part.name, name), Effect.TEMPORARY if part.is_loaded or is_unset or only_hides else Effect.KEPT)


def _value_before(owner: Any, snapshot: dict[str, Any], name: str) -> Any:
    """Return the value of a variable at the time of the snapshot, which an object may have had from its class, or else None."""
    if name in snapshot:
        return snapshot[name]
    classes = owner.__mro__[1:] if isinstance(owner, type) else type(owner).__mro__
    inherited = next((vars(cls)[name] for cls in classes if name in vars(cls)), None)
    return None if type(inherited) is MemberDescriptorType else inherited


def _dotted(owner: str, name: str) -> str:
    return f"{owner}.{name}" if owner else name


def _is_equal(current: list[Any], snapshot: list[Any]) -> bool:
    """Compare two lists. Python calls `==` only for items that aren't the same object, so an unchanged list needs no code of the user."""
    try:
        return current == snapshot
    except Exception:  # For example, two arrays have no truth value.
        return False


# -- containers


def _items_of(containers: list[Any]) -> list[Any]:
    """Return the items of containers of one class, in order. For mappings, return all keys followed by all values."""
    items = list(chain.from_iterable(containers))
    if isinstance(containers[0], Mapping):
        items += chain.from_iterable(mapping.values() for mapping in containers)
    return items


def _effect_on_containers(part: _Part) -> Effect | None:
    lengths, items = part.snapshot
    if list(map(len, part.objects)) == lengths and _is_equal(_items_of(part.objects), items):
        return None
    return Effect.TEMPORARY if part.is_loaded or _has_only_gained_defaults(part) else Effect.KEPT


def _has_only_gained_defaults(part: _Part) -> bool:
    """Return whether lookups of missing keys in a `defaultdict` explain all changes."""
    lengths, items = part.snapshot
    if not all(isinstance(table, defaultdict) and table.default_factory for table in part.objects):
        return False
    earlier = []
    for table, length in zip(part.objects, lengths, strict=True):
        earlier.append(dict(islice(table.items(), length)))
        added = list(islice(table.values(), length, None))
        if added and not _is_equal(added, [table.default_factory()] * len(added)):
            return False
    return _is_equal(_items_of(earlier), items)


# -- the objects of libraries


class _Checksum(pickle.Pickler):
    """Computes a checksum of an object's pickle, which has the state that matters in the opinion of its library.

    Attributes:
        value: the checksum, or None if the object can't be pickled.
        left_out: the generators and the user's definitions that the object holds. They need a snapshot of their own.
    """

    def __init__(self, subject: Any) -> None:
        super().__init__(SimpleNamespace(write=self._add), protocol=5, buffer_callback=lambda buffer: self._add(buffer.raw()))
        self.value: int | None = None
        self.left_out: list[Any] = []
        self._subject = subject
        self._crc = 0
        with suppress(Exception):  # `__reduce__` may raise anything.
            self.dump(subject)
            self.value = self._crc

    def _add(self, data: Buffer) -> None:
        self._crc = zlib.crc32(data, self._crc)

    def reducer_override(self, obj: Any) -> Any:
        is_users_definition = isinstance(obj, FunctionType | type | ModuleType) and owner_of(obj) is Owner.USER
        if is_users_definition or (is_generator_class(type(obj)) and not is_generator_class(type(self._subject))):
            self.left_out.append(obj)
            return int, ()
        return NotImplemented
