"""Random input for random programs: a first tick that fills the tables, then mostly one to three changes a tick, of rows that are mostly there."""

from __future__ import annotations

from copy import deepcopy
from random import Random
from typing import Any

from attrs import frozen

from bloompy.lattices import Bag, Map
from tests.random.source import Declared, Source

DOMAIN = 4
"""How many different integers the heads of rules can hold; the input of a program may know fewer, or more."""

PRIMES = ("0.1", "0.2", "0.3", "1e16", "-1e16", "1.0", "2.5")
"""Floats whose sum depends on the order of addition."""

MIXED = (0, 1, 1.0, True, 2.5, 2)
"""Numbers of several types, some of them equal."""
ODD = (*MIXED, None, None, "a")
NAN = float("nan")
ODD_TIMES = (None, "a", NAN, float("inf"), -float("inf"), 10**400, 1e17, True)
CLOCKS = ((0.1, 0.1, 0.2, 1.0), (0.5, 1.0, 0.0), (0.1, 0.7, 0.0, -0.3, -1.0), (1, 0, 2, -1, -50, 60))
"""Steps of clocks that stand and go back, for programs that compare times with the tick's."""

type Row = tuple[Any, ...]
type Operation = tuple[str, str, tuple[Any, ...]]
"""What, where, rows (or, for a delete, keys)."""


@frozen
class Input:
    """What goes into one tick.

    Attributes:
        now: seconds of the clock.
        operations: in call order.
        store_fails: the commit raises, where there is something to commit.
        restart: before the tick the node crashes, and starts again with what was stored.
        names: constants of the module, with the values that they get before the tick.
    """

    now: float
    operations: tuple[Operation, ...]
    store_fails: bool = False
    restart: bool = False
    names: tuple[tuple[str, int], ...] = ()


