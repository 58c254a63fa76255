"""Runs the ticks of one step of a model on a machine, as the driver of a real node would.

A step has one tick, with two exceptions. With `atomic=True`, it goes on until the node has no pending work. And if a tick with several
rows fails, the step may split these rows, and run the parts as ticks of their own ("Batching" in docs/meaning.md).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from attrs import evolve, frozen

from bloompy.engine.machine import Machine
from bloompy.engine.tick_types import Expiry, PlainRow, Tick, TickBatch
from bloompy.errors import InvariantViolation
from bloompy.runtime.batch_bisection import BatchPart, InputUnit, batch_of, split_into_units
from bloompy.sim.exploring.semantics.local_state import Event
from bloompy.sim.exploring.semantics.message_routing import MessageRouter, Misuse

MAX_TICKS_PER_STEP = 1_000
"""With `atomic=True`, a node may run at most this many consecutive ticks.

If it still has pending work then, we assume that it never finishes.
"""


class TickRun(NamedTuple):
    """A committed tick: its input, its result, and the rows that the node has sent to itself and has not read yet.

    `is_part` says whether the input is a part of a tick that has failed.
    """

    batch: TickBatch
    tick: Tick
    inbox: tuple[Event, ...]
    is_part: bool


@frozen
class StepTicks:
    """Runs the steps of one node.

    Attributes:
        address: the address of the node.
        router: finds the rows that the node sends to itself.
        drops_letters: whether a row that fails alone is dropped. Otherwise its error ends the step.
        always_splits: whether every failed tick with several rows is split. Otherwise the caller of `run` decides for the first tick.
    """

    address: str
    router: MessageRouter
    drops_letters: bool
    always_splits: bool

    def run(
        self, machine: Machine, batch: TickBatch, *, splits_first: bool, is_atomic: bool, later_draws: Sequence[float] = ()
    ) -> Iterator[TickRun]:
        """Run the ticks of a step, and yield each that commits. The error of a tick ends the step, unless splitting gets around it.

        Args:
            machine: the node's machine.
            batch: the input of the first tick.
            splits_first: whether to split the first tick if it fails.
            is_atomic: whether to keep ticking until the node has no pending changes and no messages to itself.
            later_draws: the values of `self.rand` after the first tick. When they are used up, the last value stays.

        Raises:
            Misuse: the node never finishes its pending work.
        """
        splits = splits_first
        for count in range(MAX_TICKS_PER_STEP):
            batch = machine.with_expiries(batch)
            inbox: tuple[Event, ...] = ()
            for part, tick in self._ticks_for(machine, batch, splits):
                if tick.sent:
                    inbox = tuple(dict.fromkeys((*inbox, *self.router.sent_to_self(tick.sent))))
                yield TickRun(part, tick, inbox, is_part=part is not batch)
            if not is_atomic or not (inbox or machine.pending()):
                return
            draw = later_draws[count] if count < len(later_draws) else batch.rand
            batch = TickBatch(machine.step + 1, batch.now, draw, {}, _by_collection(inbox))
            splits = self.always_splits
        raise self.endless_work()

    def endless_work(self) -> Misuse:
        """Return the error for an atomic node that does not finish its pending work."""
        return Misuse(
            f"{self.address} has pending changes, or messages to itself, after {MAX_TICKS_PER_STEP:,} ticks in a row",
            hint="explore it with atomic=False",
        )

    def _ticks_for(self, machine: Machine, batch: TickBatch, splits: bool) -> Iterator[tuple[TickBatch, Tick]]:
        """Run a batch, or its parts if it fails and `splits` is true. Yield the input and the result of each tick that commits."""
        try:
            tick = machine.run(batch)
        except Exception as error:
            # A broken invariant is a failure even if the parts would keep it, as in a simulation.
            if not splits or batch.empty or isinstance(error, InvariantViolation):
                raise
        else:
            yield batch, tick
            return
        units = split_into_units(batch)
        if len(units) == 1:
            yield from self._retry_alone(machine, batch, units[0])
            return
        middle = len(units) // 2
        for half in (units[:middle], units[middle:]):
            yield from self._ticks_for(machine, _part_of(machine, batch, half), splits=True)

    def _retry_alone(self, machine: Machine, failed: TickBatch, suspect: InputUnit) -> Iterator[tuple[TickBatch, Tick]]:
        """Run the pending changes without the only row of a failed tick, and then that row once more. Yield the ticks that commit."""
        yield from self._ticks_for(machine, _part_of(machine, failed, []), splits=False)
        try:
            yield from self._ticks_for(machine, _part_of(machine, failed, [suspect]), splits=False)
        except Exception as error:
            if not self.drops_letters or isinstance(error, InvariantViolation):
                raise
            if isinstance(suspect.change, Expiry):
                machine.keep(suspect.collection, suspect.key, failed.now)


def _part_of(machine: Machine, failed: TickBatch, units: Sequence[InputUnit]) -> TickBatch:
    """Return the input for the machine's next tick, with some of the units of a failed tick."""
    return evolve(batch_of(machine, BatchPart(units, {}, failed.now)), rand=failed.rand)


def _by_collection(events: Sequence[Event]) -> dict[str, tuple[PlainRow, ...]]:
    """Group the rows of some events by their collection."""
    rows: dict[str, tuple[PlainRow, ...]] = {}
    for name, row in events:
        rows[name] = (*rows.get(name, ()), row)
    return rows
