"""One store after the other, and the programs that have it in turn: a file, a store in memory, a disk of a simulation."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

from bloompy import Bloom, Node
from bloompy.runtime.stores import EmbeddedStore, MemoryStore
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.sim import Simulation
from tests.runtime.stores.files import commit

Rows = Mapping[str, set[tuple[Any, ...]]]


class StoredLife:
    """The life of a store that nodes open.

    Args:
        store: of one node after the other.
    """

    def __init__(self, store: Any) -> None:
        self.store = store

    def run(self, program: type[Bloom], **rows: Any) -> Rows:
        """Start a program, put rows in, stop it in order; returns what the next start will find in its durable tables."""
        instance = program()
        with Node(instance, store=self.store):
            _put(instance, rows)
        self.store.open(tables_of(program))
        try:
            return _sets(self.store.load())
        finally:
            self.store.close()


class NodelessLife(StoredLife):
    """The life of a store that is opened with the tables of each program. It is quick, because no rule is compiled or run."""

    def run(self, program: type[Bloom], **rows: Any) -> Rows:
        """Open the store, write rows to its durable tables, and return all their rows."""
        self.store.open(tables_of(program))
        with closing(self.store):
            if rows:
                commit(self.store, **{name: list(given) for name, given in rows.items()})
            return _sets(self.store.load())


class SimulatedLife:
    """The same on the disk of a simulated node."""

    def __init__(self) -> None:
        self.sim, self.node = Simulation(), None

    def run(self, program: type[Bloom], **rows: Any) -> Rows:
        """As above."""
        if self.node is None:
            self.node = self.sim.add(program, "a", store=True)
        else:
            self.node.restart(program)
        if self.node.ended_by is not None:
            raise self.node.ended_by
        _put(self.node.program, rows)
        self.sim.run(for_s=1)
        self.node.crash()
        return _sets(self.node.on_disk())


def life(kind: str, path: Path) -> Any:
    """A new one: "file", "memory" or "simulated"."""
    if kind == "simulated":
        return SimulatedLife()
    return StoredLife(EmbeddedStore(path / "state.db") if kind == "file" else MemoryStore())


def nodeless_lives(path: Path) -> list[NodelessLife]:
    """Return a new store in a file, and one in memory."""
    return [NodelessLife(EmbeddedStore(path)), NodelessLife(MemoryStore())]


def _put(program: Any, rows: Mapping[str, Any]) -> None:
    for name, given in rows.items():
        getattr(program, name).insert(*given)


def _sets(tables: Any) -> Rows:
    return {name: set(rows) for name, rows in tables.items()}
