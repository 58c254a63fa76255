"""`InputCosts` predicts how long the leader's ticks will take for some input, so that it can tell an overload from a cheap burst."""

from __future__ import annotations

from collections.abc import Mapping

from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_WAITING


class InputCosts:
    """The seconds that a message of each channel has recently needed.

    Messages that may share a tick count as free, because a smaller entry could take just as long.

    Attributes:
        is_measuring: whether this member leads, and its ticks take time. In a simulation, they usually don't.
    """

    def __init__(self, machine: Machine) -> None:
        self.is_measuring = False
        self._sharing = machine.rules.sharing_groups if isinstance(machine, OneInputMachine) else machine.program.by_name
        self._row_s: dict[str, tuple[float, float]] = {}  # the last two measurements, by channel

    def work_s(self, rows_by_channel: Mapping[str, int]) -> float:
        """Return how long the ticks for some messages will take."""
        return sum(self._row_s_of(channel) * count for channel, count in rows_by_channel.items())

    def _row_s_of(self, channel: str) -> float:
        if channel in self._sharing:
            return 0.0
        if channel not in self._row_s:
            return BACKLOG_S / FEW_WAITING if self.is_measuring else 0.0  # This lets a new leader try a few first.
        return min(self._row_s[channel])  # A single slow entry may only have met a garbage collection.

    def note_entry(self, rows_by_channel: Mapping[str, int], work_s: float) -> None:
        """Learn from the time that the ticks for some messages have taken. The channel with the most of them gets the blame."""
        channel = max(rows_by_channel, key=rows_by_channel.__getitem__)
        row_s = work_s / sum(rows_by_channel.values())
        _, previous_s = self._row_s.get(channel, (row_s, row_s))
        self._row_s[channel] = previous_s, row_s
