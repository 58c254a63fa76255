"""Spreads a burst of inserts over several inputs, so that the group's timers fire and its heartbeats pass in between.

As on a single node (`bloompy/runtime/ticks/insert_bursts.py`), a message must see the rows that were inserted before it arrived. So it
waits with them, unless no rule can notice that it has passed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import TYPE_CHECKING

from bloompy.runtime.calls.overload_policy import BACKLOG_S
from bloompy_paxos.replication.leading.input_costs import InputCosts

if TYPE_CHECKING:
    from bloompy.engine.one_input_machine import InputRules
    from bloompy_paxos.replication.leading.inputs import Item


class HeldInserts:
    """The items of the callers in an overloaded member's own process, and the messages that must not pass them.

    Attributes:
        items: all of these, oldest first.
    """

    def __init__(self, rules: InputRules | None, costs: InputCosts) -> None:
        self.items: deque[Item] = deque()
        self._rules = rules
        self._costs = costs
        self._affected: set[str] = set()  # the collections that the items can affect

    def hold(self, items: Iterable[Item]) -> deque[Item]:
        """Keep those of the queue's items that belong here, and return the others."""
        assert self._rules is not None  # Otherwise all input shares a tick, and so is never an overload.
        if not self.items:
            self._affected.clear()
        passing: deque[Item] = deque()
        for item in items:
            if not item.is_cleared:
                affected = set[str]().union(*(self._rules.affected_by(part.collection) for part in item.parts))
                if not item.sender or not self._affected.isdisjoint(affected):
                    self._affected |= affected
                    self.items.append(item)
                    continue
                item.is_cleared = True
            passing.append(item)
        return passing

    def release(self, most_bytes: int) -> tuple[deque[Item], list[Item]]:
        """Remove about `BACKLOG_S` of inserts that fit into one input. Return them, and the messages and barriers that waited for them."""
        inserts: deque[Item] = deque()
        cleared = []
        work_s = 0.0
        size_bytes = 0
        while self.items:
            item = self.items[0]
            if item.sender or not item.parts:
                item.is_cleared = True
                cleared.append(item)
            else:
                work_s += self._costs.work_s(item.inputs)
                size_bytes += item.size_bytes
                if inserts and (work_s > BACKLOG_S or size_bytes > most_bytes):
                    break
                inserts.append(item)
            self.items.popleft()
        return inserts, cleared
