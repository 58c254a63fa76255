"""The checks for the exercises of 07_groups.ipynb."""

from __future__ import annotations

from typing import Any

from bloompy import connect
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy_paxos import replicated
from exercises.checking import exercise


@exercise
def check_counts(program: type[Any]) -> None:
    """Check that a partitioned office counts each owner's seats for each show."""
    sim = Simulation()
    office = sim.add(partitioned(program, by="book.show"), "office")
    client = connect(program, "office", sim=sim).start()
    for booking in ("Hamlet", 1, "ann"), ("Hamlet", 2, "ann"), ("Hamlet", 3, "bob"), ("Tosca", 1, "ann"):
        client.book(*booking)
    sim.run(for_s=0.1)
    found = sorted((row.show, row.owner, row.seats) for row in office.bought)
    assert found == [("Hamlet", "ann", 2), ("Hamlet", "bob", 1), ("Tosca", "ann", 1)], (
        f"Ann has two seats for Hamlet and one for Tosca. Bob has one for Hamlet. But `bought` has {found}."
    )


@exercise
def check_cancelling(program: type[Any]) -> None:
    """Check that only the owner can give a seat back, and that a new leader sells it again."""
    sim = Simulation()
    office = sim.add(replicated(program), "office")
    client = connect(program, "office", sim=sim).start()

    def book(seat: int, buyer: str, show: str = "Hamlet") -> Any:
        return client.book(show, seat, buyer)

    def cancel(seat: int, buyer: str) -> Any:
        return client.cancel("Hamlet", seat, buyer)

    book(7, "ann")
    book(8, "ann")
    book(7, "ann", "Tosca")
    assert not cancel(7, "bob"), "When Bob cancels Ann's seat, the office must return False."
    assert book(7, "bob") == "ann", "When Bob cancels Ann's seat, she must keep it. But Bob could book it afterwards."
    assert not cancel(9, "ann"), "When Ann cancels a seat that was never sold, the office must return False."
    assert cancel(7, "ann"), "When Ann cancels her own seat, the office must return True."
    office.leader.crash()
    assert book(7, "bob") == "bob", "Ann has cancelled her seat, but Bob cannot book it. Is it still in `sold`?"
    assert book(8, "bob") == book(7, "bob", "Tosca") == "ann", "Ann has cancelled one seat, but has lost another one too."
