"""Why and why not over rules of several nodes: told as they were written, at the nodes where their rows live."""

from __future__ import annotations

import re

import pytest

from bloompy import Bloom, agg, channel, expired, interface, periodic, rule, scratch, table
from bloompy.engine.provenance.wire_json import to_wire
from bloompy.language.analysis.generated_collections import SourceProgram
from bloompy.sim import Simulation
from bloompy.std import Links, Trees
from tests.testing.fault_search.lineage.programs.routes import LINES, Routes, cut, joined

ITSELF, STEP, ROUTE, OPEN = (f"by Routes.distances, routes.py:{line}" for line in LINES)


@pytest.fixture(scope="module")
def sim() -> Simulation:
    found = Simulation()
    joined(found)
    found["a"].keep.insert("d")
    found.run(for_s=0.1)
    cut(found, "c", "d")
    return found


@pytest.mark.slow
def test_a_rule_over_several_nodes_is_told_as_one_step(sim):
    found = sim.why("a", "dist", ("a", "c"))
    assert re.sub(r"tick \d+", "tick", str(found)).splitlines()[1:] == [
        f"  {STEP}",
        "  ├ link(node='a', to='b', cost=1): inserted from outside, tick of a (0 s)",
        "  └ dist(node='b', to='c', cost=2), tick of b (0.002 s)",
        f"      {STEP}",
        "      ├ link(node='b', to='c', cost=2): inserted from outside, tick of b (0 s)",
        "      └ dist(node='c', to='c', cost=0), tick of c (0.001 s)",
        f"          {ITSELF}",
        "          └ node('c'): inserted from outside, tick of c (0 s)",
    ]
    assert [(one.source, one.target) for one in found.messages] == [("c", "b"), ("b", "a")]


def test_an_aggregate_over_nodes_names_what_gives_its_value(sim):
    found = sim.why("a", "route", ("a", "c"))
    [one] = found.derivations[found.root]
    assert [(premise.node, premise.text) for premise in one.premises] == [("a", "link('a', 'b', 1)"), ("b", "dist('b', 'c', 2)")]
    assert f"{ROUTE}, from 2 bindings" in str(found)


def test_a_rule_of_the_node_leads_on_to_other_nodes(sim):
    found = sim.why("a", "kept", "d")
    assert {(fact.node, fact.text) for fact in found.inputs} >= {("c", "link('c', 'd', 1)"), ("d", "node('d')")}


def test_what_another_node_does_not_hold_is_told_with_that_node(sim):
    assert f"{OPEN}\n  ├ link(node='a', to='b', cost=1)" in str(sim.why("a", "open", ("a", "b")))
    assert "└ no closed(node='b', to='a') at b" in str(sim.why("a", "open", ("a", "b")))


@pytest.mark.slow
def test_who_asks_gets_the_rules_and_messages_that_were_made(sim):
    whole = {fact.collection for fact in sim.why("a", "dist", ("a", "c"), made=True).facts}
    assert {"dist_best", "dist_copy", "mirror.seen", "mirror.news"} <= whole
    assert "(localized " in str(sim.why("a", "dist", ("a", "c"), made=True))
    known = {fact.collection for fact in sim.why("a", "dist", ("a", "c")).facts}
    assert known == {"dist", "link", "node"}


def test_a_row_that_went_is_told_with_the_link_that_took_it_along(sim):
    said = str(sim.why_not("a", "route", ("a", "d")))
    assert "while c had link(node='c', to='d', cost=1), then it was deleted from outside" in said
    assert "✗ for d in self.dist:  there is no dist(node='b', to='d', cost=_)\n      dist(node='b', to='d', cost=_) is missing in tick" in said
    assert "_copy" not in said


def test_nothing_counts_to_infinity_since_no_row_rests_on_itself(sim):
    ended = next(event for event in sim.trace.events if event.kind == "tick" and ("b", "d", 3) in event.tick.deleted.get("dist", ()))
    said = str(sim.why_not("b", "dist", ("b", "d"), tick=ended.step))
    assert "✗ the row:  dist(node='a', to='d', cost=4) depends on dist(node='b', to='d', cost=3), and no row may depend on itself" in said


def test_a_row_is_asked_for_where_it_lives(sim):
    assert "such a row is stored at 'b'" in str(sim.why_not("a", "dist", ("b", "c")))