class Writer:
    """Writes a stream; it keeps what the outside put into the tables, so that most deletes and upserts meet a row."""

    def __init__(self, random: Random, source: Source) -> None:
        self.random, self.source = random, source
        self.held: dict[str, dict[Row, Row]] = {one.name: {} for one in source.collections if one.kind == "table"}
        self.domain = random.choice([3, DOMAIN, DOMAIN, DOMAIN, DOMAIN + 2])
        self.mixed = ODD if random.random() < 0.3 else MIXED
        self.size = random.choice([2, 4, 5, 7])
        self.timed = any(set(one.types) & {"t", "T"} for one in source.collections)
        self.steps: tuple[float, ...] = random.choice(CLOCKS) if self.timed else (1.0,)
        self.first = self.now = random.choice([0.0, 0.0, 1e9]) if self.timed else 0.0

    def stream(self, least: int, most: int) -> tuple[Input, ...]:
        """So many ticks, seldom five times as many."""
        random, tables = self.random, [one for one in self.source.collections if one.kind == "table"]
        events = [one for one in self.source.collections if one.kind in ("input", "channel", "loopback", "stdio", "lattice")]
        staged = [one for one in self.source.collections if one.kind == "scratch" and set(one.types) <= set("isf")]
        found = [Input(self.now, tuple(self._fill(one) for one in tables if random.random() < 0.85))]
        restarts, stages = random.random() < 0.2, bool(staged) and random.random() < 0.15
        for _ in range(1, random.randint(least, most) * (5 if random.random() < 0.04 else 1)):
            operations: list[Operation] = []
            restart = restarts and random.random() < 0.08
            if restart:
                self.held = {one.name: self.held[one.name] if one.durable else {} for one in tables}
            for _ in range(random.choice([0, 1, 1, 1, 1, 1, 2, 2, 3, 4])):
                operations += self._change(random.choice(tables))
            for some, often in ((events, 0.45), (staged, 0.2 * stages)):
                if some and random.random() < often:
                    one = random.choice(some)
                    operations.append(("insert", one.name, tuple(self.row(one) for _ in range(random.choice([1, 1, 2])))))
            self.now = round(self.now + random.choice(self.steps), 6)
            found.append(Input(self.now, tuple(operations), random.random() < 0.02, restart))
        return tuple(found)

    def _fill(self, table: Declared) -> Operation:
        rows = {row[: table.keys]: row for row in (self.row(table) for _ in range(self.random.randint(1, self.size)))}
        self.held[table.name].update(rows)
        return ("insert", table.name, tuple(rows.values()))

    def _change(self, table: Declared) -> list[Operation]:
        """One change, of one of many kinds."""
        held, name = self.held[table.name], table.name
        pick = self.random.random()
        if pick < 0.02:
            return [self._fill(table)] if not held else [self._delete(table, list(held))]
        if not held or (len(held) < self.size and pick < 0.32):
            return [self._insert(table)]
        key = self.random.choice(list(held))
        if pick < (0.42 if self.timed else 0.62):  # what waits for a time is mostly put off
            return [self._delete(table, [key])]
        if 0.62 <= pick < 0.66:
            return [("delete", name, (self.row(table),))]
        if pick < 0.82:
            held[key] = self._other(table, key)
            return [("upsert", name, (held[key],))]
        if pick < 0.90:  # deleted and there again
            again = held[key] if self.random.random() < 0.5 else self._other(table, key)
            deleted = self._delete(table, [key])
            held[key] = again
            return [deleted, ("insert", name, (again,))]
        if pick < 0.93:  # inserted and gone again
            row = self.row(table)
            return [] if row[: table.keys] in held else [("insert", name, (row,)), ("delete", name, (row,))]
        if pick < 0.96 and len(held) > 1:  # two keys change their values
            first, second = self.random.sample(list(held), 2)
            one, other = held[first], held[second]
            held[first], held[second] = (*one[: table.keys], *other[table.keys :]), (*other[: table.keys], *one[table.keys :])
            return [("upsert", name, (held[first], held[second]))]
        return [self._insert(table)] if pick < 0.98 else [("insert", name, (self.row(table),))]  # perhaps a conflict

    def _insert(self, table: Declared) -> Operation:
        held = self.held[table.name]
        rows = [self.row(table) for _ in range(5)]
        row = next((row for row in rows if row[: table.keys] not in held), None) or next(iter(held.values()))
        held[row[: table.keys]] = row
        return ("insert", table.name, (row,))

    def _other(self, table: Declared, key: Row) -> Row:
        """Another row of a key."""
        return (*self.held[table.name][key][: table.keys], *self.row(table)[table.keys :])

    def _delete(self, table: Declared, keys: list[Row]) -> Operation:
        rows = tuple(self.held[table.name].pop(key) for key in keys)
        if table.keys and self.random.random() < 0.5:
            rows = tuple(row[: table.keys] if table.keys > 1 or isinstance(row[0], tuple) else row[0] for row in rows)
        return ("delete", table.name, rows)

    def row(self, declared: Declared) -> Row:
        """A row of a collection."""
        values = tuple(self._value(type_, number < declared.keys) for number, type_ in enumerate(declared.types))
        return ("n1", *values[1:]) if declared.kind == "channel" else values

    def _value(self, type_: str, key: bool) -> Any:
        random = self.random
        match type_:
            case "i" | "<" | ">":
                return random.randrange(self.domain)
            case "s":
                return random.choice(("a", "b", "b a b", "a a", "", "c b"))
            case "f":
                return float(random.choice(PRIMES))
            case "u":
                return deepcopy(random.choice(self.source.user_values))  # equal, but not the same object
            case "S":
                return random.choice([random.randrange(self.domain), frozenset(random.choices(range(5), k=2))])
            case "B":
                return random.random() < 0.5
            case "G":
                return Bag(random.choices(range(3), k=random.randint(1, 3)))
            case "P":
                return Map({random.randint(0, 3): random.randint(0, 4)})
            case "n" if random.random() < 0.2 and not key:
                return NAN
            case "T" if random.random() < 0.06 and not key:
                return random.choice(ODD_TIMES)
            case "t" | "T":
                near = random.choice([self.now, self.now, self.first, 0])
                return random.choice([round(near + random.randint(-5, 20) / 10, 1), int(near) + random.randint(-1, 3)])
        return random.choice(MIXED if key else self.mixed)
