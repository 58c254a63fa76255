"""Runs the ticks of one step of a model on a machine, as the driver of a real node would.

A step has one tick, with two exceptions. With `atomic=True`, it goes on until the node has no pending work. And if a tick with several
rows fails, the step may split these rows, and run the parts as ticks of their own ("Batching" in docs/meaning.md).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations
from typing import NamedTuple

from attrs import evolve, field, frozen

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import Expiry, PlainRow, Tick, TickBatch
from bloompy.errors import InvariantViolation
from bloompy.runtime.recording.values import canonical_text
from bloompy.runtime.ticks.batch_bisection import BatchPart, InputUnit, batch_of, split_into_units
from bloompy.testing.model_checker.semantics.local_state import Event
from bloompy.testing.model_checker.semantics.message_routing import MessageRouter, Misuse
from bloompy.testing.model_checker.semantics.row_timeouts import AgedRows, with_aged_rows

MAX_TICKS_PER_STEP = 1_000
"""With `atomic=True`, a node may run at most this many consecutive ticks.

If it still has pending work then, we assume that it never finishes.
"""


_MAX_PERMUTED_UNITS = 4
"""If a failed tick has more messages than this, or more other rows, we try only two of their orders."""


class TickRun(NamedTuple):
    """A committed tick: its input, its result, and the rows that the node has sent to itself and has not read yet."""

    batch: TickBatch
    tick: Tick
    inbox: tuple[Event, ...]


class SplitChoices:
    """The choices that a step makes when it splits a failed tick. To try all, run the step again with `following`, until that is None.

    Args:
        planned: the position of the option to take at each of the first choices. Later choices take their first option.

    Attributes:
        made: the position of the option that each choice has taken so far.
        partly_ordered: the collections that had too many rows at once for all their orders to be among the options.
    """

    def __init__(self, planned: Sequence[int] = ()) -> None:
        self._planned = planned
        self._option_counts: list[int] = []
        self.made: tuple[int, ...] = ()
        self.partly_ordered: tuple[str, ...] = ()

    def choose[T](self, options: Sequence[T]) -> T:
        """Return one of some options."""
        position = self._planned[len(self.made)] if len(self.made) < len(self._planned) else 0
        self.made += (position,)
        self._option_counts.append(len(options))
        return options[position]

    def choose_order(self, free: Sequence[InputUnit], ordered: Sequence[InputUnit] = ()) -> Sequence[InputUnit]:
        """Return one of the `unit_orders`."""
        if len(free) + len(ordered) > _MAX_PERMUTED_UNITS:
            self.note_untried_orders(free)
        return self.choose(unit_orders(free, ordered))

    def note_untried_orders(self, units: Sequence[InputUnit]) -> None:
        """Record that a real node can take these units in an order that no choice gives."""
        self.partly_ordered += tuple(unit.collection for unit in units)

    def following(self) -> SplitChoices | None:
        """Return the next plan, in the order in which an odometer counts, or None if this was the last."""
        for index in reversed(range(len(self.made))):
            if self.made[index] + 1 < self._option_counts[index]:
                return SplitChoices((*self.made[:index], self.made[index] + 1))
        return None


@frozen
class StepTicks:
    """Runs the steps of one node.

    Attributes:
        address: the address of the node.
        router: finds the rows that the node sends to itself.
        drops_letters: whether a row that fails alone is dropped. Otherwise its error ends the step.
        always_splits: whether every failed tick with several rows is split. Otherwise the caller of `run` decides for the first tick.
        draws: the possible values of `self.rand`.
        lets_invariants_refuse: whether a broken invariant is an error like any other.
        dropped_rows: the rows that have been dropped so far, each with its collection.
    """

    address: str
    router: MessageRouter
    drops_letters: bool
    always_splits: bool
    draws: Sequence[float]
    lets_invariants_refuse: bool
    dropped_rows: set[Event] = field(init=False, factory=set, eq=False)

    def always_fails(self, error: Exception) -> bool:
        """Return whether an error fails the model even if a real node would get around it."""
        return isinstance(error, InvariantViolation) and not self.lets_invariants_refuse

    def run(
        self,
        machine: Machine,
        batch: TickBatch,
        choices: SplitChoices,
        arrived: Sequence[Event],
        *,
        splits_first: bool,
        is_atomic: bool,
        later_draws: Sequence[float] = (),
        aged: AgedRows | None = None,
    ) -> Iterator[TickRun]:
        """Run the ticks of a step, and yield each that commits. The error of a tick ends the step, unless splitting gets around it.

        Args:
            machine: the node's machine.
            batch: the input of the first tick.
            choices: decides the order of the rows in a tick that is split, and the values of `self.rand` in its parts.
            arrived: the messages from other nodes in the first tick. They keep their order in `batch`.
            splits_first: whether to split the first tick if it fails.
            is_atomic: whether to keep ticking until the node has no pending changes and no messages to itself.
            later_draws: the values of `self.rand` after the first tick. When they are used up, the last value stays.
            aged: the rows whose deadlines pass before the first tick.

        Raises:
            Misuse: the node never finishes its pending work.
        """
        splits = splits_first
        for count in range(MAX_TICKS_PER_STEP):
            batch = machine.timetable.with_expiries(batch)
            if aged and not count:
                batch = with_aged_rows(batch, aged)
            inbox: tuple[Event, ...] = ()
            for part, tick in self._ticks_for(machine, batch, choices if splits else None, arrived):
                if tick.sent:
                    inbox = tuple(dict.fromkeys((*inbox, *self.router.sent_to_self(tick.sent))))
                yield TickRun(part, tick, inbox)
            if not is_atomic or not (inbox or machine.pending()):
                return
            draw = later_draws[count] if count < len(later_draws) else batch.rand
            batch = TickBatch(machine.step + 1, batch.now, draw, {}, _by_collection(inbox))
            splits = self.always_splits
            arrived = ()
        raise self.endless_work()

    def endless_work(self) -> Misuse:
        """Return the error for an atomic node that does not finish its pending work."""
        return Misuse(
            f"{self.address} has pending changes, or messages to itself, after {MAX_TICKS_PER_STEP:,} ticks in a row",
            hint="explore it with atomic=False",
        )

    def _ticks_for(
        self,
        machine: Machine,
        batch: TickBatch,
        choices: SplitChoices | None,
        arrived: Sequence[Event] = (),
        units: Sequence[InputUnit] | None = None,
    ) -> Iterator[tuple[TickBatch, Tick]]:
        """Run a batch. If it fails and there are `choices`, run its parts. Yield the input and the result of each tick that commits.

        If the batch is a part itself, `units` has its rows in the order that was chosen.
        """
        try:
            tick = machine.run(batch)
        except Exception as error:
            # A broken invariant is a failure even if the parts would keep it, as in a simulation.
            if choices is None or batch.empty or self.always_fails(error):
                raise
        else:
            yield batch, tick
            return
        units = units or _ordered_units(machine, batch, choices, arrived)
        if len(units) == 1:
            yield from self._retry_alone(machine, batch, units[0], choices)
            return
        middle = len(units) // 2
        for half in (units[:middle], units[middle:]):
            yield from self._before_part(machine, batch, choices)
            yield from self._ticks_for(machine, self._part_of(machine, batch, half, choices), choices, units=half)

    def _before_part(self, machine: Machine, failed: TickBatch, choices: SplitChoices) -> Iterator[tuple[TickBatch, Tick]]:
        """Run the ticks that precede the next part of a failed tick. Only a node that takes one input in each tick has any."""
        return iter(())

    def _retry_alone(
        self, machine: Machine, failed: TickBatch, suspect: InputUnit, choices: SplitChoices
    ) -> Iterator[tuple[TickBatch, Tick]]:
        """Run the pending changes without the only row of a failed tick, and then that row once more. Yield the ticks that commit."""
        yield from self._ticks_for(machine, self._part_of(machine, failed, [], choices), None)
        try:
            yield from self._ticks_for(machine, self._part_of(machine, failed, [suspect], choices), None)
        except Exception as error:
            # As on a real node, any error of the rules makes the row a dead letter.
            if not self.drops_letters or self.always_fails(error):
                raise
            self.dropped_rows.add((suspect.collection, suspect.row))
            if isinstance(suspect.change, Expiry):
                machine.timetable.keep(suspect.collection, suspect.key, failed.now)

    def _part_of(self, machine: Machine, failed: TickBatch, units: Sequence[InputUnit], choices: SplitChoices) -> TickBatch:
        """Return the input for the machine's next tick, with some of the units of a failed tick."""
        return evolve(batch_of(machine, BatchPart(units, {}, failed.now)), rand=choices.choose(self.draws))


