"""Puts and deletes share a slot of an `ExtensibleStore` only if no rule of the user can tell."""

from __future__ import annotations

import random
from functools import partial

import pytest

from bloompy import invariant, module, periodic, rule, scratch, table
from bloompy.sim import Simulation
from bloompy_paxos import ExtensibleStore, SimulatedGroup
from bloompy_paxos.extensions import deployed
from bloompy_paxos.protocol import Service
from bloompy_paxos.subclassing.unread_writes import unread_writes
from tests.paxos.extending.extensions import Counters, Expiring, History, Transactions, TwoWrite, UniqueNames
from tests.paxos.extending.test_extensible_store import replies_at_once
from tests.paxos.pooled_groups import pooled_group


class Moving(ExtensibleStore):
    """Reads keys for its own command, for a query and on a timer."""

    log = module(TwoWrite)
    move = scratch("source, target")
    moved = table("key")
    timer = periodic(1.0)

    @rule
    def move_values(self):
        self.move <= ((c.command[1], c.command[2]) for c in self.command if c.command[0] == "move")
        for m in self.move:
            self.to_put <= (m.target, self.stored[m.source].value)
            if not self.rejected:
                self.moved <+ (m.source,)
        self.result <= ((q.request, sum(1 for s in self.stored if s.value != q.command[1])) for q in self.query if q.command[0] == "others")
        self.to_propose <= ((("move", "new", "old"),) for t in self.timer if "new" in self.stored)


class Counting(Counters, state=("puts",)):
    puts = table("-> n: int", durable=True, default=0)

    @rule
    def count_puts(self):
        for c in self.command:
            if c.command[0] == "put":
                self.puts <+- (self.puts.n + 1,)


class Protected(ExtensibleStore):
    @rule
    def protect(self):
        self.rejected <= ("it must stay" for d in self.to_delete if d.key == "root")


class Checked(ExtensibleStore):
    @invariant
    def has_no_zero(self):
        (s for s in self.stored if s.value == 0)


class Freezing(ExtensibleStore):
    frozen = table("reason")

    @rule
    def freeze(self):
        self.rejected <= self.frozen


BOTH = {"put", "delete"}
UNREAD = {
    ExtensibleStore: BOTH, Counters: BOTH, Transactions: BOTH, Moving: BOTH, Counting: {"delete"}, Protected: {"put"},
    History: set(), UniqueNames: set(), Expiring: set(), Checked: set(), Freezing: set(),
}  # fmt: skip


@pytest.mark.parametrize("program", UNREAD)
def test_which_writes_a_class_leaves_unread(program) -> None:
    assert unread_writes(program, ExtensibleStore) == UNREAD[program]


REFUSED = "put"


@pytest.mark.slow
def test_the_unread_writes_follow_a_changed_constant(monkeypatch) -> None:
    class Refusing(ExtensibleStore):
        @rule
        def refuse_one_kind(self):
            self.rejected <= ("no" for c in self.command if c.command[0] == REFUSED)

    assert unread_writes(Refusing, ExtensibleStore) == {"delete"}
    monkeypatch.setitem(globals(), "REFUSED", "delete")
    assert unread_writes(Refusing, ExtensibleStore) == {"put"}


@pytest.mark.slow
@pytest.mark.parametrize("program", [Counters, Moving])
def test_unread_puts_take_one_slot(program) -> None:
    group = pooled_group(program)
    replies_at_once(group, *(("put", number % 50, number) for number in range(64)))
    assert tuple(group.elect().log.applied[()]) == (1, 64)
    assert unread_writes(deployed(program), ExtensibleStore) == BOTH


@pytest.mark.slow
@pytest.mark.parametrize("program", [Counters, Counting])
def test_mixed_commands_have_the_same_results_as_one_by_one(program) -> None:
    draw = random.Random(0)
    commands, replies, values = [], [], {}
    for number in range(120):
        name = draw.choice(["put", "put", "delete", "delete", "add"])
        key = draw.choice(["x", "y"] if name == "add" else ["x", "y", (number // 20, frozenset([b"z"]))])
        if name == "delete":
            values.pop(key, None)
        else:
            values[key] = number + (values.get(key, 0) if name == "add" else 0)
        commands.append((name, key) if name == "delete" else (name, key, number))
        replies.append(("", values.get(key)))
    group = pooled_group(program)
    assert replies_at_once(group, *commands) == replies
    leader = group.elect()
    assert dict(map(tuple, leader.stored)) == values
    assert leader.log.applied[()].slot < len(commands)
    assert program is Counters or leader.puts[()].n == sum(command[0] == "put" for command in commands)


@pytest.mark.slow
def test_a_new_class_meets_no_shared_slot_of_an_earlier_leader() -> None:
    group = SimulatedGroup(Counters, sim=Simulation(allow="separate classes"))
    sim, first = group.sim, group.elect()
    replies_at_once(group, ("put", "x", 1), ("put", "y", 2))
    # With a later vote, the followers store that they have applied an entry, so the group is no longer new.
    for value in range(3):
        group.put("ann", "x", value)
    others = [replica for replica in group.replicas if replica is not first]
    for replica in others:
        replica.crash()
    # Only the first leader votes for these slots, and it is down while the others adopt the class.
    client = sim.add(Service, "client")
    for slot in range(8):
        client.send("request", *((first.address, "client", f"lost {slot}", n, 0, "write", ("put", (slot, n), n)) for n in range(3)))
        sim.run(for_s=0.01)
    assert len(first.log.proposal) == 8
    first.crash()

    def restart_with_the_class(replica) -> None:
        replica.restart(partial(deployed(Counting), members=("a", "b", "c")))
        for member in "abc":
            replica.adoption.greeting.upsert((member, replica.program.log_features))

    for replica in others:
        restart_with_the_class(replica)
    sim.run_until(lambda: all("class:Counting" in replica.adoption.adopted for replica in others))
    group.elect().crash()
    restart_with_the_class(first)
    group.put("ann", "z", 3)
    sim.run(for_s=0.2)
    assert first.puts[()].n == len(first.stored) - 2


@pytest.mark.slow
def test_a_new_group_adopts_its_class_first_even_under_its_second_leader() -> None:
    group = SimulatedGroup(deployed(Counters))
    group.elect().crash()
    leader = group.elect()
    leader.adoption.greeting.upsert((leader.address, leader.program.log_features))
    group.sim.run_until(lambda: leader.log.applied[()].slot)
    assert "class:Counters" in leader.adoption.adopted
