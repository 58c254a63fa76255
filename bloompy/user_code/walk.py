"""Finds the functions and values that the user's code can reach, without running any of it.

A path such as `settings.limit` leads to exactly one value. But if code passes an object on, the walk cannot know who gets it. Such an
object *escapes*. Of an escaped object, the walk follows the special methods, and each attribute that any reached code uses of an unknown
value. This is rapid type analysis (Bacon and Sweeney, OOPSLA 1996). If some code computes the names of attributes, it follows them all.

The walk does not read the code of libraries. But it searches their objects and closures, because these may hold functions of the user.
"""

from __future__ import annotations

import operator
import re
import sys
import weakref
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from contextvars import ContextVar
from functools import cached_property, partial
from types import (
    BuiltinFunctionType,
    ClassMethodDescriptorType,
    CodeType,
    CoroutineType,
    FrameType,
    FunctionType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
)
from typing import Any, NamedTuple

from attrs import Factory, define

from bloompy.user_code.bytecode import names_in
from bloompy.user_code.names import WRITING_METHODS, Names, Path, Use
from bloompy.user_code.objects import (
    CONTAINERS,
    MISSING,
    MUTABLE_CONTAINERS,
    SCALARS,
    Slot,
    container_type,
    dictionary_of,
    items_of,
    members_of,
    referents,
    value_in,
)
from bloompy.user_code.ownership import HEAP_TYPE, Owner, home_of, is_users, module_of, owner_of
from bloompy.user_code.variables import Lookup, Variable, cells_of, closure_of, looks_up_computed_names, through_modules, variable_of

THOROUGH_ITEMS = 1_000_000
"""The default budget of a walk. Using it up takes some seconds."""
QUICK_ITEMS = 10_000
"""The budget of a walk that nobody should notice."""
_COST_PER_OBJECT = 10
"""An object or a mutable container uses as much of a walk's budget as this many items."""

_REFLECTION = frozenset(map(id, (getattr, hasattr, vars, operator.attrgetter, operator.methodcaller)))
_REFLECTIVE_NAMES = frozenset({"__dict__", "__getattribute__", "asdict", "astuple", "getmembers", "getattr_static"})
"""Code that has one of the functions in `_REFLECTION`, or uses one of these names, can read any attribute."""
_CONSTRUCTORS = frozenset({"__new__", "__init__", "__post_init__", "__attrs_post_init__", "__struct_defaults__", "_missing_"})
_PROTOCOL_NAMES = frozenset({"keys", "read", "readline", "write", "_value_"})
"""The attributes with ordinary names that Python's own functions use of any object."""
_PASSIVE_MODULES = frozenset({"abc", "builtins", "enum", "msgspec", "typing"})
"""The base classes from these modules use nothing of a subclass but its special methods."""
_WRAPPER_MODULES = frozenset({"argparse", "builtins", "collections", "configparser", "functools", "operator", "string", "types"})
"""The objects and closures of these modules only hold what the user gave them. Those of others have an internal state."""
_UNSEARCHED_MODULES = frozenset({"_asyncio", "asyncio", "logging"})
"""The objects of these modules lead to the whole process, and no result depends on what they hold."""
_FORMAT_FIELD = re.compile(r"\{\w*\.([\w.]+)")


class Reached(NamedTuple):
    """A value, and the way in which the walk came to it.

    Attributes:
        value: the value. It is `MISSING` if a name has none yet.
        name: the last step as the source spells it, such as "time.time". It is "" for an item, or another part without a name.
        parent: the value before that step. It is None if a rule names the value, or the walk began here.
        use: the use of the name, if code names the value.
        library_name: a name such as "datetime.datetime.now", if the value is an attribute of a library's module or class.
        receiver: for a function, its `self` if that is known. Otherwise `MISSING`.
        is_direct: whether nothing but plain functions, each named by the one before, lie on the way.
        is_internal: whether the value is a part of the internal state of a library's object.
        is_behind_function: whether a function of the user lies on the way.
    """

    value: Any
    name: str = ""
    parent: Reached | None = None
    use: Use | None = None
    library_name: str = ""
    receiver: Any = MISSING
    is_direct: bool = False
    is_internal: bool = False
    is_behind_function: bool = False

    def part(self, value: Any, name: str = "", is_internal: bool = False) -> Reached:
        """Return the way to a value that this one holds."""
        return Reached(value, name, self, None, "", MISSING, False, is_internal or self.is_internal, self.is_behind_function)

    def chain(self) -> list[str]:
        """Return the names of all steps, from the start of the walk to this value."""
        names = []
        step: Reached | None = self
        while step is not None:
            names.append(step.name)
            step = step.parent
        return [name for name in reversed(names) if name]


