"""The events with which the worker pool reports on its attempts, and their batching.

While attempts are queued, the pool delivers events in batches. Otherwise it delivers each event at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from attrs import frozen

from bloompy_mr.tracker.tasklogs import Key
from bloompy_mr.worker import tracker_protocol

HOLD_S = 0.25
"""The longest time for which events are buffered."""
SHORT_HOLD_S = 0.005
"""Events are buffered only for this long, instead of `HOLD_S`, when there are more buffered events than waiting attempts."""


@frozen
class AttemptEvent:
    """A message about an attempt. It comes from the attempt's worker, or from the pool itself."""

    key: Key
    message: tracker_protocol.FromWorker


class EventBuffer:
    """Collects events, and passes them to `deliver` in batches. Use it only in the thread of `loop`."""

    def __init__(self, loop: asyncio.AbstractEventLoop, deliver: Callable[[list[AttemptEvent]], None]) -> None:
        self._loop = loop
        self._deliver = deliver
        self._pending_events: list[AttemptEvent] = []
        self._flush_timer: asyncio.TimerHandle | None = None

    def add(self, key: Key, message: tracker_protocol.FromWorker, waiting_count: int) -> None:
        """Buffer an event. Deliver the buffer at once if the event is a `FetchProblem`, or if no attempt is waiting."""
        self._pending_events.append(AttemptEvent(key, message))
        if isinstance(message, tracker_protocol.FetchProblem) or not waiting_count:
            self._flush_events()
        else:
            self._flush_within(SHORT_HOLD_S if len(self._pending_events) > waiting_count else HOLD_S)

    def _flush_within(self, seconds: float) -> None:
        """Make sure that the buffered events are delivered within `seconds`."""
        due = self._loop.time() + seconds
        if self._flush_timer is None or self._flush_timer.when() > due:
            if self._flush_timer is not None:
                self._flush_timer.cancel()
            self._flush_timer = self._loop.call_at(due, self._flush_events)

    def _flush_events(self) -> None:
        """Deliver the buffered events as one batch. Skip a `Progress` event if the batch has a later event of the same attempt."""
        if self._flush_timer is not None:
            self._flush_timer.cancel()
            self._flush_timer = None
        if self._pending_events:
            latest_by_attempt = {event.key: event for event in self._pending_events}
            batch = [
                event
                for event in self._pending_events
                if latest_by_attempt[event.key] is event or not isinstance(event.message, tracker_protocol.Progress)
            ]
            self._deliver(batch)
            self._pending_events = []
