"""The meaning of a model: its initial states, and the steps that lead from one state to the next.

Every step belongs to one *actor*. The actors are the nodes and, in a model with `until_s`, time. A node's steps depend only on its
local state, on the messages to it, on the fault budget and on the clients' history. The search relies on this: it computes these steps
once, and reuses them in all states that agree in these parts (`move_tables.py`). So this module is written to be read, not to be fast.

The *stimuli* of a tick are the numbers of the messages, inputs and timers that it takes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Any

from bloompy.errors import UsageError
from bloompy.sim.exploring.model import Model
from bloompy.sim.exploring.semantics.client_operations import HistoryTable
from bloompy.sim.exploring.semantics.local_state import LocalState, TickTransition
from bloompy.sim.exploring.semantics.message_delays import DelayedNetwork, DelayedSetNetwork
from bloompy.sim.exploring.semantics.message_numbering import MessageTable, Undeliverable
from bloompy.sim.exploring.semantics.message_routing import DISCARDED, AddressBook
from bloompy.sim.exploring.semantics.network_models import Net, NetworkModel, network_of
from bloompy.sim.exploring.semantics.node_automaton import NodeAutomaton
from bloompy.sim.exploring.semantics.state import CRASHES, DUPLICATION, LOSS, NonTickStep, Run, State, Step
from bloompy.sim.exploring.semantics.stimuli import Stimuli
from bloompy.sim.exploring.semantics.timing import timing_of

_WORK_PER_TICK = 20
"""Evaluating a tick takes about as long as computing this many steps whose ticks are cached."""


class StateSpace:
    """Computes the initial states of a model, and the steps from each state.

    Attributes:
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
        spent_counters: the indexes of those counters in a budget that some step has decreased so far.

    Raises:
        UsageError: the model names a collection that no node has, or has an `until_s` that does not fit its nodes.
    """

    def __init__(self, model: Model) -> None:
        self.model = model
        self.timing = timing_of(model)
        self.messages = MessageTable()
        self.histories = HistoryTable()
        self.network: NetworkModel = network_of(model.network, self.messages, len(model.members) + len(model.addresses_outside))
        if self.timing is not None and self.timing.delay is not None:
            self.network = (DelayedSetNetwork if self.network.keeps_delivered else DelayedNetwork)(self.network, self.timing.delay)
        self.addresses: Mapping[str, int] = {member.address: number for number, member in enumerate(model.members)}
        self.node_count = len(model.members)
        self.actor_count = self.node_count + (self.timing is not None)
        # The addresses outside the model are numbered after the nodes.
        outside = {address: self.node_count + i if seen else DISCARDED for i, (address, seen) in enumerate(model.addresses_outside.items())}
        self.address_book = AddressBook({**outside, **self.addresses}, self.messages, drops_undeliverable="undeliverable" in model.allow)
        self.automata = [NodeAutomaton(model, node, self.address_book, self.network, self.timing) for node in range(self.node_count)]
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
        self._computed_steps = 0
        clocks = () if self.timing is None else (0,) * self.node_count
        self.before_start = State(
            tuple(automaton.unstarted for automaton in self.automata), self.network.empty, self.initial_budget, clocks
        )
        # For each node, the positions of its crash counters in a budget.
        self._crash_indexes = [
            [CRASHES + i for i, crashes in enumerate(model.crashes) if node in crashes.nodes] for node in range(self.node_count)
        ]

    def _check_names(self, where: str, names: Iterable[str]) -> None:
        """Raise UsageError unless each name is a collection of some node. The message begins with `where`."""
        existing = {name for automaton in self.automata for name in automaton.program.by_name}
        for name in names:
            if name not in existing:
                raise UsageError(f"{where} {name!r}, and no node has such a collection", hint=f"there are {', '.join(sorted(existing))}")

    def local(self, state: State, node: int) -> LocalState:
        """Return the local state of one node."""
        return self.automata[node].local_states[state.locals[node]]

    def address_of(self, number: int) -> str:
        """Return the address with this number. It belongs to a node, or is outside the model."""
        return [*self.addresses, *self.model.addresses_outside][number]

    def tick_count(self) -> int:
        """Return how many different ticks have been evaluated so far."""
        return sum(automaton.tick_count for automaton in self.automata)

    @property
    def work(self) -> int:
        """A measure of the time that computing steps has taken so far. Unlike a time, it is the same on every machine."""
        return self._computed_steps + _WORK_PER_TICK * self.tick_count()

    # -- initial states and runs

    def initial(self) -> list[Step]:
        """Return a step to each initial state. In these states, every node has run its first tick, except the nodes that start late.

        There can be several initial states if a first tick reads `self.rand`. If a first tick raises an error, return only that step.
        """
        states = [self.before_start]
        for node, member in enumerate(self.model.members):
            if not member.late:
                starts = [step for state in states for step in self._starts(state, node)]
                if failed := [(action, None) for action, after in starts if after is None]:
                    return [failed[0]]
                states = list(dict.fromkeys(after for _, after in starts if after is not None))
        return [(NonTickStep("start", -1), state) for state in states]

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

    def steps_of(self, state: State, actor: int) -> list[Step]:
        """Return the steps of one actor from a state, including the steps that change nothing."""
        self._computed_steps += 1
        if actor == self.node_count:
            return list(self._time_steps(state))
        automaton = self.automata[actor]
        local = automaton.local_states[state.locals[actor]]
        steps = self._steps_while_up(state, automaton, local) if local.up else self._steps_while_down(state, actor, local)
        self._computed_steps += len(steps)
        if automaton.script is not None:
            return [(action, after and self._with_history(automaton, local, after)) for action, after in steps]
        return steps

    def _steps_while_up(self, state: State, automaton: NodeAutomaton, local: LocalState) -> list[Step]:
        """Return the steps of a running node: its ticks, and the faults that the budget still allows."""
        node = automaton.number
        net = state.net
        arrivals = self.network.arrivals(net, node)
        inputs = automaton.enabled_inputs(local)
        steps: list[Step] = []
        if local.busy:
            self._add_ticks(steps, state, automaton, local, (), net)
        for stimuli in inputs:
            self._add_ticks(steps, state, automaton, local, stimuli, net)
        deliver = self.network.deliver
        for token, stimuli in arrivals:
            self._add_ticks(steps, state, automaton, local, stimuli, deliver(net, token))
        if self.model.batch > 1:
            for stimuli, remaining_net in self._batches(net, inputs, arrivals):
                self._add_ticks(steps, state, automaton, local, stimuli, remaining_net)
        if state.budget[LOSS]:
            for token, stimuli in arrivals:
                steps.append((NonTickStep("drop", node, stimuli), self._spend(state._replace(net=self.network.lose(net, token)), LOSS)))
        if state.budget[DUPLICATION]:
            steps += self._duplicates(state, automaton, local)
        for budget_index in self._crash_indexes[node]:
            if state.budget[budget_index]:
                steps += self._crashes(state, automaton, local, budget_index)
        if (given_up := automaton.timed_out(local)) is not None:
            steps.append((NonTickStep("timeout", node), state.with_node(node, given_up, net)))
        return steps

    def _add_ticks(self, steps: list[Step], state: State, automaton: NodeAutomaton, local: LocalState, stimuli: Stimuli, net: Net) -> None:
        """Append a step for each outcome of the tick that takes `stimuli`.

        `net` has the messages in flight, without those that this tick takes.
        """
        for outcome in local.outcomes.get(stimuli) or automaton.outcomes(local, stimuli):
            if outcome.error is not None:
                steps.append((outcome, state._replace(net=net) if self._drops_stimuli(outcome) else None))
            elif outcome.local == local.no and not outcome.messages and net is state.net:
                steps.append((outcome, state))  # This is the most common case in a "set" network, and it needs no new state.
            else:
                steps.append((outcome, state.with_node(outcome.node, outcome.local, self.network.add(net, outcome.sent))))

    def _drops_stimuli(self, failed: TickTransition) -> bool:
        """Return whether the model drops the stimuli of a tick that raised an error. Otherwise the error is a failure.

        A tick without stimuli has nothing to drop, so its error is always a failure.
        """
        is_allowed = self.model.drops_letters or (self.address_book.drops_undeliverable and isinstance(failed.error, Undeliverable))
        return is_allowed and bool(failed.stimuli)

    def _batches(self, net: Net, inputs: Iterable[Stimuli], arrivals: Iterable[tuple[Any, Stimuli]]) -> Iterator[tuple[Stimuli, Net]]:
        """Yield each combination of 2 to `model.batch` stimuli, with the messages that stay in flight when a tick takes it."""
        # Each candidate is (token, stimuli). The token identifies a message in the network model. It is None for an input or a timer.
        candidates = [*((None, stimuli) for stimuli in inputs), *arrivals]
        for size in range(2, self.model.batch + 1):
            for chosen in combinations(candidates, size):
                remaining_net = net
                for token, _ in chosen:
                    remaining_net = remaining_net if token is None else self.network.deliver(remaining_net, token)
                stimuli = tuple(sorted({no for _, numbers in chosen for no in numbers}))
                # In a "fifo" network, two links can offer the same message. We skip a batch that has a message twice.
                if len(stimuli) == size:
                    yield stimuli, remaining_net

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
        """Yield a step for each outcome of the first tick of a node that is down."""
        for outcome in self.automata[node].outcomes(self.local(state, node), ()):
            after = state.with_node(node, outcome.local, self.network.add(state.net, outcome.sent)) if outcome.error is None else None
            yield NonTickStep("start", node, (), outcome), after

    def _with_history(self, client: NodeAutomaton, before: LocalState, after: State) -> State:
        """Return the state after a client's step, with the operation that began or ended in this step added to the history."""
        assert client.script is not None
        progress = self.local(after, client.number).progress
        if progress == before.progress:
            return after
        history = after.history
        for event in client.script.events(before.progress, progress):
            history = self.histories.extended(history, event)
        return after._replace(history=history)

    # -- faults

    def _duplicates(self, state: State, automaton: NodeAutomaton, local: LocalState) -> Iterator[Step]:
        """Yield the steps in which a message arrives at the node, and also stays in flight."""
        node = automaton.number
        for _, stimuli in self.network.arrivals(state.net, node):
            for outcome in automaton.outcomes(local, stimuli):
                if outcome.error is None:
                    after = state.with_node(node, outcome.local, self.network.add(state.net, outcome.sent))
                    yield NonTickStep("duplicate", node, stimuli, outcome), self._spend(after, DUPLICATION)

    def _crashes(self, state: State, automaton: NodeAutomaton, local: LocalState, budget_index: int) -> Iterator[Step]:
        """Yield the crashes of a node: one between two ticks, and one after each possible tick, before its messages are sent.

        `budget_index` says which crash counter of the budget to decrease.
        """
        node = automaton.number
        yield NonTickStep("crash", node), self._spend(state.with_node(node, automaton.crashed(local), state.net), budget_index)
        # A tick for an input, a timer or pending work takes no message, so its network token is None.
        local_ticks: list[tuple[Any, Stimuli]] = [(None, stimuli) for stimuli in automaton.enabled_inputs(local)]
        if local.busy:
            local_ticks.append((None, ()))
        for token, stimuli in [*local_ticks, *self.network.arrivals(state.net, node)]:
            for outcome in automaton.outcomes(local, stimuli):
                # If the tick sends nothing, an ordinary tick and then a crash between two ticks reach the same state.
                if outcome.error is None and outcome.messages:
                    net = state.net if token is None else self.network.deliver(state.net, token)
                    after = state.with_node(node, automaton.crashed(automaton.local_states[outcome.local]), net)
                    yield NonTickStep("crash", node, stimuli, outcome), self._spend(after, budget_index)

    def _spend(self, state: State, index: int) -> State:
        """Return a copy of a state in which the counter at `index` of the fault budget is one less."""
        self.spent_counters.add(index)
        budget = state.budget
        return state._replace(budget=(*budget[:index], budget[index] - 1, *budget[index + 1 :]))

    def may_crash(self, node: int, budget: tuple[int, ...]) -> bool:
        """Return whether a fault budget still allows a crash of the node."""
        return any(budget[index] for index in self._crash_indexes[node])

    # -- time

    def slowest_clock(self, state: State) -> int:
        """Return the time on the slowest clock, in steps."""
        return min([state.clocks[node] for node in self.clocked_nodes])

    def _time_steps(self, state: State) -> Iterator[Step]:
        """Yield the steps in which a clock advances. With `skew_s=0`, there is at most one step, which advances all clocks.

        A clock waits while its node is busy, so every timer fires on time.
        """
        timing = self.timing
        assert timing is not None
        slowest = self.slowest_clock(state)
        for nodes in [self.clocked_nodes] if timing.skew == 0 else [[node] for node in self.clocked_nodes]:
            clock = state.clocks[nodes[0]]
            is_too_far_ahead = bool(timing.skew) and clock - slowest == timing.skew
            if clock == timing.until or is_too_far_ahead or any(self.local(state, node).busy for node in nodes):
                continue
            local_numbers = list(state.locals)
            clocks = list(state.clocks)
            for node in nodes:
                local_numbers[node] = self.automata[node].later(self.local(state, node))
                clocks[node] += 1
            new_slowest = min([clocks[node] for node in self.clocked_nodes])
            # If clocks may be any distance apart, the slowest one means nothing to the other nodes and to messages.
            moves_slowest = timing.skew is not None and new_slowest > slowest
            net = self._net_after_waiting(state) if moves_slowest else state.net
            if net is None:
                continue
            if timing.until is None:
                # Without a horizon, only the distances between the clocks matter. Leaving out the rest lets states repeat.
                for node in self.clocked_nodes:
                    clocks[node] = 0 if timing.skew is None else clocks[node] - new_slowest
            action = NonTickStep("time", -1 if timing.skew == 0 else nodes[0], moves_slowest=moves_slowest)
            yield action, State(tuple(local_numbers), net, state.budget, tuple(clocks), state.history)

    def _net_after_waiting(self, state: State) -> Net | None:
        """Return the messages in flight after the slowest clock has advanced. Return None if something else must happen first."""
        # A node without a clock must also finish its pending work in time. Otherwise it could delay a reply beyond every bound.
        if any(automaton.timers is None and self.local(state, automaton.number).busy for automaton in self.automata):
            return None
        return self.network.aged(state.net, self.receivers(state)) if isinstance(self.network, DelayedNetwork) else state.net

    def receivers(self, state: State) -> tuple[int, ...]:
        """Return the nodes whose messages do not wait: all nodes that have started, even if they have crashed since."""
        return tuple([node for node in range(self.node_count) if self.local(state, node).accepts])
