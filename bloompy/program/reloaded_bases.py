"""Warns of a class whose rules are outdated, because IPython's %autoreload has changed a class that it builds on.

%autoreload copies the attributes of a reloaded class into the old one. A plain subclass then sees the new methods. But a Bloom class
compiles the rules of its bases and modules when it is defined, and keeps them. These rules also contain its inlined helper methods,
which %autoreload or `mock.patch` may replace.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator
from types import CodeType
from typing import Any
from weakref import WeakKeyDictionary, ref

from bloompy.declarations.inner_programs import ModuleDeclaration
from bloompy.lang.helper_methods import functions_of
from bloompy.lang.rule_decorators import RuleMethod
from bloompy.program.rule_methods import compiled_method

_COMPILED_FROM: WeakKeyDictionary[type, list[tuple[ref[Any], int]]] = WeakKeyDictionary()
"""For each class that was defined under IPython: the classes that it builds on, with the ids of the declarations that they had then.

The first entry is the class itself. Reloading gives a class another dictionary of declarations, which was made while the old one existed.
The entries keep neither alive, because they would keep their own key alive.
"""
_INLINED: WeakKeyDictionary[type, tuple[int, dict[str, list[CodeType]]]] = WeakKeyDictionary()
"""For each class with inlined helpers: the id of its declarations, and the code that each of these helpers had."""


def note_inlined_helpers(cls: Any) -> None:
    """Remember the code of the helpers that the rules of a new class contain."""
    methods = (compiled_method(cls, name) for name, declaration in cls._declared.items() if isinstance(declaration, RuleMethod))
    if codes := {name: _codes_of(cls, name) for method in methods for name in method.inlined}:
        _INLINED[cls] = id(cls._declared), codes


def _codes_of(cls: type, name: str) -> list[CodeType]:
    return [function.__code__ for function in functions_of(next((vars(base)[name] for base in cls.__mro__ if name in vars(base)), None))]


def note_sources(cls: type) -> None:
    """Remember what a new class is compiled from. Outside IPython, do nothing."""
    if "IPython" in sys.modules:
        _COMPILED_FROM[cls] = [(ref(source), id(source._declared)) for source in dict.fromkeys(_sources_of(cls))]


def warn_if_outdated(cls: Any) -> None:
    """Warn the code that creates an instance, if a base, module or inlined helper of its class has changed, but the class has not."""
    declarations_id, codes = _INLINED.get(cls, (0, {}))
    for helper, old_codes in codes.items():
        if declarations_id == id(cls._declared) and old_codes != _codes_of(cls, helper):
            message = f"the rules of {cls.__qualname__} still contain the {helper} that it had when it was defined"
            warnings.warn(f"{message}; override {helper} in a subclass, or run `class {cls.__name__}` again", RuntimeWarning, stacklevel=3)
            return
    if not _COMPILED_FROM or cls not in _COMPILED_FROM:
        return
    sources = [(reference(), declarations_id) for reference, declarations_id in _COMPILED_FROM[cls]]
    reloaded = [source for source, declarations_id in sources if source is not None and id(source._declared) != declarations_id]
    if reloaded and reloaded[0] is not cls:
        name = cls.__qualname__
        message = f"{name} still has the rules that {reloaded[0].__qualname__} had before it was reloaded; run `class {name}` again"
        warnings.warn(message, RuntimeWarning, stacklevel=3)


def _sources_of(cls: type) -> Iterator[Any]:
    """Yield a class, its Bloom bases, and the same for each of its modules."""
    yield from (base for base in cls.__mro__ if "_declared" in vars(base))
    for declaration in vars(cls).get("_declared", {}).values():
        if isinstance(declaration, ModuleDeclaration) and isinstance(declaration.program, type):
            yield from _sources_of(declaration.program)
