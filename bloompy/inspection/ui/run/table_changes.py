"""Computes how the tables of all nodes change during a run.

The page draws the run as a diagram of moments, such as ticks and restarts. The page replays the changes to get the tables at any moment.
The diagram may omit moments, but the page still needs their changes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from attrs import define, frozen

from bloompy.engine.provenance.answers import Fact
from bloompy.engine.provenance.page_json import FactNumbering, cells
from bloompy.engine.rows.tick_types import PlainRow, Tick
from bloompy.inspection.pictures.group_entries import GroupEntries
from bloompy.inspection.pictures.spacetime_model import DiagramMoment
from bloompy.inspection.pictures.tables import of_interest
from bloompy.inspection.ui.run.page_json_structs import RowChange
from bloompy.inspection.ui.run.run_history import RunHistory
from bloompy.runtime.recording.trace_events import Event

MANY_ROWS = 300
"""A table that ever has more rows than this is big. The page gets only its size and some of its changes."""

ROWS = 6_000
"""All tables that are not big may together have at most this many rows. If they have more, the largest of them count as big too."""

SHOWN_CHANGES = 40
"""The page gets at most this many changes of a big table per tick."""

_STARTS = ("start", "restart", "begin")


@frozen
class TableRowEvent:
    """A row that was inserted (`how` is "+") or deleted ("-") at a node.

    `tick` is 0 if the change is due to a start or restart of the node.
    """

    node: str
    collection: str
    how: str
    row: PlainRow
    incarnation: int
    tick: int
    time: float


@define
class _NodeTables:
    """The tracked state of one node.

    Attributes:
        held: its current rows, by table.
        silent: the unreported changes from omitted moments, by table and row.
        sizes: the unreported new sizes of its big tables.
    """

    held: dict[str, dict[PlainRow, None]]
    silent: dict[tuple[str, PlainRow], TableRowEvent]
    sizes: dict[str, int]


class TableChangeTracker:
    """Tracks the tables of all nodes.

    Call `take` for each moment in order. Pass the result to `page_changes` if the moment is shown, and to `keep_silent` if it is omitted.
    `silent` returns the changes of omitted moments, and `sizes` returns the new sizes of big tables.
    Both report only what is new since their last call.

    Args:
        past: the history of the run.
        numbered: gives each row a number, which the page uses to ask about the row.

    Attributes:
        recorded: whether the run recorded when each row changed. Otherwise only the current rows are known.
    """

    def __init__(self, past: RunHistory, numbered: FactNumbering) -> None:
        self._past = past
        self._numbered = numbered
        self.recorded = past.prover is not None
        # For each node, the position of each table in its program.
        self._tables = {
            node: {table.name: position for position, table in enumerate(of_interest(program))} for node, program in past.programs.items()
        }
        ticks = [event for event in past.events if event.kind == "tick"]
        self._ticks: Mapping[tuple[str, int, int], Event] = {(event.node, event.incarnation, event.step): event for event in ticks}
        self._big_tables = self._find_big_tables(ticks)
        # The entry of a log that names the tables may be in a moment that the page omits, so read all entries first.
        self._group_entries = GroupEntries()
        for event in past.events:
            for channel, rows in event.rows.items() if event.kind == "send" else ():
                self._group_entries.readable(channel, rows)
        # A server that restarted at another address appears as several nodes. These nodes share one set of tables.
        servers = {past.servers.get(node, node): _NodeTables({}, {}, {}) for node in self._tables}
        self._nodes = {node: servers[past.servers.get(node, node)] for node in self._tables}
        for node, names in self._tables.items():
            self._nodes[node].held |= {name: {} for name in names}

    def _find_big_tables(self, ticks: Sequence[Event]) -> set[tuple[str, str]]:
        """Return the big tables, as pairs of node and table. The tables' peak sizes are compared with the limits `MANY_ROWS` and `ROWS`."""
        held: dict[tuple[str, str], set[PlainRow]] = {}
        peak_sizes: Counter[tuple[str, str]] = Counter()
        for event in self._past.events if self._past.tables is not None else ():
            for name, restored_rows in self._past.restored(event.node, event.incarnation).items() if event.kind in _STARTS else ():
                held[event.node, name] = set(restored_rows)
                peak_sizes[event.node, name] = max(peak_sizes[event.node, name], len(restored_rows))
        for event in ticks:
            assert event.tick is not None
            for name in self._changed_tables(event.node, event.tick):
                rows = held.setdefault((event.node, name), set())
                rows.difference_update(event.tick.deleted.get(name, ()))
                rows.update(event.tick.inserted.get(name, ()))
                peak_sizes[event.node, name] = max(peak_sizes[event.node, name], len(rows))
        remaining_rows = sum(peak_sizes.values())
        big_tables = set()
        for table, count in peak_sizes.most_common():
            if count <= MANY_ROWS and remaining_rows <= ROWS:
                break
            big_tables.add(table)
            remaining_rows -= count
        return big_tables

    def _changed_tables(self, node: str, tick: Tick) -> list[str]:
        """Return the tables that a tick changed, in the order of the program."""
        tables = self._tables.get(node, {})
        return sorted((name for name in {*tick.inserted, *tick.deleted} if name in tables), key=tables.__getitem__)

    def take(self, moment: DiagramMoment) -> list[TableRowEvent]:
        """Apply a moment to the tracked tables of its node, and return the changes."""
        node = self._nodes.get(moment.node)
        if node is None:
            return []
        changes = []
        for change in self._start_changes(moment, node) if moment.kind in _STARTS else self._tick_changes(moment):
            rows = node.held[change.collection]
            if (change.row in rows) == (change.how == "+"):  # no real change, as when a tick inserts an existing row again
                continue
            changes.append(change)
            if change.how == "+":
                rows[change.row] = None
            else:
                del rows[change.row]
            if (moment.node, change.collection) in self._big_tables:
                node.sizes[change.collection] = len(rows)
        return changes

    def _tick_changes(self, moment: DiagramMoment) -> Iterator[TableRowEvent]:
        """Yield the deletions and insertions of a tick. Yield nothing for another kind of moment."""
        event = self._ticks.get((moment.node, moment.incarnation, moment.step)) if moment.kind == "tick" else None
        if event is None or event.tick is None:
            return
        for name in self._changed_tables(moment.node, event.tick):
            for how, rows in (("-", event.tick.deleted.get(name, ())), ("+", event.tick.inserted.get(name, ()))):
                yield from (TableRowEvent(moment.node, name, how, tuple(row), event.incarnation, event.step, event.time) for row in rows)

    def _start_changes(self, moment: DiagramMoment, node: _NodeTables) -> Iterator[TableRowEvent]:
        """Yield the differences between a node's tracked rows and its rows just after a start or restart."""
        restored = self._past.restored(moment.node, moment.incarnation)
        tick = moment.step if moment.kind == "begin" else 0
        for name, rows in node.held.items():
            restored_rows = dict.fromkeys(map(tuple, restored.get(name, ())))
            changes = [("-", row) for row in list(rows) if row not in restored_rows] + [
                ("+", row) for row in restored_rows if row not in rows
            ]
            yield from (TableRowEvent(moment.node, name, how, row, moment.incarnation, tick, moment.time) for how, row in changes)

    # -- reporting

    def keep_silent(self, node: str, changes: list[TableRowEvent]) -> None:
        """Save the changes of an omitted moment, so that `silent` can return them.

        An insertion and a deletion of the same row cancel out. Big tables are skipped.
        """
        silent = self._nodes[node].silent if changes else {}
        for change in changes:
            before = silent.pop((change.collection, change.row), None)
            if before is None and (node, change.collection) not in self._big_tables:
                silent[change.collection, change.row] = change

    def page_changes(self, node: str, changes: list[TableRowEvent]) -> list[RowChange]:
        """Convert the changes of a shown moment for the page, keeping at most `SHOWN_CHANGES` for each big table."""
        quota = Counter({name: SHOWN_CHANGES for owner, name in self._big_tables if owner == node})
        reported = []
        for change in changes:
            if (node, change.collection) in self._big_tables:
                quota[change.collection] -= 1
                if quota[change.collection] < 0:
                    continue
            reported.append(self._row_change(change))
        return reported

    def silent(self) -> dict[str, list[RowChange]]:
        """Return the saved changes of omitted moments by node, and clear them."""
        changes_by_node = {}
        for name, node in self._nodes.items():
            if node.silent:
                changes_by_node[name] = [self._row_change(change) for change in node.silent.values()]
                node.silent.clear()
        return changes_by_node

    def sizes(self) -> dict[str, dict[str, int]]:
        """Return the new sizes of big tables by node, and clear them."""
        sizes_by_node = {}
        for name, node in self._nodes.items():
            if node.sizes:
                sizes_by_node[name], node.sizes = node.sizes, {}
        return sizes_by_node

    def _row_change(self, change: TableRowEvent) -> RowChange:
        """Convert a change for the page.

        The change gets a fact number only if the run's provenance can explain it. Provenance cannot explain why a row was lost in a
        restart.
        """
        fact = Fact(change.node, change.incarnation, change.tick, change.collection, change.row, change.time)
        has_prover = self.recorded and self._past.explains(change.node, change.incarnation)
        number = self._numbered.number(fact) if has_prover and (change.how == "+" or change.tick) else None
        return RowChange(change.collection, change.how, cells(self._group_entries.readable(change.collection, [change.row])[0]), number)
