"""Known models have exactly as many states as others have found, or as a program by hand counts (`benchmarks/by_hand.py`)."""

from __future__ import annotations

from functools import partial
from itertools import product
from typing import Any

import pytest

from bloompy.std import Coordinator, Participant
from bloompy.testing.model_checker import Model
from tests.testing.model_checker.models.chang_roberts import ring
from tests.testing.model_checker.models.paxos import Forgetful, paxos
from tests.testing.model_checker.models.two_phase import Hasty, two_phase

pytestmark = pytest.mark.slow


def commit(network: str, crash: str | None, *participants: str, loss: int = 0) -> Model:
    """One transaction of the standard library's two-phase commit, on which all vote yes when they are asked.

    No time passes, so the coordinator never gives up. Simulations test its timeout.
    """
    model = Model(network, loss=loss, allow=["no timers", "no clock", "no loss"])
    model.add(Coordinator, "c")
    for name in participants:
        model.add(Participant, name)
        model.input(name, "vote", ("c", 1, True), when=lambda node: len(node.asked) > 0)
    model.input("c", "submit", (1, dict.fromkeys(participants, "work")))
    if crash is not None:
        model.crash(crash)
    return model


def atomic(crash: str | None) -> Model:
    """All decide alike, whoever crashes and wherever."""
    model = commit("bag", crash, "p1", "p2")
    model.always("atomic", lambda view: len({row.commit for _, row in view.all("decided")}) < 2)
    model.sometimes("both have committed", lambda view: [row.commit for _, row in view.all("decided")] == [True, True])
    return model


def in_doubt(crash: str | None, *timers: str, loss: int = 0) -> Model:
    """Who is prepared learns what was decided, while timers fire."""
    model = commit("set" if timers else "bag", crash, "p1", loss=loss)
    for name in timers:
        model.timer(name, "beat")
    model.leads_to("decides", lambda view: view["p1"].up and len(view["p1"].prepared) > 0, lambda view: len(view["p1"].decided) > 0)
    return model


@pytest.mark.parametrize(("make", "states"), [
    *((partial(two_phase, managers), states) for managers, states in enumerate((12, 56, 288), 1)),
    pytest.param(partial(two_phase, 4), 1_568, marks=pytest.mark.slow),
    pytest.param(partial(two_phase, 5), 8_832, marks=pytest.mark.slow),
    pytest.param(partial(two_phase, 7), 296_448, marks=pytest.mark.slow),  # a minute
    (partial(paxos, 1), 140),
    pytest.param(partial(paxos, 2), 15_120, marks=pytest.mark.slow),
    (partial(atomic, None), 147),
    (partial(atomic, "c"), 575),
    (partial(atomic, "p1"), 458),
    (partial(in_doubt, None, "c", "p1"), 39),
    (partial(in_doubt, "c", "c", "p1"), 123),
    (partial(in_doubt, "p1", "c", "p1"), 113),
], ids=lambda value: f"{value.func.__name__}{value.args}" if isinstance(value, partial) else "")  # fmt: skip
def test_right_models_have_the_known_number_of_states(make: Any, states: int) -> None:
    found = make().explore()
    found.raise_if_failed()
    assert (found.states, found.complete) == (states, True)


@pytest.mark.parametrize("crash", [None, "c", "p1"])
def test_a_prepared_participant_learns_the_decision_although_a_message_is_lost_for_good(crash: str | None) -> None:
    found = in_doubt(crash, "c", "p1", loss=1).explore()
    found.raise_if_failed()
    assert "lost messages" in found.coverage.partition(";")[0]


@pytest.mark.parametrize(("size", "states"), [(2, 25), (3, 137), (4, 823)])
def test_all_ways_to_begin_an_election_have_as_many_states_as_tlc_finds(size: int, states: int) -> None:
    found = [ring(runs).explore() for runs in product([False, True], repeat=size)]
    for each in found:
        each.raise_if_failed()
    assert sum(each.states for each in found) == states


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_each_evaluator_finds_the_same(evaluator: str) -> None:
    found = two_phase(3, evaluator=evaluator).explore()
    assert (found.states, found.transitions, found.depth, found.ends) == (288, 3_528, 10, 28)


@pytest.mark.parametrize(("make", "wrong", "steps"), [
    (partial(two_phase, 3, Hasty), "consistent", 5),  # commits when one is prepared
    pytest.param(partial(paxos, 2, quorum=1), "agreement", 12, marks=pytest.mark.slow),
    pytest.param(partial(paxos, 2, acceptor=Forgetful), "agreement", 16, marks=pytest.mark.slow),  # 109,438 states
    (partial(in_doubt, "c"), "decides", 7),
], ids=["hasty", "small quorum", "forgetful", "no timers"])  # fmt: skip
def test_wrong_models_are_caught_by_a_shortest_way(make: Any, wrong: str, steps: int) -> None:
    found = make().explore().counterexample
    assert (found.what.partition(":")[0], len(found)) == (wrong, steps)
