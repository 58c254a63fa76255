"""Writes the verdict of a search without a failure: the bounds that have had an effect, and everything else that it has not checked.

The nodes, params and inputs are the scenario that the verdict is about, so it repeats only a sample of generated work.
`tests/testing/model_checker/test_verdict_line.py` fails for a new argument of a model until it is classified there.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence

from bloompy.base.human_readable_text import counted
from bloompy.sim.vacuity.verdict_line import Verdict
from bloompy.testing.model_checker.checks.assumption_summary import fault_bounds
from bloompy.testing.model_checker.checks.coverage_summary import unfired_rules, untaken_inputs
from bloompy.testing.model_checker.checks.timeout_notes import cut_timeouts, timeouts_after_horizon
from bloompy.testing.model_checker.checks.unmodeled_features import idle_timeouts, unmodeled_features
from bloompy.testing.model_checker.description.menus import sample_text
from bloompy.testing.model_checker.description.message_numbering import Undeliverable
from bloompy.testing.model_checker.description.properties import LIVENESS_KINDS
from bloompy.testing.model_checker.description.stimuli import ExternalInput, TimerFiring
from bloompy.testing.model_checker.semantics.state_space import StateSpace


def proof_verdict(space: StateSpace, limits: Sequence[str], unproved: Sequence[str], is_complete: bool) -> Verdict:
    """Return the verdict for the states that a search has visited.

    Args:
        space: the state space.
        limits: the names of the limits that have kept the search from going on.
        unproved: phrases for what the second searches have left open.
        is_complete: whether the search has visited all states.
    """
    own_names = {prop.name for prop in space.model.properties}
    limits = [repr(name) if name in own_names else name for name in limits]
    bounds = [*fault_bounds(space), *limits, *_repetition_bounds(space), *_time_bounds(space)]
    if space.model.sample:
        bounds.insert(0, sample_text(space.model.sample, [member.address for member in space.model.members]))
    if space.model.groups:
        bounds.append("renaming")
    unchecked = [
        *_untried_faults(space),
        *_untried_time(space, is_complete),
        *(feature.gap for feature in unmodeled_features(space) if feature.gap),
        *_held_back_inputs(space),
        *_ignored_errors(space),
        *unproved,
    ]
    if is_complete:
        unchecked += [*_unused_parts(space), *_excused_runs(space, limits)]
    return Verdict("proved", tuple(bounds), tuple(dict.fromkeys(unchecked)))


def _repetition_bounds(space: StateSpace) -> Iterator[str]:
    """Yield a bound for each `times=` that has stopped a timeout, or an input that may be repeated."""
    names_by_times: dict[int, dict[str, None]] = {}
    for name, times in cut_timeouts(space).items():
        names_by_times.setdefault(times, {})[name] = None
    for automaton in space.automata:
        for stimulus in automaton.inputs:
            if isinstance(stimulus, ExternalInput) and stimulus.times is not None and stimulus.times > 1:
                names_by_times.setdefault(stimulus.times, {})[f"{automaton.address}.{stimulus.collection}"] = None
    return (f"times={times} ({', '.join(names)})" for times, names in names_by_times.items())


def _time_bounds(space: StateSpace) -> Iterator[str]:
    model = space.model
    durations_s = {"until_s": model.until_s, "delay_s": model.delay_s, "skew_s": model.skew_s or None, "step_s": model.step_s}
    return (f"{name}={seconds:g}" for name, seconds in durations_s.items() if seconds not in (None, math.inf))


def _untried_faults(space: StateSpace) -> Iterator[str]:
    model = space.model
    if any(message.node < space.node_count for message in space.messages):
        # A "set" may hold back a message forever, which only a property of whole runs can tell from a loss.
        notices_loss = model.network != "set" or any(prop.kind in ("at_end", *LIVENESS_KINDS) for prop in model.properties)
        if notices_loss and not model.loss:
            yield "lost messages"
        if model.network != "set" and not model.duplication:
            yield "duplicates"
        if model.network == "fifo":
            yield "reordered messages"
    crashing = [model.members[node] for crashes in model.crashes for node in sorted(crashes.nodes)]
    if not crashing:
        yield "crashes"
    elif staying_down := [member.address for member in crashing if not member.restarts]:
        yield f"restarts ({', '.join(dict.fromkeys(staying_down))})"
    if space.timing is not None and model.skew_s == 0 and len(space.clocked_nodes) > 1:
        yield "clock skew"


def _untried_time(space: StateSpace, is_complete: bool) -> Iterator[str]:
    if late := timeouts_after_horizon(space, is_complete):
        yield f"timeouts after until_s ({', '.join(late)})"
    if idle := idle_timeouts(space):
        has_any = any(isinstance(stimulus, TimerFiring) for automaton in space.automata for stimulus in automaton.inputs)
        yield f"timeouts ({', '.join(idle)})" if has_any else "any timeout (add model.timeouts())"


def _held_back_inputs(space: StateSpace) -> Iterator[str]:
    """Yield a phrase with the inputs whose `when=` was false in some state."""
    names = [
        f"{automaton.address}.{stimulus.collection}"
        for automaton in space.automata
        for stimulus in automaton.inputs
        if automaton.has_condition(stimulus.no)
        and any(
            local.enabled_inputs is not None
            and (stimulus.no,) not in local.enabled_inputs
            and automaton.limits.remaining(local.left, stimulus.no) != 0
            for local in automaton.local_states
        )
    ]
    if names:
        yield f"inputs whose when= is false ({', '.join(dict.fromkeys(names))})"


def _ignored_errors(space: StateSpace) -> Iterator[str]:
    """Yield a phrase for each kind of error that would have failed the search, had the model not asked to drop its cause."""
    model = space.model
    if not (model.drops_letters or space.address_book.drops_undeliverable):
        return
    known = {*space.addresses, *model.addresses_outside}
    for automaton in space.automata:
        ticks = (tick for local in automaton.local_states for ticks in local.transitions.values() for tick in ticks)
        are_undeliverable = {isinstance(tick.error, Undeliverable) for tick in ticks if tick.error is not None}
        if automaton.dropped_rows or False in are_undeliverable:
            yield 'errors in ticks (dead_letters="drop")'
        if True in are_undeliverable or not all(map(known.issuperset, automaton.router.receivers.values())):
            yield "undeliverable messages"


def _excused_runs(space: StateSpace, limits: Sequence[str]) -> Iterator[str]:
    """Yield a phrase with the runs that don't have to reach the goals, although they are fair."""
    model = space.model
    conditions = []
    if any(space.automata[node].timeouts.chosen for node in model.accurate_nodes):
        conditions.append("timeouts keep expiring early (or simultaneously)")
    if model.merged:
        conditions.append("several copies of a message are in flight")
    if limits:
        conditions.append(f"a run goes beyond {' or '.join(limits)}")
    if conditions and any(prop.kind in LIVENESS_KINDS for prop in model.properties):
        yield f"whether goals are met if {' or '.join(conditions)}"


def _unused_parts(space: StateSpace) -> Iterator[str]:
    # A lying node has dozens of inputs for one collection, so we count those.
    by_collection: defaultdict[tuple[str, str], list[ExternalInput]] = defaultdict(list)
    for address, stimulus in untaken_inputs(space):
        by_collection[address, stimulus.collection].append(stimulus)
    for (address, collection), inputs in by_collection.items():
        yield (
            f"the input {inputs[0]} at {address}" if len(inputs) == 1 else f"{len(inputs)} inputs of {address}.{collection} that never came"
        )
    match unfired_rules(space):
        case [rule]:
            yield f"the rule {rule}"
        case [_, *_] as rules:
            yield f"{counted(len(rules), 'rule')} that never fired"
