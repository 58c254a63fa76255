"""Finds the inputs of a model that a crash has undone, so that the workload can give them again.

In a model, an input and its tick are one step. A simulated node can crash between the two, or before the tick's fsync. Nobody has seen
that tick, so the input has not happened, and giving it again does not exceed its `times`. An input is *confirmed* once the node has
reported the tick that took it. A crash after that may still lose rows that aren't durable, as it does in a model.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from attrs import define, evolve

from bloompy.base.human_readable_text import time_text
from bloompy.engine.input_checks import StagedRow, staged_rows
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.sim.groups.replica_set import ReplicaSetHost
from bloompy.sim.node_host import SimHost
from bloompy.sim.simulation import Simulation
from bloompy.testing.model_checker.description.stimuli import ExternalInput


class LostInput(NamedTuple):
    """The lost rows of an input, with the host that had taken them. The other partitions of a group keep their rows."""

    stimulus: ExternalInput
    host: SimHost


@define(eq=False)
class _Unconfirmed:
    """An input with rows that no reported tick has taken yet.

    Attributes:
        stimulus: the input.
        host: the host of its node or partition.
        time_s: when it was given.
        rows: those rows, each as the test has written it and as a tick has it. The rows of one input may get several ticks.
        is_in_doubt: whether a replica of its host has gone down since then.
    """

    stimulus: ExternalInput
    host: SimHost
    time_s: float
    rows: list[tuple[Any, StagedRow]]
    is_in_doubt: bool = False


class InputLosses:
    """Follows each input of one run until it is confirmed or lost."""

    def __init__(self, sim: Simulation) -> None:
        self._sim = sim
        self._unconfirmed: list[_Unconfirmed] = []

    @property
    def has_doubts(self) -> bool:
        """Whether the crash of a replica may have undone an input. Another replica could still have it, so only waiting can tell."""
        return any(given.is_in_doubt for given in self._unconfirmed)

    def given(self, stimulus: ExternalInput, host: SimHost, rows: Sequence[Any]) -> None:
        """Begin to follow the rows of an input that a host has taken."""
        declared = host.machine.program.by_name[stimulus.collection]
        staged = staged_rows(declared, stimulus.operation, tuple(rows), host.me)
        self._unconfirmed.append(_Unconfirmed(stimulus, host, self._sim.now, list(zip(rows, staged, strict=True))))

    def ticked(self, host: SimHost, batch: TickBatch) -> None:
        """Confirm the rows that a reported tick has taken."""
        if not self._unconfirmed:
            return
        # A node without waiting input has dealt with all of it, even with a row that became a dead letter and so is in no tick.
        if not isinstance(host, ReplicaSetHost) and batch.step == host.machine.step and not host.machine.has_input():
            self._unconfirmed = [given for given in self._unconfirmed if given.host is not host]
            return
        taken = Counter(_rows_of(batch))
        # Equal inputs can't be told apart. The newest comes first, so that it doesn't end the doubt about an older one.
        for given in reversed(self._unconfirmed):
            if given.host is host:
                given.rows = list(_rows_not_taken(given, taken))
        self._unconfirmed = [given for given in self._unconfirmed if given.rows]

    def went_down(self, host: SimHost) -> list[LostInput]:
        """Return the inputs that a node has lost in its crash. If it is a replica, they are only in doubt."""
        for given in self._unconfirmed:
            if isinstance(given.host, ReplicaSetHost) and host in given.host.members:
                given.is_in_doubt = True
        return [self._lose(given) for given in list(self._unconfirmed) if given.host is host]

    def give_up_doubts(self) -> list[LostInput]:
        """Return the inputs that are still in doubt, as lost. Call this once their replicas have had time to recover."""
        return [self._lose(given) for given in list(self._unconfirmed) if given.is_in_doubt]

    def _lose(self, given: _Unconfirmed) -> LostInput:
        """Stop following an input, and note it for the report."""
        self._unconfirmed.remove(given)
        stimulus = evolve(given.stimulus, rows=tuple(written for written, _ in given.rows))
        self._sim.notes.lost_inputs.append(f"{stimulus} at {given.host.address} ({time_text(given.time_s)})")
        return LostInput(stimulus, given.host)


def _rows_of(batch: TickBatch) -> Iterator[tuple[str, StagedRow]]:
    """Yield each row of a tick's input, with its collection."""
    for collection, rows in batch.events.items():
        yield from ((collection, (None, row)) for row in rows)
    for table, changes in batch.changes.items():
        yield from ((table, (key, row)) for key, change in changes.items() for _, row in change.operations)


def _rows_not_taken(given: _Unconfirmed, taken: Counter[tuple[str, StagedRow]]) -> Iterator[tuple[Any, StagedRow]]:
    """Yield the rows of an input that a tick lacks. Remove the others from `taken`, since each confirms only one of several copies."""
    for written, staged in given.rows:
        if taken[given.stimulus.collection, staged]:
            taken[given.stimulus.collection, staged] -= 1
        else:
            yield written, staged
