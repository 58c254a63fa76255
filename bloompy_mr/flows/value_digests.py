"""Hashes any value, including functions and classes, so that equal definitions get the same hash in every process.

pickle takes objects apart, because it sees the state of a library's objects, and raises an error where it cannot. `bloompy.base.user_code`
says which variables a function reads. Installed code is hashed by its name and version. Line numbers do not matter.
"""

from __future__ import annotations

import hashlib
import os
import pickle
import re
import sys
import weakref
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache, cached_property, partial, reduce
from importlib import import_module
from io import BytesIO
from operator import itemgetter
from types import CodeType, FunctionType, GetSetDescriptorType, MemberDescriptorType, MethodType, ModuleType
from typing import Any, ForwardRef, ParamSpec, TypeVar, TypeVarTuple, cast

import attrs
import cloudpickle  # type: ignore[import-untyped]

from bloompy.base.signatures import annotations_of
from bloompy.base.user_code.bytecode import behaviour_of, names_in
from bloompy.base.user_code.impure_functions import ENVIRONMENT, look_up
from bloompy.base.user_code.names import Names, Use
from bloompy.base.user_code.objects import MISSING, SCALARS, SENTINEL, dictionary_of, is_users_variable, members_of, variables_of
from bloompy.base.user_code.ownership import Owner, home_of, is_users, module_of, owner_of, owner_of_module
from bloompy.base.user_code.variables import Variable, cells_of, closure_of, looks_up_computed_names, variable_of
from bloompy.base.user_code.walk import Walk
from bloompy.language.ir.nodes import Collection, Rule
from bloompy.program import Bloom
from bloompy.program.stand_in import params_of
from bloompy.schema import Schema
from bloompy.values.type_aliases import concrete_type, is_alias, spelled_out
from bloompy_mr.jobs.annotation_pickling import parts_of_parameter, value_of_alias

_IGNORED_ATTRIBUTES = frozenset({
    "__dict__", "__weakref__", "__module__", "__doc__", "__firstlineno__", "__static_attributes__", "_abc_impl", "__annotations_cache__",
    "__slotnames__", "__annotate_func__", "__classdictcell__", "__msgspec_cache__",
})  # fmt: skip
"""These attributes of classes and functions do not affect behaviour."""
_ADDRESS = re.compile(r" at 0x\w+")
_Cached = type(cache(len))
"""The type of the functions that `functools.cache` and `lru_cache` return."""


def digest(value: Any, homes: Iterable[str] = ()) -> bytes:
    """Return the hash of a value. `homes` names the installed packages that count as the user's.

    Raises:
        Exception: the value leads to something that cannot be compared, such as a lock or `eval`.
    """
    return _DigestPickler(set(homes), {}).digest(value)


def variables_read(names: Names, module_globals: dict[str, Any], closure: Mapping[str, Any], homes: set[str]) -> Iterator[Any]:
    """Yield a description of each variable that a function or rule reads. This imports the user's modules that it would import."""
    if names.mentions("__subclasses__"):
        raise pickle.PicklingError("__subclasses__ finds classes that no code names")
    described = set()
    for use in names.uses:
        if use.origin == "self":
            continue
        variable = variable_of(use, module_globals, closure)
        while variable.unloaded:
            import_module(variable.unloaded)
            variable = variable_of(use, module_globals, closure)
        path = use.path[: len(use.path) - len(variable.attributes)]
        if _reads_environment(variable.value):
            yield path, _environment_read_by(use, variable)
        elif variable.library_name and home_of(variable.library_name) not in homes and not _is_setting(variable.value):
            # A library that the function imports itself may not be loaded yet, and the hash must not depend on that.
            yield use.path, use.imported or (_library_in(variable), _version_of(variable.library_name))
        elif (path, id(variable.value)) not in described and variable.value is not MISSING:
            described.add((path, id(variable.value)))
            yield path, variable.value


def _library_in(variable: Variable) -> str:
    """Return the name of the first library's module on the way to a variable. The code itself has the rest of the way."""
    modules = (lookup.value for lookup in variable.lookups if isinstance(lookup.value, ModuleType))
    return next((module_of(module) for module in modules if owner_of(module) is not Owner.USER), variable.library_name)


def _is_setting(value: Any) -> bool:
    """Return whether the value of a library's variable counts, and not only its name."""
    is_patch = type(value) is FunctionType and owner_of(value) is Owner.USER
    return is_patch or value is sys.argv or looks_up_computed_names(value)


def _reads_environment(value: Any) -> bool:
    return (row := look_up(value)) is not None and row.impurity is ENVIRONMENT


def _environment_read_by(use: Use, variable: Variable) -> Any:
    """Return the value of the environment variable that the code spells out. If it computes the name, return the whole environment."""
    is_lookup = variable.value in (os.getenv, os.environ) and variable.attributes in ((), ("get",))
    if is_lookup and use.arguments and isinstance(use.arguments[0], str):
        return os.environ.get(use.arguments[0])
    return os.environ


