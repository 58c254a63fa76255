"""Rendering of the answers of `why` and `why_not`, as plain text and as HTML for notebooks.

The answer to `why` is a tree of facts (rows) and their derivations. The *premises* of a derivation are the rows that it used.
Rows may contain untrusted data, so the output has no control characters, and all values in the HTML are escaped.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from itertools import pairwise

from bloompy.base.human_readable_text import printable, time_text
from bloompy.base.markup import html_markup
from bloompy.engine.provenance.answers import Absence, Derivation, Fact, Why, WhyNot, at_least, value_text
from bloompy.engine.provenance.folding import FoldedDerivation, folded_why, folded_why_not
from bloompy.language.compiler.quoting.collection_comments import legend_lines

_MAX_PREMISES = 12
"""The maximum number of premises shown for a derivation. The same limit applies to its absences (rows that had to be missing)."""

_MAX_ALTERNATIVES = 4
"""At most this many alternative derivations of a row are shown."""

_MAX_ATTEMPTS = 4
"""The text of a `why_not` shows this many of the rules that were tried. A further rule is shown only if it has a nested answer."""

_MAX_LINES = 400
"""The text of a `why` is cut off after this many lines, and its HTML after this many rows."""

_WALL_CLOCK = 1e8
"""A time of at least this many seconds is treated as a Unix timestamp. It is not shown, because it would mean nothing to a reader."""


def answer_text(answer: Why | WhyNot) -> str:
    """Return the folded text of an answer, with its legend."""
    shown = _folded(answer)
    text = why_text(shown) if isinstance(shown, Why) else why_not_text(shown)
    hint = "" if shown is answer else "\n  To see all steps, add unfold=True, or --unfold in a shell."
    return text + _legend(shown) + hint


def answer_html(answer: Why | WhyNot) -> str:
    """Return a folded answer as nested HTML lists. A click below them shows the whole answer."""
    shown = _folded(answer)
    whole = "" if shown is answer else f"<li><details><summary>Show all steps</summary><ul>{_item_html(answer)}</ul></details></li>"
    return html_markup.framed(f"<ul class='why'>{_item_html(shown)}{whole}</ul>")


def _folded(answer: Why | WhyNot) -> Why | WhyNot:
    return folded_why(answer) if isinstance(answer, Why) else folded_why_not(answer)


def _item_html(answer: Why | WhyNot) -> str:
    """Return an answer as a list item. The first two levels of a `why` are expanded, and the closest rule of a `why_not`."""
    return "".join(_WhyHtml(answer).item(answer.root, 0, None) if isinstance(answer, Why) else _why_not_html(answer))


def _legend(answer: Why | WhyNot) -> str:
    """Return the lines to append to the text of an answer: the comments of the collections that are nearest to the question."""
    rows: Iterable[Fact | WhyNot] = answer.facts if isinstance(answer, Why) else answer.walk()
    return "".join(f"\n  # {line}" for line in legend_lines((row.collection, row.comment) for row in rows))


# --- why, as text -----------------------------------------------------------------------------------------------


def why_text(why: Why) -> str:
    """Return an answer as an indented tree. Each row is explained only once. Later occurrences are marked "(above)"."""
    lines: list[str] = [f"{fact_text(why.root)}, {tick_text(why.root)}"]
    explained: dict[Fact, None] = {}
    for line in _derivation_lines(why, why.root, "", explained):
        lines.append(line)
        if len(lines) > _MAX_LINES:
            lines.append("…")
            break
    return "\n".join(printable(line) for line in lines)


def fact_text(fact: Fact) -> str:
    """Return the text of a fact's row, with a remark if it is an intermediate lattice value."""
    return f"{fact.label}{' (intermediate value)' if fact.partial else ''}"


def tick_text(fact: Fact) -> str:
    """Return a fact's tick, node and time, such as "tick 2 of a (0.5 s)"."""
    return fact.where + (f" ({time_text(fact.time)})" if fact.tick and fact.time < _WALL_CLOCK else "")


def _derivation_lines(why: Why, fact: Fact, indent: str, explained: dict[Fact, None]) -> Iterator[str]:
    """Yield the lines below a fact: each alternative derivation, followed by its premises. Add the fact to `explained`."""
    alternatives = why.derivations.get(fact)
    if alternatives is None:
        yield f"{indent}  … (not traced further)"
        return
    explained[fact] = None
    for number, derivation in enumerate(alternatives[:_MAX_ALTERNATIVES]):
        yield f"{indent}  {'or ' if number else ''}{derivation_text(derivation)}"
        yield from _premise_lines(why, derivation, f"{indent}  ", explained)
    if len(alternatives) > _MAX_ALTERNATIVES:
        yield f"{indent}  or in {at_least(alternatives)}{len(alternatives) - _MAX_ALTERNATIVES:,} other ways"


def _shown_premises(derivation: Derivation) -> tuple[Fact, ...]:
    """Return the first premises. For an aggregate such as a minimum, these are only the premises that supply the value."""
    return derivation.premises[: derivation.decisive or _MAX_PREMISES]


