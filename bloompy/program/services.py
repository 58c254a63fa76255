"""Finds what a class offers to clients: its operations and public collections, including those of its inner modules.

`bloompy/runtime/services` serves them. That folder has `Bloom` classes of its own, so an import at the top of this file would be circular.
"""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Any

from bloompy.language.compiler.operations import Operation
from bloompy.language.declarations import Collection, CollectionHost
from bloompy.program.class_cache import cached_per_class, modules_of

if TYPE_CHECKING:
    from bloompy.language.ir import nodes

type Offer = Operation[..., Any] | Collection[Any, *tuple[Any, ...]]


@cached_per_class
def offers_of(cls: type[Any]) -> Mapping[str, Offer]:
    """Return the operations and public collections of a class, by their dotted names."""
    offers: dict[str, Offer] = {}
    for name, declared in cls._declared.items():
        # A name with a colon belongs to an overridden method that `super()` keeps.
        if (isinstance(declared, Operation) and ":" not in name) or (isinstance(declared, Collection) and declared.said.get("public")):
            offers[name] = declared
    for prefix, module in modules_of(cls).items():
        offers |= {f"{prefix}.{name}": offer for name, offer in offers_of(module.program).items()}
    return offers


def serving() -> Any:
    """Return the module `bloompy.runtime.services.serving`."""
    return import_module("bloompy.runtime.services.serving")


def unserved(cls: type[Any], program: nodes.Program) -> nodes.Program:
    """Return a program of a class without the rules and collections that serve its clients."""
    before_serving: nodes.Program = cls.__unserved__ if offers_of(cls) and program is cls.program_ir else program
    return before_serving


def operation_handle(name: str, operation: Operation[..., Any], host: CollectionHost) -> Any:
    """Return the attribute of an instance for one of its operations."""
    return import_module("bloompy.runtime.services.local_calls").OperationHandle.of(name, operation, host)
