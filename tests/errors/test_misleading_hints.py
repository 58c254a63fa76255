"""The hint of a `MisleadingRule` says how to write each meaning, and following it gives that meaning.

The errors for names are in `tests/language/compiler/test_named_values.py`, and those for servers and flows are with their systems.
"""

from textwrap import indent

import pytest

from bloompy import exec_source
from bloompy.errors import MisleadingRule

pytestmark = pytest.mark.slow

HEAD = """
import dataclasses, time
from bloompy import *
from bloompy.std import ReliableDelivery

class Account(Row):
    name: str = key()
    balance: int = 0
    limit: int = 10

class Known(Bloom):
    user = table("name")
    ban = table("name -> active: bool")
    pair = table("a, b")
    swapped = table("b, a")
    vote = table("ballot: tuple")
    job = table("no -> ballot: tuple")
    account = table(Account)
    last = table("-> no", default=0)
    paused = table("-> on", default=False)
    peers = param(("x", "y"))
    ask = interface.input("name")
    out = table("value")
"""
ROWS = {
    "user": [("ann",), ("bob",), ("cy",)],
    "ban": [("ann", True), ("cy", False)],
    "pair": [(1, 2)],
    "swapped": [(2, 1)],
    "vote": [((7, "x"),)],
    "job": [(1, (7, "x"))],
    "account": [("ann", 5, 99)],
    "paused": [(False,)],
    "ask": [("ann",)],
}


def rules(body, members="", decorator="rule"):
    """Return the source of a class `P` with one method."""
    return f"class P(Known):\n{indent(members, '    ')}\n    @{decorator}\n    def method(self):\n{indent(body, ' ' * 8)}\n"


def values_of(source):
    """Return the values in `out` after the first tick, or after the second if the first one has changed a table."""
    program = exec_source(HEAD + source)["P"]()
    for name, rows in ROWS.items():
        getattr(program, name).insert(*rows)
    program.tick()
    if not program.out:
        program.tick()
    return {value for (value,) in program.out}


def substituted(template, refused, *meanings):
    """Return a case in which the refused text and each remedy take the place of `§`."""
    return template.replace("§", refused), [(phrase, template.replace("§", remedy), values) for phrase, remedy, values in meanings]


USERS_IF = rules("self.out <= (u.name for u in self.user if §)")
WRITER = "class {0}(Known):\n    {1} = table('id')\n    @rule\n    def note_{0}(self): self.{1} <= '{0}'\n"
SERVICE = "class Service(Bloom):\n    put = interface.input('x')\n    got = interface.output('x')\n"
ECHO = "class Echo(Service):\n    @rule\n    def echo(self): self.got <= self.put\n"
NOTE = "def note(self, value):\n    self.out <= (value,)"

