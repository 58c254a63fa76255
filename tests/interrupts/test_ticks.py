"""Ctrl-C undoes the tick of a single program, or leaves it whole, wherever in the engine it comes."""

from __future__ import annotations

from contextlib import suppress
from random import Random

import pytest

from bloompy.errors import BloomError
from tests.interrupts.presses import Presser
from tests.random.campaign import case, thresholds
from tests.random.compare import Side, lowered
from tests.random.compiling import compiled
from tests.random.streams import Input

pytestmark = pytest.mark.slow

TICKS = 8
PRESSES = 10


def tables_of(machine):
    return {collection.name: set(machine.rows(collection.name)) for collection in machine.program.collections if collection.kind == "table"}


def states(program, stream, pressed_tick: int, presser: Presser):
    """Return the rows after each tick. If the interrupt has undone its tick, check that no table has changed, and run the tick again."""
    side = Side(program, "codegen")
    machine = side.machine
    seen = []
    for number, given in enumerate(stream):
        for operation, collection, rows in given.operations:
            machine.stage(collection, operation, rows)
        batch = machine.take(given.now)
        if number == pressed_tick:
            tables_before = tables_of(machine)
            with suppress(KeyboardInterrupt), presser:
                machine.run(batch)
            assert machine.step == batch.step or tables_of(machine) == tables_before, "the rollback has changed a table"
        if machine.step < batch.step:
            machine.run(batch)
        seen.append({name: set(machine.rows(name)) for name in machine.program.by_name})
    return seen