def _premise_lines(why: Why, derivation: Derivation, indent: str, explained: dict[Fact, None]) -> Iterator[str]:
    """Yield a branch of the tree for each premise and absence of a derivation. A premise is followed by its own derivations."""
    premises = _shown_premises(derivation)
    branches: list[Fact | Absence | str] = [*premises, *derivation.absences[:_MAX_PREMISES]]
    omitted = len(derivation.premises) + len(derivation.absences) - len(branches)
    if omitted:
        branches.append(f"… and {omitted:,} more")
    for number, branch in enumerate(branches):
        is_last = number == len(branches) - 1
        connector = "└ " if is_last else "├ "
        child_indent = "  " if is_last else "│ "
        if isinstance(branch, str):
            yield f"{indent}{connector}{branch}"
        elif isinstance(branch, Absence):
            yield f"{indent}{connector}{branch.text}"
        else:
            yield f"{indent}{connector}{_premise_text(why, derivation, branch, explained)}"
            if branch not in explained and not _inline_reason(why, branch):
                yield from _derivation_lines(why, branch, indent + child_indent, explained)


def _premise_text(why: Why, derivation: Derivation, premise: Fact, explained: dict[Fact, None]) -> str:
    """Return the line of a premise. It names the premise's tick and node only if they differ from those of the derived fact."""
    text = fact_text(premise)
    derived = derivation.fact
    if (premise.node, premise.incarnation, premise.tick) != (derived.node, derived.incarnation, derived.tick):
        text += f", {tick_text(premise)}"
    reason = _inline_reason(why, premise)
    if reason:
        return f"{text}: {reason}"
    return f"{text} (above)" if premise in explained and why.derivations.get(premise) else text


def _inline_reason(why: Why, fact: Fact) -> str:
    """Return a short reason for a fact, such as "inserted from outside", to print on the fact's own line.

    A fact has a short reason if it has a single derivation without any rule, premises or absences. A row that merely stays in its table
    keeps the short reason of the tick that inserted it. For any other fact, return "".
    """
    alternatives = why.derivations.get(fact)
    if alternatives is None or len(alternatives) != 1:
        return ""
    [derivation] = alternatives
    if isinstance(derivation, FoldedDerivation):  # It stands for rules, so it gets a line of its own as they do.
        return ""
    if not derivation.premises and not derivation.absences and derivation.rule is None:
        return derivation_text(derivation)
    if derivation.how in ("stayed", "refreshed"):
        earlier_fact = derivation.premises[0]
        earlier_reason = _inline_reason(why, earlier_fact)
        if earlier_reason:
            [earlier_derivation] = why.derivations[earlier_fact]
            return earlier_reason if earlier_derivation.how == "given" else f"{earlier_reason}, {tick_text(earlier_fact)}"
    return ""


def derivation_text(derivation: Derivation) -> str:
    """Return a derivation in one line: its summary, followed by the values of its variables.

    For an aggregate over several bindings, show their number instead of the values.
    """
    text = derivation.summary
    if derivation.count > 1 and derivation.how != "merged":
        return f"{text}, from {derivation.count:,} bindings"
    # Tuples are left out, because a variable for a whole row is already shown as a premise.
    assignments = [f"{name} = {value_text(value)}" for name, value in derivation.bindings if not isinstance(value, tuple)]
    return f"{text} with {', '.join(assignments)}" if assignments else text


# --- why, as HTML -----------------------------------------------------------------------------------------------


class _WhyHtml:
    """Renders one answer. A row that occurs several times is explained where it is nearest to the root, so the fewest clicks lead there."""

    def __init__(self, why: Why) -> None:
        self._why = why
        self._unexplained = {why.root: 0}  # the depth at which each fact gets its explanation
        queue = [why.root]
        for fact in queue:
            for derivation in why.derivations.get(fact, ())[:_MAX_ALTERNATIVES]:
                for premise in _shown_premises(derivation):
                    if premise not in self._unexplained and len(queue) < _MAX_LINES:
                        self._unexplained[premise] = self._unexplained[fact] + 1
                        queue.append(premise)
        self._traced = why.derivations.keys() & queue

    def item(self, fact: Fact, depth: int, previous: Fact | None) -> Iterator[str]:
        """Yield the HTML fragments of one list item, which holds a fact and its derivations. `previous` is the fact above it."""
        comment = "" if previous is not None and previous.collection == fact.collection else fact.comment

        def heading(remark: str = "") -> str:
            return html_markup.fact(fact_text(fact), tick_text(fact) + remark) + _comment_html(comment)

        if reason := _inline_reason(self._why, fact):
            yield f"<li>{heading(f': {reason}')}</li>"
        elif fact not in self._traced:
            yield f"<li>{heading(' …')}</li>"
        elif self._unexplained.get(fact) != depth:
            yield f"<li>{heading(' (below)' if fact in self._unexplained else ' (above)')}</li>"
        else:
            del self._unexplained[fact]
            is_open = depth < 2 or (depth == 2 and any(isinstance(way, FoldedDerivation) for way in self._why.derivations[fact]))
            yield f"<li><details{' open' if is_open else ''}><summary>{heading()}</summary>"
            yield from self._derivations(fact, depth)
            yield "</details></li>"

    def _derivations(self, fact: Fact, depth: int) -> Iterator[str]:
        alternatives = self._why.derivations[fact]
        for number, derivation in enumerate(alternatives[:_MAX_ALTERNATIVES]):
            rule_source = derivation.rule.text if derivation.rule is not None else ""
            if isinstance(derivation, FoldedDerivation):
                yield html_markup.quiet(derivation.summary)
            else:
                yield html_markup.rule(rule_source, f"{'or ' if number else ''}{derivation_text(derivation)}")
            yield "<ul>"
            premises = _shown_premises(derivation)
            for previous, premise in pairwise((fact, *premises)):
                yield from self.item(premise, depth + 1, previous)
            for absence in derivation.absences[:_MAX_PREMISES]:
                yield f"<li>{html_markup.fact(absence.text)}{_comment_html(absence.comment, absence.collection)}</li>"
            omitted = len(derivation.premises) - len(premises) + max(0, len(derivation.absences) - _MAX_PREMISES)
            yield f"<li class='none'>… and {omitted:,} more</li></ul>" if omitted else "</ul>"
        if len(alternatives) > _MAX_ALTERNATIVES:
            yield html_markup.quiet(f"or in {at_least(alternatives)}{len(alternatives) - _MAX_ALTERNATIVES:,} other ways")


