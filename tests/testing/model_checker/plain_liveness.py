"""The judge of the check of goals: fixed points over sets of whole states, without components, packing or numpy.

It shares only `StateSpace`, the meaning of a model, with the check that it judges. Its fairness is its own.
"""

from __future__ import annotations

from collections import defaultdict

from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.description.properties import beginning
from bloompy.testing.model_checker.description.stimuli import TimerFiring
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.owing_space import OwingSpace


class PlainGraph:
    """All states of a model that has no failing tick. `steps` has the steps of those within the limits."""

    def __init__(self, space: StateSpace):
        self.space = space
        self.view = StateReader(space).view
        limits = [prop for prop in space.model.properties if prop.kind == "within"]
        self.owing = OwingSpace(space)
        self.initial = set(self.owing.initial())
        self.steps = {}
        self.sources = defaultdict(set)
        queue = list(self.initial)
        known = set(queue)
        for state in queue:
            if all(limit.predicate(self.view(state)) for limit in limits):
                self.steps[state] = self.owing.successors(state)
                for _, after in self.steps[state]:
                    self.sources[after].add(state)
                    if after not in known:
                        known.add(after)
                        queue.append(after)

    def where(self, predicate):
        return {state for state in self.steps if predicate(self.view(state))}

    def mail(self, state):
        """Return the messages that wait at each node that has started, by their link in a "fifo" network, and else by their number."""
        space = self.space
        if space.model.network != "fifo":
            return {(space.messages[no].node, no): 1 for no in state.owed}
        lengths = defaultdict(int)
        for slot, queue in space.network.slots(state.net):
            info = space.network.slot_info(slot)
            lengths[info.receiver, info.sender] += len(queue)
        return lengths

    def duties(self, state):
        """Return what must happen after a state, unless it becomes impossible."""
        space = self.space
        duties = set()
        for node, automaton in enumerate(space.automata):
            local = space.local(state, node)
            if (local.up and local.busy) or (not local.up and local.accepts and space.model.members[node].restarts):
                duties.add(("run", node))
            if local.up:
                duties |= {("timer", node, no) for (no,) in automaton.enabled_inputs(local) if isinstance(automaton.inputs[-1 - no], TimerFiring)}
            if local.accepts:
                duties |= {("mail", *key) for key in self.mail(state) if key[0] == node}
            if local.group is not None:
                duties.add(("go down", node))
            if automaton.timers is not None:
                duties.add(("clock", node))
        return duties

    def deeds(self, state, action, after):
        """Return the duties that a step does."""
        if action.kind == "time":
            return {("clock", node) for node in range(self.space.node_count) if action.node in (-1, node)}
        deeds = {("timer", action.node, no) for no in action.stimuli if no < 0}
        if action.outcome is not None and action.outcome.error is None:
            deeds.add(("run", action.node))
        if self.space.model.network != "fifo":
            return deeds | {("mail", action.node, no) for no in action.stimuli if no >= 0}
        left = self.mail(after)
        return deeds | {("mail", *link) for link, length in self.mail(state).items() if left[link] < length}

    def before(self, targets, among):
        """Return the states of `among` from which a run gets to `targets` without leaving `among`."""
        reached = targets & among
        queue = list(reached)
        for state in queue:
            new = (self.sources[state] & among) - reached
            reached |= new
            queue += new
        return reached

    def fair_states(self, among, again_and_again):
        """Return the states from which a fair run stays in `among`, and is in `again_and_again` without end (Emerson and Lei, 1986)."""
        duties = {state: self.duties(state) for state in among}
        deeds = {state: [(self.deeds(state, *step), step[1]) for step in self.steps[state]] for state in among}
        while True:
            remaining = self.before(again_and_again, among)
            for duty in set().union(*duties.values()):
                free = {state for state in among if duty not in duties[state]}
                doing = {state for state in among for done, after in deeds[state] if duty in done and after in among}
                remaining &= self.before(free | doing, among)
            if remaining == among:
                return among
            among = remaining

    def is_end(self, state):
        """Return whether nothing can change the nodes or the network any more, unless a fault happens or a message is repeated."""
        queue = [state]
        for reached in queue:
            for action, after in self.steps[reached]:
                is_repeat = any(no >= 0 and no not in reached.owed for no in action.stimuli)
                if action.kind not in ("drop", "duplicate", "crash", "withhold", "timeout") and not is_repeat and after not in queue:
                    if after[:-1] != state[:-1]:
                        return False
                    queue.append(after)
        return True

    def fails(self, goal):
        everywhere = set(self.steps)
        unmet = everywhere - self.where(goal.predicate)
        if goal.kind == "at_end":
            return any(map(self.is_end, unmet))
        if goal.kind == "eventually_always":
            return bool(self.fair_states(everywhere, unmet))
        causes = unmet & (self.initial if goal.cause is beginning else self.where(goal.cause))
        if goal.within_s is None:
            return bool(causes & self.fair_states(unmet, unmet))
        # After each round, `patient` has the states from which one more step of time can pass without the effect.
        patient = None
        for _ in range(self.space.timing.steps_within(goal.within_s) + 1):
            waits = {state for state in unmet for action, after in self.steps[state] if action.moves_slowest and (patient is None or after in patient)}
            patient = self.before(waits, unmet)
        return bool(causes & patient)

    def is_fair(self, run, loop):
        """Return whether a run is fair if it repeats its steps after the first `loop` ones, and adds steps that change nothing."""
        # The first round of the loop may still deliver messages that were sent before it, so we look at the second.
        states = self.owing.along(run.then(*run.steps[loop:]))[len(run.steps) :]
        actions = [action for action, _ in run.steps[loop:]]
        steps = list(zip(states, actions, states[1:], strict=False))
        for state in states:
            # A step that only changes what is owed counts too, together with the further such steps that it makes necessary.
            idle = [state]
            for before in idle:
                for action, after in self.steps[before]:
                    if after[:-1] == state[:-1] and all(no < 0 or no in before.owed or self.space.model.batch > 1 for no in action.stimuli):
                        steps.append((before, action, after))
                        idle += [after] * (after not in idle)
        undone = set.intersection(*map(self.duties, states)).difference(*(self.deeds(*step) for step in steps))
        # A counterexample need not list the loss of the messages to a node that stays down.
        return states[0][:-1] == states[-1][:-1] and all(kind == "mail" and not self.space.local(states[0], node).up for kind, node, *_ in undone)
