"""Decides isolation levels for small histories by trying every execution. Unlike the product, it builds no graph of dependencies.

The levels follow their descriptions in terms of states:

- Serializability: the transactions run one at a time (Papadimitriou 1979).
- Snapshot isolation: each reads the state at its beginning, and the first committer wins (Berenson et al. 1995).
  The strong variants let a transaction begin only after its predecessors have committed (Daudjee and Salem 2006).
- Read committed: each read sees some earlier committed state (Crooks et al. 2017).
- Read uncommitted: only the writes are ordered (PL-1 of Adya 1999). As in all of Adya's histories, a transaction sees its own writes,
  and a value is written before it is read.
"""

from __future__ import annotations

from functools import partial
from itertools import permutations

from tests.testing.histories.brute_force import in_real_time, in_session, outcomes


def run(state, steps):
    """Run a transaction alone. Return the next state, and the steps with the values that they read."""
    state, done = dict(state), []
    for function, key, value in steps:
        if function != "r":
            state[key] = (*state.get(key, ()), value) if function == "append" else value
        done.append((function, key, state.get(key) if function == "r" else value))
    return state, tuple(done)


def results(transaction):
    """Return the recorded steps, with None for an empty list. Nothing is known about those of an `info` transaction."""
    return tuple((f, key, None if value == () else value) for f, key, value in transaction.result or ())


def reads_from(state, transaction):
    return transaction.status == "info" or run(state, transaction.argument)[1] == results(transaction)


def written(transaction, key):
    return [value for function, other, value in transaction.argument if function != "r" and other == key]


def conflict(a, b):
    return any(written(b, key) for function, key, _ in a.argument if function != "r")


def unordered(a, b):
    return False


def executes(waiting, running, state, precedes, overlap):
    """Whether the waiting transactions can begin and commit, and the running ones commit. With `overlap`, several can run at once."""
    for each in running:
        if executes(waiting, [other for other in running if other is not each], run(state, each.argument)[0], precedes, overlap):
            return True
    for each in waiting:
        # Of two concurrent writers of a key, the second to commit would be aborted.
        is_blocked = any(not overlap or conflict(each, other) for other in running) or any(precedes(other, each) for other in waiting + running)
        rest = [other for other in waiting if other is not each]
        if not is_blocked and reads_from(state, each) and executes(rest, [*running, each], state, precedes, overlap):
            return True
    return not waiting and not running


def scheduled(history, precedes, overlap):
    return any(executes(committed, [], {}, precedes, overlap) for committed in outcomes(history))


def reads_with_states(order):
    """Yield each read as (key, value, whether its transaction had written the key, the value if run alone, the earlier states)."""
    states = [{}]
    for transaction in order:
        state, alone = run(states[-1], transaction.argument)
        for i, (function, key, value) in enumerate(results(transaction)):
            if function == "r":
                yield key, value, any(f != "r" and k == key for f, k, _ in alone[:i]), alone[i][2], states
        states = [*states, state]


def read_committed(history):
    return any(
        all(value == alone if is_own else any(state.get(key) == value for state in states) for key, value, is_own, alone, states in reads_with_states(order))
        for committed in outcomes(history)
        for order in permutations(committed)
    )


def is_dirty_version(key, value, order, history):
    """Whether anybody wrote this value. A list must be a prefix of the committed list, followed by appends that were rolled back."""
    if not isinstance(value, tuple):
        return value is None or any(value in written(each, key) for each in history)
    committed = tuple(element for each in order for element in written(each, key))
    aborted = [written(each, key) for each in history if each not in order]

    def is_rolled_back(tail):
        parts = [[element for element in tail if element in own] for own in aborted]
        return sum(map(len, parts)) == len(tail) and all(part == own[: len(part)] for part, own in zip(parts, aborted, strict=True))

    return any(value[:cut] == committed[:cut] and is_rolled_back(value[cut:]) for cut in range(len(value) + 1))


def can_interleave(history):
    """Whether the steps have an order in which each value is written before it is read. Taking a step never disables another."""
    remaining = [list(results(each) or [step for step in each.argument if step[0] != "r"]) for each in history]
    available = set()
    for steps in remaining * sum(map(len, remaining)):
        for function, key, value in steps[:1]:
            if function != "r":
                available.add((key, value))
            if value is None or {(key, each) for each in (value if isinstance(value, tuple) else [value])} <= available:
                del steps[0]
    return not any(remaining)


def read_uncommitted(history):
    return can_interleave(history) and any(
        all(value == alone if is_own else is_dirty_version(key, value, order, history) for key, value, is_own, alone, _ in reads_with_states(order))
        for committed in outcomes(history)
        for order in permutations(committed)
    )


DEFINITIONS = {
    "read uncommitted": read_uncommitted,
    "read committed": read_committed,
    "snapshot isolation": partial(scheduled, precedes=unordered, overlap=True),
    "strong session snapshot isolation": partial(scheduled, precedes=in_session, overlap=True),
    "strong snapshot isolation": partial(scheduled, precedes=in_real_time, overlap=True),
    "serializable": partial(scheduled, precedes=unordered, overlap=False),
    "strong session serializable": partial(scheduled, precedes=in_session, overlap=False),
    "strict serializable": partial(scheduled, precedes=in_real_time, overlap=False),
}
