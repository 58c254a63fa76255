"""The judge objects to reports in which we have falsified one thing."""

from __future__ import annotations

from functools import cache

import pytest

from bloompy.sim import Decision, Schedule
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.running import Plan
from tests.inspection.failures.judge import programs
from tests.inspection.failures.judge.model_steps import ModelRecord
from tests.inspection.failures.judge.verdict import judged_run, objections, recorded_run, whole_text
from tests.testing.model_checker.test_reports import CASES

pytestmark = pytest.mark.slow

RUNS = {
    "amounts": (programs.bank("growing"),),
    "call": (programs.remote_call,),
    "faults": (programs.equal_messages, Decision("drop", ("b", "c", 1), True), Decision("crash", ("c", "tick", 3), [0.05, "crash"])),
    "by hand": (programs.message_for_another_node,),
}

LIES = [
    ("amounts", "debit(amount=25.0) to b [charge]", "debit(amount=25.0) to b [charge] (7 times until 7 s)"),
    ("amounts", "debit(amount=25.0) to b [charge]", "debit(amount=25.0) to b [charge] (7 times until 7 s, with other time stamps)"),
    ("amounts", "To replay this run:", "  after 1.002 s, 9 ticks change only time stamps and repeat debit(amount=175.0) from a\nTo replay this run:"),
    ("amounts", "spent: 25.0 → 75.0", "spent: 25.0 → 76.0"),
    ("amounts", "spent: 25.0 → 75.0", "spent: 0.0 → 75.0"),
    ("amounts", "debit(amount=25.0)", "debit(total=25.0)"),
    ("amounts", "debit(amount=25.0)", "debit(25.0)"),
    ("amounts", "last(lines: ((fee, 25.0),) → ((fee, 50.0),), ", "last("),
    ("amounts", "To replay this run:", "What the rows mean:\n  spent: a tip\nTo replay this run:"),
    ("amounts", "→ ((fee, 50.0),)", "→ ((fee, 75.0),)"),
    ("amounts", "b.spent: (total=700.0)", "b.spent: (total=525.0)"),
    ("amounts", "b.spent: (total=700.0)", "b.spent: empty"),
    ("amounts", "2 s  a  beat", "2.5 s  a  beat"),
    ("call", "1 input: ", "2 inputs: ask(to=b, client=a, item='x -> y') at a (0 s), "),
    ("call", "answers a call", "no effect"),
    ("call", "answers a call", "runs a callback"),
    ("call", "+sold(item='x -> y') sends reply(item='x -> y') to a [sell]", "no table changes"),
    ("call", "+sold(item='x -> y') sends", "+sold(item='x -> y') (pending) sends"),
    ("call", "to a [sell]", "to a (lost) [sell]"),
    ("call", "[sell]", "[spread]"),
    ("call", "[sell]", "[sell!]"),
    ("call", "[sell]", "[from outside]"),
    ("call", "b has sold", "a has sold"),
    ("call", "b has sold", "b lacks sold"),
    ("call", "tick 3 of b", "tick 2 of b"),
    ("call", ", in the previous tick", ""),
    ("call", "sent by a at 0 s", "sent by a at 1 s"),
    ("call", "▶2", "▶7"),
    ("call", "3   +sold", "3   -sold"),
    ("call", "─ reply(", "─ ask(a,"),
    ("faults", "from b to c is lost", "from a to c is lost"),
    ("faults", "is lost: tell(item=1)", "is lost: tell(item=2)"),
    ("faults", "its 3rd tick", "its 2nd tick"),
    ("faults", "restarts after 0.05 s", "stays down"),
    ("faults", "  6 inputs", "  Without the last of these faults, the run passes.\n  6 inputs"),
    ("faults", "to c (lost)", "to c"),
    ("faults", "tell(item=2) from a", "tell(item=2) from b"),
    ("faults", "without fresh(item=1)", "without seen(items={1})"),
    ("faults", "it was lost at", "it arrived at"),
    ("faults", "it expired at 1", "it expired at 3"),
    ("by hand", "only the faults that the test causes itself", "none: the test fails without faults"),
    ("by hand", "no node had sent such a message to this node yet", "tick 1 of a produced it at 0 s, but a went down before sending it, at 0.1 s"),
    ("missing key", "A run of 2 steps", "A run of 3 steps"),
    ("missing key", "step 2: told", "step 1: told"),
    ("missing key", "step 2: told(to=b, value=x) to b is lost", "none: the test fails without faults"),
    ("missing key", "b: no rows", "b: kept(value=x)"),
    ("missing key", "b: no rows", "b: no rows\n  in flight: told(to=b, value=x)"),
    ("missing key", "b: no rows", "b (down): no rows"),
]


@cache
def report_and_record(name):
    if name in CASES:
        counterexample = CASES[name][0]().explore().counterexample
        text, record = str(counterexample.report()), ModelRecord(counterexample)
    else:
        test, *faults = RUNS[name]
        outcome, record = recorded_run(test, Plan(schedule=Schedule(tuple(faults))))
        report = report_of(outcome, "a run failed", "test", function=test)
        text = whole_text(report) if name == "faults" else str(report)
    assert objections(text, record) == []
    return text, record


@pytest.mark.parametrize(("name", "truth", "lie"), LIES)
def test_a_lie_is_noticed(name, truth, lie):
    text, record = report_and_record(name)
    assert truth in text
    assert objections(text.replace(truth, lie, 1), record)


@pytest.mark.parametrize("name", ["call", "missing key"])
def test_a_line_of_an_unknown_form_is_noticed_anywhere(name):
    text, record = report_and_record(name)
    lines = text.splitlines()
    for position in range(len(lines) + 1):
        assert objections("\n".join([*lines[:position], "  all is well", *lines[position:]]), record), position


def test_a_report_that_takes_every_float_for_a_time_stamp_is_noticed(monkeypatch):
    def floats(stamps, fact):
        return [position for position, value in enumerate(fact.row) if type(value) is float]

    monkeypatch.setattr("bloompy.inspection.pictures.time_stamps.TimeStamps.positions", floats)
    _, _, false_lines = judged_run(programs.bank("equal to the clock"), Plan())
    assert any("sends debit(amount=1.0)" in line for line in false_lines)
