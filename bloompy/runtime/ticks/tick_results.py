"""`TickResults`: holds back what finished ticks have sent and derived, and publishes it when they are durable."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from bloompy.base.row_sizes import text_bytes
from bloompy.base.traceback_logger import traceback_logger
from bloompy.engine.coroutine_callbacks import run_callback
from bloompy.engine.listeners import RunBatch
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import DurableChanges, PlainRow, Tick
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.pending_asks import PendingAsks
from bloompy.runtime.calls.reply_matching import PendingCalls
from bloompy.runtime.counters import Counters
from bloompy.runtime.ticks.flow_control import FlowControl, RowsByChannel

HELD_BYTES = 8_000_000
"""Once the messages that wait for an fsync have about this size, no further tick shares that fsync."""

_LOG = traceback_logger("bloompy.node")


class TickFollower(Protocol):
    """Python code whose state follows the ticks of a driver, and shares its store. A replica follows its log in this way."""

    def follow_tick(self) -> None:
        """React to the tick that has just committed. No result of that tick has left the node yet. An error ends the node."""

    def write_with(self, change: DurableChanges, write: Callable[[DurableChanges], None]) -> None:
        """Call `write` once, with the changes of a tick and any changes of the follower's own. If `write` raises, nothing is stored."""

    def release_results(self) -> None:
        """Publish what followed from the ticks so far, which are now durable. Their own messages have left."""


class TickResults:
    """The way from a driver's ticks to other nodes, the terminal, waiting callers and callbacks. `Driver` describes the arguments.

    Attributes:
        ticks: the finished ticks whose messages and callbacks are still held back.
        had_timer_or_dead_letter: whether a tick has had such input for a callback since the last release.
        stdio: the names of the collections whose rows are printed.
        leaving: a hook that runs just before results leave the node, or None. The simulator sets it.
        replies: for each reply channel, a function that measures the latency of requests. It is called with (rows, tick number) when the
            rows are sent.
        follower: code that follows the ticks, or None.
        run_callback: gets an `on_insert` callback and a row, and makes the call.
        run_batch: does the same for many rows, or is None.
    """

    def __init__(
        self,
        machine: Machine,
        outbox: Outbox,
        flow_control: FlowControl | None,
        calls: PendingCalls,
        pending_asks: PendingAsks,
        counters: Counters,
    ) -> None:
        self._listeners = machine.listeners
        self._outbox = outbox
        self._flow_control = flow_control
        self._calls = calls
        self._pending_asks = pending_asks
        self._counters = counters
        self.ticks: list[Tick] = []
        self.had_timer_or_dead_letter = False
        self.leaving: Callable[[], None] | None = None
        self.replies: dict[str, Callable[[list[PlainRow], int], None]] = {}
        self.follower: TickFollower | None = None
        self.run_callback: Callable[[Callable[[Any], object], Any], None] = run_callback
        self.run_batch: RunBatch | None = None
        self._first_weighed_step = -1  # tells `is_full` whether its earlier sums are about the same `ticks`
        self._weighed_count = 0
        self._weighed_bytes = 0
        collections = machine.program.collections
        self._early_channels = frozenset(collection.name for collection in collections if collection.early)
        self.stdio = {collection.name for collection in collections if collection.kind == "stdio"}

    def queue_messages(self, sent: RowsByChannel, may_send_early: bool) -> None:
        """Put the messages of the latest tick into the outbox, and with `may_send_early`, send those of early channels."""
        if self._flow_control is not None and not self._flow_control.channels.isdisjoint(sent):
            sent = self._flow_control.admit(sent)
        # This is a list in the order of the tick. The order of a set would depend on the hash seed, and so would simulated runs.
        early_channels = [*filter(self._early_channels.__contains__, sent)] if may_send_early and self._early_channels else []
        if early_channels:
            if self.leaving is not None:
                self.leaving()
            for channel in early_channels:
                self._outbox.add(channel, sent[channel])
            self._outbox.flush()
        # The outbox passes rows for this node straight to the mailbox, and holds all others until `release` flushes it.
        for channel, rows in sent.items():
            if channel not in self.stdio and channel not in early_channels:
                self._outbox.add(channel, rows)

    def is_full(self) -> bool:
        """Return whether the held messages exceed `HELD_BYTES`. We only weigh them here, so that a lone tick costs nothing more."""
        ticks = self.ticks
        if ticks and ticks[0].step != self._first_weighed_step:
            self._first_weighed_step = ticks[0].step
            self._weighed_count = self._weighed_bytes = 0
        for tick in ticks[self._weighed_count :]:
            for rows in tick.sent.values():
                self._weighed_bytes += sum(map(text_bytes, rows))
        self._weighed_count = len(ticks)
        return bool(ticks) and self._weighed_bytes > HELD_BYTES

    def release(self) -> None:
        """Publish the results of the finished ticks: send their messages, answer waiting callers, and run `on_insert` callbacks.

        None of this can be undone. So call this method only when the ticks are durable, or need no fsync.
        """
        ticks = self.ticks
        self.ticks = []
        had_timer_or_dead_letter = self.had_timer_or_dead_letter
        self.had_timer_or_dead_letter = False
        if not ticks:
            return
        if self.leaving is not None:
            self.leaving()
        if self.stdio or self.replies:
            for tick in ticks:
                for channel, rows in tick.sent.items():
                    if channel in self.stdio:
                        self.show(rows)
                    elif channel in self.replies:
                        self.replies[channel](rows, tick.step)
        if self._outbox.needs_flush:
            self._outbox.flush()
        if self._flow_control is not None and self._flow_control.leaving:
            self._flow_control.note_sent()
        if self.follower is not None:
            self.follower.release_results()
        if self._pending_asks.answered:
            self._pending_asks.release()
        for tick in ticks:
            if self._calls.lines.index.by_columns:  # Most nodes never make a call.
                self._calls.resolve(tick)
            # `notify` lists the new rows of the tick, which is slow. If all callbacks listen to timers or dead letters, we call it only
            # after such input.
            if had_timer_or_dead_letter or self._listeners.awaited:
                self.run_callbacks(tick)

    def run_callbacks(self, tick: Tick) -> None:
        """Call the `on_insert` callbacks for the new rows of a tick, and log the first error."""
        try:
            self._listeners.notify(tick, self.run_callback, self.run_batch)
        except Exception as error:  # A user's callback may raise anything, and must not end the node.
            self._counters.note_callback_error(error)

    def show(self, rows: list[PlainRow]) -> None:
        """Print the rows that a tick has sent to a `stdio` collection."""
        try:
            for row in rows:
                print(row[0], flush=True)
        except (OSError, ValueError) as error:  # the pipe was closed, or the terminal cannot encode the characters
            _LOG.warning("not printed: %s", self._counters.shown.of_any_cause(error))