def _ordered_units(machine: Machine, batch: TickBatch, choices: SplitChoices, arrived: Sequence[Event]) -> list[InputUnit]:
    """Choose an order for the rows of a failed tick. A node splits its messages last, in the order in which they came.

    A state does not say when the node's own messages came, but those in `arrived` are in their order already.
    """

    others: list[InputUnit] = []
    own_messages: list[InputUnit] = []
    foreign_messages: list[InputUnit] = []
    for unit in split_into_units(batch):
        if (unit.collection, unit.row) in arrived:
            foreign_messages.append(unit)
        elif machine.program.by_name[unit.collection].kind in ("channel", "loopback"):
            own_messages.append(unit)
        else:
            others.append(unit)
    return [*choices.choose_order(others), *choices.choose_order(own_messages, foreign_messages)]


def unit_orders(free: Sequence[InputUnit], ordered: Sequence[InputUnit]) -> list[Sequence[InputUnit]]:
    """Return the orders of some units in which those of `ordered` keep their order."""
    # A choice is a position in this list, and the step runs again on another machine for the next choice. So the list must not depend on
    # the order in which a machine happens to hold its rows.
    free = sorted(free, key=lambda unit: (unit.collection, canonical_text(unit.row)))
    if len(free) + len(ordered) > _MAX_PERMUTED_UNITS:
        return [[*free, *ordered], [*ordered, *reversed(free)]]
    return [order for order in permutations([*free, *ordered]) if [unit for unit in order if unit in ordered] == list(ordered)]


def _by_collection(events: Sequence[Event]) -> dict[str, tuple[PlainRow, ...]]:
    """Group the rows of some events by their collection."""
    rows: dict[str, tuple[PlainRow, ...]] = {}
    for name, row in events:
        rows[name] = (*rows.get(name, ()), row)
    return rows
