"""A simulation fails when two replicas differ after the same log entry, and only then."""
# ruff: noqa: B015  # a rule such as `a <= b` looks like a comparison whose result is dropped

from contextlib import suppress

import pytest

from bloompy import loopback, rule, scratch, table
from bloompy.errors import CallTimeout
from bloompy.sim import Faults, Simulation
from bloompy_fs.protocol import Protocol
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos import ReplicasDiffer, ReplicatedState, SimulatedGroup
from tests.campaigns.seeds import Seeds
from tests.misleading import misleading_rules_accepted
from tests.paxos.comparison.programs import Spellings, Till
from tests.paxos.pooled_groups import pooled_group
from tests.pooled_simulations import POOL, simulation

pytestmark = pytest.mark.slow

with misleading_rules_accepted():  # Its replicas differ on purpose.

    class Notes(ReplicatedState, state=("note",)):
        """Notes the value that a command names, three ticks later. It also notes queries, which only one replica sees."""

        note = table("name -> value", durable=True)
        first_step = scratch("name, value")
        second_step = scratch("name, value")
        third_step = loopback("name, value")

        @rule
        def take_notes(self):
            self.first_step <+ ((c.command, {"now": self.now, "me": self.me, "rand": self.rand}.get(c.command, c.time)) for c in self.command)
            self.second_step <+ self.first_step
            self.third_step <~ self.second_step
            self.note <+- self.third_step
            self.first_step <+ ((q.command, "read") for q in self.query)


def write(group: SimulatedGroup, *commands: object) -> None:
    """Send commands, and give all replicas the time to apply them."""
    for command in commands:
        group.ask("ann", "write", command)
    group.sim.run(for_s=0.3)


@pytest.mark.parametrize("source", ["now", "me", "rand"])
def test_a_value_of_one_replica_in_the_state_fails_the_run(source: str) -> None:
    group = pooled_group(Notes)
    write(group, "time")
    with pytest.raises(ReplicasDiffer, match=rf"(?s)rows in note after log entry \d.*note\(name='{source}'.*self\.{source}"):
        write(group, source)


def test_a_change_without_a_log_entry_fails_the_run() -> None:
    group = pooled_group(Notes)
    write(group, "time")
    with pytest.raises(ReplicasDiffer, match="has no such row"):
        group.ask("ann", "read", "news")
        group.sim.run(for_s=0.3)


def test_the_error_shows_the_rows_at_that_entry_although_the_other_replica_has_gone_on() -> None:
    group = pooled_group(Till)
    leader = group.elect()
    *_, slow = (replica for replica in group.replicas if replica is not leader)
    slow.discount.insert(1)
    group.sim.link(leader, slow).latency_s = 0.05
    with pytest.raises(ReplicasDiffer) as raised:
        write(group, 10, 20, 30)
    assert leader.total[()].amount == 60
    assert raised.value.message.splitlines() == [
        f"the replicas a and {slow.address} have different rows in total after log entry 1",
        "  a has total(amount=10)",
        f"  {slow.address} has total(amount=9)",
        "  the entry is ('ann', 1, 'write', 10)",
    ]


def test_an_allowed_difference_passes() -> None:
    group = SimulatedGroup(Notes, sim=simulation(allow="different replicas"))
    write(group, "me")
    assert [replica.note["me"].value for replica in group.replicas] == ["a", "b", "c"]


def test_the_comparison_does_not_change_the_run() -> None:
    sims = [simulation(5, faults=Faults(drop=0.1), allow=allow) for allow in (None, "different replicas")]
    for sim in sims:
        write(SimulatedGroup(Till, sim=sim), 1, 2, 3)
        sim.close()
    assert sims[0].trace.digest == sims[1].trace.digest
    assert sims[0].schedule.encode() == sims[1].schedule.encode()


