"""The replicated store of notebooks: it goes on without its leader, and its history can be judged."""

from __future__ import annotations

from functools import partial

import pytest

from bloompy.errors import CallTimeout, SimulationError
from bloompy.sim import Simulation
from bloompy.testing.histories import linearizable, models
from bloompy_paxos import ReplicatedState, RequestRefused, SimulatedGroup
from bloompy_paxos.common.timeouts_and_size_limits import RHYTHM
from tests.campaigns.seeds import Seeds
from tests.paxos.pooled_groups import pooled_group
from tests.pooled_simulations import POOL, simulation


@pytest.mark.slow
def test_clients_go_on_without_the_leader() -> None:
    group = SimulatedGroup()
    first = group.elect()
    group.put("ann", "x", 1)
    first.crash()
    assert group.get("bob", "x") == 1
    assert first not in group.leaders()
    assert linearizable(group.history(), models.key_value())
    shown = group.picture().text()
    assert "crashes" in shown
    assert shown.count("alive(") == 1  # the answer that confirms the read
    assert len(group.picture().text().splitlines()) == 1  # only names: nothing happened since the last one


@pytest.mark.slow
def test_who_is_cut_off_gets_no_answer_but_old_ones() -> None:
    group = pooled_group()
    group.put("ann", "x", 1)
    old = group.elect()
    group.sim.partition([old, "bob"])
    group.put("ann", "x", 2, replica=group.elect(other_than=old))
    assert group.get("bob", "x", kind="stale", replica=old) == 1
    with pytest.raises(CallTimeout):
        group.get("bob", "x", replica=old, limit_s=1)
    found = linearizable(group.history(), models.key_value())
    assert not found
    assert [one.process for one in found.violations[0].operations] == ["bob"]


@pytest.mark.slow
@pytest.mark.parametrize("limit_s", [0, 0.1, 1.2])
def test_each_method_keeps_its_limit_without_a_majority(limit_s: float) -> None:
    group = pooled_group()
    group.put("ann", "x", 1)
    group.sim.run(for_s=0.2)
    group.elect().crash()
    dead, survivor = (node for node in group.replicas if node.up)
    dead.crash()
    for method, error in (
        (partial(group.put, "ann", "x", 2), CallTimeout),
        (partial(group.put, "ann", "x", 2, replica=survivor), CallTimeout),
        (partial(group.get, "ann", "x"), CallTimeout),
        (partial(group.get, "ann", "x", kind="stale", replica=dead), CallTimeout),
        (partial(group.ask, "ann", "write", ("delete", "x")), CallTimeout),
        (group.elect, SimulationError),
    ):
        began_s = group.sim.now
        with pytest.raises(error):
            method(limit_s=limit_s)
        assert group.sim.now == pytest.approx(began_s + limit_s)
    assert group.get("bob", "x", kind="stale", limit_s=0.1) == 1
    assert linearizable(group.history(), models.key_value())


@pytest.mark.slow
def test_any_value_is_a_command() -> None:
    group = SimulatedGroup(ReplicatedState)
    for command in (5, None, "go", (), (1, 2), ("reset",), ("add", 1), ("put", "x", 1)):
        group.ask("ann", "write", command)
    assert [(operation.function, operation.argument) for operation in group.history()] == [
        *(("write", 5), ("write", None), ("write", "go"), ("write", ()), ("write", (1, 2))),
        *(("reset", None), ("add", 1), ("put", ("x", 1))),
    ]


NAN = float("nan")
REFUSED = {
    "write": (5, (), ("put", "k"), ("get", "k"), ("put", NAN, 1), ("put", "k", frozenset({NAN})), ("drop", "k")),
    "read": (("put", "k", 1), None),
    "stale": (("get",),), "bogus": (("get", "k"),), "member": (("add-member", 7), ("add-member",), ("swap-member", "d"), "s", None),
}  # fmt: skip


