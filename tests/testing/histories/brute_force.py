"""Checkers for small histories that follow the definitions by trying every possibility.

They use nothing of bloompy but the fields of an operation, so that a wrong definition in the product can't agree with itself.
An *object* is an initial state and a function from a state and an operation to the next state and the correct result.
"""

from __future__ import annotations

from itertools import combinations, pairwise, permutations, product

ANY = object()
"""The result of an operation whose reply is only an acknowledgement."""

NEVER = object()
"""The result of an operation that can't succeed."""


def subsets(items):
    return (chosen for size in range(len(items) + 1) for chosen in combinations(items, size))


def outcomes(operations):
    """Yield each list of operations that may have happened: all that are `ok`, and any of those that are `info`."""
    certain = [each for each in operations if each.status == "ok"]
    for chosen in subsets([each for each in operations if each.status == "info"]):
        yield [*certain, *chosen]


def in_real_time(a, b):
    """Whether `a` ended before `b` began. An `info` operation can take effect at any later time, so it precedes nothing."""
    return a.status == "ok" and a.completed < b.invoked


def in_session(a, b):
    return a.process == b.process and in_real_time(a, b)


def respects(order, precedes):
    return not any(precedes(later, earlier) for earlier, later in combinations(order, 2))


def orders(operations, precedes):
    """Yield every order of every outcome that respects `precedes`."""

    def extended(order, rest):
        if not rest:
            yield order
        for each in rest:
            if not any(precedes(other, each) for other in rest):
                yield from extended([*order, each], [other for other in rest if other is not each])

    for happened in outcomes(operations):
        yield from extended([], happened)


def named(history, *functions):
    return [each for each in history if each.function in functions]


def answered(history, function):
    return [each for each in named(history, function) if each.status == "ok"]


# -- objects


def register(value, operation):
    match operation.function, operation.argument:
        case "read", _:
            return value, value
        case "write", new:
            return new, ANY
        case "cas", (old, new):
            return (new, True) if value == old else (value, False)


def key_value(items, operation):
    match operation.function, operation.argument:
        case "get", key:
            return items, items.get(key)
        case "put", (key, new):
            return items | {key: new}, ANY
        case "delete", key:
            return items | {key: None}, ANY
        case "cas", (key, old, new):
            return (items | {key: new}, True) if items.get(key) == old else (items, False)


def independent_registers(items, operation):
    match operation.function, operation.argument:
        case "read", (key, _):
            return items, (key, items.get(key))
        case "write", (key, new):
            return items | {key: new}, ANY
        case "cas", (key, (old, new)):
            return (items | {key: new}, (key, True)) if items.get(key) == old else (items, (key, False))


def counter(total, operation):
    total += operation.argument or 0
    return total, ANY if operation.function == "add" else total


def queue(items, operation):
    if operation.function == "enqueue":
        return (*items, operation.argument), ANY
    return (items[1:], items[0]) if items else ((), None)


def elements(members, operation):
    match operation.function:
        case "add":
            return members | {operation.argument}, ANY
        case "remove":
            return members - {operation.argument}, ANY
        case "contains":
            return members, operation.argument in members
        case "read":
            return members, tuple(sorted(members))


def lock(holder, operation):
    if operation.function == "acquire":
        return (operation.process, True) if holder is None else (holder, False)
    return (None, ANY) if holder == operation.process else (holder, NEVER)


def append_list(items, operation):
    return ((*items, operation.argument), ANY) if operation.function == "append" else (items, items)


def explains(order, state, perform):
    """Whether the object returns the recorded results when it performs the operations one by one."""
    for operation in order:
        state, result = perform(state, operation)
        if operation.status == "ok" and result is not ANY and result != operation.result:
            return False
    return True


def linearizable(history, state, perform):
    """Herlihy and Wing 1990."""
    return any(explains(order, state, perform) for order in orders(history, in_real_time))


def sequentially_consistent(history, state, perform):
    """Lamport 1979."""
    return any(explains(order, state, perform) for order in orders(history, in_session))


# -- the properties of the simpler checkers


def views(history, read):
    """Yield each list of additions that a read may see: all that ended before it, and any that began before it ended."""
    adds = [add for add in named(history, "add") if add.status != "fail" and not in_real_time(read, add)]
    for seen in subsets([add for add in adds if not in_real_time(add, read)]):
        yield [add.argument for add in adds if add in seen or in_real_time(add, read)]


def counter_is_right(history):
    return all(any(sum(view) == read.result for view in views(history, read)) for read in answered(history, "read"))


