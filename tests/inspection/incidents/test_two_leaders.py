"""From an incident to a minimal failing test, with an election that has one wrong character.

Three real nodes elect leaders. `b` is down while `a` wins term 2, comes back, and wins term 2 as well. The incident is saved. `replayed`
shows that the rules still do that, and that the fix changes it. A search from the beginning of the incident finds the least that has to go
wrong: no node needs to be down, one lost message is enough. With the fix, the search finds nothing.

`python -m pytest -s tests/inspection/incidents/test_two_leaders.py` prints both reports.
"""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy import Bloom, Node, agg, channel, interface, invariant, param, rule, scratch, table
from bloompy.commands.incident_command import incident
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import InvariantViolation
from bloompy.inspection.ui import save
from bloompy.runtime import Limits
from bloompy.sim import Faults, Simulation
from bloompy.testing import random_faults, replayed
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import REPORT
from tests.campaigns.seeds import Seeds

# --- the protocol -----------------------------------------------------------------------------------------------


class Election(Bloom):
    """A node that is told to run asks all members for their vote in the next term. With a majority, it leads that term."""

    members = param(())

    run = interface.input("reason: str")
    ask = channel("@voter: str, candidate: str, term: int")
    vote = channel("@candidate: str, voter: str, term: int")

    voted = table("-> term: int", durable=True, default=0)
    granted = scratch("term: int -> candidate: str")
    ballot = table("term: int, voter: str")
    tally = scratch("term: int -> votes: int")
    leads = table("term: int", durable=True)

    @rule
    def campaign(self):
        self.ask <~ ((member, self.me, self.voted.term + 1) for _ in self.run for member in self.members)

    @rule
    def grant(self):
        self.granted <= ((a.term, agg.min(a.candidate)) for a in self.ask if a.term >= self.voted.term)  # the bug

    @rule
    def answer(self):
        self.vote <~ ((g.candidate, self.me, g.term) for g in self.granted)
        self.voted <+- (agg.max(g.term) for g in self.granted)

    @rule
    def count(self):
        self.ballot <= ((v.term, v.voter) for v in self.vote)
        self.tally <= ((b.term, agg.count()) for b in self.ballot)
        self.leads <= ((t.term,) for t in self.tally if 2 * t.votes > len(self.members))

    @invariant(scope="cluster")
    def one_leader_a_term(self):
        ((x.term, x.at_node, y.at_node) for x in self.leads for y in self.leads if x.term == y.term and x.at_node < y.at_node)


class Fixed(Election):
    """A member votes once in each term."""

    @rule
    def grant(self):
        self.granted <= ((a.term, agg.min(a.candidate)) for a in self.ask if a.term > self.voted.term)


# --- the incident -----------------------------------------------------------------------------------------------

OPERATOR_PAUSE_S = 1.0
"""The operator waits at least this long before each election.

Every second run of a campaign delays frames by up to 0.77 s, which does not count as a fault. If two elections were closer than that, a
late `ask` would do the same harm as a lost one, and the speed of this machine would decide which of the two the search finds first.
"""


@pytest.fixture(scope="module")
def two_leaders(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The file of an incident on three real nodes, over TCP."""
    here = tmp_path_factory.mktemp("election")
    addresses = dict(zip("abc", free_addresses(3), strict=True))

    def node(name: str) -> Node[Election]:
        program = Election(members=tuple(addresses.values()))
        return Node(program, addresses[name], store=here / f"{name}.db", name=name, limits=Limits(reach_s=1 if name == "a" else 10))

    def elect(candidate: Node[Election], term: int, *voters: Node[Election]) -> None:
        wait_for(lambda: all(one.program.step for one in (candidate, *voters)), "the nodes")
        time.sleep(OPERATOR_PAUSE_S)
        candidate.program.run.insert("the operator said so")
        wait_for(lambda: term in candidate.program.leads and all(one.program.voted.term == term for one in voters), f"term {term}")

    with node("a") as a, node("c") as c:
        with node("b") as b:
            elect(c, 1, a, b)
        elect(a, 2, c)
        wait_for(lambda: a.dropped, "a to give up on b")
        with node("b") as b:
            elect(b, 2, a, c)
            assert 2 in a.program.leads  # two leaders in term 2

    stores = [str(here / f"{name}.db") for name in "abc"]
    saved = CliRunner().invoke(incident, ["save", *stores, "--last", "600", str(here / "two-leaders.run")])
    assert saved.exit_code == 0, saved.output
    return here / "two-leaders.run"


# --- as a regression test ---------------------------------------------------------------------------------------


@pytest.mark.slow
def test_the_rules_still_do_what_they_did(two_leaders: Path) -> None:
    replayed(two_leaders)


def test_the_fix_changes_the_tick_that_voted_twice(two_leaders: Path) -> None:
    found = replayed(two_leaders, Fixed, check=False)
    print(found)
    assert {one.node for one in found.differences} == {"a", "c"}
    assert found.first.rule == "Fixed.grant"
    assert [term for _, _, term in found.first.fewer["vote"]] == [2]


# --- as a simulation --------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_the_incident_happens_again(two_leaders: Path) -> None:
    """Just before the wrong vote, nothing more has to go wrong."""
    sim = Simulation.resume(two_leaders, at=replayed(two_leaders, Fixed, check=False).first.time - 0.02)
    assert [sim[name].voted.term for name in "ac"] == [2, 2]
    with pytest.raises(InvariantViolation, match="one_leader_a_term"):
        sim.settle()
    assert len({fact.node for fact in sim.why("b", "leads", 2).facts}) > 1


@pytest.mark.slow
def test_the_page_of_a_resumed_run_has_names(two_leaders: Path, tmp_path: Path) -> None:
    sim = Simulation.resume(two_leaders)
    sim.settle()
    save(sim, tmp_path / "run.html")
    assert sim["a"].address not in (tmp_path / "run.html").read_text()


def elections(sim: Simulation, file: Path, program: type[Election]) -> None:
    """From the beginning of the incident, when all nodes are up. The operator's commands come again, at their times."""
    sim.resume(file, program)
    sim.settle()
    sim.sometimes("three terms", {term for node in sim.up for (term,) in node.leads} == {1, 2, 3})


@pytest.mark.slow
def test_one_lost_message_is_enough(two_leaders: Path) -> None:
    @random_faults(faults=Faults(drop=0.2))
    def search(sim: Simulation) -> None:
        elections(sim, two_leaders, Election)

    with pytest.raises(InvariantViolation, match="one_leader_a_term") as failure:
        search()
    report = getattr(failure.value, REPORT)
    print(report)
    assert [fault.kind for fault in report.schedule.faults] == ["drop"]
    assert "127.0.0.1" not in report.diagram + "".join(report.why)  # it has the names of the nodes


@pytest.mark.slow
@pytest.mark.campaign(size=50)
def test_the_fix_holds(two_leaders: Path, seeds: Seeds) -> None:
    def test(sim: Simulation) -> None:
        elections(sim, two_leaders, Fixed)

    result = campaign(test, first_seed=seeds.first, runs=seeds.size, faults=Faults(drop=0.2, crashes=1))
    # `check` also demands that each kind of fault happened, and that some run had three terms. With fresh seeds, that is luck.
    if seeds.are_fixed or result.failure is not None or result.interrupted:
        result.check()
