"""Guesses which missing row kept a test from reaching its goal. The guess is needed when the goal does not name the node and the table.

The guess is a row that one node lacks and another node has. There are three kinds of candidate. The first is a row that a lost message
would have added. The second is a row that a node lost when it went down. The third is a row that the goal listed as missing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import islice
from typing import Any

from bloompy.engine.provenance.replay import ReplayedFacts
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import NoProgress, UsageError
from bloompy.inspection.pictures.tables import of_interest
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import SimulationProvenance
from bloompy.sim.traces.lost_message_blame import rows_if_delivered

_MAX_TICKS = 5_000
"""A run with more ticks than this is not replayed to find the row."""

_MAX_MESSAGES = 40
"""Only this many of the last undelivered messages are considered."""

type Lack = tuple[str, str, PlainRow]
"""A missing row: the node, the collection and the row."""


def guess_missing_row(cluster: SimulationProvenance, sim: SimulationCore, error: NoProgress) -> Lack | None:
    """Return the row that most likely kept the goal from being reached, or None.

    Args:
        cluster: the provenance of the simulation.
        sim: the simulation.
        error: the error that ended it.
    """
    if sum(host.tick_count for host in sim.hosts.values()) > _MAX_TICKS:
        return None
    final_tables = dict(_final_tables(cluster, sim))
    goal_rows = [tuple(row) for row in _listed(error.missing) if isinstance(row, tuple)]
    lost = [
        (node, name, row)
        for node, name, row in _lost(cluster)
        if name in final_tables.get(node, ()) and not _holds(final_tables[node], name, row)
    ]
    forgotten = [(node, name, row) for node, name, row in _forgotten(cluster, final_tables) if not _holds(final_tables[node], name, row)]
    listed = [
        (node, name, row) for row in goal_rows for node, tables in final_tables.items() for name in tables if not _holds(tables, name, row)
    ]
    for node, name, row in (*lost, *forgotten, *listed):
        if (not goal_rows or row in goal_rows) and any(_holds(tables, name, row) for tables in final_tables.values()):
            return node, name, row
    # No candidate qualifies. If the lost messages would have added just one row, that row is the best guess.
    return lost[0] if len(set(lost)) == 1 else None


def _final_tables(cluster: SimulationProvenance, sim: SimulationCore) -> Iterator[tuple[str, Mapping[str, Collection[PlainRow]]]]:
    """Yield each node with the rows of its tables at the end of the run."""
    for node in sim.nodes:
        try:
            run, tick = cluster.moment(node, None, None)
        except UsageError:  # it never ticked
            continue
        yield node, _tables(cluster, node, run.incarnation, tick)


def _tables(cluster: SimulationProvenance, node: str, incarnation: int, tick: int) -> Mapping[str, Collection[PlainRow]]:
    """Return the rows of a node's tables after a tick, by table."""
    prover = cluster.prover(node, incarnation)
    facts: ReplayedFacts = prover.replay.at(tick)
    return {table.name: {tuple(row) for row in facts[table.name].values()} for table in of_interest(prover.program)}


def _holds(tables: Mapping[str, Collection[PlainRow]], name: str, row: PlainRow) -> bool:
    return row in tables.get(name, ())


def _lost(cluster: SimulationProvenance) -> Iterator[Lack]:
    """Yield the rows that undelivered messages would have added."""
    for letter in islice(cluster.unheard(), _MAX_MESSAGES):
        yield from ((letter.sent.peer, name, row) for name, row in rows_if_delivered(cluster, letter))


def _forgotten(cluster: SimulationProvenance, final_tables: Mapping[str, Any]) -> Iterator[Lack]:
    """Yield the rows that nodes had when they went down."""
    for (node, incarnation), run in cluster.incarnations.items():
        if node in final_tables and run.batches and run.ended is not None:
            held = _tables(cluster, node, incarnation, run.last)
            yield from ((node, name, row) for name, rows in held.items() for row in rows)


def _listed(missing: object) -> Collection[Any]:
    """Return what a goal reported as missing, as a collection. A single value is wrapped in a tuple."""
    return missing if isinstance(missing, set | frozenset | list) or (type(missing) is tuple) else (missing,)
