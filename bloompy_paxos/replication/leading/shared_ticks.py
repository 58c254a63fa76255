"""Lets the leader run several calls of an operation in one tick, if they touch different rows. A tick costs more than most calls do."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from itertools import islice, takewhile
from typing import TYPE_CHECKING, Any

from bloompy.engine.machine import Machine
from bloompy.runtime.ticks.mailbox import Mailbox

if TYPE_CHECKING:
    from bloompy.runtime.services.independent_calls import Footprint

MOST_CALLS = 32
"""At most this many calls share a tick. If one of them fails, the tick must be split until that call is alone."""
_WATCHERS = "bloompy.watcher"


class SharedTicks:
    """Decides how many of the waiting messages the next tick takes.

    A tick takes no more calls than the ticks directly before it have taken of the same operation, in the same entry. This has two effects.
    Calls with large replies show that before many of them have run, so the leader can still keep the entry small. And the first call after
    a poll runs alone, by which time a new watcher is in its table.

    Args:
        cls: the class of the program.
        machine: runs the program.
    """

    def __init__(self, cls: type[Any], machine: Machine) -> None:
        self._machine = machine
        self._footprints: Mapping[str, Footprint] = {}
        if machine.refuse_call is not None:
            from bloompy.runtime.services.independent_calls import footprints_of  # imported late, because only services need it

            self._footprints = footprints_of(cls)
        self._has_watches = _WATCHERS in machine.program.by_name
        self._channel = ""  # that of the latest messages
        self._earlier_calls = 0  # how many of them have come in a row

    def begin_entry(self) -> None:
        """Start with a single call again."""
        self._channel = ""

    def next_count(self, mailbox: Mailbox) -> int:
        """Return how many of the oldest messages are independent calls, or 1. The next tick must take that many."""
        if not self._footprints or not mailbox.size:
            return 1
        channel, _ = next(iter(mailbox))
        if channel != self._channel:
            self._channel = channel
            self._earlier_calls = 0
        count = 1
        # A watcher gets the changes of each tick, so it would notice.
        if self._earlier_calls > 1 and channel in self._footprints and not (self._has_watches and self._machine.evaluator.read(_WATCHERS)):
            count = self._count_independent(mailbox, min(self._earlier_calls, MOST_CALLS))
        self._earlier_calls += count
        return count

    def _count_independent(self, mailbox: Mailbox, limit: int) -> int:
        footprint = self._footprints[self._channel]
        chunks = takewhile(lambda chunk: chunk[0] == self._channel, mailbox)
        touched: set[Hashable] = set()
        count = 0
        for request in islice((row for _, rows in chunks for row in rows), limit):
            places = [(table, values_in(request)) for table, values_in in footprint]
            if not touched.isdisjoint(places):
                break
            touched.update(places)
            count += 1
        return count
