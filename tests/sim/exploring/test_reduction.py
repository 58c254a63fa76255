"""Leaving out orders that make no difference (`explore(reduce=True)`): what is found stays the same, from so many states."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy.sim.exploring import Exploration
from tests.sim.exploring.random_models import model, program

KEEPS = "self.seen <= ((t.a, t.b) for t in self.told)"
MERGES = "self.most <= ((t.a, t.b) for t in self.told)"
SENDS = "self.told <~ ((self.peer, p.a, p.b) for p in self.put)"
ASKS = "self.asked <~ ((self.peer, q.a) for q in self.ask)"
COUNTS = "self.count <= (agg.count() for s in self.seen)"

CLUSTERS = [
    # What the rules do with messages; states of all orders and of the needed ones, by ticks and at rest; the rules.
    ("kept in a set", (18, 6), (18, 6), KEEPS, SENDS),
    ("merged, and what follows", (18, 6), (18, 6), MERGES, SENDS, "self.seen <= ((m.a, 0) for m in self.most if m.b > 1)"),
    ("joined later, and sent on", (24, 8), (24, 8), KEEPS, SENDS,
     "self.view <= ((s.a, o.b) for s in self.seen for o in self.seen if s.b == o.a)",
     "self.asked <~ ((self.peer, v.a) for v in self.view)"),
    ("counted to be shown", (18, 6), (18, 6), KEEPS, SENDS, COUNTS),
    ("counted and sent", (102, 37), (102, 52), KEEPS, SENDS, COUNTS,
     "self.told <~ ((self.peer, 7, c.number) for c in self.count if c.number < 4)"),
    ("counted and kept", (18, 7), (18, 10), KEEPS, SENDS, "self.last <= ((agg.count(), 0) for s in self.seen)"),
    ("joined with what stays", (18, 6), (18, 6), SENDS, "self.again <~ ((t.a, t.b) for t in self.told for l in self.last)"),
    ("joined with what grows", (33, 15), (33, 33), KEEPS, SENDS, ASKS,
     "self.told <~ ((self.peer, s.a, 9) for q in self.asked for s in self.seen if s.a == q.a)"),
    ("joined with what grows, on the way", (34, 16), (34, 34), SENDS, ASKS, "self.stage <= ((t.a, t.b) for t in self.told)",
     "self.seen <= ((s.a, s.b) for s in self.stage)", "self.most <= ((s.a, 1) for q in self.asked for s in self.seen)"),
    ("joined with what inputs change", (18, 9), (18, 9), SENDS, "self.seen <= ((p.b, p.a) for p in self.put)",
     "self.most <= ((t.a, 1) for t in self.told for s in self.seen if s.a == t.a)"),
    ("deleted", (39, 39), (34, 34), KEEPS, SENDS, ASKS, "self.seen <- ((s.a, s.b) for q in self.asked for s in self.seen)"),
    ("replaced", (32, 32), (20, 11), SENDS, "self.last <+- ((0, t.a) for t in self.told)"),
    ("in each other's way", (16, 6), (16, 9), SENDS, "self.last <= ((0, t.a) for t in self.told)"),
    ("missed", (41, 18), (41, 41), KEEPS, SENDS, ASKS,
     "self.told <~ ((self.peer, 8, q.a) for q in self.asked if not any(True for _ in self.seen))"),
    ("missed by a table", (46, 20), (30, 30), KEEPS, SENDS, ASKS, "self.most <= ((q.a, 1) for q in self.asked)",
     "self.again <~ ((s.a, s.b) for s in self.seen if s.a not in self.most)", "self.last <= ((a.a, 5) for a in self.again)"),
    ("stages of a lattice", (36, 14), (36, 19), "self.most <= ((0, t.a) for t in self.told)", SENDS,
     "self.grown <~ ((self.peer, m.a, m.b) for m in self.most)", "self.seen <= ((g.a, g.b) for g in self.grown)"),
    ("a later tick", (53, 53), (27, 27), SENDS, ASKS, "self.stage <+ ((t.a, t.b) for t in self.told)",
     "self.seen <= ((s.a, q.a) for s in self.stage for q in self.asked)"),
    ("numbers of ticks", (20, 20), (20, 20), SENDS, "self.seen <= ((t.a, self.step) for t in self.told)"),
    ("the first alone", (44, 16), (44, 23), KEEPS, SENDS,
     "self.told <~ ((self.peer, s.a, 3) for s in self.seen if not any(o.a != s.a for o in self.seen))"),
    ("two in one tick", (30, 11), (18, 10), SENDS, "self.again <~ ((t.a, t.b) for t in self.told)",
     "self.seen <= ((a.a, b.a) for a in self.again for b in self.again)"),
    ("with itself", (38, 15), (18, 10), SENDS, "self.seen <= ((t.a, a.a) for t in self.told for a in self.again)",
     "self.again <~ ((t.b, 6) for t in self.told)"),
    ("a tick shared with what a node tells itself", (65, 26), (27, 7), KEEPS, SENDS, ASKS, "self.seen <= ((q.a, 7) for q in self.asked)",
     "self.asked <~ ((self.me, s.b) for s in self.seen)"),
]  # fmt: skip


def explored(rules: Any, seen: Any = (), clock: bool = False, **options: Any) -> tuple[int, int]:
    """The states of all orders, and of those that are needed to find the same.

    A property may look at a table that is `seen`, or with None at any; and a clock may go on.
    """
    kind, found = program(rules), []
    assert kind is not None
    for reduce in (False, True):
        one = model(kind, [(0, "put", 1, 2), (0, "put", 2, 1), (0, "ask", 1, 1)], **{"network": "bag"} | options)
        if seen != ():
            one.sometimes("y is ahead", lambda view: len(view["y"].seen) > len(view["x"].seen), reads=seen)
            one.sometimes("x is ahead", lambda view: len(view["y"].seen) < len(view["x"].seen), reads=seen)
        if clock:
            one.timer("y", "beat", times=1)
        found.append(one.explore(reduce=reduce))
    assert verdict(found[0]) == verdict(found[1])
    return found[0].states, found[1].states


def verdict(found: Exploration) -> Any:
    if found.counterexample is not None:
        return found.counterexample.what.partition(":")[0]
    return found.missed, {view.content() for view in found.ended()}


@pytest.mark.slow
@pytest.mark.parametrize("cluster", CLUSTERS, ids=lambda cluster: cluster[0])
def test_what_is_found_without_needless_orders_is_the_same(cluster: Any) -> None:
    _, by_ticks, at_rest, *rules = cluster
    assert (explored(rules), explored(rules, atomic=True)) == (by_ticks, at_rest)


def test_what_may_still_be_lost_or_come_together_or_be_seen_keeps_its_orders() -> None:
    def found(**options: Any) -> tuple[int, int]:
        return explored([KEEPS, SENDS], **options)

    assert (found(loss=1), found(duplication=1), found(batch=2)) == ((30, 30), (40, 40), (18, 18))
    assert (found(seen=["seen"]), found(seen=None)) == ((18, 7), (18, 18))
    assert (found(network="fifo"), found(network="set")) == ((20, 6), (18, 6))
    explored([SENDS, "self.seen <= ((t.a, self.now) for t in self.told)"], clock=True, allow="no clock")


@pytest.mark.parametrize(("reads", "states"), [("seen", 10), ("last", 6)])
def test_a_message_keeps_its_orders_if_it_changes_what_the_condition_of_an_input_reads(reads: str, states: int) -> None:
    """If the message always came first, the input that needs an empty table would never come."""
    kind, found = program([KEEPS, SENDS, "self.most <= ((q.a, q.b) for q in self.ask)"]), []
    for reduce in (False, True):
        one = model(kind, [(0, "put", 1, 2), (0, "put", 2, 1)])
        one.input("y", "ask", (1, 1), when=lambda node: not node[reads])
        found.append(one.explore(reduce=reduce))
    assert verdict(found[0]) == verdict(found[1])
    assert any(view["y"].most for view in found[1].ended())
    assert (found[0].states, found[1].states) == (18, states)
