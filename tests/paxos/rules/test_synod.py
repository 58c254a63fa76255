"""Single-decree Paxos under faults, and in every order of messages. `stories/synod.txt` has it by the tick.

The searches have three acceptors, and two proposers with different values. The tests also check how many states each search finds.
`python -m pytest -m "" tests/paxos/rules/test_synod.py --seeds 0:11` runs all models.

`python -m tests.mutants Paxos` checks that the searches find planted mistakes, including those of the versions published in Overlog.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Any

import pytest

from bloompy.errors import CounterexampleFound, InvariantViolation
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.model_checker import Model, View
from bloompy_paxos.synod import Acceptor, PatientSynod, Proposer, Synod
from tests.campaigns.seeds import Seeds
from tests.mutants.paxos import Observer
from tests.mutants.table import rows_of

pytestmark = pytest.mark.slow

MEMBERS = ("a", "b", "c")


# --- what must hold of all nodes: each invariant finds the state that it is there for -----------------------------


def restarted(sim: Simulation) -> None:
    """All have decided, and only what is durable is left of it."""
    sim.settle()
    assert [list(node.chosen) for node in sim] == [[("x",)]] * 3
    for node in sim:
        node.restart()
    sim.settle()


def other_decision(sim: Simulation) -> None:
    restarted(sim)
    sim["c"].chosen.delete(("x",))
    sim["c"].chosen.insert(("y",))


def other_votes(sim: Simulation) -> None:
    restarted(sim)
    for name in "ab":
        sim[name].accepted.upsert(((1, "a"), "other"))


def lost_promise(sim: Simulation) -> None:
    sim.run_until(lambda: len(sim["a"].promises) == 3)
    sim["c"].wipe()
    sim["c"].restart()


def lost_vote(sim: Simulation) -> None:
    sim.settle()
    sim["a"].restart()  # it has heard promises
    sim["c"].wipe()
    sim["c"].restart()


@pytest.mark.parametrize(("spoil", "invariant"), [
    (other_decision, "Synod.agreement"), (other_votes, "a_quorum_stands_behind_it"), (lost_promise, "promises_are_kept"),
    (lost_vote, "votes_are_kept"),
])  # fmt: skip
def test_a_wrong_state_is_found(sim: Simulation, spoil: Any, invariant: str) -> None:
    for name in MEMBERS:
        sim.add(Synod, name, acceptors=MEMBERS, learners=MEMBERS)
    sim["a"].attempt.insert((1, "x"))
    spoil(sim)
    with pytest.raises(InvariantViolation, match=invariant):
        sim.settle()


# --- faults ------------------------------------------------------------------------------------------------------

FAULTS = Faults.mix(drop=0.2, crashes=2, power_loss=0.5)


def decide(sim: Simulation, members: tuple[str, ...], proposers: tuple[str, ...]) -> None:
    """Some propose while all kinds of things go wrong; when that ends all learn one value, which a majority accepted in one ballot."""
    observer = Observer(sim, members)
    for member in members:
        setup = observer.propose if member in proposers else observer.listen
        sim.add(PatientSynod, member, acceptors=members, learners=members, setup=setup)
    sim.always(observer.agreement, "agreement")
    sim.always(observer.kept, "promises kept")
    sim.always(observer.one_value, "one value a ballot")
    sim.run(until=0.8)
    sim.sometimes("a ballot was overtaken", len({row.ballot for node in sim.up for row in node.votes}) > 1)
    sim.sometimes("a decision came under faults", any(len(node.chosen) for node in sim.up))
    sim.must(lambda: all(len(sim[member].chosen) for member in members), within_s=20, name="all learn")
    assert observer.agreement()
    assert observer.backed()
    assert observer.chosen <= observer.proposed


@pytest.mark.parametrize(
    "members",
    [
        pytest.param("abcde", marks=pytest.mark.campaign(size=10)),
        pytest.param("abc", marks=[pytest.mark.campaign(size=100), pytest.mark.slow]),
    ],
)
def test_nodes_agree(seeds: Seeds, members: str) -> None:
    result = campaign(lambda sim: decide(sim, tuple(members), ("a", "b", "c")), runs=seeds.size, first_seed=seeds.first, faults=FAULTS)
    if result.failure or seeds.are_fixed:  # With other seeds, only luck decides whether each `sometimes` comes true.
        result.check()


# --- every order -------------------------------------------------------------------------------------------------

PROPOSERS = {"p1": (1, "x"), "p2": (1, "y")}
"""The round and the value of each; the ballot of the second is the higher one."""


def chosen(view: View) -> set[Any]:
    """The values that a quorum has accepted in one ballot, as a learner would find that heard all."""
    votes: dict[tuple[Any, Any], set[str]] = defaultdict(set)
    for row in view.sent("voted"):
        votes[row.ballot, row.value].add(row.acceptor)
    return {value for (_, value), acceptors in votes.items() if len(acceptors) >= 2}


def agents(network: str = "set", *, alike: bool = True, crash: tuple[str, ...] = (), programs: Any = None, **options: Any) -> Model:
    """Proposers and acceptors as nodes of their own, and a learner outside.

    Args:
        network: "set" loses and repeats as much as can be, and "bag" nothing but what `loss` and `duplication` allow.
        alike: whether acceptors are not told apart.
        programs: other classes in place of `Proposer` and `Acceptor`.
    """
    model = Model(network, **{"atomic": True} | options)  # type: ignore[arg-type]
    model.outside("learner", seen=True)
    for name, begun in PROPOSERS.items():
        model.add(programs.Proposer if programs else Proposer, name, acceptors=MEMBERS)
        model.input(name, "attempt", begun)
    for name in MEMBERS:
        model.add(programs.Acceptor if programs else Acceptor, name, acceptors=MEMBERS, learners=("learner",))
    model.always("agreement", lambda view: len(chosen(view)) < 2, reads=["voted"])
    for _, value in PROPOSERS.values():
        model.sometimes(f"{value} is chosen", lambda view, value=value: chosen(view) == {value}, reads=["voted"])
    model.sometimes("p2 proposes the value of p1", lambda view: any(row == (row.acceptor, (1, "p2"), "x") for row in view.sent("accept")))
    if alike:
        model.interchangeable(*MEMBERS)
    if crash:
        model.crash(*crash)
    return model


def nodes() -> Model:
    """Three nodes that are proposer, acceptor and learner each; two of them propose. Invariants of the cluster hold in every state."""
    model = Model("bag", atomic=True, allow="atomic")  # The manual says why the cluster invariants need this.
    for name in MEMBERS:
        model.add(Synod, name, acceptors=MEMBERS, learners=MEMBERS)
    for name, value in (("a", "x"), ("b", "y")):
        model.input(name, "attempt", (1, value))
        model.sometimes(f"all learn {value}", lambda view, value=value: [row.value for _, row in view.all("chosen")] == [value] * 3)
    return model


ORDERS = {
    "no message lost": (lambda: agents("bag"), 6_370),
    "all messages lost and repeated at will": (agents, 38_933),
    "one message lost": (lambda: agents("bag", alike=False, loss=1), 126_346),
    "acceptors told apart": (lambda: agents(alike=False), 223_993),
    "a crash of each acceptor": (lambda: agents(crash=MEMBERS), 391_347),
    "one message lost and one repeated": (lambda: agents("bag", loss=1, duplication=1), 410_555),
    "a crash of each proposer": (lambda: agents(crash=tuple(PROPOSERS)), 476_889),
    "changes that wait for the next tick": (lambda: agents(alike=False, atomic=False), 863_166),
    "three nodes that are all in one": (nodes, 1_235_197),
}
"""Each model with its number of states, the smallest first."""


@pytest.mark.campaign(size=2)
def test_every_order(seeds: Seeds) -> None:
    for order in seeds.cases(list(ORDERS)):
        make_model, states = ORDERS[order]
        print(order)
        exploration = make_model().explore()
        exploration.raise_if_failed()
        assert exploration.states == states, order


SHORTEST = {
    "acceptance does not count as a promise": (6, "accepted_within_promise"),
    "forgotten promise (not durable): it is sent before it is safe": (7, "accepted_within_promise"),
    "wrong quorum: half is enough": (10, "agreement"),
    "ballots of two proposers equal": (12, "one_value_a_ballot"),
    "nothing accepted is reported": (14, "agreement"),
    "own value always, whatever was accepted": (14, "agreement"),
    "value of the lowest ballot reported": (14, "agreement"),
    "promise not kept: nothing is recorded": (14, "agreement"),
    "acceptor accepts in any ballot": (14, "agreement"),
    "a ballot may have two proposals: it goes on when more promises come": (15, "one_value_a_ballot"),
    "forgotten acceptance (not durable): a vote is sent before it is safe": (16, "agreement"),
}
"""Of each of these mistakes how many steps it takes until it shows, and in what."""


@pytest.mark.campaign(size=2)
def test_a_mistake_is_caught_by_a_shortest_way(seeds: Seeds) -> None:
    for name in seeds.cases(list(SHORTEST)):
        print(name)
        steps, what = SHORTEST[name]
        programs = next(row for row in rows_of("paxos") if row.name == name).programs()
        exploration = agents(programs=programs, crash=MEMBERS if "durable" in name else ()).explore()
        with pytest.raises(CounterexampleFound, match=what):
            exploration.raise_if_failed()
        assert exploration.counterexample is not None
        assert len(exploration.counterexample) == steps, name
