"""Long histories, right by construction, and with one read that is wrong."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

from attrs import evolve

from bloompy.testing.histories import Event, History, Operation
from tests.testing.histories.brute_force_isolation import run


def sample(
    state: Any, perform: Callable[..., tuple[Any, Any]], draw: Callable[[random.Random, int], tuple[str, Any]], *,
    operations: int, clients: int, seed: int = 0, unknown: float = 0.0, failing: float = 0.0,
) -> History:  # fmt: skip
    """A linearizable history of clients that work beside each other on one object, which does each operation at one moment.

    Args:
        state: its first state.
        perform: given state, client, function and argument, the next state and the result.
        draw: function and argument of the operation of a number.
        operations, clients: how many.
        unknown: the share of operations whose end is lost: they take effect then, at any later time, or never.
        failing: the share that fails, without effect.
    """
    chance, events, begun = random.Random(seed), list[Event](), 0
    asked, done, late = dict[str, tuple[str, Any]](), dict[str, tuple[Any, Any]](), list[tuple[str, str, Any]]()

    def apply(*operation: Any) -> Any:
        nonlocal state
        state, result = perform(state, *operation)
        return result

    while begun < operations or asked:
        client = chance.choice([f"c{i}" for i in range(clients)] if begun < operations else list(asked))
        if client in done:
            kind, result = done.pop(client)
            events.append(Event(kind, client, asked.pop(client)[0], result, float(len(events))))
        elif client in asked:
            while late and chance.random() < 0.3:
                apply(*late.pop(chance.randrange(len(late))))
            operation, drawn = (client, *asked[client]), chance.random()
            if drawn < failing:
                done[client] = "fail", None
            elif drawn < failing + unknown:
                done[client] = "info", None
                apply(*operation) if chance.random() < 0.5 else late.append(operation)
            else:
                done[client] = "ok", apply(*operation)
        else:
            asked[client] = draw(chance, begun)
            events.append(Event("invoke", client, *asked[client], float(len(events))))
            begun += 1
    return History.of_events(events)


def of_map(operations: int, keys: int, *, clients: int = 10, seed: int = 1, unknown: float = 0.0, failing: float = 0.0) -> History:
    """Gets and puts of a right map; every value is written once."""

    def perform(state: Any, client: str, function: str, argument: Any) -> tuple[Any, Any]:
        return (state, state.get(argument)) if function == "get" else ({**state, argument[0]: argument[1]}, None)

    def draw(chance: random.Random, number: int) -> tuple[str, Any]:
        key = chance.randrange(keys)
        return ("get", key) if chance.random() < 0.5 else ("put", (key, number))

    return sample({}, perform, draw, operations=operations, clients=clients, seed=seed, unknown=unknown, failing=failing)


def stale(history: History, place: int) -> tuple[History, Operation]:
    """One `get` from the place on returns a value that was overwritten, surely, before it began; values are written once."""
    operations = list(history)
    for i, read in enumerate(operations[place:], place):
        if read.function == "get" and read.ok:
            puts = [each for each in operations if each.function == "put" and each.argument[0] == read.argument]
            for old in puts:
                if any(old.precedes(newer) and newer.precedes(read) for newer in puts):
                    operations[i] = evolve(read, result=old.argument[1])
                    return History(operations), operations[i]
    raise AssertionError("there is no read to make stale")


def of_database(transactions: int, objects: str, *, keys: int, seed: int, snapshots: bool = False, lag: int = 0) -> History:
    """Transactions of ten clients on a correct database, which is strict serializable by default. Some fail, and some get no reply.

    Args:
        transactions, keys: how many.
        objects: "lists" or "registers".
        snapshots: whether to provide only snapshot isolation.
        lag: by how many commits a read-only transaction may lag behind, which leaves the history serializable.
    """
    chance, states = random.Random(seed), [dict[int, Any]()]
    write = "append" if objects == "lists" else "w"

    def perform(_: Any, client: str, function: str, steps: Any) -> tuple[Any, Any]:
        written = {key for function, key, _ in steps if function != "r"}
        snapshot = chance.choice(states[-1 - (5 if snapshots else 0 if written else lag) :])
        # A transaction that would lose against an earlier committer is retried with the latest snapshot.
        has_conflict = any(snapshot.get(key) != states[-1].get(key) for key in written)
        _, result = run(states[-1] if has_conflict else snapshot, steps)
        states[:] = [*states[-lag - 5 :], run(states[-1], steps)[0]]
        return None, result

    def draw(chance: random.Random, number: int) -> tuple[str, Any]:
        steps = [("r", chance.randrange(keys), None) if chance.random() < 0.5 else (write, chance.randrange(keys), 4 * number + i) for i in range(4)]
        return "txn", tuple(steps[: chance.randint(1, 4)])

    return sample(None, perform, draw, operations=transactions, clients=10, seed=seed, unknown=0.03, failing=0.03)