def final_set_is_right(history):
    reads = answered(history, "read")
    return any(tuple(sorted(set(view))) == reads[-1].result for view in views(history, reads[-1])) if reads else None


def set_loses_nothing(history):
    """Whether reads invent and repeat nothing, and each element that was added or read can be in the last read that follows."""
    reads = answered(history, "read")
    for read in reads:
        if not any(sorted(set(view) & set(read.result)) == sorted(read.result) for view in views(history, read)):
            return False

    def survives(element, order):
        is_known = is_lost = False
        for each in order:
            if each.function == "add":
                is_known |= each.argument == element
            else:
                is_known |= element in each.result
                is_lost = is_known and element not in each.result
        return not is_lost

    certain = [*answered(history, "add"), *reads]
    return all(any(survives(add.argument, order) for order in orders(certain, in_real_time)) for add in named(history, "add"))


def queue_is_right(history, fifo, drained):
    """Whether the queue is linearizable. Without `fifo`, a dequeue may return any element, or none."""

    def runs(items, order):
        if not order:
            return not (drained and items)
        operation, *rest = order
        if operation.function == "enqueue":
            return runs([*items, operation.argument], rest)
        choices = [(item, items[:i] + items[i + 1 :]) for i, item in enumerate(items[:1] if fifo else items)]
        choices += [] if fifo and items else [(None, items)]
        return any(runs(left, rest) for item, left in choices if operation.status == "info" or item == operation.result)

    return any(runs([], order) for order in orders(history, in_real_time))


def identifiers_are_right(history, increasing):
    """Whether a source of increasing identifiers can have returned these, in any order or in that of real time."""
    possible = orders(answered(history, "generate"), in_real_time if increasing else lambda a, b: False)
    return any(all(a.result < b.result for a, b in pairwise(order)) for order in possible)


def bank_is_right(history, total, negative):
    """Whether each read returns one of the ways to spread the total over the accounts."""
    states = [(("a", a), ("b", total - a)) for a in (range(-9, total + 9) if negative else range(total + 1))]
    return all(read.result in states for read in answered(history, "read"))


def has_no_fork(history):
    """Whether the writes have one order of which every read sees a prefix (the axiom PREFIX of Cerone and Gotsman 2018)."""
    reads = [read.result for read in answered(history, "read")]

    def sees_prefix(read, order):
        return any(all((key in order[:length]) == (value is not None) for key, value in read) for length in range(len(order) + 1))

    return any(all(sees_prefix(read, order) for read in reads) for order in permutations({key for read in reads for key, _ in read}))


def broadcast_violations(events, correct, uniform):
    """Return the properties of Hadzilacos and Toueg 1994 that a sequence of broadcasts and deliveries breaks."""
    sent = {each.argument: i for i, each in enumerate(events) if each.function == "broadcast"}
    deliveries = [(i, each.process, each.argument) for i, each in enumerate(events) if each.function == "deliver"]
    delivered = {p: [m for _, q, m in deliveries if q == p] for p in "abc"}
    first = {p: list(dict.fromkeys(delivered[p])) for p in "abc"}
    found = set()
    # A process that crashed in the middle of a broadcast and came back doesn't owe that message.
    if any(events[i].status == "ok" and events[i].process in correct and m not in delivered[events[i].process] for m, i in sent.items()):
        found.add("validity")
    if any(m not in delivered[q] for _, p, m in deliveries if uniform or p in correct for q in correct):
        found.add("agreement")
    if any(m not in sent or i < sent[m] for i, _, m in deliveries):
        found.add("phantom")
    if first != delivered:
        found.add("duplicated")
    for a, b in product(sent, repeat=2):
        if a != b and any(b in first[p] and a not in first[p][: first[p].index(b)] for p in "abc"):
            sender = events[sent[b]].process
            if events[sent[a]].process == sender and sent[a] < sent[b]:
                found |= {"fifo", "causal"}
            if any((p, m) == (sender, a) and i < sent[b] for i, p, m in deliveries):
                found.add("causal")
    if not any(all(first[p] == [m for m in order if m in first[p]] for p in "abc") for order in permutations({m for *_, m in deliveries})):
        found.add("total")
    return found


def broadcast_is_right(history, correct, uniform, order):
    """Broadcasts and deliveries are steps of their own process, so an `info` operation happened in its place or not at all."""
    excused = {"fifo", "causal", "total"} - {order}
    return any(broadcast_violations([each for each in history if each in happened], correct, uniform) <= excused for happened in outcomes(history))
