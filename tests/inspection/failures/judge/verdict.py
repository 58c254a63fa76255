"""Holds each line of a report against the trace of its run. A line of an unknown form is an objection, too. Begin here.

The judge runs no rules. So of a named rule, it checks only that the rule has a statement for that collection. It cannot check the rows of
temporaries, the values of variables, or a change that no tick has applied. `tests/engine/test_provenance.py` tests the derivations.

A new sentence needs a form in `forms.py`, and a new column for times a name in `TIME_COLUMNS`.
`python -m tests.bugs.reports FOLDER` writes the reports of all realistic bugs, and counts their false lines.
"""

from __future__ import annotations

import re
import warnings
from pathlib import Path

from attrs import evolve

from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.running import plan_of, run_once
from tests.inspection.failures.judge.diagram import Diagram
from tests.inspection.failures.judge.faults import FAULTS
from tests.inspection.failures.judge.final_rows import FINAL_STATE, WRONG_ROWS
from tests.inspection.failures.judge.forms import COUNT, Forms, Objection, number, reads_as
from tests.inspection.failures.judge.model_steps import MODEL_LINES, ModelRecord
from tests.inspection.failures.judge.reasons import ReasonTree
from tests.inspection.failures.judge.record import Record, noting_restored_rows
from tests.inspection.failures.judge.steps import LINES

FRAME = Forms()
"""The lines around the sections."""

MEANINGS = Forms()

_SECTIONS = {
    "What went wrong": "wrong rows",
    "Smallest set of faults that reproduces it": "faults",
    "Faults in this run": "faults",
    "Steps that led to the failure": "changes",
    "Space-time diagram": "diagram",
    "How the rules explain it": "why",
    "What the rows mean": "meanings",
    "Rows at the end of the run": "final state",
    "To replay this run": "replay",
}
_HEADING = re.compile(rf"({'|'.join(_SECTIONS)})(?: \(rules are in brackets.*\))?:")
_LAST_LINES = ("To see each replica of ", "To explore it in a browser: ")

FRAME.without_claim("a run failed", r"To explore it in a browser: (?!none).*\.html", r'  model\.replay\(".*"\)')


def _faults(schedule):
    return [decision for decision in schedule.decisions if decision.kind not in ("draw", "skip")]


@FRAME(rf"Shrinking reduced {COUNT} faults? to ({COUNT}) in {COUNT} runs? \(\S+ s\)\.")
def shrinking(record, count):
    return number(count) == len(_faults(record.sim.schedule))


@FRAME(rf"Shrinking reduced (?:{COUNT} faults? to ({COUNT}) and )?{COUNT} operations? to ({COUNT}) in {COUNT} runs? \(\S+ s\)\.")
def shrinking_of_operations(record, faults, operations):
    skipped = sum(decision.kind == "skip" for decision in record.sim.schedule.decisions)
    return number(operations) == record.sim.operation_count - skipped and (faults is None or shrinking(record, faults))


@FRAME(rf"Shrinking reached its limit after {COUNT} runs? \(\S+ s\)(?:, with (?:({COUNT}) of {COUNT} faults? )?(?:and )?(?:({COUNT}) of {COUNT} operations? )?left)?\.")
def unfinished_shrinking(record, faults, operations):
    return shrinking(record, faults or "0") and shrinking_of_operations(record, None, operations or "0")


@FRAME(rf"(?:A run of|.*: it is true after) ({COUNT}) steps?(?: fails: .*)?")
def length(record, count):
    return number(count) == len(record.steps) - 1


@FRAME(r"To see each replica of (.*) and its log, pass show_log=True to sim\.add\.")
def folded_groups(record, groups):
    return set(groups.split(", ")) <= set(record.sim.groups)


@FRAME(r"""  (?:pytest .* --bloompy-replay=|bloompy\.testing\.replay\(.*, ")(bloompy1:[\w-]+)(?:"\))?""")
def token(record, word):
    plan = plan_of(word)
    return plan.seed == record.sim.seed and sorted(plan.schedule.words()) == sorted(record.sim.schedule.words())


