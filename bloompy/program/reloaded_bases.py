"""Warns of a class whose rules are outdated, because IPython's %autoreload has changed a class that it builds on.

%autoreload copies the attributes of a reloaded class into the old one. A plain subclass then sees the new methods. But a Bloom class
compiles the rules of its bases and modules when it is defined, and keeps them.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator
from typing import Any
from weakref import WeakKeyDictionary, ref

from bloompy.declarations.inner_programs import ModuleDeclaration

_COMPILED_FROM: WeakKeyDictionary[type, list[tuple[ref[Any], int]]] = WeakKeyDictionary()
"""For each class that was defined under IPython: the classes that it builds on, with the ids of the declarations that they had then.

The first entry is the class itself. Reloading gives a class another dictionary of declarations, which was made while the old one existed.
The entries keep neither alive, because they would keep their own key alive.
"""


def note_sources(cls: type) -> None:
    """Remember what a new class is compiled from. Outside IPython, do nothing."""
    if "IPython" in sys.modules:
        _COMPILED_FROM[cls] = [(ref(source), id(source._declared)) for source in dict.fromkeys(_sources_of(cls))]


def warn_if_outdated(cls: type) -> None:
    """Warn the code that creates an instance, if a base or module of its class was reloaded, and the class itself was not."""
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
