"""Formats the results of `check` as text or HTML.

The text begins with a short list of what needs attention, and then explains each point of order at its source line. A *point of order* is
a place in a rule where the order of messages can change a result.
"""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from textwrap import wrap

from bloompy.base.human_readable_text import counted
from bloompy.base.markup import html_markup
from bloompy.base.notebook_cells import cell_name
from bloompy.base.os_compat.paths import relative_path
from bloompy.base.source_span import Span
from bloompy.language.analysis.check_results import CheckResults
from bloompy.language.analysis.lint import Finding
from bloompy.language.analysis.order import Point, Way
from bloompy.language.analysis.point_of_order_explanations import remedy, what, why
from bloompy.language.compiler.quoting.enclosing_lines import with_enclosing_lines
from bloompy.language.ir.program import Program, shown_name

_WIDTH = 120
_MAX_SUMMARY_ITEMS = 12
"""The list of what needs attention shows at most this many items."""
_SCAN_SOURCE = re.compile(r"\s+in\s+self[\w.]+")
"""Matches the ` in self.c` that follows the variable of a `for`."""

# --- text -------------------------------------------------------------------------------------------------------


def text(report: CheckResults) -> str:
    """Return the report as text for a terminal."""
    lines = [headline(report), *_wrapped(verdict(report), ""), ""]
    if not report.ok:
        lines += [*_summary(report), ""]
    for name, points in report.groups.items():
        lines += [*_group(report, name, points), ""]
    for title, findings in (("Warnings", report.warnings), ("Notes", [finding for finding in report.findings if finding.level == "note"])):
        if findings:
            lines += [title, *_findings(findings), ""]
    if not report.extends_server:
        lines += _rules(report)
    lines += _accepted(report)
    return "\n".join(lines).rstrip()


def headline(report: CheckResults) -> str:
    """Return the first line of the report: the program's name, and the counts of its points, warnings, notes and monotone rules."""
    monotone = sum(not judged.obstacles for judged in report.rules)
    notes = len(report.findings) - len(report.warnings)
    parts = [counted(len(report.points), "point") + " of order", counted(len(report.warnings), "warning"), counted(notes, "note")]
    parts.append(f"{monotone} of {counted(len(report.rules), 'rule')} monotone")
    return f"{report.program.name}: {', '.join(parts)}"


def verdict(report: CheckResults) -> str:
    """Return one sentence that says whether the order of messages can change the program's results."""
    if report.points and all(point.kind == "key" for point in report.points):
        return "The order of messages can only cause a KeyConflict: if two different rows have the same key, the later one is rejected."
    if report.points:
        return "The final tables or the messages sent may depend on the order, grouping or repetition of the messages that arrive."
    if report.extends_server:
        return "The server puts its requests in order, and your rules have no other unresolved points of order."
    if not report.confluent:
        return "Your own rules have no unresolved points of order, but the inherited rules do."
    if any(isinstance(accepted.what, Point) for accepted in report.accepted):
        return "Confluent, provided that you have dealt with the accepted points in some other way."
    return "Confluent: the order, grouping and repetition of messages change neither the final tables nor what is sent."


def _summary(report: CheckResults) -> Iterator[str]:
    """Yield the list of what makes the check fail: the warnings, the groups of points, and the unused entries of `allow`."""
    items = [f"warning at {place(finding.span)}: {finding.message}" for finding in report.warnings]
    for name, points in report.groups.items():
        where = f"{'at' if len(points) == 1 else 'starting at'} {place(points[0].span)}"
        items.append(f"{name}: {counted(len(points), 'point')} of order, {where} ({what(points[0])})")
    items += map(_unused_entry, report.unused)

    yield "Needs attention"
    for item in items[:_MAX_SUMMARY_ITEMS]:
        yield from _wrapped(item, "  - ", "    ")
    if len(items) > _MAX_SUMMARY_ITEMS:
        yield f"  - and {len(items) - _MAX_SUMMARY_ITEMS} more, listed below"
    if report.points:
        yield "Each point is explained below. To accept points that are harmless, pass their collection or rule to --allow."


def _unused_entry(name: str) -> str:
    """Return the sentence about an entry of `allow` that matched nothing."""
    return f"{name!r} matches no point of order or warning, so remove it from the allow list"


