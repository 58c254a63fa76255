"""A run that fails names a missing timer, and says how to keep random crashes away from a node that the test drives."""
# ruff: noqa: B015

import pytest

from bloompy import Bloom, interface, periodic, rule, scratch, table
from bloompy.errors import NodeStopped, NoProgress, SimulationError
from bloompy.language.analysis.checking import check
from bloompy.sim import Faults, Simulation


class Beats(Bloom):
    beat = interface.input("who")
    seen = table("who -> at")
    dead = scratch("who")

    @rule
    def note(self):
        self.seen <+- ((b.who, self.now) for b in self.beat)


class Watch(Beats):
    @rule
    def watch(self):
        self.dead <= (s.who for s in self.seen if self.now - s.at > 2)


class Reversed(Beats):
    @rule
    def watch(self):
        self.dead <= (s.who for s in self.seen if not self.now <= s.at + 2)


class Repaired(Beats):
    """What the hint recommends."""

    timer = periodic(1.0)
    gone = table("who")

    @rule
    def watch(self):
        self.gone <+ (s.who for _ in self.timer for s in self.seen if self.now - s.at > 2)
        self.dead <= self.gone


class OnRequest(Beats):
    ask = interface.input("who")
    answer = interface.output("who")

    @rule
    def watch(self):
        self.dead <= (s.who for s in self.seen if self.now - s.at > 2)
        self.answer <= (a.who for a in self.ask if a.who in self.dead)


class TooLate(Beats):
    @rule
    def watch(self):
        self.dead <= (s.who for s in self.seen if self.now < s.at - 1)


def after_a_beat(program):
    sim = Simulation()
    node = sim.add(program, "a")
    node.beat.insert("b")
    sim.run(for_s=10)
    return sim, node


@pytest.mark.parametrize("program", [Watch, Reversed])
def test_a_missing_timer_is_named(program):
    sentence = f"{program.__name__}.watch compares a time with self.now, but the program has no periodic"
    sim, node = after_a_beat(program)
    assert [finding.level for finding in check(program).findings if sentence in finding.message] == ["note"]
    assert "no periodic" in " ".join(str(sim.why_not("a", "dead", "b")).split())
    with pytest.raises(NoProgress, match=sentence):
        sim.must(lambda: "b" in node.dead, within_s=5)
    with pytest.raises(SimulationError, match=sentence):
        sim.run_until(lambda: "b" in node.dead, limit_s=5)


def test_no_timer_is_asked_for_where_it_would_not_help():
    assert "b" in after_a_beat(Repaired)[1].dead
    for program in (Repaired, OnRequest):
        assert "no-timer" not in {finding.kind for finding in check(program).findings}
    for program, who in ((Watch, "never seen"), (TooLate, "b")):
        assert "periodic" not in str(after_a_beat(program)[0].why_not("a", "dead", who))


def drive(spare):
    sim = Simulation(1, faults=Faults(crashes=1, forever=1.0, spare=spare))
    node = sim.add(Beats, "a")
    for number in range(300):
        if not node.up:
            break
        node.beat.insert(number)
        sim.run(for_s=0.01)
    return node


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("use", [lambda node: node.beat.insert("b"), lambda node: list(node.seen), lambda node: node.crash()])
def test_only_a_random_crash_has_the_hint_about_spare(use):
    node = drive(spare=())
    with pytest.raises(NodeStopped, match=r"Faults\(spare='a'\)"):
        use(node)
    node.restart()
    node.crash()
    with pytest.raises(NodeStopped, match=r"restart\(\) it first"):
        use(node)
    assert drive(spare="a").up
