"""Finds the rows behind a failure: wrong rows, missing rows and stale rows. A test report lists the same rows under `why:`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice

from attrs import field, frozen

from bloompy.engine.provenance.answers import Derivation, Fact, Why
from bloompy.errors import BloomError, DeadLetter, InvariantViolation, NoProgress
from bloompy.inspection.failures.explanation import failure_subjects
from bloompy.inspection.failures.stale_rows import stale_row_note
from bloompy.inspection.ui.run.missing_row_guess import guess_missing_row
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import SimulationProvenance
from bloompy.sim.violation_witnesses import witnesses_of

WRONG = 6
"""At most this many rows behind a violated invariant are shown, since a sum may depend on thousands of rows."""

type Lack = tuple[str, str, str]
"""A missing row: the node, the row as text, and the reason why it is missing."""


@frozen(eq=False)
class FailureRows:
    """The rows at which the explanation of a failure starts.

    Attributes:
        wrong: the rows that led to the failure, oldest first.
        missing: the rows that are missing.
        refused: the derivations of a wrong row whose tick was rolled back. They are stored here because the trace does not have the row.
        pauses: an explanation for each stale row. A row is stale if it exists only because its node has not ticked for a while.
    """

    wrong: Sequence[Fact] = ()
    missing: Sequence[Lack] = ()
    refused: Mapping[Fact, tuple[Derivation, ...]] = field(factory=dict)
    pauses: Mapping[Fact, str] = field(factory=dict)


def failure_rows_of(sim: SimulationCore, error: BaseException | None, cluster: SimulationProvenance) -> FailureRows:
    """Return the rows behind a simulation's failure. The result is empty without an error, a trace, or a known cause.

    Args:
        sim: the simulation.
        error: the error that ended it, or None.
        cluster: its provenance.
    """
    if error is None or not len(sim.trace):
        return FailureRows()
    with sim.turn:
        if isinstance(error, InvariantViolation):
            wrong = latest_facts(witnesses_of(sim, error, cluster))
            return FailureRows(wrong, pauses=_stale_notes(sim, wrong))
        answers = [reason.answer for reason in failure_subjects(sim, error)]
        present = [answer for answer in answers if isinstance(answer, Why)]
        lacks = [(answer.node, answer.label, str(answer)) for answer in answers if not isinstance(answer, Why)]
        if not answers and isinstance(error, NoProgress):
            lacks = list(_row_missing_for_goal(sim, error, cluster))
        wrong = [answer.root for answer in present]
        if isinstance(error, DeadLetter):
            return FailureRows(wrong, lacks, {answer.root: answer.derivations[answer.root] for answer in present[:1]})
        return FailureRows(wrong, lacks, pauses=_stale_notes(sim, wrong))


def latest_facts(facts: Sequence[Fact]) -> list[Fact]:
    """Choose at most `WRONG` facts, and return them oldest first.

    The latest fact of each table is chosen first. If that gives fewer than `WRONG` facts, the other facts are added, latest first.
    """
    facts = sorted(facts, key=lambda fact: fact.time)
    of_each_table = {(fact.node, fact.collection): fact for fact in facts}
    shown = set(islice(dict.fromkeys((*of_each_table.values(), *reversed(facts))), WRONG))
    return [fact for fact in facts if fact in shown]


def _stale_notes(sim: SimulationCore, facts: Sequence[Fact]) -> dict[Fact, str]:
    return {fact: text for fact in facts if (text := stale_row_note(sim, fact))}


def _row_missing_for_goal(sim: SimulationCore, error: NoProgress, cluster: SimulationProvenance) -> Iterator[Lack]:
    """Yield the missing row that probably kept a goal from being reached, if one can be found."""
    try:
        if (missing_row := guess_missing_row(cluster, sim, error)) is not None:
            answer = sim.why_not(*missing_row)
            yield answer.node, answer.label, str(answer)
    except BloomError:  # for example, the row belongs to a module whose derivations are not available
        return
