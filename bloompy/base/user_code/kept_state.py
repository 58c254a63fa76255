"""Finds the state that the user's code keeps from one call to the next, such as a global counter or a set of the values seen so far.

It sees a change only where the code names the variable. It misses a change through another name, or inside a library.
"""

from __future__ import annotations

import dis
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType, FunctionType, ModuleType
from typing import Any

from bloompy.base.user_code.bytecode import with_nested
from bloompy.base.user_code.names import WRITING_METHODS
from bloompy.base.user_code.objects import MISSING, MUTABLE_CONTAINERS
from bloompy.base.user_code.ownership import module_of
from bloompy.base.user_code.variables import closure_of
from bloompy.base.user_code.walk import Walk

_CHANGING_METHODS = WRITING_METHODS | {"pop", "popitem", "popleft", "reverse", "rotate", "setdefault", "sort", "subtract"}
_CHANGING_OPNAMES = frozenset({"STORE_ATTR", "STORE_SLICE", "STORE_SUBSCR", "DELETE_ATTR", "DELETE_SUBSCR"})
_THREAD_BOUND_CLASSES = frozenset({("_thread", "_local"), ("sqlite3", "Connection"), ("sqlite3", "Cursor")})


def state_in(walk: Walk, *, of_threads: bool = True) -> str:
    """Return the name of a variable through which a result may depend on earlier calls. Return "" if there is none.

    With `of_threads`, a variable also counts if a result may depend on the thread that reads it.
    """
    for reached in walk.run().reached:
        kind = type(reached.value)
        is_changed = issubclass(kind, MUTABLE_CONTAINERS) and reached.use is not None and reached.use.path[-1] in _CHANGING_METHODS
        is_thread_bound = of_threads and any((module_of(base), base.__name__) in _THREAD_BOUND_CLASSES for base in kind.__mro__)
        if (is_changed or is_thread_bound) and not reached.is_internal:
            return reached.name.partition(".")[0] or kind.__name__
    # The walk does not reach a container that the code only fills, as it does with a log.
    read = {id(reached.value) for reached in walk.reached}
    return next((name for name, value in changed_variables(walk) if id(value) in read or type(value) not in MUTABLE_CONTAINERS), "")


def changed_variables(walk: Walk) -> Iterator[tuple[str, Any]]:
    """Yield the name and the value of each variable that outlives a call, and that a function assigns or changes in place."""
    # The walk does not know the `self` of a method such as `__call__`, so any existing object of its class stands for that.
    objects = {type(reached.value): reached.value for reached in walk.run().reached}
    owners = {id(member): value for kind, value in objects.items() for base in kind.__mro__ for member in vars(base).values()}
    for reached, names in walk.code:
        function = reached.value
        code = function.__code__
        lasting = {use.path[0]: function.__globals__.get(use.path[0]) for use in names.uses if use.origin == "global"}
        lasting |= closure_of(function) | _mutable_defaults(function)
        receiver = owners.get(id(function), MISSING) if reached.receiver is MISSING else reached.receiver
        if receiver is not MISSING and code.co_argcount and not code.co_name.endswith("init__"):
            lasting[code.co_varnames[0]] = receiver
        for name in (*names.assigned, *(variable for variable, *_ in changed_in_place(code))):
            if name in lasting and not issubclass(type(lasting[name]), ModuleType):  # `numpy.append(…)` changes nothing.
                yield name, lasting[name]


def _mutable_defaults(function: FunctionType) -> dict[str, Any]:
    parameters = function.__code__.co_varnames[: function.__code__.co_argcount]
    defaults = dict(zip(reversed(parameters), reversed(function.__defaults__ or ()), strict=False)) | (function.__kwdefaults__ or {})
    return {name: value for name, value in defaults.items() if issubclass(type(value), MUTABLE_CONTAINERS)}


@lru_cache(maxsize=4096)
def changed_in_place(code: CodeType) -> tuple[tuple[str, ...], ...]:
    """Return each variable `x` in code such as `x[key] = 1`, `x.count += 1` or `x[key].append(1)`, followed by its attributes there."""
    # In the source, such a target begins at the same place as its variable.
    paths: dict[tuple[int | None, int | None], tuple[str, ...]] = {}
    changed = []
    for instruction in (instruction for inner in with_nested(code) for instruction in dis.get_instructions(inner)):
        positions = instruction.positions or dis.Positions()
        start = positions.lineno, positions.col_offset
        is_method = instruction.opname == "LOAD_ATTR" and instruction.argval in _CHANGING_METHODS
        if instruction.opname.startswith(("LOAD_GLOBAL", "LOAD_DEREF", "LOAD_FAST")):
            paths[start] = instruction.argval[:1] if isinstance(instruction.argval, tuple) else (instruction.argval,)
        elif start in paths:
            if instruction.opname.endswith("_ATTR"):
                paths[start] += (instruction.argval,)
            if is_method or instruction.opname in _CHANGING_OPNAMES:
                changed.append(paths[start])
    return tuple(changed)