def _group(report: CheckResults, name: str, points: Sequence[Point]) -> Iterator[str]:
    """Yield the lines for one group of points. The first point of each kind is explained in full, and the others get one line each."""
    kind = report.program.by_name[name].kind if name in report.program.by_name else ""
    yield f"{name}{f' ({kind})' if kind else ''}: {counted(len(points), 'point')} of order"
    explained_kinds: set[str] = set()
    for point in points:
        if point.kind in explained_kinds:
            continue
        explained_kinds.add(point.kind)
        yield from _point(point, report.program)
        for other in points:
            if other.kind == point.kind and other is not point:
                yield f"      also {place(other.span)}: {what(other)}"


def _point(point: Point, program: Program) -> Iterator[str]:
    """Yield the lines that explain one point: its source, the path of the messages, the reason, and the remedy."""
    yield f"  {place(point.span)}: {what(point)}   [{point.kind}, {point.rule.label}]"
    yield from (f"      {line}" for line in caret(point.span))
    for number, line in enumerate(with_enclosing_lines(point.rule, program).splitlines()):
        yield f"      {'    ' if number else 'in: '} {printable(line)}"
    if point.way:
        yield from _wrapped(f"via: {way(point.way)}", "      ", "           ")
    yield from _wrapped(f"why: {why(point)}", "      ", "           ")
    if point.seen:
        shown = ", ".join(f"{rule.head} at {place(rule.span)}" for rule in point.seen[:3])
        yield from _wrapped(
            f"intermediate results are stored or sent by these rules: {shown}{', …' if len(point.seen) > 3 else ''}",
            "      ",
            "           ",
        )
    yield from _wrapped(f"fix: {remedy(point)}", "      ", "           ")


def way(steps: Way) -> str:
    """Return a dataflow path as one line, such as "request → pending (line 12)"."""
    lines = (f" (line {step.rule.span.line})" if step.rule is not None and step.rule.span.line else "" for step in steps)
    return " → ".join(f"{shown_name(step.collection)}{line}" for step, line in zip(steps, lines, strict=True))


def _findings(findings: Iterable[Finding]) -> Iterator[str]:
    """Yield the lines for warnings or notes. A hint is shown only for the first finding of its kind."""
    shown_hints: set[str] = set()
    for finding in findings:
        yield f"  {place(finding.span)}: {finding.message}   [{finding.kind}]"
        if finding.level == "warning":
            yield from (f"      {line}" for line in caret(finding.span))
        # Hints of the kind "only-grows" are an exception. They can differ from table to table, so each different hint is shown.
        hint_key = finding.hint if finding.kind == "only-grows" else finding.kind
        if hint_key not in shown_hints:
            shown_hints.add(hint_key)
            yield f"      hint: {finding.hint}"


def _rules(report: CheckResults) -> Iterator[str]:
    """Yield the section that lists each non-monotonic rule, and why it is not monotone."""
    non_monotone = [judged for judged in report.rules if judged.obstacles]
    if non_monotone:
        yield "Rules that are not monotone"
        for judged in non_monotone:
            because = ", ".join(dict.fromkeys(map(str, judged.obstacles)))
            yield from _wrapped(f"{place(judged.rule.span)}: {judged.rule.label} {because}", "  ", "      ")
        yield ""


def _accepted(report: CheckResults) -> Iterator[str]:
    """Yield the closing lines: the assumptions, the unaffected tables, and what each entry of `allow` accepted."""
    if report.loaded:
        yield from _wrapped(f"Assumed to be complete before the first message arrives: {', '.join(report.loaded)}", "", "  ")
    if report.same:
        yield from _wrapped(f"These tables end up the same in every run: {', '.join(report.same)}", "", "  ")
    numbers = Counter((accepted.name, accepted.reason) for accepted in report.accepted)
    for (name, reason), number in numbers.items():
        yield f"Accepted by {name!r}: {number}{f' ({reason})' if reason else ''}"
    yield from map(_unused_entry, report.unused)
    if left_out := report.left_out:
        issues = f"{counted(left_out.points, 'point')} of order and {counted(left_out.warnings, 'warning')}"
        inherited = f"{counted(left_out.rules, 'rule')} of {', '.join(left_out.classes)}"
        details = "and the points that depend only on the server's own messages" if left_out.of_server else f"with {issues}"
        yield from _wrapped(f"Not shown: {inherited}, {details}. --inherited shows them.", "", "  ")


