"""The `batch` option of a node: whether a tick takes all waiting messages, or only the oldest one.

The option belongs to the node, and rules must be correct with either setting. A program whose rules need one input in each tick says so
itself, with `__batch__` (`program/batching.py`). The option then changes nothing.
"""

from __future__ import annotations

from typing import Literal, TypeAlias

from attrs import evolve

from bloompy.base.limits import Limits
from bloompy.errors import UsageError

Batching: TypeAlias = Literal["all", "message"]


def is_batching(batch: object) -> bool:
    """Return whether `batch` is a valid value of the option."""
    return isinstance(batch, str) and batch in ("all", "message")


def check_batching(batch: object) -> None:
    """Raise UsageError unless `batch` is "all" or "message"."""
    if not is_batching(batch):
        hint = 'write batch="all" for all waiting messages, or batch="message" for one; Limits(tick_rows=n) allows at most n'
        raise UsageError(f"batch={batch!r:.80} does not say which messages a tick takes", hint=hint)


def limits_for_batching(limits: Limits, batch: Batching) -> Limits:
    """Return the limits with the option applied: "message" allows one message per tick. Raise UsageError for an unknown value."""
    check_batching(batch)
    return limits if batch == "all" else evolve(limits, tick_rows=1)
