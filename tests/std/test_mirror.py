"""Mirrors: what a change costs, what happens when a node is cut off, and that the same class runs over TCP.

That everybody sees in the end what it is shown, under all faults, is in `test_faults.py`; the scenario is that of `tests/mutants/mirror.py`.
"""

from __future__ import annotations

import math
from collections import Counter
from typing import Any

import pytest

from bloompy import Bloom, Tick, interface, module, param, rule, table
from bloompy.errors import InvariantViolation
from bloompy.sim import Simulation
from bloompy.std import Mirror
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.model_checker import Model

TTL_S = 4.0


class Showing(Bloom):
    """Shows what is in a table."""

    ttl_s, beat_s, pace_s = param(TTL_S), param(0.5), param(0.0)
    item = table("to: str, view: str, row: tuple")
    mirror = module(Mirror, ttl_s=ttl_s, beat_s=beat_s, pace_s=pace_s)

    @rule
    def show(self) -> None:
        self.mirror.show <= self.item


def pair(rows: int = 0, **parameters: Any) -> tuple[Simulation, Any, Any]:
    """Two nodes, of which a shows b so many rows."""
    sim = Simulation()
    a, b = (sim.add(Showing, name, **parameters) for name in "ab")
    a.item.insert(*(("b", "v", (number,)) for number in range(rows)))
    sim.run(for_s=0.01)
    assert len(b.mirror.seen) == rows
    return sim, a, b


def numbers(node: Any) -> list[Any]:
    """What it sees, of one column."""
    return sorted(seen.row[0] for seen in node.mirror.seen)


def ticks(sim: Simulation, since: int) -> list[tuple[str, Tick]]:
    """The ticks after so many events, with their nodes."""
    return [(event.node, event.tick) for event in sim.trace.events[since:] if event.tick is not None]


def sent(sim: Simulation, since: int) -> Counter[str]:
    """How many rows each node told others, and how many messages without any there were."""
    found: Counter[str] = Counter()
    for node, tick in ticks(sim, since):
        for *_, changes in tick.sent.get("mirror.news", ()):
            found[node if changes else "heartbeats"] += sum(len(rows) for *_, rows in changes) or 1
    return found


def test_a_deleted_row_does_not_come() -> None:
    sim, a, _ = pair(1)
    start = len(sim.trace.events)
    a.item.delete(("b", "v", (0,)))
    a.item.insert(("b", "v", (1,)))
    sim.run(for_s=0.01)
    assert [row for _, tick in ticks(sim, start) for row in tick.inserted.get("mirror.came", ())] == [("a", "v", (1,))]


@pytest.mark.slow
def test_a_change_costs_its_own_size() -> None:
    """However large the view is: as many ticks, rows and messages."""

    def cost(rows: int) -> list[Any]:
        sim, a, _ = pair(rows)
        touched: list[Any] = []
        for change in (a.item.insert, a.item.delete):
            start = len(sim.trace.events)
            change(("b", "v", (-1,)))
            sim.run(for_s=0.01)
            touched += [(node, tick.touched) for node, tick in ticks(sim, start)]
            assert sent(sim, start) == Counter(a=1)
        return touched

    assert cost(2_000) == cost(2)


def test_at_rest_there_are_heartbeats_between_those_who_show_something() -> None:
    sim, a, b = pair(3)
    sim.add(Showing, "c")
    sim.run(for_s=TTL_S + 0.1)
    start = len(sim.trace.events)
    sim.run(for_s=5.0)
    assert (sent(sim, start), sum(link.sent for link in sim.network.links if link.destination != "b")) == (Counter(heartbeats=10), 0)
    a.item.delete(*(("b", "v", (number,)) for number in range(3)))
    sim.run(for_s=TTL_S + 0.1)
    start = len(sim.trace.events)
    sim.run(for_s=5.0)
    assert (sent(sim, start), numbers(b)) == (Counter(), [])


