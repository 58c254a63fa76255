"""Shows in a notebook that a decorated test has passed, and what it has covered. The call returns None, so the cell would stay empty."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from attrs import evolve

from bloompy.base.markup import result_cards
from bloompy.base.notebook_cells import ipython_shell, shows_html
from bloompy.sim.vacuity.verdict_line import Verdict
from bloompy.testing.runner_session import current, install_session

_IS_INSIDE = ContextVar("bloompy inside showing_pass", default=False)


@contextmanager
def showing_pass(test_name: str) -> Iterator[None]:
    """In a notebook, display the summary of the test that runs in this block, unless it raises an error. Elsewhere, do nothing.

    Of nested blocks, only the outermost displays anything, because a test can still fail after an inner test has passed.
    """
    if current().under_pytest or _IS_INSIDE.get() or not shows_html():
        yield
        return
    verdicts: list[Verdict] = []
    sentences: list[str] = []
    is_cut_short = False

    def note_search(summary: str, interrupted: bool, out_of_time: bool) -> None:
        nonlocal is_cut_short
        is_cut_short |= out_of_time
        sentences.append("; ".join(line.strip() for line in summary.splitlines()))

    previous = install_session(evolve(current(), on_search_end=note_search, verdict=verdicts.append, covered=sentences.append))
    token = _IS_INSIDE.set(True)
    try:
        yield
    finally:
        _IS_INSIDE.reset(token)
        install_session(previous)
    headline = f"{test_name} found no failure before its time limit" if is_cut_short else f"{test_name} passed"
    headline = "\n".join([*map(str, verdicts), headline])
    html = result_cards.card("undecided" if is_cut_short else "passed", headline, result_cards.remarks(*sentences))
    ipython_shell().display_pub.publish({"text/html": html, "text/plain": "\n".join([headline, *sentences])})
