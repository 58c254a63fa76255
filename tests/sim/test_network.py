"""Links, loss, repetition, delay, damage, partitions, frames held back."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy.errors import DoubtfulTest, UsageError
from bloompy.sim import Decision, Faults, Schedule, Simulation
from tests.sim.programs import Broadcast, Ping


def pinging(names: str = "ab", *decisions: tuple[Any, ...], **options: Any) -> Simulation:
    sim = Simulation(schedule=Schedule(tuple(Decision(*one) for one in decisions)) if decisions else None, **options)
    for name in names:
        sim.add(Ping, name)
    return sim


def texts(sim: Simulation, node: str = "b") -> list[str]:
    return [row.text for row in sorted(sim[node].got)]


def say(sim: Simulation, *words: str, gap_s: float = 0.01) -> None:
    """`a` tells `b`."""
    for text in words:
        sim["a"].put.insert(("b", text))
        sim.run(for_s=gap_s)


def test_a_message_takes_the_latency_of_its_link_and_a_day_costs_nothing() -> None:
    sim = Simulation(latency_s=0.5)
    sim.link("b", "a").latency_s = 2.0  # before there are nodes
    for name in "ab":
        sim.add(Ping, name)
    sim["a"].put.insert(("b", "there"))
    sim["b"].put.insert(("a", "back"))
    for until_s, there, back in ((0.49, [], []), (0.51, ["there"], []), (1.99, ["there"], []), (2.01, ["there"], ["back"])):
        sim.run(until=until_s)
        assert (texts(sim), texts(sim, "a")) == (there, back)
    sim.run(until=86_400)
    say(sim, "late", gap_s=1)
    assert texts(sim) == ["there", "late"]


def test_decisions_lose_repeat_delay_and_damage_single_frames() -> None:
    decided = {"drop": (1, True), "duplicate": (2, 0.1), "delay": (3, 0.5), "corrupt": (5, 3)}
    sim = pinging("ab", *((kind, ("a", "b", frame), value) for kind, (frame, value) in decided.items()))
    say(sim, "1", "2", "3", "4", "5")
    sim.settle()
    assert texts(sim) == ["2", "4", "2", "3"]
    assert sim.counts == {"drop": 1, "duplicate": 1, "delay": 1, "corrupt": 1}
    assert sim["b"].runtime_counters.refused == {"malformed": 1}  # damage is found out
    assert len(sim.schedule) == 4


@pytest.mark.slow
def test_damage_is_found_out_wherever_it_is() -> None:
    for position in range(0, 60, 3):
        sim = pinging("ab", ("corrupt", ("a", "b", 1), position))
        say(sim, "1", "2")
        assert texts(sim) == ["2"]


def test_links_lose_by_hand_and_keep_order_if_told() -> None:
    sim = pinging("ab", ("delay", ("a", "b", 3), 1.0))
    sim.link("a", "b").drop = lambda ordinal: ordinal in (1, 5)
    sim.link("a", "b").fifo = True
    say(sim, "1", "2", "3", "4", "5")
    sim.settle()
    assert texts(sim) == ["2", "3", "4"]


def test_a_share_by_hand_is_drawn_and_can_be_repeated() -> None:
    def run(plan: Schedule | None) -> Simulation:
        sim = Simulation(seed=3, schedule=plan)
        for name in "ab":
            sim.add(Ping, name)
        sim.link("a", "b").drop = 0.5
        say(sim, *map(str, range(20)))
        return sim

    drawn = run(None)
    assert 0 < len(texts(drawn)) < 20
    assert run(drawn.schedule).trace.difference(drawn.trace) is None


def test_partitions_one_way_and_two_way_for_a_time_and_until_healed() -> None:
    sim = pinging()
    cut = sim.partition("a", "b", one_way=True, for_s=1.0)
    sim["b"].put.insert(("a", "heard"))
    say(sim, "unheard", gap_s=1.5)
    assert (texts(sim), texts(sim, "a"), cut.end) == ([], ["heard"], 1.0)
    sim.partition({"a"})
    sim["b"].put.insert(("a", "cut"))
    say(sim, "cut", gap_s=5.0)
    sim.heal()
    say(sim, "healed", gap_s=1.0)
    assert (texts(sim), texts(sim, "a")) == (["healed"], ["heard"])


def test_a_partition_also_catches_what_is_under_way() -> None:
    sim = pinging(latency_s=1.0)
    say(sim, "under way", gap_s=0.5)
    sim.partition("a", for_s=1.0)
    sim.run(for_s=5)
    assert texts(sim) == []
    assert "drop" in [event.kind for event in sim.trace]


def test_one_frame_held_back_is_released_after_later_ones() -> None:
    sim = pinging()
    held = sim.hold("a", "b")
    say(sim, "1", "2", "3")
    held[1].release()
    sim.settle()
    assert texts(sim) == ["2"]
    held[0].drop()
    held.release()
    say(sim, "4")
    assert texts(sim) == ["2", "3", "4"]


def test_held_frames_are_delivered_by_their_destination_and_others_go_on_waiting() -> None:
    sim = Simulation()
    for name in "abcd":
        sim.add(Broadcast, name)
    held = sim.hold()
    sim["a"].put.insert("m")
    sim.settle()
    held.deliver("b", "d")
    sim.settle()
    assert [one.frame.destination for one in held] == ["c"]
    assert ["m" in sim[name].got for name in "bcd"] == [True, False, True]
    sim["a"].put.insert("n")
    sim.settle()
    assert len(held) == 4
    held.deliver()
    sim.settle()
    assert [len(sim[name].got) for name in "bcd"] == [2, 2, 2]


def test_a_message_to_nobody_is_lost_and_told() -> None:
    sim = pinging()
    sim["a"].put.insert(("nobody", "x"))
    with pytest.raises(DoubtfulTest, match="there is no such node"):
        sim.settle()
    assert [event.text for event in sim.trace if event.kind == "drop"] == ["there is no such node"]


@pytest.mark.slow
def test_random_orders_differ_and_pct_makes_rare_ones() -> None:
    def orders(order: str) -> set[tuple[str, ...]]:
        found = set()
        for seed in range(40):
            sim = pinging("abc", seed=seed, order=order, faults=Faults(delay=0.3))
            for text in "12":
                sim["a"].put.insert(("c", "a" + text))
                sim["b"].put.insert(("c", "b" + text))
                sim.run(for_s=0.002)
            sim.settle()
            found.add(tuple(texts(sim, "c")))
        return found

    assert len(orders("latency")) > 4
    rare = orders("pct")
    assert any(order.index("a2") < order.index("a1") for order in rare)
    assert any(order.index("b2") < order.index("a1") for order in rare)


def test_after_the_faults_all_links_are_quick_again() -> None:
    sim = pinging("abc", seed=1, order="pct", faults=Faults(delay=1.0))
    say(sim, "late", gap_s=0.001)
    assert texts(sim) == []
    sim.run(for_s=1)
    sim.calm()
    sim["a"].put.insert(("b", "there"), ("c", "too"))
    sim.run(for_s=0.001)
    assert (texts(sim), texts(sim, "c")) == (["late", "there"], ["too"])


def test_links_groups_and_spared_nodes_are_given_by_nodes_or_addresses() -> None:
    sim = pinging()
    a, b = sim["a"], sim["b"]
    sim.link(a, b).drop = 1.0
    assert sim.link("a", "b").drop == 1.0
    held = sim.hold(b, a)
    b.put.insert(("a", "held"))
    say(sim, "lost")
    assert (texts(sim), len(held)) == ([], 1)
    assert sim.partition(a, [b]).group == {"a"}
    assert (Faults(spare="alpha").spare, Faults(spare=[a, "b"]).spare) == ({"alpha"}, {"a", "b"})  # type: ignore[list-item]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("use", "why"),
    [
        (lambda sim: sim.link("alpa", "b"), "there is no node 'alpa'"),
        (lambda sim: sim.link("a", 7), "there is no node 7"),
        (lambda sim: sim.hold("alpa"), "there is no node 'alpa'"),
        (lambda sim: sim.partition({"alpa"}), "there is no node 'alpa'"),
        (lambda sim: sim.partition({"a"}, {"a", "b"}), "a would be on both sides"),
        (lambda sim: setattr(sim.link("a", "b"), "drop", 5), "must be a number from 0 to 1"),
        (lambda sim: setattr(sim.link("a", "b"), "drop", "x"), "must be a number from 0 to 1"),
        (lambda sim: setattr(sim.link("a", "b"), "duplicate", True), "must be a number from 0 to 1"),
        (lambda sim: setattr(sim.link("a", "b"), "latency_s", -3), "must be a number of seconds"),
        (lambda sim: Faults(spare=[7]), "must be the address of a node"),
        (lambda sim: Faults(delay_s=(2, 1)), "the least and the most"),
    ],
)
def test_nonsense_is_refused(use: Any, why: str) -> None:
    with pytest.raises(UsageError, match=why):
        use(pinging())
