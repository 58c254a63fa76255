"""A program at several nodes against the same with all rows in one place.

The text of a program is written for nodes. `here(w.node)` in it stands for `self.me` at a node, and in one place for the column of the node's
own rows that says whose they are.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from attrs import frozen

from bloompy import Bloom, exec_source
from bloompy.sim import Simulation
from tests.misleading import misleading_rules_accepted

type Row = tuple[Any, ...]

HEADER = """
from bloompy import Bloom, agg, lattice, rule, scratch, table

class P(Bloom):
"""


@frozen
class Change:
    """Rows that a node is told, or that it is told have gone, and for how long all goes on before."""

    node: str
    collection: str
    row: Row
    gone: bool = False
    pause_s: float = 0.0


@misleading_rules_accepted()
def at_nodes(text: str) -> type[Bloom]:
    """The class that each node runs. Raises what is wrong with it."""
    program: type[Bloom] = exec_source(re.sub(r"here\(.*?\)", "self.me", text), {})["P"]
    return program


@misleading_rules_accepted()
def in_one_place(text: str) -> type[Bloom]:
    """The class over all rows."""
    program: type[Bloom] = exec_source(re.sub(r"here\((.*?)\)", r"\1", re.sub(r"@(?=\w+[ ,\"])(?!rule|lattice)", "", text)), {})["P"]
    return program


def wrong(text: str, changes: Sequence[Change], nodes: str = "abc") -> str:
    """In what nodes differ from one place once all has arrived; nothing if in nothing.

    Args:
        text: of the program.
        changes: in their order, within half a second.
        nodes: their addresses.

    Raises:
        DeadLetter: if a rule fails at a node.
    """
    program = at_nodes(text)
    sim = Simulation(0, trace=False, allow="undeliverable")  # a random row may name any address
    for node in nodes:
        sim.add(program, node)
    held: dict[str, dict[Any, Row]] = {}
    for change in changes:
        sim.run(for_s=change.pause_s)
        collection = getattr(sim[change.node], change.collection)
        rows = held.setdefault(change.collection, {})
        key = program.program_ir.schemas[change.collection].key_of(change.row)
        if change.gone:
            collection.delete(change.row)
            if rows.get(key) == change.row:
                del rows[key]
        else:
            collection.upsert(change.row)
            rows[key] = change.row
    sim.run(until=0.75)
    steps = [node.step for node in sim]
    sim.run(until=0.95)  # before the first heartbeat
    if steps != [node.step for node in sim]:
        return "they do not come to rest"
    one = in_one_place(text)(evaluator="naive")
    for name, rows in held.items():
        getattr(one, name).insert(*rows.values())
    one.tick(now=0)
    return "\n".join(_differences(program, sim, one, nodes))


def _differences(program: type[Bloom], sim: Simulation, one: Bloom, nodes: str) -> list[str]:
    found = []
    for collection in program.global_ir.collections:
        place = collection.schema.address
        if collection.kind in ("scratch", "output") and place is not None and "." not in collection.name:
            there = {(node, tuple(row)) for node in nodes for row in getattr(sim[node], collection.name)}
            wanted = {(row[place], tuple(row)) for row in getattr(one, collection.name) if row[place] in tuple(nodes)}
            if there != wanted:
                found.append(f"{collection.name} has {_listed(there - wanted)} too many, and lacks {_listed(wanted - there)}")
    return found


def _listed(rows: set[tuple[str, Row]]) -> str:
    return ", ".join(sorted(f"{row} at {node}" for node, row in rows)) or "nothing"
