"""Finds the reasons why a search without a counterexample may prove little or nothing.

A property that cannot fail gives the error `NothingChecked`.
Every other weakness gives the error `DoubtfulTest`, whose hint has the name with which `allow=` accepts it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations, groupby

from bloompy.base.runner_signals import is_verdict
from bloompy.base.user_code.kept_state import state_in
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.errors import DoubtfulTest, NothingChecked
from bloompy.sim.cluster_invariants import SHARING_HINT, blind_spots
from bloompy.testing.model_checker.checks.coverage_summary import count_invariants, count_properties, unused_inputs
from bloompy.testing.model_checker.checks.cut_broadcasts import cut_broadcast_weaknesses
from bloompy.testing.model_checker.checks.refused_values import refused_values
from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.checks.unmodeled_features import GIVE_UNTIL, unmodeled_features, used_timers
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.description.model import CHANNEL_ORDER, SHORT_HORIZON, STATEFUL_PREDICATE
from bloompy.testing.model_checker.description.properties import LIVENESS_KINDS, Property, beginning
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.search.cut_rules import cut_rule_weaknesses
from bloompy.testing.model_checker.search.liveness import LivenessVerdict
from bloompy.testing.model_checker.semantics.clock_durations import durations_beside_clock
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from bloompy.testing.model_checker.semantics.timing import lifetimes_s

_WIDEN_LIMITS = "widen model.within(…), copies= or in_flight="
_MAKE_RUNS_END = "use eventually(…), or give timers and inputs a limit with times="

# -- properties that had nothing to check

_REPEATED_STATES = 50
"""A predicate that keeps state is asked again about at least this many states, if the search has them."""


def no_end_errors(properties: Iterable[Property], limited: bool) -> Iterator[NothingChecked]:
    """Yield an error for each `at_end` property that lacks `allow="no end"`. Call this if the model has no final state.

    Args:
        properties: the properties of the kind "at_end".
        limited: whether some states were outside the limits of `within`.
    """
    if limited:
        reason = "no run ends within the limits"
        remedy = _WIDEN_LIMITS
    else:
        reason = "no run ends, because something can always happen"
        remedy = _MAKE_RUNS_END
    for prop in properties:
        if "no end" not in prop.allow:
            yield _nothing_checked(prop, reason, remedy, "no end")


def unchecked_goal_errors(goal: Property, verdict: LivenessVerdict) -> Iterator[NothingChecked]:
    """Yield an error if a goal passed, although no run gets from its cause to its effect, or no fair run stays within the limits."""
    if not verdict.has_cause:
        if "no cause" not in goal.allow:
            yield _nothing_checked(goal, "its cause is never true", "correct the cause, or add inputs that lead there", "no cause")
    elif not verdict.has_time:
        message = f"{goal.title} checked nothing: its deadline is never before until_s"
        yield NothingChecked(
            message, hint=f"make until_s more than {goal.within_s:g} s longer than the time at which the cause is first true"
        )
    elif not verdict.has_effect and "no effect" not in goal.allow:
        moment = "" if goal.kind == "eventually_always" else " before it comes true"
        yield _nothing_checked(goal, f"every fair run leaves the limits{moment}", _WIDEN_LIMITS, "no effect")


def _nothing_checked(prop: Property, reason: str, remedy: str, allow_name: str) -> NothingChecked:
    hint = f'{remedy}; if you intend this, give the property allow="{allow_name}"'
    return NothingChecked(f"{prop.title} checked nothing: {reason}", hint=hint)


# -- doubts


def vacuity_doubts(search: BreadthFirstSearch, complete: bool) -> Iterator[DoubtfulTest]:
    """Yield an error for each weakness of a search that found no counterexample, unless the test accepts it with `allow=`.

    `complete` says whether the search has visited all states. Only a complete search can show that something never happens.
    """
    space = search.packing.space
    states = search.states()
    # A crash during the start is something that has happened.
    initial_states = [state for state in search.states(range(search.initial_count)) if state.budget == space.initial_budget]
    final_states = search.states(search.final)
    weaknesses = list(_feature_weaknesses(space))
    weaknesses += _message_weaknesses(space)
    weaknesses += [("refused values", error.message, error.hint or "use another value") for error in refused_values(space)]
    weaknesses += _class_weaknesses(space)
    weaknesses += _horizon_weaknesses(space)
    weaknesses += _step_size_weaknesses(space)
    if complete:
        weaknesses += _step_weaknesses(space, has_steps=len(states) > len(initial_states))
        limits = [name for name, count in search.outside_counts.items() if count]
        # A cut broadcast also cuts off rules, and has the more exact remedy.
        weaknesses += list(cut_broadcast_weaknesses(space, search.checker, states[0])) or cut_rule_weaknesses(space, limits)
        weaknesses += _overtaking_weaknesses(search)
        weaknesses += _stateful_predicate_weaknesses(space, states, final_states)
    if not count_properties(space) and not count_invariants(space):
        message = "the model has no property and no invariant, so the search only looked for errors in ticks"
        weaknesses.append(("no properties", message, "add one, such as model.always(…)"))
    for allow_name, message, remedy in weaknesses:
        if allow_name not in space.model.allow:
            yield DoubtfulTest(message, hint=f'{remedy}; if you intend this, write Model(allow="{allow_name}")')
    for prop in space.model.properties:
        needs_end = prop.kind == "at_end" and "no end" not in prop.allow
        if needs_end and complete and final_states and all(state.budget != space.initial_budget for state in final_states):
            yield DoubtfulTest(
                f"{prop.title} checked only runs with a fault, because no run without one ends",
                hint=f'{_MAKE_RUNS_END}; if you intend this, give the property allow="no end"',
            )
        if "true at start" not in prop.allow and _is_true_at_start(prop, space, initial_states):
            yield DoubtfulTest(
                f"{prop.title} is true before anything has happened, so it cannot fail",
                hint='let it ask for rows that only a run brings; if you intend this, give the property allow="true at start"',
            )


def _feature_weaknesses(space: StateSpace) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness, as `_step_weaknesses` does, for each feature that the rules use, but the model leaves out."""
    for feature in unmodeled_features(space):
        if feature.is_doubtful:
            remedy = feature.remedy
            if feature.stops_timeouts and remedy != GIVE_UNTIL:
                remedy += f" to let them happen at any moment, or {GIVE_UNTIL}"
            yield feature.name, f"the model leaves out something that its rules use: {feature.summary}", remedy


