"""Finds the functions and values that the user's code can reach, without running any of it.

From a function, the walk goes to the values of its names (`paths.py`). From an object, it goes to the attributes that any reached code
may use (`escapes.py`). It repeats both steps until it finds nothing new.

The walk does not read the code of libraries. But it searches their objects and closures, because these may hold functions of the user.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache, partial
from types import (
    BuiltinFunctionType,
    CodeType,
    CoroutineType,
    FrameType,
    FunctionType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
)
from typing import Any

from bloompy.base.lazy_imports import LAZY_IMPORT
from bloompy.base.user_code.bytecode import names_in
from bloompy.base.user_code.escapes import CONSTRUCTORS, REFLECTION, EscapedObjects
from bloompy.base.user_code.names import WRITING_METHODS, Names, Use
from bloompy.base.user_code.objects import (
    CONTAINERS,
    MISSING,
    MUTABLE_CONTAINERS,
    SCALARS,
    container_type,
    contents_of,
    dictionary_of,
    is_users_variable,
    items_of,
    members_of,
    referents,
    value_in,
    variables_of,
)
from bloompy.base.user_code.ownership import Owner, home_of, is_users, module_of, owner_of
from bloompy.base.user_code.paths import PathFollower
from bloompy.base.user_code.reached import BlindSpot, Reached
from bloompy.base.user_code.variables import Variable, cells_of, closure_of, looks_up_computed_names, variable_of

THOROUGH_ITEMS = 1_000_000
"""The default budget of a walk. Using it up takes some seconds."""
QUICK_ITEMS = 10_000
"""The budget of a walk that nobody should notice."""
_MANY_OBJECTS = 1_000
"""Of a container with more objects than this, the walk reports the code, but not each value."""
_TABLE_DEPTH = 4
"""How many levels of such a container it takes apart at once."""
_COST_PER_OBJECT = 10
"""An object or a mutable container uses as much of a walk's budget as this many items."""

_CACHED_FUNCTION: Any = type(cache(len))
_WRAPPER_MODULES = frozenset({
    "argparse", "builtins", "collections", "configparser", "functools", "operator", "string", "string.templatelib", "types",
})  # fmt: skip
"""The objects and closures of these modules only hold what the user gave them. Those of others have an internal state."""
_UNSEARCHED_MODULES = frozenset({"_asyncio", "asyncio", "logging"})
"""The objects of these modules lead to the whole process, and no result depends on what they hold."""


