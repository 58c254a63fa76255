"""`Supervisor`, through which a server that runs a user's rules tells its node how to keep their mistakes from spreading.

The server's class names a function `__supervisor__`, which gets the class of an instance and returns its supervisor.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from bloompy.engine.rows.tick_types import PlainRow, TickBatch


class Amendment(NamedTuple):
    """The input of a failed tick, with changes of tables that let it succeed. Each of `dead_letters` is (collection, row, error)."""

    batch: TickBatch
    dead_letters: Sequence[tuple[str, PlainRow, Exception]]


class Supervisor[Machine](Protocol):
    """Decides which messages get a tick of their own, and what to give up when a tick fails.

    The type of the machine is a parameter, because the module of the machine imports this one.
    """

    @property
    def serial_channels(self) -> frozenset[str]:
        """The channels of which each row gets a tick of its own."""

    def amend(self, machine: Machine, batch: TickBatch, error: Exception, is_start: bool) -> Amendment | None:
        """Return what to run in place of a failed tick that has at most one input, or None if nothing helps. Commit no tick.

        `is_start` says that the tick is the first of a node, or of a new leader.
        """
