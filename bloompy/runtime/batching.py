"""Which of the waiting messages one tick takes. A node declares this apart from the rules, which must be right either way."""

from __future__ import annotations

from typing import Literal, TypeAlias

from attrs import evolve

from bloompy.base.limits import Limits
from bloompy.errors import UsageError

Batching: TypeAlias = Literal["all", "message"]


def is_batching(batch: object) -> bool:
    """Whether this names a way to batch messages."""
    return isinstance(batch, str) and batch in ("all", "message")


def check_batching(batch: object) -> None:
    """Raise UsageError unless it does."""
    if not is_batching(batch):
        hint = 'write batch="all" for all waiting messages, or batch="message" for one; Limits(tick_rows=n) allows at most n'
        raise UsageError(f"batch={batch!r:.80} does not say which messages a tick takes", hint=hint)


def batched(limits: Limits, batch: Batching) -> Limits:
    """The limits of a node that batches its messages in this way. Raises UsageError for an unknown way."""
    check_batching(batch)
    return limits if batch == "all" else evolve(limits, tick_rows=1)
