"""Chooses what a notebook shows of a tick: the changes of tables, then the sent messages, then the rows that last only for this tick."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bloompy.base.markup.overview import Excerpt, Overview
from bloompy.base.user_code.ownership import is_users_file

if TYPE_CHECKING:
    from bloompy.engine.rows.tick_types import Tick
    from bloompy.language.ir.nodes import Program


def overview_of_tick(title: str, tick: Tick, program: Program | None) -> Overview:
    """Return the overview of a tick. Without its program, the kinds and columns of the collections are unknown."""
    excerpts = _bare_excerpts(tick) if program is None else _declared_excerpts(tick, program)
    # Only the compiler's temporaries have a colon in their names.
    shown = [excerpt for excerpt in excerpts if excerpt.total and ":" not in excerpt.name]
    return Overview(title, shown, "" if shown else "nothing changed")


def _declared_excerpts(tick: Tick, program: Program) -> list[Excerpt]:
    tables = []
    messages = []
    transient = []
    for collection in sorted(program.collections, key=lambda collection: not is_users_file(collection.span.file)):
        name = collection.name
        columns = collection.schema.names[: collection.schema.shown]
        inserted = tick.inserted.get(name, ())
        if collection.served:
            if collection.wording is not None and collection.kind == "channel":
                responses = [(collection.wording(row),) for row in tick.sent.get(name, ())]
                messages.append(Excerpt.of("responses", "sent", ("response",), responses))
        elif collection.kind == "table":
            tables.append(Excerpt.of_changes(name, "", columns, tick.deleted.get(name, ()), inserted))
        else:
            messages.append(Excerpt.of(name, "sent", columns, tick.sent.get(name, ())))
            transient.append(Excerpt.of(name, "received" if collection.kind == "channel" else collection.kind, columns, inserted))
    return tables + messages + transient


def _bare_excerpts(tick: Tick) -> list[Excerpt]:
    names = sorted({*tick.inserted, *tick.deleted})
    changes = [Excerpt.of_changes(name, "", (), tick.deleted.get(name, ()), tick.inserted.get(name, ())) for name in names]
    return changes + [Excerpt.of(name, "sent", (), rows) for name, rows in tick.sent.items()]
