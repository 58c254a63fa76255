"""Judges the other direction: a counterexample of the search must be a run that the simulator can make, with the same failure."""

from __future__ import annotations

from collections import Counter
from random import Random

from attrs import evolve

from bloompy.errors import DeadLetter, InvariantViolation
from bloompy.runtime.ticks.mailbox import Mailbox
from bloompy.sim import EvaluatorPool
from bloompy.testing.model_checker import Counterexample, Model
from bloompy.testing.model_checker.checks.checked_run import CheckedRun
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.reports.counterexample import build_counterexample
from bloompy.testing.model_checker.semantics.assumptions import relaxed
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.judge.following import Follower
from tests.testing.model_checker.judge.moves import Tables
from tests.testing.model_checker.judge.random_programs import without_time
from tests.testing.model_checker.judge.scenarios import Scenario
from tests.testing.model_checker.judge.soundness import Disagreement, search_once
from tests.testing.model_checker.judge.steered_runs import HeldMessage, SteeredSimulation

ATTEMPTS = 100
"""A step does not say all that a simulation must know, so the judge guesses the rest this many times."""

GROUP_COMMIT_RUNS = 6
MAX_STEPS = 10
_WEIGHTS = {"crash": 0.1, "halt": 0.3}
"""A random run should seldom use up its crash, or end its group commit, at the first chance."""

NO_FAILURE = "nothing fails"


