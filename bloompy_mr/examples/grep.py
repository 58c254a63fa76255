"""A job that finds the lines that match a regular expression.

It counts how often each of these lines occurs (OSDI'04 §2.3, and Hadoop's grep example).
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from attrs import field, frozen

from bloompy_mr.errors import JobError
from bloompy_mr.jobs.job import Job


@frozen
class Grep:
    """Map and reduce functions for one pattern."""

    pattern: re.Pattern[str] = field()

    def map(self, key: int, line: str) -> Iterator[tuple[str, int]]:
        """Yield (line, 1) if the line contains the pattern."""
        if self.pattern.search(line):
            yield line, 1

    def add(self, line: str, counts: Iterator[int]) -> Iterator[tuple[str, int]]:
        """Yield the line with the sum of its counts."""
        yield line, sum(counts)


def line_with_count(line: str, count: int) -> str:
    """Return a line of the output. The matching line keeps its tabs, so the count follows the last one. A lone CR is shown as `\\r`."""
    return line.replace("\r", "\\r") + f"\t{count}"


def make(expression: str) -> Job:
    """Return the job for a regular expression in the syntax of Python's `re`."""
    try:
        grep = Grep(re.compile(expression))
    except re.error as error:
        raise JobError(f"{expression!r} is not a valid regular expression: {error}") from None
    return Job(map=grep.map, combine=grep.add, reduce=grep.add, reduces=1, output_format=line_with_count, name=f"grep {expression}")
