"""Logs and stores hold the operations of users' classes in these forms, so later releases must keep reading them."""

from __future__ import annotations

import pytest

from bloompy_fs.common.operation_catalog import catalog_of
from tests.fs.extending.examples import Note, Notes

pytestmark = pytest.mark.slow

CATALOG = catalog_of(Notes)
STORED_NOTE = b"\x91\x91\x82\xa5stars\x05\xa4text\xa3new"


def test_a_log_entry_and_its_stored_answer() -> None:
    args = CATALOG.as_logged("annotate", (STORED_NOTE, "main", "nonce:ann:"))
    assert CATALOG.named_arguments("annotate", args) == {"note": Note("new", 5), "key": "main"}
    assert CATALOG.operations["annotate"].result.from_plain(STORED_NOTE) == Note("new", 5)


def test_the_adopted_features() -> None:
    assert {"write:annotate/1", "write:annotate/2"} <= set(CATALOG.features)


def test_a_row_that_moves_to_another_partition() -> None:
    table = CATALOG.per_file["file_note"]
    assert table.label == "file_note(fid: int, key: str -> note: Note, author: str) Note(text, stars)"
    assert table.unpacked(("main", STORED_NOTE, "ann")) == ("main", Note("new", 5), "ann")
