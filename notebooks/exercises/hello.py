"""The checks for 01_hello.ipynb."""

from __future__ import annotations

from bloompy import Bloom
from bloompy.sim import Simulation
from exercises.checking import exercise


@exercise
def check_budget(program: type[Bloom]) -> None:
    """Check that trips use exactly the flights within the limit."""
    flights = [("a", "b", 300), ("b", "c", 100), ("c", "d", 60), ("d", "e", 40)]
    trips_by_limit = {100: "bc bd be cd ce de", 50: "de"}
    for limit, trips in trips_by_limit.items():
        planner = program(limit=limit)
        planner.flight.insert(*flights)
        planner.tick()
        expected = set(map(tuple, trips.split()))
        found = set(map(tuple, planner.trip))
        setting = f"The flights are {flights}, and the limit is {limit}."
        assert found <= expected, f"{setting}\nThe trip {min(found - expected)} is there, but the cheap flights do not allow it."
        assert found >= expected, f"{setting}\nThe trip {min(expected - found)} is missing."


@exercise
def check_stock(program: type[Bloom]) -> None:
    """Check the stock after each of three sales."""
    shop = program()
    shop.stock.insert(("lamp", 2), ("sofa", 1))
    shop.tick()
    for expected in ([("lamp", 1), ("sofa", 1)], [("sofa", 1)], [("sofa", 1)]):
        before = sorted(map(tuple, shop.stock))
        shop.sell.insert("lamp")
        shop.tick()
        shop.tick()
        found = sorted(map(tuple, shop.stock))
        assert found == expected, f"The stock was {before}, and you sold a lamp.\nNow it should be {expected}, but it is {found}."


@exercise
def check_lookup(program: type[Bloom]) -> None:
    """Check that each client gets the answer to its own question."""
    book = [("Ada", 1815), ("Alan", 1912)]
    sim = Simulation()
    sim.add(program, "office").book.insert(*book)
    for client, person, number in (("ann", "Ada", 1815), ("ben", "Alan", 1912), ("cem", "Grace", None)):
        sim.add(program, client).ask.insert(("office", person))
        sim.run(for_s=0.1)
        found = list(map(tuple, sim[client].found))
        assert found == [(person, number)], (
            f"The server's book is {book}, and the node {client} has asked for {person}.\n"
            f"Its table `found` should be {[(person, number)]}, but it is {found}."
        )
