"""The data types of a search: the state of a whole cluster, a step from one state to the next, a run, and a failure."""

from __future__ import annotations

from typing import NamedTuple

from attrs import define, frozen

from bloompy.testing.model_checker.description.network_models import Net
from bloompy.testing.model_checker.description.properties import Property
from bloompy.testing.model_checker.description.stimuli import Stimuli
from bloompy.testing.model_checker.semantics.local_state import TickTransition


class State(NamedTuple):
    """The state of a whole cluster between two steps.

    Attributes:
        locals: for each node, the number of its `LocalState`.
        net: the messages in flight.
        budget: how many faults may still happen. Index it with `LOSS`, `DUPLICATION` and `CRASHES`.
        clocks: the clock of each node, in steps of time. The tuple is empty if no time passes in the model.
        history: the number of the clients' history in the `HistoryTable`. The empty history has the number 0.
    """

    locals: tuple[int, ...]
    net: Net
    budget: tuple[int, ...]
    clocks: tuple[int, ...] = ()
    history: int = 0

    def with_node(self, node: int, local_no: int, net: Net) -> State:
        """Return a copy in which one node has another local state, and `net` has the messages in flight."""
        local_numbers = list(self.locals)
        local_numbers[node] = local_no
        # Nearly every step comes here, so we skip the constructor of the named tuple.
        return tuple.__new__(State, (tuple(local_numbers), net, self.budget, self.clocks, self.history))


LOSS = 0
"""`budget[LOSS]` is the number of messages that may still be lost."""

DUPLICATION = 1
"""`budget[DUPLICATION]` is the number of messages that may still be duplicated."""

CRASHES = 2
"""`budget[CRASHES]` is the first crash counter. Each call of `Model.crash` has a counter of its own."""


@define(unsafe_hash=True)  # Nothing changes a step, but a frozen class would take several times as long to create.
class NonTickStep:
    """A step that is not an ordinary tick. An ordinary tick is a `TickTransition`.

    The `kind` is one of these:

    - "start": the node starts or restarts, and runs its first tick.
    - "duplicate": a tick takes a message, and a copy of the message stays in flight.
    - "drop": the network loses a message.
    - "lost": a message is lost because its receiver is down.
    - "crash": the node crashes after a tick, before its messages have left for all receivers. If `outcome` is None, it crashes between
      two ticks. If the node was down, the tick is its first. In a relaxed model, a crash without a tick may lose the request of a client.
    - "timeout": a client stops waiting for the reply to its operation.
    - "time": the node's clock advances by one step of time.

    A model that `assumptions.relaxed` has made can have three more:

    - "withhold": like a "crash" after a tick, but the node first runs the other ticks of a group commit (`group_commits.py`).
    - "halt": the crash that follows. It is no further fault.
    - "elapse": a timer or a soft row becomes due between two steps of time.

    Attributes:
        node: the number of the node. It is -1 when the whole cluster starts, and when all clocks advance together.
        stimuli: the stimuli that the tick takes, or the message that is lost.
        outcome: the tick that is a part of this step, or None if there is no tick.
        moves_slowest: whether this step advances the slowest clock. Delays and deadlines are measured by that clock.
        copies: those messages among the stimuli of which a copy stays in flight.
        unreached: the numbers of the receivers that get none of the tick's messages.
        elapsed: for an "elapse", a text that says what becomes due.
    """

    kind: str
    node: int
    stimuli: Stimuli = ()
    outcome: TickTransition | None = None
    moves_slowest: bool = False
    copies: Stimuli = ()
    unreached: tuple[int, ...] = ()
    elapsed: str = ""


type Action = NonTickStep | TickTransition
"""The event that happens in a step."""

type Step = tuple[Action, State | None]
"""An action and the state after it. The state is None if the tick raised an error."""

FAULTS = frozenset({"drop", "duplicate", "crash", "withhold", "timeout"})
"""The kinds of steps that are faults, and so need not happen. A state is final even if such a step is still possible."""


@frozen
class Run:
    """A sequence of steps from an initial state.

    Attributes:
        start: the initial state. It is None if the first tick of a node raised an error, which is then the only step.
        steps: the steps, in order. Only the last step can be a tick that raised an error.
    """

    start: State | None
    steps: tuple[Step, ...] = ()

    def then(self, *steps: Step) -> Run:
        """Return this run with further steps at its end."""
        return Run(self.start, (*self.steps, *steps))

    @property
    def states(self) -> list[State]:
        """The initial state, and the state after each step that raised no error."""
        return [state for state in (self.start, *(after for _, after in self.steps)) if state is not None]


@frozen
class Failure:
    """A run that violates a property or an invariant, or that ends in an error.

    Attributes:
        what: a description of the failure.
        run: the run.
        violated: the property of the model that fails. It is None for an invariant of a class, and for an error in a tick.
        loop: if the run repeats some steps forever, the number of steps before the loop. Otherwise None.
        notes: hints for judging the failure.
        error: the error that a property, a `when=` or a cluster invariant has raised at the end of the run, or None.
    """

    what: str
    run: Run
    violated: Property | None = None
    loop: int | None = None
    notes: tuple[str, ...] = ()
    error: BaseException | None = None

    @property
    def headline(self) -> str:
        """The first line of the description."""
        return self.what.partition("\n")[0]

    @property
    def is_example(self) -> bool:
        """Whether the run does not fail at all, but makes the `sometimes` in `violated` true."""
        return self.violated is not None and self.violated.kind == "sometimes" and self.error is None
