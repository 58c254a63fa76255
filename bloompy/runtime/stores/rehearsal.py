"""Opens a store in such a way that a start which fails leaves the store as it was.

Opening adapts a store to the program, and the previous version of the program cannot undo that. So a node checks the rows before the store
commits the adaptation. If tables have changed or a migration is due, it also rehearses its first ticks then, on a machine of their own.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import DurableChanges, TickBatch
from bloompy.language.ir.migration_rules import migration_names
from bloompy.runtime.interfaces import Store
from bloompy.runtime.stores.storable_rows import check_storable_rows
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow, Schema


def open_checked(store: Store, tables: Mapping[str, Schema], accept: Callable[[dict[str, list[PlainRow]]], None]) -> None:
    """Open a store, and give all its rows to `accept`. If that raises an error, the store is closed.

    Our own stores are then unchanged. A store without the attribute `accept_rows` is checked only after it has opened.
    """
    is_accepted = False

    def accept_once(rows: dict[str, list[PlainRow]]) -> None:
        nonlocal is_accepted
        accept(rows)
        is_accepted = True

    if hasattr(store, "accept_rows"):
        store.accept_rows = accept_once
    try:
        store.open(tables)
    finally:
        if hasattr(store, "accept_rows"):
            store.accept_rows = None
    try:
        if not is_accepted:
            accept(store.load())
    except BaseException:
        store.close()
        raise


def rehearse_if_changed(machine: Machine, store: Store, rows: Mapping[str, list[PlainRow]]) -> None:
    """Call `rehearse_start` if opening a store converts its tables, or if it has rows and a migration is due."""
    is_due = any((name,) not in rows.get(table, ()) for table, name in migration_names(machine.program))
    if getattr(store, "converts_tables", False) or (is_due and any(rows.values())):
        rehearse_start(machine, rows)


def rehearse_start(machine: Machine, rows: Mapping[str, list[PlainRow]], now: float | None = None) -> Machine:
    """Raise the error that would end a node in its first tick with these rows, or in the tick that applies its pending changes.

    Return the machine that has run these ticks. Their time is `now`, or else that of the clock.
    """
    twin = machine.twin()
    twin.look_ahead()
    if machine.evaluator.on_violation is not None:
        twin.evaluator.on_violation = lambda violation: None  # The real tick reports it, and goes on.
    twin.restore(rows)
    if now is None:
        now = machine.clock()
    sent = _run(twin, twin.take_next(now))
    if twin.pending():
        for channel, messages in sent.items():
            declared = twin.program.by_name[channel]
            address = declared.schema.address
            for message in messages:
                if declared.kind == "loopback" or (address is not None and message[address] == twin.me):
                    twin.deliver(channel, message)
        _run(twin, twin.take_next(now))
    return twin


def _run(machine: Machine, batch: TickBatch) -> Mapping[str, list[PlainRow]]:
    """Run a tick, and return its messages. Input that makes it fail would become a dead letter, so we then try without."""

    def check_storable(change: DurableChanges) -> None:
        for name, rows in change.upserted.items():
            check_storable_rows(RowCodec(name, machine.program.schemas[name]), rows)

    with machine.excuses.ignoring("standing"):  # The real tick reports such a statement, and goes on.
        try:
            return machine.run(batch, check_storable).sent
        except Exception:  # The user's rules may raise anything.
            if batch.empty:
                raise
        return machine.run(machine.batch({}, batch.now), check_storable).sent
