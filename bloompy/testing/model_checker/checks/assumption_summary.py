"""Writes `Exploration.assumptions`, the sentence that says for which runs a result holds, and what merged copies add to it."""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.base.human_readable_text import counted, listed
from bloompy.testing.model_checker.checks.unmodeled_features import limited_timers
from bloompy.testing.model_checker.description.properties import LIVENESS_KINDS
from bloompy.testing.model_checker.description.stimuli import TimerFiring
from bloompy.testing.model_checker.semantics.state_space import StateSpace


def assumption_sentence(space: StateSpace) -> str:
    """Return a sentence that names the network, the faults, `atomic`, `batch` and the step of time of a model."""
    model = space.model
    merged = merged_messages(space)
    faults = list(fault_bounds(space))
    stimuli = "one message or input" if model.batch == 1 else f"at most {model.batch} messages or inputs"
    assumptions = [
        f'a "{model.network}" network' + (f" in which equal {merged} messages in flight merge" if merged else ""),
        f"at most {' and '.join(faults)}" if faults else "no faults",
        "pending work that is done at once (atomic=True)" if model.atomic else "pending work that may wait (atomic=False)",
        f"{stimuli} per tick (batch={model.batch})",
        _time(space),
    ]
    return f"The search assumed {', '.join(assumptions[:-1])}, and {assumptions[-1]}."


def merged_messages(space: StateSpace) -> str:
    """Return the names of the channels whose copies the search has merged, as in "ask or reply". Return "" if there are none."""
    return listed(_merged_names(space), "or") if space.model.merged else ""


def _merged_names(space: StateSpace) -> list[str]:
    """Return the names of the merged channels. Those of a service count as "request" and "response"."""
    served = {channel.name for automaton in space.automata for channel in automaton.program.collections if channel.served}
    names = space.model.merged - served
    return sorted({*names, *("response" if name == "bloompy.response" else "request" for name in space.model.merged & served)})


def merging_phrase(space: StateSpace) -> str:
    """Return a phrase that says what a complete search with merged copies proves, or "" if it has merged none."""
    if not space.model.merged:
        return ""
    phrase = f"copies of {listed(_merged_names(space))} pile up without end, so the search merged them"
    safety = "invariants and safety properties hold for any number of copies"
    if goals := [prop.title for prop in space.model.properties if prop.kind in LIVENESS_KINDS]:
        verb = "was" if len(goals) == 1 else "were"
        return f"{phrase}: {safety}, but {listed(goals)} {verb} checked with only one copy of each such message in flight"
    return f"{phrase}: {safety}"


def fault_bounds(space: StateSpace) -> Iterator[str]:
    """Yield a phrase for each kind of fault that the model allows, such as "1 crash of a or b"."""
    model = space.model
    if model.loss:
        yield counted(model.loss, "lost message")
    if model.duplication:
        yield counted(model.duplication, "duplicate")
    for crashes in model.crashes:
        addresses = [space.address_of(node) for node in sorted(crashes.nodes)]
        victims = "any node" if len(addresses) == space.node_count > 1 else " or ".join(addresses)
        yield f"{counted(crashes.times, 'crash', 'crashes')} of {victims}"


def _time(space: StateSpace) -> str:
    """Return a phrase that says how time passes."""
    timing = space.timing
    if timing is None:
        tables = {table for automaton in space.automata for table in automaton.timeouts.chosen}
        firings = [
            f"{counted(times, 'timeout')} in {name}" if name in tables else f"{counted(times, 'firing')} of {name}"
            for name, times in limited_timers(space).items()
        ]
        has_timers = any(isinstance(stimulus, TimerFiring) for automaton in space.automata for stimulus in automaton.inputs)
        if tables:
            time = "timeouts that can expire at any moment"
        elif has_timers and not firings:
            time = "timers that fire at any moment, while the clock stands still"
        else:
            time = "that no time passes"
        return f"{time}, with at most {' and '.join(firings)} at a node" if firings else time
    end = "without end" if timing.until is None else f"until {timing.seconds(timing.until):g} s"
    if timing.skew is None:
        clocks = "clocks any time apart"
    else:
        clocks = f"clocks at most {timing.seconds(timing.skew):g} s apart" if timing.skew else "one clock"
    delay = "any time" if timing.delay is None else f"at most {timing.seconds(timing.delay):g} s"
    return f"time in steps of {timing.seconds(1):g} s {end}, with {clocks} and messages that take {delay}"