def differences(seed: int):
    """Yield the places at which a press changes the later rows of a random program."""
    source, stream = case(seed, ("programs", "views", "growing")[seed // 3 % 3])
    stream = stream[:TICKS]
    random = Random(seed)
    with lowered(*thresholds(seed)):
        try:
            program = compiled(source.text)
            expected = states(program, stream, -1, Presser())
        except (BloomError, ArithmeticError, LookupError, TypeError, ValueError):
            return  # Other tests cover the programs that fail by themselves.
        for _ in range(PRESSES):
            tick = random.randrange(len(stream))
            counter = Presser()
            states(program, stream[: tick + 1], tick, counter)
            presser = Presser(random.randint(1, counter.count))
            try:
                if states(program, stream, tick, presser) != expected:
                    yield presser.place
            except Exception as error:  # Any error after the press is a finding.
                yield f"{presser.place} {error!r:.100}"


@pytest.mark.campaign(size=4, regressions=[38337625])
def test_random_programs_go_on_after_an_interrupt(seeds):
    for seed in seeds:
        assert list(differences(seed)) == []


VIEWS = {
    "a copy": "((t.k, t.v) for t in self.t)",
    "several derivations": "((t.v % 2, 0) for t in self.t)",
    "a negation": "((t.k, t.v) for t in self.t if t.k + 1 not in self.t)",
    "one aggregate": "((0, agg.sum(t.v)) for t in self.t)",
    "many aggregates": "((t.v % 3, agg.count()) for t in self.t)",
    "a lattice": "((t.k % 4, t.v) for t in self.t)",
    "a recursion": "((t.k, t.v) for t in self.t)\n        self.view <= ((a.k, b.v) for a in self.view for b in self.view(k=a.v))",
}
CHANGES = {"insert": [(20, 21), (21, 22)], "delete": [(3,), (4,)], "upsert": [(5, 40)]}
READERS_OF_A_VIEW = """\
from bloompy import Bloom, agg, channel, interface, rule, scratch, table
from bloompy.lattices import lmax
class P(Bloom):
    t = table("k -> v", packed={packed})
    ask = interface.input("k, v")
    view = scratch("{columns}")
    mixed = scratch("k, v")
    out = channel("@to, k, v")
    @rule
    def derive(self):
        self.view <= {query}
        self.mixed <= ((r.k, r.v) for r in self.view)
        self.mixed <= self.ask
        self.out <~ (("peer", r.k, r.v) for r in self.view)
"""


def after_a_change(program, operation: str, presser: Presser):
    """Change the table in a tick under `presser`. Return the rows afterwards, and the messages unless Ctrl-C came after the commit."""
    machine = Side(program, "codegen").machine
    machine.stage("t", "insert", [(key, key + key % 2) for key in range(8)])
    for _ in range(3):  # The ticks of a large program then take the fast path.
        machine.run(machine.take(0.0))
    machine.stage("t", operation, CHANGES[operation])
    batch = machine.take(1.0)
    tick = None
    with suppress(KeyboardInterrupt), presser:
        tick = machine.run(batch)
    if machine.step < batch.step:
        tick = machine.run(batch)
    rows = {name: set(machine.rows(name)) for name in ("view", "mixed")}
    return rows, tick and set(tick.sent.get("out", ()))


AS_IF_LARGE = ("changes followed", "small groups", "whole ticks")
ENGINE_PATHS = {"small": (), "as if large": AS_IF_LARGE, "in pages": (*AS_IF_LARGE, "pages"), "by columns": ("columns",)}


@pytest.fixture(params=ENGINE_PATHS)
def engine_path(request):
    with lowered(*ENGINE_PATHS[request.param]):
        yield request.param


@pytest.mark.parametrize("operation", CHANGES)
@pytest.mark.parametrize("view", VIEWS)
def test_the_readers_of_a_view_miss_no_change_wherever_the_interrupt_comes(view, operation, engine_path):
    """A view is recomputed after Ctrl-C, but its readers get only the difference from the rows that the rollback has left."""
    columns = "k -> v: lmax" if view == "a lattice" else "k, v"
    program = compiled(READERS_OF_A_VIEW.format(query=VIEWS[view], columns=columns, packed=engine_path != "by columns"))
    expected_rows, expected_messages = after_a_change(program, operation, Presser())
    counter = Presser()
    after_a_change(program, operation, counter)
    assert counter.count > 50
    for moment in range(1, counter.count + 1):
        presser = Presser(moment)
        rows, messages = after_a_change(program, operation, presser)
        assert rows == expected_rows, presser.place
        assert messages in (None, expected_messages), presser.place


WRITERS = {
    "a table without values": ('table("k: int, v: int")', "self.out <= ((t.v, t.k) for t in self.t)"),
    "a table with a key": ('table("k: int -> v: int")', "self.out <= ((t.k + t.v * 100, t.v) for t in self.t)"),
    "a recursive table": ('table("k: int, v: int")', "self.out <= self.t; self.out <= ((a.k, b.v) for a in self.out for b in self.t(k=a.v))"),
    "a growing lattice": ('table("-> v: lmax")', "self.out <= ((t.v,) for t in self.t); self.out <= ((t.k * 9,) for t in self.t)"),
    "an upsert": ('table("k -> v", packed=True)', "self.out <+- self.t"),
    "an unread view": ('scratch("k, v")', "self.out <= self.t; self.out <= ((a.k, b.v) for a in self.out for b in self.t(k=a.v))"),
}
WRITER = """\
from bloompy import Bloom, rule, scratch, table
from bloompy.lattices import lmax
class P(Bloom):
    t = table("k: int -> v: int", packed={packed})
    out = {declaration}
    @rule
    def write(self):
        {rules}
"""


@pytest.mark.parametrize("writer", WRITERS)
def test_a_rollback_restores_every_table_wherever_the_interrupt_comes(writer, engine_path):
    declaration, rules = WRITERS[writer]
    program = compiled(WRITER.format(declaration=declaration, rules=rules, packed=engine_path != "by columns"))
    first_rows = ("insert", "t", ((0, 1), (1, 2), (2, 3), (3, 3)))
    changes = (("insert", "t", ((5, 6), (6, 7))), ("delete", "t", ((3,),)), ("upsert", "t", ((1, 9),)))
    stream = [Input(0.0, (first_rows,)), Input(1.0, ()), Input(2.0, changes), Input(3.0, ()), Input(4.0, ())]
    expected = states(program, stream, -1, Presser())
    for tick in (2, 3):  # An upsert takes effect in the second of these.
        counter = Presser()
        states(program, stream, tick, counter)
        for moment in range(1, counter.count + 1):
            presser = Presser(moment)
            assert states(program, stream, tick, presser) == expected, presser.place
