"""What the page is told of a run: the rows that contradict each other, why they are there, and how it ends otherwise."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec import to_builtins

from bloompy import Bloom, channel, interface, param, rule, scratch, table
from bloompy.commands.tour.protocols import order as tour
from bloompy.engine.provenance.page_json import PageFact
from bloompy.inspection.ui.run.diagram_builder import MOMENTS
from bloompy.inspection.ui.run.page_json_structs import CollectionRow, FrameOnLink, RunStory
from bloompy.inspection.ui.run.table_changes import MANY_ROWS
from bloompy.inspection.ui.run.view import RunPresenter, RunView
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.sim.violation_witnesses import witnesses_of
from bloompy.testing.fault_search.lineage.search import expect
from bloompy.testing.fault_search.pages import step_limit
from bloompy.testing.fault_search.pages.outcome_conversion import case_of
from bloompy.testing.fault_search.pages.what_if import WhatIfRuns
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.fault_search.time_travel import at
from tests.inspection.failures.test_explanation import conflicting, overlapping, shared, stale_read
from tests.inspection.ui.run.asking import answered
from tests.inspection.ui.run.orders import LAMP, lost, ordering


def head(story: RunStory) -> list[str]:
    """The three parts of the headline."""
    return [story.headline.failure, story.headline.text, story.headline.place]


def held(story: RunStory, node: str, until: int) -> dict[str, set[tuple[str, ...]]]:
    """The tables of a node after a moment, added up as the page does; those without that are told by their size."""
    big = {name for moment in story.moments for name in moment.table_sizes.get(node, ())}
    found: dict[str, set[tuple[str, ...]]] = {}
    for i, moment in enumerate(story.moments[: until + 1]):
        changes = [*moment.hidden_changes.get(node, ()), *(moment.changes or () if moment.node == node else ())]
        for change in changes:
            name, how, cells = change.table, change.how, change.row
            if name in big:
                continue
            rows = found.setdefault(name, set())
            assert (tuple(cells) in rows) == (how == "-"), (i, name, cells)
            rows.add(tuple(cells)) if how == "+" else rows.remove(tuple(cells))
    return {name: rows for name, rows in found.items() if rows}


def test_a_violated_invariant_is_told_with_the_rows_behind_it() -> None:
    outcome = lost()
    assert [(one.node, one.collection, one.row) for one in witnesses_of(outcome.sim, outcome.error)] == [  # type: ignore[arg-type]
        ("bank", "done", (LAMP,)),
        ("depot", "cancelled", (LAMP,)),
    ]
    story = RunPresenter(case_of(outcome)).saved()
    assert head(story) == ["both_or_neither", "does not hold", "order.py:39"]
    assert [story.headline.emphasis, story.headline.detail] == [f"go(item={LAMP!r}) from shop to depot is lost", ", and nothing else."]
    facts = story.facts
    done, cancelled = (facts[one] for one in story.wrong_facts)
    assert (done.node, cancelled.node) == ("bank", "depot")
    [absence] = cancelled.derivation.absences
    message = absence.missed_message
    assert absence.text == f"no done(item={LAMP!r})"
    assert (message.channel, message.row, message.sender, message.fate) == ("go", ["depot", LAMP], "shop", "lost")
    assert story.rules[cancelled.derivation.rule].label == "Order.partner"
    assert any(fact.collection == "buy" and fact.row == [LAMP] for fact in facts.values())
    [never] = [arrow for arrow in story.arrows if arrow.fate == "lost"]
    assert never.would_add == [CollectionRow("done", [LAMP])]
    assert answered(RunView(lambda: case_of(outcome)), "would", frame=str(never.frame)) == to_builtins(never.would_add)


def test_it_ends_otherwise_without_the_fault_and_with_another() -> None:
    forks = WhatIfRuns.of(ordering, lost())
    [undo] = forks.undone()
    assert (undo.button, undo.frame) == ("Deliver it instead", FrameOnLink("shop", "depot", 2))
    story = RunPresenter(forks.run(undo.name)).story()
    assert head(story)[1] == "✓ every invariant holds"
    assert story.headline.emphasis == f"If go(item={LAMP!r}) from shop to depot arrives"
    silent = RunPresenter(forks.run("crash/1/1/shop")).story()
    assert silent.headline.emphasis == "If shop crashes before its tick 1"
    assert [one.node for one in silent.moments if one.kind == "crash"] == ["shop"]


@pytest.mark.slow
def test_a_test_that_waits_for_what_never_comes_in_a_fork_is_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(step_limit, "_EXTRA_EVENTS", 200)

    def waiting(sim: Simulation) -> None:
        ordering(sim)
        while not sim["depot"].done:
            sim.run(for_s=1)

    forks = WhatIfRuns.of(waiting, run_once(waiting))
    error, said, _ = head(RunPresenter(forks.run("cut/1/1/depot")).story())
    assert (error, said.partition(" at ")[0]) == ("SimulationError:", "the test is still running")


def test_a_row_that_is_missing_is_told_with_what_kept_it_away() -> None:
    def expecting(sim: Simulation) -> None:
        ordering(sim)
        expect(sim, "depot", "promised", (LAMP,))

    story = RunPresenter(case_of(run_once(expecting, schedule=Schedule((Decision("drop", ("shop", "depot", 1), True),))))).story()
    assert head(story)[:2] == ["depot", f"lacks promised(item={LAMP!r})"]
    [lack] = story.missing_rows
    assert (lack.node, lack.text) == ("depot", f"promised(item={LAMP!r}, shop=_)")
    assert f"shop sent ask(partner='depot', shop='shop', item={LAMP!r}) at 0 s, and it was lost" in lack.why_not


class Todo(Bloom):
    friends = param(())
    add = interface.input("text")
    task = table("text")
    tell = channel("@to, text")

    @rule
    def share(self) -> None:
        self.task <= self.add
        self.task <= (t.text for t in self.tell)
        self.tell <~ ((friend, a.text) for a in self.add for friend in self.friends)


NOT_SAID = "ann sent tell(to='ben', text='buy milk') at 1 s, and it was lost"


@pytest.mark.slow
@pytest.mark.parametrize("told", [False, True], ids=["says no", "says which"])
@pytest.mark.parametrize(
    ("fault", "why", "would"),
    [
        (Decision("drop", ("ann", "ben", 1), True), NOT_SAID, ["task", ["buy milk"]]),
        (Decision("crash", ("ben", "tick", 1), [None, "crash"]), NOT_SAID, ["task", ["buy milk"]]),
        (Decision("crash", ("ben", "tick", 2), [None, "crash"]), "there is no tell(to=_, text='buy milk')", None),
        (Decision("partition", (0,), [0.5, None, ["ann"], ["ben"], False]), NOT_SAID, ["task", ["buy milk"]]),
    ],
    ids=["lost", "down", "forgotten", "cut off"],
)
def test_a_goal_that_is_not_reached_is_told_with_the_row_that_is_missing(told: bool, fault: Decision, why: str, would: Any) -> None:
    def sharing(sim: Simulation) -> None:
        ann, ben = sim.add(Todo, "ann", friends=("ben",)), sim.add(Todo, "ben")
        sim.run(until=1)
        ann.add.insert("buy milk")
        sim.run(until=2)
        missing = (lambda: set(ann.task) - set(ben.task)) if told else (lambda: set(ann.task) <= set(ben.task))
        sim.must(missing, within_s=10, name="ben has what ann has")

    found = RunPresenter(case_of(run_once(sharing, schedule=Schedule((fault,))))).saved()
    assert head(found)[0] == "ben has what ann has:"
    [lack] = found.missing_rows
    assert (lack.node, lack.text) == ("ben", "task(text='buy milk')")
    assert why in lack.why_not
    assert [arrow.would_add for arrow in found.arrows] == [[CollectionRow(*would)] if would else None]


def told_of(test: Any, *faults: Decision) -> tuple[RunStory, list[PageFact]]:
    """The story of a run, and the rows that it begins with."""
    story = RunPresenter(case_of(run_once(test, schedule=Schedule(faults)))).saved()
    return story, [story.facts[one] for one in story.wrong_facts]


def test_a_row_that_is_there_only_since_its_node_stands_still_is_told_with_that() -> None:
    story, [old, new] = told_of(overlapping)
    assert (old.node, new.node) == ("a", "b")
    assert story.stale_notes == {story.wrong_facts[0]: "a is paused until 10 s: it has not ticked since 0 s, and its next tick deletes this row"}


def test_the_row_of_a_tick_that_failed_is_told_with_the_message_that_brought_it() -> None:
    story, [refused, held] = told_of(conflicting)
    assert head(story)[:2] == ["c", "got two rows of kept with the same key"]
    assert (refused.row, refused.derivation.message.sender, held.row) == (["c", "x", "two"], "b", ["x", "one"])


def test_a_history_begins_with_the_answer_that_does_not_fit() -> None:
    story, [answer] = told_of(stale_read)
    assert head(story)[:2] == ["assert", "linearizable(clients.history(), models.key_value())"]
    [absence] = answer.derivation.absences
    message = absence.missed_message
    assert (answer.collection, absence.text, message.channel, message.fate) == ("found", "no data(key='x', value=_)", "copy", "under way")


def test_an_assert_begins_with_the_row_that_is_missing_and_the_late_message() -> None:
    story, _ = told_of(shared, Decision("delay", ("a", "b", 1), 0.5))
    assert head(story)[:2] == ["assert", '"pen" in b.shelf']
    [lack] = story.missing_rows
    assert (lack.node, lack.text) == ("b", "shelf(item='pen', count=_)")
    assert "a sent told(to='b', item='pen', count=2) at 0 s, and it was still in flight" in lack.why_not


@pytest.mark.slow
def test_the_first_click_of_the_tour_tells_the_truth() -> None:
    """Its timer fires at the very time before which the depot is to crash."""
    lost = run_once(tour.test_order, schedule=Schedule((Decision("drop", ("shop", "depot", 2), True),)))
    forks = WhatIfRuns.of(tour.test_order, lost)
    crashed, cut, held = (RunPresenter(forks.run(f"{what}/1/3/depot")).story() for what in ("crash", "cut", "hold"))
    assert crashed.headline.emphasis == "If depot crashes before its tick 3"
    assert head(crashed)[0] == "both or neither:", "it forgot its promise, and nobody asks it again"
    assert not any((one.node, one.tick) == ("depot", 3) for one in crashed.moments)
    assert cut.headline.emphasis == "Also if depot is cut off before its tick 3"
    assert [one.kind for one in cut.moments][-3:] == ["fault", "tick", "failure"]
    assert held.headline.emphasis.startswith("Also if the messages of depot from its tick 3 on are held for")


class Counting(Bloom):
    """Has a table that lasts, one that does not, and one with many rows."""

    kept = table("number: int -> square: int", durable=True)
    last = table("-> number: int")
    many = table("number: int")
    now_ = scratch("number: int")

    @rule
    def count(self) -> None:
        self.now_ <= [(self.step,)]
        self.kept <+ ((n.number, n.number * n.number) for n in self.now_ if n.number < 200 if n.number % 10 == 0)
        self.last <+- ((n.number,) for n in self.now_ if n.number < 200)
        self.many <+ ((n.number * 10 + i,) for n in self.now_ for i in range(10) if n.number < 200)


@pytest.mark.slow
def test_tables_add_up_over_gaps_restarts_and_many_rows() -> None:
    sim = Simulation()
    sim.add(Counting, "a")
    sim.run(for_s=0.1)
    sim["a"].restart()
    sim.run(for_s=0.1)
    story = RunPresenter(case_of(sim)).story()
    moments = story.moments
    assert len(moments) <= MOMENTS * 1.3
    assert any(one.kind == "gap" and one.omitted_moments > 10 for one in moments)
    ticks = [i for i, one in enumerate(moments) if one.kind == "tick"]
    for i in (ticks[0], ticks[len(ticks) // 2], ticks[-1]):
        tables = at(sim, "a", moments[i].tick, moments[i].incarnation).tables
        there = {name: {tuple(map(str, row)) for row in each.rows} for name, each in tables.items() if each.rows and name != "many"}
        assert held(story, "a", i) == there
    assert len(sim["a"].many) > MANY_ROWS
    assert [one.table_sizes["a"]["many"] for one in moments if one.table_sizes][-1] == len(sim["a"].many)
