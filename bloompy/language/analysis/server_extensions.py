"""Narrows the report of `check` for a subclass of one of bloompy's servers, such as the NameNode.

A server is not meant to be confluent. It takes its requests in one order, and its replicas follow that order. So a rule that only reads
what the server shows needs no further coordination. Messages on the subclass's own channels bypass that order, so their points stay.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from attrs import evolve

from bloompy.base.user_code.ownership import is_our_file
from bloompy.language.analysis.checking import Report
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.interfaces import fed_inputs
from bloompy.language.analysis.lint import Finding
from bloompy.language.analysis.order import Point
from bloompy.language.analysis.point_of_order_explanations import what
from bloompy.language.analysis.rule_authors import is_written_by_user
from bloompy.language.ir.nodes import Program, Rule

_KEY_HINT = "make sure that a key never gets two different rows, which would raise KeyConflict; `<+-` replaces a stored row"
_CLOCK_HINT = "clocks differ between replicas, so if this rule changes replicated state, use the `time` of the request or command"


def is_server(cls: type) -> bool:
    """Return whether one of bloompy's classes is a whole server. Each of those describes itself to the cluster page."""
    return any(hasattr(cls, name) for name in ("__kind__", "__requests__", "__leader__"))


def for_extension(report: Report, bases: Sequence[Program]) -> Report:
    """Return the part of a report on which the author of the subclass can act. `report` already lacks what the `bases` have, too."""
    unordered = _reached_by_own_messages(report.program, bases)
    own_points = [point for point in report.points if is_written_by_user(point.rule)]
    points = [point for point in own_points if _reads(point.rule) & unordered]
    points += [point for point in report.points if not is_written_by_user(point.rule) and _is_caused_by(point, unordered)]
    notes = dict.fromkeys(_notes([point for point in own_points if not _reads(point.rule) & unordered]))
    filled = {rule.head for base in bases for rule in base.rules}
    findings = [finding for finding in report.findings if not _is_about_an_unused_hook(finding, filled)]
    rules = tuple(judged for judged in report.rules if is_written_by_user(judged.rule))
    return evolve(report, rules=rules, points=tuple(points), findings=(*findings, *notes), same=())


def _is_caused_by(point: Point, unordered: set[str]) -> bool:
    return bool(point.rule.scope) and point.collection in unordered


def _reads(rule: Rule) -> set[str]:
    return {reference.collection for reference in references(rule, {})}


def _reached_by_own_messages(program: Program, bases: Sequence[Program]) -> set[str]:
    """Return the channels and inputs that the subclass adds, and all collections that its rules derive from them."""
    inherited = {name for base in bases for name in base.by_name}
    filled = fed_inputs(program)
    added = [collection for collection in program.collections if collection.name not in inherited]
    reached = {each.name for each in added if each.kind in ("channel", "loopback") or each.kind == "input" and each.name not in filled}
    own_rules = [rule for rule in program.rules if is_written_by_user(rule)]
    while further := {rule.head for rule in own_rules if _reads(rule) & reached} - reached:
        reached |= further
    return reached


def _notes(points: Sequence[Point]) -> Iterator[Finding]:
    """Yield a note for each point that one order of the requests does not solve."""
    for point in points:
        if point.kind == "key" and (point.other is None or is_written_by_user(point.other)):
            yield Finding("note", "key", point.collection, what(point), _KEY_HINT, point.span)
        elif point.kind == "clock":
            yield Finding("note", "clock", point.collection, what(point), _CLOCK_HINT, point.span)


def _is_about_an_unused_hook(finding: Finding, filled_by_bases: set[str]) -> bool:
    """Return whether a finding only says that the subclass leaves empty what the server offers it to fill."""
    is_empty = finding.kind == "never-fires" or finding.kind == "never-filled" and finding.collection not in filled_by_bases
    return is_empty and is_our_file(finding.span.file)
