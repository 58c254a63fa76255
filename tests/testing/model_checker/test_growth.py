# ruff: noqa: B015
"""A search that does not end says what grows, and how to bound it."""

from __future__ import annotations

import math

import pytest

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.errors import IncompleteExploration
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search
from tests.testing.model_checker.models.two_phase import two_phase

ALLOW = ["no timers", "no clock", "batch", "atomic"]


class Beating(Bloom):
    beat = periodic(1)
    flip = interface.input("n")
    flipped = table("n")

    @rule
    def note(self):
        self.flipped <= self.flip


class Candidate(Beating):
    state = table("-> ballot", default=0)

    @rule
    def stand(self):
        self.state <+- (self.state.ballot + 1 for _ in self.beat)


class PairedCandidate(Beating):
    state = table("-> ballot: tuple", default=(0, "a"))

    @rule
    def stand(self):
        self.state <+- (((self.state.ballot[0] + 1, self.me),) for _ in self.beat)


class SlowCandidate(Beating):
    """Needs four beats for each ballot, so the breadth-first search sees only one or two."""

    state = table("-> phase, ballot", default=(0, 0))

    @rule
    def stand(self):
        self.state <+- (((self.state.phase + 1) % 4, self.state.ballot + (self.state.phase == 3)) for _ in self.beat)


class Pinger(Beating):
    ping = channel("@to")

    @rule
    def send(self):
        self.ping <~ ("b" for _ in self.beat)


class CountingPinger(Candidate):
    ping = channel("@to")

    @rule
    def send(self):
        self.ping <~ ("a" for _ in self.beat if self.me == "b")

    @rule
    def stand(self):
        self.state <+- (self.state.ballot + 1 for _ in self.ping)


class Stepper(Beating):
    seen = table("is_late")

    @rule
    def look(self):
        self.seen <= (self.step < 0 for _ in self.beat)


class Watcher(Beating):
    seen = table("is_late")

    @rule
    def look(self):
        self.seen <= (self.now < 0 for _ in self.beat)


def endless(program, flips=1, beating="a", **options):
    model = Model(atomic=True, allow=ALLOW, **options)
    model.add(program, "a")
    model.add(program, "b")
    for n in range(flips):
        model.input("b", "flip", n)
    if model.until_s is None:
        model.timer(beating, "beat", times=None)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("model", "finding", "remedy"), [
    (lambda: endless(Candidate), r"a\.state\.ballot has grown to \d+", "use model.within"),
    (lambda: endless(PairedCandidate), r"a\.state\.ballot has grown to \(\d+, a\)", "use model.within"),
    (lambda: endless(SlowCandidate, flips=8), r"a\.state\.ballot has grown to \d+", "use model.within"),
    (lambda: endless(Pinger, network="fifo"), r"len\(view\.sent\(.ping.\)\) has grown to \d+", "pass in_flight="),
    (lambda: endless(CountingPinger, beating="b"), r"a\.state\.ballot has grown to \d+, and copies of ping pile up", "use model.within"),
    (lambda: endless(Stepper), r"self\.step at a has grown to \d+", "keep a bounded counter"),
    (lambda: endless(Watcher, until_s=math.inf), r"the clock of a has grown to \d+", "finite until_s"),
    (lambda: two_phase(3), r"combine \(", "fewer nodes"),
])
def test_a_limit_names_what_grows(model, finding, remedy):
    with pytest.raises(IncompleteExploration, match=finding) as raised:
        model().explore(max_states=120, walks=1).raise_if_failed()
    assert remedy in raised.value.hint


def test_the_progress_line_has_the_finding_and_the_remedy_within_a_terminals_width(monkeypatch):
    monkeypatch.setattr(model_search, "PROGRESS_S", 0.0)
    monkeypatch.setattr(model_search, "_PLAIN_SLICE_STATES", 8)
    reports = []
    assert not endless(Candidate).explore(max_states=100, walks=0, progress=reports.append).complete
    assert "grown" not in str(reports[0])
    assert "; a.state.ballot has grown to " in str(reports[-1])
    assert "within" in f"exploring: {reports[-1]}"[:79]