def _version_of(module: str) -> str:
    package = module.partition(".")[0]
    if package in sys.stdlib_module_names:  # Its `__version__` is deprecated, and a job's fingerprint has the version of Python.
        return ""
    return str(getattr(sys.modules.get(package), "__version__", ""))


class _DigestPickler(pickle.Pickler):
    """A pickler whose output is only hashed, and never loaded. It replaces objects with descriptions that are the same in every process.

    Args:
        homes: the installed packages that count as the user's.
        seen: for the `id` of each function, class, module and sentinel that has been visited, its number and the object.
    """

    dispatch_table = cloudpickle.Pickler.dispatch_table

    def __init__(self, homes: set[str], seen: dict[Any, tuple[int, Any]]) -> None:
        self._out = BytesIO()
        super().__init__(self._out)
        # Turn off pickle's memo, so that equal strings give the same bytes whether or not they are the same object.
        self.fast = True
        self._homes = homes
        self._seen = seen

    def digest(self, value: Any) -> bytes:
        self.dump(value)
        return hashlib.sha256(self._out.getvalue()).digest()

    def persistent_id(self, obj: Any) -> Any:
        """Return the description to pickle instead of `obj`, or None to pickle `obj` in the normal way."""
        kind = type(obj)
        if kind in SCALARS or kind is tuple or kind is list or (kind is dict and obj is not sys.modules):
            return None
        if looks_up_computed_names(obj):
            raise pickle.PicklingError(f"{getattr(obj, '__name__', 'sys.modules')} looks up names that only a run can tell")
        if obj is os.environ or obj is os.getenv:
            return "environment", sorted(os.environ.items())
        match obj:
            case set() | frozenset():
                # The iteration order of a set differs between processes. So no item may learn what another has visited.
                items = (_DigestPickler(self._homes, {} if type(item) in SCALARS else dict(self._seen)).digest(item) for item in obj)
                return "set", kind, dictionary_of(obj), sorted(items)
            case Rule():
                return "rule", obj.operator, obj.by_key, obj.query
            case Collection():
                return "collection", obj.name, obj.schema, obj.default
            case Schema() if is_users(obj.row, self._homes):
                return "schema", obj.columns, obj.row  # Rules can call the methods of the row class.
            case CodeType():
                return "code", *behaviour_of(obj)
            case MethodType():
                return self._describe_method(obj)
            case FunctionType() | type() | ModuleType():
                return self._describe_definition(obj)
            case MemberDescriptorType() | GetSetDescriptorType():
                return "slot", obj.__name__
            case cached_property():
                return "cached property", obj.func
            case weakref.ref():
                return "weak reference", obj()
            case ForwardRef():
                return "forward reference", obj.__forward_arg__
            case TypeVar():
                return (
                    "type variable",
                    obj.__name__,
                    concrete_type(obj),
                    *(part for part in parts_of_parameter(obj).items() if part[0] != "bound"),
                )
            case TypeVarTuple() | ParamSpec():
                return "type variables", obj.__name__, *parts_of_parameter(obj).items()
        if kind is SENTINEL and (owner_of_module(str(obj.__module__)) is Owner.USER or home_of(str(obj.__module__)) in self._homes):
            # The number tells two sentinels of the same name apart.
            number, _ = self._seen.setdefault(id(obj), (len(self._seen), obj))
            return "sentinel", number, obj.__name__, repr(obj)
        if is_alias(obj):
            return "alias", value_of_alias(obj), obj.__type_params__
        if isinstance(obj, _Cached):
            return "cached", obj.cache_parameters()["typed"], obj.__wrapped__
        attributes = dictionary_of(obj) or {}
        if isinstance(attributes.get("__wrapped__"), FunctionType) and not is_users(kind, self._homes) and not isinstance(obj, partial):
            # The private attributes of a library's wrapper may hold irrelevant state, such as compiled code.
            options = {name: value for name, value in attributes.items() if name[0] != "_" and type(value) in (*SCALARS, FunctionType)}
            return "wrapped", kind.__name__, attributes["__wrapped__"], options
        if attrs.has(kind) and owner_of(kind) is Owner.BLOOMPY:
            return "object", kind.__qualname__, [getattr(obj, field.name) for field in attrs.fields(kind) if field.eq]
        return None

    def _describe_method(self, method: MethodType) -> Any:
        """Describe a bound method. Of a flow, only what the method uses counts, so that other flows can reuse its steps."""
        flow = method.__self__
        if flow is getattr(sys.modules.get("random"), "_inst", MISSING):
            return "named", "random", method.__name__  # Each process seeds this generator by itself.
        if not isinstance(flow, Bloom):
            return "method", method.__func__, flow
        walk = Walk()
        walk.homes |= self._homes
        walk.add(method)
        walk.run()
        classes = [base for base in type(flow).__mro__ if is_users(base, self._homes)]
        members: list[tuple[Any, str, Any]]
        members = [(owner, name, value) for owner in classes for name, value in _written_members(owner).items()]
        members += [(vars(flow), name, value) for name, value in params_of(flow).items()]
        # A function that gets the whole flow may use any of it.
        uses_all = any(reached.value is flow or reached.value is type(flow) for reached in walk.reached)
        used = [(name, value) for owner, name, value in members if uses_all or (id(owner), name) in walk.paths.lookups]
        return "helper", method.__func__, sorted(used, key=itemgetter(0))

    def _describe_definition(self, obj: Any) -> Any:
        """Describe a function, class or module: the user's by its contents, and a library's by its name and version."""
        name = getattr(obj, "__qualname__", "")
        is_own = is_users(obj, self._homes)
        is_function = isinstance(obj, FunctionType)
        if not is_own and (not is_function or _is_fixed_function(obj)):
            module = str(obj.__module__) if is_function else module_of(obj)
            return "named", module, name, _version_of(module)
        # A back reference ends the recursion for a function that refers to itself.
        if id(obj) in self._seen:
            return "again", self._seen[id(obj)][0]
        self._seen[id(obj)] = len(self._seen), obj
        if isinstance(obj, ModuleType):
            return "module", variables_of(obj)
        if not is_function:
            return "class", name, type(obj), obj.__bases__, _written_members(obj), *_lazy_annotations(obj)
        if _is_dispatcher(obj):
            return "dispatcher", dict(obj.registry)
        attributes = {name: value for name, value in vars(obj).items() if name not in _IGNORED_ATTRIBUTES}
        if is_own:
            variables = list(variables_read(names_in(obj.__code__), obj.__globals__, cells_of(obj), self._homes))
        else:
            variables = [_version_of(module_of(obj)), closure_of(obj)]
        limited = filter(parts_of_parameter, obj.__type_params__)
        return "function", obj.__code__, obj.__defaults__, obj.__kwdefaults__, variables, attributes, _annotations(obj), *limited


