"""One step of the walk: from a name in a function or rule to the variable that it stands for, through any modules on the way."""

from __future__ import annotations

import builtins
import importlib
import importlib.util
import sys
from collections.abc import Mapping
from contextlib import suppress
from types import CellType, FunctionType, ModuleType
from typing import Any, NamedTuple

from bloompy.base.user_code.bytecode import names_in
from bloompy.base.user_code.names import Import, Path, Use
from bloompy.base.user_code.objects import MISSING, Slot, dictionary_of, value_in
from bloompy.base.user_code.ownership import Owner, module_of, owner_of, owner_of_file, owner_of_module

_COMPUTED_LOOKUPS = frozenset(map(id, (eval, exec, globals, __import__, importlib.import_module, sys.modules, sys._getframe)))


class Lookup(NamedTuple):
    """Says that `namespace[name]` was `value`, which is `MISSING` for an unbound name. The namespace belongs to `owner`."""

    owner: Any
    namespace: Any
    name: str
    value: Any


class Variable(NamedTuple):
    """The first value on a path that is not a module, or else the last module.

    Attributes:
        value: the value, or `MISSING`.
        attributes: the rest of the path.
        library_name: a name such as "time.time", if the variable belongs to a module that is not the user's. Otherwise "".
        lookups: the lookups that have led to the value.
        unloaded: the user's module that the function would import first, or "".
    """

    value: Any
    attributes: Path
    library_name: str
    lookups: list[Lookup]
    unloaded: str = ""


def looks_up_computed_names(value: Any) -> bool:
    """Return whether code that has this value can reach variables without naming them, as with `eval` or `globals`."""
    return id(value) in _COMPUTED_LOOKUPS


def cells_of(function: FunctionType) -> dict[str, CellType]:
    """Return the cells of the variables that a function takes from enclosing functions, by name."""
    return dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))


def closure_of(function: FunctionType) -> dict[str, Any]:
    """Return the current values of the variables that a function takes from enclosing functions. Unassigned ones are left out."""
    if function.__closure__ is None:
        return {}
    return {name: value for name, cell in cells_of(function).items() if (value := Slot(cell)[name]) is not MISSING}


def variable_of(use: Use, module_globals: dict[str, Any], closure: Mapping[str, Any]) -> Variable:
    """Look up a name whose origin is not `self`. This runs no import in the body of a function.

    Args:
        use: the name and its attributes.
        module_globals: the globals of the function or rule.
        closure: for a function, its cells. For a rule, the values that it has captured, which hide the globals.
    """
    name = use.path[0]
    lookups: list[Lookup] = []
    if use.imported is not None:
        return _imported_variable(use.imported, use.path[1:], module_globals)
    if use.origin == "closure":
        value = _look_up(closure[name], Slot(closure[name]), name, lookups)
    elif name in closure and type(closure[name]) is not CellType:
        value = closure[name]
    else:
        value = _look_up(module_globals, module_globals, name, lookups)
        if value is MISSING:
            value = value_in(vars(builtins), name)
    return through_modules(value, use.path[1:], lookups)


def complete_lazy_imports(function: FunctionType) -> None:
    """Run the `lazy` imports of the globals and modules that a function names."""
    for use in names_in(function.__code__).uses:
        if use.origin == "global":
            variable_of(use, function.__globals__, {})


def through_modules(value: Any, attributes: Path, lookups: list[Lookup]) -> Variable:
    """Follow attributes as long as the value is a module, and append each lookup to `lookups`."""
    library_name = ""
    while attributes and issubclass(type(value), ModuleType):
        module = value
        namespace = dictionary_of(module)
        is_library = owner_of(module) is not Owner.USER
        value = _look_up(namespace, namespace, attributes[0], lookups)
        if value is MISSING:
            # The module may compute the attribute in its `__getattr__`, as numpy does with `random`.
            if is_library:
                return Variable(MISSING, (), ".".join((module_of(module), *attributes)), lookups)
            return Variable(module, attributes, "", lookups)
        library_name = f"{module_of(module)}.{attributes[0]}" if is_library else ""
        attributes = attributes[1:]
    return Variable(value, attributes, library_name, lookups)


def _look_up(owner: Any, namespace: Any, name: str, lookups: list[Lookup]) -> Any:
    value = value_in(namespace, name)
    lookups.append(Lookup(owner, namespace, name, value))
    return value


def _imported_variable(imported: Import, attributes: Path, module_globals: dict[str, Any]) -> Variable:
    """Look up a name that a function imports in its body."""
    package = module_globals.get("__package__")
    try:
        needed = importlib.util.resolve_name(imported.module, package)
        start = importlib.util.resolve_name(imported.path[0], package)
    except ImportError:  # The function's own import fails, too.
        return Variable(MISSING, (), "", [])
    attributes = (*imported.path[1:], *attributes)
    namespace = dictionary_of(sys.modules.get(needed)) or {}
    if len(imported.path) > 1 and "__path__" in namespace and attributes[0] not in namespace and "__getattr__" not in namespace:
        needed += f".{attributes[0]}"  # This is `from package import module`.
    is_users = is_importable_from_user(needed)
    lookups: list[Lookup] = []
    if is_users:
        _look_up(sys.modules, sys.modules, needed, lookups)
    if needed in sys.modules:
        return through_modules(sys.modules.get(start), attributes, lookups)
    return Variable(MISSING, (), "", lookups, needed) if is_users else Variable(MISSING, (), ".".join((start, *attributes)), lookups)


def is_importable_from_user(module: str) -> bool:
    """Return whether a module, which may not be loaded yet, belongs to a package of the user."""
    package = module.partition(".")[0]
    if package in sys.modules:
        return owner_of_module(module) is Owner.USER
    with suppress(ImportError, ValueError):
        if (spec := importlib.util.find_spec(package)) is not None:
            places = [str(spec.origin)] if spec.has_location else spec.submodule_search_locations or ()
            return any(owner_of_file(place) is Owner.USER for place in places)
    return False
