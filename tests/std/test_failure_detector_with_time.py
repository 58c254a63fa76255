"""`FailureDetector` in every order of messages, timers and steps of time. Each search is complete, up to its `until_s`.

The tests check two bounds, and that one second less is too little for each of them.

The docstring of `FailureDetector` states the bounds. The models have two nodes, one of which may crash. `AccrualFailureDetector` and
`Membership` are not checked in this way. To run all searches, pass `-m "slow or not slow"` to pytest.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import pytest

from bloompy import std
from bloompy.errors import CounterexampleFound
from bloompy.testing.model_checker import Model, View
from tests.mutants.table import rows_of

pytestmark = pytest.mark.slow

NODES = ("a", "b")
INTERVAL_S = 1.0


class Network(NamedTuple):
    """What the detector must stand: the longest delay, the number of lost heartbeats, and the greatest distance between the clocks."""

    delay_s: float = 1
    loss: int = 0
    skew_s: float = 0

    @property
    def longest_silence_s(self) -> float:
        """The longest time between two heartbeats of a live peer, by the receiver's clock. A timeout of this length is never wrong.

        The skew counts twice, because the sender's clock may first be ahead of the receiver's, and then behind it.
        """
        return (1 + self.loss) * INTERVAL_S + self.delay_s + 2 * self.skew_s

    @property
    def detection_s(self) -> float:
        """The longest time from a crash to the suspicion, if the timeout is `longest_silence_s`.

        The last heartbeat arrives, the timeout passes, and the next check notices that.
        """
        return self.delay_s + self.longest_silence_s + INTERVAL_S + self.skew_s


NETWORKS = [
    pytest.param(Network(), id="delays"),
    pytest.param(Network(loss=1), id="a loss"),
    pytest.param(Network(delay_s=2, loss=2), id="long delays and two losses", marks=pytest.mark.slow),
    pytest.param(Network(skew_s=1), id="skewed clocks", marks=pytest.mark.slow),
    pytest.param(Network(loss=1, skew_s=1), id="a loss and skewed clocks", marks=pytest.mark.slow),
]


def suspects_a_live_node(view: View) -> bool:
    return any(view[row.peer].up for _, row in view.all("suspected"))


def cluster(network: Network, timeout_s: float, programs: Any = std) -> Model:
    """Return a model of two nodes that watch each other. It lasts long enough to judge a crash in the first four seconds."""
    model = Model(atomic=True, until_s=network.detection_s + 5, delay_s=network.delay_s, loss=network.loss, skew_s=network.skew_s)
    for name in NODES:
        model.add(programs.FailureDetector, name, peers=NODES, interval_s=INTERVAL_S, timeout_s=timeout_s, increment_s=1.0)
    return model


def crash_of_b(network: Network, timeout_s: float, within_s: float, programs: Any = std) -> Model:
    """`b` may crash for good. `a` must suspect it in time, and no earlier."""
    model = cluster(network, timeout_s, programs)
    model.crash("b", restart=False)
    model.always("no false suspicion", lambda view: not suspects_a_live_node(view))
    model.leads_to("a crash is detected", lambda view: not view["b"].up, lambda view: "b" in view["a"].suspected, within_s=within_s)
    model.every_step("a suspicion stays", lambda before, after: before["a"].suspected.rows() <= after["a"].suspected.rows())
    model.sometimes("b is heard, and then suspected", lambda view: "b" in view["a"].suspected and view["a"].last["b"].time > 0)
    return model


def short_timeout(programs: Any = std) -> Model:
    """The first timeout is too short for the delays. Each false suspicion must end, and make the timeout longer until it suffices."""
    network = Network()
    model = cluster(network, network.longest_silence_s - 1, programs)

    def is_suspected(view: View) -> bool:
        return "b" in view["a"].suspected

    def has_learned(view: View) -> bool:
        return bool(view["a"].last["b"].timeout_s == network.longest_silence_s)

    model.leads_to("a learns from a false suspicion", is_suspected, has_learned, within_s=network.delay_s)
    model.always("no second false suspicion", lambda view: not (has_learned(view) and is_suspected(view)))
    model.sometimes("each suspects the other", lambda view: len(view.all("suspected")) == 2)
    return model


@pytest.mark.parametrize("network", NETWORKS)
def test_only_a_crashed_node_is_suspected_and_in_time(network: Network) -> None:
    crash_of_b(network, network.longest_silence_s, network.detection_s).explore().raise_if_failed()


@pytest.mark.parametrize("network", NETWORKS)
def test_a_shorter_timeout_suspects_a_live_node(network: Network) -> None:
    with pytest.raises(CounterexampleFound, match="no false suspicion"):
        crash_of_b(network, network.longest_silence_s - 1, network.detection_s).explore().raise_if_failed()


@pytest.mark.parametrize("network", NETWORKS)
def test_detection_may_need_the_whole_bound(network: Network) -> None:
    with pytest.raises(CounterexampleFound, match="a crash is detected"):
        crash_of_b(network, network.longest_silence_s, network.detection_s - 1).explore().raise_if_failed()


def test_false_suspicions_end_when_the_timeout_has_grown() -> None:
    short_timeout().explore().raise_if_failed()


def planted(mistake: str) -> Any:
    """Return the classes with a mistake of `tests/mutants/failure_detector.txt`."""
    return next(row for row in rows_of("failure_detector") if row.name == mistake).programs()


@pytest.mark.parametrize(
    ("mistake", "broken"),
    [("heartbeats are sent once", "no false suspicion"), ("only who was heard before is suspected", "a crash is detected")],
)
def test_the_search_finds_a_planted_mistake(mistake: str, broken: str) -> None:
    network = Network()
    with pytest.raises(CounterexampleFound, match=broken):
        crash_of_b(network, network.longest_silence_s, network.detection_s, planted(mistake)).explore().raise_if_failed()


@pytest.mark.parametrize(
    ("mistake", "broken"),
    [("the timeout does not grow", "a learns from a false suspicion"), ("a suspicion is never taken back", "no second false suspicion")],
)
def test_the_search_finds_a_detector_that_does_not_learn(mistake: str, broken: str) -> None:
    with pytest.raises(CounterexampleFound, match=broken):
        short_timeout(planted(mistake)).explore().raise_if_failed()
