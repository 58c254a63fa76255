"""Runs monitors of linearizability over all histories of a search. A history continues where the history before its last block ended."""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.base.memo_dict import Memo
from bloompy.sim.exploring.semantics.client_operations import HistoryTable
from bloompy.testing.histories.linearizability_monitor import START, UNKNOWN, LinearizabilityMonitor
from bloompy.testing.histories.sealed_history import LinearizabilityQuestion


class MonitoredHistories:
    """The histories of a table, with a monitor for each call of `linearizable` that one property makes."""

    def __init__(self, table: HistoryTable, questions: Sequence[LinearizabilityQuestion]) -> None:
        self._table = table
        self._monitors = [LinearizabilityMonitor(*question) for question in questions]
        self._situations = [(START,) * len(questions)]  # For each history, the situation of each monitor.
        self._after_block: Memo[tuple[tuple[int, ...], int], tuple[int, ...]] = Memo(lambda key: self._situations_after(*key))

    def vouches(self, history_no: int) -> bool:
        """Return True only if a history is linearizable for all calls."""
        situations = self._situations
        if history_no >= len(situations):
            for earlier_history, block in self._table.splits[len(situations) :]:
                situations.append(self._after_block[situations[earlier_history], block])
        return UNKNOWN not in situations[history_no]

    def _situations_after(self, situations: tuple[int, ...], block: int) -> tuple[int, ...]:
        events = self._table.blocks[block]
        return tuple(monitor.after(situation, events) for monitor, situation in zip(self._monitors, situations, strict=True))
