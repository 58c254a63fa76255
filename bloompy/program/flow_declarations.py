"""Reads the class attributes `__resent__` and `__transfers__` for `runtime/ticks/flow_control.py`, and `__bulk__` for the mailbox."""

from __future__ import annotations

from typing import Any

from bloompy.errors import UsageError
from bloompy.program.class_cache import modules_of


def named_collections(cls: type[Any], attribute: str, kind: str) -> tuple[str, ...]:
    """Return the full names of the collections that a class and its modules name in an attribute. It holds one name or a tuple of names.

    Raises:
        UsageError: a name is not that of a collection of this kind, or an input has several columns.
    """
    declared = getattr(cls, attribute, ())
    names = list(declared) if isinstance(declared, tuple) else [declared]
    for name in names:
        if not isinstance(name, str) or getattr(cls.program_ir.by_name.get(name), "kind", "") != kind:
            raise UsageError(f"{cls.__qualname__}.{attribute} names {name!r:.80}, but the class has no such {kind}")
        if kind == "input" and cls.program_ir.schemas[name].width != 1:
            raise UsageError(f"{cls.__qualname__}.{attribute} names {name!r}, which must have just one column, for an address")
    for module_name, declaration in modules_of(cls).items():
        names += [f"{module_name}.{name}" for name in named_collections(declaration.program, attribute, kind)]
    return tuple(names)
