"""Delayed tables and early channels in a simulation: what a crash leaves is what some tick left, and all that looks back knows which."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

from typing import Any

import pytest

from bloompy import Bloom, channel, interface, invariant, loopback, param, rule, table
from bloompy.base.limits import Limits
from bloompy.errors import InvariantViolation
from bloompy.sim import Decision, Schedule, Simulation


class Diary(Bloom):
    """Notes what is put in, in delayed tables, and tells a peer."""

    peer = param("b")
    put = interface.input("no: int")
    noted = table("no: int", durable="delayed")
    last = table("-> no: int", durable="delayed")
    told = channel("@to, no: int")
    heard = table("no: int")

    @rule
    def rules(self):
        self.noted <= self.put
        self.last <+- self.put
        self.told <~ ((self.peer, p.no) for p in self.put)
        self.heard <= ((t.no,) for t in self.told)


def diary(*decisions: Decision, **limits: float) -> Simulation:
    sim = Simulation(schedule=Schedule(decisions), limits=Limits(**limits))
    sim.add(Diary, "a")
    sim.add(Diary, "b", peer="a")
    return sim


def test_what_was_told_may_be_lost_until_the_delay_is_over() -> None:
    for wait_s, left in ((0.5, set()), (1.5, {(1,)})):
        sim = diary()
        sim["a"].put.insert(1)
        sim.run(for_s=wait_s)
        assert set(sim["b"].heard) == {(1,)}
        sim["a"].crash()
        sim["a"].restart()
        assert set(sim["a"].noted) == left


@pytest.mark.parametrize(
    ("point", "how", "left"),
    [("before_sync", "crash", set()), ("in_sync", "crash", {(1,)}), ("in_sync", "power", set()), ("after_sync", "power", {(1,)})],
)
def test_the_synchronisation_of_what_is_delayed_is_a_point_at_which_a_node_can_crash(point: str, how: str, left: set[Any]) -> None:
    sim = diary(Decision("crash", ("a", point, 1), [1.0, how]))
    sim["a"].put.insert(1)
    sim.run(until=0.9)
    assert sim["a"].sync_count == 0
    sim.run(until=1.5)
    assert not sim["a"].up
    sim.run(until=3.0)
    assert set(sim["a"].noted) == left


def test_why_leads_to_the_tick_that_is_on_the_disk() -> None:
    sim = diary()
    sim["a"].put.insert(1)
    sim.run(for_s=1.5)
    for number in (2, 1):  # what it holds again is another row, of a tick that is lost
        sim["a"].put.insert(number)
        sim.run(for_s=0.1)
    sim["a"].crash()
    sim["a"].restart()
    sim.run(for_s=0.1)
    assert set(sim["a"].last) == {(1,)}
    assert [fact.time for fact in sim.why("a", "last", ()).inputs if fact.collection == "put"] == [0.0]


class Watched(Diary):
    """Has what is on disks watched."""

    @invariant(scope="cluster")
    def nothing_is_lost(self):
        (h for h in self.heard if not any(n.no == h.no for n in self.noted))


def test_a_watchdog_sees_what_a_crash_leaves_on_the_disk() -> None:
    sim = Simulation()
    for name, peer in (("a", "b"), ("b", "a")):
        sim.add(Watched, name, peer=peer)
    sim["a"].put.insert(1)
    sim.run(for_s=0.2)
    sim["a"].crash()
    sim["b"].put.insert(2)
    with pytest.raises(InvariantViolation, match="nothing_is_lost"):
        sim.run(for_s=0.2)


class Ballots(Bloom):
    """Begins a ballot for a value, proposes that in the next tick, and in the same ballot whatever else is given."""

    begin, more = interface.input("value"), interface.input("value")
    ballot = table("-> no: int", durable=True, default=0)
    begun = loopback("no: int, value")
    proposed = table("no: int, value", durable=True)
    proposal = channel("@to, no: int, value", early=True)
    heard = table("no: int, value")

    @rule
    def rules(self):
        self.ballot <+- ((self.ballot.no + 1,) for b in self.begin)
        self.begun <~ ((self.ballot.no + 1, b.value) for b in self.begin)
        self.proposed <+ self.begun
        self.proposed <+ ((self.ballot.no, m.value) for m in self.more)
        self.proposal <~ (("b", x.no, x.value) for x in self.begun)
        self.proposal <~ (("b", self.ballot.no, m.value) for m in self.more)
        self.heard <= ((p.no, p.value) for p in self.proposal)


def ballots(*decisions: Decision) -> Simulation:
    sim = Simulation(schedule=Schedule(decisions))
    sim.add(Ballots, "a")
    sim.add(Ballots, "b")
    sim["a"].begin.insert(("x",))
    sim.run(for_s=0.1)
    return sim


def test_an_early_message_does_not_tell_of_what_an_earlier_tick_could_still_lose() -> None:
    """Both ticks share a synchronisation, before which the node crashes: it begins the same ballot again, for another value."""
    sim = ballots(Decision("crash", ("a", "before_sync", 1), [0.01, "crash"]))
    assert sim["a"].incarnation == 2
    sim["a"].begin.insert(("y",))
    sim.run(for_s=0.1)
    assert set(sim["b"].heard) == {(1, "y")}


@pytest.mark.slow
@pytest.mark.parametrize(("point", "number", "heard"), [("before_sync", 2, 2), ("send", 2, 1), ("in_sync", 2, 2)])
def test_a_crash_between_an_early_message_and_the_synchronisation_takes_its_tick_back(point: str, number: int, heard: int) -> None:
    sim = ballots(Decision("crash", ("a", point, number), [0.01, "power"]))
    sim["a"].more.insert(("z",))
    sim.run(for_s=0.1)
    assert (set(sim["a"].proposed), len(sim["b"].heard)) == ({(1, "x")}, heard)
    if heard == 2:
        assert "a" in {fact.node for fact in sim.why("b", "heard", (1, "z")).inputs}


def test_a_disk_that_fails_then_stops_the_node() -> None:
    sim = diary()
    sim["a"].disk.fail_sync()
    sim["a"].put.insert(1)
    sim.run(until=2.0)
    assert (sim["a"].up, type(sim["a"].ended_by).__name__) == (False, "StoreError")


class ManyEarly(Bloom):
    go = interface.input("n")
    kept = table("n", durable=True)
    first = channel("@to", early=True)
    second = channel("@to", early=True)
    third = channel("@to", early=True)
    fourth = channel("@to", early=True)
    fifth = channel("@to", early=True)

    @rule
    def send(self):
        self.kept <= self.go
        self.first <~ (("b",) for _ in self.go)
        self.second <~ (("b",) for _ in self.go)
        self.third <~ (("b",) for _ in self.go)
        self.fourth <~ (("b",) for _ in self.go)
        self.fifth <~ (("b",) for _ in self.go)


def test_early_channels_leave_in_the_order_of_their_tick_for_every_hash_seed() -> None:
    sim = Simulation()
    sender = sim.add(ManyEarly, "a")
    sim.add(ManyEarly, "b")
    sim.settle()
    sender.go.insert(1)
    sim.settle()
    assert [name for event in sim.trace if event.kind == "send" for name in event.rows] == ["first", "second", "third", "fourth", "fifth"]
