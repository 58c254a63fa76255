"""A flood of block reports neither makes a long tick, nor holds up the other messages of a NameNode."""

from __future__ import annotations

import pytest

from bloompy.program.bloom import machine_of
from bloompy.runtime.ticks.mailbox import BULK_TICK_ROWS, MAX_DEFERRED_BYTES, MAX_DEFERRED_ROWS, BulkMailbox, Mailbox, mailbox_for
from bloompy_fs import NameNode

ROWS = [(number,) for number in range(2_500)]


def test_other_messages_go_first_and_reports_follow_in_pieces() -> None:
    mailbox = mailbox_for(machine_of(NameNode("nn")))
    mailbox.put("report", ROWS[:-1])
    mailbox.put("report", ROWS[-1:])
    mailbox.put("request", [(0,)])
    ticks = [mailbox.take(20_000) for _ in range(mailbox.ticks_needed(20_000))]
    pieces = [{"report": ROWS[start : start + BULK_TICK_ROWS]} for start in range(0, len(ROWS), BULK_TICK_ROWS)]
    assert ticks == [{"request": [(0,)]}, *pieces]
    assert (mailbox.size, mailbox.deferred, mailbox.taken) == (0, 0, 2_501)


def test_a_flood_of_large_rows_is_bounded_and_does_not_fill_the_mailbox() -> None:
    mailbox = BulkMailbox(frozenset({"report"}))
    for _ in range(10):
        mailbox.put("report", ROWS, MAX_DEFERRED_BYTES // 2)
    assert (mailbox.size, mailbox.size_bytes) == (2 * len(ROWS), 0)


def test_a_flood_is_bounded_and_does_not_starve() -> None:
    mailbox = BulkMailbox(frozenset({"report"}))
    report_counts = set()
    for _ in range(50):
        mailbox.put("report", ROWS)
        mailbox.put("request", [(0,)])
        report_counts.add(len(mailbox.take(20_000).get("report", ())))
    assert report_counts == {0, BULK_TICK_ROWS}
    assert mailbox.size <= MAX_DEFERRED_ROWS + len(ROWS)


@pytest.mark.parametrize("limit", [1, 2, 3, 7, 11, 12, 100])
def test_a_mailbox_counts_its_bytes_down_to_zero_however_it_cuts_the_chunks(limit):
    mailbox = Mailbox()
    for channel, numbers, size_bytes in [("a", range(7), 100), ("b", range(0), 30), ("a", range(7, 11), 3), ("b", range(0), 50)]:
        mailbox.put(channel, [(number,) for number in numbers], size_bytes)
    taken = []
    while mailbox.size:
        assert 0 < mailbox.size_bytes <= 183
        rows = mailbox.take(limit)["a"]
        assert len(rows) == min(limit, 11 - len(taken))
        taken += rows
    assert (taken, mailbox.size_bytes, mailbox.taken) == ([(number,) for number in range(11)], 0, 11)
