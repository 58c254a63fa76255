"""Every search shows its progress. After Ctrl-C it says how far it came, and never looks like a pass."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.base import progress_line
from bloompy.base.progress_line import progress_to
from bloompy.commands.tour.fault_trial import TrialFailed, run_trial
from bloompy.errors import IncompleteExploration
from bloompy.sim import Faults
from bloompy.testing import random_faults
from bloompy.testing.confluence import check_confluence
from bloompy.testing.fault_search import campaign as campaign_module
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.lineage import search
from bloompy.testing.histories import History, Operation, linearizable, models, sequentially_consistent


class Tell(Bloom):
    say = interface.input("text")
    tell = channel("@to, text")
    heard = table("text")

    @rule
    def rules(self):
        self.tell <~ (("b", s.text) for s in self.say)
        self.heard <= (t.text for t in self.tell)


def hear(sim):
    sim.add(Tell, "b")
    sim.add(Tell, "a").say.insert("hi")
    sim.settle()
    search.expect(sim, "b", "heard", ("hi",))


HISTORY = History([Operation("ann", "write", 1, start_s=0, end_s=1), Operation("bob", "read", result=1, start_s=0.5, end_s=2)])

SEARCHES = {
    "searching by lineage: 0 of at most 1,000 runs": lambda: search.lineage_driven(hear, end_of_faults_s=1),
    "comparing orders: 1 of 5 runs": lambda: check_confluence(Tell, {"say": [("x",), ("y",)]}, nodes=("a", "b"), runs=5),
    "ordering a history: 0 of at most 99 configurations": lambda: linearizable(HISTORY, models.register(), configurations=99),
    "ordering a history: 0 of at most 77 configurations": lambda: sequentially_consistent(HISTORY, models.register(), configurations=77),
}


@pytest.fixture(autouse=True)
def every_search_is_long(monkeypatch):
    monkeypatch.setattr(progress_line, "PROGRESS_S", 0.0)


def interrupt(text):
    raise KeyboardInterrupt


@pytest.mark.parametrize("status", SEARCHES)
def test_a_search_shows_its_status_and_adds_it_to_an_interrupt(status):
    texts = []
    with progress_to(texts.append):
        _ = SEARCHES[status]()
    assert texts[0].startswith(status)
    with progress_to(interrupt), pytest.raises(KeyboardInterrupt) as raised:
        _ = SEARCHES[status]()
    assert raised.value.__notes__ == [f"Interrupted while {status}."]


def test_a_campaign_shows_its_runs_and_its_shrinking():
    texts = []
    with progress_to(texts.append):
        assert campaign(hear, faults=Faults(drop=0.5)).failure is not None
    assert texts[0].startswith("searching: 1 of 100 runs, ")
    assert texts[-1].startswith("shrinking a failing run: ")


def test_an_interrupted_campaign_does_not_pass():
    with progress_to(interrupt):
        result = campaign(hear, faults=Faults())
    with pytest.raises(IncompleteExploration, match="interrupted after 1 of 100 runs"):
        result.check()
    assert not result


def test_an_interrupted_test_raises_the_interrupt_again():
    with pytest.raises(KeyboardInterrupt, match="after 1 of 100 runs"):
        random_faults(lambda sim: interrupt("") if sim.seed else hear(sim))()


def test_an_interrupt_while_shrinking_a_second_failure_ends_the_campaign(monkeypatch):
    monkeypatch.setattr(campaign_module, "FEW_FAULTS", 0)
    shrinkings = []

    def interrupt_second_shrinking(text):
        if text.startswith("shrinking a failing run: 0 runs"):
            shrinkings.append(text)
            if len(shrinkings) == 2:
                raise KeyboardInterrupt

    with progress_to(interrupt_second_shrinking):
        result = campaign(hear, faults=Faults(drop=0.5))
    assert (result.failure is not None, result.interrupted, len(shrinkings)) == (True, True, 2)


def test_the_tour_stands_the_progress_of_shrinking():
    result = run_trial(random_faults(faults=Faults(drop=0.5))(hear))
    assert isinstance(result, TrialFailed), result
