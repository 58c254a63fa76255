"""Lets checks follow the ticks of one machine. See `Machine.watch_ticks`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager

from bloompy.engine.rows.tick_types import Commit, DurableChanges, Tick, TickBatch

type TickWatcher = Callable[[TickBatch, Tick, DurableChanges | None], None]
"""Gets the input of a tick, its result, and its changes of durable tables if it has any."""


class WatchedTicks:
    """Runs ticks with `run_tick`, and calls the `watchers` after each one that succeeds. It holds the machine's `lock` meanwhile."""

    def __init__(self, run_tick: Callable[..., Tick], lock: AbstractContextManager[object]) -> None:
        self.watchers: list[TickWatcher] = []
        self._run_tick = run_tick
        self._lock = lock

    def run(self, batch: TickBatch, commit: Commit | None = None, *, recorded: bool = False) -> Tick:
        """Run one tick, as `Machine.run` does."""
        committed: DurableChanges | None = None

        def commit_and_keep(changes: DurableChanges) -> None:
            nonlocal committed
            committed = changes
            if commit is not None:
                commit(changes)

        with self._lock:
            tick = self._run_tick(batch, commit_and_keep, recorded=recorded)
            for watcher in self.watchers:
                watcher(batch, tick, committed)
        return tick
