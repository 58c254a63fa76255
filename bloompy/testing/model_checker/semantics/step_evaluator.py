"""Runs the ticks of one step of a node with the ordinary evaluator, and turns their results into transitions between local states."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import compress

from attrs import evolve

from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.language.analysis.transient_collections import reads
from bloompy.runtime.ticks.batch_bisection import split_into_units
from bloompy.testing.model_checker.description.model import (
    REAL_TIMERS,
    ROW_ORDER,
    ModelDescription,
)
from bloompy.testing.model_checker.description.network_models import NetworkModel
from bloompy.testing.model_checker.description.stimuli import ClientOperation, Stimuli
from bloompy.testing.model_checker.semantics.local_state import Event, LocalState, TickTransition
from bloompy.testing.model_checker.semantics.local_state_numbering import LocalStateNumbering
from bloompy.testing.model_checker.semantics.message_routing import AddressBook, Misuse
from bloompy.testing.model_checker.semantics.node_parts import NodeParts
from bloompy.testing.model_checker.semantics.node_timers import NodeTime
from bloompy.testing.model_checker.semantics.one_input_ticks import OneInputTicks
from bloompy.testing.model_checker.semantics.row_timeouts import Endings, Wait
from bloompy.testing.model_checker.semantics.step_ticks import MAX_TICKS_PER_STEP, SplitChoices, StepTicks, TickRun
from bloompy.testing.model_checker.semantics.stimulus_rows import StimulusRows


class RowOrderMatters(Exception):
    """A node has sent several rows of one channel over one "fifo" link, in an order that moving its machine may have changed.

    The search must begin again without moving the machines of this node.
    """

    def __init__(self, node: int) -> None:
        self.node = node


class StepEvaluator:
    """Computes the transitions of one node. It caches none of them, because `NodeAutomaton` does that.

    Args:
        model: the model.
        node: the parts of the node.
        rows: the rows behind its stimuli.
        numbering: the node's local states, to which each step adds the state that it reaches.
        address_book: the receivers and channels of all nodes.
        network: the network model, which encodes the messages that a tick sends.
        losable_requests: the numbers of the client's requests that a crash or a dead letter may lose.
        is_hasty: whether machines move although the order of their rows might matter. If it does, a step raises `RowOrderMatters`.

    Attributes:
        fired_rules: the positions in the evaluator's program of the rules that have derived a new row so far.
        dropped_rows: the rows that some step so far has dropped as dead letters, each with its collection.
        has_follow_up_ticks: whether an atomic step has had more than one tick so far.
        partly_ordered: the collections whose rows some step so far has taken in only some of their possible orders.
        sends_in_order: whether a tick has sent several rows of one channel over one "fifo" link so far.
        last_runs: the input of each tick in the last call of `outcomes`, for each time that it has run the step.
    """

    def __init__(
        self,
        model: ModelDescription,
        node: NodeParts,
        rows: StimulusRows,
        numbering: LocalStateNumbering,
        address_book: AddressBook,
        network: NetworkModel,
        losable_requests: frozenset[int],
        is_hasty: bool,
    ) -> None:
        self.is_hasty = is_hasty
        self.fired_rules: set[int] = set()
        self.has_follow_up_ticks = False
        self.partly_ordered: set[str] = set()
        self.sends_in_order = False
        self.last_runs: list[list[TickBatch]] = []
        self._node = node
        self._rows = rows
        self._numbering = numbering
        self._losable_requests = losable_requests
        self._has_ordered_links = model.network == "fifo"
        self._is_late = model.members[node.number].late
        self._messages = address_book.messages
        self._network = network
        self._is_atomic = model.atomic
        # If no rule reads `self.rand`, all draws have the same result, so one draw is enough.
        self._draws = model.draws if reads(node.program, "rand") else model.draws[:1]
        # A second search must not raise a false alarm, so it splits every tick that a real node would split.
        always_splits = model.drops_letters or bool(model.relaxed - {REAL_TIMERS, ROW_ORDER})
        ticks_class = OneInputTicks if node.takes_one_input else StepTicks
        self._step_ticks = ticks_class(
            node.address, node.router, model.drops_letters, always_splits, self._draws, model.lets_invariants_refuse
        )
        self.dropped_rows = self._step_ticks.dropped_rows

    def outcomes(self, local: LocalState, stimuli: Stimuli) -> tuple[TickTransition, ...]:
        """Run a step with each draw of `self.rand`, and return its different results."""
        self.last_runs = []
        if self._is_atomic and len(self._draws) > 1:
            outcomes = tuple(self._atomic_steps_with_draws(local, stimuli))
        else:
            outcomes = tuple([outcome for draw in self._draws for outcome in self._run_steps(local, stimuli, draw, self._is_atomic)])
            outcomes = tuple(dict.fromkeys(outcomes)) if len(outcomes) > 1 else outcomes
        if len(stimuli) > 1:
            # The node rejects an undeliverable message before any tick, so the search tries that message alone.
            outcomes = tuple([outcome for outcome in outcomes if not outcome.blames_stimuli])
        return outcomes

    def _atomic_steps_with_draws(self, before: LocalState, stimuli: Stimuli) -> Iterator[TickTransition]:
        """Yield the different results of an atomic step in which each tick draws its own `self.rand`.

        This is a depth-first search, tick by tick. Each entry of its stack has the ticks so far as one transition, and the results that
        these ticks have had on their way.
        """
        stack: list[tuple[TickTransition, tuple[TickTransition, ...]]] = []
        stack += [(first, ()) for draw in self._draws for first in self._run_steps(before, stimuli, draw, is_atomic=False)]
        stack.reverse()
        seen: set[TickTransition] = set()
        while stack:
            so_far, on_the_way = stack.pop()
            if so_far in on_the_way or len(on_the_way) == MAX_TICKS_PER_STEP:
                raise self._step_ticks.endless_work()
            if so_far in seen:
                continue
            seen.add(so_far)
            local = self._numbering.states[so_far.local]
            if so_far.error is not None or not (local.inbox or local.program_state.has_pending):
                yield so_far if set(so_far.later_draws) - {so_far.draw} else evolve(so_far, later_draws=())
                continue
            self.has_follow_up_ticks = True
            # The draw of the first tick comes off the stack first.
            for draw in [*(other for other in reversed(self._draws) if other != so_far.draw), so_far.draw]:
                for follow_up in self._run_steps(local, (), draw, is_atomic=False):
                    if follow_up.error is None:
                        longer = self._transition(stimuli, follow_up.local, [*so_far.messages, *follow_up.messages], so_far.draw, ())
                    else:
                        longer = TickTransition(self._node.number, stimuli, before.no, None, (), follow_up.error, so_far.draw)
                    longer.ended = so_far.ended
                    longer.fired = so_far.fired + follow_up.fired
                    longer.renewed = so_far.renewed | follow_up.renewed
                    choices = so_far.split_choices + follow_up.split_choices
                    stack.append((evolve(longer, later_draws=(*so_far.later_draws, draw), split_choices=choices), (*on_the_way, so_far)))

    def _run_steps(self, before: LocalState, stimuli: Stimuli, draw: float, is_atomic: bool) -> Iterator[TickTransition]:
        """Run a step once for each choice of the timeouts that end, and each way to split its failed ticks. That is usually only once."""
        for ended in self._endings(before, stimuli) if self._node.row_timeouts else ((),):
            choices: SplitChoices | None = SplitChoices()
            while choices is not None:
                yield self._run_step(before, stimuli, draw, is_atomic, choices, ended)
                self.partly_ordered.update(choices.partly_ordered)
                choices = choices.following()

    def _run_step(
        self, before: LocalState, stimuli: Stimuli, draw: float, is_atomic: bool, choices: SplitChoices, ended: Endings
    ) -> TickTransition:
        """Run the ticks of one step, with `draw` as the value of `self.rand`. If a tick raises an error, the transition holds this error.

        Raises:
            Misuse: the node does something that the model cannot represent.
            RowOrderMatters: the node is hasty, and should not have been.
        """
        if (undeliverable := self._rows.undeliverable_error(stimuli)) is not None:
            return TickTransition(self._node.number, stimuli, before.no, None, (), undeliverable, draw, blames_stimuli=True)
        progress, messages = self._rows.begin_operation(before.progress, stimuli)
        machine = self._node.program_states.machine_in(before.program_state)
        first_batch = self._rows.batch(before, stimuli, machine.step + 1, draw, before.time)
        batches: list[TickBatch] = []
        self.last_runs.append(batches)
        inbox: tuple[Event, ...] = ()
        sends_in_order = False
        touched: set[Wait] = set()
        try:
            tally = machine.tally()
            tally.clear()
            ticks = self._run_ticks(machine, before, stimuli, first_batch, before.time, is_atomic, choices, ended)
            for batch, tick, sent_to_self in ticks:
                batches.append(batch)
                inbox = sent_to_self
                if self._node.row_timeouts:
                    touched.update(self._node.timeouts.refreshed(machine), self._node.timeouts.rewritten(machine, before.program_state))
                if tick.sent:
                    sent = self._node.router.sent_to_others(tick.sent)
                    sends_in_order |= self._has_ordered_links and self._share_link_and_channel(sent)
                    messages += sent
                if self._node.script is not None:
                    progress = self._node.script.after_tick(progress, tick)
        except Misuse:
            raise
        except Exception as error:
            # A failed tick is rolled back. If it was the first tick, the machine is still in the state `before`, and can be reused.
            if not batches and before.up:
                self._node.program_states.take_back(machine, before.program_state)
            blames_stimuli = bool(stimuli) and not batches and not self._step_ticks.always_fails(error)
            blames_stimuli = blames_stimuli and not self._splits(before, stimuli, first_batch)
            if blames_stimuli:  # The model drops these stimuli, or else it fails.
                self.dropped_rows.update((self._messages[no].channel, self._messages[no].row) for no in stimuli if no >= 0)
            return TickTransition(
                self._node.number,
                stimuli,
                before.no,
                None,
                (),
                error,
                draw,
                blames_stimuli=blames_stimuli,
                split_choices=choices.made,
                ended=ended,
            )
        if sends_in_order and self.is_hasty:
            raise RowOrderMatters(self._node.number)
        self.sends_in_order |= sends_in_order
        self.has_follow_up_ticks |= is_atomic and len(batches) > 1
        # The evaluator's program begins with the rules of the node's program. The extra rules for soft tables come after them.
        fired = tuple(compress(tally.committed, tally.committed.values()))
        self.fired_rules.update(fired)
        if self._node.script is not None and progress.is_waiting:
            operation = self._node.script.operations[len(progress.endings)]
            if operation.no in self._losable_requests and self._has_dropped(operation, before, batches, inbox):
                progress = progress.given_up()
        time = before.time
        if self._node.timers is not None:
            time = self._node.timers.after_ticks(time, machine, is_later_start=not before.up and (before.accepts or self._is_late))
        elif self._node.limits.cycles:
            time = self._node.limits.time_after(time, stimuli)
        left = self._node.limits.after(before.left, stimuli + self._implied_timeouts(before, ended) if ended else stimuli)
        program_state = self._node.program_states.state_after(
            machine, before.program_state, batches, inbox, self._numbering.variant(inbox, left)
        )
        local_no = self._numbering.intern(program_state, inbox, left, time, progress)
        transition = self._transition(stimuli, local_no, messages, draw, choices.made)
        transition.fired = fired
        if ended or touched:
            transition.ended = ended
            transition.renewed = self._renewed(before, transition, first_batch, is_atomic, touched)
        return transition

    def _endings(self, before: LocalState, stimuli: Stimuli) -> list[Endings]:
        """Return the choices of the timeouts that end in a step."""
        tables = [self._node.row_timeouts[no] for no in stimuli if no in self._node.row_timeouts]
        messages = [(self._messages[no].channel, self._messages[no].row) for no in stimuli if no >= 0]
        endings = self._node.timeouts.endings(before.program_state, tables, messages, self._node.open_timeouts(before))
        if before.program_state.needs_follow_up:  # A deadline can pass before any tick, but no row expires in a follow-up tick.
            return [ended for ended in endings if all(time is not None for _, time in ended)]
        return endings

    def _implied_timeouts(self, before: LocalState, ended: Endings) -> Stimuli:
        """Return the stimuli whose limits a step uses up without taking them: for a late message, or for a late restart."""
        return tuple(
            {self._node.open_timeouts(before)[wait.table] for wait, _ in ended if self._node.has_channel(wait.table) or not before.up}
        )

    def _renewed(self, before: LocalState, step: TickTransition, batch: TickBatch, is_atomic: bool, touched: set[Wait]) -> frozenset[Wait]:
        """Return the `renewed` of a step that has written the rows of the timeouts `touched`.

        A new time equals the old one, since the clock stands still. To tell them apart, we repeat the step at a slightly different time.
        """
        renewed = {wait for wait in touched if wait.column is None} | {wait for wait, time in step.ended if time is not None}
        after = self._numbering.states[step.local].program_state
        doubtful = [wait for wait in touched - renewed if wait in self._node.timeouts.waits(after, wait.table)]
        # Crashes have a limit, so a start is never part of a loop.
        for shift_s in self._node.timeouts.shifts_s(doubtful) if doubtful and before.up else ():
            machine = self._node.program_states.machine_in(before.program_state)
            moved = evolve(self._node.timeouts.shifted(batch, shift_s), step=machine.step + 1)
            choices = SplitChoices(step.split_choices)
            with suppress(Exception):  # A step that fails at another time renews nothing.
                list(self._run_ticks(machine, before, step.stimuli, moved, before.time, is_atomic, choices, step.ended, is_later=True))
                renewed.update(wait for wait in doubtful if self._node.timeouts.is_postponed(wait, machine, before.program_state))
                self._node.program_states.take_back_stray(machine)
        return frozenset(renewed)

    def _has_dropped(self, operation: ClientOperation, before: LocalState, batches: Sequence[TickBatch], inbox: Sequence[Event]) -> bool:
        """Return whether a step has made a dead letter of a request: the step has taken it, but none of its committed batches has it."""
        [request] = self._rows.events_of(operation)
        name, row = request
        is_taken = (not before.progress.is_waiting or request in before.inbox) and request not in inbox
        return is_taken and not any(name in batch.changes or row in batch.events.get(name, ()) for batch in batches)

    def _transition(
        self, stimuli: Stimuli, local_no: int, messages: Sequence[int], draw: float, split_choices: tuple[int, ...]
    ) -> TickTransition:
        """Return the transition of a step that has not failed."""
        # A "set" network does not count copies, so duplicates are removed.
        sent = tuple(dict.fromkeys(messages)) if self._network.keeps_delivered else tuple(messages)
        return TickTransition(
            self._node.number,
            stimuli,
            local_no,
            self._network.encode(self._node.number, sent),
            sent,
            None,
            draw,
            split_choices=split_choices,
        )

    def _share_link_and_channel(self, messages: Sequence[int]) -> bool:
        """Return whether two of these messages have the same receiver and the same channel."""
        return len(messages) > 1 and len({(self._messages[no].node, self._messages[no].channel) for no in messages}) < len(messages)

    def repeat_ticks(
        self, machine: Machine, before: LocalState, outcome: TickTransition, batch: TickBatch, time: NodeTime
    ) -> Iterator[TickRun]:
        """Run the ticks of a known transition again, on another machine. `batch` is the result of `StimulusRows.batch` for this `time`."""
        choices = SplitChoices(outcome.split_choices)
        return self._run_ticks(machine, before, outcome.stimuli, batch, time, self._is_atomic, choices, outcome.ended, outcome.later_draws)

    def _run_ticks(
        self,
        machine: Machine,
        before: LocalState,
        stimuli: Stimuli,
        batch: TickBatch,
        time: NodeTime,
        is_atomic: bool,
        choices: SplitChoices,
        ended: Endings,
        later_draws: Sequence[float] = (),
        is_later: bool = False,
    ) -> Iterator[TickRun]:
        if self._node.timers is not None:
            self._node.timers.load_lifetimes(machine, time)
        splits_first = self._splits(before, stimuli, batch)
        aged = None
        if self._node.row_timeouts:
            self._node.timeouts.expire(machine, ended, batch.now)
            aged = self._node.timeouts.aged_rows(before.program_state, ended)

        def seen(event: Event) -> Event:
            if aged is None:
                return event
            return event[0], self._node.timeouts.as_arrived(before.program_state, ended, aged, *event, is_later=is_later)

        if isinstance(machine, OneInputMachine):
            machine.follow_ups = before.program_state.follow_ups or 0
            arrived = self._rows.queue_with(before, stimuli, batch, seen)
        else:
            arrived = [seen((self._messages[no].channel, self._messages[no].row)) for no in stimuli if no >= 0]
        if aged is not None:
            batch = evolve(batch, events={name: tuple(seen((name, row))[1] for row in rows) for name, rows in batch.events.items()})
        return self._step_ticks.run(
            machine, batch, choices, arrived, splits_first=splits_first, is_atomic=is_atomic, later_draws=later_draws, aged=aged
        )

    def _splits(self, before: LocalState, stimuli: Stimuli, batch: TickBatch) -> bool:
        """Return whether the first tick of a step is split if it fails."""
        if len(stimuli) > 1 or (stimuli and stimuli[0] in self._node.row_timeouts):
            return True
        if self._node.timers is not None and before.busy and len(stimuli) + before.time.waits.count(0) + len(before.time.expiring()) > 1:
            return True
        if not self._step_ticks.always_splits:
            return False
        if before.inbox or before.time.is_due:
            return True
        if self._node.takes_one_input:
            return len(self._rows.queue_with(before, stimuli, batch)) > 1
        has_at_most_one_row = not batch.changes and sum(map(len, batch.events.values())) <= 1
        return not has_at_most_one_row and len(split_into_units(batch)) > 1

    def would_react(self, local: LocalState, timer: str, count: int) -> bool:
        """Return whether the node would send or change something if a timer fired now.

        This tries out a firing that the model itself does not allow.

        Args:
            local: the state of the node.
            timer: the name of the periodic.
            count: the number of this firing.
        """
        # We do not give the machine back, because this tick may lead to a state that the model does not have.
        machine = self._node.program_states.machine_in(local.program_state)
        now = self._node.limits.seconds(local.left)
        try:
            tick = machine.run(TickBatch(machine.step + 1, now, self._draws[0], {}, {timer: ((count, now),)}))
        except Exception:  # An error in the program's rules also counts as a reaction.
            return True
        return not self._node.program_states.has_same_tables(machine, local.program_state) or machine.pending() or any(tick.sent.values())
