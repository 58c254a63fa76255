"""Random services, each in two versions. A reply echoes the token of its request, but a call cannot match by that column."""

from __future__ import annotations

from random import Random
from typing import NamedTuple

from bloompy.language.compiler.source_lookup import exec_source
from tests.misleading import misleading_rules_accepted

AT_ONCE, NEXT_TICK, LOOPBACK, TIMER, NEVER, DEAD_LETTER = range(6)
"""The values of the column `way`, which says how the service answers a request."""

_RULES = {
    AT_ONCE: ["self.reply <~ (row(r, echo=r.token, padding='x' * r.size) for r in self.request if r.way == {way})"],
    NEXT_TICK: [
        "self.soon <+ (row(r) for r in self.request if r.way == {way})",
        "self.reply <~ (row(s, echo=s.token, padding='') for s in self.soon)",
    ],
    LOOPBACK: [
        "self.again <~ (row(r) for r in self.request if r.way == {way})",
        "self.reply <~ (row(a, echo=a.token, padding='') for a in self.again)",
    ],
    TIMER: [
        "self.due <+ (row(r, at=self.now + {late_s}) for r in self.request if r.way == {way})",
        "self.reply <~ (row(d, echo=d.token, padding='') for b in self.beat for d in self.due if d.at <= self.now)",
        "self.due <- (d for b in self.beat for d in self.due if d.at <= self.now)",
    ],
}

_TEXT = """
from bloompy import Bloom, channel, loopback, periodic, row, rule, scratch, table


class Wire(Bloom):
    __batch__ = "all"

    request = channel("@server, {request_columns}")
    reply = channel("@client, {reply_columns}, padding")


class First(Wire):
    effect = table("account, token -> times", default=0)
    kept = table("account, token -> payload")
    soon = scratch("client, account, no, token")
    again = loopback("client, account, no, token")
    due = table("client, account, no, token, at")
    beat = periodic({beat_s})

    @rule
    def counting(self):
        self.effect <+- ((r.account, r.token, self.effect[r.account, r.token].times + 1) for r in self.request
                         if 1 // ({dead_letter} - r.way) >= 0)
        self.kept <+- ((r.account, r.token, r.payload) for r in self.request if r.payload)

    @rule
    def answering(self):
{rules}


class Second(First):
    seen = table("account")

    @rule
    def seeing(self):
        self.seen <+ ((r.account,) for r in self.request)
"""


class Service(NamedTuple):
    """A random service. `ways` are the values of `way` that get a reply."""

    text: str
    wire: type
    versions: tuple[type, type]
    ways: tuple[int, ...]


def random_service(seed):
    random = Random(f"service {seed}")
    ways = (AT_ONCE,) if random.random() < 0.4 else tuple(random.sample(list(_RULES), random.randint(1, 4)))
    late_s = random.choice([0.0, 0.5, 2.0])
    rules = [f"        {rule.format(way=way, late_s=late_s)}" for way in ways for rule in _RULES[way]]
    request_columns = random.sample(["client", "account", "no", "token", "way", "payload", "size"], 7)
    # Without `no`, all replies for one account look the same.
    reply_columns = ", ".join(random.choice([["account"], ["account"], ["account", "no"], ["no", "account"]]))
    text = _TEXT.format(
        request_columns=", ".join(request_columns),
        reply_columns=reply_columns + random.choice([", echo", " -> echo"] if ways == (AT_ONCE,) else [", echo"]),
        beat_s=random.choice([0.2, 0.9]),
        dead_letter=DEAD_LETTER,
        rules="\n".join(rules),
    )
    with misleading_rules_accepted():
        names = exec_source(text, name="<random service>")
    return Service(text, names["Wire"], (names["First"], names["Second"]), ways)
