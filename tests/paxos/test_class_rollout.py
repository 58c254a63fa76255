"""A running group takes a user's class one replica at a time, and all replicas switch to its rules at the same log entry."""

import random

import pytest

from bloompy import agg, row, rule, scratch, table
from bloompy.errors import DeclarationError, MisleadingRule
from bloompy.runtime.explainer.program_pickling import ProgramRecipe, pack_program, unpack_program
from bloompy.runtime.recording.program_origin import generated_again, own_origin
from bloompy.sim import Faults, Simulation
from bloompy_fs import NameNode
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos import ReplicatedKeyValueStore, ReplicatedState, SimulatedGroup
from bloompy_paxos.common.class_features import missing_classes
from bloompy_paxos.errors import RequestRefused
from bloompy_paxos.extensions import combined, deployed
from bloompy_paxos.state_tables import state_tables
from tests.pooled_simulations import close_simulations, simulation

pytestmark = pytest.mark.slow


class Journal(ReplicatedKeyValueStore, state="written"):
    """Adds a table and a query, and rejects a value that the store accepts."""

    written = table("request -> key", durable=True)

    def fits(self, kind, command):
        return command == ("count", "") or (super().fits(kind, command) and command[-1] != "rude")

    @rule(override=True)
    def through_the_log(self):
        super().through_the_log()
        self.written <+ ((c.request, c.command[1]) for c in self.command)
        self.result <= ((q.request, len(self.written)) for q in self.query if q.command[0] == "count")


class Shouting(ReplicatedKeyValueStore):
    """Replaces the rules that apply a put."""

    @rule(override=True)
    def through_the_log(self):
        self.kvs.put <= ((c.request, c.command[1], c.command[2].upper()) for c in self.command)
        self.kvs.get <= ((q.request, q.command[1]) for q in self.query if q.command[0] == "get")
        self.result <= ((r.request, r.value) for q in self.query for r in self.kvs.response(q.request))


class Both(Journal, Shouting):
    pass


def greet(group):
    """Tell each replica the features of all, as the handshakes of real connections do."""
    for replica in group.replicas:
        replica.adoption.greeting.upsert(*[(other.address, other.log_features) for other in group.replicas])


def restart(group, replica, program):
    replica.power_loss()
    replica.restart(deployed(program))
    greet(group)


@pytest.mark.campaign(size=4)
def test_all_replicas_switch_at_the_same_entry(seeds):
    for seed in seeds:
        draw = random.Random(seed)
        sim = simulation(seed=seed, faults=Faults(drop=0.05, duplicate=0.05), allow="separate classes")
        group = SimulatedGroup(sim=sim, keep=draw.choice([2, 100]))
        count = 0
        for program in [*draw.sample([Journal, Shouting], draw.randint(0, 1)), Both, Both]:
            for replica in draw.sample(group.replicas, 3):
                for _ in range(draw.randint(1, 3)):
                    group.put("ann", count, "a")
                    count += 1
                restart(group, replica, program)
        group.sim.run(for_s=3)
        answers = set()
        for replica in group.replicas:
            values = "".join(group.get("bob", key, kind="stale", replica=replica) for key in range(count))
            answers.add((values, tuple(sorted(entry.key for entry in replica.written))))
        [(values, noted)] = answers
        assert values.startswith("aaa")
        assert set(values.lstrip("a")) == {"A"}
        assert noted == tuple(range(noted[0], count))
        close_simulations()


def test_a_mixed_group_serves_only_what_all_members_know():
    group = SimulatedGroup(sim=Simulation(allow="separate classes"))
    leader = group.elect()
    follower = next(replica for replica in group.replicas if replica is not leader)
    restart(group, follower, Journal)
    group.put("ann", "x", "rude")
    group.sim.run(for_s=1)
    assert group.get("bob", "x", kind="stale", replica=follower) == "rude"
    with pytest.raises(RequestRefused) as refusal:
        group.ask("bob", "stale", ("count", ""), replica=follower)
    assert "a feature that the group does not use yet" in str(refusal.value)
    for replica in group.replicas:
        restart(group, replica, Journal)
    with pytest.raises(RequestRefused):
        group.put("ann", "x", "rude")
    group.put("ann", "x", "kind")
    assert group.ask("bob", "read", ("count", "")) == 1


