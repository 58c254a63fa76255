"""Lets a tick fail before its commit if it derives a message that would not arrive equal."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from bloompy.engine.machine import Machine
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow, Schema


def check_messages_in_ticks(machine: Machine, codec_of: Callable[[str, Schema], RowCodec] = RowCodec) -> None:
    """Give a machine a check for each channel whose types name classes. Raise UsageError if such a type cannot be sent.

    If `codec_of` returns the codec that will send the messages, that codec need not pack a checked value again.
    """
    for collection in machine.program.collections:
        schema = collection.schema
        if schema.has_class_columns and collection.kind == "channel" and schema.address is not None:
            check = partial(_check, codec_of(collection.name, schema), schema.address, machine.me)
            machine.environment.message_checks[collection.name] = check


def _check(codec: RowCodec, address_column: int, me: str, row: PlainRow) -> None:
    # A message to the node itself is never encoded.
    if row[address_column] != me:
        codec.encode((row,))
