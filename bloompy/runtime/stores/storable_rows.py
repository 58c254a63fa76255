"""Lets a tick fail before its commit if it leads to a row that a store cannot keep.

The log of a store takes a row of any size, but its main file doesn't. After such a commit, each checkpoint and start would fail.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from bloompy.engine.machine import Machine
from bloompy.engine.soft_row_expiry import refreshing
from bloompy.errors import WireError
from bloompy.language.analysis.guarded_rules import guarded_rules
from bloompy.runtime.stores.canonical_key_bytes import new_key_bytes
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow

MAX_STORED_BYTES = 999_000_000
"""The limit for an encoded row together with its encoded key. SQLite allows 1,000,000,000 bytes, which include our own columns."""

ALWAYS_FITS_BYTES = MAX_STORED_BYTES // 20
"""If the encoded rows of a tick take no more than this, each of them fits with its key. That spares nearly all ticks the check."""

_WRAPPING_BYTES = 100


def check_row_sizes(codec: RowCodec, rows: Sequence[PlainRow], is_wrapped: bool = False) -> None:
    """Raise WireError if a store cannot keep one of these rows. A replica *wraps* a row and its key in another row with that key."""
    for row in rows:
        key_bytes = len(new_key_bytes(codec.name, codec.schema, row))
        size_bytes = len(codec.encode((row,))) + key_bytes + (key_bytes + _WRAPPING_BYTES if is_wrapped else 0)
        if size_bytes > MAX_STORED_BYTES:
            message = f"a row of {codec.name!r} takes {size_bytes:,} bytes with its key, but a store keeps at most {MAX_STORED_BYTES:,}"
            raise WireError(
                message, hint="split the value into several rows, and keep large columns out of the key by writing them after ->"
            )


def check_storable_rows(codec: RowCodec, rows: Sequence[PlainRow]) -> None:
    """Raise WireError if a store could not encode or keep one of these rows."""
    if len(codec.encode(rows)) > ALWAYS_FITS_BYTES:
        check_row_sizes(codec, rows)


def check_stored_rows_ahead(machine: Machine) -> None:
    """Give a machine a check for each durable table that the ticks which it runs ahead can change. Its store must encode rows."""
    guarded = guarded_rules(refreshing(machine.program))  # The evaluator runs this program, so both share one analysis.
    for name in guarded.stored_tables if guarded is not None else ():
        machine.environment.storage_checks[name] = partial(check_storable_rows, RowCodec(name, machine.program.schemas[name]))
