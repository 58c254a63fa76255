"""Says in rows what is wrong at the end of a failing run.

An invariant has witnesses. For a condition of the test, we know the collections that it read. We compare them between the nodes, or
with the *twin*: a passing run that has one fault less.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from types import CodeType

from attrs import Factory, define

from bloompy.base.human_readable_text import short_place
from bloompy.engine.provenance.answers import Fact, Why
from bloompy.errors import ClusterViolation, DeadLetter, InvariantViolation, NoProgress, UsageError
from bloompy.errors.rule_notes import rule_lines
from bloompy.inspection.failures.explanation import failure_subjects
from bloompy.inspection.failures.run_steps import SteppedRun
from bloompy.inspection.failures.stale_rows import stale_row_note
from bloompy.inspection.failures.step_text import WIDTH, listing, short_row
from bloompy.sim.violation_witnesses import witnesses_of

_FEW_ROWS = 3
"""More differences from the twin than this say only that the runs have parted."""

_MAX_LINES = 4


@define
class WrongRows:
    """The rows behind a failure.

    Attributes:
        lines: the rows in words.
        present: the rows that a node has, and perhaps should not have.
        missing: the rows that a node lacks. Each item has that node, and the row at another node or in the twin.
        read: the collections that the failed condition has read, as (node, collection).
        has_why_not: whether the report can say why a row is missing.
    """

    lines: list[str] = Factory(list)
    present: list[Fact] = Factory(list)
    missing: list[tuple[str, Fact]] = Factory(list)
    read: list[tuple[str, str]] = Factory(list)
    has_why_not: bool = False

    @property
    def facts(self) -> list[Fact]:
        """The present and the missing rows."""
        return list(dict.fromkeys([*self.present, *(fact for _, fact in self.missing)]))


def wrong_rows(run: SteppedRun, error: BaseException, twin: SteppedRun | None) -> WrongRows:
    """Return the rows behind the error that ended a run."""
    wrong = WrongRows()
    if isinstance(error, InvariantViolation):
        wrong.present = sorted(witnesses_of(run.sim, error), key=lambda fact: -fact.time)
        wrong.lines = _holdings(run, wrong.present)
    else:
        recorded = _collections_read(run, error)
        wrong.read = _readable(run, recorded or _collections_named(run, error))
        held = {place: run.facts(*place) for place in wrong.read}
        compared = _compare_nodes(run, held, wrong, twin if isinstance(error, NoProgress) else None)
        if not compared and twin is not None:
            _compare_with_twin(run, held, twin, wrong)
        if not wrong.lines:
            _ask_the_condition(run, error, wrong)
        wrong.lines[_MAX_LINES - 1 :] = []
        others = {place: facts for place, facts in held.items() if place[1] not in compared}
        unnamed = {place: facts for place, facts in others.items() if not facts or not set(facts) <= set(wrong.present)}
        wrong.lines += _contents(run, unnamed, "the test read" if recorded else "at the end,")
    if not wrong.lines and isinstance(error, ClusterViolation):
        # The check has read no collection, so the test has probably collected these rows with a callback.
        # A callback runs after the check of its own tick, so they need not be from the very last tick.
        outputs = next(filter(None, (step.having("output") for step in reversed(run.steps))), [])
        wrong.lines = _holdings(run, [event.fact for event in outputs], "gave the last output:")
    wrong.lines[_MAX_LINES:] = []
    for fact in wrong.present[:_FEW_ROWS] if isinstance(error, InvariantViolation | ClusterViolation) else ():
        if note := stale_row_note(run.sim, fact):
            wrong.lines.append(f"{short_row(run, fact)}: {note}")
    return wrong


def _collections_read(run: SteppedRun, error: BaseException) -> list[tuple[str, str]]:
    """Return the collections that the failed condition reads. For an `assert`, return those that the test read after the last event."""
    sim = run.sim
    if not isinstance(error, NoProgress | ClusterViolation | AssertionError):
        return []
    if isinstance(error, NoProgress) and error.goal is not None:
        sim.notes.reads.clear()
        with suppress(Exception):  # The goal may fail with an error, as it did in the run.
            error.goal()
    return sim.notes.reads_at_failure if isinstance(error, ClusterViolation) else sim.notes.latest_reads()


def _collections_named(run: SteppedRun, error: BaseException) -> list[tuple[str, str]]:
    """Guess what a condition reads from the names in its code, at all nodes. Reads through `node.program` are not recorded."""
    if not isinstance(error, NoProgress | ClusterViolation):
        return []
    condition = error.goal if isinstance(error, NoProgress) else error.check
    nodes = dict.fromkeys(event.node for event in run.ticks())
    return [(node, name) for name in _names_in(getattr(condition, "__code__", None)) for node in nodes]


def _readable(run: SteppedRun, reads: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """Keep the reads of collections whose rows we know. A node that has crashed since its last tick no longer has that tick's rows."""
    latest = {event.node: event.kind for step in run.steps for event in step.events if event.kind in ("tick", "crash", "restart")}
    return [
        (node, name)
        for node, name in reads
        if latest.get(node) == "tick"
        if (collection := run.cluster.program_of(node).by_name.get(name)) and collection.kind != "input"
    ]


def _names_in(code: object) -> list[str]:
    """Return the attributes and global names that a function's code uses, also in its comprehensions."""
    return [*code.co_names, *(name for constant in code.co_consts for name in _names_in(constant))] if isinstance(code, CodeType) else []


