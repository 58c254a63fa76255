"""Views over several nodes are compared with the same rules over all rows in one place; what is wrong is found and told."""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest

from bloompy import Bloom, interface, module, periodic, rule, scratch, table
from bloompy.errors import DoubtfulTest, NoProgress, UsageError, ViewsDiffer
from bloompy.sim import Faults, Simulation
from bloompy.std import Mirror
from bloompy.testing import check_global, replay, together
from bloompy.testing.networks import Network, links, network_test
from bloompy.testing.runner_session import Session, install_session


class Reaching(Bloom):
    """Who can be reached over links."""

    link = table("@node, to")
    reach = scratch("@node, to")
    count = interface.output("@node, to")
    seen = table("to")

    @rule
    def reaching(self):
        self.reach <= self.link
        self.reach <= ((l.node, r.to) for l in self.link for r in self.reach if r.node == l.to)
        self.count <= ((r.to, r.node) for r in self.reach)
        self.seen <= ((r.to,) for r in self.reach)  # of the node itself


class Reach(Reaching):
    mirror = module(Mirror, beat_s=0.5, ttl_s=2.0)


class Careless(Mirror):
    @rule
    def repeating(self):
        """What was lost is not said again."""


class Lossy(Reaching):
    mirror = module(Careless, beat_s=0.5, ttl_s=2.0)


class Restless(Reach):
    """Links that come and go with a timer."""

    beat = periodic(0.5)

    @rule
    def flapping(self):
        self.link <+ ((self.me, "x") for b in self.beat if b.no % 2)
        self.link <- ((self.me, "x") for b in self.beat if not b.no % 2)


class Mixed(Reach):
    friend = table("to")

    @rule
    def own(self):
        self.reach <= ((self.me, f.to) for f in self.friend)


def test_in_one_place_columns_are_plain_and_own_rules_are_gone() -> None:
    one = together(Reach)()
    one.link.insert(("a", "b"), ("b", "c"))
    one.tick()
    assert set(one.reach) == {("a", "b"), ("b", "c"), ("a", "c")}
    assert set(one.count) == {(to, node) for node, to in one.reach}
    assert not len(one.seen)
    assert together(Reach) is together(Reach)


class Alone(Bloom):
    link = table("node, to")


class Later(Mixed):
    @rule
    def own(self):
        self.reach <+ ((self.me, f.to) for f in self.friend)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("use", "why"),
    [
        (lambda: check_global(Alone, links("link")), "no table or view of .*Alone is distributed across nodes"),
        (lambda: together(Later), "Later.own .* derives rows of reach at its node"),
        (lambda: check_global(Reach, links("wire"), runs=1), "Reach has no table 'wire'"),
        (lambda: Network(Simulation(), Reach, "a").upsert("a", "reach", ("a", "b")), "has no table 'reach'"),
        (lambda: Network(Simulation(), Reach, "a").upsert("z", "link", ("a", "b")), "there is no node 'z'"),
    ],
)
def test_what_cannot_be_is_refused(use: Callable[[], object], why: str) -> None:
    with pytest.raises(UsageError, match=why):
        use()


class Outer(Bloom):
    """Holds a program over several nodes as a module, and goes on from its output."""

    inner = module(Reach)
    back = scratch("@node, to")

    @rule
    def going_on(self):
        self.back <= ((c.to, c.node) for c in self.inner.count)


@pytest.mark.slow
def test_views_of_modules_count_as_well() -> None:
    network = Network(Simulation(), Outer, "abc")
    for node, to in ("ab", "bc"):
        network.upsert(node, "inner.link", (node, to))
    network.rest()
    network.check()
    assert {row.to for row in network.sim["a"].back} == {"b", "c"}
    network.run(for_s=0.1)
    network.delete("b", "inner.link", ("b", "c"))
    with pytest.raises(ViewsDiffer, match="inner.reach"):
        network.run(for_s=0.0001)
        network.check()


@pytest.mark.slow
def test_what_nodes_give_a_view_by_themselves_counts() -> None:
    network = Network(Simulation(allow="undeliverable"), Mixed, "abc")
    network.upsert("a", "link", ("a", "b"))
    network.upsert("b", "friend", ("z",))
    network.rest()
    assert {row.to for row in network.sim["a"].reach} == {"b", "z"}
    network.check()
    one = together(Mixed)()
    one.link.insert(("a", "b"))
    one.reach_here.insert(("b", "z"))
    one.tick()
    assert set(one.reach) == {("a", "b"), ("a", "z"), ("b", "z")}


@pytest.mark.slow
def test_what_is_right_passes_under_faults() -> None:
    check_global(Reach, links("link", changes=4), nodes=4, runs=5, faults=Faults.mix(drop=0.2, crashes=2))


class Befriended(Reach):
    """Has views that need a table which `links` does not fill."""

    friend = table("@node, to")
    near = scratch("@node, to")
    far = scratch("@node, to")

    @rule
    def befriending(self):
        self.near <= ((l.node, f.to) for l in self.link for f in self.friend if f.node == l.to)
        self.far <= ((n.to, n.node) for n in self.near)


@pytest.mark.slow
def test_a_view_that_was_always_empty_for_want_of_a_table_is_told() -> None:
    told = r"did not test far, near of Befriended: no node had a row in friend\nhint: add some .*upsert\(node, .friend., row\)"
    with pytest.raises(DoubtfulTest, match=told):
        check_global(Befriended, links("link", changes=1), nodes="ab", runs=2)
    with pytest.raises(DoubtfulTest, match="did not test count, reach of Reach: no node had a row in link"):
        check_global(Reach, lambda network: network.run(0.1), nodes="ab", runs=2)


@pytest.mark.slow
@pytest.mark.filterwarnings("error")
def test_a_table_that_a_view_can_do_without_may_stay_empty() -> None:
    check_global(Mixed, links("link", changes=0), nodes="ab", runs=2, faults=Faults())


@pytest.mark.slow
def test_what_is_wrong_is_shrunk_told_and_can_be_had_again() -> None:
    install_session(Session())  # as outside pytest
    options = {"changes": links("link", changes=1, losses=0), "nodes": "ab"}
    with pytest.raises(ViewsDiffer) as error:
        check_global(Lossy, faults=Faults(drop=0.3), runs=100, **options)
    node, view, missing, surplus = error.value.differences[0]
    assert view in ("reach", "count")
    assert missing or surplus
    assert re.search(rf"{node} (lacks|has) {view}\(", str(error.value))
    report = str(error.value.bloompy_report)
    assert all(word in report for word in ("seed", "frame", "How the rules explain it:"))
    again = replay(network_test(Lossy, **options), error.value.bloompy_report.word)
    assert str(again.error) == str(error.value)


@pytest.mark.slow
def test_what_never_rests_is_told() -> None:
    network = Network(Simulation(allow="undeliverable"), Restless, "ab")
    with pytest.raises(NoProgress, match="changes in link of a, reach of a, link of b"):
        network.rest(limit_s=20)


@pytest.mark.slow
def test_nodes_are_told_again_after_a_crash_and_lost_ones_are_not_missed() -> None:
    network = Network(Simulation(), Reach, "abc")
    for node, to in ("ab", "ba", "bc", "cb"):
        network.upsert(node, "link", (node, to))
    network.sim["b"].crash()
    network.delete("b", "link", ("b", "a"))
    network.rest()
    network.check()
    assert {row.to for row in network.sim["b"].reach} == {"b", "c"}
    network.lose("c")
    network.rest()
    network.check()
    assert not network.sim["c"].up
    assert len(network.sim["a"].reach)
