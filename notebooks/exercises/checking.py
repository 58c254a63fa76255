"""`@exercise` turns a function with assertions into a check that shows its verdict, and never stops "Run all"."""

from __future__ import annotations

import functools
import traceback
from collections.abc import Callable
from dataclasses import dataclass

from bloompy.base.markup import html_markup, result_cards
from bloompy.base.notebook_cells import cell_name, place_text

_OPEN_LINES = 20
"""A card shows this many lines of a report, and folds the rest."""


@dataclass(frozen=True)
class Result:
    """The verdict on an answer. `report` says what is wrong, and is empty if the exercise is solved."""

    is_solved: bool
    report: str = ""

    def __repr__(self) -> str:
        return "Solved." if self.is_solved else f"Not solved yet.\n{self.report}"

    def _repr_html_(self) -> str:
        if self.is_solved:
            return result_cards.card("passed", "Solved.")
        lines = self.report.splitlines()
        parts = [result_cards.text_block(lines[:_OPEN_LINES])]
        if rest := lines[_OPEN_LINES:]:
            parts.append(html_markup.folded("the rest of the report", result_cards.text_block(rest), opened=False))
        return result_cards.card("failed", "Not solved yet.", *parts)


def exercise[**Arguments](check: Callable[Arguments, object]) -> Callable[Arguments, Result]:
    """Let a check return a `Result`. The exercise is solved if the check raises no error."""

    @functools.wraps(check)
    def judge(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Result:
        try:
            check(*args, **kwargs)
        except Exception as error:  # The reader's code may raise anything, and "Run all" must go on.
            return Result(is_solved=False, report=_report(error))
        return Result(is_solved=True)

    return judge


def _report(error: Exception) -> str:
    """Return the message and the notes of an error, and the last line of a cell that it passed through."""
    is_sentence = type(error) is AssertionError and str(error)
    lines = [str(error) if is_sentence else f"{type(error).__name__}: {error}", *getattr(error, "__notes__", ())]
    in_cells = [frame for frame in traceback.extract_tb(error.__traceback__) if cell_name(frame.filename)]
    lines += [f"in {place_text(frame.filename, frame.lineno or 1)}: {frame.line}" for frame in in_cells[-1:]]
    return "\n".join(lines)
