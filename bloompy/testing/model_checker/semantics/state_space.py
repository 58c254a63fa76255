"""The meaning of a model: its initial states, and the steps that lead from one state to the next.

Every step belongs to one *actor*. The actors are the nodes and, in a model with `until_s`, time. A node's steps depend only on its
local state, on the messages to it, on the fault budget and on the clients' history. The search relies on this: it computes these steps
once, and reuses them in all states that agree in these parts (`move_tables.py`). So this module is written to be read, not to be fast.

The *stimuli* of a tick are the numbers of the messages, inputs and timers that it takes.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import reduce
from itertools import combinations

from attrs import evolve

from bloompy.errors import UsageError
from bloompy.testing.model_checker.description.message_numbering import MessageTable, ModelMessage, Undeliverable
from bloompy.testing.model_checker.description.model import BATCH, NO_GROUP_COMMIT, ModelDescription
from bloompy.testing.model_checker.description.network_models import BitmaskNetwork, MergingBagNetwork, Net, NetworkModel, network_of
from bloompy.testing.model_checker.description.properties import LIVENESS_KINDS
from bloompy.testing.model_checker.description.stimuli import Stimuli
from bloompy.testing.model_checker.semantics.client_operations import HistoryEvent, HistoryTable
from bloompy.testing.model_checker.semantics.group_commits import GroupCommit
from bloompy.testing.model_checker.semantics.intakes import Intake, first_tick_intakes, further_intakes, in_all_orders, single_intakes
from bloompy.testing.model_checker.semantics.local_state import Event, LocalState, TickTransition
from bloompy.testing.model_checker.semantics.message_delays import DelayedNetwork, DelayedSetNetwork
from bloompy.testing.model_checker.semantics.message_routing import DISCARDED, AddressBook
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state import CRASHES, DUPLICATION, LOSS, Action, NonTickStep, Run, State, Step
from bloompy.testing.model_checker.semantics.timing import timing_of

_WORK_PER_TICK = 20
"""Evaluating a tick takes about as long as computing this many steps whose ticks are cached."""

_WORK_PER_REPLAYED_TICK = 10


class StateSpace:
    """Computes the initial states of a model, and the steps from each state.

    Args:
        model: the model.
        hasty_nodes: the numbers of the nodes that may raise `RowOrderMatters`. In a "fifo" network, their ticks are many times quicker.
        skips_partial_sends: leave out the crashes after which only some receivers get a tick's messages, if the model allows that.
            A message that never left is like one that is still in flight, unless something forces it to arrive or looks at it.
            The caller must check that no property reads the messages in flight.
        max_beginnings: beyond this many initial states, leave out those in which the most nodes take stimuli in their first tick.
            Only a second search has such states, and each node multiplies their number.

    Attributes:
        lacks_beginnings: whether the space has left out such states, so that no search of it is complete.
        skips_partial_sends: whether the space leaves these crashes out.
        timing: the durations of the model, or None if no time passes.
        messages: all messages so far, with their numbers.
        histories: all histories of the clients so far, with their numbers.
        network: the network model, which encodes the messages in flight.
        addresses: the number of each node, by its address.
        address_book: the receivers and channels of all nodes.
        automata: the local states and ticks of each node, by node number.
        node_count: the number of nodes.
        actor_count: the number of actors. The nodes come first. In a model with `until_s`, time is the last actor.
        clocked_nodes: the numbers of the nodes that have a clock, because they have timers or soft tables, or read the time.
        channels: the names of the channels of all nodes.
        channels_read: the channels whose messages a property has read so far.
        initial_budget: how many losses, duplications and crashes may happen in a whole run.
        before_start: the state in which no node has started yet.
        group_committers: the numbers of the nodes that may lose the messages of several ticks in one crash. See `group_commits.py`.
        spent_counters: the indexes of those counters in a budget that some step has decreased so far.
        on_steps: if it is not None, it gets each result of `steps_of` for a node.

    Raises:
        UsageError: the model names a collection that no node has, or has an `until_s` that does not fit its nodes.
    """

    def __init__(
        self,
        model: ModelDescription,
        hasty_nodes: Collection[int] = (),
        skips_partial_sends: bool = False,
        max_beginnings: float = math.inf,
    ) -> None:
        self.model = model
        self.timing = timing_of(model)
        self.messages = MessageTable()
        self.histories = HistoryTable()
        self.network: NetworkModel = network_of(model.network, self.messages, len(model.members) + len(model.addresses_outside))
        if model.merged and model.network == "bag":
            self.network = MergingBagNetwork(self.messages, model.merged, model.repeats_merged)
        if self.timing is not None and self.timing.delay is not None:
            self.network = (DelayedSetNetwork if self.network.keeps_delivered else DelayedNetwork)(self.network, self.timing.delay)
        self.addresses: Mapping[str, int] = {member.address: number for number, member in enumerate(model.members)}
        self.node_count = len(model.members)
        self.actor_count = self.node_count + (self.timing is not None)
        # The addresses outside the model are numbered after the nodes.
        outside = {address: self.node_count + i if seen else DISCARDED for i, (address, seen) in enumerate(model.addresses_outside.items())}
        self.address_book = AddressBook({**outside, **self.addresses}, self.messages, drops_undeliverable="undeliverable" in model.allow)
        self.automata = [
            NodeAutomaton(model, node, self.address_book, self.network, self.timing, node in hasty_nodes) for node in range(self.node_count)
        ]
        self.clocked_nodes = [automaton.number for automaton in self.automata if automaton.timers is not None]
        if self.timing is not None and not self.clocked_nodes:
            raise UsageError(
                "the model has an until_s, but no node has a timer or a soft table, or reads the time", hint="leave out until_s"
            )
        collections = (collection for automaton in self.automata for collection in automaton.program.collections)
        self.channels = dict.fromkeys(collection.name for collection in collections if collection.kind == "channel").keys()
        self.channels_read: set[str] = set()
        self._check_names("observe", model.observe)
        for prop in model.properties:
            self._check_names(f"{prop.name!r} reads", prop.reads or ())
        self.initial_budget = (model.loss, model.duplication, *(crashes.times for crashes in model.crashes))
        self.spent_counters: set[int] = set()
        self.on_steps: Callable[[list[Step]], None] | None = None
        self._computed_steps = 0
        # By `skips_partial_sends`. The first ticks of the nodes combine, so there can be very many.
        self._beginnings: dict[bool, Mapping[State | None, tuple[Action, ...]]] = {}
        self._max_beginnings = max_beginnings
        self.lacks_beginnings = False
        clocks = () if self.timing is None else (0,) * self.node_count
        self.before_start = State(
            tuple(automaton.unstarted for automaton in self.automata), self.network.empty, self.initial_budget, clocks
        )
        # For each node, the positions of its crash counters in a budget.
        self._crash_indexes = [
            [CRASHES + i for i, crashes in enumerate(model.crashes) if node in crashes.nodes] for node in range(self.node_count)
        ]
        # A test without properties may look at the final states itself.
        kinds = {prop.kind for prop in model.properties}
        self._checks_progress = not kinds.isdisjoint(("at_end", *LIVENESS_KINDS)) or not (kinds or self._has_invariants())
        # A "fifo" link forces a message to arrive before those that its sender sends after a restart.
        forces_arrivals = model.delay_s is not None or (model.network == "fifo" and any(member.restarts for member in model.members))
        tells_lost_from_slow = self._checks_progress or forces_arrivals or model.in_flight is not None
        self.skips_partial_sends = skips_partial_sends and bool(model.crashes) and not tells_lost_from_slow
        self.group_committers = {
            automaton.number for automaton in self.automata if NO_GROUP_COMMIT in model.relaxed and self.may_commit_in_groups(automaton)
        }

    def _has_invariants(self) -> bool:
        rules = (rule for automaton in self.automata for rule in automaton.program.rules)
        return any(rule.kind == "invariant" for rule in rules) or bool(self.model.clusters())

    def may_commit_in_groups(self, automaton: NodeAutomaton) -> bool:
        """Return whether it can matter that several ticks of a node share an fsync: the node may crash, and has a durable table."""
        may_lose_messages = bool(self._crash_indexes[automaton.number]) and not self.skips_partial_sends
        return may_lose_messages and bool(automaton.synced_tables)

    def may_lose_requests(self, automaton: NodeAutomaton) -> bool:
        """Return whether a client asks its own node, and a crash or a dead letter can lose such a request."""
        return bool(automaton.own_requests) and (self.model.drops_letters or bool(self._crash_indexes[automaton.number]))

    def failed_requests(self) -> set[Event]:
        """Return the requests that another node has dropped in some step so far, and whose client then never begins its next operation."""
        return {
            request
            for client in self.automata
            for server in self.automata
            if server is not client
            for request in client.blocking_requests & server.dropped_rows
        }

    def _check_names(self, where: str, names: Iterable[str]) -> None:
        """Raise UsageError unless each name is a collection of some node. The message begins with `where`."""
        existing = {name for automaton in self.automata for name in automaton.program.by_name}
        for name in names:
            if name not in existing:
                raise UsageError(f"{where} {name!r}, and no node has such a collection", hint=f"there are {', '.join(sorted(existing))}")

    @property
    def repeats_messages(self) -> bool:
        """Whether the network is a "set", and some message has been sent that it could repeat."""
        return self.network.keeps_delivered and bool(self.messages)

    def local(self, state: State, node: int) -> LocalState:
        """Return the local state of one node."""
        return self.automata[node].local_states[state.locals[node]]

    def address_of(self, number: int) -> str:
        """Return the address with this number. It belongs to a node, or is outside the model."""
        return [*self.addresses, *self.model.addresses_outside][number]

    def count_in_flight(self, net: Net) -> int:
        """Return how many messages are in flight between the nodes. Those to an address outside never arrive, so they don't count."""
        return sum(self.messages[no].node < self.node_count for no in self.network.in_flight(net))

    def messages_to(self, net: Net, node: int) -> Net:
        """Return only those messages in flight that go to a node. The network must be a "bag" or a "set" without `delay_s`."""
        assert isinstance(self.network, BitmaskNetwork)
        return self.network.messages_to(net, node)

    def tick_count(self) -> int:
        """Return how many different ticks have been evaluated so far."""
        return sum(automaton.tick_count for automaton in self.automata)

    @property
    def work(self) -> int:
        """A measure of the time that computing steps has taken so far. Unlike a time, it is the same on every machine."""
        replayed_count = sum(automaton.program_states.replayed_count for automaton in self.automata)
        return self._computed_steps + _WORK_PER_TICK * self.tick_count() + _WORK_PER_REPLAYED_TICK * replayed_count

    # -- initial states and runs

    def initial(self) -> list[Step]:
        """Return a step to each initial state. In these states, every node has run its first tick, except the nodes that start late.

        There can be several initial states if a first tick reads `self.rand`, or if a node may crash while it sends the messages of its
        first tick. Those without a crash come first. If a first tick raises an error, return only that step.
        """
        beginnings = self.beginnings()
        if None in beginnings:
            return [(beginnings[None][-1], None)]
        return [(NonTickStep("start", -1), state) for state in beginnings]

    def beginnings(self) -> Mapping[State | None, tuple[Action, ...]]:
        """Return the actions that lead to each initial state: a start, or a crash after the first tick, for each node that is not late."""
        if self.skips_partial_sends not in self._beginnings:
            self._beginnings[self.skips_partial_sends] = self._find_beginnings(self._max_beginnings)
        return self._beginnings[self.skips_partial_sends]

    def position_of_start(self, start: State) -> int:
        """Return the position of an initial state among all of them, including those that this space lacks. A replay has them all."""
        return list(self._find_beginnings(math.inf) if self.lacks_beginnings else self.beginnings()).index(start)

    def _find_beginnings(self, max_count: float) -> Mapping[State | None, tuple[Action, ...]]:
        beginnings: dict[State | None, tuple[Action, ...]] = {self.before_start: ()}
        max_takers = self.node_count  # How many nodes may take stimuli in their first tick.
        for node, member in enumerate(self.model.members):
            if not member.late:
                longer: dict[State | None, tuple[Action, ...]] = {}
                for state, actions in beginnings.items():
                    assert state is not None
                    for action, after in self._starts(state, node):
                        if after is None:
                            return {None: (*actions, action) if action.stimuli else (action,)}
                        if _count_takers((*actions, action)) <= max_takers:
                            longer.setdefault(after, (*actions, action))
                while len(longer) > max_count and (most := max(map(_count_takers, longer.values()))):
                    self.lacks_beginnings = True
                    max_takers = most - 1
                    longer = {state: actions for state, actions in longer.items() if _count_takers(actions) <= max_takers}
                beginnings = longer
        return dict(
            sorted(beginnings.items(), key=lambda beginning: any(action.kind != "start" or action.stimuli for action in beginning[1]))
        )

    def run_through(self, states: Sequence[State]) -> Run:
        """Return a run that visits these states in order. A search stores only states, so this looks for the steps between them."""
        pairs = zip(states, states[1:], strict=False)
        return Run(states[0], tuple(self.step_between(before, after) for before, after in pairs))

    def step_between(self, before: State, after: State) -> Step:
        """Return the first step that leads from one state to another. There must be such a step."""
        steps = (step for actor in range(self.actor_count) for step in self.steps_of(before, actor))
        return next((action, state) for action, state in steps if state == after)

    # -- steps

    def successors(self, state: State) -> list[Step]:
        """Return every step from a state, including the steps that change nothing."""
        return [step for actor in range(self.actor_count) for step in self.steps_of(state, actor)]

    def steps_of(
        self, state: State, actor: int, choose: Callable[[list[Intake]], list[Intake]] | None = None, only_messages: bool = False
    ) -> list[Step]:
        """Return the steps of one actor from a state, including the steps that change nothing.

        A node can have very many ways to fill a batch, and each costs a tick. `choose` may select some, and leave the others out.
        With `only_messages`, the result has only the steps that take or lose a message.
        """
        self._computed_steps += 1
        if actor == self.node_count:
            return list(self._time_steps(state))
        steps = self.node_steps(state, actor, choose, only_messages)
        self._computed_steps += len(steps)
        if self.on_steps is not None:
            self.on_steps(steps)
        return steps if self.automata[actor].script is None else self._with_histories(state, steps)

    def node_steps(
        self, state: State, node: int, choose: Callable[[list[Intake]], list[Intake]] | None = None, only_messages: bool = False
    ) -> list[Step]:
        """Return the same as `steps_of` for a node, but leave the history as it is."""
        automaton = self.automata[node]
        local = automaton.local_states[state.locals[node]]
        steps = (
            self._steps_while_up(state, automaton, local, choose, only_messages) if local.up else self._steps_while_down(state, node, local)
        )
        return [step for step in steps if max(step[0].stimuli, default=-1) >= 0] if only_messages else steps

    def ticks_with(self, state: State, node: int, stimuli: Stimuli, net: Net) -> list[Step]:
        """Return the steps of a running node that are an ordinary tick with these stimuli. `net` lacks the messages that it takes."""
        automaton = self.automata[node]
        steps: list[Step] = []
        self._add_ticks(steps, state, automaton, automaton.local_states[state.locals[node]], stimuli, net)
        return steps if automaton.script is None else self._with_histories(state, steps)

    def _with_histories(self, before: State, steps: list[Step]) -> list[Step]:
        return [(action, after and self._with_history(action.node, before, after)) for action, after in steps]

    def _steps_while_up(
        self,
        state: State,
        automaton: NodeAutomaton,
        local: LocalState,
        choose: Callable[[list[Intake]], list[Intake]] | None,
        only_messages: bool,
    ) -> list[Step]:
        """Return the steps of a running node: its ticks, and the faults that the budget still allows."""
        node = automaton.number
        net = state.net
        intakes = single_intakes(self.network, net, automaton, local)
        if intakes and (self.model.batch > 1 or state.budget[DUPLICATION]):
            further = further_intakes(self.network, net, automaton, local, self.model.batch, state.budget[DUPLICATION])
            self._computed_steps += len(further)
            intakes += further
        if local.program_state.needs_follow_up:
            intakes = [intake for intake in intakes if not (intake.stimuli and all(automaton.can_wait(local, no) for no in intake.stimuli))]
        if local.group is not None:
            intakes = [intake for intake in intakes if local.group.may_take(self._needed_messages(intake))]
        if intakes and choose is not None:
            intakes = choose(intakes)
        if intakes and self.model.batch > 1:
            intakes = list(in_all_orders(automaton, local, intakes))
        if only_messages:  # This only saves work. The caller removes the other steps.
            intakes = [intake for intake in intakes if max(intake.stimuli, default=-1) >= 0]
        steps: list[Step] = []
        for intake in intakes:
            if not intake.copies:
                self._add_ticks(steps, state, automaton, local, intake.stimuli, intake.in_flight)
        if state.budget[LOSS]:
            steps += self._losses(state, node)
        if state.budget[DUPLICATION]:
            steps += self._duplicates(state, automaton, local, intakes)
        if self._crash_indexes[node]:
            steps += self._crashes(state, automaton, local, intakes)
        if (given_up := automaton.timed_out(local)) is not None:
            steps.append((NonTickStep("timeout", node), state.with_node(node, given_up, net)))
        for text, local_no in automaton.elapses(local):
            steps.append((NonTickStep("elapse", node, elapsed=text), state.with_node(node, local_no, net)))
        if local.group is not None:
            return [step if step[0].kind == "halt" else self._within_group(local.group, *step) for step in steps]
        return steps

    def waiting_stimuli(self, state: State) -> Iterator[tuple[int, int]]:
        """Yield the node and the number of each stimulus that could arrive now, at the nodes that need a follow-up tick first."""
        for automaton in self.automata:
            local = self.local(state, automaton.number)
            if local.program_state.needs_follow_up:
                for intake in single_intakes(self.network, state.net, automaton, local):
                    yield from ((automaton.number, no) for no in intake.stimuli)

    def _add_ticks(self, steps: list[Step], state: State, automaton: NodeAutomaton, local: LocalState, stimuli: Stimuli, net: Net) -> None:
        """Append a step for each outcome of the tick that takes `stimuli`.

        `net` has the messages in flight, without those that this tick takes.
        """
        for outcome in local.transitions.get(stimuli) or automaton.outcomes(local, stimuli):
            if outcome.error is not None:
                # A dropped input is used up. That only keeps it from happening later, which only a check of progress can notice.
                local_no = automaton.without_inputs(local, stimuli) if self._checks_progress else local.no
                if automaton.is_losable_request(stimuli):
                    local_no = automaton.without_request(local).no
                steps.append((outcome, state.with_node(outcome.node, local_no, net) if self._drops_stimuli(outcome) else None))
            elif outcome.local == local.no and not outcome.messages and net is state.net:
                steps.append((outcome, state))  # This is the most common case in a "set" network, and it needs no new state.
            else:
                steps.append((outcome, state.with_node(outcome.node, outcome.local, self.network.add(net, outcome.sent))))

    def _drops_stimuli(self, failed: TickTransition) -> bool:
        """Return whether the model drops the stimuli of a tick that raised an error. Otherwise the error is a failure."""
        is_allowed = self.model.drops_letters or (self.address_book.drops_undeliverable and isinstance(failed.error, Undeliverable))
        return is_allowed and failed.blames_stimuli

    def _steps_while_down(self, state: State, node: int, local: LocalState) -> list[Step]:
        """Return the steps of a node that is down: the node may start, and a message that arrives after a crash is lost."""
        # `local.accepts` is False only before the first start.
        steps = list(self._starts(state, node)) if self.model.members[node].restarts or not local.accepts else []
        # A "set" network keeps a message after its arrival, so an arrival at a crashed node would change nothing.
        if local.accepts and not self.network.keeps_delivered:
            for token, stimuli in self.network.arrivals(state.net, node):
                steps.append((NonTickStep("lost", node, stimuli), state._replace(net=self.network.deliver(state.net, token))))
        return steps

    def _starts(self, state: State, node: int) -> Iterator[Step]:
        """Yield a step for each outcome of the first tick of a node that is down, and for each crash while the node sends its messages."""
        automaton = self.automata[node]
        local = self.local(state, node)
        intakes = [Intake((), state.net)]
        if BATCH in self.model.relaxed:
            intakes += first_tick_intakes(self.network, state.net, automaton, local, self.model.batch)
        for intake in intakes:
            for outcome in automaton.outcomes(local, intake.stimuli):
                action = NonTickStep("start", node, intake.stimuli, outcome)
                if outcome.error is None:
                    yield action, state.with_node(node, outcome.local, self.network.add(intake.in_flight, outcome.sent))
                elif not outcome.blames_stimuli:
                    yield action, None
        for spent in [] if self.skips_partial_sends else self._with_crash_spent(state, node):
            for intake in intakes:
                yield from self._crashes_while_sending(spent, automaton, local, intake)

    def _with_history(self, client: int, before: State, after: State) -> State:
        """Return the state after a client's step, with the operation that began or ended in this step added to the history."""
        events = self.history_events(client, before, after)
        return after._replace(history=reduce(self.histories.extended, events, after.history)) if events else after

    def history_events(self, node: int, before: State, after: State) -> tuple[HistoryEvent, ...]:
        """Return the beginning and the end of an operation, as far as they happen in a step of a node."""
        script = self.automata[node].script
        old_progress = self.local(before, node).progress
        new_progress = self.local(after, node).progress
        return () if script is None or old_progress == new_progress else tuple(script.events(old_progress, new_progress))

    # -- faults

    def _losses(self, state: State, node: int) -> Iterator[Step]:
        """Yield the steps in which the network loses a message to a running node."""
        network = self.network
        losses = {network.lose(state.net, token): stimuli for token, stimuli in network.arrivals(state.net, node)}
        # It is mostly enough to lose a message when it is first on its "fifo" link. But those before and after it may share a tick.
        if self.model.network == "fifo" and self.model.batch > 1:
            queues = dict(network.slots(state.net))
            for slot, queue in queues.items():
                if network.slot_info(slot).receiver == node:
                    for position, no in enumerate(queue[: self.model.batch]):
                        shorter = queues | {slot: (*queue[:position], *queue[position + 1 :])}
                        losses.setdefault(network.from_slots([item for item in shorter.items() if item[1]]), (no,))
        for net, stimuli in losses.items():
            yield NonTickStep("drop", node, stimuli), self._spend(state._replace(net=net), LOSS)

    def _duplicates(self, state: State, automaton: NodeAutomaton, local: LocalState, intakes: Iterable[Intake]) -> Iterator[Step]:
        """Yield the steps in which a message arrives at the node, and also stays in flight."""
        node = automaton.number
        for intake in intakes:
            if intake.copies:
                for outcome in automaton.outcomes(local, intake.stimuli):
                    # If the tick fails, it also does so without the copy.
                    if outcome.error is None:
                        after = state.with_node(node, outcome.local, self.network.add(intake.in_flight, outcome.sent))
                        action = NonTickStep("duplicate", node, intake.stimuli, outcome, copies=intake.copies)
                        yield action, self._spend(after, DUPLICATION, len(intake.copies))

    def _crashes(self, state: State, automaton: NodeAutomaton, local: LocalState, intakes: Sequence[Intake]) -> Iterator[Step]:
        """Yield the crashes of a running node: one between two ticks, and those after each possible tick."""
        node = automaton.number
        kind = "crash" if local.group is None else "halt"
        # A node in a group commit has paid for its crash already.
        for spent in self._with_crash_spent(state, node) if local.group is None else [state]:
            yield NonTickStep(kind, node), spent.with_node(node, automaton.crashed(local), state.net)
            # Inputs come first. The order of the steps decides how many states a search has found when it stops, and tests assert that.
            for intake in sorted(intakes, key=lambda intake: len(intake.stimuli) != 1 or intake.stimuli[0] >= 0):
                if automaton.is_losable_request(intake.stimuli):
                    crashed = automaton.crashed(automaton.without_request(local))
                    yield NonTickStep(kind, node, intake.stimuli), spent.with_node(node, crashed, state.net)
                if not self.skips_partial_sends or (len(intake.stimuli) < 2 and not intake.copies):
                    yield from self._crashes_while_sending(spent, automaton, local, intake)

    def _with_crash_spent(self, state: State, node: int) -> list[State]:
        """Return a copy of a state for each counter of its budget that allows a crash of the node. That counter is then one less."""
        return [self._spend(state, index) for index in self._crash_indexes[node] if state.budget[index]]

    def _crashes_while_sending(self, state: State, automaton: NodeAutomaton, local: LocalState, intake: Intake) -> Iterator[Step]:
        """Yield the steps in which a node commits a tick, and crashes before some of the tick's receivers have got their messages.

        A node sends one frame to each receiver, so each gets all its messages or none. The frames leave through separate connections, so
        any of them can be lost. If all have left, an ordinary tick and then a crash between two ticks reach the same state.
        `state` has the budget after the crash.
        """
        node = automaton.number
        for outcome in automaton.outcomes(local, intake.stimuli):
            committed = automaton.local_states[outcome.local]
            begins_group = node in self.group_committers and local.group is None and automaton.needs_fsync(local, committed)
            receivers = sorted({self.messages[no].node for no in outcome.messages})
            if local.group is not None:
                receivers = [receiver for receiver in receivers if self.address_of(receiver) not in local.group.heard]
            if not receivers and not begins_group:
                continue
            spent = self._spend(state, DUPLICATION, len(intake.copies)) if intake.copies else state
            # The first tick of a group need not lose anything itself.
            sizes = [len(receivers)] if self.skips_partial_sends else range(len(receivers), -1 if begins_group else 0, -1)
            for unreached in (chosen for size in sizes for chosen in combinations(receivers, size)):
                sent = self.network.encode(node, [no for no in outcome.messages if self.messages[no].node not in unreached])
                net = self.network.add(intake.in_flight, sent)
                action = NonTickStep("crash", node, intake.stimuli, outcome, copies=intake.copies, unreached=unreached)
                if local.group is None and unreached:
                    yield action, spent.with_node(node, automaton.crashed(committed), net)
                if begins_group or local.group is not None:
                    step = evolve(action, kind="withhold"), spent.with_node(node, outcome.local, net)
                    yield self._within_group(GroupCommit(), *step) if begins_group else step

    def _needed_messages(self, intake: Intake) -> list[ModelMessage]:
        """Return the messages that must be in flight for an intake, with each as often as it must. A duplicate needs only its original."""
        needed = Counter(set(intake.stimuli))
        if not self.network.keeps_delivered:
            needed |= Counter(intake.stimuli) - Counter(intake.copies)
        return [self.messages[no] for no in needed.elements() if no >= 0]

    def _within_group(self, group: GroupCommit, action: Action, after: State | None) -> Step:
        """Return a step of a node as a part of a group commit. `after` is the state after the step, but without the group."""
        if after is None:
            return action, None
        node = action.node
        messages = self.messages
        taken = () if self.network.keeps_delivered else (Counter(action.stimuli) - Counter(action.copies)).elements()
        receivers = set() if action.outcome is None else {messages[no].node for no in action.outcome.messages}
        group = group.after(
            taken=(messages[no] for no in taken if no >= 0),
            reached=map(self.address_of, receivers.difference(action.unreached)),
            unreached=map(self.address_of, action.unreached),
            waiting=(messages[no] for no in self.network.in_flight(after.net) if messages[no].node == node),
        )
        return action, after.with_node(node, self.automata[node].in_group(after.locals[node], group), after.net)

    def is_within_group_commit(self, state: State) -> bool:
        """Return whether some node is in the middle of a group commit. Nobody can read a real node at that time."""
        return any(self.local(state, node).group is not None for node in self.group_committers)

    def _spend(self, state: State, index: int, count: int = 1) -> State:
        """Return a copy of a state in which the counter at `index` of the fault budget is less by `count`."""
        self.spent_counters.add(index)
        budget = state.budget
        return state._replace(budget=(*budget[:index], budget[index] - count, *budget[index + 1 :]))

    def may_crash(self, node: int, budget: tuple[int, ...]) -> bool:
        """Return whether a fault budget still allows a crash of the node. A node in a group commit crashes without the budget."""
        return node in self.group_committers or any(budget[index] for index in self._crash_indexes[node])

    # -- time

    def slowest_clock(self, state: State) -> int:
        """Return the time on the slowest clock, in steps."""
        return min([state.clocks[node] for node in self.clocked_nodes])

    def clock_steps(self, clocks: tuple[int, ...]) -> Iterator[tuple[NonTickStep, Sequence[int], tuple[int, ...]]]:
        """Yield the steps of time that the clocks alone allow: the action, the nodes whose clocks advance, and all clocks after it.

        With `skew_s=0`, there is at most one step, which advances all clocks.
        """
        timing = self.timing
        assert timing is not None
        slowest = min([clocks[node] for node in self.clocked_nodes])
        for nodes in [self.clocked_nodes] if timing.skew == 0 else [[node] for node in self.clocked_nodes]:
            is_too_far_ahead = bool(timing.skew) and clocks[nodes[0]] - slowest == timing.skew
            if clocks[nodes[0]] == timing.until or is_too_far_ahead:
                continue
            later = [clock + (node in nodes) for node, clock in enumerate(clocks)]
            new_slowest = min([later[node] for node in self.clocked_nodes])
            # If clocks may be any distance apart, the slowest one means nothing to the other nodes and to messages.
            moves_slowest = timing.skew is not None and new_slowest > slowest
            if timing.until is None:
                # Without a horizon, only the distances between the clocks matter. Leaving out the rest lets states repeat.
                for node in self.clocked_nodes:
                    later[node] = 0 if timing.skew is None else later[node] - new_slowest
            yield NonTickStep("time", -1 if timing.skew == 0 else nodes[0], moves_slowest=moves_slowest), nodes, tuple(later)

    def nodes_in_time_step(self, nodes: Sequence[int], moves_slowest: bool) -> list[int]:
        """Return the nodes that take part when the clocks of `nodes` advance.

        A node without a clock must also finish its pending work in time. Otherwise it could delay a reply beyond every bound.
        """
        return [*nodes, *(automaton.number for automaton in self.automata if moves_slowest and automaton.timers is None)]

    def after_time_step(self, node: int, local_no: int) -> int | None:
        """Return the local state of a node after a step of time. Return None if the node must do something first.

        Time waits while a node is busy, so every timer fires on time.
        """
        automaton = self.automata[node]
        local = automaton.local_states[local_no]
        if local.busy or local.group is not None or automaton.elapses(local):
            return None
        return local_no if automaton.timers is None else automaton.later(local)

    def aged(self, state: State) -> Net | None:
        """Return the messages in flight after the slowest clock has advanced. Return None if a message must arrive first."""
        return self.network.aged(state.net, self.receivers(state)) if isinstance(self.network, DelayedNetwork) else state.net

    def _time_steps(self, state: State) -> Iterator[Step]:
        """Yield the steps in which a clock advances."""
        for action, nodes, clocks in self.clock_steps(state.clocks):
            local_numbers = list(state.locals)
            for node in self.nodes_in_time_step(nodes, action.moves_slowest):
                if (local_no := self.after_time_step(node, state.locals[node])) is None:
                    break
                local_numbers[node] = local_no
            else:
                net = self.aged(state) if action.moves_slowest else state.net
                if net is not None:
                    yield action, State(tuple(local_numbers), net, state.budget, clocks, state.history)

    def receivers(self, state: State) -> tuple[int, ...]:
        """Return the nodes whose messages do not wait: all nodes that have started, even if they have crashed since."""
        return tuple([node for node in range(self.node_count) if self.local(state, node).accepts])


def _count_takers(starts: Iterable[Action]) -> int:
    """Return how many of these first ticks take stimuli."""
    return sum(bool(start.stimuli) for start in starts)