def judge_counterexample(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if the scenario has a counterexample that does not replay, or that the simulator cannot repeat."""
    counterexample = search_once(scenario.model()).counterexample
    if counterexample is not None:
        check_replay(scenario, scenario.model(), counterexample)
        if _has_free_timeout(scenario, counterexample):
            counts["counterexamples with a timeout"] += 1
        elif scenario.timing_out and "dated" in scenario.programs.collections:
            # The model's clock is not that of any simulation, and it lets such a message arrive before or after its time at will.
            counts["counterexamples with a time in a message"] += 1
        else:
            counts[f"simulations that end with {repeat(scenario, counterexample)}"] += 1
    elif scenario.seed % (12 if scenario.timing_out else 3) == 0:  # The second searches take long.
        _judge_later_counterexample(scenario, counts)


def _has_free_timeout(scenario: Scenario, counterexample: Counterexample) -> bool:
    """Return whether a run takes a stimulus that `Model.timeouts` has added. That may come earlier than in any simulation."""
    stimuli = ((scenario.addresses[action.node], no) for action, _ in counterexample._failure.run.steps for no in action.stimuli)
    return any(address in scenario.timing_out and -no > len(scenario.input_positions(address)) for address, no in stimuli)


def _judge_later_counterexample(scenario: Scenario, counts: Counter[str]) -> None:
    """Check the replay of a counterexample that a random walk or a second search finds."""
    counterexample = scenario.model().explore(max_states=300, progress=False).counterexample
    if counterexample is not None:
        check_replay(scenario, scenario.model(), counterexample)
        counts["counterexamples of walks and second searches"] += 1
        if not scenario.timing_out:
            counts[f"simulations that end with {repeat(scenario, counterexample)}"] += 1


def judge_second_runs(scenario: Scenario, counts: Counter[str]) -> None:
    """Raise Disagreement if the simulator cannot repeat a random run of a second search. Any run is the counterexample of some property."""
    random = Random(f"second runs {scenario.seed}")
    model = scenario.model()
    for names in (["no group commit"], ["no group commit", "atomic"], ["batch", "row order"], ["no timers"], ["short horizon"]):
        if names == ["no timers"] and not scenario.programs.depends_on_time:
            continue
        space = StateSpace(relaxed(model, names))
        if "no group commit" in names and not space.group_committers:
            continue
        checker = PropertyChecker(space)
        starts = [state for _, state in space.initial() if state is not None]
        for _ in range(bool(starts) * (GROUP_COMMIT_RUNS if space.group_committers else 1)):
            checked = CheckedRun(space, checker, random.choice(starts))
            while not checked.is_over and len(checked.steps) < MAX_STEPS:
                if not (steps := [step for step in space.successors(checked.state) if step[1] != checked.state]):
                    break
                checked.take(random.choices(steps, [_WEIGHTS.get(action.kind, 1) for action, _ in steps])[0])
            ending = repeat(scenario, build_counterexample(space, checked.failure or Failure(NO_FAILURE, checked.run)))
            counts[f"simulations that end with {ending}"] += 1
            counts["group commits"] += any(action.kind == "halt" for action, _ in checked.steps)


def repeat(scenario: Scenario, counterexample: Counterexample) -> str:
    """Repeat a counterexample in a simulation, and return how that ends."""
    if any(step.action.kind == "elapse" for step in counterexample.steps):
        return "a moment between two steps of time, to which the judge cannot steer"
    scenario = _as_searched(scenario, counterexample._space)
    for attempt in range(ATTEMPTS):
        repetition = _Repetition(scenario, counterexample, Random(attempt))
        try:
            return repetition.perform()
        except _Mismatch as error:
            mismatch = error
    # The model tries all orders of a tick's own messages, and of expiries. The simulator has only one, which the judge cannot steer.
    outcomes = [action.outcome for action, _ in counterexample._failure.run.steps if action.outcome is not None]
    if scenario.programs.takes_one_input and any(outcome.split_choices for outcome in outcomes):
        return "another order of the inputs"
    # The same holds for a request and a timer in a tick that is split.
    if {"wish", "beat"}.issubset(scenario.programs.collections) and any(outcome.split_choices for outcome in outcomes):
        return "another order of the parts of a tick"
    # A second search also splits ticks in which a timer meets an expiry, or which have several of the node's own messages.
    has_free_order = counterexample._space.model.relaxed and not {"beat", "again"}.isdisjoint(scenario.programs.collections)
    if has_free_order and any(outcome.split_choices for outcome in outcomes):
        return "another order of the parts of a tick"
    raise Disagreement(scenario, f"the simulator cannot repeat a counterexample: {mismatch}", counterexample, *repetition.sim.moves)


def _as_searched(scenario: Scenario, space: StateSpace) -> Scenario:
    """Return a scenario with the options and inputs that a second search has used."""
    scenario = evolve(scenario, atomic=space.model.atomic)
    if space.timing is None:
        return scenario
    return evolve(scenario, step_s=space.timing.seconds(1), inputs=tuple(given for given in scenario.inputs if given.operation != "fire"))


def check_replay(scenario: Scenario, model: Model, counterexample: Counterexample) -> None:
    """Check that the token of a counterexample fails again in a new model, and that it has a trace and a report."""
    replay = model.replay(counterexample.token)
    if not replay.failed or len(replay.counterexample) != len(counterexample) or _kind(replay.counterexample) != _kind(counterexample):
        raise Disagreement(scenario, "a counterexample does not replay", counterexample, replay)
    if not counterexample.trace().events or counterexample.token not in str(counterexample.report()):
        raise Disagreement(scenario, "a counterexample lacks its trace or its report", counterexample)


def _kind(counterexample: Counterexample) -> str:
    """Return the name of the property or error. The rest of the text may name any of several rows."""
    return counterexample.what.partition(":")[0]


def _group_commits(space: StateSpace, actions) -> dict[int, list]:
    """Return the actions to take at each position of a run that belongs to a group commit.

    A model lets other nodes take steps during a group, but a simulation runs it as one event. We put that where the group's first
    message leaves, or else at its end, so all its other positions have no actions.
    """
    open_groups: dict[int, list[int]] = {}
    groups: list[list[int]] = []
    for position, action in enumerate(actions):
        if action.kind == "withhold" and action.node not in open_groups:
            groups.append(open_groups.setdefault(action.node, []))
        if action.kind == "halt":
            del open_groups[action.node]
        elif action.node in open_groups and action.outcome is not None:
            open_groups[action.node].append(position)

    def releases(action) -> bool:
        return action.outcome is not None and any(space.messages[no].node not in action.unreached for no in action.outcome.messages)

    actions_at = {position: [] for group in groups for position in group}
    for group in groups:
        actions_at[next((position for position in group if releases(actions[position])), group[-1])] = [actions[at] for at in group]
    return actions_at


class _Mismatch(Exception):
    """The simulation has not done what a step of the counterexample says."""


class _Repetition:
    """Takes the steps of a counterexample in a simulation, and compares the nodes and the messages in flight after each.

    Args:
        random: chooses the link if several "fifo" links offer the same message, and the order and the draws of a tick that is split.
    """

    def __init__(self, scenario: Scenario, counterexample: Counterexample, random: Random) -> None:
        self.scenario = scenario
        self.random = random
        self.failure = counterexample._failure
        self.space = counterexample._space
        self.reader = Follower(scenario, self.space)
        self.draws: list[float] = []  # The draws of the next ticks. The last one repeats.
        self.moves_before_step = 0
        self.sim = SteeredSimulation(scenario, self._draw, EvaluatorPool(), sync_ticks=1)

    def perform(self) -> str:
        """Repeat the run, and return how the simulation ends."""
        sim = self.sim
        run = self.failure.run
        starts = () if run.start is None else self.space.beginnings()[run.start]
        steps = [*((action, None) for action in starts), *run.steps]
        actions = [action for action, _ in steps]
        groups = _group_commits(self.space, actions)
        for position, (action, after) in enumerate(steps):
            if sim.has_failed:
                break
            self.moves_before_step = len(sim.moves)
            if position not in groups:
                self._take(action)
            elif groups[position]:
                self._commit_group(groups[position])
            if after is not None and not sim.has_failed and not self.space.is_within_group_commit(after):
                self._compare(after, position + 1 - len(starts))
        if sim.has_failed:
            is_invariant = isinstance(sim.failure, InvariantViolation)
            error = sim.failure.__cause__ if isinstance(sim.failure, DeadLetter) else sim.failure
            if self.failure.what.startswith(type(error).__name__):
                return "the same error"
            # A model does not look at the states within an atomic step.
            if is_invariant and self.scenario.atomic and not sim.moves[-1].fails_in_tick:
                return "an earlier failure"
            raise _Mismatch(f"the simulation fails with {sim.failure!r}")
        if self.failure.what == NO_FAILURE:
            return "the same state"
        if self.failure.violated is not None:
            self._check_property_fails()
            return "the same broken property"
        # A model with dead_letters="fail" stops at the error of a tick, where a node may get by with splitting that tick.
        if self.scenario.dead_letters == "fail" and any(move.raised for move in sim.moves[self.moves_before_step :]):
            return "an error that the node survives"
        raise _Mismatch("the simulation does not fail")

    def _check_property_fails(self) -> None:
        sim = self.sim
        scenario = self.scenario
        if self.failure.violated.kind == "every_history":
            if self.failure.violated.predicate(sim.history()):
                raise _Mismatch(f"the simulation has another history:\n{sim.history().text()}")
            return
        [(method, (condition,))] = [requirement for requirement in scenario.requirements if requirement.method == self.failure.violated.name]
        if condition.holds_for([sim.tables_of(address).get(condition.table, ()) for address in sim.hosts]):
            raise _Mismatch(f"{method} holds in the simulation")
        if method == "at_end" and scenario.network != "set" and (sim.held or any(map(sim.has_work, scenario.addresses))):
            raise _Mismatch("the simulation has not ended")

    def _draw(self) -> float:
        return self.draws.pop(0) if len(self.draws) > 1 else self.draws[0]

    def _take(self, action) -> None:
        sim = self.sim
        address = self.scenario.addresses[action.node]
        if action.kind == "time":
            sim.advance_clock(*(self.scenario.addresses if action.node < 0 else [address]))
        elif action.kind in ("drop", "lost"):
            sim.lose(self._lost(address, action.stimuli[0]))
        elif action.kind == "timeout":
            if address not in sim.open_calls:
                raise _Mismatch(f"{address} has no operation to give up")
            sim.time_out(address)
        elif action.outcome is not None:
            self._tick(address, action)
        elif action.stimuli:  # A crash loses the request of a client.
            sim.give(sim.next_call(address))
        if action.kind in ("crash", "halt") and not sim.has_failed:
            sim[address].crash()

    def _commit_group(self, actions) -> None:
        """Take the steps of a group commit in one turn of the node's driver, which asks for each further tick only if it needs an fsync."""
        sim = self.sim
        first, *waiting = actions
        address = self.scenario.addresses[first.node]
        earlier = list(sim.held)
        self._feed(address, first)
        driver = sim.hosts[address].driver

        def may_extend() -> bool:
            driver._consequential = True  # Whether a follow-up tick joins a group is a guess from the node's past.
            if sim.is_splitting(address) or (self.scenario.atomic and sim.has_work(address)):
                return True
            if not waiting:
                return False
            self._feed(address, waiting.pop(0))
            return True

        driver._may_extend_group_commit = may_extend
        self._finish_step(address)
        if waiting and not sim.has_failed:
            raise _Mismatch(f"{address} has sent its messages before the end of the group")
        self._lose_frames(earlier, [node for action in actions for node in action.unreached])

    def _tick(self, address: str, action) -> None:
        earlier = list(self.sim.held)
        self._feed(address, action)
        self._finish_step(address)
        self._lose_frames(earlier, action.unreached)

    def _feed(self, address: str, action) -> None:
        """Hand the stimuli of a step to its node."""
        sim = self.sim
        self.draws = [action.outcome.draw, *action.outcome.later_draws]
        if not sim.is_up(address):
            sim.start(address)
        positions = self.scenario.input_positions(address)
        copies = Counter(action.copies)
        stimuli = list(action.stimuli)
        if action.outcome.split_choices:
            self.random.shuffle(stimuli)
            self.draws[1:] = self.random.choices(self.scenario.draws, k=10)
        # A node's messages to itself queue up behind any backlog in its mailbox, so the model also tries them last when it splits a tick.
        # These runs are too small to build up a backlog, so the judge arranges that order itself.
        is_overtaken = bool(action.outcome.split_choices) and self.random.random() < 0.5
        mailbox = sim.hosts[address].driver.mailbox
        own_messages = Mailbox.take(mailbox, mailbox.size) if is_overtaken else {}
        # The language promises no order for the rows of one input, so the model tries them all. A node takes them as the caller lists them.
        row_shuffle = self.random if action.outcome.split_choices and not self.scenario.programs.takes_one_input else None
        while stimuli:
            # A step need not list the messages of a "fifo" link in their order.
            no = next((no for no in stimuli if no < 0 or self._offered(address, no)), stimuli[0])
            stimuli.remove(no)
            if no < 0:
                sim.give(positions[-1 - no], row_shuffle)
            else:
                sim.deliver(self._held(address, no), stays=copies[no] > 0 or self.scenario.network == "set")
                copies[no] -= 1
        for channel, rows in own_messages.items():
            mailbox.put(channel, rows)

    def _finish_step(self, address: str) -> None:
        sim = self.sim
        earlier_moves = len(sim.moves)
        sim.take_turn(address)
        # A node needs one more tick to store a dead letter.
        has_raised = any(move.raised for move in sim.moves[earlier_moves:])
        while not sim.has_failed and sim.has_work(address) and (self.scenario.atomic or (has_raised and not sim.moves[-1].is_busy)):
            sim.take_turn(address)

    def _lose_frames(self, earlier: list[HeldMessage], receivers) -> None:
        """Lose the new frames to these receivers. They were still in the sender's buffers when it crashed."""
        unreached = [self.scenario.addresses[node] for node in receivers]
        self.sim.held = [held for held in self.sim.held if held in earlier or held.receiver not in unreached]

    def _offered(self, address: str, no: int) -> list[HeldMessage]:
        message = self.space.messages[no]
        return [held for held in self.sim.arrivals(address) if held.message == (message.channel, message.row)]

    def _held(self, address: str, no: int) -> HeldMessage:
        offered = self._offered(address, no)
        if not offered:
            raise _Mismatch(f"{self.space.messages[no]} cannot arrive")
        return self.random.choice(offered) if self.scenario.network == "fifo" else offered[0]

    def _lost(self, address: str, no: int) -> HeldMessage:
        """Return a copy of a message that is lost. Unlike one that arrives, it need not be the first on its "fifo" link."""
        message = self.space.messages[no]
        copies = [held for held in self.sim.held if held.message == (message.channel, message.row)]
        return self.random.choice(copies) if copies and self.scenario.network == "fifo" else self._held(address, no)

    def _compare(self, state, number: int) -> None:
        sim = self.sim
        for node, address in enumerate(self.scenario.addresses):
            simulated = sim.is_up(address), sim.tables_of(address) if address in sim.hosts else {}
            if self._without_times(*simulated) != self._without_times(*self.reader.look(state, node)):
                raise _Mismatch(f"after step {number}, {address} has {simulated}")
        in_flight = Counter(held.message for held in sim.held)
        if self.scenario.network != "set" and in_flight != self.reader.in_flight(state):
            raise _Mismatch(f"after step {number}, these messages are in flight: {in_flight}")

    def _without_times(self, is_up: bool, tables: Tables) -> tuple[bool, Tables]:
        """Leave out the columns that hold a time. Under `Model.timeouts`, the clock of a model is not that of any simulation."""
        if not (self.scenario.timing_out and self.scenario.programs.reads_clock):
            return is_up, tables
        return is_up, {name: frozenset(without_time(name, row) for row in rows) for name, rows in tables.items()}
