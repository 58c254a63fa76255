"""Estimates the size of commands, and selects the log entries that fit into a byte limit.

The functions that select entries take an argument `sizes`, which holds pairs (slot, bytes), in any order.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

TEXTS = frozenset({str, bytes})
"""The types whose size is their length."""


def request_fault(command: Any, most_bytes: int) -> str:
    """Return an error code if the log must reject the command, or "" if the command is acceptable.

    "E2BIG" means that the command's estimated size exceeds `most_bytes`, so it would delay all other commands.
    "EINVAL" means that the command contains a NaN, which cannot be part of a table's key.
    """
    weight = weight_of(command if type(command) is tuple else (command,))
    if weight > most_bytes:
        return "E2BIG"
    # Only NaN differs from itself.
    return "" if weight == weight else "EINVAL"


def weight_of(values: tuple[Any, ...] | frozenset[Any]) -> float:
    """Estimate the size of the values in bytes. Return NaN if they contain a NaN at any depth.

    Replicas use this number to reject commands, so all versions of bloompy must compute the same number.
    Unlike `size_of`, this function counts one byte for each nested tuple or set.
    """
    if len(values) > 8 and TEXTS.issuperset(map(type, values)):
        return float(sum(map(len, values)))  # the same number, without a loop in Python
    total = 0.0
    for value in values:
        kind = type(value)
        if kind is str or kind is bytes:
            total += len(value)
        elif kind is int:
            total += 8
        elif isinstance(value, tuple | frozenset):
            total += 1 + weight_of(value)
        else:
            total += 8 if value == value else float("nan")
    return total


def size_of(command: object) -> int:
    """Estimate the size of a command in a message, in bytes. A client uses the size to wait longer before it resends a large command.

    `weight_of` cannot replace this function, because `weight_of` returns NaN for a command that contains a NaN.
    With a waiting time of NaN, the client would never resend the command. It might then never learn that the leader rejects the command.
    """
    size = 0
    parts = [command]
    # The loop also visits the parts that it appends, so it walks nested values without recursion.
    for part in parts:
        if isinstance(part, tuple | frozenset):
            parts += part
        else:
            size += len(part) if isinstance(part, str | bytes) else 8
    return size


def first_slots(sizes: Iterable[tuple[int, int]], most_bytes: int) -> tuple[int, ...]:
    """Return the lowest slots in order, up to and including the slot at which their total size reaches `most_bytes`."""
    slots = []
    for slot, size in sorted(sizes):
        slots.append(slot)
        most_bytes -= size
        if most_bytes <= 0:
            break
    return tuple(slots)


def last_surplus_slot(sizes: Iterable[tuple[int, int]], most_bytes: int) -> int:
    """Return the last slot that must be dropped, if only the newest `most_bytes` of the log are kept. Return 0 if all slots fit."""
    for slot, size in sorted(sizes, reverse=True):
        most_bytes -= size
        if most_bytes < 0:
            return slot
    return 0
