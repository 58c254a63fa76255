"""Words the steps of a run: what a node received, what it changed and sent, and by which rules."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any

from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.markup.value_format import cut, row_text
from bloompy.engine.provenance.answers import Derivation, Fact, Message, RuleText
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.failures.run_steps import CAUSES, CHANGES, RowEvent, RunStep, SteppedRun

WIDTH = 140
"""How many columns a line may have."""

LATE_S = 0.05
"""A message that is older than this when a tick reads it is shown with the time at which it was sent."""

_ROW_COLUMNS = 60
_GROUP_COLUMNS = 40
_MANY_CAUSES = 4
_LINES_OF_A_STEP = 4
_VIEWS_FOLLOWED = 12
_ROWS_FOLLOWED = 8
_METHODS_OF_A_SERVER = 2
_PREFIXES = {"input": "input ", "insert": "+", "refresh": "+", "delete": "-", "expire": "-", "output": "outputs ", "send": "sends "}


def short_row(run: SteppedRun, collection: str, row: PlainRow, without: int | None = None) -> str:
    """Format a row. A long row loses its middle, because logs and sets mostly differ at their end."""
    text = run.abbreviated(row_text(collection, _rounded(tuple(row)), without))
    if len(text) > _ROW_COLUMNS and "'" not in text:  # Quoted texts must keep their spaces.
        text = text.replace(", ", ",")
    half = _ROW_COLUMNS // 2
    return text if len(text) <= _ROW_COLUMNS else f"{text[:half]}…{text[-half:]}"


def _rounded(value: Any) -> Any:
    """Round the floats in a value as `time_text` does, since most of them are times."""
    if type(value) is tuple:
        return tuple(map(_rounded, value))
    return round(value, 3) if type(value) is float and abs(value) >= 0.1 else value


def listing(head: str, texts: Sequence[str], columns: int = WIDTH - 2) -> str:
    """Return `head` and as many texts as fit into a line, and count the others."""
    line = head + texts[0]
    for number, text in enumerate(texts[1:], 1):
        rest = f" and {len(texts) - number:,} more"
        if len(f"{line}, {text}{rest if number < len(texts) - 1 else ''}") > columns:
            return line + rest
        line += f", {text}"
    return line


def derivation_of(prover: Prover, event: RowEvent) -> Derivation | None:
    """Return how a rule has caused a change or a message, or None if no rule did."""
    fact = event.fact
    derivations: Iterable[Derivation] = ()
    if event.action == "delete":
        tick = fact.tick if event.is_pending else fact.tick - 1
        deletions = prover.deletions(tick + 1, fact.collection, fact.row)
        derivations = (Derivation(fact, "next", prover.rule(rule), *prover.premises(tick, match.reads)) for rule, match in deletions)
    elif event.action == "send":
        derivations = prover.sent(fact, Message(fact.node, "", tick=fact.tick))
    elif event.is_pending:
        derivations = prover.asked_for(fact, fact.tick)
    elif event.action in ("insert", "refresh", "output"):
        derivations = prover.derivations(fact, collapse=False)
    return next((derivation for derivation in derivations if derivation.rule is not None), None)


class StepWording:
    """Turns steps into lines.

    Args:
        run: the failing run.
        important: the rows to name if a step has too many to name all, the most important first.
        unusual: the statements that get a "!".
    """

    def __init__(self, run: SteppedRun, important: Sequence[Fact], unusual: Collection[RuleText]) -> None:
        self._run = run
        self._importance = {(fact.collection, fact.row): rank for rank, fact in enumerate(reversed(important), 1)}
        self._unusual = unusual
        self._named = run.abbreviated
        self._node_columns = max((len(self._named(step.node)) for step in run.steps), default=0)

    def lines(self, step: RunStep, follows_gap: bool = False) -> list[str]:
        """Return the lines of a step. `follows_gap` says that changes before it are left out."""
        margin = f"{'⋮' if follows_gap else ' '}{time_text(step.time):>10}  {self._named(step.node):<{self._node_columns}} "
        lines = [margin]
        for part in map(self._named, self._parts(step)):
            if len(lines[-1]) + len(part) >= WIDTH and lines[-1] != margin and len(lines) < _LINES_OF_A_STEP:
                lines.append(" " * (len(margin) + 2))
            lines[-1] += f" {part}"
        return [cut(line, WIDTH) for line in lines]

    def ending(self) -> list[str]:
        """Return one line for the rounds that repeat at the end of the run, or no line if there are none."""
        steps = self._run.steps
        quiet_s = max((step.time for step in steps if step.having(*CHANGES)), default=0.0)
        rounds = [step for step in steps if step.time > quiet_s and step.is_repeat]
        latest = {row.kind: row for step in rounds for row in step.having("send")}
        if not latest:
            return []
        ticks = counted(sum(len(step.events) for step in rounds), "tick")
        messages = [self._named(f"{self._row(row.fact)} from {row.fact.node}") for row in latest.values()]
        changed = "only time stamps" if any(step.having("refresh") for step in rounds) else "no table"
        return [listing(f"  after {time_text(quiet_s)}, {ticks} change {changed} and repeat ", messages)]

    def _parts(self, step: RunStep) -> Iterator[str]:
        """Yield the pieces of a step's text. A line may end after each."""
        if step.text:
            forgotten = [self._rows(group) for group in self._grouped(self._run.users_events(step.rows) or step.rows)]
            yield listing(f"{step.text} without ", forgotten, WIDTH - self._node_columns - 14) if forgotten else step.text
            return
        causes = self._causes(step)
        yield from (f"{cause}," for cause in causes[:-1])
        yield from (f"{cause} →" for cause in causes[-1:])
        refreshes = [row for row in step.having("refresh") if self._importance_of(row)]
        events = [*step.having(*CHANGES), *refreshes, *step.having("send")] or step.having("refresh")
        # A server changes many tables for each request. They would crowd out those of the user's subclass.
        effects = self._grouped(self._run.users_events(events) or events)
        # Different rules may have caused the rows of one group.
        rules = ["".join(dict.fromkeys(map(self._rules, group[-_ROWS_FOLLOWED:]))) for group in effects]
        for number, group in enumerate(effects):
            # Neighbours with the same rules name them once.
            is_shared = rules[number] in rules[number + 1 : number + 2]
            yield self._rows(group) + self._fate(group) + ("" if is_shared else rules[number])
        if not effects:
            yield "nothing else changes" if step.having("input") else "no effect"
        if step.repeats:
            yield f"({len(step.repeats) + 1:,} times until {time_text(step.repeats[-1].time)})"

    def _causes(self, step: RunStep) -> list[str]:
        """Name the inputs, messages and timers of a step. Of many messages, as after a pause, only one of each channel has its sender."""
        groups = self._grouped(step.having(*CAUSES))
        if len(groups) <= _MANY_CAUSES:
            return [self._rows(group) + self._origin(group[0]) for group in groups]
        by_kind: dict[object, list[list[RowEvent]]] = {}
        for group in groups:
            by_kind.setdefault(group[0].kind, []).append(group)
        texts = []
        for alike in by_kind.values():
            group = max(alike, key=lambda group: max(map(self._importance_of, group)))
            others = sum(map(len, alike)) - len(group)
            texts.append(self._rows(group) + self._origin(group[0]) + (f" and {others:,} more" if others else ""))
        return texts

    def _importance_of(self, event: RowEvent) -> int:
        return self._importance.get((event.fact.collection, event.fact.row), 0)

    def _grouped(self, events: Iterable[RowEvent]) -> list[list[RowEvent]]:
        """Group the events that differ only in their rows. A message is grouped with others only if they have the same peers."""
        events = list(events)
        receivers: dict[str, list[tuple[str, bool]]] = {}
        for event in events:
            if event.action == "send":
                receivers.setdefault(self._row(event.fact), []).append((self._receiver(event.fact), event.is_lost))
        groups: dict[object, list[RowEvent]] = {}
        for event in events:
            peers = frozenset(receivers[self._row(event.fact)]) if event.action == "send" else self._origin(event)
            groups.setdefault((event.kind, event.is_pending, peers), []).append(event)
        return list(groups.values())

    def _rows(self, group: list[RowEvent]) -> str:
        """Name the important or else the latest rows of a group, and count the others."""
        if group[0].action == "timer":
            return group[0].fact.collection
        texts = list(dict.fromkeys(self._row(event.fact) for event in group))
        shown: list[str] = []
        for text in dict.fromkeys(self._row(event.fact) for event in sorted(group, key=self._importance_of)[::-1]):
            if shown and sum(len(row) - len(group[0].fact.collection) for row in (*shown, text)) > _GROUP_COLUMNS:
                break
            shown.append(text)
        first, *others = sorted(shown, key=texts.index)
        more = f" and {len(texts) - len(shown):,} more" if len(texts) > len(shown) else ""
        values = "".join(text.removeprefix(group[0].fact.collection) for text in others)
        return _PREFIXES.get(group[0].action, "") + first + values + more

    def _row(self, fact: Fact) -> str:
        collection = self._run.prover(fact).program.by_name[fact.collection]
        return short_row(self._run, fact.collection, fact.row, collection.schema.address if collection.kind == "channel" else None)

    def _receiver(self, fact: Fact) -> str:
        column = self._run.prover(fact).program.schemas[fact.collection].address
        return fact.node if column is None else str(fact.row[column])

    def _origin(self, event: RowEvent) -> str:
        message = event.message
        if message is None:
            return ""
        return f" from {message.source}" + (f" (sent at {time_text(message.sent)})" if event.fact.time - message.sent > LATE_S else "")

    def _fate(self, group: list[RowEvent]) -> str:
        if group[0].action == "send":
            return " to " + ", ".join(dict.fromkeys(self._receiver(event.fact) + (" (lost)" if event.is_lost else "") for event in group))
        return " (pending)" if group[0].is_pending else ""

    def _rules(self, event: RowEvent) -> str:
        """Name the rule method of an effect, and then those of the views that it has read, as in " [store ← accept]"."""
        prover = self._run.prover(event.fact)
        derivation = derivation_of(prover, event)
        if derivation is None:
            return " [expired]" if event.action == "expire" else " [from outside]"
        derivations = [derivation]
        for current in derivations:  # The list grows, which makes this a breadth-first search.
            for premise in current.premises:
                is_view = prover.program.by_name[premise.collection].kind in ("scratch", "temporary", "input", "output")
                if is_view and len(derivations) < _VIEWS_FOLLOWED:
                    derivations += prover.derivations(premise)[:1]
        marks: dict[str, str] = {}
        for rule in filter(None, (current.rule for current in derivations)):
            method = rule.label.rpartition(".")[2]
            marks[method] = "!" if rule in self._unusual else marks.get(method, "")
        methods = [method + mark for method, mark in marks.items()]
        if self._run.sim.is_server(event.fact.node):  # The further ones are the same for all requests.
            del methods[_METHODS_OF_A_SERVER:]
        return f" [{' ← '.join(methods)}]"


def input_lines(run: SteppedRun) -> list[str]:
    """Return a line that lists the rows which the test has inserted and its calls, or no line if there are none."""
    nodes: dict[tuple[float, str], list[str]] = {}
    for step in run.steps:
        texts = [short_row(run, event.fact.collection, event.fact.row) for event in run.users_events(step.having("input"))]
        if step.text and not step.is_fault and " -> " not in step.text:
            texts.append(cut(step.text, _ROW_COLUMNS))
        for text in texts:
            nodes.setdefault((step.time, text), []).append(step.node)
    inputs = [f"{text} at {'/'.join(names)} ({time_text(time)})" for (time, text), names in nodes.items()]
    return [listing(f"{counted(len(inputs), 'input')}: ", inputs)] if inputs else []
