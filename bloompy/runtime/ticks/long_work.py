"""The protocols through which a replica learns that its node is busy, and tells other nodes so. `KeepAlive` of the log uses them."""

from __future__ import annotations

from typing import Protocol

from bloompy.schema import PlainRow


class WorkWatcher(Protocol):
    """Follows the time in which a driver runs ticks, and so neither reads nor sends. A wait for the disk does not count."""

    def begin(self) -> None:
        """Take note that ticks may run from now on."""

    def is_long(self) -> bool:
        """Return whether the ticks since `begin` have taken so long that their messages should leave before another tick runs."""

    def end(self) -> None:
        """Take note that the ticks are over."""


class SimulatedWork(Protocol):
    """The work of a simulated node whose ticks take time. They are computed at once, and their time passes afterwards."""

    def free_at_s(self) -> float:
        """Return the virtual time at which the work so far ends."""

    def send_during_work(self, at_s: float, channel: str, rows: list[PlainRow]) -> None:
        """Send rows at a virtual time, as another thread would. The first column of each row is its address."""
