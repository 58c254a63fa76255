"""A version whose first ticks fail leaves the store of a single node as it was, so the previous version starts again."""

from __future__ import annotations

from functools import partial

import pytest

from bloompy import Bloom, Node, invariant, migration, rule, table
from bloompy.errors import InvariantViolation, KeyConflict, WireError
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.stores.changed_migrations import check_start
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.rehearsal import open_checked
from bloompy.sim import Simulation
from tests.runtime.stores.lives import NodelessLife, nodeless_lives

SALES = {(1, 0), (2, 100)}


class Shop(Bloom):
    sale = table("no -> cents", durable=True)


class Renaming(Bloom):
    order = table("no -> cents, note", durable=True, was="sale", added={"note": ""})
    share = table("no -> part", durable=True)


class Dividing(Renaming):
    @migration
    def fill(self):
        self.share <= ((o.no, 1 // o.cents) for o in self.order)


class Clashing(Renaming):
    @migration
    def fill(self):
        self.share <+ ((0, o.cents) for o in self.order)


class Unstorable(Renaming):
    @migration
    def fill(self):
        self.share <= ((o.no, range(o.cents)) for o in self.order)


class Violating(Renaming):
    """Fails only in the tick after its migration."""

    @migration
    def fill(self):
        self.share <+ ((o.no, o.cents) for o in self.order)

    @invariant
    def positive(self):
        (s for s in self.share if s.part <= 0)


class ViolatingLater(Renaming):
    """Fails only because a node looks ahead at the state that the tick after its migration leaves."""

    copy = table("no -> part")

    @migration
    def fill(self):
        self.share <+ ((o.no, o.cents) for o in self.order)

    @rule
    def copying(self):
        self.copy <+ self.share

    @invariant
    def positive(self):
        (c for c in self.copy if c.part <= 0)


FAILURES = [(Dividing, ZeroDivisionError), (Clashing, KeyConflict), (Unstorable, WireError), (Violating, InvariantViolation)]


@pytest.mark.slow
@pytest.mark.parametrize(("program", "error"), FAILURES)
@pytest.mark.parametrize("kind", ["file", "memory"])
def test_at_a_node(tmp_path, kind, program, error):
    store = tmp_path / "shop.db" if kind == "file" else MemoryStore()
    with Node(Shop(), store=store) as node:
        node.program.sale.insert(*SALES)
    before = [path.read_bytes() for path in tmp_path.glob("*.db")]
    with pytest.raises(error), Node(program(), store=store):
        pass
    assert [path.read_bytes() for path in tmp_path.glob("*.db")] == before
    with Node(Shop(), store=store) as node:
        assert set(node.program.sale) == SALES


@pytest.mark.parametrize(("program", "error"), [*FAILURES, (ViolatingLater, InvariantViolation)])
def test_the_rehearsal_fails_before_the_store_is_converted(tmp_path, program, error):
    for life in nodeless_lives(tmp_path / "shop.db"):
        life.run(Shop, sale=SALES)
        with pytest.raises(error):
            open_checked(life.store, tables_of(program), partial(check_start, program(), life.store))
        assert life.run(Shop) == {"sale": SALES}


def test_a_due_migration_is_rehearsed_even_if_no_table_changes():
    store = MemoryStore()
    NodelessLife(store).run(Renaming, order=[(1, 0, "")])
    with pytest.raises(ZeroDivisionError):
        open_checked(store, tables_of(Dividing), partial(check_start, Dividing(), store))


@pytest.mark.parametrize(("program", "error"), FAILURES[:3])
def test_in_a_simulation(program, error):
    sim = Simulation()
    node = sim.add(Shop, "shop")
    node.sale.insert(*SALES)
    sim.run(for_s=1)
    node.restart(program)
    with pytest.raises(error):
        sim.run(for_s=1)
    node.restart(Shop)
    sim.run(for_s=1)
    assert set(node.sale) == SALES