def test_refused_requests_and_reads_take_no_slot() -> None:
    group = pooled_group(members="a")
    group.put("ann", "x", 1)
    before = group.replicas[0].log.applied.rows()
    asked = [("EINVAL", kind, command) for kind, commands in REFUSED.items() for command in commands]
    for number, (code, kind, command) in enumerate([*asked, ("E2BIG", "write", ("put", "k", "x" * 1_000_001)), ("", "read", ("get", "x"))]):
        answer = group.sim["bob"].call("request", ("a", "bob", "bob", number, number, kind, command), reply="reply")
        group.sim.run_until(answer.done, limit_s=1)
        assert answer.result().code == code, (kind, command)
    assert group.replicas[0].log.applied.rows() == before
    assert not group.replicas[0].program.dead_letter
    with pytest.raises(RequestRefused, match="the replicas do not know this request"):
        group.ask("ann", "write", ("jump", "x"))


@pytest.mark.slow
def test_a_change_that_cannot_begin_is_declined() -> None:
    with pytest.raises(RequestRefused, match="has not caught up"):
        SimulatedGroup(members="a", sim=simulation(allow="undeliverable")).ask("ann", "member", ("add-member", "nobody"))  # type: ignore[arg-type]


@pytest.mark.slow
@pytest.mark.parametrize("busy_s", [0.15, 0.3])
def test_slow_disks_depose_nobody_for_ever(busy_s: float) -> None:
    """Each synchronisation takes longer than a leader may be silent, at first."""
    group = SimulatedGroup(sim=simulation(1, trace=False))
    for node in group.replicas:
        store = node.driver._store
        store.sync = lambda node=node, sync=store.sync: (sync(), node.pause(busy_s))
    for number in range(6):
        group.put("ann", "k", number)
    group.sim.run(for_s=5)
    before = [node.log.promised[()] for node in group.replicas]
    group.sim.run(for_s=5)
    assert [node.log.promised[()] for node in group.replicas] == before, "and one leads"


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_who_hears_that_the_leader_has_ended_elects_another_at_once(seeds: Seeds) -> None:
    """Whoever hears of it first: nobody waits for a heartbeat, nor for the end of a candidacy."""
    for seed in seeds:
        sim = Simulation(seed, trace=False, pool=POOL)
        group = SimulatedGroup(sim=sim, pulse_s=1.0, election_s=3.0)
        head = group.elect()
        sim.run(for_s=0.5)
        head.crash()
        for node in (replica for replica in group.replicas if replica is not head):
            sim.at(sim.now + sim.integer(0, 30) / 10_000, partial(node.program.log.hung_up.insert, (head.address,)))
        sim.run_until(lambda group=group, head=head: set(group.leaders()) - {head}, 0.02)
        sim.close()


@pytest.mark.slow
def test_ten_idle_minutes_pass_without_an_election_at_the_settings_of_servers() -> None:
    group = SimulatedGroup(sim=simulation(1, trace=False), **RHYTHM)
    group.put("ann", "key", 1)
    leader = group.elect()
    ballot = leader.log.promised[()].ballot
    group.sim.run(for_s=600)
    assert group.leaders() == [leader]
    assert [node.log.promised[()].ballot for node in group.replicas] == [ballot] * 3


@pytest.mark.slow
def test_a_leader_stays_whose_promises_took_long(sim: Simulation) -> None:
    """On a busy machine, replicas take long for rules that they need for the first time."""
    group = SimulatedGroup(sim=sim, pulse_s=0.1, election_s=0.4)
    sim.run_until(lambda: any(len(node.log.ballot) for node in group.replicas), 10)
    (candidate,) = (node for node in group.replicas if len(node.log.ballot))
    for node in group.replicas:
        if node is not candidate:
            node.pause(0.85)
    sim.run(for_s=1.5)
    assert group.leaders() == [candidate]
    assert candidate.log.promised[()].ballot[0] == 1
