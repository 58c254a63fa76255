"""A campaign notices Ctrl-C in whichever run it comes, also while it looks for a smaller failure."""

from itertools import count

import pytest

from bloompy.sim import Faults
from bloompy.testing.fault_search import campaign as campaign_module
from bloompy.testing.fault_search.campaign import campaign
from tests.sim.programs import Ping

pytestmark = pytest.mark.slow


def test_ctrl_c_is_never_lost(monkeypatch):
    monkeypatch.setattr(campaign_module, "FEW_FAULTS", 0)  # No failure is small enough, so the campaign shrinks further ones.

    def search(interrupted_run):
        """Return the result, and how often the test has run."""
        numbers = count()

        def test(sim):
            if next(numbers) == interrupted_run:
                raise KeyboardInterrupt
            sim.add(Ping, "a").put.insert(("b", "hello"))
            sim.add(Ping, "b")
            sim.settle()
            assert len(sim["b"].got)

        result = campaign(test, runs=6, faults=Faults(drop=1.0), processes=1)
        assert result.failure is not None
        return result, next(numbers)

    whole, run_count = search(None)
    assert not whole.interrupted
    assert run_count > whole.runs + 2 * (whole.failure.runs + 1)
    for number in range(whole.runs, run_count):
        result, runs_made = search(number)
        assert result.interrupted, number
        assert runs_made <= number + 2  # One more run may record the trace.
