"""Splits a snapshot into pieces of about equal size for transfer. The receiver can decode each piece separately."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import islice
from operator import itemgetter
from typing import Any

from msgspec import Raw, ValidationError
from msgspec.msgpack import Decoder

from bloompy.engine.rows.frozen_rows import FEW_ROWS, FrozenRows
from bloompy.runtime.transports.value_codec import ENCODER, PlainValue, encoded, unpack

type State = tuple[tuple[str, Collection[tuple[Any, ...]]], ...]
"""Pairs of (table name, rows). Iterating over the same object always gives the same order, so each row has a fixed position."""

PIECE_ROWS = 5_000
"""The most rows in a piece. Encoding them takes about 10 ms."""

_ENCODED = Decoder(list[tuple[str, list[Raw]]])
_PLAIN: Decoder[Any] = Decoder(tuple[tuple[str, tuple[PlainValue, ...]], ...])
_ANY: Decoder[Any] = Decoder()


def state_of(tables: Iterable[tuple[str, Collection[tuple[Any, ...]]]]) -> State:
    """Return the tables as a `State`, sorted by name."""
    return tuple((name, _with_positions(rows)) for name, rows in sorted(tables, key=itemgetter(0)))


def _with_positions(rows: Collection[tuple[Any, ...]]) -> Collection[tuple[Any, ...]]:
    """Return rows in a form that finds a position quickly. A user's own rule gives a frozenset of any size."""
    return rows if isinstance(rows, FrozenRows) or len(rows) <= FEW_ROWS else FrozenRows([tuple(rows)], len(rows))


def slices_of(rows: Iterable[bytes], most_rows: int, most_bytes: int) -> Iterator[list[bytes]]:
    """Split encoded rows into lists. Each ends with the row that reaches one of the limits."""
    taken: list[bytes] = []
    size_bytes = 0
    for row in rows:
        taken.append(row)
        size_bytes += len(row)
        if size_bytes >= most_bytes or len(taken) >= most_rows:
            yield taken
            taken = []
            size_bytes = 0
    if taken:
        yield taken


def piece_of(state: State, place: int, most_bytes: int) -> tuple[int, int, bytes]:
    """Encode the rows of a state, starting at position `place`, until they reach `most_bytes` or `PIECE_ROWS`.

    Positions count the rows of all tables in order. The row that reaches the limit is still included.

    Returns:
        (the position of the next piece, the total number of rows in the state, the encoded rows).
    """
    rows_by_table = []
    end = 0
    following = place
    bytes_left = most_bytes
    for table, rows in state:
        end += len(rows)
        if bytes_left > 0 and following < min(end, place + PIECE_ROWS):
            # This table begins at the position `end - len(rows)`.
            skipped = following - end + len(rows)
            rest = rows.starting_at(skipped) if isinstance(rows, FrozenRows) else islice(rows, skipped, None)
            taken = next(slices_of(map(encoded, rest), place + PIECE_ROWS - following, bytes_left))
            bytes_left -= sum(map(len, taken))
            following += len(taken)
            rows_by_table.append((table, taken))
    return following, end, piece_from(rows_by_table)


def piece_from(tables: Iterable[tuple[str, list[bytes]]]) -> bytes:
    """Return the data of a piece with these pairs of (table name, encoded rows)."""
    return ENCODER.encode([(name, list(map(Raw, rows))) for name, rows in tables])


def encoded_rows_of(data: bytes) -> list[tuple[str, list[bytes]]]:
    """Undo `piece_from`."""
    return [(name, list(map(bytes, rows))) for name, rows in _ENCODED.decode(data)]


def rows_of(data: bytes) -> tuple[tuple[str, tuple[tuple[Any, ...], ...]], ...]:
    """Decode a piece, and return pairs of (table name, rows)."""
    try:
        return _PLAIN.decode(data)  # type: ignore[no-any-return]
    except ValidationError:
        # The fast decoder accepts only plain values. Other values need `unpack`.
        return unpack(_ANY.decode(data))  # type: ignore[no-any-return]
