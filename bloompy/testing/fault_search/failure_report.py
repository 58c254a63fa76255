"""Builds the report of a failing run.

A *schedule* records the faults and random choices of a run. *Shrinking* removes as many of them as possible, while the run still fails.
The report says which rows are wrong, which faults and inputs that takes, which changes led there, and how to repeat the run.
The text has a limited length. The derivations and the space-time diagram get the lines that the changes leave over.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from types import TracebackType

from attrs import field, frozen

from bloompy.base.human_readable_text import short_place
from bloompy.base.markup import report_titles, result_cards
from bloompy.base.markup.value_format import cut, one_line
from bloompy.base.notebook_cells import print_as_text, shows_html
from bloompy.base.os_compat.paths import in_shell_quotes
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.runner_signals import is_skip, is_timeout
from bloompy.base.user_code.ownership import is_core_frame
from bloompy.errors import InvariantViolation, NodeStopped, OutcomeMissing
from bloompy.inspection.failures import fault_descriptions
from bloompy.inspection.failures.diagnosis import LEAST_MEANINGS, MAX_FAULT_LINES, Diagnosis, report_length
from bloompy.inspection.failures.explanation import why_lines
from bloompy.inspection.failures.step_text import WIDTH
from bloompy.sim.schedule import Schedule
from bloompy.sim.simulation import Simulation
from bloompy.testing.fault_search import run_display
from bloompy.testing.fault_search.passing_twin import diagnosis_of
from bloompy.testing.fault_search.running import Outcome, Test
from bloompy.testing.fault_search.shrinking import Shrunk

_LEAST_WHY_LINES = 4
"""A derivation that is cut to fewer lines says nothing."""


@frozen(kw_only=True)
class Report:
    """The report of a failing run. `str(report)` is the text that the user sees.

    Attributes:
        origin: a sentence that says how the run was found.
        shrunk: a sentence that says what shrinking did, or "" if there is nothing to tell.
        schedule: the faults and random choices of the run.
        operations: how many operations the test has, and how many of them shrinking left out.
        word: the replay token, or "" if the run cannot be repeated.
        test: pytest's id of the test, or the name of its function.
        diagram: the space-time diagram, as text.
        why: the lines that explain the rows behind the failure.
        faults: a line for each fault, which names the messages that it hit. If this is empty, the schedule's own wording is used.
        under_pytest: whether to show a pytest command that repeats the run. Otherwise a Python call is shown.
        page: the path of the HTML page that shows the run, or "" if there is none.
        note: a warning that the test may have checked too early, or "".
        final_state: the lines that list the last rows of all nodes. Only the run of a model has them.
        arguments: the further arguments that a replay of the test needs, as text with a comma before each.
        call: the Python call that repeats the run, if no test function does.
        is_failure: False for a run that only shows an example. Its report has no section about faults.
        picture: the space-time diagram as HTML. It is drawn only in a notebook.
        error: the first line of the run's error, or "" if `origin` has it.
        diagnosis: the wrong rows, and the changes that led to them. The run of a model has only `meanings`, and no limit of length.
        folded: a sentence that says how to see what the trace leaves out, or "".
        is_minimal: whether shrinking has finished, so that it could remove no further fault.
    """

    origin: str
    schedule: Schedule = field(factory=Schedule)
    word: str
    test: str
    shrunk: str = ""
    operations: tuple[int, int] = (0, 0)
    diagram: str = ""
    why: tuple[str, ...] = ()
    faults: tuple[str, ...] = ()
    under_pytest: bool = False
    page: str = ""
    note: str = ""
    final_state: tuple[str, ...] = ()
    call: str = ""
    is_failure: bool = True
    picture: str = field(default="", repr=False, eq=False)
    error: str = ""
    diagnosis: Diagnosis = field(factory=Diagnosis, repr=False)
    folded: str = ""
    arguments: str = ""
    is_minimal: bool = False

    @fitted_to_stdout
    def __str__(self) -> str:
        return "\n".join(self._lines())

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return result_cards.card(
            "failed" if self.is_failure else "passed", self.origin, result_cards.remarks(self.shrunk), self._sections()
        )

    def _sections(self) -> str:
        """Return the sections of the report as HTML."""
        return result_cards.run_sections(
            wrong=self.diagnosis.wrong,
            changes=self.diagnosis.changes,
            faults=[line.removeprefix("  ") for line in self._fault_lines()] if self.is_failure else [],
            faults_title=self._faults_title,
            picture=self.picture or result_cards.text_picture(self.diagram),
            why=(*self.diagnosis.near_miss, *self.why),
            final_state=self.final_state,
            meanings=self.diagnosis.meanings,
            again=self.again if self.word else "",
        )

    def _lines(self) -> list[str]:
        """Return the lines of the report. Sections without content are left out."""
        diagnosis = self.diagnosis
        head = [
            *(one_line(line) for line in (self.origin, self.shrunk) if line),
            *_section(report_titles.WRONG_ROWS, [f"  {line}" for line in (self.error, *diagnosis.wrong) if line]),
            *_section(self._faults_title, list(self._fault_lines()) if self.is_failure else []),
            *_section(f"{report_titles.STEPS} ({diagnosis.legend})", diagnosis.changes),
        ]
        tail = [
            *([self.folded] if self.folded else []),
            *_section(report_titles.FINAL_STATE, self.final_state),
            *_section(report_titles.REPLAY, [f"  {self.again}"] if self.word else []),
        ]
        why = _section(report_titles.DERIVATIONS, [*diagnosis.near_miss, *self.why])
        diagram = _section(report_titles.DIAGRAM, self.diagram.splitlines())
        meanings = _section(report_titles.MEANINGS, [f"  {line}" for line in diagnosis.meanings])
        if diagnosis.changes:
            room = report_length(self.schedule) - len(head) - len(tail) - 1  # The last line names the page.
            room -= len(meanings[: 1 + LEAST_MEANINGS])
            if room < min(len(why), len(diagnosis.near_miss) + _LEAST_WHY_LINES + 2):
                why = _section(report_titles.DERIVATIONS, diagnosis.near_miss)
            elif room < len(why):
                why = [*why[: room - 1], "  …"]
            if room < len(why) + len(diagram):
                diagram = []
            del meanings[1 + LEAST_MEANINGS + max(room - len(why) - len(diagram), 0) :]
        return [*head, *diagram, *why, *meanings, *tail, *([f"{report_titles.PAGE}: {self.page}"] if self.page else [])]

    @property
    def _faults_title(self) -> str:
        return report_titles.SMALLEST_FAULTS if self.is_minimal and fault_lines(self.schedule) else report_titles.FAULTS

    def _fault_lines(self) -> Iterator[str]:
        """Yield the lines that list the faults and the inputs of the run."""
        faults = [one_line(line) for line in self.faults or fault_lines(self.schedule)] or [fault_descriptions.NO_FAULTS]
        lines = [f"  {number}. {line}" if len(faults) > 1 else f"  {line}" for number, line in enumerate(faults, 1)]
        if self.diagnosis.changes and len(lines) > MAX_FAULT_LINES:
            lines[MAX_FAULT_LINES - 2 : -1] = ["  …"]
        yield from lines
        if self.diagnosis.has_twin:
            yield f"  Without {'the last of these faults' if len(faults) > 1 else 'this fault'}, the run passes."
        yield from [f"  {line}" for line in self.diagnosis.inputs] or _test_decision_lines(self)
        if self.note:
            yield f"  Note: {one_line(self.note)}"

    @property
    def again(self) -> str:
        """The command or Python call that repeats the run."""
        if self.under_pytest:
            return f"pytest {in_shell_quotes(self.test)} --bloompy-replay={self.word}"
        return self.call or f'bloompy.testing.replay({self.test}, "{self.word}"{self.arguments})'


def _section(title: str, lines: Sequence[str]) -> list[str]:
    return [f"{title}:", *lines] if lines else []


def fault_lines(schedule: Schedule) -> list[str]:
    """Return a line for each fault of a schedule. The test's own random choices, skipped operations and settings are left out."""
    return [decision.words for decision in schedule.decisions if decision.kind not in ("skip", "draw", "retry", "play")]