def _compare_nodes(run: SteppedRun, held: dict[tuple[str, str], list[Fact]], wrong: WrongRows, twin: SteppedRun | None) -> set[str]:
    """Add the rows in which the nodes differ to `wrong`. Return the names of their collections.

    If the `twin` has reached its goal although its nodes differ in the same way, that difference is no mistake.
    """
    holders_in_twin: dict[object, list[str]] = {}
    for place in held:
        with suppress(UsageError):  # The twin may not have started this node.
            for fact in twin.facts(*place) if twin is not None else ():
                holders_in_twin.setdefault((fact.collection, fact.row), []).append(fact.node)
    by_row: dict[object, list[Fact]] = {}
    for facts in held.values():
        for fact in facts:
            by_row.setdefault((fact.collection, fact.row), []).append(fact)
    differences: dict[tuple[tuple[str, ...], tuple[str, ...]], list[Fact]] = {}
    for copies in sorted(by_row.values(), key=len):
        holders = tuple(fact.node for fact in copies)
        if holders_in_twin.get((copies[0].collection, copies[0].row)) == list(holders):
            continue
        if others := tuple(node for node, name in held if name == copies[0].collection and node not in holders):
            differences.setdefault((holders, others), []).append(copies[0])
    texts = _distinct_texts(run, [fact for facts in differences.values() for fact in facts])
    for (holders, others), facts in differences.items():
        tail = f"; {' and '.join(others)} {'does' if len(others) == 1 else 'do'} not"
        head = f"{' and '.join(holders)} {'has' if len(holders) == 1 else 'have'} "
        wrong.lines.append(listing(head, [texts[fact] for fact in facts], WIDTH - 2 - len(tail)) + tail)
        wrong.present.append(facts[0])
        wrong.missing.append((others[0], facts[0]))
    return {fact.collection for facts in differences.values() for fact in facts}


def _compare_with_twin(run: SteppedRun, held: dict[tuple[str, str], list[Fact]], twin: SteppedRun, wrong: WrongRows) -> None:
    """Add the rows in which the run differs from its twin to `wrong`, if they are few."""
    surplus: list[Fact] = []
    lacking: list[Fact] = []
    for (node, collection), facts in held.items():
        with suppress(UsageError):  # The twin may not have started this node.
            expected = twin.facts(node, collection, run.sim.now)
            surplus += _except(run, facts, expected)
            lacking += _except(run, expected, facts)
    if 0 < len(surplus) + len(lacking) <= _FEW_ROWS:
        wrong.present += surplus
        wrong.missing += [(fact.node, fact) for fact in lacking]
        differences = [*_holdings(run, surplus, beside=lacking), *_holdings(run, lacking, "lacks", beside=surplus)]
        wrong.lines.append(listing("compared with the run with one fewer fault, ", differences))


def _ask_the_condition(run: SteppedRun, error: BaseException, wrong: WrongRows) -> None:
    """Add the rows to `wrong` that the error names, or that the source of the condition points to."""
    if isinstance(error, DeadLetter) and (lines := rule_lines(error.__cause__ or error)):
        rule, at, place = lines[0].partition(" at ")
        wrong.lines += [rule + at + (place and short_place(place)), *lines[1 : 1 + _FEW_ROWS]]
    for subject in failure_subjects(run.sim, error):
        answer = subject.answer
        if not isinstance(answer, Why):
            wrong.lines.append(f"{answer.node} lacks {answer.label}")
            wrong.has_why_not = True
        elif answer.root.tick > run.prover(answer.root).replay.last:  # The tick was rolled back.
            wrong.lines += _holdings(run, [answer.root], "fails on")
        else:
            rows_at_end = [fact.row for fact in run.facts(answer.root.node, answer.root.collection)]
            verb = "has" if answer.root.row in rows_at_end else "had"
            # The message of a service reads as a sentence, such as "book returns 7".
            wrong.lines += _holdings(run, [answer.root], "saw that" if answer.root.words else verb)
            wrong.present.append(answer.root)


def _except(run: SteppedRun, facts: list[Fact], others: list[Fact]) -> list[Fact]:
    other_rows = set(map(run.stamps.blanked, others))
    return [fact for fact in facts if run.stamps.blanked(fact) not in other_rows]


def _holdings(run: SteppedRun, facts: list[Fact], verb: str = "has", beside: Iterable[Fact] = ()) -> list[str]:
    """Return a text for each node, which lists its rows among `facts`. The reader must be able to tell them from the rows `beside`."""
    texts = _distinct_texts(run, [*facts, *beside])
    by_node: dict[str, list[str]] = {}
    for fact in facts:
        by_node.setdefault(fact.node, []).append(texts[fact])
    return [listing(f"{node} {verb} ", texts) for node, texts in by_node.items()]


def _contents(run: SteppedRun, held: dict[tuple[str, str], list[Fact]], head: str) -> list[str]:
    """Return lines with the newest rows of some collections. Each line begins with `head`."""
    lines: list[str] = []
    for (node, collection), facts in held.items():
        rows = [short_row(run, fact).removeprefix(collection) for fact in reversed(facts)]
        text = listing(f"{node}.{collection}: ", rows or ["empty"], WIDTH // 2 - 10)
        if lines and len(lines[-1]) + len(text) < WIDTH - 4:
            lines[-1] += f"; {text}"
        else:
            lines.append(f"{head} {text}")
    return lines


def _distinct_texts(run: SteppedRun, facts: list[Fact]) -> dict[Fact, str]:
    """Return the text of each row. Rows that would look alike, such as 0.3 and 0.1 + 0.2, get all their digits."""
    texts = {fact: short_row(run, fact) for fact in facts}
    rows_by_text: dict[str, set[object]] = {}
    for fact, text in texts.items():
        rows_by_text.setdefault(text, set()).add(fact.row)
    return {fact: short_row(run, fact, is_exact=True) if len(rows_by_text[text]) > 1 else text for fact, text in texts.items()}
