"""The recipe in docs/exploration.md, "Test a protocol with timeouts and retries", gives a verdict for each protocol that retries.

The models are those of `test_default_network.py`, whose last test checks that none is missing.
"""

import pytest

from bloompy import std
from bloompy.base.human_readable_text import NOW_S
from bloompy.std.clock_floor import not_below_clock
from bloompy.testing.model_checker import Model
from tests.std import test_default_network as default_network
from tests.std import test_timeouts as with_timeouts

pytestmark = pytest.mark.slow

MODELS = {**default_network.MODELS, **default_network.TOO_LARGE}


class Recipe(Model):
    """Takes the first step of the recipe, whatever a description asks for."""

    def __init__(self, **options):
        super().__init__(loss=1, copies=2, atomic=True, allow=default_network.ALLOW, **options)

    def timeouts(self, *addresses, times=None):
        super().timeouts(eventually_accurate=True)

    def timer(self, address, collection, times=None):
        pass


def few_messages(*channels):
    return lambda view: sum(len(view.sent(channel)) for channel in channels) <= 2


FIRST_TOKEN = not_below_clock(1, NOW_S)

GROWING = {
    std.Trickle: [few_messages("summary", "ask", "data")],
    std.LeaseHolder: [few_messages("request", "grant"), lambda view: all(row.token <= FIRST_TOKEN + 1 for row in view["server"].lease)],
    std.Mirror: [few_messages("news", "lack"), lambda view: all(row.session[2] <= 1 for row in view["a"].last)],
    std.Membership: [
        few_messages("hello", "known", "detector.heartbeat"),
        lambda view: all(row.timeout_s <= 0.5 for _, row in view.all("detector.last")),
    ],
}
"""The second step: bounds for what the progress line names."""

ON_LINKS = (std.Routing, std.Trees, std.Gather, std.Inference)
TIMED = {std.AccrualFailureDetector, std.Chord, *ON_LINKS}
"""The third step. `test_timeouts.py` already has such a model for all of them but Chord."""


@pytest.mark.parametrize("protocol", [protocol for protocol in MODELS if protocol not in TIMED])
def test_the_first_two_steps_prove_a_protocol(protocol):
    model = Recipe()
    MODELS[protocol](model)
    for number, bound in enumerate(GROWING.get(protocol, ())):
        model.within(f"bound {number}", bound)
    found = model.explore(max_states=100_000)
    found.raise_if_failed()
    assert str(found).startswith("proved up to 1 lost message")


def test_chord_is_told_that_it_needs_time_and_then_passes():
    """It resends a lookup because the deadline in its row has changed, which takes a clock that moves."""
    untimed = Recipe()
    MODELS[std.Chord](untimed)
    assert "pass until_s and delay_s" in str(untimed.explore(max_states=2_000, walks=0).counterexample)
    timed = Recipe(until_s=3, delay_s=0, step_s=0.5)
    for name in "ab":
        timed.add(with_timeouts.Ring, name, landmark=("a",), beat_s=0.5, ttl_s=1.5, timeout_s=2.0, seek=1)
    timed.eventually("a ring", lambda view: all(node.contact for node in view), within_s=2.5)
    timed.explore().raise_if_failed()
