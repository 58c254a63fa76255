"""A report says which rows are wrong, and shows the changes that led there."""

from __future__ import annotations

import re

import pytest

from bloompy import Bloom, channel, interface, periodic, rule, scratch, table
from bloompy.errors import ClusterViolation
from bloompy.inspection.failures.run_steps import SteppedRun
from bloompy.inspection.failures.step_text import StepWording
from bloompy.inspection.ui.run.view import RunPresenter
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.testing import run_once
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.pages.outcome_conversion import case_of
from tests.bugs.reports import judged_report
from tests.sim.test_variations import Mover


class Replica(Bloom):
    """Sends each change once. It ignores a deletion while it suspects a node."""

    beat = periodic(0.5)
    change = interface.input("kind, text")
    alive = channel("@to, sender")
    tell = channel("@to, kind, text")
    heard = table("sender -> at: float")
    known = table("text")
    suspect = scratch("sender")
    added = scratch("text")
    ignored = table("text")

    @rule
    def watch(self):
        self.alive <~ ((n, self.me) for _ in self.beat for n in "abc" if n != self.me)
        self.heard <+- ((a.sender, self.now) for a in self.alive)
        self.suspect <= (h.sender for h in self.heard if self.now - h.at > 1)

    @rule
    def spread(self):
        self.tell <~ ((n, c.kind, c.text) for c in self.change for n in "abc")
        self.added <= (t.text for t in self.tell(kind="add"))

    @rule
    def store(self):
        self.known <+ self.added
        self.known <- (t.text for t in self.tell(kind="remove") if not self.suspect)
        self.ignored <= (t.text for t in self.tell(kind="remove") if self.suspect)


def add_and_remove(sim):
    nodes = [sim.add(Replica, name) for name in "abc"]
    sim.run(until=0.2 + sim.integer(0, 1))
    nodes[0].change.insert(("add", "plum"), ("add", "fig"))
    sim.run(until=4.2)
    nodes[0].change.insert(("remove", "plum"))
    sim.run(until=5)
    sim.must(lambda: len({frozenset(node.known) for node in nodes}) == 1, within_s=10)


C_MISSES_B = Decision("partition", (0,), [2.0, 4.5, ["b"], ["c"], True])


def report_text(test, *decisions):
    outcome = run_once(test, schedule=Schedule(decisions))
    return str(report_of(outcome, "a run", "test", function=test))


@pytest.fixture(scope="module")
def report():
    return report_text(add_and_remove, C_MISSES_B, Decision("draw", (1,), 1))


@pytest.mark.slow
def test_the_report_begins_with_the_row_in_which_the_nodes_differ(report):
    _, heading, error, rows, next_heading, *_ = report.splitlines()
    assert (heading, rows, next_heading) == ("What went wrong:", "  c has known(text=plum); a and b do not", "Faults in this run:")
    assert error.startswith("  NoProgress")


def test_the_workload_appears_as_its_inputs(report):
    assert "3 inputs: change(kind=add, text=plum) at a (1.2 s), change(kind=add, text=fig) at a (1.2 s), change(kind=remove, text=plum) at a (4.2 s)" in report
    assert "draw" not in report


def test_a_change_has_its_cause_its_rule_and_the_rules_of_its_views(report):
    assert "4.201 s  b  tell(kind=remove, text=plum) from a → -known(text=plum) [store]" in report
    assert re.search(r"c  tell\(kind=add, text=.* from a → \+known.*\(text=plum\).* \[store ← spread\]", report)


def test_a_statement_that_the_passing_run_never_fires_is_marked(report):
    assert "Without this fault, the run passes." in report
    assert "+ignored(text=plum) [store! ← watch!]" in report


def test_rounds_fold_although_they_change_time_stamps(report):
    assert re.search(r"after 4.201 s, \d+ ticks change only time stamps and repeat alive", report)
    assert len(report.splitlines()) <= 40


def test_the_rule_that_nearly_deleted_the_row_is_found_long_before_the_end(report):
    assert re.search(r"c nearly deleted known\(text=plum\) at 4.201 s, by Replica.store.*\n.*✓.*\n.*✗.*there is suspect\(sender='b'\)", report)


def test_a_single_node_is_compared_with_the_passing_run():
    def test(sim):
        a, _, c = (sim.add(Replica, name) for name in "abc")
        a.change.insert(("add", "plum"))
        sim.run(until=0.1)
        assert len(c.known) == 1

    text = report_text(test, Decision("drop", ("a", "c", 1), True))
    assert "compared with the run with one fewer fault, c lacks known(text=plum)" in text
    assert "sends tell(kind=add, text=plum) to a, b, c (lost) [spread]" in text
    assert re.search(r"Space-time diagram:\n +a +b +c\n", text)


