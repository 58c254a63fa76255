"""Builds what a notebook shows for the result of a search or a test: the verdict first, then the failing run with its picture."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from html import escape
from typing import Literal

from bloompy.base.human_readable_text import printable
from bloompy.base.markup import html_markup, report_titles
from bloompy.base.markup.size_limit import abridged

type Verdict = Literal["passed", "failed", "undecided"]
"""A search is "undecided" if it found no failure, but ended early or checked less than it was meant to."""

_MARKS = {"passed": "✓", "failed": "✗", "undecided": "?"}
_HANGING_COLUMNS = 3


def card(verdict: Verdict, headline: str, *parts: str) -> str:
    """Return a result as HTML. `headline` is plain text, whose further lines go below the first. `parts` are markup."""
    first, _, details = headline.partition("\n")
    colour = "" if verdict == "passed" else " wrong"
    heading = f"<p class='said{colour}'>{_MARKS[verdict]} <strong>{html_markup.safe(first)}</strong></p>"
    return html_markup.framed(heading, text_block(details.splitlines()), *parts)


def remarks(*texts: str) -> str:
    """Return a dimmed paragraph for each text that is not empty."""
    return "".join(html_markup.quiet(text) for text in texts if text)


def text_block(lines: Iterable[str]) -> str:
    """Return lines of plain text with their indentation, or "" if there are none."""
    markup = "".join(map(_wrapping_line, abridged(list(lines))))
    return f"<pre class='lines' style='margin:0 0 8px;word-break:normal'>{markup}</pre>" if markup else ""


def text_picture(text: str) -> str:
    """Return a diagram that is drawn with characters, or "" if it is empty. Its lines never wrap."""
    shown = "\n".join(abridged(text.split("\n")))
    return shown and f"<pre class='lines' style='margin:0 0 8px;white-space:pre;overflow-x:auto'>{escape(shown)}</pre>"


def _wrapping_line(line: str) -> str:
    """Return a line as a block. If the cell is too narrow for it, its rest is indented further than its start."""
    indent = len(line) - len(line.lstrip(" ")) + _HANGING_COLUMNS
    return f"<span style='display:block;padding-left:{indent}ch;text-indent:-{indent}ch'>{escape(printable(line))}\n</span>"


def run_sections(
    *,
    wrong: Sequence[str] = (),
    changes: Sequence[str] = (),
    faults: Sequence[str] = (),
    faults_title: str = report_titles.FAULTS,
    picture: str = "",
    why: Sequence[str] = (),
    meanings: Sequence[str] = (),
    final_state: Sequence[str] = (),
    again: str = "",
) -> str:
    """Return the sections about one run. Sections without content are left out.

    Args:
        wrong: the lines that say which rows are wrong.
        changes: the lines of the steps that led to the failure.
        faults: the lines that say which faults and inputs the failure takes.
        faults_title: the title of these lines.
        picture: the space-time diagram, as markup.
        why: the lines that explain the rows behind the failure.
        meanings: the lines with the comments of the collections.
        final_state: the lines that list the last rows of all nodes.
        again: the text that repeats the run.
    """
    sections = (
        (report_titles.WRONG_ROWS, text_block(wrong), True),
        (faults_title, text_block(faults), True),
        (report_titles.STEPS, text_picture("\n".join(changes)), True),
        (report_titles.DIAGRAM, picture, True),
        (report_titles.DERIVATIONS, text_picture("\n".join(map(printable, why))), True),
        (report_titles.MEANINGS, text_block(meanings), True),
        (report_titles.FINAL_STATE, text_block(final_state), False),
        (report_titles.REPLAY, text_block(again.splitlines()), False),
    )
    return "".join(html_markup.folded(title, inside, opened=is_open) for title, inside, is_open in sections if inside)
