"""Words the steps of a run: what a node received, what it changed and sent, and by which rules."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from attrs import evolve

from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.markup.row_format import RowChange, ValueFormat, row_text, shortened
from bloompy.base.markup.value_format import cut, value_text
from bloompy.engine.provenance.answers import Derivation, Fact, Message, RuleText
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.service_calls import without_serving
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.inspection.failures.run_steps import CAUSES, CHANGES, RowEvent, RunStep, SteppedRun
from bloompy.runtime.recording.trace_events import shown

WIDTH = 140
"""How many columns a line may have."""

ROW_COLUMNS = 100
"""How many columns a row may have."""

_VALUES_COLUMNS = 48
"""How many columns the values of a row may have together, unless each of them is short."""

_SHORT_VALUE_COLUMNS = 16
_GROUP_COLUMNS = 60
_MANY_CAUSES = 4
_LINES_OF_A_STEP = 4
_VIEWS_FOLLOWED = 12
_ROWS_FOLLOWED = 8
_METHODS_OF_A_SERVER = 2
_PREFIXES = {"input": "input ", "insert": "+", "refresh": "+", "delete": "-", "expire": "-", "output": "outputs ", "send": "sends "}


def short_row(run: SteppedRun, fact: Fact, without: int | None = None, *, is_exact: bool = False) -> str:
    """Format a row. Long values lose their middle.

    Args:
        run, fact: the run, and the row.
        without: the position of a column to leave out.
        is_exact: whether floats keep all their digits. Otherwise, time stamps are rounded to milliseconds, and others to 12 digits.
    """
    if fact.words:
        return shortened(fact.words, ROW_COLUMNS)
    row = fact.row if is_exact else _rounded_row(run, fact)
    show = _short_values(run, [value for i, value in enumerate(row) if i != without], shown if is_exact else value_text)
    return shortened(row_text(fact.collection, fact.columns, row, without=without, show=show), ROW_COLUMNS)


def _short_replacement(run: SteppedRun, old_row: PlainRow, fact: Fact) -> str:
    """Format the differences between a row and the one that it has replaced."""
    key_indexes = run.prover(fact).program.schemas[fact.collection].key_indexes
    old = _rounded_row(run, evolve(fact, row=old_row))
    new = _rounded_row(run, fact)
    if old == new:
        old = old_row
        new = fact.row
    change = RowChange(fact.collection, fact.columns, key_indexes, old, new)
    show = _short_values(run, [new[i] for i in (*key_indexes, *change.changed_indexes)], value_text)
    return shortened(change.text(show), ROW_COLUMNS + _SHORT_VALUE_COLUMNS)


def _rounded_row(run: SteppedRun, fact: Fact) -> PlainRow:
    stamps = run.stamps.positions(fact)
    return tuple(round(value, 3) if i in stamps and abs(value) >= 0.1 else value for i, value in enumerate(fact.row))


def _short_values(run: SteppedRun, values: Sequence[object], show: ValueFormat) -> ValueFormat:
    """Return a format that shortens the longest of some values, until all fit together."""
    lengths = [len(run.abbreviated(show(value))) for value in values]
    limit = _VALUES_COLUMNS
    while limit > _SHORT_VALUE_COLUMNS and sum(min(length, limit) for length in lengths) > _VALUES_COLUMNS:
        limit -= 1
    return lambda value: shortened(run.abbreviated(show(value)), limit)


def listing(head: str, texts: Sequence[str], columns: int = WIDTH - 2, counts: Sequence[int] = ()) -> str:
    """Return `head` and as many texts as fit into a line, and count the others. A text may stand for several things, as `counts` says."""
    line = head + texts[0]
    for number, text in enumerate(texts[1:], 1):
        rest = f" and {sum(counts[number:]) or len(texts) - number:,} more"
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
        quiet_s = max((step.time for step in steps if step.having(*CHANGES) or self._fills_table(step)), default=0.0)
        rounds = [step for step in steps if step.time > quiet_s and step.is_repeat]
        latest = {row.kind: row for step in rounds for row in step.having("send")}
        if not latest:
            return []
        ticks = counted(sum(len(step.events) for step in rounds), "tick")
        messages = [self._named(f"{self._row(row.fact)} from {row.fact.node}") for row in latest.values()]
        changed = "only time stamps" if any(step.having("refresh") for step in steps if step.time > quiet_s) else "no table"
        return [listing(f"  after {time_text(quiet_s)}, {ticks} change {changed} and repeat ", messages)]

    def _fills_table(self, step: RunStep) -> bool:
        """Return whether an input of a step goes straight into a table."""
        return any(self._kind(row.fact) == "table" for row in step.having("input"))

    def _kind(self, fact: Fact) -> str:
        return self._run.prover(fact).program.by_name[fact.collection].kind

    def _parts(self, step: RunStep) -> Iterator[str]:
        """Yield the pieces of a step's text. A line may end after each."""
        if step.text:
            groups = self._grouped(self._run.users_events(step.rows) or step.rows)
            forgotten = [self._rows(group) for group in groups]
            columns = WIDTH - self._node_columns - 14
            yield listing(f"{step.text} without ", forgotten, columns, [*map(len, groups)]) if forgotten else step.text
            return
        causes = self._causes(step)
        yield from (f"{cause}," for cause in causes[:-1])
        yield from (f"{cause} →" for cause in causes[-1:])
        refreshes = [row for row in step.having("refresh") if self._importance_of(row)]
        events = [*step.having(*CHANGES), *refreshes, *step.having("send")] or step.having("refresh")
        # A server changes many tables for each request. They would crowd out those of the user's subclass.
        effects = self._grouped(self._run.users_events(events) or events)
        # Different rules may have caused the rows of one group.
        followed = [sorted(group, key=self._importance_of)[-_ROWS_FOLLOWED:] for group in effects]
        rules = ["".join(dict.fromkeys(map(self._rules, group))) for group in followed]
        for number, group in enumerate(effects):
            # Neighbours with the same rules name them once.
            is_shared = rules[number] in rules[number + 1 : number + 2]
            yield self._rows(group) + self._fate(group) + ("" if is_shared else rules[number])
        if not effects:
            # The step may have effects that we do not see. For example, it may renew a soft row, or wake the Python code of a server.
            yield step.awaited or f"no {'other ' if self._fills_table(step) else ''}table changes"
        if step.repeats:
            stamps = "" if all(_exact_rows(repeat) == _exact_rows(step) for repeat in step.repeats) else ", with other time stamps"
            yield f"({len(step.repeats) + 1:,} times until {time_text(step.repeats[-1].time)}{stamps})"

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
                receivers.setdefault(self._payload(event.fact), []).append((self._receiver(event.fact), event.is_lost))
        groups: dict[object, list[RowEvent]] = {}
        for event in events:
            peers = frozenset(receivers[self._payload(event.fact)]) if event.action == "send" else self._origin(event)
            groups.setdefault((event.kind, event.is_pending, event.replaced is None, peers), []).append(event)
        return list(groups.values())

    def _rows(self, group: list[RowEvent]) -> str:
        """Name the important or else the latest rows of a group, and count the others."""
        if group[0].action == "timer":
            return group[0].fact.collection
        # A message to several receivers is one row here. Different rows stay apart, even if their short texts are equal.
        events = {self._payload(event.fact): event for event in group}
        collection = "" if group[0].fact.words else group[0].fact.collection
        texts: dict[str, str] = {}
        for payload in dict.fromkeys(self._payload(event.fact) for event in sorted(group, key=self._importance_of)[::-1]):
            event = events[payload]
            whole = self._row(event.fact) if event.replaced is None else _short_replacement(self._run, event.replaced, event.fact)
            text = whole.removeprefix(collection)
            # Rows can share the name of their collection only if brackets keep them apart.
            if texts and (not text.startswith("(") or sum(map(len, (*texts.values(), text))) > _GROUP_COLUMNS):
                break
            texts[payload] = text
        more = f" and {len(events) - len(texts):,} more" if len(events) > len(texts) else ""
        prefix = _PREFIXES.get(group[0].action, "") if group[0].replaced is None else ""
        return prefix + collection + "".join(texts.get(payload, "") for payload in events) + more

    def _row(self, fact: Fact) -> str:
        return short_row(self._run, fact, self._address_column(fact))

    def _payload(self, fact: Fact) -> str:
        """Return the exact text of a row, without the address of a message."""
        address = self._address_column(fact)
        return fact.collection + shown([value for i, value in enumerate(fact.row) if i != address])

    def _address_column(self, fact: Fact) -> int | None:
        return self._run.prover(fact).program.schemas[fact.collection].address if self._kind(fact) == "channel" else None

    def _receiver(self, fact: Fact) -> str:
        column = self._address_column(fact)
        return fact.node if column is None else str(fact.row[column])

    def _origin(self, event: RowEvent) -> str:
        message = event.message
        if message is None:
            return ""
        return f" from {message.source}" + (f" (sent at {time_text(message.sent)})" if event.late_since is not None else "")

    def _fate(self, group: list[RowEvent]) -> str:
        if group[0].action == "send" and self._kind(group[0].fact) != "stdio":
            return " to " + ", ".join(dict.fromkeys(self._receiver(event.fact) + (" (lost)" if event.is_lost else "") for event in group))
        return " (pending)" if group[0].is_pending else ""

    def _rules(self, event: RowEvent) -> str:
        """Name the rule method of an effect, and then those of the views that it has read, as in " [store ← accept]"."""
        prover = self._run.prover(event.fact)
        derivation = derivation_of(prover, event)
        if derivation is None:
            return f" [{_cause_without_rule(prover, event)}]"
        derivations = [*without_serving(prover, event.fact, (derivation,))]
        for current in derivations:  # The list grows, which makes this a breadth-first search.
            for premise in current.premises:
                # The result of a call has rows of the service as premises. Their rules belong to the step of that node.
                is_view = premise.node == event.fact.node and self._kind(premise) in ("scratch", "temporary", "input", "output")
                if is_view and len(derivations) < _VIEWS_FOLLOWED:
                    derivations += without_serving(prover, premise, prover.derivations(premise))[:1]
        marks: dict[str, str] = {}
        for rule in (current.rule for current in derivations if current.rule is not None and not current.rule.is_served):
            method = rule.label.rpartition(".")[2]
            marks[method] = "!" if rule in self._unusual else marks.get(method, "")
        methods = [method + mark for method, mark in marks.items()]
        if self._run.sim.is_server(event.fact.node):  # The further ones are the same for all requests.
            del methods[_METHODS_OF_A_SERVER:]
        return f" [{' ← '.join(methods)}]" if methods else ""


def _exact_rows(step: RunStep) -> set[object]:
    return {(row.kind, row.fact.row, row.replaced) for row in step.rows if row.action != "timer"}


def _cause_without_rule(prover: Prover, event: RowEvent) -> str:
    """Say what has caused an effect that no single rule has derived."""
    fact = event.fact
    collection = prover.program.by_name[fact.collection]
    batch = prover.batch(fact.tick)
    if event.action == "expire":
        return "expired"
    if collection.schema.key_of(fact.row) in batch.changes.get(fact.collection, {}) or fact.row in batch.events.get(fact.collection, ()):
        return "from outside"
    if event.action == "delete" and collection.kind != "table":
        return "no longer derived"
    return "merged" if collection.schema.lattices else "unknown rule"