def report_of(
    outcome: Outcome, origin: str, test: str, *, shrunk: str = "", under_pytest: bool = False, function: Test | None = None
) -> Report:
    """Build the report of a failing run.

    Args:
        outcome: the run, with its trace.
        origin: a sentence that says how the run was found.
        test: pytest's id of the test, or the name of its function.
        shrunk: a sentence that says what shrinking did.
        under_pytest: whether to show a pytest command that repeats the run. Otherwise a Python call is shown.
        function: the test itself. With it, the report compares the run with one that lacks the last fault.
    """
    diagnosis = diagnosis_of(outcome, function)
    skipped = sum(decision.kind == "skip" for decision in outcome.schedule.decisions)
    with_node_names = outcome.sim.trace.names.text
    return Report(
        origin=origin,
        shrunk=shrunk,
        schedule=outcome.schedule,
        word=outcome.word,
        test=test,
        operations=(outcome.sim.operation_count, skipped),
        error=_headline(outcome),
        diagnosis=diagnosis,
        folded=outcome.sim.notes.folded_log_note(),
        diagram=_diagram_text(outcome, diagnosis),
        picture=run_display.picture_html(outcome.sim, outcome.error, diagnosis) if shows_html() else "",
        why=tuple(map(with_node_names, why_lines(outcome.sim, outcome.error))),
        faults=tuple(map(with_node_names, fault_descriptions.describe_faults(outcome.schedule, outcome.sim))),
        under_pytest=under_pytest,
    )


