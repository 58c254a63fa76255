"""Turns the numbered stimuli of one node into the rows that its ticks take: a batch, or the queue of a node that takes one input."""

from __future__ import annotations

from collections.abc import Callable, Hashable

from bloompy.base.memo_dict import Memo
from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.runtime.transports.value_forms import form_of
from bloompy.testing.model_checker.description.message_numbering import Undeliverable
from bloompy.testing.model_checker.description.network_models import NetworkModel
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput, Stimuli, TimerFiring
from bloompy.testing.model_checker.semantics.arrival_order import arrival_time, keeps_arrival_order
from bloompy.testing.model_checker.semantics.client_operations import ClientProgress
from bloompy.testing.model_checker.semantics.local_state import Event, LocalState
from bloompy.testing.model_checker.semantics.message_routing import AddressBook
from bloompy.testing.model_checker.semantics.node_parts import NodeParts
from bloompy.testing.model_checker.semantics.node_timers import NodeTime
from bloompy.testing.model_checker.semantics.one_input_ticks import events_of


def _as_sent(event: Event) -> Event:
    return event


class StimulusRows:
    """The rows behind the messages, inputs and timers of one node."""

    def __init__(self, node: NodeParts, address_book: AddressBook, network: NetworkModel) -> None:
        self._node = node
        self._messages = address_book.messages
        self._network = network
        self._keeps_arrival_order = keeps_arrival_order(node.program)
        self._batches_by_stimuli: dict[Stimuli, TickBatch] = {}
        self._forms_by_stimulus: Memo[int, dict[Hashable, Hashable]] = Memo(self._forms_of_values)

    def batch(self, local: LocalState, stimuli: Stimuli, step: int, draw: float, time: NodeTime) -> TickBatch:
        """Return the input of a tick: the rows of the stimuli, of the node's inbox, and of the due timers.

        `step` and `draw` become the values of `self.step` and `self.rand`. `time` is normally `local.time`.
        If each tick takes one input, the result has only the timers, and `queue_with` adds the rest.
        """
        without_timers = self._batch_without_timers(() if self._node.takes_one_input else stimuli)
        events: dict[str, tuple[PlainRow, ...]] = dict(without_timers.events)
        for name, row in () if self._node.takes_one_input else local.inbox:
            events[name] = (*events.get(name, ()), row)
        if self._node.timers is not None:
            events |= {name: (row,) for name, row in self._node.timers.due_timers(time).items()}
            return TickBatch(step, self._node.timers.timing.seconds(time.clock), draw, without_timers.changes, events)
        now = self._node.limits.seconds(self._node.limits.after(local.left, stimuli))
        for no in stimuli:
            if no < 0 and type(timer := self._node.inputs[-1 - no]) is TimerFiring:
                events[timer.collection] = (self._node.limits.timer_row(local.left, timer, local.time, now),)
        if self._keeps_arrival_order:
            now = arrival_time(self._node.program, local.program_state, now)
        return TickBatch(step, now, draw, without_timers.changes, events)

    def _batch_without_timers(self, stimuli: Stimuli) -> TickBatch:
        """Return a batch with the messages and inputs among the stimuli. It is cached, because it does not depend on the local state."""
        batch = self._batches_by_stimuli.get(stimuli)
        if batch is None:
            # `instance` never ticks. It only collects the rows, and turns them into a batch.
            for no in stimuli:
                if no >= 0:
                    message = self._messages[no]
                    self._node.instance.deliver(message.channel, message.row)
                elif isinstance(external := self._node.inputs[-1 - no], ExternalInput) and not self.is_remote_request(external):
                    self._node.instance.stage(external.collection, external.operation, external.rows)
            batch = self._batches_by_stimuli[stimuli] = self._node.instance.take(0.0)
        return batch

    def queue_with(self, local: LocalState, stimuli: Stimuli, timers: TickBatch, seen: Callable[[Event], Event] = _as_sent) -> list[Event]:
        """Return the queue of a node that takes one input in each tick, after some stimuli and the rows of its timers have joined it.

        `seen` returns a message with the times that the node sees in it.
        """
        queue = list(map(seen, local.inbox))
        for no in stimuli:
            if no >= 0:
                event = seen((self._messages[no].channel, self._messages[no].row))
                # A "set" network offers each message forever, so its copies could fill the queue without end.
                if not (self._network.keeps_delivered and event in queue and _has_same_form(event, queue)):
                    queue.append(event)
            elif isinstance(external := self._node.inputs[-1 - no], ExternalInput):
                queue += map(seen, self.events_of(external))
        return queue + [(name, row) for name, (row,) in timers.events.items()]

    def events_of(self, external: ExternalInput) -> list[Event]:
        """Return the rows that an input brings to the node itself."""
        return [] if self.is_remote_request(external) else events_of(external, self._node.instance)

    def have_mixed_forms(self, stimuli: Stimuli) -> bool:
        """Return whether two stimuli bring equal values of different forms to one column. A tick then keeps the one that comes first."""
        earlier: dict[Hashable, Hashable] = {}
        for no in stimuli:
            forms = self._forms_by_stimulus[no]
            if earlier | forms != forms | earlier:
                return True
            earlier |= forms
        return False

    def _forms_of_values(self, no: int) -> dict[Hashable, Hashable]:
        """Return the form of each value that a stimulus brings, by its collection, its column and the value."""
        events: list[Event] = []
        if no >= 0:
            events = [(self._messages[no].channel, self._messages[no].row)]
        elif isinstance(external := self._node.inputs[-1 - no], ExternalInput):
            events = self.events_of(external)
        return {(name, column, value): form_of(value) for name, row in events for column, value in enumerate(row)}

    def is_remote_request(self, stimulus: ExternalInput) -> bool:
        """Return whether an input is a client's request to another node. It goes into the network, and not into the client's tick."""
        if not isinstance(stimulus, ClientOperation) or not self._node.has_channel(stimulus.collection):
            return False
        return bool(self._node.router.receiver(self._node.program.by_name[stimulus.collection], stimulus.rows[0]) != self._node.address)

    def undeliverable_error(self, stimuli: Stimuli) -> Undeliverable | None:
        """Return an error if the node lacks the channel of a message among the stimuli, and otherwise None."""
        for no in stimuli:
            if no >= 0 and not self._node.has_channel(channel := self._messages[no].channel):
                hint = f'declare it in {self._node.program.name}, or write Model(allow="undeliverable") to drop such messages'
                return Undeliverable(f"{self._node.address} has no channel {channel!r}", hint=hint)
        return None

    def begin_operation(self, progress: ClientProgress, stimuli: Stimuli) -> tuple[ClientProgress, list[int]]:
        """Begin the client's operation among the stimuli, if there is one. Return the new progress, and the messages of the request."""
        for no in stimuli:
            if no < 0 and isinstance(operation := self._node.inputs[-1 - no], ClientOperation):
                requests = {operation.collection: operation.rows} if self.is_remote_request(operation) else {}
                return progress._replace(is_waiting=True), self._node.router.sent_to_others(requests)
        return progress, []


def _has_same_form(event: Event, queue: list[Event]) -> bool:
    """Return whether a queue has an event that is equal to this one, and also has its form."""
    return form_of(event) in [form_of(queued) for queued in queue if queued == event]
