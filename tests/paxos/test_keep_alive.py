"""A busy leader stays the leader, in each kind of group. One that hangs, dies or is cut off does not."""

from __future__ import annotations

import threading
from contextlib import ExitStack, closing, contextmanager

import pytest

import bloompy_fs
from bloompy import Bloom, agg, interface, rule, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy_paxos import LocalCluster, ReplicatedKeyValueStore, replicated
from bloompy_paxos.common.timeouts_and_size_limits import RHYTHM
from bloompy_paxos.node import replica_node
from bloompy_paxos.servers.keep_alive import SERVER_TERMS

ROW_COST_S = 1e-5
pytestmark = pytest.mark.slow


@contextmanager
def servers(kind):
    """Yield a simulation, the leader of three servers, and its followers."""
    sim = Simulation(row_cost_s=ROW_COST_S, trace=False)
    if kind == "store":
        cluster = LocalCluster(3, sim=sim, **RHYTHM)
    else:
        cluster = bloompy_fs.LocalCluster(0, namenodes=3, partitions=2 if kind == "partition" else 1, sim=sim)
    with cluster:
        sim.run(for_s=2)
        nodes = list((cluster.servers if kind == "store" else cluster.namenodes).values())
        leader = next(node for node in nodes if len(node.log.leading))
        yield sim, leader, [node for node in nodes if node is not leader and node.address in leader.log.member]


def slow_down(sim, node, tick_s, ticks=1):
    """Let the next ticks of a node take so long. Return when the first one has begun."""
    processor = sim.hosts[node.address].processor
    costs = [round(tick_s / ROW_COST_S)] * ticks
    processor.ticked = lambda batch, tick: processor.charge(costs.pop() if costs else 0)
    while len(costs) == ticks:
        sim.run(for_s=0.01)


def ballot_of(nodes):
    return max(node.log.promised[()].ballot for node in nodes)


@pytest.mark.parametrize("kind", ["store", "namenode", "partition"])
def test_long_ticks_cause_no_election(kind):
    with servers(kind) as (sim, leader, followers):
        ballot = ballot_of(followers)
        for busy in [leader], followers, [leader, *followers]:
            for tick_s, ticks in (3, 1), (0.9, 7):
                for node in busy:
                    slow_down(sim, node, tick_s, ticks)
                sim.run(for_s=tick_s * ticks + 3)
                assert (ballot_of(followers), len(leader.log.leading)) == (ballot, 1), (busy, ticks)


@pytest.mark.parametrize(("fate", "limit_s"), [("hangs", SERVER_TERMS.hung_after_s + 4), ("dies", 0.2), ("is cut off", 4)])
def test_a_leader_that_fails_in_a_long_tick_is_replaced(fate, limit_s):
    with servers("store") as (sim, leader, followers):
        slow_down(sim, leader, 15)
        sim.run(for_s=1)
        if fate == "dies":
            leader.crash()
        elif fate == "is cut off":
            sim.partition([leader.address], [node.address for node in followers])
        sim.run(for_s=limit_s)
        assert any(len(node.log.leading) for node in followers)


def test_members_that_are_always_busy_notice_a_partition():
    with servers("store") as (sim, leader, followers):
        for node in leader, *followers:
            slow_down(sim, node, 0.1, ticks=100)
        sim.partition([leader.address], [node.address for node in followers])
        sim.run(for_s=7)
        assert any(len(node.log.leading) for node in followers)
        assert not len(leader.log.leading)


class Summing(Bloom):
    task = interface.input("count: int")
    total = table("-> sum: int")

    @rule
    def summing(self):
        self.total <+- (agg.sum(number) for t in self.task for number in range(t.count))  # fmt: skip


def test_the_leader_of_a_simulated_group_commits_a_long_tick():
    with closing(Simulation(row_cost_s=1e-4)) as sim:
        group = sim.add(replicated(Summing), "sums")
        sim.run(for_s=1)
        logs = [sim.hosts[member.address].program.replica_log for member in group.members]
        ballot = logs[0].promised[()].ballot
        group.task.insert((30_000,))
        sim.run(for_s=2)
        assert not len(group.total)
        sim.run(for_s=3)
        assert len(group.total)
        assert {log.promised[()].ballot for log in logs} == {ballot}


def test_a_real_replica_sends_notices_during_its_tick(tmp_path):
    members = tuple(free_addresses(3))
    programs = [ReplicatedKeyValueStore(member, members=members, **RHYTHM) for member in members]
    nodes = [replica_node(program, listen=program.me, store=tmp_path / f"{number}.db") for number, program in enumerate(programs)]
    busy = nodes[0]
    notified = {member: threading.Event() for member in members}
    in_tick = threading.Event()

    def note(notice):
        if notice.member == busy.address and notice.wait_s == SERVER_TERMS.wait_s:
            notified[notice.node].set()

    def block(batch, tick):
        if batch.step > 20 and all(map(busy.transport.greeting_of, members[1:])) and all(notified[member].wait(60) for member in members[1:]):
            in_tick.set()

    for program in programs:
        program.log.busy_notice.on_insert(note)
    machine_of(busy.program).on_tick = block
    with ExitStack() as stack:
        for node in nodes:
            stack.enter_context(node)
        assert in_tick.wait(60)
