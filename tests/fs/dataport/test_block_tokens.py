"""Tickets for blocks: a client can do at a DataNode what the NameNode has allowed, and nothing else."""

from __future__ import annotations

import pytest

from bloompy_fs.common import hdfs_tickets
from bloompy_fs.dataport.block_tokens import BlockTickets

SEVEN = BlockTickets(b"sesame")


def test_a_ticket_is_for_one_chunk_and_those_that_it_continues() -> None:
    read, new, more = SEVEN.to_read("ann", 7), SEVEN.to_write("ann", 7), SEVEN.to_write("ann", 12, 7, 9)
    assert [SEVEN.may_read(read, chunk) for chunk in (7, 8)] == [True, False]
    assert not SEVEN.may_write(read, 7)
    assert [SEVEN.may_write(new, *chunks) for chunks in ((7,), (8,), (7, 7), (7, 8))] == [True, False, True, False]
    assert [SEVEN.may_write(more, *chunks) for chunks in ((12, 7), (12, 9), (12, 8), (7,), (7, 12))] == [True, True, False, False, False]
    assert [SEVEN.may_read(more, chunk) for chunk in (12, 7)] == [True, False]


def test_a_ticket_that_is_changed_foreign_missing_or_old_allows_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    good = SEVEN.to_read("ann", 7)
    others = ({}, {**good, "identifier": good["identifier"].replace(b"7", b"8")}, {**good, "password": b""}, BlockTickets(b"poppy").to_read("ann", 7))
    assert not any(SEVEN.may_read(token, chunk) for token in others for chunk in (7, 8))
    monkeypatch.setattr(hdfs_tickets, "VALID_S", -2)
    assert not SEVEN.may_read(SEVEN.to_read("ann", 7), 7)


def test_without_a_secret_everything_is_allowed() -> None:
    assert BlockTickets(None).may_read({}, 7)
    assert BlockTickets(None).may_write(BlockTickets(None).to_read("ann", 7), 8, 9)