def test_what_was_lost_is_sent_again_and_nothing_else() -> None:
    sim, a, b = pair(100)
    sim.run(for_s=2 * TTL_S)
    start = len(sim.trace.events)
    with_losses = sim.hold("a", "b")
    for number in (-1, -2):
        a.item.insert(("b", "v", (number,)))
        sim.run(for_s=0.01)
    with_losses.drop()
    sim.run(for_s=0.6)
    assert numbers(b)[:3] == [-2, -1, 0]
    assert sent(sim, start)["a"] == 4


def test_rows_of_who_cannot_be_heard_go_and_come_back() -> None:
    sim, a, b = pair(2)
    a.item.insert(("a", "v", ("to itself",)))
    sim.partition({"a"}, {"b"})
    sim.run(for_s=TTL_S - 1)
    a.item.insert(("b", "v", (2,)))
    assert numbers(b) == [0, 1]
    sim.run(for_s=2)
    assert (numbers(b), numbers(a)) == ([], ["to itself"])
    sim.heal()
    sim.run(for_s=0.6)
    assert numbers(b) == [0, 1, 2]


def test_a_sender_that_starts_again_replaces_its_view_at_once() -> None:
    """Also if its clock was set back; then the rows of before are seen until nobody has heard of them for long enough."""
    sim, a, b = pair(3)
    history = [numbers(b)]
    b.mirror.seen.on_insert(lambda _: history.append(numbers(b)))
    a.restart()
    a.item.insert(("b", "v", (1,)), ("b", "v", (7,)))
    sim.run(for_s=0.01)
    assert history == [[0, 1, 2], [1, 7]]
    a.skew(-3600)
    a.restart()
    a.item.insert(("b", "v", (8,)))
    sim.run(for_s=TTL_S - 0.6)
    assert numbers(b) == [1, 7]
    sim.run(for_s=1.2)
    assert numbers(b) == [8]


def test_a_whole_view_replaces_what_was_seen_although_its_end_was_lost() -> None:
    sim, a, b = pair(1)
    a.item.delete(("b", "v", (0,)))
    lost = sim.hold("a", "b")
    sim.run(for_s=0.01)
    lost.drop()
    assert numbers(b) == [0]
    a.item.insert(("b", "v", (1,)))
    sim.run(for_s=0.01)
    assert numbers(b) == [1]


def test_a_clock_that_is_set_back_stops_no_change() -> None:
    sim, a, b = pair(2, pace_s=0.1)
    a.item.delete(("b", "v", (0,)))
    sim.run(for_s=0.01)
    a.skew(-3600)
    a.item.insert(("b", "v", (2,)))
    sim.run(for_s=0.21)
    assert numbers(b) == [1, 2]


def test_a_receiver_that_starts_again_gets_all() -> None:
    sim, _, b = pair(3)
    sim.run(for_s=2 * TTL_S)
    b.restart()
    sim.run(for_s=0.6)
    assert numbers(b) == [0, 1, 2]


@pytest.mark.slow
def test_rows_that_come_after_others_went_wait() -> None:
    """Those that undo each other are never sent; and where some go all the time, nothing waits for ever."""
    sim, a, b = pair(1, pace_s=0.1)
    a.item.delete(("b", "v", (0,)))
    sim.run(for_s=0.01)
    start = len(sim.trace.events)
    for number in range(5):
        a.item.insert(("b", "v", (number + 1,)))
        a.item.delete(("b", "v", (number,)))
        sim.run(for_s=0.01)
        assert numbers(b) == []
    sim.run(for_s=0.2)
    assert (numbers(b), sent(sim, start)["a"]) == ([5], 1)
    a.item.insert(*(("b", "v", (-number,)) for number in range(50)))
    sim.run(for_s=0.01)
    waited_s = 0.0
    for number in range(50):
        a.item.delete(("b", "v", (-number,)))
        a.item.insert(("b", "v", (100 + number,)))
        sim.run(for_s=0.05)
        waited_s = 0.0 if numbers(b)[-1] == 100 + number else waited_s + 0.05
        assert -number not in numbers(b)
        assert waited_s < 1.2


