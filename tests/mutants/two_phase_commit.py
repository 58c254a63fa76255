"""Mutants of two-phase commit with presumed abort."""

from __future__ import annotations

from typing import Any

from bloompy import Bloom, rule
from bloompy.sim import Faults, Simulation

from .mutant import Subject, assert_within

PARTS = ("p", "q", "r")


def voter(programs: Any) -> type[Bloom]:
    """A participant that votes by lot when it is asked, also when it is asked again."""
    made: type[Bloom] | None = getattr(programs, "voter", None)
    if made is None:

        class Voter(programs.Participant):  # type: ignore[misc, name-defined]
            @rule
            def opinion(self):
                self.vote <= ((a.coordinator, a.tx, self.rand < 0.8) for a in self.ask)

        made = programs.voter = Voter
    return made


class Observer:
    """What was said and decided so far, by transaction and node."""

    def __init__(self, sim: Simulation) -> None:
        self.sim = sim
        self.decided: dict[Any, dict[str, bool]] = {}
        self.refused: set[Any] = set()

    def coordinate(self, node: Any) -> None:
        """Listen to a coordinator that starts."""
        node.outcome.on_insert(lambda row: self.decided.setdefault(row.tx, {}).setdefault("c", row.commit))

    def take_part(self, node: Any) -> None:
        """Listen to a participant that starts."""
        node.ballot.on_insert(lambda row: None if row.yes else self.refused.add(row.tx))

    def atomicity(self) -> bool:
        """No two nodes decide differently, and no node changes its mind."""
        for part in PARTS:
            node = self.sim[part]
            for row in node.decided if node.up else ():
                self.decided.setdefault(row.tx, {}).setdefault(part, row.commit)
                if self.decided[row.tx][part] != row.commit:
                    return False
        return all(len(set(found.values())) == 1 for found in self.decided.values())

    def validity(self) -> bool:
        """What anybody refused is not committed."""
        return not any(any(self.decided.get(tx, {}).values()) for tx in self.refused)

    def over(self) -> bool:
        """Nothing is open any more, and the coordinator has forgotten all."""
        coordinator = self.sim["c"]
        if len(self.sim.up) < len(PARTS) + 1:
            return False
        return not (len(coordinator.running) or len(coordinator.owed) or any(len(self.sim[part].prepared) for part in PARTS))

    def durable(self) -> bool:
        """What a participant decided it still knows, and with the coordinator all have committed."""
        for tx, found in self.decided.items():
            for part in PARTS:
                row = self.sim[part].decided.get(("c", tx))
                if (row is None or not row.commit) if any(found.values()) else (part in found and row is None):
                    return False
        return True


def test(programs: Any, sim: Simulation) -> None:
    """A coordinator, three participants, and up to three transactions."""
    observer = Observer(sim)
    coordinator = sim.add(programs.Coordinator, "c", setup=observer.coordinate, timeout_s=0.5, retry_s=0.1)
    for part in PARTS:
        sim.add(voter(programs), part, setup=observer.take_part, retry_s=0.1)
    sim.always(observer.atomicity, "atomicity")
    sim.always(observer.validity, "validity")
    for tx in sim.operations(3, lambda number: number):
        if coordinator.up:
            coordinator.submit.insert((tx, dict.fromkeys(PARTS, "work")))
        sim.run(for_s=0.001 * sim.integer(0, 100))
    sim.run(until=0.7)
    sim.calm()
    assert_within(sim, observer.over, 10.0, "termination")
    assert observer.durable(), "durability: a participant forgot or never learned what was decided"


def mix(**changes: Any) -> Faults:
    """Faults that are over in time."""
    usual: dict[str, Any] = {"drop": 0.1, "duplicate": 0.1, "delay": 0.2, "delay_s": (0.0, 0.2), "crashes": 2, "down_s": (0.0, 0.2)}
    return Faults(**(usual | changes))


COMMIT = Subject(name="two-phase commit", modules=("bloompy.std.two_phase_commit",), test=test, faults=mix())

SUBJECTS = (COMMIT,)