def test_one_instance_names_what_it_was_told_by_others():
    program = Routes("a", provenance=True)
    program.node.insert("a")
    program.link.insert(("a", "b", 1))
    program.tick(now=1.0)
    assert str(program.why("dist", ("a", "a"))).splitlines()[1] == f"  {ITSELF}"
    assert "✗ the other nodes:  their rows are not known here" in str(program.why_not("dist", ("a", "b")))
    changes = (("dist", True, (("b", "c", 2, ()),)),)
    program.mirror.news.insert(("a", "b", (1.0, 1, 0.5), 0, 1, changes))
    for now in (2.0, 3.0):
        program.tick(now=now)
    found = program.why("dist", ("a", "c"))
    assert f"{STEP}, from dist(node='b', to='c', cost=2) at b" in str(found)
    assert [fact["d"]["q"] for fact in to_wire(found)["facts"].values() if "q" in fact["d"]] == [["dist(node='b', to='c', cost=2) at b"]]


def test_a_row_that_expired_leads_to_what_nobody_refreshed():
    class Near(Bloom):
        heard = interface.input("node")
        near = table("node", ttl_s=1.0)
        lost = expired(near)
        gone = table("node")

        @rule
        def watch(self):
            self.near <= self.heard
            self.gone <= self.lost

    program = Near(provenance=True)
    program.heard.insert("b")
    for now in (1.0, 3.0):
        program.tick(now=now)
    assert str(program.why("gone", "b")).splitlines()[2:4] == ["  └ lost(node='b')", "      it expired, because nothing refreshed it"]
    assert ("heard", ("b",)) in {(fact.collection, fact.row) for fact in program.why("gone", "b").facts}


@pytest.mark.slow
def test_a_link_that_nobody_refreshed_is_said_to_have_expired():
    class Near(Bloom):
        wire = table("to")
        link = table("@node, to", ttl_s=1.0)
        reach = scratch("@node, to")
        hello = channel("@to, sender")
        beat = periodic(0.4)

        @rule
        def neighbours(self):
            self.hello <~ ((w.to, self.me) for b in self.beat for w in self.wire)
            self.link <+- ((self.me, h.sender) for h in self.hello)

        @rule
        def reaching(self):
            self.reach <= ((l.node, l.to) for l in self.link)
            self.reach <= ((l.node, r.to) for l in self.link for r in self.reach if r.node == l.to)

    sim = Simulation()
    for name in "abc":
        sim.add(Near, name).wire.insert(*({"a": "b", "b": "ac", "c": "b"}[name]))
    sim.run(for_s=1)
    assert ("a", "c") in sim["a"].reach
    sim.partition("b", "c")
    sim.run(for_s=2)
    assert ("a", "c") not in sim["a"].reach
    assert "while b had link(node='b', to='c'), then it expired at 1.801 s" in str(sim.why_not("a", "reach", ("a", "c")))


class Sums(Bloom):
    """What nodes have for others is summed up there: the rules run where the parts are, and send them."""

    part = table("@node, of, no: int -> amount: int")
    total = scratch("@of -> sum: int")
    most = scratch("@of -> node")

    @rule
    def adding(self):
        self.total <= ((p.of, agg.sum(p.amount)) for p in self.part)
        self.most <= ((p.of, agg.argmax(p.node, p.amount)) for p in self.part)


@pytest.mark.slow
def test_an_aggregate_of_what_others_send_leads_to_them():
    sim = Simulation()
    for name in "abc":
        sim.add(Sums, name)
    sim["b"].part.insert(("b", "a", 1, 5))
    sim["c"].part.insert(("c", "a", 1, 7))
    sim.run(for_s=0.1)
    for view, nodes in (("total", ["b", "c"]), ("most", ["c"])):
        found = sim.why("a", view, "a")
        [one] = found.derivations[found.root]
        assert [(premise.node, premise.collection) for premise in one.premises] == [(node, "part") for node in nodes]
        assert one.count == 2


@pytest.mark.slow
def test_no_row_is_told_by_what_nobody_wrote():
    sim = Simulation()
    for name in "abc":
        sim.add(Trees, name).var.insert(*((name, variable) for variable in {"a": "x", "b": "xy", "c": "yx"}[name]))
    for one, other in ("ab", "bc"):
        sim[one].wire.insert((other, 1))
        sim[other].wire.insert((one, 1))
    sim.run(for_s=0.1)
    known = {one.name for one in SourceProgram.of(Trees.program_ir).program.collections}
    views = ("claim", "parent", "edge", "reach", "clique", "separator")
    rows = [(node.address, view, tuple(row)) for node in sim for view in views for row in list(getattr(node, view))[:1]]
    assert {view for _, view, _ in rows} == {*views}
    for node, view, row in rows:
        assert {fact.collection for fact in sim.why(node, view, row, limit=30).facts} <= known, (node, view, row)


def test_of_heartbeats_that_rest_on_each_other_only_the_last_are_told():
    sim = Simulation()
    for name, other in ("ab", "ba"):
        sim.add(Links, name).wire.insert((other, 1))
    sim.run(for_s=9.5)
    text = str(sim.why("a", "link", ("a", "b")))
    assert "at 9 s, arrived at 9.001 s" in text
    assert "at 7 s" not in text