@MEANINGS(r"  ([\w.]+): (.+)")
def meaning(record, name, comment):
    for span in {program.by_name[name].span for program in record.programs.values() if name in program.by_name}:
        nearby = Path(span.file).read_text(encoding="utf-8").splitlines()[max(span.line - 8, 0) : span.end_line + 2]
        if reads_as(f"…{comment}…".replace("#", ""), "".join(nearby).replace("#", "")):
            return True
    return False


def _judge_of(section, record):
    """Return the function that judges the lines of a section."""
    faults = MODEL_LINES if record.sim is None else FAULTS
    return {
        "wrong rows": lambda line: WRONG_ROWS.judge(line.strip(), record),
        "faults": lambda line: faults.judge(re.sub(r"^\d+\. ", "", line.strip()), record),
        "changes": lambda line: LINES.judge(line, record),
        "diagram": Diagram(record).judge,
        "why": ReasonTree(record).judge,
        "meanings": lambda line: MEANINGS.judge(line, record),
        "final state": lambda line: FINAL_STATE.judge(line.strip(), record),
        "steps": lambda line: MODEL_LINES.judge(line.strip(), record),
    }.get(section, lambda line: FRAME.judge(line, record))


def _sections(report, first):
    """Return the title and the lines of each section. A step or a list that takes several lines becomes one."""
    sections = [(first, [])]
    for line in report.splitlines():
        title, lines = sections[-1]
        if heading := _HEADING.fullmatch(line):
            sections.append((_SECTIONS[heading[1]], []))
        elif line.startswith(_LAST_LINES):
            sections.append(("", [line]))
        elif lines and line.startswith({"changes": " " * 12, "final state": " " * 4, "faults": " " * 4}.get(title, "\n")):
            # After a line that is cut off, we cannot tell where the step goes on.
            lines[-1] += "" if lines[-1].endswith("…") else f" {line.strip()}"
        else:
            lines.append(line)
    return sections


def objections(report, record, first_section=""):
    """Return each false or unknown line of a report's text, with the reason."""
    record.report = f"\n{report}"
    false_lines = []
    for section, lines in _sections(report, first_section):
        judge = _judge_of(section, record)
        for line in lines:
            try:
                judge(line)
            except Objection as objection:
                false_lines.append(f"{line}    <- {objection}")
    return false_lines


def recorded_run(test, plan):
    """Run a test, and again without its last fault. Return the outcome and the record of the first run."""
    with noting_restored_rows(), warnings.catch_warnings(action="ignore"):
        outcome = run_once(test, evolve(plan, untraced=False))
        record = Record.of_run(outcome)
        for last in _faults(outcome.schedule)[-1:] if outcome.failed else ():
            schedule = outcome.schedule.of(decision for decision in outcome.schedule.decisions if decision is not last)
            twin = run_once(test, evolve(outcome.plan, schedule=schedule))
            record.twin = None if twin.failed else Record.of_run(twin)
    return outcome, record


def whole_text(report):
    """Return the text of a report, followed by the diagram and the reasons that only a notebook has room for."""
    return "\n".join([str(report), "Space-time diagram:", *report.diagram.splitlines(), "How the rules explain it:", *report.why])


def judged_run(test, plan):
    """Run a test. Return its outcome, the text of its report, and the objections. A run that passes has no report."""
    outcome, record = recorded_run(test, plan)
    text = whole_text(report_of(outcome, "a run failed", "test", function=test)) if outcome.failed else ""
    return outcome, text, list(dict.fromkeys(objections(text, record)))


def model_objections(counterexample):
    """Return the objections to the steps and the report of a counterexample."""
    record = ModelRecord(counterexample)
    steps = str(counterexample).removeprefix(counterexample.what).lstrip("\n")
    return objections(steps, record, "steps") + objections(str(counterexample.report()), record)
