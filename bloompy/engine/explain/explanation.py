"""The result of `explain()`: data classes that describe how a program is evaluated, and their rendering as text and HTML.

An `Explanation` has a `StratumPlan` for each stratum, and a stratum has a `RulePlan` for each rule. A rule has a `DriverPlan`
for each kind of change that triggers it. That change is called the plan's *driver*. Each `DriverPlan` has a list of `StepPlan`s.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from textwrap import wrap

from attrs import field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.markup import html_markup
from bloompy.base.plain_text import fitted_to_stdout

_WIDTH = 110
"""The column at which the text of a rule is wrapped."""
_HOTTEST = 10
"""The number of slowest rules that the profile lists."""


@frozen
class Counts:
    """The profiler's measurements for a rule, or for one of its plans.

    Attributes:
        runs: how often the rule was evaluated.
        rows_in: the number of changed rows that triggered it.
        rows_out: the number of rows that it derived. Duplicates and rows that already existed count too, unless the rule's own code filters
            them out.
        seconds: the time spent in the rule.
    """

    runs: int = 0
    rows_in: int = 0
    rows_out: int = 0
    seconds: float = 0.0

    def __add__(self, other: Counts) -> Counts:
        return Counts(self.runs + other.runs, self.rows_in + other.rows_in, self.rows_out + other.rows_out, self.seconds + other.seconds)

    def __str__(self) -> str:
        return f"{counted(self.runs, 'run')}, {counted(self.rows_in, 'row')} in, {self.rows_out:,} out, {duration(self.seconds)}"


def duration(seconds: float) -> str:
    """Format a time with three significant digits, in s, ms or µs."""
    for unit, factor in (("s", 1.0), ("ms", 1e3)):
        if seconds * factor >= 1:
            return f"{seconds * factor:.3g} {unit}"
    return f"{seconds * 1e6:.3g} µs"


@frozen
class StepPlan:
    """One step of a plan, such as a scan, an index lookup or a test.

    Attributes:
        text: what the step does, in words.
        line: the line in the user's file that the step evaluates, or 0 if there is none.
        inner: the steps of each `any(…)` in the step's condition.
        warning: why the step reads many rows for each changed row although it looks like a lookup, or "".
        cheaper: an expression that can replace the step's test and avoids this, or "" if none is known.
    """

    text: str
    line: int = 0
    inner: tuple[StepPlan, ...] = ()
    warning: str = ""
    cheaper: str = ""


@frozen
class DriverPlan:
    """The plan that a rule follows for one kind of change.

    Attributes:
        driver: the change that triggers the plan, such as "Δlink".
        steps: the steps of the plan. There are none if this entry only reports counts.
        counts: the profiler's measurements, or None without profiling.
    """

    driver: str
    steps: tuple[StepPlan, ...] = ()
    counts: Counts | None = None


@frozen
class RulePlan:
    """All plans of one rule.

    Attributes:
        label: the name of the rule's method, as "Class.method".
        place: the rule's file and line.
        text: the source text of the statement.
        head: the collection that the rule fills.
        note: a remark on how the rule is evaluated, or "".
        drivers: one plan for each kind of change that triggers the rule.
    """

    label: str
    place: str
    text: str
    head: str
    note: str
    drivers: tuple[DriverPlan, ...]

    @property
    def counts(self) -> Counts:
        """The sum of the measurements of all plans."""
        return sum((driver.counts for driver in self.drivers if driver.counts is not None), Counts())


@frozen
class IndexPlan:
    """An index of a relation.

    Attributes:
        columns: the names of the indexed columns.
        users: the rules and plans that read the index.
        made: whether the index exists yet. An index is built when it is first read.
    """

    columns: tuple[str, ...]
    users: tuple[str, ...]
    made: bool


@frozen
class RelationPlan:
    """A description of one relation.

    Attributes:
        kind: how long its rows last, such as "table" or "scratch, standing". Standing rows persist between ticks.
        columns: its schema, as text.
        rows: its current number of rows.
    """

    name: str
    kind: str
    columns: str
    rows: int
    indexes: tuple[IndexPlan, ...] = ()


@frozen
class StratumPlan:
    """A stratum: a group of relations that depend on each other, together with the rules that fill them.

    Attributes:
        number: the stratum's position in the order of evaluation, from 1.
        title: the names of its relations. If the stratum derives messages, pending changes or violations, the title says so instead.
        recursive: whether a relation in the stratum depends on itself.
        upkeep: how the rows are updated from tick to tick, in words.
        bulk: a text that says whether numpy can fill the relations when there are many rows, and if not, why not.
    """

    number: int
    title: str
    relations: tuple[RelationPlan, ...]
    rules: tuple[RulePlan, ...]
    recursive: bool
    upkeep: str
    bulk: str = ""


@frozen
class Explanation:
    """A description of how a program, or a part of it, is evaluated. Print it, or display it in a notebook.

    Attributes:
        program: the name of the program's class.
        part: the collection or rule that was asked for, or None for the whole program.
        given: the relations that get their rows from outside the strata: tables, inputs, messages and timers.
        strata: the strata, in the order of evaluation.
        notes: sentences that say how the end of a tick handles pending changes, messages and invariants.
        ticks: the number of ticks that the profile covers, or None without profiling.
    """

    program: str
    part: str | None
    given: tuple[RelationPlan, ...]
    strata: tuple[StratumPlan, ...]
    notes: tuple[str, ...] = ()
    ticks: int | None = field(default=None)

    @fitted_to_stdout
    def __str__(self) -> str:
        return "\n".join(_text(self))

    def __repr__(self) -> str:
        return str(self)

    def _repr_html_(self) -> str:
        """Return the explanation as HTML for notebooks, with strata and rules that can be folded."""
        return html_markup.framed(*_html(self))

    @property
    def rules(self) -> tuple[RulePlan, ...]:
        """All rules, in the order of evaluation."""
        return tuple(rule for stratum in self.strata for rule in stratum.rules)

    def hottest(self) -> list[tuple[float, RulePlan]]:
        """Return the rules that took time in the profile, slowest first. Each entry is a pair (share of the total time, rule)."""
        timed = sorted((rule for rule in self.rules if rule.counts.seconds > 0), key=lambda rule: -rule.counts.seconds)
        total = sum(rule.counts.seconds for rule in timed)
        return [(rule.counts.seconds / total, rule) for rule in timed]

    @property
    def summary(self) -> str:
        """One line that gives the numbers of rules and strata."""
        summary = f"{self.program}: {counted(len(self.rules), 'rule')} in {counted(len(self.strata), 'stratum', 'strata')}"
        return summary if self.part is None else f"{summary} (only {self.part})"


# --- text -------------------------------------------------------------------------------------------------------


def _text(explanation: Explanation) -> Iterator[str]:
    """Yield the lines of the whole explanation."""
    yield explanation.summary
    yield from _profile_text(explanation)
    if explanation.given:
        yield "\ngiven"
        for relation in explanation.given:
            yield from _relation_text(relation)
    for stratum in explanation.strata:
        yield f"\nstratum {stratum.number}: {stratum.title}"
        yield from (f"  {line}" for line in _stratum_remarks(stratum))
        for relation in stratum.relations:
            yield from _relation_text(relation)
        for rule in stratum.rules:
            yield from _rule_text(rule)
    if explanation.notes:
        yield "\nat the end of the tick"
        yield from (f"  {note}" for note in explanation.notes)


def _profile_text(explanation: Explanation) -> Iterator[str]:
    """Yield the lines of the profile, with a bar for each of the slowest rules. Without profiling, yield nothing."""
    if explanation.ticks is None:
        return
    hottest = explanation.hottest()
    total = sum(rule.counts.seconds for _, rule in hottest)
    yield f"\nprofile of {counted(explanation.ticks, 'tick')}: {duration(total)} in rules"
    for share, rule in hottest[:_HOTTEST]:
        yield f"  {share:4.0%} {'█' * round(share * 20):20} {rule.label}, {rule.place.rpartition('/')[2]}: {rule.counts}"


def _stratum_remarks(stratum: StratumPlan) -> Iterator[str]:
    """Yield the lines that say how a stratum is updated, and whether numpy can fill it."""
    yield f"{'recursive; ' if stratum.recursive else ''}{stratum.upkeep}"
    if stratum.bulk:
        yield stratum.bulk


def _relation_text(relation: RelationPlan) -> Iterator[str]:
    """Yield one line for a relation, and one for each of its indexes."""
    yield f"  {relation.name} ({relation.columns}): {relation.kind}, {counted(relation.rows, 'row')}"
    for index in relation.indexes:
        yield f"    {_index_text(index)}"


def _index_text(index: IndexPlan) -> str:
    not_built = "" if index.made else " (not yet made)"
    return f"index by {', '.join(index.columns)}{not_built}: {', '.join(index.users) or 'unused'}"


def _rule_text(rule: RulePlan) -> Iterator[str]:
    """Yield the lines of a rule: its name and place, its source text, and the steps of each plan."""
    yield f"\n  {rule.label}, {rule.place}{_counts_suffix(rule.counts)}"
    for line in rule.text.splitlines():
        continued = " " * (len(line) - len(line.lstrip()) + 6)
        yield from wrap(line, _WIDTH, initial_indent="    ", subsequent_indent=continued, break_long_words=False, break_on_hyphens=False)
    if rule.note:
        yield f"    {rule.note}"
    for driver in rule.drivers:
        yield f"    {driver.driver}{_counts_suffix(driver.counts)}"
        yield from _steps_text(driver.steps, "      ")


def _steps_text(steps: Iterable[StepPlan], indent: str) -> Iterator[str]:
    """Yield one line for each step, followed by its inner steps with a deeper indentation."""
    for step in steps:
        yield f"{indent}{step.text}"
        yield from (f"{indent}  ! {remark}" for remark in _step_remarks(step))
        yield from _steps_text(step.inner, f"{indent}  ")


def _step_remarks(step: StepPlan) -> Iterator[str]:
    """Yield the lines that say why a step is slow, and what to write instead."""
    if step.warning:
        yield step.warning
    if step.cheaper:
        yield f"a cheaper form is {step.cheaper}"


def _counts_suffix(counts: Counts | None) -> str:
    """Return the measurements in brackets, to append to a line. Return "" if nothing was measured."""
    return f"  [{counts}]" if counts is not None and counts.runs else ""


# --- HTML -------------------------------------------------------------------------------------------------------


def _html(explanation: Explanation) -> Iterator[str]:
    """Yield the HTML fragments of the whole explanation."""
    shares = {id(rule): share for share, rule in explanation.hottest()}
    yield html_markup.bold_paragraph(explanation.summary)
    if explanation.ticks is not None:
        hottest = explanation.hottest()[:_HOTTEST]
        lines = [html_markup.line([_bar_cell(share), *map(html_markup.cell, _profile_cells(rule))]) for share, rule in hottest]
        headings = ("", "rule", "runs", "rows in", "rows out", "time")
        yield html_markup.table(f"profile of {counted(explanation.ticks, 'tick')}", headings, lines)
    if explanation.given:
        yield html_markup.folded("given", html_markup.listed(map(_relation_html, explanation.given)))
    for stratum in explanation.strata:
        remarks = "".join(map(html_markup.quiet, _stratum_remarks(stratum)))
        relations = html_markup.listed(map(_relation_html, stratum.relations))
        rules = "".join(_rule_html(rule, shares.get(id(rule))) for rule in stratum.rules)
        title = f"stratum {stratum.number}: {stratum.title}"
        yield html_markup.folded(title, remarks + relations + rules, opened=len(explanation.strata) <= 8)
    if explanation.notes:
        yield html_markup.folded("at the end of the tick", html_markup.listed(map(html_markup.safe, explanation.notes)))


def _relation_html(relation: RelationPlan) -> str:
    """Return a relation and the list of its indexes as HTML."""
    heading = html_markup.fact(f"{relation.name} ({relation.columns})", f"{relation.kind}, {counted(relation.rows, 'row')}")
    if not relation.indexes:
        return heading
    return heading + html_markup.listed(html_markup.safe(_index_text(index)) for index in relation.indexes)


def _rule_html(rule: RulePlan, share: float | None) -> str:
    """Return a rule and its plans as a foldable HTML block. `share` is the rule's share of the profiled time, if it took any."""
    beside = html_markup.safe(f"{rule.place}{_counts_suffix(rule.counts)}") + (f" {_bar(share)}" if share is not None else "")
    inside = html_markup.rule(rule.text) + (html_markup.quiet(rule.note) if rule.note else "")
    for driver in rule.drivers:
        inside += html_markup.folded(f"{driver.driver}{_counts_suffix(driver.counts)}", _steps_html(driver.steps), opened=True)
    return html_markup.folded(rule.label, inside, beside=beside)


def _steps_html(steps: Sequence[StepPlan]) -> str:
    """Return the steps as a numbered HTML list, with nested lists for inner steps."""
    if not steps:
        return ""
    items = ""
    for step in steps:
        remarks = "".join(map(html_markup.quiet, _step_remarks(step)))
        items += f"<li{_tooltip(step)}>{html_markup.safe(step.text)}{remarks}{_steps_html(step.inner)}</li>"
    return f"<ol>{items}</ol>"


def _tooltip(step: StepPlan) -> str:
    """Return an HTML attribute that shows the step's source line, or "" if the step has none."""
    return f" title='line {step.line}'" if step.line else ""


def _bar_cell(share: float) -> str:
    return f"<td>{_bar(share)}</td>"


def _bar(share: float) -> str:
    """Return an HTML bar whose width shows a share between 0 and 1."""
    return f"<span class='heat' style='width:{share * 80:.0f}px' title='{share:.1%}'></span>"


def _profile_cells(rule: RulePlan) -> tuple[str, ...]:
    """Return the texts of a rule's row in the profile table."""
    counts = rule.counts
    return rule.label, f"{counts.runs:,}", f"{counts.rows_in:,}", f"{counts.rows_out:,}", duration(counts.seconds)