def test_values_need_no_order() -> None:
    sim, a, b = pair()
    rows = {("b", "v", row) for row in [(1, None), (None, "x"), (frozenset({1, "x"}), ((),)), (2.5, b"x")]}
    a.item.insert(*rows)
    sim.run(for_s=0.01)
    assert {("b", *row[1:]) for row in b.mirror.seen} == rows


@pytest.mark.slow
def test_a_message_with_a_row_that_does_not_fit_is_kept_out() -> None:
    class Careful(Showing):
        double = table("row -> twice: int")

        @rule
        def check(self) -> None:
            self.double <+ ((c.row, 2 * len(c.row[0])) for c in self.mirror.came)

    sim = Simulation(dead_letters="allow")
    a, b, c = (sim.add(Careful, name) for name in "abc")
    a.item.insert(("b", "v", (5,)))
    c.item.insert(("b", "v", ("five",)))
    sim.run(for_s=3)
    assert numbers(b) == ["five"]
    assert {(letter.channel, letter.row[1]) for letter in b.dead_letter} == {("mirror.news", "a")}


def test_a_period_of_0_is_never() -> None:
    """No heartbeats, for whoever explores all orders. Nor does a pace wake anybody for whom nothing waits."""
    sim, a, b = pair(beat_s=0, ttl_s=math.inf, pace_s=0.1)
    a.item.insert(("b", "v", (1,)))
    sim.run(for_s=3600)
    assert (numbers(b), a.step, b.step) == ([1], 3, 3)


def test_heartbeats_must_come_in_time() -> None:
    with pytest.raises(InvariantViolation, match=r"Mirror.heartbeats_come_in_time .* Row\(beat_s=5, ttl_s=4.0\)"):
        Showing(beat_s=5).tick()


class Changing(Showing):
    put = interface.input("number")
    take = interface.input("number")

    @rule
    def change(self) -> None:
        self.item <= (("b", "v", (p.number,)) for p in self.put)
        self.item <- (("b", "v", (t.number,)) for t in self.take)


@pytest.mark.slow
@random_faults(runs=10)
@exhaustive(duplication=1, batch=2, atomic=True, allow=["no expiry", "no clock", "one draw"], given={"beat_s": 0, "ttl_s": math.inf})
def test_every_order_of_changes_and_messages_ends_right(model: Model, beat_s: float = 0.5, ttl_s: float = TTL_S) -> None:
    """Two rows come and one goes, at any time; messages overtake each other, and one arrives twice."""
    for name in "ab":
        model.add(Changing, name, beat_s=beat_s, ttl_s=ttl_s)
    for change, number in (("put", 1), ("put", 2), ("take", 1)):
        model.input("a", change, (number,))
    model.eventually_always("seen", lambda view: {seen.row for seen in view["b"].mirror.seen} == {item.row for item in view["a"].item})


@pytest.mark.parametrize(("known", "answer"), [(0, (2, (("v", False, ((1,),)),))), (7, (0, (("v", True, ((0,),)),)))])
def test_a_row_that_was_there_for_the_tick_of_a_question_is_taken_back(known: int, answer: object) -> None:
    """By a change where the question could be answered, else by a new session."""
    a = Showing("a", pace_s=0.0)
    a.item.insert(("b", "v", (0,)))
    a.tick(now=0.0)
    a.tick(now=0.1)
    a.item.insert(("b", "v", (1,)))
    a.mirror.lack.insert(("a", "b", a.mirror.last["b"].session, known))
    assert (1, (("v", True, ((1,),)),)) in {(after, changes) for *_, after, _, changes in a.tick(now=0.2).sent["mirror.news"]}
    a.item.delete(("b", "v", (1,)))
    assert [(after, changes) for *_, after, _, changes in a.tick(now=0.3).sent["mirror.news"]] == [answer]
