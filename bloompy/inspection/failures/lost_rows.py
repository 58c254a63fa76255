"""Follows each row that a tick has sent into its frames, to find out whether it was lost.

Equal rows are often in flight together, and a frame may have a duplicate. So the loss of one frame says little about a row.
"""

from __future__ import annotations

from collections import Counter

from bloompy.engine.provenance.answers import Fact
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.runtime.recording.trace_events import Event

_CHANGE_OF_COPIES = {"send": 1, "duplicate": 1, "drop": -1, "refuse": -1}


class LostRows:
    """Tells which sent rows are lost. Give it the rows and the events of a trace, in their order.

    Args:
        has_groups: whether the run has groups. A node then resends rows by itself, when it hears of another leader.
    """

    def __init__(self, has_groups: bool) -> None:
        self._has_groups = has_groups
        # These two are keyed by (sender, channel, row). They have the rows that no frame has taken yet, and those that the last one took.
        self._waiting: dict[tuple[str, str, PlainRow], list[Fact]] = {}
        self._last_taken: dict[tuple[str, str, PlainRow], list[Fact]] = {}
        self._frames: dict[Fact, list[int]] = {}  # empty for a row that a crash has kept from leaving
        self._surviving_copies: Counter[int] = Counter()  # by frame

    def sent(self, fact: Fact) -> None:
        """Note that a tick has derived a message."""
        self._waiting.setdefault((fact.node, fact.collection, fact.row), []).append(fact)

    def received(self, fact: Fact) -> None:
        """Note that a tick has read a message. A message of a node to itself needs no frame for that."""
        self._waiting.pop((fact.node, fact.collection, fact.row), None)

    def take_frame_event(self, event: Event) -> None:
        """Note what has happened to a frame."""
        self._surviving_copies[event.frame] += _CHANGE_OF_COPIES.get(event.kind, 0)
        if event.kind != "send":
            return
        for message in ((event.node, channel, row) for channel, rows in event.rows.items() for row in rows):
            resent = self._last_taken.get(message, []) if self._has_groups else []
            self._last_taken[message] = self._waiting.pop(message, resent)
            for fact in self._last_taken[message]:
                self._frames.setdefault(fact, []).append(event.frame)

    def went_down(self, last_tick: Event) -> list[Fact]:
        """Note that a node has gone down after a tick. The rows of this moment that have not left yet are lost. Return them."""
        messages = [message for message in self._waiting if message[0] == last_tick.node]
        unsent = [fact for message in messages for fact in self._waiting.pop(message) if fact.time == last_tick.time]
        self._frames.update((fact, []) for fact in unsent)
        return unsent

    def __contains__(self, fact: Fact) -> bool:
        return fact in self._frames and not any(self._surviving_copies[frame] for frame in self._frames[fact])
