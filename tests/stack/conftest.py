"""Lets one test run on a real cluster and on a simulated one."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from bloompy.sim import Simulation
from tests.pooled_simulations import POOL


@pytest.fixture(params=["real", "simulated"])
def maybe_sim(request: pytest.FixtureRequest) -> Iterator[Simulation | None]:
    """The argument `sim=` of a `LocalCluster`: first None, and then a simulation. To wait in both, use `cluster.machine`."""
    if request.param == "real":
        yield None
        return
    with closing(Simulation(pool=POOL)) as sim:
        yield sim
