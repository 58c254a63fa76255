"""A client sends small probes instead of repeating large requests."""

from __future__ import annotations

import pytest

from bloompy.runtime.calls.bulk_repeats import PROBE_S, BulkProbes
from bloompy.runtime.groups.routing_channels import CallForm

FORM = CallForm("ask", ("@server", "client", "no"), "told", ("@client", "no"), ((2, 1),))


@pytest.mark.parametrize(
    ("elapsed_s", "is_repeated"),
    [(0, False), (PROBE_S / 2, False), (PROBE_S, True), (-1, True)],
    ids=["at once", "too early", "due", "the clock was set back"],
)
def test_an_unanswered_probe_is_repeated_only_after_a_pause(elapsed_s: float, is_repeated: bool) -> None:
    sent: list[int] = []
    probes = BulkProbes(lambda member, form, number: sent.append(number))
    probes.ask("a", FORM, [1], now=100)
    probes.ask("a", FORM, [1, 2], now=100 + elapsed_s)
    assert sent == [sent[0]] * (2 if is_repeated else 1)
    assert probes.take_answer(sent[0]) == ("a", [1]), "the second request may have left after the probe"


def test_the_answer_to_a_probe_does_not_cover_refused_calls() -> None:
    sent: list[int] = []
    probes = BulkProbes(lambda member, form, number: sent.append(number))
    probes.ask("a", FORM, [1, 2, 3], now=100)
    probes.ask("b", FORM, [4, 5], now=100)
    probes.forget([2, 5, 6])
    assert [probes.take_answer(number) for number in sent] == [("a", [1, 3]), ("b", [4])]
