"""Small random histories for the comparison with brute force.

Arbitrary results are nearly always wrong in an obvious way. So each history comes from a system that is almost correct.
"""

from __future__ import annotations

from itertools import count

from attrs import evolve

from bloompy.testing.histories import History, Operation
from tests.testing.histories.brute_force import ANY, NEVER


def statuses(random):
    return random.choice([["ok"], ["ok"] * 6 + ["info", "fail"], ["ok", "ok", "info"]])


def timed(random, calls):
    """Spread (function, argument) pairs over clients and time. The positions have gaps, as they do after `history.where`."""
    clients, possible, positions = "abcd"[: random.randint(2, 4)], statuses(random), count(0, random.choice([1, 5]))
    waiting, running, operations = list(calls), {}, []
    eagerness = random.choice([0, 0.6])
    while waiting or running:
        client = random.choice(list(running) if running and (not waiting or random.random() < eagerness) else clients)
        at = next(positions)
        if client in running:
            call, began = running.pop(client)
            operations.append(Operation(client, *call, None, random.choice(possible), began, at, began, at))
        else:
            running[client] = waiting.pop(0), at
    return operations


def cut_off(random, operations):
    """Return the history, in which a client's last operation may lack its end if the outcome is unknown."""
    operations = sorted(operations, key=lambda each: each.invoked)
    last = {each.process: each for each in operations}
    unfinished = [each for each in last.values() if each.unknown and random.random() < 0.5]
    return History(evolve(each, end_s=None, completed=None) if each in unfinished else each for each in operations)


def takes_effect(random, operation):
    return operation.ok or random.random() < (0.6 if operation.unknown else 0.1)


def of_object(random, state, perform, calls):
    """Return a history of an object that sometimes acts too early or too late, and sometimes returns a random result.

    `calls` has the possible arguments and results of each function. An iterator of arguments makes them unique.
    """
    functions = random.choices(list(calls), k=random.randint(2, 6))
    arguments = [calls[function][0] for function in functions]
    operations = timed(random, zip(functions, [random.choice(each) if isinstance(each, list) else next(each) for each in arguments], strict=True))
    slack, noise = random.choice([0, 4, 20]), random.choice([0, 0.2, 1])
    done = []
    for operation in sorted(operations, key=lambda each: random.uniform(each.invoked - slack, each.completed + slack)):
        after, result = perform(state, operation)
        state = after if takes_effect(random, operation) else state
        if result in (ANY, NEVER) or random.random() < noise:
            result = random.choice(calls[operation.function][1])
        done.append(evolve(operation, result=result if operation.ok else None))
    return cut_off(random, done)


def of_reads(random, function, draw):
    """Return a history of one function without an argument, whose results come from `draw`."""
    operations = timed(random, [(function, None)] * random.randint(2, 6))
    return cut_off(random, [evolve(each, result=draw()) if each.ok else each for each in operations])


def of_broadcasts(random):
    """Return a history in which three processes broadcast up to three messages, and deliver most of them, mostly in order."""
    messages = range(random.randint(1, 3))
    slack = random.choice([0.9, 2.5])
    events = [(m, random.choice("abc"), "broadcast", m) for m in messages]
    events += [(m + random.uniform(-0.03, slack), p, "deliver", m) for m in messages for p in "abc" for _ in range(random.choice([0, 2, *[1] * 30]))]
    doubtful = random.sample(range(len(events)), k=min(len(events), random.randint(0, 2)))
    status = {i: random.choice(["info", "info", "fail"]) for i in doubtful}
    return History(Operation(*event[1:], None, status.get(i, "ok"), 2 * i, 2 * i + 1) for i, event in enumerate(sorted(events)))


def of_transactions(random, write):
    """Return up to six transactions of a database that reads from snapshots, but makes mistakes. `write` is "append" or "w"."""
    keys, values = random.choice(["x", "xy", "xy", "xyz"]), count(1)

    def step():
        return ("r", random.choice(keys), None) if random.random() < 0.5 else (write, random.choice(keys), next(values))

    operations = timed(random, [("txn", [step() for _ in range(random.randint(1, 4))]) for _ in range(random.randint(2, 6))])
    slack, noise, lag = random.choice([0, 0, 10]), random.choice([0, 0, 0.1, 0.4]), random.choice([0, 1, 2, 5])
    order = sorted(operations, key=lambda each: random.uniform(each.invoked - slack, each.completed + slack))
    committed = [each for each in order if takes_effect(random, each)]

    def writes(transactions, key):
        return [value for each in transactions for function, other, value in each.argument if function != "r" and other == key]

    def read(key, snapshot, own):
        if random.random() >= noise:
            return writes(snapshot, key) + own
        everything = writes(order, key)
        match random.randrange(5):
            case 0:
                return everything[: random.randint(0, len(everything))]
            case 1:
                return random.sample(everything, k=random.randint(0, len(everything))) + own
            case 2:
                return random.choices([*everything, 99], k=random.randint(0, 2))
        return writes(committed[: random.randint(0, len(committed))], key) + own

    def answered(transaction):
        earlier = [each for each in order[: order.index(transaction)] if each in committed]
        snapshot = earlier[: max(0, len(earlier) - random.randint(0, lag))]
        steps = []
        for function, key, value in transaction.argument:
            if function == "r":
                seen = read(key, snapshot, [v for f, k, v in steps if f != "r" and k == key])
                value = seen if write == "append" else (None, *seen)[-1]
            steps.append((function, key, value))
        return evolve(transaction, result=steps)

    return cut_off(random, [answered(each) if each.ok else each for each in order])
