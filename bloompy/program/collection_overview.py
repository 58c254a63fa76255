"""Chooses what a notebook shows of an instance, of one of its modules, or of a simulated node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from attrs import evolve

from bloompy.base.markup.overview import Excerpt, Overview
from bloompy.base.user_code.ownership import is_users_file
from bloompy.errors import NodeStopped, UsageError
from bloompy.language.declarations import Collection
from bloompy.language.declarations.python_operations import rows_in
from bloompy.program.help_texts import promised_names, span_of
from bloompy.program.instance_setup import ModuleHandle


def overview_of(title: str, attributes: Mapping[str, Any], remark: str = "", cls: type = object) -> Overview:
    """Return the overview of the collections among some attributes, and of those in their modules. `cls` is their program."""
    promised = promised_names(cls)
    excerpts = []
    for handle in sorted(_handles_in(attributes), key=lambda handle: _rank(handle, promised)):
        try:
            rows = rows_in(handle)
        except NodeStopped as error:
            return Overview(title, remark=error.message)
        except UsageError:  # Some collections cannot be listed, such as a view that is derived on demand.
            continue
        if rows or handle._name != "dead_letter":
            kind = handle.lattice.__name__ if handle.lattice else handle._kind
            columns = handle.schema.names[: handle.schema.shown]
            excerpt = Excerpt.of(handle._name, f"durable {kind}" if handle.durable else kind, columns, rows)
            # Otherwise the server's rows would hide what its subclass adds.
            is_added_table = bool(promised) and handle._kind == "table" and is_users_file(span_of(handle).file)
            excerpts.append(evolve(excerpt, is_always_shown=is_added_table))
    return Overview(title, excerpts, remark)


def _handles_in(attributes: Mapping[str, Any], is_module: bool = False) -> Iterator[Collection[Any]]:
    for name, value in attributes.items():
        if isinstance(value, ModuleHandle):
            yield from _handles_in(vars(value), is_module=True)
        elif isinstance(value, Collection) and not (is_module and name == "dead_letter"):  # All modules share that of the instance.
            yield value


def _rank(handle: Collection[Any], promised: list[str]) -> tuple[bool, ...]:
    """Return a sort key: the user's collections, then the promised ones. Tables come before the rest, and modules last."""
    is_ours = not is_users_file(span_of(handle).file)
    return is_ours, handle._name not in promised, handle._kind != "table", "." in handle._name, not handle.durable
