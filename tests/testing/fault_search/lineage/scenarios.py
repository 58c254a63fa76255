"""The classic cases as tests of a simulation: each adds nodes, runs, and says what it expects at the end."""

from __future__ import annotations

from collections.abc import Callable

from bloompy import Bloom, row, rule
from bloompy.sim import Simulation
from bloompy.std import TwoPhaseCommit
from bloompy.testing.fault_search.lineage.search import expect
from tests.testing.fault_search.lineage.programs.leading import Writer

Test = Callable[[Simulation], None]


def broadcast(program: type[Bloom], until_s: float = 6.0) -> Test:
    """If anybody who lives has the message, everybody who lives has it."""

    def test(sim: Simulation) -> None:
        for name in "abc":
            sim.add(program, name).member.insert(("a",), ("b",), ("c",))
        sim["a"].said.insert(("hello",))
        sim.run(until=until_s)
        if any("hello" in node.log for node in sim.up):
            for node in sim.up:
                expect(sim, node, "log", "hello")

    return test


AGENTS = ("x", "y", "z")


class TwoPhase(TwoPhaseCommit):
    """Everybody votes yes. If the coordinator stops between votes and decision, agents that voted yes wait for ever."""

    @rule
    def agreeing(self):
        self.vote <= (row(a, yes=True) for a in self.ask)  # noqa: B015


def two_phase(sim: Simulation) -> None:
    """Termination: every agent that has prepared and lives comes to a decision."""
    for name in ("c", *AGENTS):
        sim.add(TwoPhase, name)
    sim["c"].submit.insert(("t", dict.fromkeys(AGENTS, "work")))
    sim.run(until=8.0)
    for node in sim.up:
        for one in (*node.prepared, *node.decided):
            expect(sim, node, "decided", (one.coordinator, one.tx))


def leading(program: type[Bloom]) -> Test:
    """What was answered has whoever leads: the first of the two that lives."""

    def test(sim: Simulation) -> None:
        sim.add(program, "a")
        sim.add(program, "b", other="a")
        client = sim.add(Writer, "k")
        client.put.insert(("a", "e"))
        sim.run(until=1.0)
        leaders = [node for node in sim.up if node.address in "ab"]
        if client.up and "e" in client.acked and leaders:
            expect(sim, leaders[0], "log", "e")

    return test
