"""Writes `Exploration.coverage`, a sentence that says what a search covered and what never happened."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence

from bloompy.base.human_readable_text import counted, listed, short_place
from bloompy.engine.rows.rule_tally import is_listed
from bloompy.language.analysis.repeated_statements import round_remarks
from bloompy.language.analysis.rule_authors import is_served
from bloompy.testing.model_checker.checks.late_timeouts import expired_tables
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.description.stimuli import ExternalInput
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state import CRASHES, DUPLICATION, LOSS
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from bloompy.testing.model_checker.semantics.timing import lifetimes_s

_MAX_NAMED = 3
"""The sentence names at most this many unused channels, rules or inputs. It only counts the others."""


def coverage_sentence(space: StateSpace, complete: bool) -> str:
    """Return a sentence such as "The search covered 2 nodes, 1 property and 2 of 3 channels; no message was sent in release."

    Args:
        space: the state space that was explored.
        complete: whether the search visited all states.
    """
    channels = _channel_usage(space)
    rules = _rule_usage(space)
    faults = _fault_usage(space)
    covered = [counted(space.node_count, "node"), counted(count_properties(space), "property", "properties")]
    if invariants := count_invariants(space):
        covered.append(counted(invariants, "invariant"))
    for noun, used in (("channel", channels), ("rule", rules)):
        if used:
            covered.append(f"{sum(used.values())} of {counted(len(used), noun)}")
    covered += [fault for fault, happened in faults.items() if happened]
    unused_by_phrase = {
        "no message was sent in": [name for name, used in channels.items() if not used],
        "no new row came from": unfired_rules(space),
        "no tick took": unused_inputs(space),
        "there were no": [fault for fault, happened in faults.items() if not happened],
    }
    subject = "The search" if complete else "Until it stopped, the search"
    clauses = [f"{subject} covered {listed(covered, 'and')}"]
    clauses += [f"{words} {listed(shortened(items), 'or')}" for words, items in unused_by_phrase.items() if items]
    return f"{'; '.join(clauses)}."


def count_properties(space: StateSpace) -> int:
    """Return the number of properties of the model. The limits of `within` do not count."""
    return sum(prop.kind != "within" for prop in space.model.properties)


def count_invariants(space: StateSpace) -> int:
    """Return the number of invariants in the classes of the model, including cluster invariants."""
    programs = [*(automaton.program for automaton in space.automata), *space.model.clusters()]
    return len({rule.label for program in programs for rule in program.rules if rule.kind == "invariant" and not is_served(rule)})


def unused_inputs(space: StateSpace) -> list[str]:
    """Return a description of each input that no tick has processed successfully."""
    return [f"the input {stimulus} at {address}" for address, stimulus in untaken_inputs(space)]


def untaken_inputs(space: StateSpace) -> list[tuple[str, ExternalInput]]:
    """Return these inputs themselves, each with the address of its node."""
    taken = [_taken_stimuli(automaton) for automaton in space.automata]
    # The search gives an input to only one of several interchangeable nodes. So an input counts as used if any of these nodes took it.
    # Their inputs have the same numbers.
    for group in space.model.groups:
        taken_in_group = set[int]().union(*(taken[node] for node in group))
        for node in group:
            taken[node] = taken_in_group
    return [
        (automaton.address, stimulus)
        for automaton in space.automata
        for stimulus in automaton.inputs
        if isinstance(stimulus, ExternalInput) and stimulus.no not in taken[automaton.number]
    ]


def unfired_rules(space: StateSpace, fired_by_node: Sequence[Container[int]] | None = None) -> list[str]:
    """Return the name and the place of each statement that has derived no new row: in any tick so far, or according to `fired_by_node`."""
    return [place for place, has_fired in _rule_usage(space, fired_by_node).items() if not has_fired]


def _taken_stimuli(automaton: NodeAutomaton) -> set[int]:
    """Return the numbers of the messages, inputs and timers that a node has processed successfully."""
    ticks = (outcome for local in automaton.local_states for outcomes in local.transitions.values() for outcome in outcomes)
    return {no for tick in ticks if tick.error is None for no in tick.stimuli}


def _channel_usage(space: StateSpace) -> dict[str, bool]:
    """Return whether each channel carried a row, either from a node or as an input of the model."""
    served = {channel.name for automaton in space.automata for channel in automaton.program.collections if channel.served}
    return {
        name: any(name in automaton.router.receivers or name in automaton.staged for automaton in space.automata)
        for name in space.channels
        if name not in served
    }


def _rule_usage(space: StateSpace, fired_by_node: Sequence[Container[int]] | None = None) -> dict[str, bool]:
    """Return whether each rule statement derived a new row at any node. The keys look like "Lock.lend (lock.py:17)"."""
    fired: dict[tuple[str, int, str], bool] = {}
    for automaton in space.automata:
        fired_rules = automaton.fired_rules if fired_by_node is None else fired_by_node[automaton.number]
        remarks = round_remarks(automaton.program)
        for number, rule in enumerate(automaton.program.rules):
            # Skip the rules that bloompy generates. They compute values such as `len(…)`, or ship rows from node to node.
            if not is_listed(rule) or automaton.program.by_name[rule.head].form:
                continue
            if any(origin.startswith("localized ") for origin in rule.made):
                continue
            place = short_place(str(rule.span))
            remark = remarks.get((rule.label, rule.statement))
            key = rule.label, rule.statement, f"{place}, {remark}" if remark else place
            fired[key] = fired.get(key, False) or number in fired_rules
    return {f"{label} ({place})": has_fired for (label, _, place), has_fired in fired.items()}


def _fault_usage(space: StateSpace) -> dict[str, bool]:
    """Return for each kind of fault that the model allows whether such a fault happened."""
    budget = space.initial_budget
    indexes_by_fault = {"lost messages": [LOSS], "duplicates": [DUPLICATION], "crashes": list(range(CRASHES, len(budget)))}
    return {
        fault: not space.spent_counters.isdisjoint(indexes)
        for fault, indexes in indexes_by_fault.items()
        if any(budget[index] for index in indexes)
    }


def unexpired_phrases(space: StateSpace) -> Iterator[str]:
    """Yield a phrase with the soft tables of a timed model in which no row expired, if there are any."""
    if space.timing is None:
        return
    unexpired = []
    for automaton in space.automata:
        expired = expired_tables(automaton.local_states)
        unexpired += [f"{automaton.address}.{table}" for table in lifetimes_s(automaton.instance) if table not in {*expired, WAITERS}]
    if unexpired:
        yield f"no row expired in {', '.join(unexpired)}"


def shortened(items: list[str]) -> list[str]:
    """Return the first few items. If there are more, add their number, as in "2 others"."""
    return items if len(items) <= _MAX_NAMED else [*items[:_MAX_NAMED], counted(len(items) - _MAX_NAMED, "other")]
