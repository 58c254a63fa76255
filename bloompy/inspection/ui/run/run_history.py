"""The data behind the UI's Run view: the events of a run, and provers that explain how its rows were derived.

Each incarnation of a node has its own prover. An incarnation lasts from one start of the node to the next.

A single program that the user ticks directly counts as a run with one node.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from attrs import field, frozen

from bloompy.engine.provenance.answers import Absence
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.replay import BatchRecorder
from bloompy.engine.provenance.why_graph_builder import prover_of
from bloompy.engine.provenance.why_not import UndeliveredMessages
from bloompy.engine.rows.tick_types import PlainRow, Tick
from bloompy.inspection.pictures.group_entries import LOG_LEADING
from bloompy.inspection.pictures.tables import of_interest
from bloompy.language.ir.nodes import Program
from bloompy.program import Bloom, machine_of
from bloompy.runtime.recording.trace_events import Event
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import SimulationProvenance
from bloompy.sim.traces.cross_node_provenance import CrossNodeProvenance
from bloompy.sim.traces.lost_message_blame import MissedMessage, rows_if_delivered, undelivered_message_for


@frozen(eq=False)
class RunHistory:
    """The history of a run up to now.

    Simulations, single programs and incidents (recordings of a real cluster) are all converted to this form.

    Attributes:
        events: the events of the trace.
        programs: the program of each node.
        prover: returns the prover for a node and an incarnation. None if no provenance was kept.
        leaders: for each node, the name of the collection that holds the leader. The node's class declares it in `__leader__`.
            For a replica of a group, it is `LOG_LEADING`.
        missed: finds the message that would have brought an absent row.
        would_give: returns the collections and rows that an undelivered frame would have added.
        partitions: the network partitions of the run.
        replayed: returns how many ticks have been replayed for provenance so far, and the total.
        undelivered: what is known about undelivered messages.
        explains: returns whether there is a prover for an incarnation of a node.
        tables: returns the initial tables of an incarnation of a node. If this is None, `restored` asks the prover instead.
        servers: the server name of each node. Nodes with the same name are one server at different addresses.
    """

    events: Sequence[Event]
    programs: Mapping[str, Program]
    prover: Callable[[str, int], Prover] | None
    leaders: Mapping[str, str] = field(factory=dict)
    missed: Callable[[Absence], MissedMessage | None] = lambda absence: None
    would_give: Callable[[int], Sequence[tuple[str, PlainRow]]] = lambda frame: ()
    partitions: Sequence[Any] = ()
    replayed: Callable[[], tuple[int, int]] = lambda: (0, 0)
    undelivered: UndeliveredMessages | None = None
    explains: Callable[[str, int], bool] = lambda node, incarnation: True
    tables: Callable[[str, int], Mapping[str, Sequence[PlainRow]]] | None = None
    servers: Mapping[str, str] = field(factory=dict)

    def restored(self, node: str, incarnation: int) -> Mapping[str, Sequence[PlainRow]]:
        """Return the initial rows of an incarnation, by table.

        The node either loaded these rows from its disk, or already had them when the recording started.
        """
        if self.tables is not None:
            return self.tables(node, incarnation)
        return self.prover(node, incarnation).replay.restored if self.prover is not None and incarnation > 1 else {}


def of_simulation(sim: SimulationCore, cluster: SimulationProvenance) -> RunHistory:
    """Return the history of a simulation. This first brings `cluster`, the simulation's provenance, up to date."""
    with sim.turn:
        cluster.read()
        events = list(sim.trace.events)
        programs = dict(sim.trace.programs)
        partitions = list(sim.trace.partitions)
    leaders = {name: collection for name, node in sim.nodes.items() if (collection := getattr(type(node.program), "__leader__", ""))}
    leaders |= {name: LOG_LEADING for name, program in programs.items() if LOG_LEADING in program.by_name}
    return of_events(events, programs, cluster, leaders, partitions)


def of_events(
    events: Sequence[Event],
    programs: Mapping[str, Program],
    cluster: CrossNodeProvenance,
    leaders: Mapping[str, str],
    partitions: Sequence[Any] = (),
) -> RunHistory:
    """Return the history of a run whose provenance `cluster` has read all events. `RunHistory` explains the other arguments."""
    return RunHistory(
        events,
        programs,
        cluster.prover,
        leaders,
        lambda absence: undelivered_message_for(cluster, absence),
        lambda frame: rows_if_delivered(cluster, cluster.frames[frame]) if frame in cluster.frames else (),
        partitions,
        lambda: cluster.replayed,
        cluster,
    )


def of_program(program: Bloom) -> RunHistory:
    """Return the history of a single program.

    If the program does not record its ticks, the history has just one tick, which inserts all current rows.
    """
    machine = machine_of(program)
    with machine.lock:
        if not isinstance(machine.evaluator, BatchRecorder):
            held = {table.name: [*machine.read(table.name).values()] for table in of_interest(machine.program)}
            tick = Tick(machine.step, machine.now, {}, lambda: (held, {}))
            if not machine.step:
                return RunHistory([], _programs_by_node(program), None)
            return RunHistory(
                [Event(1, machine.now, "tick", machine.me, incarnation=1, step=machine.step, tick=tick)], _programs_by_node(program), None
            )
        prover = prover_of(machine)
        replay = prover.replay
        events = [
            Event(i, batch.now, "tick", machine.me, incarnation=1, step=i, batch=batch, tick=replay.tick(i))
            for i, batch in enumerate(list(replay.batches), 1)
        ]
    return RunHistory(events, _programs_by_node(program), lambda node, incarnation: prover)


def _programs_by_node(program: Bloom) -> dict[str, Program]:
    return {program.me: machine_of(program).program}
