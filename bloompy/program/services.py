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


def service_requests(program: nodes.Program) -> dict[str, tuple[str, str]]:
    """Return the entries of `__requests__` for a service. A poll or a call that may wait is not timed, since it is slow by design."""
    if program.unserved is None:
        return {}
    channels = (channel for channel in program.collections if channel.served and channel.kind == "channel")
    requests = (channel for channel in channels if "call_to" in channel.schema.index)
    prompt = (channel.name for channel in requests if {"call_withdraws", "call_closes"}.isdisjoint(channel.schema.names))
    return {name: ("bloompy.response", name.removeprefix("bloompy.").rpartition(".")[0] or "describe") for name in prompt}


@cached_per_class
def privacy_of_service(service: type[Any]) -> Any:
    """Return the `ServicePrivacy` of a service."""
    return import_module("bloompy.runtime.services.private_values").ServicePrivacy(service)


def operation_handle(name: str, operation: Operation[..., Any], host: CollectionHost) -> Any:
    """Return the attribute of an instance for one of its operations."""
    return import_module("bloompy.runtime.services.local_calls").OperationHandle.of(name, operation, host)
