"""The sentence about a crash during an fsync agrees with what the node then finds on its disk."""

import pytest

from bloompy.sim import Decision, Schedule, Simulation
from tests.sim.programs import Journal


@pytest.mark.parametrize("how", ["crash", "power"])
def test_a_report_says_that_the_data_is_on_disk_only_if_it_is(how):
    crash = Decision("crash", ("b", "in_sync", 1), [0.1, how])
    sim = Simulation(schedule=Schedule((crash,)))
    sim.add(Journal, "b").put.insert("x")
    sim.run(until=1)
    assert sim["b"].incarnation == 2
    assert ("when the data is on disk" if len(sim["b"].kept) else "when only a part of the data is on disk") in crash.words
    assert len(sim["b"].kept) == (how == "crash")
