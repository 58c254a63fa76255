"""What a commit costs: messages, ticks and synchronisations by the formula, as they are counted in a run."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from bloompy.base.limits import Limits
from bloompy.sim import Simulation
from bloompy_paxos import SimulatedGroup
from tests.pooled_simulations import pooled_sim_fixture, simulation

pytestmark = [pytest.mark.bloompy(trace=False), pooled_sim_fixture]


class Counting:
    """Counts what replicas send to others, by channel, their frames, ticks and synchronisations."""

    def __init__(self, sim: Simulation, nodes: list[Any]) -> None:
        self.nodes, self.sent, ticked = nodes, Counter[str](), sim.ticked
        replicas = {node.address for node in nodes}

        def count(node: Any, batch: Any, tick: Any) -> None:
            for channel, rows in tick.sent.items() if node.address in replicas else ():
                self.sent[channel.removeprefix("log.")] += sum(row[0] != node.address for row in rows)
            ticked(node, batch, tick)

        sim.ticked = count  # type: ignore[method-assign]
        self.begin()

    def begin(self) -> None:
        """Count from now on."""
        self.sent.clear()
        self._before = self._counts()

    def _counts(self) -> list[tuple[int, int, int]]:
        return [(node.sync_count, node.tick_count, node.send_count) for node in self.nodes]

    def syncs_ticks_frames(self) -> list[tuple[int, ...]]:
        """Of each node, since the beginning."""
        return [tuple(now - was for now, was in zip(*pair, strict=True)) for pair in zip(self._counts(), self._before, strict=True)]


def quiet(sim: Simulation, names: str = "abc", **parameters: Any) -> tuple[SimulatedGroup, Counting]:
    """Replicas with heartbeats so rare that nothing but commits is counted."""
    group = SimulatedGroup(sim=sim, members=names, pulse_s=100.0, election_s=300.0, **parameters)
    for node in group.replicas:
        node.skew(1_000.0)
    sim.run_until(group.leaders, 2_000)
    counting = Counting(sim, group.replicas)
    put(group, 1)
    sim.run(for_s=2)
    counting.begin()
    return group, counting


def put(group: SimulatedGroup, count: int) -> None:
    """Write so many values, one after the other."""
    for number in range(count):
        group.put("ann", "k", number)
        group.sim.run(for_s=0.01)


def applied(group: SimulatedGroup) -> int:
    """The last slot that the leader has applied."""
    return int(group.elect().log.applied[()].slot)


@pytest.mark.slow
@pytest.mark.parametrize("names", ["abc", pytest.param("abcde", marks=pytest.mark.slow)])
def test_a_commit_takes_one_round_and_one_synchronisation_at_each_replica(names: str) -> None:
    """n - 1 of 2a and 2b a slot. What is decided goes with the next 2a, in its frame. The leader proposes and votes, and answers; others
    vote and apply what was decided before in one tick. What they leave pending costs none."""
    sim = simulation(1, trace=False, limits=Limits(linger_s=0.05))
    group, counting = quiet(sim, names)
    put(group, 10)  # the first time it is learned what needs no tick of its own
    counting.begin()
    put(group, 10)
    others = len(names) - 1
    assert counting.sent == {"p2a": 10 * others, "p2b": 10 * others, "decision": 10 * others, "reply": 10}
    assert counting.syncs_ticks_frames() == [(10, 20, 10 * (others + 1)) if node is group.elect() else (10, 10, 10) for node in counting.nodes]


def test_a_commit_waits_for_the_disks_side_by_side_and_its_command_is_sent_once(sim: Simulation) -> None:
    """The 2a leaves before the leader has its own vote on disk."""
    group, counting = quiet(sim)
    head = group.elect()
    steps: list[str] = []
    sizes: list[int] = []

    def note(node: Any, name: str) -> None:
        send, after = node.transport.send, node.driver._store._on_sync_point

        def sending(address: str, frame: bytes) -> None:
            steps.append(f"{name} sends")
            sizes.append(len(frame) if address in "abc" else 0)
            send(address, frame)

        node.transport.send = sending
        node.driver._store._on_sync_point = lambda point, record: (steps.append(f"{name} {point}"), after(point, record))

    for node in counting.nodes:
        note(node, "leader" if node is head else node.address)
    group.put("ann", "k", "v" * 100_000)
    sim.run(for_s=0.01)
    assert steps.index("leader sends") < steps.index("leader before_sync")
    for other in {"a", "b", "c"} - {head.address}:
        assert steps.index(f"{other} after_sync") < steps.index(f"{other} sends")
    assert 200_000 < sum(sizes) < 202_000


@pytest.mark.slow
def test_many_commands_share_a_slot_its_messages_and_its_synchronisation(sim: Simulation) -> None:
    group, counting = quiet(sim, batch_commands=100)
    before, head = applied(group), group.elect().address
    answers = [sim["bob"].call("request", (head, "bob", "bob", n, 0, "write", ("put", "k", n)), reply="reply") for n in range(100)]
    sim.run_until(lambda: all(answer.done() for answer in answers))
    assert applied(group) == before + 1
    assert (counting.sent["p2a"], counting.sent["p2b"]) == (2, 2)
    assert [syncs for syncs, _, _ in counting.syncs_ticks_frames()] == [1, 1, 1]


@pytest.mark.slow
def test_an_idle_group_only_beats_phase_one_is_once_for_a_leadership_and_reads_take_a_round() -> None:
    sim = simulation(1, trace=False)  # in which nobody else begins a ballot at the same time
    group = SimulatedGroup(sim=sim, pulse_s=0.05)
    counting = Counting(sim, group.replicas)
    sim.run(until=1.0)
    assert (counting.sent["p1a"], counting.sent["p1b"], counting.sent["report"]) == (2, 2, 0)
    counting.begin()
    sim.run(until=2.0)
    assert counting.sent == {"heartbeat": 40, "alive": 20}, "every other one is answered"
    assert [syncs for syncs, _, _ in counting.syncs_ticks_frames()] == [0, 0, 0]
    put(group, 10)
    assert (counting.sent["p1a"], counting.sent["p2a"]) == (0, 20)
    before, start = applied(group), sim.now
    assert group.get("bob", "k") == 9
    assert sim.now - start < 0.0055, "to the leader, to the others and back, and back"
    assert applied(group) == before
