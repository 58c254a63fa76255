"""Mutants of single-decree Paxos: the usual mistakes, and those of the published Overlog programs."""

from __future__ import annotations

from typing import Any

from bloompy.sim import Faults, Simulation
from bloompy_paxos.quorums import LOWEST

from .mutant import Subject, assert_within


class Observer:
    """What was promised, accepted and decided so far, by whom."""

    def __init__(self, sim: Simulation, members: tuple[str, ...]) -> None:
        self.sim, self.members = sim, members
        self.proposed: set[str] = set()
        self.chosen: set[str] = set()
        self.accepted: dict[Any, dict[Any, set[str]]] = {}
        self.promised: dict[str, Any] = {}
        self.begun: dict[Any, str] = {}

    def listen(self, node: Any) -> None:
        """To a node that starts."""
        node.accepted.on_insert(lambda row: self.note(node.address, row))

    def note(self, address: str, row: Any) -> None:
        """A node accepted a value in a ballot."""
        self.accepted.setdefault(row.ballot, {}).setdefault(row.value, set()).add(address)

    def propose(self, node: Any) -> None:
        """Have a node that starts wish for a value of its own, a new one at each start."""
        self.listen(node)
        value = f"{node.address}{node.incarnation}"
        self.proposed.add(value)
        node.propose.insert(value)

    def agreement(self) -> bool:
        """At most one value is decided."""
        self.chosen.update(row.value for node in self.sim.up for row in node.chosen)
        return len(self.chosen) <= 1

    def kept(self) -> bool:
        """Promises only grow, over crashes, and nothing is accepted above them."""
        for node in self.sim.up:
            for row in node.accepted:
                self.note(node.address, row)
            held = max(LOWEST, node.promised.value)
            if node.step and (held < self.promised.get(node.address, LOWEST) or any(row.ballot > held for row in node.accepted)):
                return False
            self.promised[node.address] = max(held, self.promised.get(node.address, LOWEST))
        return True

    def one_value(self) -> bool:
        """A ballot is begun once, and all that is accepted in it is one value."""
        for node in self.sim.up:
            for row in node.trying:
                if self.begun.setdefault(row.ballot, row.value) != row.value:
                    return False
        return all(len(values) == 1 for values in self.accepted.values())

    def backed(self) -> bool:
        """What is decided was accepted by a majority in one ballot."""
        most = {value: max(len(values.get(value, ())) for values in self.accepted.values()) for value in self.chosen}
        return all(most[value] > len(self.members) // 2 for value in self.chosen)


def synod(members: tuple[str, ...], proposers: tuple[str, ...]) -> Any:
    """The test: proposers with different values, which they draw anew at each start; the others only accept."""

    def test(programs: Any, sim: Simulation) -> None:
        observer = Observer(sim, members)
        for member in members:
            setup = observer.propose if member in proposers else observer.listen
            sim.add(programs.PatientSynod, member, acceptors=members, learners=members, setup=setup)
        sim.always(observer.agreement, "agreement")
        sim.always(observer.kept, "promises kept")
        sim.always(observer.one_value, "one value a ballot")
        sim.run(until=0.8)
        sim.calm()
        assert_within(sim, lambda: all(len(sim[member].chosen) for member in members), 20.0, "termination")
        assert observer.backed(), "backed by a majority"
        assert observer.chosen <= observer.proposed, "validity"

    return test


def one_ballot(programs: Any, sim: Simulation) -> None:
    """The test: all three promise, one of them is lost, and the two that are left accept: that is enough."""
    for member in MEMBERS:
        sim.add(programs.Synod, member, acceptors=MEMBERS, learners=MEMBERS)
    sim["a"].attempt.insert((1, "x"))
    sim.run_until(lambda: len(sim["a"].promises) == 3)
    sim["c"].crash()
    # In a run with rare orders, each of the few frames that remain can take 0.8 s.
    assert_within(sim, lambda: len(sim["a"].chosen) and len(sim["b"].chosen), 4.0, "termination")


MEMBERS = ("a", "b", "c")
INVARIANTS = (
    "agreement",
    "promises_are_kept",
    "votes_are_kept",
    "a_quorum_stands_behind_it",
    "accepted_within_promise",
    "one_value_a_ballot",
    "votes_of_a_ballot_agree",
    "one_value_is_chosen",
)
"""The watchdogs of the program itself; where it is edited, they find most of it before the observer does."""

SAFETY = (*INVARIANTS, "promises kept", "one value a ballot", "backed by a majority")
CRASHES = Faults(drop=0.2, delay=0.3, delay_s=(0.0, 0.3), crashes=3, down_s=(0.0, 0.2))
MODULES = ("bloompy_paxos.rules.synod",)

SYNOD = Subject(
    name="Paxos",
    modules=MODULES,
    test=synod(MEMBERS, ("a", "b")),
    faults=Faults(drop=0.2, duplicate=0.1, delay=0.3, delay_s=(0.0, 0.3), crashes=2, down_s=(0.0, 0.3)),
)
SYNOD_OF_5 = Subject(
    name="Paxos of 5",
    modules=MODULES,
    test=synod(("a", "b", "c", "d", "e"), ("a", "b", "c")),
    faults=Faults(drop=0.2, duplicate=0.3, delay=0.3, delay_s=(0.0, 0.3), crashes=1, down_s=(0.0, 0.3)),
)
ONE_BALLOT = Subject(name="Paxos, one ballot", modules=MODULES, test=one_ballot, faults=Faults())

SUBJECTS = (SYNOD, SYNOD_OF_5, ONE_BALLOT)
