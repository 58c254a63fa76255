"""Ranks the steps of a failing run by how much they tell about the failure.

Each *clue* is a list of steps, the most telling first, such as the changes of one table from the last to the first. A clue gives its
weight to its first step, half of it to the second, a third to the third, and so on. The steps with the highest sums are shown.
No clue is enough alone. For example, the derivation of a wrong row leaves out all that failed to happen.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence

from bloompy.engine.provenance.answers import Fact, RuleText
from bloompy.inspection.failures.run_steps import CHANGES, RowEvent, RunStep, SteppedRun
from bloompy.inspection.failures.step_text import derivation_of
from bloompy.inspection.failures.wrong_rows import WrongRows
from bloompy.language.ir.nodes import Rule
from bloompy.runtime.recording.trace_events import Event

type Clue = tuple[float, Iterable[RunStep]]
"""A weight, and steps with the most telling first."""

_MAX_ANCESTORS = 300
_MAX_WRONG_ROWS = 4
_MAX_FAULTS = 10
_MAX_EVALUATIONS = 200_000
"""Unusual statements are not looked for if that could take more evaluations of a statement than this."""

_CERTAIN = 40.0
_STRONG = 4.0
_MEDIUM = 2.0
_WEAK = 1.0
_FAINT = 0.3


def ancestors(run: SteppedRun, facts: Iterable[Fact]) -> list[Fact]:
    """Return some facts and those from which they were derived, nearest first."""
    queue = list(dict.fromkeys(facts))[:_MAX_ANCESTORS]
    seen = set(queue)
    for fact in queue:
        for derivation in run.prover(fact).derivations(fact)[:1]:
            premises = [premise for premise in derivation.premises if premise not in seen][: _MAX_ANCESTORS - len(queue)]
            seen.update(premises)
            queue += premises
    return queue


def causes_of(run: SteppedRun, wrong: WrongRows, is_sudden: bool) -> list[Fact]:
    """Return the rows that led to the wrong rows, or to the deletion of the missing ones, nearest first.

    `is_sudden` says that the run's last changes have caused the failure, so that their causes count too.
    """
    missing = {(node, fact.collection, fact.row) for node, fact in wrong.missing}
    deletions = (change for step in reversed(run.steps) for change in step.having("delete"))
    changes = [change for change in deletions if (change.fact.node, change.fact.collection, change.fact.row) in missing]
    if is_sudden:
        last_changes = next(filter(None, (step.having(*CHANGES) for step in reversed(run.steps))), [])
        changes += {change.kind: change for change in last_changes}.values()
    derivations = (derivation_of(run.prover(change.fact), change) for change in changes[: 2 * _MAX_WRONG_ROWS])
    return ancestors(run, [*wrong.present, *(premise for derivation in derivations if derivation for premise in derivation.premises)])


def unusual_statements(run: SteppedRun, twin: SteppedRun) -> dict[RuleText, RunStep]:
    """Return the statements that derive a row in a run but never in its passing twin, each with a step in which it does."""
    unusual: dict[RuleText, RunStep] = {}
    if sum(len(either.prover(event).program.rules) for either in (run, twin) for event in either.ticks()) > _MAX_EVALUATIONS:
        return unusual
    for step in run.steps:
        for event in step.events if step.is_news and not step.text else ():
            prover = run.prover(event)
            for rule in prover.program.rules:
                if rule.kind == "rule" and prover.rule(rule) not in unusual and _fires(run, event, rule):
                    unusual[prover.rule(rule)] = step
    for event in twin.ticks():
        prover = twin.prover(event)
        for rule in prover.program.rules:
            if rule.kind == "rule" and prover.rule(rule) in unusual and _fires(twin, event, rule):
                del unusual[prover.rule(rule)]
    return unusual


def _fires(run: SteppedRun, tick: Event, rule: Rule) -> bool:
    if rule.operator == "=":  # A temporary is only a part of a statement.
        return False
    prover = run.prover(tick)
    return next(prover.query(rule).matches(prover.replay.at(tick.step), prover.batch(tick.step), None, ()), None) is not None


def ranked_steps(
    run: SteppedRun, twin: SteppedRun | None, wrong: WrongRows, causes: Sequence[Fact], notable: Iterable[RunStep]
) -> list[RunStep]:
    """Return the steps that are worth a line, the most telling first.

    Args:
        run, twin: the failing run, and a passing run with one fault less, if there is one.
        wrong: the rows behind the failure.
        causes: the rows from which they were derived, nearest first.
        notable: the steps with a near miss or an unusual statement.
    """
    news = [step for step in run.steps if step.is_news]
    clues = [*_wrong_row_clues(run, news, wrong, causes), *_fault_clues(run, news)]
    clues += [(_STRONG, [step]) for step in notable]
    usual = {twin.content(event) for step in twin.steps for event in step.rows} if twin is not None else set()
    if twin is not None:
        differences = _steps_by(news, lambda event: event.action in CHANGES and run.content(event) not in usual and event.kind)
        clues += [(_WEAK, steps) for steps in differences]
    scores = _scores(clues)
    for step, score in _scores(_change_clues(news, wrong)).items():
        # A step that changes many tables is not as many times more telling.
        is_usual = bool(step.rows) and all(run.content(event) in usual for event in step.having(*CHANGES) or step.rows)
        scores[step] += min(score, _MEDIUM if is_usual else 2 * _STRONG)
    for step in filter(_is_dull, scores):
        scores[step] *= _FAINT
    return sorted(scores, key=lambda step: (-scores[step], -step.time))


def _scores(clues: Iterable[Clue]) -> dict[RunStep, float]:
    scores: dict[RunStep, float] = defaultdict(float)
    for weight, steps in clues:
        for rank, step in enumerate(dict.fromkeys(steps), 1):
            scores[step] += weight / rank
    return scores


def _is_dull(step: RunStep) -> bool:
    """Return whether a node only ignores an input, fills in its defaults at its first start, or repeats a message on a timer."""
    if step.text or step.having("receive"):
        return False
    if step.having("input"):
        return not step.having("send", *CHANGES)
    return step.is_repeat or step.events[0].incarnation == step.events[0].step == 1


def _steps_by(steps: Iterable[RunStep], key_of: Callable[[RowEvent], Hashable]) -> Iterable[list[RunStep]]:
    """Group steps by the keys of their row events. An event with a false key does not count."""
    groups: dict[Hashable, list[RunStep]] = {}
    for step in steps:
        for key in filter(None, map(key_of, step.rows)):
            groups.setdefault(key, []).append(step)
    return groups.values()


def _change_clues(news: list[RunStep], wrong: WrongRows) -> Iterator[Clue]:
    """Yield the latest changes of each table, the latest messages of each channel, and the rare kinds of steps."""
    latest = news[::-1]
    yield _MEDIUM, latest
    yield _MEDIUM, (step for step in latest if step.text and not step.is_fault)
    yield from ((_WEAK, steps) for steps in _steps_by(latest, lambda event: event.action in CHANGES and event.kind))
    yield from ((_FAINT, steps) for steps in _steps_by(latest, lambda event: event.action in ("input", "send") and event.kind))
    for steps in _steps_by(latest, lambda event: (event.fact.node, event.fact.collection) in wrong.read and event.kind):
        yield _WEAK, steps
    alike: dict[frozenset[object], list[RunStep]] = {}
    for step in latest:
        alike.setdefault(frozenset((event.action, event.fact.collection) for event in step.rows), []).append(step)
    yield from ((_WEAK / len(steps), [step]) for steps in alike.values() for step in steps)


def _wrong_row_clues(run: SteppedRun, news: list[RunStep], wrong: WrongRows, causes: Sequence[Fact]) -> Iterator[Clue]:
    """Yield the steps that derived the wrong rows, that changed such rows anywhere, and that mention their values."""
    step_of = {event.fact: step for step in run.steps for event in step.rows if event.action != "forget"}
    deriving = [step_of[fact] for fact in causes if fact in step_of]
    yield 2 * _STRONG, deriving
    for fact in wrong.facts[:_MAX_WRONG_ROWS]:
        yield _STRONG, [step for step in reversed(news) if any(event.fact.row == fact.row for event in step.having("input", *CHANGES))]
    cells = dict.fromkeys(cell for fact in (wrong.facts or causes)[:_MAX_WRONG_ROWS] for cell in zip(fact.columns, fact.row, strict=True))
    for cell in cells:
        steps = [step for step in news if _mention(step.rows, cell)]
        changing = [step for step in steps if _mention(step.having(*CHANGES), cell)]
        # The rarer a value is, the more it says.
        for mentions in (steps, changing):
            yield from ((min(_MEDIUM, _CERTAIN / len(mentions) / len(cells)), [step]) for step in mentions)


def _mention(events: Iterable[RowEvent], cell: tuple[str, object]) -> bool:
    """Return whether one of the rows has a column with this name and value."""
    return any(cell in zip(event.fact.columns, event.fact.row, strict=True) for event in events)


def _fault_clues(run: SteppedRun, news: list[RunStep]) -> Iterator[Clue]:
    """Yield the faults, the steps around them, and the steps whose messages were lost or late."""
    faults = [step for step in reversed(news) if step.is_fault and step.text != "the faults end"]
    yield from ((_CERTAIN, [fault]) for fault in faults[:_MAX_FAULTS])
    yield _STRONG, news[-1:]
    for fault in faults[:_MAX_FAULTS]:
        position = news.index(fault)
        yield _MEDIUM, [step for step in reversed(news[:position]) if fault.node in ("", step.node) and step.having(*CHANGES)]
        later = [step for step in news[position:] if not step.text]
        yield _STRONG, [step for step in later if fault.node in ("", step.node) and step.having(*CHANGES)]
        yield _MEDIUM, [step for step in later if any(event.message and event.message.source == fault.node for event in step.rows)]
    for cut in run.sim.trace.partitions:
        yield _MEDIUM, [step for step in news if cut.end is not None and step.time >= cut.end]
    yield from ((_WEAK, steps) for steps in _steps_by(news, lambda event: event.is_lost and event.kind))
    for steps in _steps_by(news, lambda event: event.late_since is not None and event.kind):
        yield _MEDIUM, steps
