"""Whatever makes evaluation fast has a program that needs it; and a tick of the replicated log stays as cheap as it is."""

from __future__ import annotations

import pytest

from benchmarks.operations import Files
from benchmarks.replayed_leader import counted, recorded
from benchmarks.user_raft import Raft
from bloompy import Bloom, agg, row, rule, scratch, table
from bloompy.engine.planning.equal_subqueries import with_shared_subqueries
from bloompy.engine.planning.ordered_scans import with_ordered_scans
from bloompy.engine.planning.query_planner import layouts_of
from bloompy.engine.planning.recomputed_views import with_recomputed_views
from bloompy.engine.planning.rule_lowering import lower
from bloompy.engine.planning.set_memberships import with_set_elements
from bloompy.engine.planning.top_n import with_top_n_relations
from bloompy.engine.planning.unused_loops import with_key_views
from bloompy.engine.rule_codegen.prepared_program import OPTIMISERS
from bloompy.program import machine_of
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from tests.engine.test_pages import Names

pytestmark = pytest.mark.slow


class Best(Bloom):
    """The ten items of the least values, where any item that comes or goes moves the ranks of all behind it."""

    item = table("id -> group, value")
    place = scratch("id -> rank")
    best = scratch("id, rank")

    @rule
    def rank(self):
        self.place <= (row(i, rank=agg.rank((i.value, i.id))) for i in self.item)
        self.best <= (row(p) for p in self.place if p.rank < 10)


class Deliveries(Bloom):
    """Many orders and many couriers share a few cities."""

    order = table("no -> city")
    courier = table("no -> city")
    served = scratch("no")
    stuck = scratch("no")

    @rule
    def match(self):
        self.served <= (o.no for o in self.order for _ in self.courier(city=o.city))
        self.stuck <= (o.no for o in self.order if o.city not in {c.city for c in self.courier})


NEEDED_BY = {
    with_top_n_relations: Best, with_recomputed_views: ReplicatedKeyValueStore, with_ordered_scans: Names, with_shared_subqueries: Raft,
    with_set_elements: Deliveries, with_key_views: Deliveries,
}
"""For each optimiser a program that we ship, or one that people would write, which is slower without it."""

MOST = {"commit": (15_210, 234), "stat": (4_831, 55), "mkdir": (10_520, 154)}
"""How many instructions of Python, and calls of its functions, the ticks for a commit of the log and for requests of the NameNode take.

These are the counts of release 0.7.0 with Python 3.15.
"""


@pytest.mark.parametrize("optimiser", OPTIMISERS)
def test_an_optimiser_changes_a_program_that_somebody_needs(optimiser):
    machine = machine_of(NEEDED_BY[optimiser]())
    lowered = lower(machine.program, frozenset(), False)
    assert optimiser(lowered, layouts_of(lowered, machine.environment.parameters)) != lowered


def test_ticks_take_no_more_instructions_than_before() -> None:
    leader, batches, _ = recorded(1, 50)
    counts = {"commit": counted(leader, batches), **Files(50).counts()}
    found = {name: (count.bytecodes, count.calls) for name, count in counts.items()}
    assert all(count <= most * 1.02 for name in MOST for count, most in zip(found[name], MOST[name], strict=True)), found
