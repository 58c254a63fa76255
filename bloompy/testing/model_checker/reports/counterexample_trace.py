"""Turns a counterexample into a `Trace`, so that it can be drawn as a space-time diagram.

The search keeps only states and cached transitions, but a trace needs the details of each tick. So this module runs the steps
again, on new instances of the programs.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from attrs import define, field

from bloompy.base.human_readable_text import StepNumber
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.errors import InvariantViolation, NotDeterministic
from bloompy.runtime.recording.trace_events import Event, EventKind, shown
from bloompy.schema.column_matching import reordered
from bloompy.sim.trace import Trace
from bloompy.testing.model_checker.description.callback_errors import CallbackError
from bloompy.testing.model_checker.description.message_numbering import Undeliverable
from bloompy.testing.model_checker.description.stimuli import ClientOperation, Stimuli
from bloompy.testing.model_checker.reports.run_operations import history_events
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state import Action, Failure, Run, State, Step
from bloompy.testing.model_checker.semantics.state_space import StateSpace

type AddressedRow = tuple[str, str, PlainRow]
"""The address of a node, the name of a collection, and a row."""


@define
class TracedMessage:
    """One transmission of a message. In the trace, each message travels in a frame of its own.

    Attributes:
        frame: the number of the frame in the whole trace.
        ordinal: the number of the frame among the frames from this sender to this receiver.
        sender: the number of the sending node.
        arrived: whether a copy of the message has already been delivered or dropped.
    """

    frame: int
    ordinal: int
    sender: int
    arrived: bool = False


@define
class TracedRun:
    """The trace of a run, and what else an explanation needs to know about the run.

    Attributes:
        trace: the events.
        restored: the rows that each incarnation found on its disk, by the address of the node and the number of the incarnation.
        first_sends: the first "send" event of each message, by the number of the message.
        replies: the row that ended an operation of a client, by the number of the step in which it came.
        error: the error that the last tick raised, or None.
        failed_input: the first message or input of that tick, or None.
    """

    trace: Trace = field(factory=Trace)
    restored: dict[tuple[str, int], Mapping[str, Sequence[PlainRow]]] = field(factory=dict)
    first_sends: dict[int, Event] = field(factory=dict)
    replies: dict[int, AddressedRow] = field(factory=dict)
    error: Exception | None = None
    failed_input: AddressedRow | None = None


def trace_run(space: StateSpace, failure: Failure) -> TracedRun:
    """Run the steps of a counterexample again, and return their events. The last event is the failure, unless the run is an example.

    If time passes in the model, each event has the time of the fastest clock. Otherwise, its time is the number of its step.
    """
    builder = _TraceBuilder(space)
    run = failure.run
    builder.start_cluster(run)
    for number, (before, step) in enumerate(zip(run.states, run.steps, strict=False), 1):
        builder.begin_step(number)
        if failure.loop == number - 1:
            builder.add_event("fault", -1, text="from here on, the steps repeat forever")
        builder.run_step(before, step)
    builder.begin_step(builder.step_number)
    if not failure.is_example:
        builder.add_event("fault", -1, text=failure.headline, failure=failure.what.partition(":")[0])
    return builder.traced


class _TraceBuilder:
    """Runs the steps of a counterexample, and records their events. Call `start_cluster`, then `begin_step` and `run_step` for each step.

    Attributes:
        traced: the result so far.
        step_number: the number of the current step, from 1. The start of the cluster has the number 0.
        now: the time that new events get.
        machines: the current machine of each node that has started, by node number.
        clocks, start_clocks: the clock of each node now, and at its last start, in steps of time.
        incarnations: how often each node has started.
        in_flight: for each message number, the transmissions that may still arrive, oldest first.
        frame_count: the number of frames so far.
        frames_by_link: the number of frames so far, by the numbers of their sender and receiver.
    """

    def __init__(self, space: StateSpace) -> None:
        self.space = space
        self.traced = TracedRun()
        self.trace = self.traced.trace
        self.step_number = 0
        self.now = 0.0
        self.machines: dict[int, Machine] = {}
        self.clocks = [0] * space.node_count
        self.start_clocks = [0] * space.node_count
        self.incarnations = [0] * space.node_count
        self.in_flight: dict[int, list[TracedMessage]] = {}
        self.frame_count = 0
        self.frames_by_link: dict[tuple[int, int], int] = {}
        for automaton in space.automata:
            self.trace.programs[automaton.address] = automaton.program

    def begin_step(self, number: int) -> None:
        """Set the time for the events of the step with this number."""
        timing = self.space.timing
        self.step_number = number
        self.now = StepNumber(number) if timing is None else timing.seconds(max(self.clocks))

    def start_cluster(self, run: Run) -> None:
        """Run the first tick of every node, except the nodes that the model marks as `late`.

        `StateSpace.beginnings` says which outcomes of these ticks, and which crashes, lead to the start of `run`.
        """
        self.begin_step(0)
        actions = self.space.beginnings()[run.start]
        for action in actions:
            self.start_node(self.space.before_start.locals[action.node], action, is_last=run.start is None and action is actions[-1])

    def start_node(self, local_no: int, action: Action, is_last: bool) -> None:
        """Start or restart a node with the durable tables of a local state, and run its first tick. `is_last` is as for `run_ticks`."""
        node = action.node
        automaton = self.space.automata[node]
        program_state = automaton.local_states[local_no].program_state
        self.incarnations[node] += 1
        self.start_clocks[node] = self.clocks[node]
        self.machines[node] = automaton.program_states.new_machine(program_state)
        self.traced.restored[automaton.address, self.incarnations[node]] = program_state.durable
        self.add_event("start" if self.incarnations[node] == 1 else "restart", node)
        self.record_arrivals(action, "deliver")
        self.run_ticks(automaton, local_no, action, is_last)
        self.record_crash(action)

    def run_step(self, before: State, step: Step) -> None:
        """Run one step, which begins in the state `before`, and record its events."""
        action, after = step
        node = action.node
        if action.kind == "time":
            for advanced in self.space.clocked_nodes if node < 0 else [node]:
                self.clocks[advanced] += 1
            return
        automaton = self.space.automata[node]
        local_no = before.locals[node]
        if action.outcome is not None and not automaton.local_states[local_no].up:
            self.start_node(local_no, action, is_last=after is None)
        elif action.kind in ("drop", "lost"):
            self.record_arrivals(action, "drop", "" if action.kind == "drop" else f"{automaton.address} is down")
        else:
            self.run_node_step(automaton, before, step)

    def run_node_step(self, automaton: NodeAutomaton, before: State, step: Step) -> None:
        """Run a step of a running node: a tick, a crash, or the timeout of an operation."""
        action, after = step
        node = automaton.number
        first_event = len(self.trace)
        events = list(history_events(self.space, before, action, after))
        operation = None
        if automaton.script is not None and events:
            operation = automaton.script.operations[len(self.space.local(before, node).progress.endings)]
        if operation is not None and events[0].kind == "invoke":
            self.add_event("operation", node, text=_operation_text(operation))
        self.record_arrivals(action, "deliver")
        if action.outcome is not None:
            self.run_ticks(automaton, before.locals[node], action, is_last=after is None)
        if operation is not None and events[-1].kind != "invoke":
            self.record_reply(operation, self.trace.events[first_event:])
            ending = {"ok": shown(events[-1].value), "fail": "refused", "info": "unknown"}[events[-1].kind]
            self.add_event("operation", node, text=f"{_operation_text(operation)} -> {ending}")
        self.record_crash(action)

    def record_crash(self, action: Action) -> None:
        """Record the crash of a node, if an action ends with one."""
        if action.kind in ("crash", "halt"):
            # A model loses no committed tick in a crash.
            self.add_event("crash", action.node).stored = self.machines[action.node].step

    def record_reply(self, operation: ClientOperation, events: Sequence[Event]) -> None:
        """Note the row that answers an operation, if one of the ticks among these events has inserted it."""
        for event in events:
            for row in event.tick.inserted.get(operation.reply, ()) if event.tick is not None else ():
                if all(row[column] == value for column, value in operation.reply_key):
                    self.traced.replies.setdefault(self.step_number, (event.node, operation.reply, tuple(row)))

    def run_ticks(self, automaton: NodeAutomaton, local_no: int, action: Action, is_last: bool) -> None:
        """Run and record the ticks of one step.

        Args:
            automaton, local_no: the node, and its local state before the step.
            action: the step. Its `outcome` is the result that the search has found for these ticks.
            is_last: whether an error in these ticks ends the run. Otherwise the model drops their stimuli, and goes on.

        Raises:
            NotDeterministic: the tick raised an error during the search, but does not raise one now.
        """
        node = automaton.number
        machine = self.machines[node]
        outcome = action.outcome
        assert outcome is not None
        if isinstance(outcome.error, Undeliverable):  # The node rejects such a message without a tick.
            self.add_event("fault", node, text=outcome.error.message)
            return
        local = automaton.local_states[local_no]
        timers = automaton.timers
        time = local.time if timers is None else timers.with_real_clock(local.time, self.clocks[node], self.start_clocks[node])
        first_batch = automaton.batch(local, outcome.stimuli, machine.step + 1, outcome.draw, time)
        violations: list[InvariantViolation] = []
        if is_last and not self.space.model.lets_invariants_refuse:
            # A violated invariant would roll its tick back. We let that tick finish, so that a report can explain the tick's rows.
            machine.evaluator.on_violation = violations.append
        try:
            for batch, tick, _ in automaton.repeat_ticks(machine, local, outcome, first_batch, time):
                if outcome.error is None or is_last:
                    self.add_event("tick", node, batch=batch).tick = tick
                if violations:
                    self.traced.error = violations[0]
                    return
        except Exception as error:
            if outcome.error is None:
                raise
            self.record_error(automaton, error, first_batch, outcome.stimuli, is_last)
            return
        if isinstance(outcome.error, CallbackError):  # The ticks have passed, but a client's function has failed for their reply.
            return
        if outcome.error is not None:
            message = f"{automaton.address}: a tick raised an error, but not when it was repeated"
            raise NotDeterministic(message, hint="look for a function that keeps state")
        for no in outcome.messages:
            if self.space.messages[no].node not in action.unreached:
                self.record_send(node, no)

    def record_error(self, automaton: NodeAutomaton, error: Exception, batch: TickBatch, stimuli: Stimuli, is_last: bool) -> None:
        """Record that a step raised an error. `batch` is the input of the step's first tick, and `is_last` is as for `run_ticks`."""
        node = automaton.number
        if automaton.takes_one_input:  # The first tick has got its input from the node's queue.
            batch = getattr(error, "batch", batch)
        self.add_event("fault", node, text=f"{type(error).__name__}: {error}", batch=batch)
        has_committed_ticks = self.machines[node].step >= batch.step
        if is_last:
            self.traced.error = error
            if stimuli and not has_committed_ticks:
                self.traced.failed_input = self.first_row(automaton, stimuli[-1], batch)

    def first_row(self, automaton: NodeAutomaton, no: int, batch: TickBatch) -> AddressedRow | None:
        """Return the first row that a stimulus has put into a batch, or None if it has only deleted rows."""
        if no >= 0:
            return automaton.address, self.space.messages[no].channel, self.space.messages[no].row
        name = automaton.inputs[-1 - no].collection
        changed_rows = (row for change in batch.changes.get(name, {}).values() for _, row in change.operations if row is not None)
        return next(((automaton.address, name, tuple(row)) for row in (*batch.events.get(name, ()), *changed_rows)), None)

    def record_send(self, node: int, no: int) -> None:
        """Record that a node sends the message with the number `no`."""
        self.frame_count += 1
        link = node, self.space.messages[no].node
        self.frames_by_link[link] = self.frames_by_link.get(link, 0) + 1
        sending = TracedMessage(self.frame_count, self.frames_by_link[link], node)
        sendings = self.in_flight.setdefault(no, [])
        # Some network models hold only one copy of a message, so every arrival belongs to the transmission that has put it there.
        if not sendings or self.space.network.counts_copies(no):
            sendings.append(sending)
        self.add_message_event("send", no, sending)
        self.traced.first_sends.setdefault(no, self.trace.events[-1])

    def record_arrivals(self, step: Action, kind: EventKind, text: str = "") -> None:
        """Record that the messages of a step are delivered or dropped, as `kind` says."""
        # Of several equal messages, the copy of the last one stays. But a node that takes one input in each tick may get a message and
        # its own copy together, so there the first one is copied.
        takes_one_input = self.space.automata[step.node].takes_one_input
        for position, no in enumerate(step.stimuli):
            if no >= 0:  # Negative numbers are inputs and timers.
                sendings = self.in_flight[no]
                counted_stimuli = step.stimuli[: position + 1] if takes_one_input else step.stimuli[position:]
                is_copied = counted_stimuli.count(no) <= step.copies.count(no)
                stays_in_flight = is_copied or (self.space.network.keeps_delivered and step.kind != "drop")
                sending = sendings[0] if stays_in_flight else sendings.pop(0)
                if sending.arrived:
                    self.add_message_event("duplicate", no, sending)
                sending.arrived = True
                self.add_message_event(kind, no, sending, text)

    def add_message_event(self, kind: EventKind, no: int, sending: TracedMessage, text: str = "") -> None:
        """Add an event about the message with the number `no`. A delivery happens at the receiver, and all other events at the sender."""
        message = self.space.messages[no]
        sender = self.space.automata[sending.sender].address
        receiver = self.space.address_of(message.node)
        address, peer = (receiver, sender) if kind == "deliver" else (sender, receiver)
        event = self.add_event(kind, message.node if kind == "deliver" else sending.sender, text=text)
        event.node = address
        event.peer = peer
        event.frame = sending.frame
        event.ordinal = sending.ordinal
        # The model stores a row in the column order of its receiver, but a trace has the column order of the sender.
        schemas = self.space.address_book.channels
        receiver_schema = schemas.get((message.node, message.channel))
        sender_schema = schemas.get((sending.sender, message.channel))
        event.rows = {message.channel: [reordered(message.row, receiver_schema, sender_schema)]}

    def add_event(self, kind: EventKind, node: int, text: str = "", batch: TickBatch | None = None, failure: str = "") -> Event:
        """Append an event to the trace, and return the event. `node` is -1 for an event of the whole cluster."""
        event = Event(len(self.trace) + 1, self.now, kind, text=text, batch=batch)
        if 0 <= node < self.space.node_count:
            event.node = self.space.automata[node].address
            event.incarnation = self.incarnations[node]
            machine = self.machines.get(node)
            if batch is not None:
                event.step = batch.step
            elif machine is not None:
                event.step = machine.step
            else:
                event.step = 0
        if failure:
            event.rows = {"failure": [(failure,)]}
        self.trace.events.append(event)
        return event


def _operation_text(operation: ClientOperation) -> str:
    """Return the function and the argument of an operation, such as "write 1"."""
    if operation.text:
        return operation.text
    return operation.function if operation.argument is None else f"{operation.function} {shown(operation.argument)}"