class BlindSpot(NamedTuple):
    """A place behind which the walk could not see everything. `reason` is a phrase such as "is too large to search"."""

    place: Reached
    reason: str

    def __str__(self) -> str:
        return f"{' → '.join(self.place.chain()) or 'a value'}, which {self.reason}"


@define
class _Escaped:
    """An object, class or module that has escaped.

    Attributes:
        reached: the way to it.
        unread: the names of its attributes that the walk has not followed yet.
        is_library: whether only attributes that the user's code spells out count.
        implicit: the attributes that Python or a library uses, although no code of the user names them.
    """

    reached: Reached
    unread: set[str]
    is_library: bool = False
    implicit: set[str] = Factory(set)


class Walk:
    """One search. Give it starting points with the methods `add…`, call `run`, and then read its attributes.

    Args:
        max_items: the budget for the items of containers. Objects have a second budget of the same size.
        stop: returns True for a value that the walk must report, but not look into.
        is_exhaustive: follow all that each object refers to, whether or not any code uses it.
        enters_installed: also read the functions of installed packages that the user's code calls directly.

    Attributes:
        reached: the values. A value can occur more than once. Numbers and texts inside containers and code are left out.
        code: each function whose code the walk has read, with the names in that code.
        lookups: the variables and attributes that it has read, by the id of their owner and their name.
        inputs: the keys of the lookups that some code spells out, and does not assign itself.
        assigned: the keys of the global and nonlocal variables that a function both reads and assigns.
        blind_spots: the places behind which it could not see.
        homes: the projects that count as the user's, even if they are installed.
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
        self.lookups: dict[tuple[int, str], Lookup] = {}
        self.inputs: set[tuple[int, str]] = set()
        self.assigned: set[tuple[int, str]] = set()
        self.blind_spots: list[BlindSpot] = []
        self.homes: set[str] = set()
        self._stop = stop
        self._is_exhaustive = is_exhaustive
        self._enters_installed = enters_installed
        self._item_budget = max_items
        self._object_budget = max_items
        self._waiting = deque[Reached]()
        self._seen: set[tuple[Any, ...]] = set()  # `reached` keeps the objects alive, so none of their ids is reused
        self._charged: set[int] = set()
        self._escaped: dict[int, _Escaped] = {}
        self._attributes = set[str]()  # what code uses of unknown values
        self._inherited = set[str]()  # what code may use through `super()` of an unknown `self`
        self._texts = set[str]()
        self._computes_attributes = False
        self._computed_lookup: Reached | None = None

    def add(self, value: Any, name: str = "") -> None:
        """Begin at a value, such as a function."""
        self._waiting.append(Reached(value, name))

    def add_method(self, instance: Any, name: str) -> None:
        """Begin at a method of an object."""
        self._follow_attributes(Reached(instance, name), (name,))

    def add_instances(self, cls: type) -> None:
        """Assume that the code gets instances of a class, as a rule does from a column."""
        self._open_class(Reached(cls, cls.__name__))

    def add_rule(
        self,
        names: Names,
        module_globals: dict[str, Any],
        closure: Mapping[str, Any],
        params: Mapping[str, Any],
        methods: Mapping[str, Any],
    ) -> None:
        """Begin at the names of a rule. The other arguments have the values of these names."""
        self.homes.add(home_of(str(module_globals.get("__name__", ""))))
        self._note_names(names)
        for use in names.uses:
            if use.origin == "self":
                value = methods.get(use.path[1], value_in(params, use.path[1]))
                is_method = use.path[1] in methods
                self._follow_attributes(Reached(value, ".".join(use.path), use=use, is_direct=is_method), use.path[2:])
            else:
                self._follow_variable(variable_of(use, module_globals, closure), use, None, is_direct=True)

    def run(self) -> Walk:
        """Follow everything that the starting points lead to, and return this walk."""
        while True:
            while self._waiting:
                self._visit(self._waiting.popleft())
            self._follow_escaped()
            if not self._waiting:
                return self

    # -- values

    def _visit(self, reached: Reached) -> None:
        """Report a value, and schedule what it leads to."""
        self.reached.append(reached)
        value = reached.value
        kind = type(value)
        if kind is str:
            self._note_text(value)
        if kind in SCALARS or value is MISSING or (self._stop is not None and self._stop(reached)):
            return
        if looks_up_computed_names(value):
            self._follow_computed_lookup(reached)
            return
        is_type_test = reached.use is not None and reached.use.is_type_test
        key = id(value), id(reached.receiver), reached.is_direct, reached.is_internal, reached.is_behind_function, is_type_test
        if key in self._seen:
            return
        self._seen.add(key)
        self._computes_attributes |= id(value) in _REFLECTION or id(kind) in _REFLECTION
        if kind is FunctionType:
            self._follow_function(reached)
        elif kind is weakref.ref:
            self._add_parts(reached, [value()])
        elif self._is_exhaustive:
            self._follow_everything(reached)
        elif kind is MethodType:
            self._waiting.append(reached.part(value.__func__)._replace(receiver=value.__self__, is_direct=reached.is_direct))
            if type(value.__func__) is not FunctionType:
                self._add_parts(reached, [value.__self__])
        elif kind is BuiltinFunctionType:
            if not issubclass(type(value.__self__), ModuleType | type) and value.__name__ not in WRITING_METHODS:
                self._add_parts(reached, [value.__self__])
        elif issubclass(kind, ModuleType):
            self._escape(reached, dictionary_of(value) or (), not is_users(value, self.homes)).implicit.add("__getattr__")
        elif issubclass(kind, type):
            self._follow_class(reached, is_type_test)
        else:
            if issubclass(kind, CONTAINERS):
                self._follow_items(reached)
            if kind not in CONTAINERS:
                self._follow_instance(reached)

    def _add_parts(self, reached: Reached, parts: Iterable[Any], is_internal: bool = False) -> None:
        is_container = issubclass(type(reached.value), CONTAINERS)
        self._waiting += [reached.part(part, "", is_internal) for part in parts if type(part) not in SCALARS or not is_container]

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
        if self._can_afford(reached, container_type(container).__len__(container), reached.is_internal):
            items = items_of(container)
            if not SCALARS.issuperset(map(type, items)):
                self._add_parts(reached, items)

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
            parts = [part for name, part in vars(value).items() if is_users_variable(name)]
        if self._can_afford(reached, len(parts)):
            self._add_parts(reached, parts)

    def _follow_class(self, reached: Reached, is_type_test: bool) -> None:
        """Follow a class, of which the code may create instances."""
        cls = reached.value
        if not is_users(cls, self.homes):
            if not is_type_test and not reached.is_internal and module_of(cls) != "builtins":
                self._escape(reached, {name for base in cls.__mro__[:-1] for name in vars(base)}, is_library=True)
            return
        escaped = self._open_class(reached)
        self._open_class(reached.part(type(cls)))
        if not is_type_test:
            escaped.implicit |= _CONSTRUCTORS
            self._add_parts(reached, [member._value_ for member in vars(cls).get("_member_map_", {}).values()])  # of an enum

    def _follow_instance(self, reached: Reached) -> None:
        """Follow an object that is neither a function, a class, a module nor a plain container."""
        value = reached.value
        kind = type(value)
        is_library = not is_users(kind, self.homes)
        if is_library and not _may_hold_functions(kind):
            return
        if not is_library:
            self._open_class(reached.part(kind))
        if not self._can_afford(reached, _COST_PER_OBJECT, is_object=True):
            return
        attributes = dictionary_of(value)
        slots = [name for base in kind.__mro__ for name, member in vars(base).items() if type(member) is MemberDescriptorType]
        escaped = self._escape(reached, [*(attributes or ()), *(name for name in slots if not name.startswith("__"))], is_library)
        is_wrapper = module_of(kind) in _WRAPPER_MODULES
        if is_wrapper or (not is_library and self._has_active_base(kind)):
            escaped.implicit |= {name for name in escaped.unread if not name.startswith("__")}
        self._follow_wrapped(reached, value.func if kind is partial else value_in(attributes or {}, "__wrapped__"))
        if is_library and not issubclass(kind, CONTAINERS) and kind.__name__ != "_lru_cache_wrapper":  # The rest of that is its cache.
            parts = [part for part in _contents_of(value) if part is not kind and not (is_wrapper and part is attributes)]
            if kind is partial:
                parts = [*value.args, *value.keywords.values()]
            self._add_parts(reached, parts, is_internal=not is_wrapper)

    def _follow_wrapped(self, wrapper: Reached, wrapped: Any) -> None:
        if wrapped is not MISSING:
            self._waiting.append(wrapper.part(wrapped)._replace(is_direct=wrapper.is_direct))

    # -- functions

    def _follow_function(self, reached: Reached) -> None:
        """Follow the names in a function of the user, and the values that any function holds."""
        function = reached.value
        attributes = vars(function)
        defaults = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
        self._follow_wrapped(reached, value_in(attributes, "__wrapped__"))
        if self._is_exhaustive:
            self._add_parts(reached, cells_of(function).values())
        is_entered = self._enters_installed and reached.is_direct and owner_of(function) in (Owner.INSTALLED, Owner.BLOOMPY)
        if not is_users(function, self.homes) and not (is_entered and not module_of(function).startswith("bloompy.")):
            is_internal = module_of(function) not in _WRAPPER_MODULES and not self._is_exhaustive
            self._add_parts(reached, [*closure_of(function).values(), *attributes.values()], is_internal)
            self._let_receiver_escape(reached)
            return
        inside = reached._replace(is_internal=False, is_behind_function=not self._is_exhaustive)
        self._waiting += map(inside.part, defaults)
        if self._is_exhaustive:
            self._add_parts(inside, [attributes])
        elif attributes:
            self._escape(inside, attributes)
        self._follow_code(inside)

    def _follow_code(self, reached: Reached) -> None:
        function = reached.value
        names = names_in(function.__code__)
        self.code.append((reached, names))
        self._note_names(names)
        cells = cells_of(function)
        # A decorator's own code often measures or logs, and leaves the result alone.
        is_direct = reached.is_direct and "__wrapped__" not in vars(function)
        if not function.__code__.co_argcount:
            self._let_receiver_escape(reached)  # It is in `*args`.
        for use in names.uses:
            if use.origin != "self":
                self._follow_variable(variable_of(use, function.__globals__, cells), use, reached, is_direct)
            elif reached.receiver is MISSING:
                self._attributes.update(use.path[1:])
            else:
                is_method = len(use.path) > 1 and reached.use is None and use.path[1] not in (dictionary_of(reached.receiver) or ())
                start = reached.part(reached.receiver, ".".join(use.path))
                self._follow_attributes(start._replace(use=use, is_direct=is_direct and is_method), use.path[1:])
            if use.path == ("super",):
                self._follow_super(reached, names.attributes)
            elif use.path[-1] in ("locals", "vars", "eval", "exec", "_getframe", "currentframe"):
                self._let_receiver_escape(reached)

    def _let_receiver_escape(self, method: Reached) -> None:
        if method.receiver is not MISSING:
            self._add_parts(method, [method.receiver])

    def _follow_super(self, method: Reached, names: Iterable[str]) -> None:
        """Follow what `super().name` would give inside a method, for each of `names`."""
        receiver = method.receiver
        classes = (receiver if issubclass(type(receiver), type) else type(receiver)).__mro__
        defining_class = closure_of(method.value).get("__class__")
        if defining_class not in classes:
            self._inherited.update(names)
            return
        for name in names:
            member = self._class_member(classes[classes.index(defining_class) + 1 :], name)
            if member is not MISSING:
                self._waiting.append(self._bound(method.part(receiver, name), member))

    def _note_names(self, names: Names) -> None:
        self._attributes.update(names.attributes)
        for use in names.uses:
            self._computes_attributes |= use.path[-1] in _REFLECTIVE_NAMES
            if use.path[-1] in ("replace", "evolve"):  # These functions build a new instance of a data class.
                self._attributes.update(("__post_init__", "__attrs_post_init__"))
        for constant in names.constants:
            if type(constant) is str:
                self._note_text(constant)

    def _note_text(self, text: str) -> None:
        """Remember a text, because it may name an attribute or a module."""
        self._texts.add(text)
        if "{" in text:
            self._attributes.update(name for path in _FORMAT_FIELD.findall(text) for name in path.split("."))

    def _follow_computed_lookup(self, reached: Reached) -> None:
        """Note a blind spot such as `eval`, and follow what it most likely finds: the globals of its function, and modules in texts."""
        self.blind_spots.append(BlindSpot(reached, "looks up names that only a run can tell"))
        self._computed_lookup = reached
        if reached.value in (eval, exec, globals) and reached.parent is not None and type(reached.parent.value) is FunctionType:
            self._computes_attributes = True
            namespace = reached.parent.value.__globals__
            for name in filter(is_users_variable, list(namespace)):
                self._waiting.append(reached.part(self._look_up(namespace, namespace, name), name))

    # -- paths

    def _follow_variable(self, variable: Variable, use: Use, function: Reached | None, is_direct: bool) -> None:
        """Follow a path that begins with a variable of a function, or of a rule if `function` is None."""
        self._record(variable.lookups, () if function is None else names_in(function.value.__code__).assigned)
        is_behind_function = function is not None and function.is_behind_function
        reached = Reached(
            variable.value, ".".join(use.path), function, use, variable.library_name, MISSING, is_direct, False, is_behind_function
        )
        if variable.unloaded:
            self.blind_spots.append(BlindSpot(reached, f"is in the module {variable.unloaded}, and that is not imported yet"))
        if not self._is_exhaustive:
            self._follow_attributes(reached, variable.attributes)
        elif not variable.library_name or looks_up_computed_names(variable.value):  # The globals of libraries are mostly caches.
            self._waiting.append(reached)

    def _follow_attributes(self, reached: Reached, attributes: Path) -> None:
        """Follow a chain of attributes from a value, as far as that needs no code to run. The last value escapes."""
        while attributes and reached.value is not MISSING and reached.receiver is MISSING:
            if issubclass(type(reached.value), ModuleType):
                variable = through_modules(reached.value, attributes, [])
                self._record(variable.lookups)
                if variable.attributes == attributes:
                    break
                reached = reached._replace(value=variable.value, library_name=variable.library_name)
                attributes = variable.attributes
            elif (following := self._attribute(reached, attributes[0])) is not None:
                reached = following
                attributes = attributes[1:]
            elif issubclass(type(reached.value), MUTABLE_CONTAINERS) and attributes[0] in WRITING_METHODS:
                return
            else:
                break
        self._attributes.update(attributes)
        self._waiting.append(reached)

    def _attribute(self, reached: Reached, name: str) -> Reached | None:
        """Return the way to an attribute of an object or class. Return None if only Python or a library knows what it does."""
        owner = reached.value
        if type(owner) in CONTAINERS:
            return None
        if name == "__class__":
            return reached._replace(value=type(owner))
        if issubclass(type(owner), type):
            member = self._class_member(owner.__mro__, name)
            if member is MISSING:
                return None
            library_name = "" if is_users(owner, self.homes) else f"{module_of(owner)}.{owner.__qualname__}.{name}"
            return self._bound(reached._replace(library_name=library_name), member)
        classes = type(owner).__mro__
        if any(type(vars(cls).get("__getattribute__")) is FunctionType for cls in classes):
            return None
        namespace = dictionary_of(owner)
        value = MISSING if namespace is None else self._look_up(namespace, namespace, name)
        # A data descriptor, such as a property, comes before the dict of the instance.
        if value is MISSING or any(hasattr(type(vars(cls).get(name)), "__set__") for cls in classes):
            member = self._class_member(classes, name)
            if type(member) is not MemberDescriptorType:
                is_native = member is MISSING or type(member).__name__.endswith(("_descriptor", "_tuplegetter"))
                return None if is_native else self._bound(reached, member)
            value = self._look_up(owner, Slot(owner, member), name)
        return reached._replace(value=value, library_name="")

    def _bound(self, reached: Reached, member: Any) -> Reached:
        """Return the way to a member of a class, when code reads it from `reached.value`. For a property, that is its getter."""
        owner = reached.value
        is_class = issubclass(type(owner), type)
        cls = owner if is_class else type(owner)
        kind = type(member)
        if kind is FunctionType:
            return reached._replace(value=member, receiver=MISSING if is_class else owner)
        if kind is staticmethod:
            return reached._replace(value=member.__func__)
        if kind is classmethod:
            return reached._replace(value=MethodType(member.__func__, cls) if callable(member.__func__) else member.__func__)
        if kind is ClassMethodDescriptorType:
            return reached._replace(value=member.__get__(None, cls))
        if kind in (property, cached_property) and not is_class:
            getter = member.fget if kind is property else member.func
            if type(getter) is FunctionType:
                return reached._replace(value=getter, receiver=owner, is_direct=False)
        if hasattr(kind, "__get__"):  # Any other descriptor gets the owner as an argument.
            self._add_parts(reached, [owner])
            return reached._replace(value=member, receiver=owner)
        return reached._replace(value=member)

    def _class_member(self, classes: Iterable[type], name: str) -> Any:
        """Return the value of a name in the first of some classes that has it, or `MISSING`."""
        for cls in classes:
            member = self._look_up(cls, vars(cls), name) if cls.__flags__ & HEAP_TYPE else value_in(vars(cls), name)
            if member is not MISSING:
                return member
        return MISSING

    def _look_up(self, owner: Any, namespace: Any, name: str, is_guess: bool = False) -> Any:
        """Return `namespace[name]` or `MISSING`, and record the lookup."""
        key = id(owner), name
        if not is_guess:
            self.inputs.add(key)
        return self.lookups.setdefault(key, Lookup(owner, namespace, name, value_in(namespace, name))).value

    def _record(self, lookups: Iterable[Lookup], assigned: Collection[str] = ()) -> None:
        for lookup in lookups:
            key = id(lookup.owner), lookup.name
            self.lookups.setdefault(key, lookup)
            (self.assigned if lookup.name in assigned else self.inputs).add(key)

    # -- escaped objects

    def _escape(self, reached: Reached, attributes: Iterable[Any], is_library: bool = False) -> _Escaped:
        escaped = self._escaped.get(id(reached.value))
        if escaped is None or (escaped.reached.is_internal and not reached.is_internal):
            escaped = _Escaped(reached, {name for name in tuple(attributes) if type(name) is str}, is_library)
            self._escaped[id(reached.value)] = escaped
        return escaped

    def _open_class(self, reached: Reached) -> _Escaped:
        """Let the members of a class escape, because an instance has."""
        cls = reached.value
        if id(cls) in self._escaped:
            return self._escaped[id(cls)]
        members = {name: member for base in reversed(self._users_bases(cls)) for name, member in members_of(base).items()}
        escaped = self._escape(reached._replace(is_internal=False), members)
        special = {name for name, member in members.items() if name.startswith("__") and _is_method(member)}
        escaped.implicit = special - _CONSTRUCTORS - {"__init_subclass__", "__annotate_func__", "__del__"}
        if self._has_active_base(cls):
            escaped.implicit |= {name for name in members if not name.startswith("__")}
        self._attributes.update(members.get("__match_args__", ()))
        return escaped

    def _users_bases(self, cls: type) -> list[type]:
        return [base for base in cls.__mro__[:-1] if is_users(base, self.homes)]

    def _has_active_base(self, cls: type) -> bool:
        """Return whether a class has a library's base that may use any of its attributes, as `json.JSONEncoder` calls `default`."""
        libraries = (base for base in cls.__mro__[1:-1] if not is_users(base, self.homes) and owner_of(base) is not Owner.BLOOMPY)
        return any(home_of(module_of(base)) not in _PASSIVE_MODULES for base in libraries)

    def _follow_escaped(self) -> None:
        """Schedule those attributes of escaped objects that the code which is known by now may use."""
        if self._computed_lookup is not None:
            modules = [sys.modules[text] for text in sorted(self._texts) if text in sys.modules and ("module", text) not in self._seen]
            self._seen.update(("module", text) for text in self._texts)
            self._add_parts(self._computed_lookup, modules)
        self._computes_attributes |= not _REFLECTIVE_NAMES.isdisjoint(self._attributes)
        spelled = self._attributes
        if self._computes_attributes:
            spelled = spelled | {word for text in self._texts for word in re.findall(r"\w+", text)}
        for escaped in list(self._escaped.values()):
            names = escaped.unread & spelled | escaped.unread & escaped.implicit
            if not escaped.is_library:
                names |= escaped.unread & _PROTOCOL_NAMES
                names.update(filter(is_users_variable, escaped.unread) if self._computes_attributes else ())
            if issubclass(type(escaped.reached.value), type) and not escaped.is_library:
                self._follow_members(escaped, names)
                continue
            escaped.unread -= names
            for name in sorted(names):
                self._follow_guess(escaped.reached, name, escaped.is_library)

    def _follow_members(self, escaped: _Escaped, names: set[str]) -> None:
        """Follow some members of a user's class. An overridden member counts only if some code may use it through `super()`."""
        cls = escaped.reached.value
        # `super().__init__()` in one class constructs no other class.
        for name in sorted(names - ({"__init__", "__new__"} - escaped.implicit)):
            key = "member", id(cls), name, name in self._inherited
            if key in self._seen:
                continue
            self._seen.add(key)
            for base in self._users_bases(cls):
                member = value_in(members_of(base), name)
                if not name.startswith("__"):
                    self._look_up(base, vars(base), name, is_guess=True)
                if member is not MISSING:
                    if type(member) is not MemberDescriptorType:
                        way = escaped.reached.part(cls, name)._replace(is_behind_function=True)
                        self._waiting.append(self._bound(way, member) if type(member) is classmethod else way._replace(value=member))
                    if name not in self._inherited:
                        break

    def _follow_guess(self, holder: Reached, name: str, is_library: bool) -> None:
        """Follow an attribute of an escaped instance or module, or of a library's class."""
        owner = holder.value
        if is_library and issubclass(type(owner), ModuleType | type):
            self._follow_attributes(holder.part(owner, name, is_internal=True), (name,))
            return
        namespace: Any = dictionary_of(owner)
        if name in (namespace or ()):
            owner = namespace
        else:
            members = (vars(base).get(name) for base in type(owner).__mro__)
            namespace = next((Slot(owner, member) for member in members if type(member) is MemberDescriptorType), {})
        value = value_in(namespace, name) if holder.is_internal else self._look_up(owner, namespace, name, is_guess=True)
        self._waiting.append(holder.part(value, name)._replace(is_behind_function=True))


def is_users_variable(name: str) -> bool:
    """Return whether a name in a module or object is not one of those that Python and pytest put there."""
    return name == "__getattr__" or not name.startswith(("__", "@"))


def _is_method(member: Any) -> bool:
    return callable(member) or type(member).__name__ in ("classmethod", "partialmethod", "singledispatchmethod")


def _may_hold_functions(kind: type) -> bool:
    """Return whether it is worth searching the instances of a library's class."""
    if owner_of(kind) is Owner.BLOOMPY:
        return issubclass(kind, Mapping)
    return kind not in (CodeType, CoroutineType, FrameType) and home_of(module_of(kind)) not in _UNSEARCHED_MODULES


def _contents_of(value: Any) -> list[Any]:
    """Return the objects that a library's object holds. The garbage collector does not know all of them."""
    kind = type(value)
    if kind is ContextVar:
        return [value.get(None), *referents(value)]
    if issubclass(kind, weakref.ref):
        return [weakref.ref.__call__(value)]
    if (module_of(kind), kind.__name__) == ("numpy", "ndarray") and value.dtype.hasobject:
        return [value.tolist()]
    return referents(value)