@pytest.mark.slow
def test_a_fault_that_the_failure_does_not_need_is_not_blamed():
    assert "the run passes" not in report_text(add_and_remove, C_MISSES_B, Decision("drop", ("b", "a", 1), True))


@pytest.mark.slow
def test_a_crash_shows_the_pending_changes_and_the_restart_the_lost_rows():
    text = report_text(add_and_remove, Decision("crash", ("c", "tick", 2), [0.1, "crash"]))
    assert re.search(r"c  tell.* → \+known\S+ \(pending\) \[store", text)
    assert re.search(r"c  restarts without known\(text=plum\)", text)


@pytest.mark.slow
def test_a_message_that_a_crash_keeps_from_leaving_is_lost():
    text = report_text(add_and_remove, Decision("crash", ("a", "send", 2), [0.1, "crash"]))
    assert "b, c (lost) [spread]" in text


def test_a_failed_always_shows_what_it_read():
    def test(sim):
        a, b, _ = (sim.add(Replica, name) for name in "abc")
        sim.always(lambda: len(b.known) < 1)
        a.change.insert(("add", "plum"))
        sim.run(until=1)

    assert "the test read b.known: (text=plum)\n" in report_text(test)


class Announcing(Replica):
    news = interface.output("text")

    @rule
    def announce(self):
        self.news <= self.added


def test_a_check_of_collected_rows_shows_the_last_output():
    def test(sim):
        a = sim.add(Replica, "a")
        b = sim.add(Announcing, "b")
        sim.add(Replica, "c")
        collected = []
        b.news.on_insert(collected.append)
        sim.always(lambda: not collected)
        a.change.insert(("add", "plum"))
        sim.run(until=1)

    assert "b gave the last output: news(text=plum)" in report_text(test)


@pytest.mark.slow
def test_the_page_and_the_diagram_have_the_steps_of_the_text():
    outcome = run_once(add_and_remove, schedule=Schedule((C_MISSES_B,)))
    report = report_of(outcome, "a run", "test", function=add_and_remove)
    story = RunPresenter(case_of(outcome)).story()
    assert set(report.diagnosis.changes) < set(story.change_lines)
    assert ("c", 4.201) in {(moment.node, round(moment.time, 3)) for moment in story.moments}
    assert [story.facts[number].node for number in story.wrong_facts] == ["c"]
    assert "+ignored(text=plum)" in report.diagram
    assert "+ignored(text=plum) [store!" in report._repr_html_()


@pytest.mark.slow
def test_a_mistake_in_the_diagnosis_does_not_hide_the_failure(monkeypatch):
    monkeypatch.setattr("bloompy.inspection.failures.diagnosis.wrong_rows", lambda *arguments: 1 / 0)
    text = report_text(add_and_remove, C_MISSES_B)
    assert "NoProgress" in text
    assert "explaining them raised ZeroDivisionError" in text


@pytest.mark.slow
def test_the_report_of_a_realistic_bug_is_short_and_has_the_decisive_step(tmp_path):
    report, objections = judged_report("locks.lease_given_away", tmp_path)
    assert len(report.splitlines()) <= 40
    assert objections == []
    assert "restarts without given_away(" in (tmp_path / "locks.lease_given_away.txt").read_text(encoding="utf-8")


class Shelf(Bloom):
    tidy = channel("@to")
    ring = interface.input("to")
    book = table("title")

    @rule
    def ringing(self):
        self.tidy <~ self.ring

    @rule
    def selling(self):
        self.book <- ("old" for t in self.tidy)

    @rule
    def lending(self):
        self.book <- ("new" for t in self.tidy)


def test_a_step_names_all_its_rules_and_the_changes_that_the_end_cuts_off():
    sim = Simulation()
    first, second = sim.add(Shelf, "a"), sim.add(Shelf, "b")
    first.book.insert("old", "new")
    second.book.insert("old")
    sim.calm()
    sim.calm()
    sim.add(Shelf, "c").ring.insert("a", "b")
    sim.always(lambda: sim.now == 0 or len(first.book) == 2)
    with pytest.raises(ClusterViolation):
        sim.run(for_s=1)
    run = SteppedRun(sim)
    text = "\n".join(line for step in run.steps for line in StepWording(run, (), ()).lines(step))
    assert "[selling] [lending]" in text or "[lending] [selling]" in text
    assert "-book(title=old) (pending) [selling]" in text
    assert text.count("the faults end") == 1


def test_the_report_has_the_rows_of_the_failing_tick_among_those_of_one_fsync():
    def hands_stay_empty(sim):
        mover = sim.add(Mover, "a")
        sim.always(lambda: not mover.hand)
        mover.fill.insert(1, 2)
        sim.run(for_s=1)

    what_is_wrong = report_text(hands_stay_empty).partition("Smallest set of faults")[0]
    assert "a.hand: (n=1)" in what_is_wrong or "a has hand(n=1)" in what_is_wrong
