"""The sweep's way of counting tells constant, linear and quadratic work apart, also inside C functions."""

from bisect import bisect_left

import pytest

from tests.engine.costs.sweep import LARGE, SMALL
from tests.engine.costs.work import degree_of_growth, work_of

DEGREES = {
    "a lookup": (0, lambda rows, bucket: rows[0] in bucket),
    "a binary search": (0, lambda rows, bucket: bisect_left(rows, 0, key=lambda row: row[0])),
    "a loop on one line": (1, lambda rows, bucket: [None for _ in rows if not rows]),
    "a generator": (1, lambda rows, bucket: any(row is None for row in rows)),
    "a copy of a bucket": (1, lambda rows, bucket: len(list(bucket))),
    "a copy of a dict": (1, lambda rows, bucket: len({**bucket})),
    "a set": (1, lambda rows, bucket: len(set(rows))),
    "a sort": (1, lambda rows, bucket: len(sorted(bucket))),
    "a slice": (1, lambda rows, bucket: len(rows[1:])),
    "nested loops": (2, lambda rows, bucket: [None for _ in rows for _ in rows if not rows]),
}


@pytest.mark.parametrize("name", DEGREES)
def test_growth_is_recognized(name):
    degree, function = DEGREES[name]

    def work_at(size):
        rows = [(k,) for k in range(size)]
        bucket = dict.fromkeys(rows)
        work_of(lambda: function(rows, bucket), with_bytes=True)  # The first traced call of a function allocates its table of lines.
        return work_of(lambda: function(rows, bucket), with_bytes=True)

    # The smallest thing that grows in the sweep is a group, which has half the rows of a table.
    assert degree_of_growth(work_at(SMALL // 2), work_at(LARGE // 2)) == degree
