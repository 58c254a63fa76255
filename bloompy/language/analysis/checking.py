"""Find out, before a program runs, whether the order of messages can change its results.

On the command line, write `bloompy check module:Class`. A *point of order* is a place in a rule where the order of messages matters.
`docs/lattices.md` explains the results and what they assume.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from attrs import field, frozen

from bloompy.base.notebook_cells import print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.source_span import Span
from bloompy.errors import UsageError
from bloompy.language.analysis import point_of_order_explanations, report_format
from bloompy.language.analysis.check_results import Accepted, CheckResults, Judged
from bloompy.language.analysis.collection_behavior import CONSTANT, OUTSIDE, CollectionBehaviors
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.generated_collections import SourceProgram
from bloompy.language.analysis.lint import Finding, lint
from bloompy.language.analysis.nonmonotone_reasons import Obstacle, is_compilers_read, obstacles
from bloompy.language.analysis.order import OrderAnalysis, Point, order
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.analysis.stratification import closure_of
from bloompy.language.analysis.written_migrations import without_migration_bookkeeping
from bloompy.language.compiler.quoting.one_line_source import rule_source_text
from bloompy.language.ir.nodes import Program, Rule


class Report(CheckResults):
    """The result of `check`: monotone rules, points of order, warnings and notes. Print it, or display it in a notebook."""

    @fitted_to_stdout
    def __str__(self) -> str:
        return report_format.text(self)

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return report_format.html(self)

    def data(self) -> dict[str, Any]:
        """Return the whole report as values that JSON can encode."""
        return {
            "program": self.program.name,
            "confluent": self.confluent,
            "ok": self.ok,
            "rules": [self._rule(judged) for judged in self.rules],
            "points": [self._point(point) for point in self.points],
            "findings": [_finding(finding) for finding in self.findings],
            "accepted": [{"name": entry.name, "reason": entry.reason, **self._accepted(entry.what)} for entry in self.accepted],
            "loaded_before": list(self.loaded),
            "same_in_every_run": list(self.same),
            "allowed_in_vain": list(self.unused),
            "collections": {name: sorted(nature) or ["constant"] for name, nature in self.natures.of.items()},
        }

    def _rule(self, judged: Judged) -> dict[str, Any]:
        """Return the JSON form of a rule, with the reasons why it is not monotone."""
        because = [{"kind": obstacle.kind, "collection": obstacle.collection, **_place(obstacle.span)} for obstacle in judged.obstacles]
        text = rule_source_text(judged.rule, self.program)
        return {"rule": judged.rule.label, "text": text, **_place(judged.rule.span), "monotone": not because, "because": because}

    def _point(self, point: Point) -> dict[str, Any]:
        """Return the JSON form of a point of order."""
        return {
            "kind": point.kind,
            "rule": point.rule.label,
            "collection": point.collection,
            "about": self.about[id(point)],
            **_place(point.span),
            "what": point_of_order_explanations.what(point),
            "why": point_of_order_explanations.why(point),
            "remedy": point_of_order_explanations.remedy(point),
            "way": [{"collection": step.collection, **_place(step.rule.span if step.rule else None)} for step in point.way],
            "kept_by": [{"rule": rule.label, **_place(rule.span)} for rule in point.seen],
        }

    def _accepted(self, issue: Point | Finding) -> dict[str, Any]:
        """Return the JSON form of an accepted point or warning."""
        return self._point(issue) if isinstance(issue, Point) else _finding(issue)


def check(program: type[Any] | Program, allow: Iterable[str] | Mapping[str, str] = (), changing: Collection[str] = ()) -> Report:
    """Analyse a program.

        report = check(Cart)
        assert report.confluent, report

    Args:
        program: a Bloom class, or its IR.
        allow: the points of order that you accept. Pass a list of names, or a dict from names to reasons.
            Name a collection, a rule ("Class.method", or just "method"), a collection in one rule ("collection@method"), or an inner
            module. The name of a module accepts every point in it.
        changing: tables into which your program inserts rows at any time. If no rule fills a table and it is not listed here, `check`
            assumes that it is complete before the first message arrives.

    Raises:
        UsageError: a name in `changing` is not a table of the program.
    """
    source = SourceProgram.of(program if isinstance(program, Program) else program.program_ir)
    ir = without_migration_bookkeeping(source.program)
    for name in changing:
        if name not in ir.by_name or ir.by_name[name].kind != "table":
            raise UsageError(f"{ir.name} has no table {name!r}", hint="pass the name of one of the program's tables")
    one_input = not isinstance(program, Program) and program.__batching__() != "all"
    analysis = order(ir, changing, source.remote, one_input)
    reasons = dict(allow) if isinstance(allow, Mapping) else dict.fromkeys(allow, "")
    about = _subjects(ir, analysis)
    allowlist = _Allowlist(reasons, about)
    points = tuple(point for point in analysis.points if not allowlist.takes(point))
    linted = lint(ir, analysis.behaviors, None if isinstance(program, Program) else program)
    findings = tuple(finding for finding in linted if finding.level == "note" or not allowlist.takes(finding))
    filled = {rule.head for rule in ir.rules}
    tables = [table.name for table in ir.collections if table.kind == "table" and table.name != "dead_letter"]
    loaded = tuple(name for name in tables if name not in filled and name not in changing)
    rules = tuple(_judged(ir))
    unused = tuple(name for name in reasons if name not in allowlist.used)
    unaffected = tuple(_unaffected_tables(ir, points, analysis.behaviors)) if points else ()
    return Report(ir, rules, points, findings, tuple(allowlist.accepted), loaded, unaffected, unused, analysis.behaviors, about)


def _judged(program: Program) -> Iterator[Judged]:
    """Yield each rule that the user wrote, with the reasons why it is not monotone.

    The compiler turns a subquery such as `len(…)` into a rule of its own. The reasons found in a subquery are reported for the rule that
    contains the subquery.
    """
    subqueries = {rule.head: rule for rule in program.rules if rule.head and program.by_name[rule.head].form}

    def all_obstacles(rule: Rule) -> Iterator[Obstacle]:
        for name in {reference.collection: None for reference in references(rule, program.schemas)}:
            yield from all_obstacles(subqueries[name]) if name in subqueries else ()
        for obstacle in obstacles(rule, program):
            if obstacle.collection not in subqueries or not is_compilers_read(obstacle.kind, program.by_name[obstacle.collection]):
                yield obstacle

    for rule in program.rules:
        if rule.head and rule.statement >= 0 and rule.head not in subqueries and not is_served(rule):
            yield Judged(rule, tuple(all_obstacles(rule)))


@frozen
class _Allowlist:
    """Matches points of order and warnings against the `allow` argument of `check`.

    Attributes:
        reasons: maps each entry of `allow` to its reason, or to "".
        about: maps `id(point)` to the table or input whose state the point depends on.
        accepted: the points and warnings that have matched so far.
        used: the entries of `allow` that have matched so far.
    """

    reasons: Mapping[str, str]
    about: Mapping[int, str]
    accepted: list[Accepted] = field(factory=list)
    used: set[str] = field(factory=set)

    def takes(self, issue: Point | Finding) -> bool:
        """Return whether an entry of `allow` matches this point or warning. If so, record the match in `accepted` and `used`."""
        label = issue.rule.label if isinstance(issue, Point) else issue.rule
        method = label.rpartition(".")[2]
        collections = {issue.collection, self.about.get(id(issue), issue.collection)}
        # Collect every name under which the user could have allowed this issue.
        names = {*collections, *filter(None, (label, method))}
        names |= set(_prefixes(issue.rule.module if isinstance(issue, Point) else ""))
        names |= {f"{collection}@{rule_name}" for collection in collections for rule_name in (label, method) if rule_name}
        matching = [name for name in self.reasons if name in names]
        if matching:
            self.used.update(matching)
            self.accepted.append(Accepted(issue, matching[0], self.reasons[matching[0]]))
        return bool(matching)


def _subjects(program: Program, analysis: OrderAnalysis) -> dict[int, str]:
    """Map `id(point)` to the table or input under which reports group each point of order."""
    sources: dict[str, list[str]] = {collection.name: [] for collection in program.collections}
    for rule in program.rules:
        if rule.head and rule.operator != "<~":
            sources[rule.head] += [read.reference.collection for read in analysis.behaviors.reads(rule)]
    return {id(point): _subject(point, program, analysis.behaviors, sources) for point in analysis.points}


def _subject(point: Point, program: Program, natures: CollectionBehaviors, sources: Mapping[str, list[str]]) -> str:
    """Return the nearest changing table or input that a point of order depends on. Reports group the points by this name.

    `sources` maps each collection to the changing collections that its rules read. The function searches this graph breadth-first.
    """
    if point.kind == "clock" and point.collection in ("now", "step", "rand"):
        return "the clock" if point.collection != "rand" else "chance"
    queue = [point.collection]
    for name in queue:
        kind = program.by_name[name].kind
        if natures.of[name] != CONSTANT and (kind == "table" or (kind in OUTSIDE and not sources[name])):
            return name
        queue += [source for source in sources[name] if source not in queue]
    return point.collection


def _prefixes(module: str) -> list[str]:
    """Return the name of an inner module and of each module around it. For "a.b", these are "a" and "a.b"."""
    parts = module.split(".") if module else []
    return [".".join(parts[: i + 1]) for i in range(len(parts))]


def _unaffected_tables(program: Program, points: Collection[Point], natures: CollectionBehaviors) -> Iterable[str]:
    """Yield the non-constant tables that no point of order can affect. Effects spread through local rules and through messages."""
    # A KeyConflict rolls back a whole tick, so a possible conflict affects every table.
    if any(point.kind == "key" for point in points):
        return
    reads = [(rule.head, {reference.collection for reference in references(rule, program.schemas)}) for rule in program.rules]
    point_heads = (point.rule.head for point in points)
    affected = closure_of(point_heads, lambda reached: (head for head, read_names in reads if read_names & reached))
    for table in program.collections:
        if table.kind == "table" and table.name not in affected and natures.of[table.name] != CONSTANT and table.name != "dead_letter":
            yield table.name


def _finding(finding: Finding) -> dict[str, Any]:
    """Return the JSON form of a warning or note."""
    fields = {"level": finding.level, "kind": finding.kind, "collection": finding.collection, "rule": finding.rule}
    return {**fields, **_place(finding.span), "message": finding.message, "hint": finding.hint}


def _place(span: Span | None) -> dict[str, Any]:
    """Return the JSON fields of a source position, with the column counted from 1. Return no fields if the position is unknown."""
    return {"file": span.file, "line": span.line, "column": span.characters()[0] + 1} if span is not None and span.line else {}
