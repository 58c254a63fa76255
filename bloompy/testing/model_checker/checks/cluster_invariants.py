"""Checks cluster invariants (`@invariant(scope="cluster")`) in the states of a model.

The invariants run as a separate program, whose tables hold the rows of all nodes. To check a state, the checker stages the
difference from the last valid state, and runs one tick of this program.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from typing import NamedTuple

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import InvariantViolation, UsageError
from bloompy.language.analysis.transient_collections import reads
from bloompy.language.ir.nodes import Program
from bloompy.program import Bloom
from bloompy.program.invariant_sets import invariant_sets
from bloompy.runtime.recording.trace_events import shown
from bloompy.sim.cluster_invariants import ClusterProgram
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.description.callback_errors import CallbackError, call_back
from bloompy.testing.model_checker.semantics.row_forms import NO_FORMS, RowForms
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class ModelInvariants(NamedTuple):
    """Those cluster invariants of a class that see the same nodes of a model.

    Attributes:
        instance: the first node of the class. It provides the params.
        program: the invariants.
        sources: for each node by number, its own name for each collection that the invariants read from it.
    """

    instance: Bloom
    program: Program
    sources: list[dict[str, str]]


def invariants_of(space: StateSpace) -> Iterator[ModelInvariants]:
    """Yield all cluster invariants of a model."""
    classes = [member.program_class for member in space.model.members]
    for program_class in dict.fromkeys(classes):
        first = space.model.members[classes.index(program_class)]
        for invariants in invariant_sets(program_class):
            yield ModelInvariants(first.make(), invariants.program, [invariants.sources_in(other) for other in classes])


class ClusterInvariantChecker(ClusterProgram):
    """Checks some cluster invariants of one class, over all nodes that they see.

    Args:
        space: the state space.
        invariants: the invariants, and their nodes.

    Attributes:
        reads: the collections and clocks that the invariants read.

    Raises:
        UsageError: an invariant reads a collection whose rows may not outlast a tick.
    """

    def __init__(self, space: StateSpace, invariants: ModelInvariants) -> None:
        program = invariants.instance
        super().__init__(program, invariants.program)
        self._watched = [name for name in self._watched if name in program.program_ir.by_name]
        self._sources = {node: sources for node, sources in enumerate(invariants.sources) if sources}
        # The rows that the tables of the invariant program hold now.
        self._loaded_rows: dict[str, frozenset[PlainRow]] = {name: frozenset() for name in self._watched}
        self._forms = RowForms()
        self._loaded_forms = NO_FORMS
        self.reads = ReadSet({(node, name) for node, sources in self._sources.items() for name in sources.values()})
        self._space = space
        self._reads_time = space.timing is not None and reads(self.program, "now")
        if self._reads_time:
            self.reads.clocks.update(space.clocked_nodes)
            if space.timing is not None and space.timing.until is None and not _dated_nodes(space):
                message = f"a cluster invariant of {type(program).__name__} reads self.now, but no node keeps its clock"
                raise UsageError(message, hint="give the model a finite until_s")
        # The cached result of `violation`, by the time and the rows that the invariants read.
        self._violations: dict[Hashable, str | None] = {}
        for node, sources in self._sources.items():
            for name in sources.values():
                if name not in space.automata[node].program_states.visible:
                    where = f"{space.model.members[node].program_class.__name__}.{name}"
                    raise UsageError(
                        f"a cluster invariant reads {where}, which may only have rows during a tick",
                        hint=f"keep them in a table, or Model(…, observe=({name!r},))",
                    )

    def violation(self, state: State) -> str | None:
        """Return the text of the invariant violation in a state, or None if all invariants hold. The result is cached."""
        local_states = [(self._space.local(state, node), sources.values()) for node, sources in self._sources.items()]
        now = cluster_time_s(self._space, state) if self._reads_time else 0.0
        key: tuple[Hashable, ...] = now, *[local.rows.get(name) for local, names in local_states for name in names]
        forms = [local.program_state.forms.get(name) for local, names in local_states for name in names]
        if any(forms):
            key += tuple(forms)
        if key not in self._violations:
            try:
                self._violations[key] = call_back("a cluster invariant", self._evaluate, state.locals, now)
            except CallbackError as raised:
                raised.states = (state,)
                raise
        return self._violations[key]

    def _evaluate(self, local_numbers: Sequence[int], now: float) -> str | None:
        """Load the rows of a state into the invariant program, and run a tick. Return the text of the violation, or None."""
        new_rows = {name: self._cluster_rows(name, local_numbers) for name in self._watched}
        forms = self._forms.of(self._watched, new_rows.values())
        if forms != self._loaded_forms and self._forms.is_mixed():
            self._machine.forget()
            self._loaded_rows = dict.fromkeys(self._watched, frozenset())
            self._loaded_forms = NO_FORMS
        for name, rows in new_rows.items():
            old_rows = self._loaded_rows[name]
            self._machine.stage(name, "delete", tuple(sorted(old_rows - rows, key=shown)))
            self._machine.stage(name, "upsert", tuple(sorted(rows - old_rows, key=shown)))
        try:
            self._machine.run(self._machine.take(now))
        except InvariantViolation as violation:
            # The tick was rolled back, so `_loaded_rows` is still right.
            return f"{type(violation).__name__}: {violation}"
        self._loaded_rows = new_rows
        self._loaded_forms = forms
        return None

    def _cluster_rows(self, name: str, local_numbers: Sequence[int]) -> frozenset[PlainRow]:
        """Return the rows of a collection at all nodes that count. Each row begins with the address of its node."""
        return frozenset(
            (automaton.address, *row)
            for automaton in self._space.automata
            if (source := self._sources.get(automaton.number, {}).get(name)) is not None
            for row in automaton.local_states[local_numbers[automaton.number]].rows.get(source, ())
        )


def cluster_time_s(space: StateSpace, state: State) -> float:
    """Return the value of `self.now` in a cluster invariant: the slowest clock, or 0 in a model without time."""
    timing = space.timing
    if timing is None:
        return 0.0
    if timing.until is not None:
        return timing.seconds(space.slowest_clock(state))
    # Without a horizon, a state has only the clocks of those nodes whose rules read the time.
    return timing.seconds(min([space.local(state, node).time.clock for node in _dated_nodes(space)], default=0))


def _dated_nodes(space: StateSpace) -> list[int]:
    """Return the nodes whose local states have a clock."""
    return [automaton.number for automaton in space.automata if automaton.timers is not None and automaton.timers.reads_clock]
