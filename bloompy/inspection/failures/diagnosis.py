"""Selects what to show of a failing run. The text of a report, its picture, its page and a notebook all use this selection."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, islice

from attrs import frozen

from bloompy.base.markup.value_format import cut
from bloompy.engine.provenance.answers import Fact
from bloompy.errors import NoProgress
from bloompy.inspection.failures.near_misses import near_misses
from bloompy.inspection.failures.row_legend import legend_for
from bloompy.inspection.failures.run_inputs import input_lines
from bloompy.inspection.failures.run_steps import CHANGES, MAX_EVENTS, RunStep, SteppedRun
from bloompy.inspection.failures.step_ranking import ancestors, causes_of, ranked_steps, unusual_statements
from bloompy.inspection.failures.step_text import WIDTH, StepWording
from bloompy.inspection.failures.wrong_rows import wrong_rows
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.schedule import Schedule, is_change

MAX_FAULT_LINES = 10
"""A report lists the faults in at most this many lines."""

LEAST_MEANINGS = 2
"""Even a full report has room for the comments of this many collections."""

_FRAME_LINES = 9
"""The lines that a report needs for its origin, its headings, its error, and the ways to repeat the run."""

_WHY_NOT_LINES = 7
_MAX_ROWS_ASKED = 3
_MAX_STEPS_TRIED = 80
_MAX_BUILT_IN_STEPS = 2


@frozen(kw_only=True)
class Diagnosis:
    """What a reader needs to know about a failing run.

    Attributes:
        wrong: the lines that say which rows are wrong.
        wrong_facts: those of these rows that a node has.
        inputs: the lines that list the inputs from the test, and the operations of its clients.
        changes: the lines of the steps that led to the failure.
        near_miss: the lines about a rule that nearly put a wrong row right.
        meanings: the lines with the comments of the collections in all these lines.
        has_twin: whether the run was compared with a passing run that lacks its last fault.
        events: the numbers of the events that a picture should show: those of the steps, and the ticks that sent their messages.
    """

    wrong: tuple[str, ...] = ()
    wrong_facts: tuple[Fact, ...] = ()
    inputs: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()
    near_miss: tuple[str, ...] = ()
    meanings: tuple[str, ...] = ()
    has_twin: bool = False
    events: frozenset[int] = frozenset()

    @property
    def legend(self) -> str:
        """The meaning of the signs that occur in `changes`."""
        text = "\n".join(self.changes)
        signs = ["rules are in brackets, and ← precedes the rules of the views that they read" if "←" in text else "rules are in brackets"]
        if "!]" in text or "! ←" in text:
            signs.append("! marks a statement that never fires in the passing run")
        if "⋮" in text:
            signs.append("⋮ marks omitted changes")
        return "; ".join(signs)


def report_length(schedule: Schedule) -> int:
    """Return how many lines the report of a run may have. A failure that takes more than two faults has a longer story."""
    return 40 if sum(map(is_change, schedule.decisions)) <= 2 else 56


def diagnose(sim: SimulationCore, error: BaseException | None, twin: SimulationCore | None = None) -> Diagnosis:
    """Select the rows and steps that explain a failure. The result is empty without an error or a trace.

    Args:
        sim, error: the simulation, and the error that ended it.
        twin: a run of the same test that has one fault less, and passes.
    """
    if error is None or not len(sim.trace):
        return Diagnosis()
    try:
        return _diagnose(SteppedRun(sim), error, SteppedRun(twin) if twin is not None and len(twin.trace) <= MAX_EVENTS else None)
    except Exception as problem:  # The user's rules run again here, and may raise anything. That must not hide the failure itself.
        return Diagnosis(wrong=(cut(f"the rows are not known, because explaining them raised {problem!r}", WIDTH),))


def _diagnose(run: SteppedRun, error: BaseException, twin: SteppedRun | None) -> Diagnosis:
    wrong = wrong_rows(run, error, twin)
    # A missed goal is noticed long after its cause. Most other failures are noticed in the tick that causes them.
    causes = causes_of(run, wrong, is_sudden=not isinstance(error, NoProgress))
    kept = [fact for fact in ancestors(run, wrong.present[:1]) if run.prover(fact).program.by_name[fact.collection].kind == "table"]
    miss = next(near_misses(run, twin, kept[:1], wrong.missing[:_MAX_ROWS_ASKED]), None)
    unusual = unusual_statements(run, twin) if twin is not None else {}
    notable = [*dict.fromkeys(unusual.values()), *([miss.step] if miss else [])]
    wording = StepWording(run, [*wrong.facts, *causes], unusual)

    inputs = input_lines(run, error)
    near_miss = miss.lines if miss else ()
    ending = wording.ending()
    schedule = run.sim.schedule
    fault_lines = min(sum(map(is_change, schedule.decisions)) or 1, MAX_FAULT_LINES) + (twin is not None)
    room = report_length(schedule) - _FRAME_LINES - fault_lines - sum(map(len, (wrong.lines, inputs, near_miss, ending)))
    room -= _WHY_NOT_LINES if wrong.has_why_not else bool(near_miss)  # A near miss needs only the heading of the derivations in addition.
    ranked = _users_steps_first(run, ranked_steps(run, twin, wrong, causes, notable))
    fitting = _fitting(((step, wording.lines(step)) for step in ranked), room)
    programs = run.sim.trace.programs.values()
    if meanings := legend_for(chain(wrong.lines, *fitting.values(), inputs), programs):
        fitting = _fitting(fitting.items(), room - 1 - len(meanings[:LEAST_MEANINGS]))
        meanings = legend_for(chain(wrong.lines, *fitting.values(), inputs), programs)
    shown = set(fitting)

    named = run.sim.trace.names.text
    return Diagnosis(
        wrong=tuple(cut(named(line), WIDTH) for line in wrong.lines),
        wrong_facts=tuple(wrong.present[:_MAX_ROWS_ASKED]),
        inputs=tuple(cut(named(line), WIDTH) for line in inputs),
        changes=(*_step_lines(run, shown, wording), *ending),
        near_miss=tuple(cut(named(line), WIDTH) for line in near_miss),
        meanings=tuple(meanings),
        has_twin=twin is not None,
        events=frozenset(event.no for step in (*shown, *_senders(run, shown)) for event in step.events),
    )


def _users_steps_first(run: SteppedRun, ranked: list[RunStep]) -> list[RunStep]:
    """If the user's own tables change beside those of a cluster, keep these steps and the faults, and only the best of the others."""
    if run.sim.machines is None or not any(run.users_events(step.having(*CHANGES)) for step in ranked):
        return ranked
    users = dict.fromkeys(step for step in ranked if step.text or run.users_events(step.rows))
    others = [step for step in ranked if step not in users]
    return [*users, *others[:_MAX_BUILT_IN_STEPS]]


def _fitting(ranked: Iterable[tuple[RunStep, list[str]]], room: int) -> dict[RunStep, list[str]]:
    """Of some steps with their lines, return the first that fit into `room` lines."""
    shown = {}
    for step, lines in islice(ranked, _MAX_STEPS_TRIED):
        if len(lines) <= room:
            shown[step] = lines
            room -= len(lines)
        if room <= 0:
            break
    return shown


def _step_lines(run: SteppedRun, shown: set[RunStep], wording: StepWording) -> Iterator[str]:
    """Yield the lines of the shown steps, in order of time."""
    follows_gap = len(run.sim.trace) > MAX_EVENTS
    for step in run.steps:
        if step in shown:
            yield from wording.lines(step, follows_gap)
            follows_gap = False
        elif step.having(*CHANGES):
            follows_gap = True


def _senders(run: SteppedRun, steps: set[RunStep]) -> Iterator[RunStep]:
    """Yield the steps that sent the messages which `steps` have received."""
    for message in (event.message for step in steps for event in step.rows):
        if message is not None and (sender := run.by_tick.get((message.source, message.incarnation, message.tick))):
            yield sender
