"""Limits the calls that wait at one member, so that an overload ends soon after its cause.

The member drops the calls that do not fit, and tells their client. That loses nothing, because a client repeats a call until it ends.
A client with few calls still gets in, so that the burst of another one cannot lock it out.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Callable
from typing import NamedTuple

from bloompy.runtime.calls.overload_policy import FEW_REQUESTS
from bloompy.runtime.groups.routing_channels import Ticket

INPUT_CALLS = 500
"""An input has at most this many calls. A member that holds as many is *crowded*."""
FULL_CALLS = 3_000
FULL_S = 1.0
"""A crowded member is *full* if it holds `FULL_CALLS`, or if a call has waited this long."""
MAX_CALLS = 50_000
"""A full member still takes `FEW_REQUESTS` of each client, until it holds this many in all."""


class Selection(NamedTuple):
    """Says which calls of a ticket may join the queue, by their `positions`. `refused` has the numbers of those that do not fit."""

    positions: list[int]
    refused: list[int]


class QueuedCalls:
    """Knows the calls that a member has taken, and its group has not committed yet. `clock` returns the member's time."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._calls: OrderedDict[tuple[int, int], float] = OrderedDict()  # the arrival time of each (caller, number), oldest first
        self._counts: Counter[str] = Counter()  # by client

    @property
    def is_crowded(self) -> bool:
        """Whether a new call must wait for a whole input before its own."""
        return len(self._calls) >= INPUT_CALLS

    def select(self, client: str, ticket: Ticket) -> Selection:
        """Decide on the calls that arrive at a crowded member. Copies of calls that it holds are neither taken nor refused."""
        new = [position for position, call in enumerate(zip(ticket.callers, ticket.numbers, strict=True)) if call not in self._calls]
        oldest_arrival = next(iter(self._calls.values()))
        # Until the queue is full, we take whole frames, because the client would have to repeat the rest.
        if len(self._calls) < FULL_CALLS and self._clock() - oldest_arrival < FULL_S:
            return Selection(new, [])
        room = max(min(FEW_REQUESTS - self._counts[client], MAX_CALLS - len(self._calls)), 0)
        return Selection(new[:room], [ticket.numbers[position] for position in new[room:]])

    def add(self, client: str, ticket: Ticket) -> None:
        """Take note that the calls of a ticket have joined the queue."""
        now = self._clock()
        for call in zip(ticket.callers, ticket.numbers, strict=True):
            self._calls[call] = now
        self._counts[client] += len(ticket.numbers)

    def remove(self, client: str, ticket: Ticket) -> None:
        """Take note that the group has committed the calls of a ticket, or that the member has dropped them."""
        for call in zip(ticket.callers, ticket.numbers, strict=True):
            self._calls.pop(call, None)
        self._counts[client] -= len(ticket.numbers)
        if not self._counts[client]:
            self._counts.pop(client)