def place(span: Span) -> str:
    """Return "file:line" for a span, or its cell and line. The path is relative if the file is inside the working directory."""
    if not span.line:
        return "somewhere"
    inside = span.file.startswith(os.getcwd() + os.sep)
    if inside and cell_name(span.file) is None:
        return printable(f"{relative_path(span.file)}:{span.line}")
    return printable(str(span))


def caret(span: Span) -> list[str]:
    """Return the source line of a span, and a second line that underlines the span with carets. Return [] if there is no source."""
    line = printable(span.text.rstrip("\n")).rstrip()
    if not line.strip():
        return []
    start, end = span.characters()
    # The span of a scan covers only the `x` of `x in self.c`. Underline the collection too.
    if match := _SCAN_SOURCE.match(line[end:]):
        end += len(match[0])
    indent = len(line) - len(line.lstrip())
    start = max(start - indent, 0)
    end = max(end - indent, 0)
    return [line[indent:], " " * start + "^" * max(min(end, len(line) - indent) - start, 1)]


def printable(shown: str) -> str:
    """Replace control characters, so that a terminal does not interpret them.

    A tab becomes a space, so that every character keeps its column.
    """
    return "".join(char if char.isprintable() else "�" for char in shown.replace("\t", " "))


def _wrapped(line: str, first: str, rest: str | None = None) -> list[str]:
    """Wrap a line to the report's width.

    `first` is the indent of the first line. `rest` is the indent of the other lines, and defaults to `first`.
    """
    following = first if rest is None else rest
    return wrap(line, _WIDTH, initial_indent=first, subsequent_indent=following, break_long_words=False, break_on_hyphens=False)


# --- HTML -------------------------------------------------------------------------------------------------------


def html(report: CheckResults) -> str:
    """Return the report as HTML for a notebook or a web page. All values are escaped."""
    css_class = "" if report.confluent else " class='wrong'"
    parts = [
        html_markup.bold_paragraph(headline(report)),
        f"<p{css_class}>{'✓' if report.confluent else '✕'} {html_markup.safe(verdict(report))}</p>",
    ]
    for name, points in report.groups.items():
        inside = "".join(_point_html(point, report.program) for point in points)
        parts.append(html_markup.folded(name, inside, beside=counted(len(points), "point"), opened=len(report.points) <= 3))
    for title, findings in (("Warnings", report.warnings), ("Notes", [finding for finding in report.findings if finding.level == "note"])):
        if findings:
            inside = html_markup.listed(
                html_markup.safe(f"{place(finding.span)}: {finding.message}; {finding.hint}") for finding in findings
            )
            parts.append(html_markup.folded(title, inside, beside=str(len(findings))))
    parts.append(html_markup.folded("Rules", _rules_html(report)))
    return html_markup.framed(*parts, *(html_markup.quiet(line) for line in _accepted(report)))


def _point_html(point: Point, program: Program) -> str:
    """Return the HTML for one point of order."""
    words = [f"why: {why(point)}", f"fix: {remedy(point)}", *([f"via: {way(point.way)}"] if point.way else [])]
    source = html_markup.rule("\n".join(caret(point.span)), place(point.span))
    if statement := with_enclosing_lines(point.rule, program):
        source += html_markup.rule(statement, f"in {place(point.rule.span)}")
    return f"<p><b>{html_markup.safe(what(point))}</b></p>{source}<p>{'<br>'.join(map(html_markup.safe, words))}</p>"


def _rules_html(report: CheckResults) -> str:
    """Return an HTML table of all rules, with the reasons why they are not monotone."""
    rows = (
        (place(judged.rule.span), judged.rule.label, ", ".join(dict.fromkeys(map(str, judged.obstacles))) or "monotone")
        for judged in report.rules
    )
    return html_markup.table("", ("place", "rule", "why not monotone"), (html_markup.line([*map(html_markup.cell, row)]) for row in rows))
