"""Writes the headline of a run.

For a failed run, it names the failure and the faults that caused it. For any other run, it gives a summary.
"""

from __future__ import annotations

from collections.abc import Mapping
from linecache import getline

from bloompy.base.human_readable_text import counted, short_place, time_text
from bloompy.base.markup.row_format import row_text
from bloompy.base.markup.value_format import cut, one_line
from bloompy.errors import ClusterViolation, DeadLetter, InvariantViolation, KeyConflict, NoProgress, OutcomeMissing
from bloompy.inspection.failures.fault_descriptions import ONLY_OWN_FAULTS
from bloompy.inspection.ui.run.fault_descriptions import FaultDescriptions
from bloompy.inspection.ui.run.page_json_structs import Figure, RunHeadline, RunStory
from bloompy.inspection.ui.run.run_outcome import RunOutcome
from bloompy.language.ir.nodes import Program
from bloompy.sim.schedule import is_change
from bloompy.sim.vacuity.failure_comparison import failing_line, place_of

_COLUMNS = 160


def run_headline(case: RunOutcome, story: RunStory) -> RunHeadline:
    """Return the headline of a run, the sentence below it, and the figures beside it. `story` must have its diagram already."""
    failed = next((moment.text for moment in story.moments if moment.kind == "failure"), "")
    if case.error is not None or failed:
        failure, text, place = _failure(case.error, failed, case.history.programs)
        emphasis, detail = _fault_sentence(case)
        return RunHeadline(failure=failure, text=text, place=place, emphasis=emphasis, detail=detail)
    if case.achieved:
        return RunHeadline(text=f"✓ {cut(one_line(case.achieved), _COLUMNS)}", detail=case.note)
    if case.supposed:
        text = "✓ every invariant holds" if case.checked else "✓ nothing fails"
        return RunHeadline(text=text, emphasis=f"If {case.supposed}", detail=f". The run ends at {time_text(case.end_s)}.")
    headline = RunHeadline(text=_summary(case, story))
    if case.untraced:
        headline.detail = "Use Simulation(trace=True) to see what happens."
    elif case.checked:
        headline.detail = "Every invariant holds."
    if len(story.nodes) > 1:
        lost = sum(arrow.fate == "lost" for arrow in story.arrows)
        shown = sum(moment.kind != "gap" for moment in story.moments)
        headline.figures = [
            Figure("shown", counted(shown, "moment")),
            Figure("messages", str(len(story.arrows))),
            Figure("lost", str(lost)),
        ]
    return headline


def _failure(error: BaseException | None, failed: str, programs: Mapping[str, Program]) -> list[str]:
    """Return three texts about a failure: the name of what failed, the rest of the headline, and the file and line.

    If there is no `error`, the texts come from `failed`, which is the text of the failure in the diagram.
    """
    place = short_place(place_of(error)) if error is not None else ""
    if isinstance(error, DeadLetter) and error.__cause__ is not None:
        # The line of the failing rule says more than the line of the test that ran the simulation.
        place = short_place(place_of(error.__cause__)) or place
    match error:
        case InvariantViolation():
            name, _, at = error.rule.partition(" at ")
            return [name.rpartition(".")[2], "does not hold", short_place(at)]
        case ClusterViolation():
            name, _, details = error.message.partition(" does not hold")
            return [f"“{one_line(name)}”" if " " in name else one_line(name), cut(f"does not hold{details}", _COLUMNS), place]
        case OutcomeMissing() if error.asked is not None:
            node, collection, row = error.asked
            schema = programs[node].schemas.get(collection) if node in programs else None
            columns = [column.name for column in schema.columns if column.key or len(row) == schema.width] if schema else []
            return [one_line(node), f"lacks {cut(row_text(collection, columns, tuple(row)), _COLUMNS)}", place]
        case NoProgress():
            return [f"{one_line(error.name)}:", cut(error.message.removeprefix(f"{error.name}: "), _COLUMNS), place]
        case DeadLetter() if error.letter is not None and isinstance(error.__cause__, KeyConflict):
            return [one_line(error.letter[0]), cut(f"got two rows of {error.__cause__.collection} with the same key", _COLUMNS), place]
        case AssertionError() if condition := _assert_condition(error):
            return ["assert", cut(condition, _COLUMNS), place]
        case None:
            name, colon, text = failed.partition(": ")
            return [name + colon.strip(), cut(text, _COLUMNS), place]
    text = str(getattr(error, "message", error)).strip().partition("\n")[0]
    return [f"{type(error).__name__}:", cut(text, _COLUMNS), place]


def _assert_condition(error: AssertionError) -> str:
    """Return the source text of a failed assert's condition, or "" if the assert has its own message.

    We use the source text because pytest's message includes the values, which makes it too long for a headline.
    """
    location = failing_line(error)
    if location is None or (str(error) and not str(error).startswith("assert ")):
        return ""
    line = getline(location[0].f_code.co_filename, location[1]).strip()
    return line.removeprefix("assert ") if line.startswith("assert ") else ""


def _fault_sentence(case: RunOutcome) -> list[str]:
    """Return the sentence that lists the faults of a failed run. The result has two parts: the emphasised start, and the rest."""
    if case.supposed:
        return [f"{'Also if' if case.alike else 'If'} {case.supposed}", "."]
    wording = FaultDescriptions(case.history.events, case.history.programs)
    faults = filter(is_change, case.schedule.decisions)
    words = [one_line(wording.fault(fault, case.actual_faults.get(fault, ""))) for fault in faults]
    words += map(one_line, case.faults)
    note = f" {case.note}" if case.note else ""
    if not words:
        return ["", f"It takes {ONLY_OWN_FAULTS}.{note}" if case.has_own_faults else f"It fails even without faults.{note}"]
    fault_list = "; ".join(words)
    first = fault_list.partition(" ")[0]
    if first not in case.history.programs and "(" not in first:  # do not capitalise the name of a node or a channel
        fault_list = fault_list[0].upper() + fault_list[1:]
    return [fault_list, f"{', and nothing else' if len(words) == 1 and not case.has_own_faults else ''}.{note}"]


def _summary(case: RunOutcome, story: RunStory) -> str:
    """Summarise a run that did not fail.

    If a node crashed, describe the first crash and what followed. Otherwise name the leader. If there is no leader either, give the size of
    the run.
    """
    down = next((moment for moment in story.moments if moment.kind in ("crash", "stop")), None)
    if down is None:
        last = next((leadership for leadership in reversed(story.leaders) if leadership.nodes), None)
        if last is not None:
            return f"{' and '.join(last.nodes)} {'has' if len(last.nodes) == 1 else 'have'} led since {time_text(last.since)}"
        if not story.moments:
            return "Nothing has happened yet" if not case.untraced else "This simulation keeps no trace"
        if len(story.nodes) > 1:
            return f"{counted(len(story.nodes), 'node')}, {counted(len(case.history.events), 'event')} in {time_text(case.end_s)}"
        return f"{case.title}: {counted(max(event.step for event in case.history.events), 'tick')}"
    node = down.node
    time = down.time
    before: list[str] = next((leadership.nodes for leadership in reversed(story.leaders) if leadership.since < time), [])
    after = next((leadership for leadership in story.leaders if leadership.since > time and leadership.nodes), None)
    if node in before and after is not None:
        return f"{node} crashes, {' and '.join(after.nodes)} leads {time_text(after.since - time)} later"
    starts = (moment for moment in story.moments if moment.kind in ("start", "restart") and moment.node == node)
    up = next((moment for moment in starts if moment.time >= time), None)
    return f"{node} crashes" + (f" and restarts {time_text(up.time - time)} later" if up is not None else "")