def _message_weaknesses(space: StateSpace) -> Iterator[tuple[str, str, str]]:
    """Yield the weaknesses in how a model handles messages. Each is a tuple of its name for `allow=`, a message and a remedy."""
    model = space.model
    between_nodes = [message for message in space.messages if message.node < space.node_count]
    progress_titles = [prop.title for prop in model.properties if prop.kind in ("at_end", *LIVENESS_KINDS)]
    if model.network == "set" and not model.loss and progress_titles and between_nodes:
        message = f'with network="set", every message eventually arrives, so no message is lost when checking {", ".join(progress_titles)}'
        yield "no loss", message, 'write Model("set", loss=1) to lose a message permanently'
    # A message may go to a node that lacks its channel. That is normally a counterexample, so it is a doubt only with dead_letters="drop".
    receivers = dict.fromkeys((space.automata[message.node], message.channel) for message in between_nodes)
    for receiver, channel in receivers:
        if model.drops_letters and not receiver.has_channel(channel):
            message = f"{receiver.address} has no channel {channel!r}, so it drops these messages"
            yield "undeliverable", message, f"declare the channel in {receiver.program.name}"
    seen_channels = {message.channel for message in space.messages}
    # Nodes may send on a channel that a property reads, and yet these messages may never enter the model's network.
    for channel in sorted(space.channels_read - seen_channels):
        if addresses := sorted({repr(address) for automaton in space.automata for address in automaton.router.receivers.get(channel, ())}):
            message = f"a property reads view.sent({channel!r}), which never shows the messages to {', '.join(addresses)}"
            remedy = "write model.outside(…, seen=True) for an address outside; no view shows what a node sends to itself"
            yield "unseen messages", message, remedy


def _class_weaknesses(space: StateSpace) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness, as `_step_weaknesses` does, for each pair of classes that a cluster invariant seems meant to compare."""
    classes = dict.fromkeys(member.program_class for member in space.model.members)
    for first, second in combinations(classes, 2):
        if messages := [*blind_spots(first, second), *blind_spots(second, first)]:
            yield "separate classes", messages[0], f"{SHARING_HINT}, or check these nodes with model.always"


def _horizon_weaknesses(space: StateSpace) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness if time ends before a timer can fire or a row can expire. It is a name for `allow=`, a message and a remedy."""
    timing = space.timing
    if timing is None or timing.until is None:
        return
    durations_s: dict[str, float] = {}
    for automaton in space.automata:
        periods_s = automaton.instance.timetable.periods()
        durations_s |= {f"the timer {automaton.address}.{timer} can fire": periods_s[timer] for timer in used_timers(automaton)}
        lifetimes = lifetimes_s(automaton.instance).items()
        durations_s |= {f"a row of {automaton.address}.{table} can expire": seconds for table, seconds in lifetimes if table != WAITERS}
    if too_long := {event: seconds for event, seconds in durations_s.items() if timing.nearest_steps(seconds) > timing.until}:
        message = f"time ends at {timing.seconds(timing.until):g} s, before {' or '.join(too_long)}"
        yield SHORT_HORIZON, message, f"raise until_s to at least {max(too_long.values()):g}"