class AcceptsAll:
    def fits(self, kind, command):
        return True


@pytest.mark.parametrize(
    ("bases", "body"),
    [
        ((ReplicatedKeyValueStore,), {"fits": staticmethod(lambda kind, command: True)}),
        ((ReplicatedKeyValueStore,), {"fits": classmethod(AcceptsAll.fits)}),
        ((AcceptsAll, ReplicatedKeyValueStore), {}),
        ((AcceptsAll, Journal, Shouting), {}),
    ],
)
def test_a_new_request_waits_for_its_class_wherever_fits_comes_from(bases, body):
    group = SimulatedGroup(sim=Simulation(allow="separate classes"))
    leader = group.elect()
    follower = next(replica for replica in group.replicas if replica is not leader)
    restart(group, follower, type("Open", bases, body))
    group.sim.run(for_s=1)
    with pytest.raises(RequestRefused, match="a feature that the group does not use yet"):
        group.ask("bob", "stale", ("new", ""), replica=follower)


class Counter(ReplicatedState, state="total"):
    total = table("-> n", durable=True, default=0)
    increment = scratch("-> n")

    @rule
    def count(self):
        self.increment <= (agg.sum(c.command[1]) for c in self.command)

    @rule
    def add(self):
        self.total <+- (self.total.n + i.n for i in self.increment)


class Doubling(Counter):
    @rule
    def count(self):
        self.increment <= (agg.sum(2 * c.command[1]) for c in self.command)


def test_a_state_machine_of_the_users_never_runs_without_its_rules():
    group = SimulatedGroup(Counter, sim=Simulation(allow="separate classes"))
    for program in (Counter, Doubling):
        for replica in group.replicas:
            restart(group, replica, program)
            group.ask("ann", "write", ("add", 1))
    group.sim.run(for_s=1)
    assert [replica.total.n for replica in group.replicas] == [7, 7, 7]


def test_a_class_that_only_joins_others_may_change_its_name():
    assert deployed(Both)(members=("a",), log_features=("own",)).log_features == ("own", "class:Shouting", "class:Journal", "verdicts")
    assert missing_classes(["pipelines", "class:Journal", "class:Shouting"], Journal) == ["Shouting"]
    assert deployed(ReplicatedKeyValueStore) is ReplicatedKeyValueStore


class Audited(NameNode, local="greeted"):
    audit = table("index -> op", durable=True)
    greeted = table("address", durable=True)

    @rule
    def note_writes(self):
        self.audit <+ (row(a) for a in self.allowed if a.index)


def test_a_shape_replicates_the_added_tables_and_tools_can_generate_it_again():
    served = deployed(combined(Audited, ReplicatedNameNode))
    assert {*state_tables(served)} - {*state_tables(ReplicatedNameNode)} == {"audit"}
    assert generated_again(Audited, own_origin(served)) is served
    assert generated_again(Audited, ("generated", ((("builtins", "repr"),),))) is Audited
    assert unpack_program(pack_program(ProgramRecipe(served, {}))).cls is served


def test_only_a_table_that_the_log_changes_is_refused():
    with pytest.raises(MisleadingRule, match="fill the table audit from the log") as caught:

        class ByHand(Audited, ReplicatedNameNode):
            ever_heard = table("address", durable=True)

            @rule
            def note_datanodes(self):
                self.ever_heard <+ (b.address for b in self.beat)

    assert (caught.value.filename, caught.value.others) == (__file__, ())
    for keyword in ("local", "state"):
        type("Named", (Audited, ReplicatedNameNode), {}, **{keyword: "audit"})


@pytest.mark.parametrize(("local", "message"), [("totl", "did you mean"), ("total", "is replicated state"), (5, "not a list of names")])
def test_wrong_local_names(local, message):
    with pytest.raises(DeclarationError, match=message):
        type("Wrong", (Counter,), {}, local=local)
