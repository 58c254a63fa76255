"""Decides when an error in an idle tick, which a node has run ahead, fails the running tick. Both evaluators use this."""

from __future__ import annotations

from collections.abc import Callable

from bloompy.analysis.guarded_rules import GuardedRules
from bloompy.engine.rows.tick_types import TickBatch

_NOTE = "a later tick would fail with this error, so the tick that causes it was rolled back"

_SHORT_TICK_S = 0.001


def try_idle_ticks(guarded: GuardedRules, batch: TickBatch, run: Callable[[TickBatch, int, float], None]) -> None:
    """Run the idle ticks that follow the tick of `batch`, and raise their error with a note.

    `run` gets the batch, the greatest number of idle ticks, and the seconds that pass before each of them.
    """
    ticks = guarded.ticks_after_input if batch.events or batch.changes else guarded.ticks_after_idle
    try:
        run(batch, ticks, 0.0)
    except Exception as error:
        # A real clock moves on, so `1 / (self.now - row.created)` is no mistake. A simulated one may stand still. Both must fail.
        if guarded.reads_clock and _succeeds_later(batch, ticks, run):
            return
        error.add_note(_NOTE)
        raise


def _succeeds_later(batch: TickBatch, ticks: int, run: Callable[[TickBatch, int, float], None]) -> bool:
    try:
        run(batch, ticks, _SHORT_TICK_S)
    except Exception:  # The caller raises the error of the first attempt.
        return False
    return True


def is_from_next_state(error: BaseException) -> bool:
    """Return whether a tick has failed only because a later tick would have raised this error."""
    return _NOTE in getattr(error, "__notes__", ())
