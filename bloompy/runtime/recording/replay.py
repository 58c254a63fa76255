"""Prepares the replay of a recorded window, and compares a replayed tick with its record.

A window that begins with the node's first tick is replayed from the start.
Any other window is *resumed* after its first tick. To resume, the evaluator loads the tables as they were after that tick, and recomputes
the views from that tick's input.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from attrs import frozen

from bloompy.base.version import version_key
from bloompy.base.withheld import UNKNOWN_BYTES
from bloompy.engine.machine import Machine
from bloompy.engine.provenance.replay import Replay
from bloompy.engine.rows.tick_types import Tick, TickBatch
from bloompy.errors import UsageError
from bloompy.program import Bloom, machine_of
from bloompy.program.start_params import set_params
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.records import Rows, TickRecord
from bloompy.runtime.recording.values import is_fully_rebuilt
from bloompy.runtime.recording.window import Window
from bloompy.schema import PlainRow


def instance_of(cls: type[Bloom], header: RecordingHeader, **options: Any) -> Bloom:
    """Create an instance of `cls` with the address and the params of a recorded node. `options` are passed on to `Bloom`.

    A param keeps its default if its value could not be recorded, for example because the value is a function.
    The class's own `__init__` does not run: its arguments are unknown, and rules read only params.
    """
    declared = cls.program_ir.parameters
    program = object.__new__(cls)
    parameters = {name: value for name, value in header.parameters.items() if name in declared and is_fully_rebuilt(value)}
    own = {name: value for name, value in parameters.items() if "." not in name}
    Bloom.__init__(program, **{"me": header.group or header.address, **options}, **own)
    # The node has drawn these params of inner modules, which no constructor takes.
    set_params(program, {name: value for name, value in parameters.items() if name not in own})
    # The node may have excused a standing statement, and an earlier release has required fewer rows.
    machine_of(program).excuses.ignored = "standing" if version_key(header.version) >= (0, 9) else "all"
    return program


def start_of(window: Window, machine: Machine) -> tuple[dict[str, list[PlainRow]], TickBatch | None]:
    """Return the starting point of a replay, as `(rows by table, batch)`.

    The batch is the input for `IncrementalEvaluator.resume`. It is None if the window begins with the node's first tick, because there is
    nothing to resume.

    Raises:
        UsageError: the window has no recorded rows, or no tick.
    """
    header = window.header
    if header.left_out or not window.ticks:
        raise UsageError(f"{header.name or header.address} did not record its rows then: {header.left_out or 'there was no tick'}")
    tables = window.tables_after(header.step + 1) if header.step else window.tables
    rows = _rows_for_program(machine, {name: list(table.values()) for name, table in tables.items() if table})
    if not header.step:
        return rows, None
    first = window.ticks[0]
    # `header.given` names the collections that have received input before. The evaluator must know that too, so the batch lists each of
    # these collections, even if it has no rows for them.
    events = _rows_for_program(machine, {**dict.fromkeys(header.given, ()), **first.batch.events, **first.carried})
    return rows, TickBatch(first.step, first.batch.now, first.batch.rand, {}, {name: tuple(rows) for name, rows in events.items()})


def _rows_for_program(machine: Machine, recorded: Rows) -> dict[str, list[PlainRow]]:
    """Drop the collections that the program does not have, and convert the values in lattice columns back to their lattices."""
    schemas = machine.program.schemas
    in_program = ((name, schemas[name], rows) for name, rows in recorded.items() if name in schemas)
    return {name: [schema.lifted(name, row) for row in rows] if schema.lattices else list(rows) for name, schema, rows in in_program}


def replay_of(window: Window, program: Bloom) -> Replay:
    """Return a `Replay` of the window, in which ticks keep their recorded numbers. Raise UsageError if the window has no rows."""
    machine = machine_of(program)
    tables, first = start_of(window, machine)
    batches = [tick.batch for tick in window.ticks]
    if first is None:
        return Replay(machine.program, machine.environment, tables, batches)
    return Replay(machine.program, machine.environment, tables, [first, *batches[1:]], resumed=True)


@frozen
class TickMismatch:
    """The difference between a replayed tick and its record.

    Attributes:
        tick: the recorded tick.
        extra_rows: by collection, the rows that only the replayed tick sends or leaves in a table.
        missing_rows: by collection, the rows that only the recorded tick sent or left in a table.
    """

    tick: TickRecord
    extra_rows: Rows
    missing_rows: Rows


def compare_tick(recorded: TickRecord, replayed: Tick, tables: set[str], header: RecordingHeader) -> TickMismatch | None:
    """Compare the messages of a replayed tick, and its changes to `tables`, with the record. Return None if they are the same.

    If a service has private values, we leave out its records and responses. A replay packs hashes, whereas the recording has the hash of
    the packed bytes.
    """
    inserted = {name: rows for name, rows in replayed.inserted.items() if name in tables}
    deleted = {name: rows for name, rows in replayed.deleted.items() if name in tables}
    # A row that only the recorded tick deleted is an extra row in the replay, and a row that only the replay deleted is a missing row.
    more = _group_by_collection(
        _difference(replayed.sent, recorded.sent), _difference(inserted, recorded.inserted), _difference(recorded.deleted, deleted)
    )
    fewer = _group_by_collection(
        _difference(recorded.sent, replayed.sent), _difference(recorded.inserted, inserted), _difference(deleted, recorded.deleted)
    )
    if "bloompy.response.data" in header.private:
        more, fewer = ({name: rows for name, rows in side.items() if not name.startswith("bloompy.")} for side in (more, fewer))
    return TickMismatch(recorded, more, fewer) if more or fewer else None


def _difference(left: Rows, right: Rows) -> Iterator[tuple[str, PlainRow]]:
    """Yield `(collection, row)` for each row that is in `left` and not in `right`."""
    for name, rows in left.items():
        right_rows = right.get(name, ())
        if rows != right_rows:
            unknown = {i for row in (*rows, *right_rows) for i, value in enumerate(row) if type(value) is bytes and value == UNKNOWN_BYTES}
            right_set = {_without(row, unknown) for row in right_rows}
            unmatched = (row for row in rows if _without(row, unknown) not in right_set)
            yield from ((name, row) for row in unmatched if not _has_row_with_same_nan(row, right_rows))


def _without(row: PlainRow, positions: set[int]) -> PlainRow:
    return tuple(value for i, value in enumerate(row) if i not in positions) if positions else row


def _has_row_with_same_nan(row: PlainRow, rows: Sequence[PlainRow]) -> bool:
    """Return whether `row` contains a NaN and is among `rows`. NaN does not equal itself, so the rows are compared as texts."""
    return "nan" in repr(row) and repr(row) in map(repr, rows)


def _group_by_collection(*sources: Iterator[tuple[str, PlainRow]]) -> Mapping[str, list[PlainRow]]:
    rows_by_collection: dict[str, list[PlainRow]] = {}
    for source in sources:
        for name, row in source:
            rows_by_collection.setdefault(name, []).append(row)
    return rows_by_collection
