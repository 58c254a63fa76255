"""Wherever a program runs, a request that lacks a row fails as a whole, its caller learns why, and the next request succeeds."""

import pytest

from bloompy import Bloom, BloomError, Node, channel, interface, rule, scratch, table
from bloompy.errors import CounterexampleFound, MissingRow
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy.testing.model_checker import Model

REASON = "account has no row with the key \\('eu', 'zed'\\)"


class Wire(Bloom):
    pay = channel("@bank, client, no, region, src, dst")
    paid = channel("@client, no, left")


class Bank(Wire):
    __batch__ = "message"
    open = interface.input("region, who")
    account = table("region, who -> cents")

    @rule
    def banking(self):
        self.account <+ ((o.region, o.who, 100) for o in self.open)
        for p in self.pay:
            left = self.account[p.region, p.src].cents - 30
            self.account <+- (p.region, p.src, left)
            self.account <+- (p.region, p.dst, self.account[p.region, p.dst].cents + 30)
            self.paid <~ (p.client, p.no, left)


def test_on_a_real_node():
    with Node(Bank(), "127.0.0.1:0") as bank, Node(Wire(), "127.0.0.1:0") as client:
        bank.program.account.insert(("eu", "ann", 100), ("eu", "bob", 100))
        with pytest.raises(BloomError, match=REASON):
            client.call_sync("pay", (bank.address, client.address, 1, "eu", "ann", "zed"), reply="paid", timeout_s=60)
        assert client.call_sync("pay", (bank.address, client.address, 2, "eu", "ann", "bob"), reply="paid", timeout_s=60).left == 70
    assert {letter.error.partition(":")[0] for letter in bank.program.dead_letter} == {"MissingRow"}


def in_groups(shape):
    from bloompy_paxos import replicated

    program = partitioned(Bank, by="pay.region") if "partitioned" in shape else Bank
    return replicated(program) if "replicated" in shape else program


@pytest.mark.slow
@pytest.mark.parametrize("shape", ["single", "replicated", "partitioned", "partitioned and replicated"])
def test_in_a_simulation(shape):
    sim = Simulation(dead_letters="allow")
    bank = sim.add(in_groups(shape), "bank")
    client = sim.add(Wire, "client")
    bank.open.insert(("eu", "ann"), ("eu", "bob"))
    sim.run(for_s=2)

    async def pay():
        with pytest.raises(BloomError, match=REASON):
            await client.call("pay", ("bank", "client", 1, "eu", "ann", "zed"), reply="paid")
        assert (await client.call("pay", ("bank", "client", 2, "eu", "ann", "bob"), reply="paid")).left == 70

    sim.spawn(pay)
    sim.join()


def test_a_model_finds_it():
    model = Model()
    model.add(Bank, "bank")
    model.add(Wire, "client")
    model.input("bank", "open", ("eu", "ann"))
    model.input("bank", "pay", ("bank", "client", 1, "eu", "ann", "zed"))
    with pytest.raises(CounterexampleFound, match="account has no row with the key"):
        model.explore().raise_if_failed()


class Credits(Bloom):
    """A mixin for the servers, in which a request counts a visit and credits an account."""

    visits = table("name", durable=True)
    account = table("name -> n", durable=True)
    payee = scratch("name")

    @rule
    def give_credit(self):
        self.visits <+ self.payee
        self.account <+ (("ann", 0) for p in self.payee("open"))
        self.account <+- ((p.name, self.account[p.name].n + 1) for p in self.payee if p.name != "open")


def crediting_store():
    from bloompy_paxos import ExtensibleStore

    class Rewards(ExtensibleStore, Credits, state=("account", "visits")):
        @rule
        def reward(self):
            self.payee <= (p.key for p in self.to_put)

    return Rewards


def check_server(credit, server):
    credit("open")
    with pytest.raises((BloomError, OSError), match="account has no row with the key 'zed'"):
        credit("zed")
    credit("ann")
    assert server().visits.rows() == {("open",), ("ann",)}


@pytest.mark.slow
def test_in_a_subclass_of_the_store():
    from bloompy_paxos import SimulatedGroup

    group = SimulatedGroup(crediting_store(), sim=Simulation(dead_letters="allow"))
    check_server(lambda name: group.put("ann", name, 1), group.elect)


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [1, 3])
def test_in_a_subclass_of_the_namenode(replicas):
    from bloompy_fs import LocalCluster, NameNode

    class Rewards(NameNode, Credits, state=("account", "visits")):
        @rule
        def reward(self):
            self.payee <= (w.path.rpartition("/")[2] for w in self.write_outcome(op="mkdir"))

    with LocalCluster(0, program=Rewards, namenodes=replicas, sim=Simulation(dead_letters="allow")) as cluster, cluster.client() as fs:
        check_server(lambda name: fs.mkdir(f"/{name}"), lambda: cluster.namenodes[cluster.leader()])
        assert not fs.exists("/zed")


@pytest.mark.slow
def test_in_a_subclass_of_the_jobtracker():
    from bloompy_mr import ExtensibleJobTracker, LocalCluster

    class Rewards(ExtensibleJobTracker, Credits, requests={"reward": str}):
        @rule
        def reward(self):
            self.payee <= (c.argument for c in self.client_call)

    with LocalCluster(1, program=Rewards, sim=Simulation(dead_letters="allow")) as cluster:
        check_server(lambda name: cluster.client.call("reward", name), lambda: cluster.jobtracker)


@pytest.mark.slow
def test_a_log_entry_fails_only_once_all_replicas_would_fail_it():
    from bloompy_paxos import RequestRefused, SimulatedGroup
    from bloompy_paxos.common.class_features import REQUIRED_ROWS

    group = SimulatedGroup(crediting_store(), sim=Simulation(dead_letters="allow"))
    *others, last = group.replicas

    def greet(features_of_last):
        for replica in group.replicas:
            replica.adoption.greeting.upsert(*[(other.address, other.log_features) for other in others], (last.address, features_of_last))
        group.sim.run(for_s=2)

    greet(tuple(feature for feature in last.log_features if feature != REQUIRED_ROWS))
    group.put("ann", "zed", 1)
    greet(last.log_features)
    with pytest.raises(RequestRefused, match=MissingRow.__name__):
        group.put("ann", "yve", 1)
    group.sim.run(for_s=1)
    assert [replica.visits.rows() for replica in group.replicas] == [{("zed",)}] * 3
