"""Says how each table of a node stands to the same table of its peers: equal, ahead, behind or in conflict.

The values in a table differ from run to run, so they cannot tell a new situation from a known one. Their relations can. "This node's log
is far ahead of one peer's, and conflicts with another's" means the same in every run, whatever the entries are.

A view that follows from tables, such as "I am the leader", counts as a table. Floats are ignored, because they are mostly times.
A standing only guides the search. So it need not be exact, but it must be cheap, and the same in each repetition of a run.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from bloompy.errors import BloomError
from bloompy.language.analysis.transient_collections import persistent_collections
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.schema import Key, PlainRow
from bloompy.sim.node_host import SimHost

type Rows = Mapping[Key, PlainRow]

# A standing is a set of these bits. All but the first say that the node stands in this way to at least one peer.
HAS_ROWS = 1
EQUAL = 2
AHEAD = 4  # by one row, one item of a tuple, or one step of a number
BEHIND = 8
FAR_AHEAD = 16  # by more than one
FAR_BEHIND = 32
CONFLICT = 64  # each has something that the other lacks

_ANY_AHEAD = AHEAD | FAR_AHEAD
_ANY_BEHIND = BEHIND | FAR_BEHIND

_MOST_ROWS = 32
"""Larger tables are compared by their sizes only, so that the cost of a comparison has a limit."""

_MOST_PEERS = 4
"""A table is compared with at most this many others."""


class _Layout(NamedTuple):
    """The names of the columns of a class's tables, by table, and the names of its durable tables."""

    columns: dict[str, tuple[str, ...]]
    durable: tuple[str, ...]


type _Counterpart = tuple[Callable[[str], Rows | None], str]
"""A function that reads the tables of a peer, and the name of one of these tables."""


class StandingReader:
    """Reads the standings of the nodes of one run. Tell it when a node starts and when it ends.

    Args:
        hosts: the nodes of the simulation, by address.
    """

    def __init__(self, hosts: Mapping[str, SimHost]) -> None:
        self._hosts = hosts
        self._stored: dict[str, dict[str, Rows]] = {}  # The durable tables that each node had when it last went down.
        self._counterparts: dict[str, dict[str, list[_Counterpart]]] = {}  # A cache, by address and table.

    def started(self) -> None:
        """Note that a node has started, and so has new tables."""
        self._counterparts.clear()

    def ended(self, node: SimHost) -> None:
        """Keep the durable tables of a node that goes down. Its peers go on standing ahead of them, or behind."""
        self._counterparts.clear()
        read = _reader_of(node)
        self._stored[node.address] = {table: dict(read(table) or {}) for table in _layout_of(node).durable}

    def read(self, node: SimHost) -> list[tuple[str, int]]:
        """Return the name and the standing of each table of a node that has just computed a tick."""
        if node.address not in self._counterparts:
            self._counterparts[node.address] = self._find_counterparts(node)
        read = node.machine.evaluator.read
        standings = []
        for table, counterparts in self._counterparts[node.address].items():
            rows = read(table)
            standing = HAS_ROWS if rows else 0
            for read_peer, peer_table in counterparts:
                standing |= compare_tables(rows, read_peer(peer_table))
            standings.append((table, standing))
        return standings

    def _find_counterparts(self, node: SimHost) -> dict[str, list[_Counterpart]]:
        """Return, for each table of a node, the tables of its peers that seem to hold the same kind of rows."""
        own = _layout_of(node).columns
        counterparts: dict[str, list[_Counterpart]] = {table: [] for table in own}
        for peer in self._hosts.values():
            if peer is node or not (peer.up or peer.address in self._stored):
                continue
            read = _reader_of(peer) if peer.up else self._stored[peer.address].get
            for table, peer_table in _matching_tables(own, _layout_of(peer).columns).items():
                if len(counterparts[table]) < _MOST_PEERS:
                    counterparts[table].append((read, peer_table))
        return counterparts


def _layout_of(node: SimHost) -> _Layout:
    return _layout_of_class(type(node.program))


@cached_per_class
def _layout_of_class(program_class: type[Bloom]) -> _Layout:
    program = program_class.program_ir
    persistent = persistent_collections(program) - {"dead_letter"}
    tables = [table for table in program.collections if table.name in persistent and table.kind != "temporary"]
    columns = {table.name: table.schema.names for table in tables}
    return _Layout(columns, tuple(table.name for table in tables if table.durable))


def _reader_of(node: SimHost) -> Callable[[str], Rows | None]:
    """Return a function that reads a node's tables. A node whose store has failed shows none."""
    try:
        return node.machine.evaluator.read
    except BloomError:
        return lambda table: None


def _matching_tables(own: Mapping[str, tuple[str, ...]], peer: Mapping[str, tuple[str, ...]]) -> dict[str, str]:
    """Return the name of the peer's table for each own table that has a match. Both arguments have the columns of each table.

    Tables match if they have the same name and columns. Those of different classes, such as a database's and a cache's, also match by
    their columns alone, if they have several.
    """
    by_columns = {columns: table for table, columns in peer.items() if table not in own and len(columns) > 1}
    matches = {table: by_columns[columns] for table, columns in own.items() if columns in by_columns}
    return matches | {table: table for table, columns in own.items() if peer.get(table) == columns}


def compare_tables(rows: Rows, peer_rows: Rows | None) -> int:
    """Return the one bit that says how some rows stand to a peer's rows. None means that the peer has lost its rows."""
    if not peer_rows:
        return AHEAD if rows else EQUAL
    if len(rows) > _MOST_ROWS or len(peer_rows) > _MOST_ROWS:
        return _by_distance(len(rows) - len(peer_rows))
    if rows == peer_rows:
        return EQUAL
    common_keys = rows.keys() & peer_rows.keys()
    relations = _by_distance(len(rows) - len(common_keys)) | _by_distance(len(common_keys) - len(peer_rows))
    for key in common_keys:
        if rows[key] != peer_rows[key]:
            for value, peer_value in zip(rows[key], peer_rows[key], strict=True):
                relations |= _compare_values(value, peer_value)
    if relations & CONFLICT or (relations & _ANY_AHEAD and relations & _ANY_BEHIND):
        return CONFLICT
    # Only bits of one direction remain, besides `EQUAL`. The highest says the most.
    return 1 << (relations.bit_length() - 1)


def _compare_values(value: Any, peer_value: Any) -> int:
    """Return how a value stands to a peer's. A greater integer is ahead, and so is a tuple or a set that continues the peer's."""
    if value == peer_value or type(value) is type(peer_value) is float:
        return EQUAL
    if type(value) is not type(peer_value):
        return CONFLICT
    if type(value) is int:
        return _by_distance(value - peer_value)
    if isinstance(value, frozenset) and (value > peer_value or value < peer_value):
        return _by_distance(len(value) - len(peer_value))
    if isinstance(value, tuple):
        for item, peer_item in zip(value, peer_value, strict=False):
            if item != peer_item:
                # A pair such as (term, index) is ordered by its first difference. Logs whose entries differ are in conflict.
                return _compare_values(item, peer_item) if type(item) is int and len(value) == len(peer_value) else CONFLICT
        return _by_distance(len(value) - len(peer_value))
    return CONFLICT


def _by_distance(distance: int) -> int:
    """Return the bit for a node that is so many steps ahead of its peer. A negative distance means behind."""
    if distance > 0:
        return AHEAD if distance == 1 else FAR_AHEAD
    if distance < 0:
        return BEHIND if distance == -1 else FAR_BEHIND
    return EQUAL
