"""Keeps a node without a store from acknowledging rows that its program declares as durable.

A server refuses to start. A node without a port may be a client that merely shares the server's class, so it runs until it changes a
durable table.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from contextlib import suppress

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import StoreError
from bloompy.language.ir.migration_rules import is_migrations_table
from bloompy.program import Bloom


def tables_that_need_a_store(program: type[Bloom]) -> frozenset[str]:
    """Return the durable tables of a class, unless it has opted out. The list of finished migrations is of no use without other rows."""
    if not getattr(program, "__needs_store__", True):
        return frozenset()
    return frozenset(table.name for table in program.program_ir.collections if table.durable and not is_migrations_table(table.name))


def missing_store_error(program: type[Bloom], tables: Iterable[str]) -> StoreError:
    """Return the error for a node that would lose the rows of these tables."""
    served = {table.name for table in program.program_ir.collections if table.served}
    # A call may change nothing but bloompy's records, which are durable because a table of the class is.
    declared = ", ".join(sorted(set(tables) - served or tables_that_need_a_store(program) - served))
    message = f"{program.__qualname__} declares {declared} as durable, but the node has no store, so the rows would be lost"
    hint = 'pass store="state.db", or --store to `bloompy run`; if the rows may be lost, pass store=bloompy.runtime.stores.MemoryStore()'
    return StoreError(message, hint=hint)


def refuse_changes(program: type[Bloom], machine: Machine, tables: Set[str], change: DurableChanges) -> None:
    """Raise StoreError if a tick changes one of `tables`. This takes the place of the commit, so the tick is rolled back."""
    changed = tables & {*change.upserted, *change.deleted}
    if changed and not machine.step:
        # Every start derives the initial rows again, so they can't be lost.
        initial = _changes_without_input(machine)
        changed = {table for table in changed if _part_of(change, table) != _part_of(initial, table)}
    if changed:
        raise missing_store_error(program, changed)


def _changes_without_input(machine: Machine) -> DurableChanges:
    """Return what the first tick would change if it had no input. Whether the real one has any depends on timing."""
    twin = machine.twin()
    changes: list[DurableChanges] = []
    with suppress(Exception):  # The user's rules may raise anything.
        twin.run(twin.batch({}, twin.clock()), changes.append)
    return changes[0] if changes else DurableChanges()


def _part_of(change: DurableChanges, table: str) -> tuple[set[object], set[object]]:
    return set(change.upserted.get(table, ())), set(change.deleted.get(table, ()))
