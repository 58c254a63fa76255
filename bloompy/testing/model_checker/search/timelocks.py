"""Makes sure that time can always go on in a timed model. If it stopped, the search would check nothing after that instant.

Such a state is called a timelock. It has two possible causes: a node that never finishes its pending work, and, with `delay_s=0`, messages
that answer each other without end.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable

from bloompy.base.memo_dict import Memo
from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.errors import UsageError
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.semantics.state import FAULTS


def require_time_passes(search: BreadthFirstSearch) -> None:
    """Raise UsageError if a complete search of a timed model has found a state after which time cannot pass."""
    space = search.packing.space
    timing = space.timing
    assert timing is not None
    for automaton in space.automata:
        if automaton.has_endless_pending_work():
            message = f"{automaton.address} can have pending changes, or messages to itself, in every tick. Time cannot pass then"
            raise UsageError(message, hint="let a timer drive that work, as in `for _ in self.beat`")
    # With a delay above 0, a reply is younger than the greatest age, so time can pass before it arrives.
    if timing.delay == 0 and _may_answer_without_end(search) and (code := _locked_state(search)) is not None:
        networks = (search.packing.unpack(code).net for code in _cycle_after(search, code))
        channels = ", ".join(sorted({space.messages[no].channel for net in networks for no in space.network.in_flight(net)}))
        message = f"messages in {channels} can answer each other without end. Time cannot pass then"
        raise UsageError(message, hint="give delay_s a value above 0")


def _may_answer_without_end(search: BreadthFirstSearch) -> bool:
    """Return False only if the nodes can always finish their work and take all messages, so that time can pass.

    This looks at the ticks and not at the states, so it is quick. A *task* is a message, or a local state that is busy. A tick for one task
    replaces it by others. If no task can lead to itself again, the tasks run out.
    """
    space = search.packing.space
    if space.model.groups:  # The search has evaluated the ticks of only one of several interchangeable nodes.
        return True
    next_tasks: defaultdict[Hashable, list[Hashable]] = defaultdict(list)
    for automaton in space.automata:
        for local in automaton.local_states:
            # A busy node can finish its work before it takes a message. So only the messages at idle nodes matter.
            for stimuli, outcomes in local.transitions.items():
                if local.busy and not stimuli:
                    task: Hashable = local
                elif not local.busy and len(stimuli) == 1 and stimuli[0] >= 0:
                    task = stimuli[0]
                else:
                    continue
                for outcome in outcomes:
                    next_tasks[task] += outcome.messages
                    if (after := automaton.local_states[outcome.local]).busy:
                        next_tasks[task].append(after)
    has_cycle = any(len(component) > 1 for component in strongly_connected(next_tasks))
    return has_cycle or any(task in following for task, following in next_tasks.items())


def _locked_state(search: BreadthFirstSearch) -> int | None:
    """Return the code of a state from which no run gets to a later time without a fault, or None if there is no such state."""
    packing = search.packing
    space = packing.space
    assert space.timing is not None
    until = space.timing.until
    codes = [search.codes[index] for index in range(len(search.codes))]
    known = set(codes)
    free: list[int] = []  # The states from which time can pass, or need not pass.
    clocks_mask = packing.part_masks()["clocks", None]
    is_at_horizon = Memo[int, bool](lambda bits: space.slowest_clock(packing.unpack(bits)) == until)
    checker = search.checker
    predecessors: defaultdict[int, list[int]] = defaultdict(list)
    for code in codes:  # With symmetry, the search has skipped some successors. The list then grows during the loop.
        is_end = is_at_horizon[code & clocks_mask] or (checker.limit_names and checker.exceeded_limits(packing.unpack(code)))
        steps = [] if is_end else [step for step in search.tables.successors(code) if step[0].kind not in FAULTS]
        if not steps or any(action.moves_slowest for action, _ in steps):
            free.append(code)
            continue
        for _, successor in steps:
            predecessors[successor].append(code)
            if successor not in known:
                known.add(successor)
                codes.append(successor)
    reached = set(free)
    for code in free:  # This list grows, too.
        for predecessor in predecessors.get(code, ()):
            if predecessor not in reached:
                reached.add(predecessor)
                free.append(predecessor)
    return next((code for code in codes if code not in reached), None)


def _cycle_after(search: BreadthFirstSearch, locked_code: int) -> list[int]:
    """Follow one run without faults from a locked state until it repeats a state. Return the codes of the states in that cycle."""
    positions: dict[int, int] = {}
    code = locked_code
    while code not in positions:
        positions[code] = len(positions)
        successors = [successor for action, successor in search.tables.successors(code) if action.kind not in FAULTS]
        code = next((successor for successor in successors if successor != code), code)
    return list(positions)[positions[code] :]
