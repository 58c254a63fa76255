"""The state of one node of a model, and the result of one of its ticks."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import ClassVar

from attrs import define, field

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.testing.model_checker.description.network_models import Sent
from bloompy.testing.model_checker.description.stimuli import Stimuli
from bloompy.testing.model_checker.semantics.client_operations import ClientProgress
from bloompy.testing.model_checker.semantics.group_commits import GroupCommit
from bloompy.testing.model_checker.semantics.node_timers import NodeTime
from bloompy.testing.model_checker.semantics.program_states import ProgramState
from bloompy.testing.model_checker.semantics.row_timeouts import Endings, Wait

type Event = tuple[str, PlainRow]
"""The name of a collection, and a row that arrives in this collection."""
TOGETHER: Event = ("", ())
"""Stands between two events in the queue of a node that share a tick."""


@define(unsafe_hash=True)  # Nothing changes a transition, but a frozen class would take several times as long to create.
class TickTransition:
    """The result of a tick in a local state. With `atomic=True`, it includes the further ticks that finish the pending work.

    Attributes:
        node: the number of the node.
        stimuli: the messages, inputs and timers that the tick takes.
        local: the number of the local state after the tick.
        sent: the messages to other nodes, in the encoding of the network model.
        messages: the numbers of these messages.
        error: the error that the tick raised, or None. A tick that raises changes nothing and sends nothing.
        draw: the value of `self.rand`. If several values have the same result, this is the first of them.
        later_draws: with `atomic=True`, the values of `self.rand` in the further ticks. It is empty if they all equal `draw`.
        blames_stimuli: whether the error came from the stimuli, so that a real node would go on without them. That is not so for a broken
            invariant, or for the error of a later tick.
        split_choices: if the step has split a failed tick, the choices that it made for that. See `SplitChoices`.
        ended: the timeouts of `row_timeouts.py` that end in the step.
        renewed: the timeouts that no longer wait as before, although the next state may not show that. Most have started again.
        fired: the positions of the rules that derive a new row in the step.
    """

    node: int
    stimuli: Stimuli
    local: int
    sent: Sent
    messages: tuple[int, ...] = ()
    error: Exception | None = None
    draw: float = field(default=0.5, eq=False)
    later_draws: tuple[float, ...] = field(default=(), eq=False)
    blames_stimuli: bool = False
    split_choices: tuple[int, ...] = field(default=(), eq=False)
    ended: Endings = ()
    renewed: frozenset[Wait] = frozenset()
    fired: tuple[int, ...] = field(default=(), eq=False)

    kind: ClassVar[str] = "tick"
    moves_slowest: ClassVar[bool] = False
    copies: ClassVar[Stimuli] = ()
    unreached: ClassVar[tuple[int, ...]] = ()
    elapsed: ClassVar[str] = ""

    @property
    def outcome(self) -> TickTransition:
        """This transition itself. `NonTickStep` also has an `outcome`, so callers can treat both kinds of steps alike."""
        return self


@define(eq=False)
class LocalState:
    """The state of one node between two ticks, with cached results for this state.

    Attributes:
        no: the number of this local state.
        program_state: the tables and pending changes of the node. A node that is down has only its durable tables.
        accepts: whether messages can arrive. It is False only before the first start; until then, messages wait.
        inbox: the rows that the node sent to itself. The next tick takes them. If each tick takes one input, this is the queue of all
            that wait (`one_input_ticks.py`).
        inbox_key: what identifies the inbox: its rows as a set, or in their order if it is a queue, and their forms.
        left: how often each input and timer with a limit may still happen.
        time: the timers and soft rows, in a model in which time passes.
        progress: how far the node is with its operations, if it is a client.
        group: the group commit that the node is in, and at whose end it will crash, or None. See `group_commits.py`.
        up: whether the node is running.
        busy: whether the node will tick without a stimulus: for its inbox, its pending changes, a due timer or an expiring row.
        rows: the rows of every collection that is visible between ticks.
        enabled_inputs: the cached result of `NodeAutomaton.enabled_inputs`, or None before the first call.
        transitions: the cached transitions from this state, by their stimuli.
        later, crashed: the cached results of these methods of `NodeAutomaton`, or None before the first call.
    """

    no: int
    program_state: ProgramState
    accepts: bool
    inbox: tuple[Event, ...]
    inbox_key: Hashable
    left: tuple[int, ...]
    time: NodeTime
    progress: ClientProgress
    group: GroupCommit | None
    up: bool
    busy: bool
    rows: Mapping[str, frozenset[PlainRow]]
    enabled_inputs: tuple[Stimuli, ...] | None = None
    transitions: dict[Stimuli, tuple[TickTransition, ...]] = field(factory=dict)
    later: int | None = None
    crashed: int | None = None

    def beside_tables(self) -> Hashable:
        """Return everything that identifies this state, except the rows of its tables."""
        return self.program_state.beside_tables, self.accepts, self.inbox_key, self.left, self.time, self.progress, self.group
