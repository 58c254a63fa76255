"""Random programs of request handlers, each with a twin in plain Python that serves one request at a time.

A request is `(channel, who, k, v)`. The twin is the oracle, so it uses nothing of bloompy. To cover a new form of rule, add it to `EFFECTS`
or `GUARDS`, together with its meaning for a single request. The rules in `SEQUELS` need no request, and finish what a handler has begun.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field
from itertools import permutations
from random import Random
from typing import NamedTuple

CHANNELS = ("first", "second")
DECLARATIONS = """
from bloompy import *

class Messages(Bloom):
    first = channel("@to, who, k, v")
    second = channel("@to, who, k, v")
    reply = channel("@to, what, k, v")

class Server(Messages):
    {batch}
    {total}
    stored = table("k -> v", default=0, durable=True)
    member = table("k, who", durable=True)
    logged = table("k, v", durable=True)
    whole = scratch("who, k, v")
    keys = scratch("k")
"""


@dataclass
class State:
    """The tables of a server, and the replies that it has sent, as (receiver, what, k, v)."""

    total: int = 0
    stored: dict = field(default_factory=dict)
    member: set = field(default_factory=set)
    logged: set = field(default_factory=set)
    replies: Counter = field(default_factory=Counter)

    def tables(self):
        return self.total, frozenset(self.stored.items()), frozenset(self.member), frozenset(self.logged)

    def outcome(self):
        return self.tables(), frozenset(self.replies.items())


class Request(NamedTuple):
    channel: str
    who: str
    k: int
    v: int


class Effect(NamedTuple):
    """Statements for the request `m` from the channel `CHANNEL`, and what they do to the new state, given the old one.

    A handler has at most one effect for each `target`, so that its statements never conflict.
    """

    target: str
    text: str
    apply: Callable[[State, State, Request], object]


class Sequel(NamedTuple):
    """Rules without a request, which go on with the row `(m.k, m.v)` that a handler has left in `todo`.

    `apply` changes the state as the handler has left it.
    """

    declarations: tuple[str, ...]
    methods: tuple[tuple[str, ...], ...]
    apply: Callable[[State, Request], object]

    @property
    def text(self) -> str:
        return " ".join(line for method in self.methods for line in method)


class Guard(NamedTuple):
    text: str
    holds: Callable[[State, Request], bool]


def replying(what, value):
    return lambda old, new, m: new.replies.update([(m.who, what, m.k, value(old, m))])


EFFECTS = [
    Effect("total", "self.total <+- (self.total.n + m.v,)", lambda old, new, m: setattr(new, "total", old.total + m.v)),
    Effect("total", "self.total <+- (m.v,)", lambda old, new, m: setattr(new, "total", m.v)),
    Effect("stored", "self.stored <+- (m.k, self.stored[m.k].v + 1)", lambda old, new, m: new.stored.update({m.k: old.stored.get(m.k, 0) + 1})),
    Effect("stored", "self.stored <+- (m.k, m.v)", lambda old, new, m: new.stored.update({m.k: m.v})),
    Effect("stored", "self.stored <- (m.k,)", lambda old, new, m: new.stored.pop(m.k, None)),
    Effect("member", "self.member <+ (m.k, m.who)", lambda old, new, m: new.member.add((m.k, m.who))),
    Effect("member", "self.member <- (m.k, m.who)", lambda old, new, m: new.member.discard((m.k, m.who))),
    Effect("logged", "self.logged <= (m.k, m.v)", lambda old, new, m: new.logged.add((m.k, m.v))),
    Effect("logged", "self.logged <+ (m.k, len(self.member(k=m.k)))", lambda old, new, m: new.logged.add((m.k, sum(k == m.k for k, _ in old.member)))),
    Effect("echo", "self.reply <~ (m.who, 'echo', m.k, m.v)", replying("echo", lambda old, m: m.v)),
    Effect("echo", "self.reply <~ (m.who, 'echo', m.k, 0)", replying("echo", lambda old, m: 0)),
    Effect("read", "self.reply <~ (m.who, 'read', m.k, self.stored[m.k].v)", replying("read", lambda old, m: old.stored.get(m.k, 0))),
    Effect("read", "self.reply <~ (m.who, 'read', m.k, self.total.n)", replying("read", lambda old, m: old.total)),
    Effect("count", "self.reply <~ (m.who, m.v, m.k, len(self.CHANNEL(k=m.k)))", lambda old, new, m: new.replies.update([(m.who, m.v, m.k, 1)])),
    Effect("view", "self.whole <= (m.who, m.k, m.v)", replying("view", lambda old, m: m.v)),
    Effect("keys", "self.keys <= (m.k,)", lambda old, new, m: new.replies.update([("a", "key", m.k, 0)])),
]
READERS_OF_VIEWS = {
    "view": "self.reply <~ ((w.who, 'view', w.k, w.v) for w in self.whole)",
    "keys": "self.reply <~ (('a', 'key', x.k, 0) for x in self.keys)",
}
GUARDS = [
    Guard("m.v > 1", lambda old, m: m.v > 1),
    Guard("m.k not in self.stored", lambda old, m: m.k not in old.stored),
    Guard("self.stored[m.k].v < m.v", lambda old, m: old.stored.get(m.k, 0) < m.v),
    Guard("not self.member(k=m.k)", lambda old, m: all(k != m.k for k, _ in old.member)),
    Guard("len(self.member) < 2", lambda old, m: len(old.member) < 2),
    Guard("self.total.n == 0", lambda old, m: old.total == 0),
]


def add_to_stored(state, m):
    state.stored[m.k] = state.stored.get(m.k, 0) + m.v


TODO = 'todo = table("k, v", durable=True)'
ADD_TO_STORED = "    self.stored <+- (t.k, self.stored[t.k].v + t.v)"
SEQUELS = {
    "table": Sequel((TODO,), (("for t in self.todo:", ADD_TO_STORED, "    self.todo <- t"),), add_to_stored),
    "scratch": Sequel(('todo = scratch("k, v")',), (("for t in self.todo:", ADD_TO_STORED),), add_to_stored),
    "view": Sequel(
        (TODO, 'due = scratch("k, v")'),
        (("self.due <= self.todo",), ("for t in self.due:", ADD_TO_STORED, "    self.todo <- t")),
        add_to_stored,
    ),
    "chain": Sequel(
        (TODO, 'doing = table("k, v", durable=True)'),
        (("for t in self.todo:", "    self.doing <+ t", "    self.todo <- t"), ("for t in self.doing:", ADD_TO_STORED, "    self.doing <- t")),
        add_to_stored,
    ),
    "total": Sequel(
        (TODO,),
        (("for t in self.todo:", "    self.total <+- (self.total.n * 2 + t.v,)", "    self.todo <- t"),),
        lambda state, m: setattr(state, "total", state.total * 2 + m.v),
    ),
    "send": Sequel(
        (TODO,),
        (("for t in self.todo:", "    self.reply <~ ('a', 'done', t.k, len(self.logged(k=t.k)))", "    self.todo <- t"),),
        lambda state, m: state.replies.update([("a", "done", m.k, sum(k == m.k for k, _ in state.logged))]),
    ),
}


class Program:
    """A handler for each channel. With `by_key`, each request touches only the rows of its `k`, so that partitions can serve it.

    With `sequel`, each request also sets off these rules of `SEQUELS`.
    """

    def __init__(self, random: Random, by_key: bool = False, sequel: str | None = None) -> None:
        self.sequel = SEQUELS[sequel] if sequel else None

        def is_allowed(part):
            return not by_key or ("total" not in part.text and "len(self.member)" not in part.text)

        self.by_key = by_key
        self.handlers = {}
        for channel in CHANNELS:
            effects = {effect.target: effect for effect in random.sample([*filter(is_allowed, EFFECTS)], random.randint(1, 3))}
            guard = random.choice([*filter(is_allowed, GUARDS)]) if random.random() < 0.5 else None
            self.handlers[channel] = guard, list(effects.values())

    def source(self, batch: str = "") -> str:
        total = "" if self.by_key else 'total = table("-> n", default=0, durable=True)'
        lines = [DECLARATIONS.format(batch=batch and f"__batch__ = {batch!r}", total=total)]
        if self.sequel:
            lines += [f"    {declaration}" for declaration in self.sequel.declarations]
            handlers = [(f"self.todo <+ ((m.k, m.v) for m in self.{channel})",) for channel in CHANNELS]
            for number, method in enumerate([*handlers, *self.sequel.methods]):
                lines += ["    @rule", f"    def go_on_{number}(self):", *(f"        {line}" for line in method)]
        targets = set()
        for channel, (guard, effects) in self.handlers.items():
            # Each effect has its own method, because a method may not read a table after it has changed it.
            for effect in effects:
                lines += ["    @rule", f"    def serve_{channel}_{effect.target}(self):", f"        for m in self.{channel}:"]
                lines += [f"            if {guard.text}:"] if guard else []
                lines += [" " * (16 if guard else 12) + effect.text.replace("CHANNEL", channel)]
            targets.update(effect.target for effect in effects)
        for view in sorted(targets & READERS_OF_VIEWS.keys()):
            lines += ["    @rule", f"    def answer_{view}(self):", f"        {READERS_OF_VIEWS[view]}"]
        return "\n".join(lines) + "\n"

    def served_in_order(self, requests) -> State:
        state = State()
        for request in requests:
            guard, effects = self.handlers[request.channel]
            if guard is None or guard.holds(state, request):
                old = deepcopy(state)
                for effect in effects:
                    effect.apply(old, state, request)
            if self.sequel:
                self.sequel.apply(state, request)
        return state

    def served_in_any_order(self, requests) -> list[State]:
        return [self.served_in_order(order) for order in set(permutations(requests))]


def random_sequel(random: Random, by_key: bool = False) -> str | None:
    """Return the name of a sequel for half of the programs."""
    names = [name for name, sequel in SEQUELS.items() if not by_key or "total" not in sequel.text]
    return random.choice(names) if random.random() < 0.5 else None


def random_burst(random: Random, size: int) -> list[Request]:
    """Return requests with few different values, so that they often meet, and sometimes repeat."""
    channels = CHANNELS if random.random() < 0.5 else [random.choice(CHANNELS)]
    return [Request(random.choice(channels), random.choice("ab"), random.randrange(2), random.randint(1, 2)) for _ in range(size)]