def _written_members(cls: type) -> dict[str, Any]:
    """Return the members of a class. Of a flow, leave out the declarations, and what bloompy has computed from them."""
    ignored = set(_IGNORED_ATTRIBUTES)
    if isinstance(hashing := vars(cls).get("__hash__"), FunctionType) and hashing.__code__.co_filename.startswith("<attrs"):
        ignored.add("__hash__")  # attrs writes a constant into it that differs between processes.
    if issubclass(cls, Bloom):
        ours = [base for base in cls.__mro__ if owner_of(base) is Owner.BLOOMPY]
        ignored.update(cls._declared, annotations_of(Bloom), *map(vars, ours))
    return {name: value for name, value in members_of(cls).items() if name not in ignored}


def _lazy_annotations(cls: type) -> list[tuple[str, Any]]:
    """Return the annotations of a class that its members do not show. They tell libraries such as msgspec how to convert values."""
    members = vars(cls)
    if "__annotations__" in members:
        return []
    fields = members.get("__dataclass_fields__") or {field.name: field for field in members.get("__attrs_attrs__", ())}
    return [(name, annotation) for name, annotation in annotations_of(cls).items() if name not in fields or fields[name].type != annotation]


def _is_dispatcher(function: FunctionType) -> bool:
    return function.__code__.co_qualname == "singledispatch.<locals>.wrapper"


def _is_fixed_function(function: FunctionType) -> bool:
    """Return whether the name of a library's function says all about it. It does not if the library has made the function for the user."""
    if "<" not in function.__code__.co_qualname:
        return True
    module = sys.modules.get(function.__module__)
    if module is None or owner_of(module) is Owner.USER or _is_dispatcher(function):
        return False
    return reduce(lambda owner, name: getattr(owner, name, None), function.__qualname__.split("."), cast(Any, module)) is function


def _annotations(function: FunctionType) -> Any:
    """Describe the annotations of a function. They can affect its behaviour, as with `functools.singledispatch`."""
    # Python evaluates annotations lazily. Do not trigger that, because they may use names that exist only for type checkers.
    if annotate := getattr(function, "__annotate__", None):
        aliases = list(_aliases_read_by(annotate)) if type(annotate) is FunctionType and owner_of(annotate) is Owner.USER else []
        return (annotate.__code__, aliases) if aliases else annotate.__code__
    return {name: _ADDRESS.sub("", repr(annotation)) for name, annotation in annotations_of(function).items()}


def _aliases_read_by(annotate: FunctionType) -> Iterator[str]:
    """Yield the text of each type that lazy annotations call by another name than its own, as they do after `Amount = float`."""
    for use in names_in(annotate.__code__).uses:
        if use.origin == "self" or not is_users_variable(use.path[0]):
            continue
        variable = variable_of(use, annotate.__globals__, cells_of(annotate))
        if variable.value is MISSING or variable.library_name:
            continue
        name = use.path[-1 - len(variable.attributes)]
        if is_alias(variable.value) or getattr(variable.value, "__name__", None) != name:
            with suppress(NameError):  # Only type checkers know this alias.
                yield _ADDRESS.sub("", repr(spelled_out(variable.value)))
