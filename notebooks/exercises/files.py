"""The checks for the exercises of 04_files.ipynb."""

from __future__ import annotations

from typing import Any

from bloompy_mr import Flow
from exercises.checking import exercise


@exercise
def check_lines(program: type[Flow]) -> None:
    """Check that a word counts once for each line that has it."""
    book = ["Tea, tea, more tea!", "No more", "No more"]
    _expect_rows(program, "lines", {("tea", 1), ("more", 3), ("no", 2)}, book=book)


@exercise
def check_absent(program: type[Flow]) -> None:
    """Check that `absent` has the guests whom the book never names."""
    guests = [("alice", "girl"), ("hare", "animal"), ("cat", "animal")]
    _expect_rows(program, "absent", {("cat", "animal")}, book=["Alice sat down.", "Catch the Hare!"], guests=guests)
    _expect_rows(program, "absent", set(guests), book=["No room!"], guests=guests)


@exercise
def check_suggestions(program: type[Flow]) -> None:
    """Check that each word has its two most frequent followers."""
    book = ["the bat", "the clock", "the clock", "the hatter", "the hatter the hatter", "the tea"]
    _expect_rows(program, "suggested", {("the", ("hatter", "clock")), ("hatter", ("the",))}, book=book)


def _expect_rows(program: type[Flow], output: str, expected: set[tuple[Any, ...]], **inputs: Any) -> None:
    """Run a flow on some rows, and report how its output differs from the expected one."""
    flow = program(**inputs)
    flow.tick()
    found = {tuple(row) for row in getattr(flow, output)}
    report = [f"The check ran your flow with {name}={rows}." for name, rows in inputs.items()]
    for verb, rows in ("lacks", expected - found), ("must not have", found - expected):
        if rows:
            report.append(f"`{output}` {verb} {', '.join(sorted(map(repr, rows)))}.")
    assert found == expected, "\n".join(report)
