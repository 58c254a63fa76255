"""Compares what a sample of an earlier release does today with what its page says.

A later version may reword messages, and times and random faults may differ. So this module compares less than `tests.docs.pages.matches`:
how the sample ended, and those lines of its output that are results.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from tests.docs.pages import Ran, lines_without_times

FAILING_COMMANDS = {
    "bloompy check shop.py:Cart",
    "bloompy fs --user bob cat /user/ann/notes.txt 2>&1",
    "python -m pytest -q test_register.py",
    "python -m pytest test_broadcast.py",
    "python -m pytest test_todo.py",
}
"""The commands that the pages mean to fail. A page does not show exit codes."""

_ERROR_CLASS = re.compile(r"^((?:\w+\.)+[A-Z]\w+|[A-Z]\w*Error): ", re.MULTILINE)
_ERROR_CODE = re.compile(r"\[B[A-Z]{2}\d{3}\]")
_VERDICT = re.compile(r"\b\d+ (?:passed|failed|skipped|xfailed|xpassed|errors?)\b(?=$|,| in )", re.MULTILINE)
_WORD = re.compile(r"[^\W\d]{2,}")  # a single letter is the name of a node, or a value
_SENTENCE = re.compile(r"[a-z]+ [a-z]+ [a-z]+")


def changed_outcomes(ran: Ran) -> Iterator[str]:
    """Yield a sentence for each way in which a sample does not succeed or fail as it did."""
    failing = FAILING_COMMANDS.intersection(ran.block.text.splitlines())
    for command in sorted(set(ran.failed) - failing):
        yield f"`{command}` fails: {ran.stderr}"
    for command in sorted(failing - set(ran.failed)):
        yield f"`{command}` succeeds, but it must fail."

    shown = "" if ran.wanted is None else ran.wanted.text
    if ran.error is not None and type(ran.error).__name__ not in shown:
        yield f"The program raises {ran.error!r}."
    for pattern in (_ERROR_CLASS, _ERROR_CODE):
        for missing in sorted(set(pattern.findall(shown)) - set(pattern.findall(ran.printed))):
            yield f"The page shows the error {missing}, but the sample does not print it."

    verdicts, verdicts_today = set(_VERDICT.findall(shown)), set(_VERDICT.findall(ran.printed))
    if verdicts and verdicts != verdicts_today:
        yield f"The page shows the verdicts {sorted(verdicts)}, but pytest prints {sorted(verdicts_today)}."


def missing_results(shown: str, printed: str, code: str) -> list[str]:
    """The results that a page shows, but that the sample does not print today, or not in this order.

    If the output contains no sentence of bloompy's, all its lines are results. Otherwise a line is a result if all its words come from
    `code`, the samples of the page. The remaining lines are messages.
    """
    results = [line for line in lines_without_times(shown) if line not in ("", "…")]
    results = [line for line in results if not _VERDICT.search(line)]  # `changed_outcomes` compares these, and allows warnings
    has_sentences = any(words not in code for words in _SENTENCE.findall(shown))
    if has_sentences:
        own_words = {"Row", "True", "False", "None", *_WORD.findall(code)}
        results = [line for line in results if own_words.issuperset(_WORD.findall(line))]

    missing = []
    rest = [*lines_without_times(printed)]
    for line in results:
        if line in rest:
            rest = rest[rest.index(line) + 1 :]
        else:
            missing.append(line)
    return missing
