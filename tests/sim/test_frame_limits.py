"""Simulations share the codecs of a program, but each keeps its own limits."""

from bloompy.base.limits import Limits
from bloompy.sim import Simulation
from tests.sim.programs import Ping


def rows_by_frame(frame_rows):
    sim = Simulation(limits=Limits(frame_rows=frame_rows))
    sim.add(Ping, "a").put.insert(*[("b", number) for number in range(4)])
    sim.add(Ping, "b")
    sim.settle()
    assert len(sim["b"].got) == 4
    return [len(event.rows["note"]) for event in sim.trace.events if event.kind == "send"]


def test_the_limit_of_an_earlier_simulation_does_not_count():
    assert [rows_by_frame(limit) for limit in (4, 1, 2, 4)] == [[4], [1, 1, 1, 1], [2, 2], [4]]