def test_a_replica_that_gets_entries_before_it_has_finished_earlier_ones_is_no_alarm() -> None:
    group = pooled_group(Notes)
    group.sim["c"].pause(2)
    write(group, *range(8))
    group.sim.run(for_s=2)
    assert [len(replica.note) for replica in group.replicas] == [8, 8, 8]


def test_two_groups_with_the_same_log_are_not_compared() -> None:
    sim = simulation()
    first = SimulatedGroup(Till, members="a", sim=sim, fee=1).elect()
    second = SimulatedGroup(Till, members="b", clients=(), sim=sim, fee=2).elect()
    for replica in (first, second):
        sim["ann"].send("request", (replica.address, "ann", "ann", 1, 1, "write", 10))
    sim.run(for_s=0.1)
    assert first.log.decided.rows() == second.log.decided.rows()
    assert [replica.total[()].amount for replica in (first, second)] == [11, 12]


def test_rows_of_the_test_are_no_alarm_even_after_a_restart() -> None:
    group = pooled_group(Till)
    write(group, 1)
    group.sim["c"].total.upsert(100)
    write(group, 2)
    group.sim["c"].crash()
    group.sim["c"].restart()
    write(group, 3)
    assert [replica.total[()].amount for replica in group.replicas] == [6, 6, 105]


def test_replicas_that_the_test_has_given_the_same_rows_are_still_compared() -> None:
    group = pooled_group(Notes)
    for replica in group.replicas:
        replica.note.insert(("seed", 1))
        group.sim.run(for_s=0.1)
    with pytest.raises(ReplicasDiffer):
        write(group, "me")


def test_a_member_that_was_added_by_a_snapshot_is_compared() -> None:
    group = pooled_group(Till, keep=2)
    write(group, *range(6))
    group.sim.add(Till, "d", keep=2, fee=1)
    group.ask("ann", "member", ("add-member", "d"))
    group.sim.run(for_s=0.5)
    with pytest.raises(ReplicasDiffer, match=r"d has total\(amount=26\)"):
        write(group, 10)


@pytest.mark.campaign(size=5)
def test_crashes_and_snapshots_are_no_alarm(seeds: Seeds) -> None:
    for seed in seeds:
        sim = Simulation(seed, faults=Faults(drop=0.05), trace=False, pool=POOL)
        group = SimulatedGroup(Spellings, sim=sim, keep=2)
        for number in range(40):
            if number % 10 == 0 and all(replica.up for replica in group.replicas):
                sim.choose(group.replicas).crash(down_s=sim.choose([0.01, 1.0]))
            with suppress(CallTimeout):
                group.ask("ann", "write", f"{sim.integer(0, 15):b}")
        sim.must(lambda group=group: len({frozenset(replica.late) for replica in group.replicas}) == 1, within_s=30)
        sim.close()


@pytest.mark.usefixtures("misleading_rules")
def test_namenodes_are_compared_when_their_queues_are_empty() -> None:
    class Signing(ReplicatedNameNode, state=("signature",)):
        ONE_WRITE_PER_TICK = False  # Otherwise each write has its own slot, and none waits in the queue.
        signature = table("path: str -> by: str", durable=True)

        @rule
        def sign(self):
            self.signature <+- ((a.path, self.me) for a in self.allowed(op="mkdir", path="/signed"))

    sim = simulation()
    replicas = [sim.add(Signing, name, members=("a", "b", "c")) for name in "abc"]
    client = sim.add(Protocol, "client")
    replicas[2].pause(3)
    sim.run(for_s=2)
    waited = []
    replicas[2].waiting.on_insert(waited.append)
    for depth in range(1, 13):
        client.send("request", ("a", "client", "session", depth, 1, "mkdir", "/d" * depth, ()))
        if depth % 4 == 0:
            sim.run(for_s=0.1)
    sim.run(for_s=2)
    assert waited
    client.send("request", ("a", "client", "session", 13, 1, "mkdir", "/signed", ()))
    with pytest.raises(ReplicasDiffer, match=r"signature\(path='/signed', by='.'\)"):
        sim.run(for_s=1)
