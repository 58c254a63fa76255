"""Recovery decodes each tick of the log into the keys and rows that a checkpoint would have written for it."""

from __future__ import annotations

from datetime import date
from decimal import Decimal
from typing import Any

import pytest

from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.runtime.stores.change_codec import ChangeCodec, Encoded, add_later, decoded
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import parse_schema

ROWS = {
    "key: int -> value": [(1, "a"), (2**70, "a"), (1, 2**70)],
    "a: str, b: bytes -> value": [("a", b"b", 1.0)],
    "key -> value": [("a", 1), (None, 1), (1.0, 1), (True, 1), ((1.0, "a"), 1), (frozenset({2.0}), 1)],
    "a, b": [("a", 1), ("a", 1.0), (True, b"")],
    "key: float | Decimal -> value": [(2.0, 1), (Decimal("1.50"), 1)],
    "key: date | str -> value": [(date(2020, 1, 1), 1), ("2020-01-01", 1)],
    "-> value": [("a",)],
}


@pytest.mark.parametrize("schema_text", ROWS)
def test_the_log_and_a_checkpoint_agree_on_each_key(schema_text: str) -> None:
    schema = parse_schema(schema_text, lambda text: eval(text, {"date": date, "Decimal": Decimal}))
    row_codec = RowCodec("t", schema)

    def through_the_log(deleted: dict[str, Any], upserted: dict[str, Any]) -> list[tuple[tuple[int, bytes], Any]]:
        changes = decoded(ChangeCodec({"t": row_codec}, {"t": 7}).encode(DurableChanges(deleted, upserted)))
        return [(key, row and row_codec.decode(row, pytest.fail)) for key, row in changes.items()]

    for row in ROWS[schema_text]:
        key = schema.key_of(row)
        stored_key = (7, key_bytes("t", schema, key))
        assert through_the_log({"t": [key]}, {}) == [(stored_key, None)]
        assert through_the_log({}, {"t": [row]}) == through_the_log({"t": [key]}, {"t": [row]}) == [(stored_key, [row])]


def test_merged_changes_are_ordered_by_the_last_change_of_each_key() -> None:
    changes: Encoded = {(1, b"a"): b"old", (1, b"b"): b"kept"}
    add_later(changes, {(1, b"a"): None})
    assert list(changes.items()) == [((1, b"b"), b"kept"), ((1, b"a"), None)]
