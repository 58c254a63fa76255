"""Mutants of voting."""

from __future__ import annotations

from typing import Any

from bloompy import Bloom, rule
from bloompy.sim import Faults, Simulation

from .mutant import Subject, assert_within

VOTERS = ("a", "b", "c")


def fickle(programs: Any) -> type[Bloom]:
    """A voter that, asked again, may answer otherwise; it leans to what it was asked, and is sure of w."""
    made: type[Bloom] | None = getattr(programs, "fickle", None)
    if made is None:

        class Fickle(programs.Voting):  # type: ignore[misc, name-defined]
            @rule
            def opinion(self):
                self.answer <= ((a.ballot, a.question if a.question == "w" or self.rand < 0.6 else "neither") for a in self.ask)

        made = programs.fickle = Fickle
    return made


def test(programs: Any, sim: Simulation) -> None:
    """Two callers of one ballot, with different questions; another ballot at the same time; an outsider who votes as well."""
    for voter in VOTERS:
        sim.add(fickle(programs), voter, electorate=VOTERS, retry_s=0.1)
    sim.add(fickle(programs), "outsider", electorate=VOTERS, retry_s=0.1)
    results: dict[Any, set[str]] = {}

    def one_result() -> bool:
        for node in sim.up:
            for row in node.result:
                results.setdefault(row.ballot, set()).add(row.choice)
        return all(len(found) == 1 for found in results.values())

    def backed() -> bool:
        """Each result is what a majority of the voters gave."""
        for ballot, found in results.items():
            given = [sim[voter].given.get(ballot) for voter in VOTERS]
            if sum(row is not None and row.choice in found for row in given) < 2:
                return False
        return True

    sim.always(one_result, "one result")
    for caller, question in (("a", "x"), ("b", "y"), ("outsider", "z")):
        if sim[caller].up:
            sim[caller].open.insert((1, question), (2, "w"))
        sim.run(for_s=0.001 * sim.integer(0, 50))
    for voter in VOTERS:
        if sim[voter].up:
            sim[voter].cast.insert((voter, 1, "outsider", "z"))
    sim.run(until=0.6)
    sim.calm()
    sim.run_until(lambda: all(node.up for node in sim), limit_s=1)  # After a disk error, a node restarts at its own time.
    for caller, question in (("a", "x"), ("b", "y")):
        sim[caller].open.insert((1, question))
    assert_within(sim, lambda: all(sim[caller].result.get(1) or 1 in sim[caller].hopeless for caller in "ab"), 10.0, "termination")
    sim["c"].crash()
    sim.partition("a", "b", for_s=0.3)
    sim["a"].open.insert((3, "w"))
    assert_within(sim, lambda: 3 in sim["a"].result, 10.0, "termination")
    sim["c"].restart()
    assert backed(), "backed: a result without a majority of votes given"


VOTING = Subject(
    name="voting",
    modules=("bloompy.std.tally", "bloompy.std.voting"),
    test=test,
    faults=Faults(drop=0.2, duplicate=0.2, delay=0.2, delay_s=(0.0, 0.2), crashes=2, down_s=(0.0, 0.1)),
)

SUBJECTS = (VOTING,)