class Walk:
    """One search. Give it starting points with the methods `add…`, call `run`, and then read its attributes.

    Args:
        max_items: the budget for the items of containers. Objects have a second budget.
        stop: returns True for a value that the walk must report, but not look into.
        is_exhaustive: follow all that each object refers to, whether or not any code uses it.
        enters_installed: also read the functions of installed packages that the user's code calls directly.

    Attributes:
        reached: the values. A value can occur more than once. Numbers and texts inside containers and code are left out.
        code: each function whose code the walk has read, with the names in that code.
        blind_spots: the places behind which it could not see.
        homes: the projects that count as the user's, even if they are installed.
        paths: has the variables and attributes that the walk has read.
    """

    def __init__(
        self,
        max_items: int = THOROUGH_ITEMS,
        stop: Callable[[Reached], bool] | None = None,
        is_exhaustive: bool = False,
        enters_installed: bool = False,
    ) -> None:
        self.reached: list[Reached] = []
        self.code: list[tuple[Reached, Names]] = []
        self.blind_spots: list[BlindSpot] = []
        self.homes: set[str] = set()
        self.paths = PathFollower(self.homes)
        self._stop = stop
        self._is_exhaustive = is_exhaustive
        self._enters_installed = enters_installed
        self._item_budget = max_items
        self._object_budget = min(max_items, 10 * QUICK_ITEMS)
        self._escapes = EscapedObjects(self.paths)
        self._rule_globals: dict[int, dict[str, Any]] = {}
        self._seen: set[tuple[Any, ...]] = set()  # `reached` keeps the objects alive, so none of their ids is reused
        self._charged: set[int] = set()

    def add(self, value: Any, name: str = "") -> None:
        """Begin at a value, such as a function."""
        self.paths.waiting.append(Reached(value, name))

    def add_method(self, instance: Any, name: str) -> None:
        """Begin at a method of an object."""
        self.paths.follow(Reached(instance, name), (name,))

    def add_instances(self, cls: type) -> None:
        """Assume that the code gets instances of a class, as a rule does from a column."""
        self._escapes.add_class(Reached(cls, cls.__name__))

    def add_rule(
        self,
        names: Names,
        module_globals: dict[str, Any],
        closure: Mapping[str, Any],
        params: Mapping[str, Any],
        methods: Mapping[str, Any],
    ) -> None:
        """Begin at the names of a rule. The other arguments have the values of these names."""
        if id(module_globals) not in self._rule_globals:
            self._rule_globals[id(module_globals)] = module_globals
            self.homes.add(home_of(str(module_globals.get("__name__", ""))))
        self._escapes.note_names(names)
        for use in names.uses:
            if use.origin == "self":
                value = methods.get(use.path[1], value_in(params, use.path[1]))
                is_method = use.path[1] in methods
                self.paths.follow(Reached(value, ".".join(use.path), use=use, is_direct=is_method), use.path[2:])
            else:
                self._follow_variable(variable_of(use, module_globals, closure), use, None, is_direct=True)

    def run(self) -> Walk:
        """Follow everything that the starting points lead to, and return this walk."""
        while True:
            while self.paths.waiting:
                self._visit(self.paths.waiting.popleft())
            self._escapes.follow()
            if not self.paths.waiting:
                return self

    # -- values

    def _visit(self, reached: Reached) -> None:
        """Report a value, and schedule what it leads to."""
        self.reached.append(reached)
        value = reached.value
        kind = type(value)
        if kind is str:
            self._escapes.note_text(value)
        if kind in SCALARS or value is MISSING or (self._stop is not None and self._stop(reached)):
            return
        if kind is LAZY_IMPORT:
            if not reached.is_internal:
                self.blind_spots.append(BlindSpot(reached, "comes from a lazy import that has failed"))
            return
        if reached.is_internal and reached.use is not None and kind not in (FunctionType, MethodType, _CACHED_FUNCTION):
            return  # In the code of an installed package, only calls of plain functions count.
        if looks_up_computed_names(value):
            self._follow_computed_lookup(reached)
            return
        is_type_test = reached.use is not None and reached.use.is_type_test
        key = id(value), id(reached.receiver), reached.is_direct, reached.is_internal, reached.is_behind_function, is_type_test
        if key in self._seen:
            return
        self._seen.add(key)
        self._escapes.computes_attributes |= id(value) in REFLECTION or id(kind) in REFLECTION
        if kind is FunctionType:
            self._follow_function(reached)
        elif kind is weakref.ref:
            self.paths.add_parts(reached, [value()])
        elif self._is_exhaustive:
            self._follow_everything(reached)
        elif kind is MethodType:
            self.paths.waiting.append(reached.part(value.__func__)._replace(receiver=value.__self__, is_direct=reached.is_direct))
            if type(value.__func__) is not FunctionType:
                self.paths.add_parts(reached, [value.__self__])
        elif kind is BuiltinFunctionType:
            if not issubclass(type(value.__self__), ModuleType | type) and value.__name__ not in WRITING_METHODS:
                self.paths.add_parts(reached, [value.__self__])
        elif issubclass(kind, ModuleType):
            self._escapes.add(reached, dictionary_of(value) or (), not is_users(value, self.homes)).implicit.add("__getattr__")
        elif issubclass(kind, type):
            self._follow_class(reached, is_type_test)
        else:
            if issubclass(kind, CONTAINERS):
                self._follow_items(reached)
            if kind not in CONTAINERS:
                self._follow_instance(reached)

    def _can_afford(self, reached: Reached, cost: int, is_object: bool = False) -> bool:
        """Charge a value to a budget, but only once. If that is used up, note a blind spot and return False."""
        if id(reached.value) in self._charged:
            return True
        if cost > (self._object_budget if is_object else self._item_budget):
            self.blind_spots.append(BlindSpot(reached, "has too many objects to search"))
            return False
        self._charged.add(id(reached.value))
        if is_object:
            self._object_budget -= cost
        else:
            self._item_budget -= cost + _COST_PER_OBJECT * (type(reached.value) in MUTABLE_CONTAINERS and not self._is_exhaustive)
        return True

    def _follow_items(self, reached: Reached) -> None:
        container = reached.value
        if not self._can_afford(reached, container_type(container).__len__(container), reached.is_internal):
            return
        items = items_of(container)
        if SCALARS.issuperset(map(type, items)):
            return
        objects = [item for item in items if type(item) not in SCALARS and not _is_plain_row(item)]
        if len(objects) > _MANY_OBJECTS:
            # Views compare nested containers for as long as their budget lasts, so these are reported, too.
            nested = [item for item in objects[:_MANY_OBJECTS] if issubclass(type(item), MUTABLE_CONTAINERS)]
            objects = [*nested, *self._code_in(objects)]
        self.paths.add_parts(reached, objects)

    def _code_in(self, level: list[Any]) -> list[Any]:
        """Return what can lead to code in a large table: one instance of each class, and all functions and objects of libraries.

        This takes the table apart level by level, which is many times faster than a visit of each object.
        """
        kept = []
        for _ in range(_TABLE_DEPTH):
            samples = dict(zip(map(type, level), level, strict=True))
            records = {kind for kind in samples if _is_record(kind, self.homes)}
            kept += [sample for kind, sample in samples.items() if kind in records and kind not in CONTAINERS]
            distinct = {id(value): value for value in level if type(value) not in SCALARS}.values()
            kept += [value for value in distinct if type(value) not in records]
            parts = referents(*(value for value in distinct if type(value) in records))
            # Each instance refers to its class, but that does not mean that any code calls the class.
            classes = set(map(id, records))
            level = [part for part in parts if type(part) not in SCALARS and id(part) not in classes]
        return [*kept, *level]

    def _follow_everything(self, reached: Reached) -> None:
        """Follow all that an object, or a module or class of the user, refers to."""
        value = reached.value
        if not issubclass(type(value), ModuleType | type):
            # Python creates the dict of an instance on first use. From then on, the instance refers to that instead of the attributes.
            dictionary_of(value)
            parts = referents(value)
        elif not is_users(value, self.homes):
            return
        elif isinstance(value, type):
            parts = [type(value), *value.__bases__, *members_of(value).values()]
        else:
            parts = list(variables_of(value).values())
        if self._can_afford(reached, len(parts)):
            self.paths.add_parts(reached, parts)

    def _follow_class(self, reached: Reached, is_type_test: bool) -> None:
        """Follow a class, of which the code may create instances."""
        cls = reached.value
        if not is_users(cls, self.homes):
            if not is_type_test and not reached.is_internal and module_of(cls) != "builtins":
                self._escapes.add(reached, {name for base in cls.__mro__[:-1] for name in vars(base)}, is_library=True)
            return
        escaped = self._escapes.add_class(reached)
        self._escapes.add_class(reached.part(type(cls)))
        if not is_type_test:
            escaped.implicit |= CONSTRUCTORS
            self.paths.add_parts(reached, [member._value_ for member in vars(cls).get("_member_map_", {}).values()])  # of an enum

    def _follow_instance(self, reached: Reached) -> None:
        """Follow an object that is neither a function, a class, a module nor a plain container."""
        value = reached.value
        kind = type(value)
        is_library = not is_users(kind, self.homes)
        if is_library and not _may_hold_functions(kind):
            return
        if not is_library:
            self._escapes.add_class(reached.part(kind))
        if not self._can_afford(reached, _COST_PER_OBJECT, is_object=True):
            return
        attributes = dictionary_of(value)
        slots = [name for base in kind.__mro__ for name, member in vars(base).items() if type(member) is MemberDescriptorType]
        escaped = self._escapes.add(reached, [*(attributes or ()), *(name for name in slots if not name.startswith("__"))], is_library)
        is_wrapper = module_of(kind) in _WRAPPER_MODULES
        if is_wrapper or (not is_library and self._escapes.has_active_base(kind)):
            escaped.implicit |= {name for name in escaped.unread if not name.startswith("__")}
        self._follow_wrapped(reached, value.func if kind is partial else value_in(attributes or {}, "__wrapped__"))
        if is_library and not issubclass(kind, CONTAINERS) and kind is not _CACHED_FUNCTION:  # The rest of that is its cache.
            parts = [part for part in contents_of(value) if part is not kind and not (is_wrapper and part is attributes)]
            if kind is partial:
                parts = [*value.args, *value.keywords.values()]
            self.paths.add_parts(reached, parts, is_internal=not is_wrapper)

    def _follow_wrapped(self, wrapper: Reached, wrapped: Any) -> None:
        if wrapped is not MISSING:
            self.paths.waiting.append(wrapper.part(wrapped)._replace(is_direct=wrapper.is_direct))

    # -- functions

    def _follow_function(self, reached: Reached) -> None:
        """Follow the names in a function of the user, and the values that any function holds."""
        function = reached.value
        attributes = vars(function)
        defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
        self._follow_wrapped(reached, value_in(attributes, "__wrapped__"))
        if self._is_exhaustive:
            self.paths.add_parts(reached, cells_of(function).values())
        if not is_users(function, self.homes):
            if self._enters_installed and reached.is_direct and owner_of(function) is Owner.INSTALLED:
                self._follow_code(reached._replace(is_internal=True))
            is_internal = module_of(function) not in _WRAPPER_MODULES and not self._is_exhaustive
            self.paths.add_parts(reached, [*closure_of(function).values(), *attributes.values()], is_internal)
            self._let_receiver_escape(reached)
            return
        inside = reached._replace(is_internal=False, is_behind_function=not self._is_exhaustive)
        self.paths.waiting += map(inside.part, defaults)
        if self._is_exhaustive:
            self.paths.add_parts(inside, [attributes])
        elif attributes:
            self._escapes.add(inside, attributes)
        self._follow_code(inside)

    def _follow_code(self, reached: Reached) -> None:
        function = reached.value
        names = names_in(function.__code__)
        self.code.append((reached, names))
        if not reached.is_internal:
            self._escapes.note_names(names)
        if self._is_exhaustive and names.mentions("__subclasses__"):
            self.blind_spots.append(BlindSpot(reached, "uses classes that only a run can tell"))
        cells = cells_of(function)
        # A decorator's own code often measures or logs, and leaves the result alone.
        is_direct = reached.is_direct and "__wrapped__" not in vars(function)
        if not function.__code__.co_argcount:
            self._let_receiver_escape(reached)  # It is in `*args`.
        for use in names.uses:
            if use.origin != "self":
                self._follow_variable(variable_of(use, function.__globals__, cells), use, reached, is_direct, names.assigned)
            elif reached.receiver is MISSING:
                self.paths.attributes.update(use.path[1:])
            else:
                # Only a bound method has a `self` that is certain, and a param of that object may be replaced.
                is_method = len(use.path) > 1 and reached.use is None and use.path[1] not in (dictionary_of(reached.receiver) or ())
                start = reached.part(reached.receiver, ".".join(use.path))
                self.paths.follow(start._replace(use=use, is_direct=is_direct and is_method), use.path[1:])
            if use.path == ("super",):
                self._follow_super(reached, names.attributes)
            elif use.path[-1] in ("locals", "vars", "eval", "exec", "_getframe", "currentframe"):
                self._let_receiver_escape(reached)

    def _let_receiver_escape(self, method: Reached) -> None:
        if method.receiver is not MISSING:
            self.paths.add_parts(method, [method.receiver])

    def _follow_super(self, method: Reached, names: Iterable[str]) -> None:
        """Follow what `super().name` would give inside a method, for each of `names`."""
        receiver = method.receiver
        classes = (receiver if issubclass(type(receiver), type) else type(receiver)).__mro__
        defining_class = closure_of(method.value).get("__class__")
        if defining_class not in classes:
            self._escapes.inherited.update(names)
            return
        for name in names:
            member = self.paths.class_member(classes[classes.index(defining_class) + 1 :], name)
            if member is not MISSING:
                self.paths.waiting.append(self.paths.bound(method.part(receiver, name), member))

    def _follow_computed_lookup(self, reached: Reached) -> None:
        """Note a blind spot such as `eval`, and follow what it most likely finds: the globals of its function, and modules in texts."""
        self.blind_spots.append(BlindSpot(reached, "looks up names that only a run can tell"))
        self._escapes.computed_lookup = reached
        if self._is_exhaustive or reached.value not in (eval, exec, globals):
            return
        self._escapes.computes_attributes = True
        function = None if reached.parent is None else reached.parent.value
        for namespace in [function.__globals__] if type(function) is FunctionType else self._rule_globals.values():
            if ("globals", id(namespace)) in self._seen:
                continue
            self._seen.add(("globals", id(namespace)))
            for name in filter(is_users_variable, list(namespace)):
                value = self.paths.look_up(namespace, namespace, name)
                self.paths.waiting.append(reached.part(value, name)._replace(is_behind_function=True))

    def _follow_variable(
        self, variable: Variable, use: Use, function: Reached | None, is_direct: bool, assigned: Sequence[str] = ()
    ) -> None:
        """Follow a path that begins with a variable of a function, or of a rule if `function` is None. `assigned` is as in `Names`."""
        self.paths.record(variable.lookups, assigned)
        name = ".".join(use.path)
        is_internal = function is not None and function.is_internal
        is_behind_function = function is not None and function.is_behind_function
        reached = Reached(variable.value, name, function, use, variable.library_name, MISSING, is_direct, is_internal, is_behind_function)
        if variable.unloaded:
            self.blind_spots.append(BlindSpot(reached, f"is in the module {variable.unloaded}, and that is not imported yet"))
        if not self._is_exhaustive:
            self.paths.follow(reached, variable.attributes)
        elif not variable.library_name or looks_up_computed_names(variable.value):  # The globals of libraries are mostly caches.
            self.paths.waiting.append(reached)


def _is_plain_row(value: Any) -> bool:
    return type(value) is tuple and len(value) <= _MANY_OBJECTS and SCALARS.issuperset(map(type, value))


def _is_record(kind: type, homes: set[str]) -> bool:
    """Return whether the instances of a class differ only in data, and in the objects that they refer to."""
    if kind in CONTAINERS or module_of(kind) in ("datetime", "decimal", "uuid"):
        return True
    return not issubclass(kind, ModuleType | type) and is_users(kind, homes)


def _may_hold_functions(kind: type) -> bool:
    """Return whether it is worth searching the instances of a library's class."""
    if owner_of(kind) is Owner.BLOOMPY:
        return issubclass(kind, Mapping)
    return kind not in (CodeType, CoroutineType, FrameType) and home_of(module_of(kind)) not in _UNSEARCHED_MODULES
