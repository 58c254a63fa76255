"""Explains a failing run: finds the rows behind the error, and asks the simulation why they exist or are missing.

The failure report shows the answers as text, and the HTML page of the run shows them too. The modules in `failure_causes` find the rows.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice
from typing import Any

from attrs import frozen

from bloompy.engine.provenance.answer_rendering import why_not_text, why_text
from bloompy.engine.provenance.answers import Why, WhyNot
from bloompy.engine.provenance.folding import folded_why, folded_why_not
from bloompy.errors import (
    BloomError,
    ClusterViolation,
    DeadLetter,
    InvariantViolation,
    NoProgress,
    OutcomeMissing,
    ViewsDiffer,
)
from bloompy.inspection.failures.failed_assertions import RowQuestion, questions_for_assert, questions_for_function
from bloompy.inspection.failures.missed_messages import with_missed_messages, with_unread_message
from bloompy.inspection.failures.poison_messages import explain_dead_letter
from bloompy.inspection.failures.stale_rows import stale_row_note
from bloompy.inspection.failures.violating_replies import questions_for_history
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import cluster_of
from bloompy.sim.traces.cross_node_provenance import CrossNodeProvenance
from bloompy.sim.violation_witnesses import witnesses_of

MAX_ROWS = 2
"""A failure is explained by at most this many rows."""
_MAX_LINES = 24
"""The report shows at most this many lines of each explanation."""

type Fact = tuple[str, str, Any]
"""A row and where it belongs: (node, collection, row)."""


@frozen
class FailureSubject:
    """A row behind a failure, with its explanation.

    Attributes:
        answer: why the row exists, or why it is missing.
        call: the Python call that returns this answer, as text to show to the user.
    """

    answer: Why | WhyNot
    call: str


def failure_subjects(sim: SimulationCore, error: BaseException | None) -> Iterator[FailureSubject]:
    """Yield the explanations of at most two rows behind a failure.

    Such a row may have violated an invariant, made a condition false, caused a key conflict, or given a client a wrong reply.
    Yield nothing for other failures, or if the simulation has no trace.
    """
    if not len(sim.trace):
        return
    if isinstance(error, DeadLetter):
        if error.letter is None:
            return
        address, collection, row = error.letter
        # The trace shows the replicas of a partition as one node.
        shown = sim.hosts[address].shown_as or sim.hosts[address]
        answers = explain_dead_letter(cluster_of(sim), (shown.address, collection, row), sim.now, error.__cause__)
        for why in islice(answers, MAX_ROWS):
            yield FailureSubject(why, f"sim.why{(why.root.node, why.root.collection, why.root.row)!r}")
        return
    for method, fact in islice(_questions_for_error(sim, error), MAX_ROWS):
        try:
            answer = getattr(sim, method)(*fact)
            if isinstance(answer, WhyNot):
                _, _, row = fact
                answer = with_unread_message(cluster_of(sim), answer, row)
            yield FailureSubject(answer, f"sim.{method}{fact!r}")
        except BloomError:  # Some rows cannot be explained, such as a row of a module whose derivation is unknown.
            continue


def why_lines(sim: SimulationCore, error: BaseException | None) -> tuple[str, ...]:
    """Return the explanations of a failure as lines of text, for the section "why" of the report."""
    lines: list[str] = []
    for reason in failure_subjects(sim, error):
        stale_note = stale_row_note(sim, reason.answer.root) if isinstance(reason.answer, Why) else ""
        lines += explanation_lines(cluster_of(sim), reason, stale_note)
    return tuple(lines)


def _questions_for_error(sim: SimulationCore, error: BaseException | None) -> Iterator[tuple[str, Fact]]:
    """Yield the questions that explain `error`. Each is the name of a method of the simulation, "why" or "why_not", and a row."""
    if isinstance(error, InvariantViolation):
        yield from (("why", (fact.node, fact.collection, fact.row)) for fact in witnesses_of(sim, error))
    elif isinstance(error, OutcomeMissing) and error.asked is not None:
        yield "why_not", error.asked
    elif isinstance(error, ViewsDiffer):
        # No row is missing, or the branch above would have applied. So the first difference has a surplus row.
        node, view, _, surplus = error.differences[0]
        yield "why", (node, view, surplus[0])
    else:
        yield from (
            (question.method_name, (question.node, question.collection, question.row)) for question in _questions_for_condition(sim, error)
        )


def _questions_for_condition(sim: SimulationCore, error: BaseException | None) -> Iterator[RowQuestion]:
    """Yield questions about the rows behind a condition that the test wrote: an `assert`, a history check, `sim.must` or `sim.always`."""
    if isinstance(error, NoProgress | ClusterViolation):
        condition = error.goal if isinstance(error, NoProgress) else error.check
        return questions_for_function(condition) if condition is not None else iter(())
    return chain(questions_for_history(sim, error), questions_for_assert(error)) if isinstance(error, AssertionError) else iter(())


def explanation_lines(cluster: CrossNodeProvenance, reason: FailureSubject, stale_note: str = "") -> Iterator[str]:
    """Yield the indented lines of one explanation, with notes about missed messages and stale rows. A long explanation is cut off."""
    answer = reason.answer
    if isinstance(answer, Why):
        why = folded_why(answer)
        is_folded = why is not answer
        head, *lines = why_text(with_missed_messages(cluster, why)).splitlines()
        lines = [head, f"  {stale_note}", *lines] if stale_note else [head, *lines]
    else:
        why_not = folded_why_not(answer)
        is_folded = why_not is not answer
        lines = why_not_text(why_not).splitlines()
    yield from (f"  {line}" for line in lines[:_MAX_LINES])
    if len(lines) > _MAX_LINES:
        yield f"  … {len(lines) - _MAX_LINES} more lines: {reason.call}"
    elif is_folded:
        start, _, end = reason.call.rpartition(")")
        yield f"  … all steps: {start}{'' if start.endswith('(') else ', '}unfold=True){end}"
