"""Long histories for each checker, both correct and wrong. Each function takes the number of operations."""

from collections import deque

from attrs import evolve

from bloompy.testing.histories import History, Operation
from tests.testing.histories.long_histories import sample

CLIENTS = 4
READS = 10
"""A read of a whole set is as large as the set, so a history has only this many."""


def in_turn(operations):
    """Return a history of (process, function, argument, result) tuples, none of which overlap."""
    return History(Operation(*operation, start_s=2 * i, end_s=2 * i + 1) for i, operation in enumerate(operations))


def with_results(history, function, result, *, only_last=False):
    """Return a history in which the answers to a function are replaced."""
    answered = [operation.invoked for operation in history if operation.function == function and operation.ok]
    replaced = set(answered[-1:] if only_last else answered)
    return history.map(lambda operation: evolve(operation, result=result) if operation.invoked in replaced else operation)


def of_register(size, unknown=0.0):
    def perform(state, client, function, argument):
        return (state, state) if function == "read" else (argument, None)

    def draw(chance, number):
        return ("read", None) if chance.random() < 0.5 else ("write", number)

    return sample(None, perform, draw, operations=size, clients=CLIENTS, unknown=unknown)


def of_counter(size, unknown=0.0):
    def perform(state, client, function, argument):
        return (state, state) if function == "read" else (state + argument, None)

    def draw(chance, number):
        return ("read", None) if chance.random() < 0.5 else ("add", chance.choice([-1, 1, 2]))

    return sample(0, perform, draw, operations=size, clients=CLIENTS, unknown=unknown)


def of_set(size):
    def perform(state, client, function, argument):
        state.add(argument) if function == "add" else None
        return state, frozenset(state) if function == "read" else None

    def draw(chance, number):
        return ("add", number) if (number + 1) % (size // READS) else ("read", None)

    return sample(set(), perform, draw, operations=size, clients=CLIENTS)


def of_forgetful_set(size):
    return in_turn(operation for i in range(size // 2) for operation in [("a", "add", i), ("a", "read", None, ())])


def of_queue(size, element=int, clients=CLIENTS):
    """The queue is often empty, because dequeues are a little more frequent."""

    def perform(state, client, function, argument):
        if function == "enqueue":
            return state, state.append(argument)
        return state, state.popleft() if state else None

    def draw(chance, number):
        return ("enqueue", element(number)) if chance.random() < 0.4 else ("dequeue", None)

    return sample(deque(), perform, draw, operations=size, clients=clients)


def of_list(size):
    return in_turn([*(("a", "append", i) for i in range(size)), ("a", "read", None, tuple(range(size)))])


def of_lock(size):
    return in_turn((i % CLIENTS, function, None, True) for i in range(size // 2) for function in ("acquire", "release"))


def of_keyed_registers(size):
    steps = ([(0, "write", (i // 5, i)), (1, "read", (i // 5, None), (i // 5, i))] for i in range(size // 2))
    return in_turn(operation for step in steps for operation in step)


def of_broadcasts(size, order=list):
    """The clients take turns to broadcast, and all deliver at once. A further process delivers at the end, in the given order."""
    messages = range(size // (CLIENTS + 2))
    steps = ([(i % CLIENTS, "broadcast", i), *((client, "deliver", i) for client in range(CLIENTS))] for i in messages)
    return in_turn([*(operation for step in steps for operation in step), *(("late", "deliver", i) for i in order(messages))])


def of_ids(size):
    return in_turn((i % CLIENTS, "generate", None, i) for i in range(size))


def of_bank(size):
    return in_turn((i % CLIENTS, "read", None, (("a", i), ("b", size - i))) for i in range(size))


def of_snapshots(size, forked=False):
    """Two reads in a row look at the same two keys. If they are `forked`, each sees only one of the writes."""

    def snapshot(i):
        first = i - i % 2
        return (first, None if forked and i % 2 else 1), (first + 1, 1 if i % 2 else None)

    return in_turn((i % CLIENTS, "read", None, snapshot(i)) for i in range(size))


def of_transactions(size, objects, stale=0.0):
    """Each transaction reads one key and writes another. The keys move on, so that the lists stay short.

    A share of the reads is `stale`, and misses the latest write.
    """
    write = "append" if objects == "lists" else "w"

    def perform(state, client, function, steps):
        (_, read_key, _), (_, key, value) = steps
        seen = tuple(state.get(read_key, ()))[: -1 if value % 100 < 100 * stale else None]
        state.setdefault(key, []).append(value)
        return state, (("r", read_key, seen if objects == "lists" else seen[-1] if seen else None), steps[1])

    def draw(chance, number):
        read_key, key = chance.sample(range(number // 10, number // 10 + 4), 2)
        return "txn", (("r", read_key, None), (write, key, number))

    return sample({}, perform, draw, operations=size, clients=CLIENTS)
