"""Evaluators used again give the same runs."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

from itertools import chain

import pytest

from bloompy import Bloom, channel, interface, invariant, lattice, param, rule, scratch, table
from bloompy.engine.incremental.evaluator import WARM
from bloompy.errors import InvariantViolation, NodeStopped
from bloompy.program import machine_of
from bloompy.sim import Decision, EvaluatorPool, Faults, Schedule, Simulation, evaluator_pool
from tests.campaigns.seeds import Seeds
from tests.sim.programs import Broadcast, Journal, Ping


def run(seed: int, pool: EvaluatorPool | None) -> Simulation:
    """The parameter of `a` differs from run to run."""
    sim = Simulation(seed, faults=Faults.mix(crashes=3), pool=pool)
    for name in "abc":
        sim.add(Journal, name, peer="bc"[seed % 2] if name == "a" else "a")
    for name in "de":
        sim.add(Broadcast, name)
    for number in range(8):
        for node in sim.up:
            if node.address in "abc":
                node.put.insert((f"{node.address} {number}",))
        sim.run(for_s=0.2)
    sim.run(for_s=3)
    return sim


@pytest.mark.slow
@pytest.mark.campaign(size=6)
def test_runs_with_a_pool_are_those_without(seeds: Seeds) -> None:
    pool = EvaluatorPool()
    # In the second round, the pool has evaluators that have made the same run before.
    for seed in chain(seeds, seeds):
        pooled = run(seed, pool)
        pooled.close()
        assert pooled.trace.difference(run(seed, None).trace) is None


def test_nodes_of_a_closed_simulation_cannot_be_looked_at() -> None:
    pool = EvaluatorPool()
    sim = run(0, pool)
    assert len(sim["a"].kept) > 0
    sim.close()
    with pytest.raises(NodeStopped, match="a is in a simulation that was closed"):
        len(sim["a"].kept)


@pytest.mark.parametrize("point", ["before_sync", "in_sync", "after_sync"])
def test_a_node_that_crashes_at_an_fsync_gets_its_evaluator_again(point: str) -> None:
    traces = []
    for pool in (None, EvaluatorPool()):
        sim = Simulation(schedule=Schedule([Decision("crash", ("a", point, 2), [0.01, "power"])]), pool=pool)
        node = sim.add(Journal, "a", peer="b")
        sim.add(Journal, "b", peer="a")
        evaluator = machine_of(node.program).evaluator
        for number in range(4):
            node.put.insert((f"entry {number}",))
            sim.run(for_s=0.2)
        assert node.incarnation == 2
        assert (machine_of(node.program).evaluator is evaluator) == (pool is not None)
        traces.append(sim.trace)
    assert traces[0].difference(traces[1]) is None


class Member(Bloom):
    """Knows the others."""

    others: tuple[object, ...] = param(())


def test_nodes_with_equal_parameters_share_an_evaluator() -> None:
    pool, found = EvaluatorPool(), []
    for others in (["b", 1], ["b", 1], ["b", True], ["b"]):
        sim = Simulation(pool=pool)
        found.append(machine_of(sim.add(Member, "a", others=tuple(others)).program).evaluator)
        sim.close()
    assert [one is found[0] for one in found] == [True, True, False, False]


def test_evaluators_that_nobody_asks_for_again_make_room_for_others() -> None:
    pool, evaluators = EvaluatorPool(), []
    for other in (*range(20), "b", "b"):
        sim = Simulation(pool=pool)
        evaluators.append(machine_of(sim.add(Member, "a", others=(other,)).program).evaluator)
        sim.close()
    assert evaluators[-1] is evaluators[-2]


class Agreeing(Bloom):
    """All nodes must choose the same value."""

    chosen = table("value")

    @invariant(scope="cluster")
    def agreement(self):
        ((a.value, b.value) for a in self.chosen for b in self.chosen if a.value != b.value)


def test_cluster_invariants_reuse_their_evaluator_and_forget_earlier_runs() -> None:
    pool, evaluators = EvaluatorPool(), []
    for value in range(3):
        sim = Simulation(pool=pool)
        nodes = [sim.add(Agreeing, name) for name in "ab"]
        for node in nodes:
            node.chosen.insert(value)
        sim.settle()
        evaluators.append(sim.watchdogs[Agreeing]._machine.evaluator)
        nodes[0].chosen.insert(-1)
        with pytest.raises(InvariantViolation, match="agreement"):
            sim.settle()
        sim.close()
    assert evaluators[0] is evaluators[1] is evaluators[2]


class Highest(Bloom):
    """Has a lattice, for which bloompy adds a rule with a scope of its own."""

    offer = interface.input("n: int")
    highest = lattice.lmax()

    @rule
    def keep(self):
        self.highest <= (o.n for o in self.offer)


def test_nodes_with_a_lattice_reuse_their_evaluator_and_forget_earlier_runs() -> None:
    pool, evaluators = EvaluatorPool(), []
    for offer in (9, 3):
        sim = Simulation(pool=pool)
        node = sim.add(Highest, "a")
        node.offer.insert(offer)
        sim.settle()
        assert node.highest.value == offer
        evaluators.append(machine_of(node.program).evaluator)
        sim.close()
    assert evaluators[0] is evaluators[1]


def test_each_new_node_sees_the_current_closure_variables() -> None:
    factor = 0

    class Scaling(Bloom):
        given = table("n")
        scaled = scratch("n")

        @rule
        def scale(self):
            self.scaled <= ((g.n * factor,) for g in self.given)

    pool = EvaluatorPool()
    for factor in (2, 3, 2):
        sim = Simulation(pool=pool)
        node = sim.add(Scaling, "a")
        node.given.insert(5)
        sim.settle()
        assert list(node.scaled) == [(5 * factor,)]
        sim.close()


class Pairing(Bloom):
    """Sends all pairs from two tables. The order of the messages shows which table the plan scans first."""

    left = table("n")
    right = table("n")
    idle = interface.input("n")  # only causes a tick
    go = interface.input("to")
    pair = channel("@to, left, right")

    @rule
    def pairs(self):
        self.pair <~ ((g.to, a.n, b.n) for g in self.go for a in self.left for b in self.right)


@pytest.mark.slow
@pytest.mark.parametrize("idle_ticks", [0, WARM + 2])
def test_a_reused_evaluator_plans_for_the_tables_of_its_new_run(idle_ticks: int) -> None:
    def sent(left_rows: int, right_rows: int, pool: EvaluatorPool | None) -> list[tuple[object, ...]]:
        sim = Simulation(pool=pool)
        node = sim.add(Pairing, "a")
        node.left.insert(*range(left_rows))
        node.right.insert(*range(right_rows))
        for _ in range(idle_ticks):
            node.idle.insert(0)
            sim.settle()
        node.go.insert("a")
        sim.settle()
        sim.close()
        return [row for event in sim.trace if event.kind == "tick" for row in event.tick.sent.get("pair", ())]

    sizes = [(2, 200), (200, 2), (2, 200)]
    expected = [sent(left_rows, right_rows, None) for left_rows, right_rows in sizes]
    assert [rows[1] for rows in expected] == [("a", 0, 1), ("a", 1, 0), ("a", 0, 1)]  # the smaller table is the outer loop
    pool = EvaluatorPool()
    assert [sent(left_rows, right_rows, pool) for left_rows, right_rows in sizes] == expected


class Greeter(Bloom):
    """Sends on one channel by a rule that reads a table, and by one that needs an input."""

    friend = table("name")
    wave = interface.input("name")
    hello = channel("@to")

    @rule
    def greeting(self):
        self.hello <~ self.friend
        self.hello <~ self.wave


@pytest.mark.parametrize("last", ["friend", "wave"])
def test_no_message_of_an_earlier_run_is_sent_again(last: str) -> None:
    """Whatever the last tick of a run did, the evaluator keeps nothing that it shares with others."""
    pool = EvaluatorPool()
    for number in range(3):
        sim = Simulation(pool=pool, allow="undeliverable")
        node = sim.add(Greeter, "a")
        inputs = [(name, f"{number} {step}") for step, name in enumerate(["wave", *["friend"] * (WARM + 2), last])]
        for name, to in inputs:
            getattr(node, name).insert(to)
            sim.settle()
        sent = [to for event in sim.trace if event.kind == "tick" for (to,) in event.tick.sent.get("hello", ())]
        assert sent == [to for _, to in inputs]
        sim.close()


def test_a_pool_keeps_only_the_programs_that_ran_last(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(evaluator_pool, "_MAX_PROGRAMS", 2)
    pool = EvaluatorPool()

    def borrowed_by(program: type[Bloom]) -> object:
        sim = Simulation(pool=pool)
        evaluator = machine_of(sim.add(program, "a").program).evaluator
        sim.close()
        return evaluator

    frequent = borrowed_by(Greeter)
    rare = borrowed_by(Pairing)
    borrowed_by(Greeter)
    borrowed_by(Ping)
    assert borrowed_by(Greeter) is frequent
    assert borrowed_by(Pairing) is not rare
