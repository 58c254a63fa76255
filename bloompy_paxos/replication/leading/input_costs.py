"""`InputCosts` predicts how long the leader's ticks will take for some input, so that it can tell an overload from a cheap burst."""

from __future__ import annotations

from collections.abc import Mapping

from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine, OneRowMachine
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_WAITING


class InputCosts:
    """The seconds that a message or an insert of each collection has recently needed.

    Messages that may share a tick count as free, because a smaller entry could take just as long.

    Attributes:
        ticks_take_time: as in `Driver`. In a simulation, they usually don't.
        leads: whether this member runs the ticks, and so can time those of messages.
    """

    def __init__(self, machine: Machine) -> None:
        self.ticks_take_time = False
        self.leads = False
        self._tables = {collection.name for collection in machine.program.collections if collection.kind == "table"}
        self._ticks_for_each_row = isinstance(machine, OneRowMachine)
        self._inserted: set[str] = set()  # the collections that have had inserts at this member
        self._fixed_s = 0.0  # the part of a round trip in this overload that smaller inputs wouldn't save
        self._sharing = machine.rules.sharing_groups if isinstance(machine, OneInputMachine) else machine.program.by_name
        self._row_s: dict[str, tuple[float, float]] = {}  # the last two measurements, by collection

    def inputs_in(self, collection: str, rows: int) -> dict[str, int]:
        """Return how many inputs one insert of some rows is, by collection."""
        if collection in self._tables:
            return {}
        self._inserted.add(collection)
        return {collection: rows if self._ticks_for_each_row else 1}

    def work_s(self, inputs: Mapping[str, int]) -> float:
        """Return how long the ticks for some inputs will take."""
        return sum(self._row_s_of(collection) * count for collection, count in inputs.items())

    def _row_s_of(self, collection: str) -> float:
        if collection in self._sharing:
            return 0.0
        if collection not in self._row_s:
            will_measure = self.ticks_take_time and (self.leads or collection in self._inserted)
            return BACKLOG_S / FEW_WAITING if will_measure else 0.0  # This lets the member try a few first.
        return min(self._row_s[collection])  # A single slow entry may only have met a garbage collection.

    def note_entry(self, inputs: Mapping[str, int], work_s: float) -> None:
        """Learn from the time that the ticks for some inputs have taken. The collection with the most of them gets the blame."""
        collection = max(inputs, key=inputs.__getitem__)
        row_s = work_s / sum(inputs.values())
        _, previous_s = self._row_s.get(collection, (row_s, row_s))
        self._row_s[collection] = previous_s, row_s

    def note_round_trip(self, inputs: Mapping[str, int], elapsed_s: float, is_overloaded: bool) -> None:
        """Learn from the time until the commit of some inserts whose ticks this member couldn't time, usually because it follows.

        That time includes the network and the leader's other work, which alone may exceed `BACKLOG_S`. The inputs would then shrink
        to a single insert. So an input may always take twice as long as one with only a few inserts.
        """
        if not (self.ticks_take_time and self._inserted.issuperset(inputs)):
            return
        if not is_overloaded:
            self._fixed_s = 0.0
        elif sum(inputs.values()) <= FEW_WAITING or elapsed_s < self._fixed_s:
            self._fixed_s = elapsed_s
        self.note_entry(inputs, elapsed_s * BACKLOG_S / max(BACKLOG_S, 2 * self._fixed_s))
