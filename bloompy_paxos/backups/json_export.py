"""Exports and imports keys and values as JSON Lines, a format that people and other programs can read.

Each line is {"key": …, "value": …}, and `as_json` decides how these two are written.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator, Mapping
from typing import Any

from msgspec import MsgspecError

from bloompy.commands.text_file_decoding import decoded
from bloompy.errors import WireError
from bloompy.runtime.transports.untyped_json import as_json, from_json
from bloompy.runtime.transports.value_codec import encoded
from bloompy_paxos.backups.errors import BadExport
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.common.entry_sizes import request_fault, weight_of

_BATCH_KEYS = 500
_BATCH_BYTES = 1_000_000
_EXAMPLE = 'each line must be like {"key": "x", "value": 1}; the command has stored nothing'


def line_of(key: Any, value: Any) -> bytes:
    """Return the JSON line for a key and its value, in UTF-8. Terminal control characters are escaped."""
    item = {"key": as_json(key), "value": as_json(value)}
    line = json.dumps(item, ensure_ascii=False)
    return (line if line.isprintable() else json.dumps(item)).encode() + b"\n"


def items_in(data: bytes, place: str) -> dict[Any, Any]:
    """Parse an export, and return its values by key. `place` names the file in error messages.

    Raises:
        BadExport: if a line is not a key-value pair, or if two lines have different values for the same key.
    """
    try:
        text = decoded(data)
    except UnicodeDecodeError as error:
        hint = "name a file from `bloompy paxos export`; for a backup, use `bloompy paxos restore`"
        raise BadExport(f"{place} is not text in UTF-8: byte {error.start:,} is {error.object[error.start]:#04x}", hint=hint) from None
    items: dict[Any, Any] = {}
    for number, line in enumerate(text.replace("\r\n", "\n").replace("\r", "\n").split("\n"), 1):
        if line.strip():
            try:
                key, value = _item_of(line)
                if items.setdefault(key, value) != value:
                    raise ValueError(f"an earlier line has another value for the key {key!r:.80}")
            except json.JSONDecodeError as error:
                raise BadExport(f"{place}, line {number}, column {error.colno}: this is not JSON: {error.msg}", hint=_EXAMPLE) from None
            except (ValueError, OverflowError, RecursionError, MsgspecError, WireError) as error:
                raise BadExport(f"{place}, line {number}: {error}", hint=_EXAMPLE) from None
    return items


def _item_of(line: str) -> tuple[Any, Any]:
    """Parse one line, and return (key, value). Raise an error if the store could not accept the pair."""
    fields = json.loads(line)
    if not isinstance(fields, dict) or fields.keys() != {"key", "value"}:
        raise ValueError('this is not an object with the two names "key" and "value"')
    item = from_json(fields["key"]), from_json(fields["value"])
    if request_fault(item, 2**63):
        raise ValueError("the store does not take NaN")
    # This raises if the pair cannot be sent. Encoding limits the depth of nesting, so we wrap the pair in a tuple, as a log entry does.
    encoded((item,))
    return item


async def put_all(client: AsyncClient, items: Mapping[Any, Any]) -> None:
    """Store many keys, a batch at a time.

    The largest item is sent first and alone. So if any item is too large for the replicas, the import fails before anything is stored.
    """
    for batch in _batches(items):
        outcomes = await asyncio.gather(*(client.put(key, items[key]) for key in batch), return_exceptions=True)
        for outcome in outcomes:
            if outcome is not None:
                raise outcome


def _batches(items: Mapping[Any, Any]) -> Iterator[list[Any]]:
    """Yield the keys in batches, largest items first. The first batch has only the largest item."""
    keys = sorted(items, key=lambda key: weight_of((key, items[key])), reverse=True)
    yield keys[:1]
    batch: list[Any] = []
    size_bytes = 0.0
    for key in keys[1:]:
        batch.append(key)
        size_bytes += weight_of((key, items[key]))
        if len(batch) == _BATCH_KEYS or size_bytes >= _BATCH_BYTES:
            yield batch
            batch = []
            size_bytes = 0.0
    yield batch