CASES = {
    "a lookup under not": substituted(
        USERS_IF,
        "not self.ban[u].active",
        ("`u in self.ban and …`", "u in self.ban and not self.ban[u].active", {"cy"}),
        ("`u not in self.ban or …`", "u not in self.ban or not self.ban[u].active", {"bob", "cy"}),
    ),
    "a lookup with a default": substituted(
        rules("self.level <= [('ann', 1)]\nself.out <= (u.name for u in self.user if not self.level[u].n)", "level = table('name -> n'§)"),
        "",
        ("declare level with a default=", ", default=0", {"bob", "cy"}),
    ),
    "a lookup before or": substituted(
        rules("self.out <= (f'{u.name} {§}' for u in self.user)"),
        "self.ban[u].active or None",
        ("`… if u in self.ban else …`", "(self.ban[u].active or None) if u in self.ban else 0", {"ann True", "bob 0", "cy None"}),
    ),
    "a lookup above else": substituted(
        rules("for u in self.user:\n    if §:\n        pass\n    else:\n        self.out <= u"),
        "self.ban[u].active",
        ("`u in self.ban and …`", "u in self.ban and self.ban[u].active", {"bob", "cy"}),
        ("`u not in self.ban or …`", "u not in self.ban or self.ban[u].active", {"cy"}),
    ),
    "a lookup in all": substituted(
        rules("self.out <= (all(§ for u in self.user if u.name != 'cy'),)"),
        "self.ban[u].active",
        ("`u in self.ban and …`", "u in self.ban and self.ban[u].active", {False}),
        ("`u not in self.ban or …`", "u not in self.ban or self.ban[u].active", {True}),
    ),
    "a lookup in an invariant": substituted(
        rules("(u for u in self.user if §)", decorator="invariant"),
        "self.ban[u].active is None",
        ("`u in self.ban and …`", "u in self.ban and self.ban[u].active is None", set()),
    ),
    "the maximum of no rows under not": substituted(
        rules("self.out <= (u.name for u in self.user if not max((a.balance for a in self.account(u))§) > 0)"),
        "",
        ("pass default=", ", default=0", {"bob", "cy"}),
    ),
    "a row as a value": substituted(
        rules("self.out <= (u.name for u in self.user for b in self.ban if § == b.name)"),
        "u",
        ("u.name", "u.name", {"ann", "cy"}),
        ("tuple(u)", "tuple(u)", set()),
    ),
    "a row as a condition": substituted(
        USERS_IF,
        "self.ban[u]",
        ("self.ban[u].active", "self.ban[u].active", {"ann"}),
        ("test with `in`", "u in self.ban", {"ann", "cy"}),
    ),
    "a selection of a flag": substituted(
        USERS_IF,
        "self.ban(u)",
        ("self.ban[key].active", "self.ban[u].active", {"ann"}),
        ("`key in self.ban`", "u in self.ban", {"ann", "cy"}),
    ),
    "a flag": substituted(
        rules("if §:\n    self.out <= 1"), "self.paused", ("self.paused.on", "self.paused.on", set()), ("`() in self.paused`", "() in self.paused", {1})
    ),
    "a key for a table without one": substituted(
        USERS_IF, "u in self.paused", ("self.paused.on", "self.paused.on", set()), ("`() in self.paused`", "() in self.paused", {"ann", "bob", "cy"})
    ),
    "is": substituted(rules("self.out <= (u.name for u in self.user for a in self.ask if u § a)"), "is", ("u == a", "==", {"ann"})),
    "a forgotten len": substituted(USERS_IF, "self.ban(u) == 1", ("len(…)", "len(self.ban(u)) == 1", {"ann", "cy"})),
    "a key in another order": substituted(
        rules("self.out <= (§ in self.swapped for p in self.pair)"), "p", ("(p.b, p.a)", "(p.b, p.a)", {True}), ("tuple(p)", "tuple(p)", {False})
    ),
    "a row as the value of a key": substituted(
        rules("self.out <= (§ in self.vote for j in self.job)"), "j", ("j.ballot", "j.ballot", {True}), ("tuple(j)", "tuple(j)", {False})
    ),
    "a copy in another order": substituted(
        rules("self.copy <= §\nself.out <= (c.a for c in self.copy)", "copy = scratch('b, a')"),
        "self.pair",
        ("(row(x) for x in self.pair)", "(row(x) for x in self.pair)", {1}),
        ("((x.a, x.b) for x in self.pair)", "((x.a, x.b) for x in self.pair)", {2}),
    ),
    "a row that gives no column": substituted(
        rules("self.out <= (§)"),
        "row(self.ban[u], value=u.name) for u in self.user",
        ("leave it out", "row(value=u.name) for u in self.user", {"ann", "bob", "cy"}),
        ("`if u in self.ban`", "row(value=u.name) for u in self.user if u in self.ban", {"ann", "cy"}),
    ),
    "a position in a temporary": substituted(
        rules("names = (u.name for u in self.user)\nself.out <= (§,)"),
        "names[0].name",
        ("sorted(x.name for x in names)[0]", "sorted(x.name for x in names)[0]", {"ann"}),
        ("`0 in names`", "0 in names", {False}),
    ),
    "a tuple as one row": substituted(
        rules("self.out <= §"),
        "self.peers",
        ("(x for x in self.peers)", "(x for x in self.peers)", {"x", "y"}),
        ("(self.peers,)", "(self.peers,)", {("x", "y")}),
    ),
    "a reset default": substituted(
        rules("self.account <+- (row(§) for a in self.ask)\nself.out <= (a.limit for a in self.account if a.balance == 6)"),
        "a, balance=self.account[a].balance + 1",
        ("pass the old row", "self.account[a], balance=self.account[a].balance + 1", {99}),
        ("limit=10", "a, balance=self.account[a].balance + 1, limit=10", {10}),
    ),
    "a read below its change": substituted(
        rules("for a in self.ask:\n    §"),
        "self.last <+- (self.last.no + 1,); self.out <= (self.last.no,)",
        ("the old rows", "no = self.last.no; self.last <+- (no + 1,); self.out <= (no,)", {0}),
        ("the new value", "no = self.last.no + 1; self.last <+- (no,); self.out <= (no,)", {1}),
    ),
    "a lost change": (
        rules("queue = list(self.peers)\nself.out <= (queue.pop() + queue.pop(),)"),
        [("into a helper method", rules("self.out <= (self.both(),)", "def both(self):\n    queue = list(self.peers)\n    return queue.pop() + queue.pop()"), {"yx"})],
    ),
    "an endless send": substituted(
        rules("self.net.send <= (('b', 1, u.name) §", "net = module(ReliableDelivery)\nbeat = periodic(1)"),
        "for u in self.user if u.name == 'ann')",
        ("from an input", "for u in self.ask)", set()),
        ("delete their cause", "for u in self.user if u.name == 'ann')\n        self.user <- (s[2] for s in self.net.sent)", set()),
        ("join with a periodic", "for _ in self.beat for u in self.user if u.name == 'ann')", set()),
    ),
    "a division by a count of other nodes": substituted(
        rules("self.share <= ((l.node, 1 / len(self.link(node=l.to))) for l in self.link §)", "link = table('@node, to')\nshare = scratch('@node, part')"),
        "",
        ("check that it is not 0", "if len(self.link(node=l.to)) != 0", set()),
    ),
    "a table in two bases": (
        WRITER.format("A", "seen") + WRITER.format("B", "seen") + "class P(A, B): pass",
        [
            ("rename", WRITER.format("A", "seen") + WRITER.format("B", "heard") + rules("self.out <= self.seen").replace("Known", "A, B"), {"A"}),
            (
                "again in P",
                WRITER.format("A", "seen") + WRITER.format("B", "seen") + rules("self.out <= self.seen", "seen = table('id')").replace("Known", "A, B"),
                {"A", "B"},
            ),
        ],
    ),
    "an abstract module": substituted(
        SERVICE + ECHO + rules("self.service.put <= self.ask\nself.out <= self.service.got", "service = module(§)"),
        "Service",
        ("a subclass of Service", "Echo", {"ann"}),
    ),
    "an uncalled helper": substituted(rules("§", NOTE), "pass", ("call self.note(…)", "self.note(1)", {1})),
    "a function that reads the clock": (
        "def timed(x): return x + 0 * int(time.time())\n" + rules("self.out <= (timed(1),)"),
        [
            ("self.now", rules("self.out <= (self.now > 0,)"), {True}),
            ('__deterministic__ = "timed"', "def timed(x): return x + 0 * int(time.time())\n" + rules("self.out <= (timed(1),)", "__deterministic__ = 'timed'"), {1}),
        ],
    ),
    "a function that shows the order of a set": substituted(
        "def first(names): return next(iter(§))\n" + rules("self.out <= (first({u.name for u in self.user}),)"),
        "names",
        ("sorted(names)", "sorted(names)", {"ann"}),
    ),
    "a stored key with its own equality": substituted(
        "@dataclasses.dataclass(frozen=True)\nclass Tag:\n    name: str\n    §\n"
        + rules("self.tags <= [Tag('a', 1), Tag('a', 2)]\nself.out <= (len(self.tags),)", "tags = table('tag: Tag', durable=True)"),
        "note: int\n    def __eq__(self, other): return self.name == other.name",
        ("field(compare=False)", "note: int = dataclasses.field(compare=False)", {1}),
    ),
}


@pytest.mark.filterwarnings("ignore:.* both see the old")
@pytest.mark.parametrize("title", CASES)
def test_each_meaning_in_the_hint_works(title):
    refused, meanings = CASES[title]
    with pytest.raises(MisleadingRule) as caught:
        values_of(refused)
    for phrase, remedy, values in meanings:
        assert phrase in caught.value.hint
        assert values_of(remedy) == values, phrase
