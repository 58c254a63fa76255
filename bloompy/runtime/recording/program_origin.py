"""Describes a program's class as plain data, called its *origin*. Another process can import or rebuild the class from the origin.

Most classes can be imported by name. Others are *composed*: a function created them at run time from base classes, params and stages.
An example is a JobTracker with a scheduling policy. The origin of a composed class lists these parts.

A server may run a class that it has *generated* from the user's class, and that has the same name. Its attribute `__generated__` holds the
function that made it, the class that this function got, and any further classes among the arguments.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Container, Mapping
from functools import reduce
from importlib import import_module
from typing import Any

from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.base.signatures import annotations_of
from bloompy.language.declarations import Param, param
from bloompy.program import Bloom

type Origin = tuple[Any, ...]
"""`(module, name)` for a class that can be imported, or `(module, name, bases, defaults, stages)` for a composed class.

`bases` and `stages` are tuples of origins. `defaults` has a pair `(name, default)` for each param that the class itself declares.
"""

_OWN_STAGES = (("bloompy.stages.tracing", "traced"), ("bloompy_paxos.replication.classes", "_replicated"))
"""The stages that a reader may call when a recording file names them. A file cannot make the reader call any others."""
_OWN_GENERATORS = (("bloompy_paxos.extensions", "combined"), ("bloompy_paxos.extensions", "deployed"))
"""The functions that a reader may call to generate a class again."""
_GENERATED = "generated"
_COMMON_ATTRIBUTES = frozenset({*vars(Bloom), *annotations_of(Bloom)})
"""The attributes that every program class has."""


def origin_of(cls: type[Bloom]) -> Origin | None:
    """Return the origin of a class, or None if plain data cannot describe the class.

    A class that can be imported always has an origin. Any other class must declare only params, and no collections or rules.
    In addition, all its bases must have an origin, and all its stages must be importable.
    """
    if is_importable(cls):
        return cls.__module__, cls.__qualname__
    attributes = {name: value for name, value in vars(cls).items() if not name.startswith("__") and name not in _COMMON_ATTRIBUTES}
    bases = [(base.__module__, base.__qualname__) if is_importable(base) else origin_of(base) for base in cls.__bases__]
    new_stages = [stage for stage in cls._stages if not any(stage in getattr(base, "_stages", ()) for base in cls.__bases__)]
    if None in bases or not all(isinstance(value, Param) for value in attributes.values()) or not all(map(is_importable, new_stages)):
        return None
    defaults = tuple((name, declared.default) for name, declared in attributes.items())
    stage_origins = tuple((stage.__module__, stage.__qualname__) for stage in new_stages)
    return cls.__module__, cls.__qualname__, tuple(bases), defaults, stage_origins


def own_origin(cls: type[Bloom]) -> Origin:
    """Return the origin of a class that was composed by bloompy, or from its own classes. For any other class, return an empty tuple.

    For a generated class, return ("generated", steps). Each step has the origins of a function and of its further arguments.
    """
    steps: list[Origin] = []
    while "__generated__" in vars(cls):
        function, cls, *arguments = vars(cls)["__generated__"]
        steps.insert(0, tuple((part.__module__, part.__qualname__) for part in (function, *arguments)))
    if steps:
        return _GENERATED, tuple(steps)
    origin = origin_of(cls)
    if origin is None or not is_composed(origin):
        return ()
    return origin if is_own(origin) or _is_composed_by_bloompy(origin) else ()


def _is_composed_by_bloompy(origin: Origin) -> bool:
    """Return whether bloompy has made all composed classes in an origin. The defaults in a user's class could be secrets."""
    module, _, bases, *_ = origin
    return module.partition(".")[0] in OUR_PACKAGES and all(map(_is_composed_by_bloompy, filter(is_composed, bases)))


def user_parts(origin: Any) -> list[Origin]:
    """Return the module and name of each class of the user in an origin."""
    match origin:
        case (str(), str()) if not is_own(origin):
            return [tuple(origin)]
        case (_, _, tuple(bases), _, _):
            return [part for base in bases for part in user_parts(base)]
    return []


def generated_again(cls: type[Bloom], origin: Origin) -> type[Bloom]:
    """Return the class that the server with this origin would run for the user's class `cls`."""
    match origin:
        case (mark, tuple(steps)) if mark == _GENERATED:
            for step in steps:
                match step:
                    case (function, *arguments) if function in _OWN_GENERATORS and all(map(is_own, arguments)):
                        cls = class_from(function)(cls, *map(class_from, arguments))
    return cls


def is_composed(origin: Origin) -> bool:
    """Return whether an origin lists the parts of a class, and not just its module and name."""
    return len(origin) > 2


def is_own(origin: Any, given: Container[Origin] = ()) -> bool:
    """Return whether `class_from(origin, given)` would import only bloompy's own modules, and call only bloompy's own stages.

    Check this for every origin from a file, because anybody could have written the file.
    """
    match origin:
        case (str(module), str(name)) if (module, name) in given:
            return True
        case (str(module), str(name)):
            parts = [*module.split("."), *name.split(".")]
            return parts[0] in OUR_PACKAGES and all(part.isidentifier() and not part.startswith("_") for part in parts)
        case (str(), str(), tuple(bases), tuple(), tuple(stages)):
            return all(is_own(base, given) for base in bases) and all(stage in _OWN_STAGES for stage in stages)
    return False


def class_from(origin: Origin, given: Mapping[Origin, type[Bloom]] = {}) -> Any:
    """Import or rebuild the class (or stage) that an origin describes. Importing runs the code of modules, which may raise anything.

    `given` has classes that need no import, by their module and name.
    """
    module, name, *parts = origin
    if not parts:
        return given.get((module, name)) or reduce(getattr, name.split("."), import_module(module))
    bases, defaults, stages = parts
    params = {param_name: param(default) for param_name, default in defaults}
    body = {"__module__": module, "__qualname__": name, **params}
    options = {"stages": [class_from(stage) for stage in stages]}
    base_classes = tuple(class_from(base, given) for base in bases)
    if not all(isinstance(base, type) for base in base_classes) or not any(issubclass(base, Bloom) for base in base_classes):
        raise TypeError(f"the bases of {name} are not programs")
    short_name = name.rpartition(".")[2].partition("<")[0]
    return types.new_class(short_name, base_classes, options, lambda namespace: namespace.update(body))


def is_importable(definition: Any) -> bool:
    """Return whether looking up the qualified name of a class or function in its module finds that same object."""
    module = sys.modules.get(getattr(definition, "__module__", ""))
    name = getattr(definition, "__qualname__", "")
    return reduce(lambda owner, part: getattr(owner, part, None), name.split("."), module) is definition