def _step_size_weaknesses(space: StateSpace) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness, as `_step_weaknesses` does, if the default step of time jumps over a duration in the rules."""
    timing = space.timing
    if timing is None or space.model.step_s is not None:
        return
    skipped = {
        text
        for automaton in space.automata
        if automaton.timers is not None and automaton.timers.reads_clock
        for text, seconds in durations_beside_clock(automaton.instance).items()
        if not timing.divides(seconds)
    }
    if skipped:
        message = (
            f"time passes in steps of {timing.seconds(1):g} s, but the rules may compare the clock with {' and '.join(sorted(skipped))}"
        )
        yield "coarse steps", message, "nothing is checked between two steps, so give a step_s that divides each such duration"


def _step_weaknesses(space: StateSpace, has_steps: bool) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness if an input never happened, or if the model has no steps at all.

    A weakness is a tuple of its name for `allow=`, a message and a remedy.
    """
    if unused := unused_inputs(space):
        yield "unused input", f"no tick ever took {' or '.join(unused)}", "correct its when= or its rows, or widen model.within(…)"
    elif not has_steps:
        yield "no steps", "nothing happens in the model after its nodes have started", "add model.input(…) or model.timer(…)"


def _is_true_at_start(prop: Property, space: StateSpace, initial_states: Sequence[State]) -> bool:
    """Return whether the initial states alone make a `sometimes` or an `eventually` pass. Return False for other properties."""
    answers = (prop.is_true(StateReader(space).view(state, prop.reads)) for state in initial_states)
    if prop.kind == "sometimes":
        return any(answers)
    # Only an `eventually` has the cause `beginning`.
    return prop.cause is beginning and bool(initial_states) and all(answers)


# -- evidence in the states that a proof does not carry over to real runs


def _overtaking_weaknesses(search: BreadthFirstSearch) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness if a real frame could reorder the messages that wait together on a "fifo" link.

    A frame groups its rows by channel, so messages on the channels A, B and A arrive as A, A and B. Only a node that takes one input in
    each tick can tell, because any other takes the whole frame at once.
    """
    space = search.packing.space
    if CHANNEL_ORDER in space.model.allow:
        return
    # The packing knows all queues, but perhaps some that no state has. So we unpack the states, which is slow, only to confirm a race.
    races = {queue: race for field in search.packing.queues for queue in field.codes if (race := _race_in(space, queue))}
    queues = (queue for state in search.states() for _, queue in space.network.slots(state.net)) if races else ()
    if race := next(filter(None, map(races.get, queues)), ""):
        message = f'the "fifo" network keeps an order that real nodes do not: a frame groups its rows by channel, so {race}'
        yield CHANNEL_ORDER, message, 'send both kinds of messages on one channel, or write network="bag"'


def _race_in(space: StateSpace, queue: Sequence[int]) -> str:
    """Return a phrase that says which message of a queue can overtake another, or "" if none can."""
    messages = [space.messages[no] for no in queue]
    channels = [channel for channel, _ in groupby(message.channel for message in messages)]
    for position, channel in enumerate(channels):
        if channel in channels[:position] and space.automata[messages[0].node].takes_one_input:
            return f"a row of {channel} can overtake one of {channels[position - 1]} on its way to {space.address_of(messages[0].node)}"
    return ""


def _stateful_predicate_weaknesses(
    space: StateSpace, states: Sequence[State], final_states: Sequence[State]
) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness for each `always` or `at_end` that has passed a complete search, but fails if we ask it again.

    A cache or a count of calls does no harm. So a variable that outlives a call is only a reason to ask again, and no weakness.
    """
    if STATEFUL_PREDICATE in space.model.allow:
        return
    for prop in space.model.properties:
        if prop.kind not in ("always", "at_end"):
            continue
        walk = Walk(QUICK_ITEMS)
        walk.add(prop.predicate)
        if (variable := state_in(walk)) and _fails_again(space, prop, states if prop.kind == "always" else final_states):
            message = f"{prop.title} keeps state in {variable}, and gives two answers for one state. The search has used only the first"
            yield STATEFUL_PREDICATE, message, "let it read only its view: use every_step, or keep the past in a table"


def _fails_again(space: StateSpace, prop: Property, states: Sequence[State]) -> bool:
    """Return whether a predicate is false in a sample of the states in which it was true."""
    reader = StateReader(space)
    limits = [limit for limit in space.model.properties if limit.kind == "within"]
    sample = (states[i] for i in range(0, len(states), max(1, len(states) // _REPEATED_STATES)))
    inside = (state for state in sample if all(limit.is_true(reader.view(state, limit.reads)) for limit in limits))
    try:
        return not all(prop.is_true(reader.view(state, prop.reads)) for state in inside)
    except BaseException as error:  # `pytest.fail` raises no Exception.
        if is_verdict(error):
            return True
        raise