def _comment_html(comment: str, absent_from: str = "") -> str:
    """Return the line below a row that says what it means. Below an absent row, the comment must not read like a fact."""
    text = f"A row of {absent_from} would mean: {comment}" if absent_from else comment
    with_code = re.sub(r"`([^`]+)`", r"<i>\1</i>", html_markup.safe(text))
    return f"<div class='meaning'>{with_code}</div>" if comment else ""


# --- why not ----------------------------------------------------------------------------------------------------


def why_not_text(answer: WhyNot) -> str:
    """Return an answer as indented text.

    The rule that came closest to deriving the row is shown with all its steps. Most other rules show only the step that failed.
    """
    return "\n".join(printable(line) for line in _why_not_lines(answer, ""))


def _why_not_lines(answer: WhyNot, indent: str) -> Iterator[str]:
    """Yield the lines of an answer: the missing row, the general reasons, and the attempts with their nested answers."""
    where = f"tick {answer.tick} of {answer.node}" if answer.tick else f"{answer.node}"
    yield f"{indent}{answer.label} is missing in {where}"
    yield from (f"{indent}  {reason}" for reason in answer.reasons)
    attempts = [attempt for number, attempt in enumerate(answer.attempts) if number < _MAX_ATTEMPTS or attempt.below is not None]
    for number, attempt in enumerate(attempts):
        is_closest = number == 0 and attempt.is_possible
        prefix = "closest: " if is_closest and len(answer.attempts) > 1 else ""
        yield f"{indent}  {prefix}{attempt.title}"
        if is_closest and not indent and "\n" in attempt.rule.text:
            # The steps use names that other lines assign, so the reader also needs these lines.
            yield from (f"    │ {line}" for line in attempt.rule.text.splitlines())
        steps = attempt.steps if is_closest or attempt.below is not None else attempt.steps[-1:]
        for step in steps:
            mark = "✓" if step.met else "✗"
            detail = f":  {step.said}" if step.said else ""
            yield f"{indent}    {mark} {step.text}{detail}"
        if attempt.below is not None:
            yield from _why_not_lines(attempt.below, f"{indent}      ")
    if omitted := len(answer.attempts) - len(attempts):
        yield f"{indent}  and {omitted:,} more rules"


def _why_not_html(answer: WhyNot) -> Iterator[str]:
    """Yield the HTML fragments of one list item, which holds the missing row, the general reasons and all attempts."""
    where = f"tick {answer.tick} of {answer.node}" if answer.tick else answer.node
    missing_row = f"<strong class='lack'>✕ {html_markup.safe(answer.label)}</strong>"
    yield f"<li>{missing_row} <span class='at'>is missing in {html_markup.safe(where)}</span>"
    yield f"{_comment_html(answer.comment, answer.collection)}<ul>"
    yield from (f"<li>{html_markup.safe(reason)}</li>" for reason in answer.reasons)
    for number, attempt in enumerate(answer.attempts):
        opened = "" if number else " open"
        yield f"<li><details{opened}><summary>{html_markup.fact(attempt.title)}</summary>"
        yield f"{html_markup.rule(attempt.rule.text)}<ul>" if attempt.rule.text else "<ul>"
        for step in attempt.steps:
            mark = "<span>✓</span>" if step.met else "<span class='wrong'>✕</span>"
            yield f"<li>{mark} {html_markup.fact(step.text, step.said)}</li>"
        if attempt.below is not None:
            yield from _why_not_html(attempt.below)
        yield "</ul></details></li>"
    yield "</ul></li>"