def brief_report(outcome: Outcome, origin: str, test: str, obstacle: BaseException, *, under_pytest: bool) -> Report:
    """Build a report with only the faults and the replay token, which runs none of the user's code.

    `obstacle` is the skip or the timeout that has ended the work on the full report. Any other exception is raised again.
    """
    if not (is_skip(obstacle) or is_timeout(obstacle)):
        raise obstacle
    return Report(
        origin=origin,
        shrunk=f"This report is incomplete ({type(obstacle).__name__}: {obstacle}).",
        schedule=outcome.schedule,
        word=outcome.word,
        test=test,
        error=_headline(outcome),
        under_pytest=under_pytest,
    )


def _headline(outcome: Outcome) -> str:
    """Return the first line of a run's error. The place of an invariant loses its folders."""
    if outcome.error is None:
        return ""
    line = run_display.error_text(outcome.sim, outcome.error).partition("\n")[0]
    if isinstance(outcome.error, InvariantViolation):
        place = outcome.error.rule.partition(" at ")[2]
        line = line.replace(place, short_place(place))
    return cut(line, 2 * WIDTH)


def unfinished_fault_note(first: Outcome, shrunk: Outcome) -> str:
    """Return a note if a check of the test failed while a fault was still active. Return "" if no fault was active.

    The test may then have checked too early, and the protocol may be correct.

    Args:
        first: the run that the search has found.
        shrunk: the run that the report shows. A fault counts only if it is active at the end of this run too.
    """
    if first.sim.is_calm or first.sim.failure is not None or not isinstance(first.error, AssertionError | OutcomeMissing | NodeStopped):
        return ""
    shown = _active_faults(shrunk.sim)
    ongoing = [fault for fault, would_end in _active_faults(first.sim).items() if would_end and fault in shown]
    if not ongoing:
        return ""
    fault = first.sim.trace.names.text(ongoing[0])
    return f"{fault} when the test checked. If you expect this result only after the faults, wait for it with sim.must(…)"


def _active_faults(sim: Simulation) -> dict[str, bool]:
    """Describe each fault that is active now, and say whether it would have ended by itself."""
    hosts = sim.hosts.values()
    down = [host for host in hosts if not host.up]
    faults = {f"{host.address} was down": host.restart_plan.ends_fault for host in down}
    faults |= {f"{host.address} was paused": True for host in hosts if any(start <= sim.now < end for start, end in host.pauses)}
    for host in hosts:
        if host.slowdowns is not None:
            faults |= host.slowdowns.active_faults(host.address)
    if ends := [cut.end for cut in sim.network.partitions if cut.start <= sim.now and (cut.end is None or sim.now < cut.end)]:
        faults["a partition had not ended"] = any(end is not None for end in ends)
    return faults


def shrinking_summary(shrunk: Shrunk) -> str:
    """Return a sentence that says what shrinking did, or "" if there is nothing to tell."""
    return shrunk._summary


def report_width() -> int:
    """Return how many columns a report may have: those of the terminal, within sensible limits."""
    return max(60, min(shutil.get_terminal_size((110, 24)).columns, 160))


def shorten_tracebacks(error: BaseException) -> None:
    """Remove bloompy's own frames from the tracebacks of `error` and of its causes.

    If that would leave no frame in any of them, `error` keeps its whole traceback, because the bug may then be ours.
    """
    whole = error.__traceback__
    chain: dict[int, BaseException] = {}
    link: BaseException | None = error
    while link is not None and id(link) not in chain:
        chain[id(link)] = link.with_traceback(_traceback_without_bloompy(link))
        link = link.__cause__ or link.__context__
    if all(shortened.__traceback__ is None for shortened in chain.values()):
        error.with_traceback(whole)


def _traceback_without_bloompy(error: BaseException) -> TracebackType | None:
    """Return a copy of the error's traceback without bloompy's own frames, or None if no frame remains."""
    frames = []
    traceback = error.__traceback__
    while traceback is not None:
        if not is_core_frame(traceback.tb_frame):
            frames.append(traceback)
        traceback = traceback.tb_next
    shortened: TracebackType | None = None
    for entry in reversed(frames):
        shortened = TracebackType(shortened, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    return shortened


def _test_decision_lines(report: Report) -> Iterator[str]:
    """Yield the operations that shrinking left out, and the test's random choices. They stand in if the trace has no inputs."""
    total, skipped = report.operations
    decisions = report.schedule.decisions
    # For a draw or a skip, `at[0]` is the number of the random choice or of the operation.
    drawn = [f"draw {decision.at[0]} returns {decision.value}" for decision in decisions if decision.kind == "draw"]
    if skipped:
        left_out = sorted(int(decision.at[0]) for decision in decisions if decision.kind == "skip")
        yield f"  The failure needs only {total - skipped} of the test's {total} operations (left out: {', '.join(map(str, left_out))})."
    if drawn:
        yield f"  Among the test's random choices, {', '.join(drawn)}, and all others return their smallest value."


def _diagram_text(outcome: Outcome, diagnosis: Diagnosis) -> str:
    """Return the diagram of a run, or "" without a trace. A report has few lines, so the changes of a tick get only one."""
    if not len(outcome.sim.trace):
        return ""
    return run_display.diagram_of(outcome.sim, outcome.error, diagnosis).text(report_width(), note_lines=1)
