"""Seeded random programs for the judge. Their rules are small, but together they use all that a tick can do."""

from __future__ import annotations

import re
from functools import lru_cache
from random import Random

from attrs import frozen

from bloompy import Bloom, exec_source
from tests.misleading import misleading_rules_accepted
from tests.random.user_classes import VALUE_TYPES
from tests.runtime.one_input_programs import can_fire

HEAD = """
from bloompy import Bloom, agg, bootstrap, channel, expired, interface, invariant, loopback, param, periodic, rule, scratch, table

class {name}(Bloom):
    peer = param("")
    others = param(())
    amount = param(1)
"""

COLLECTIONS = {
    "put": 'interface.input("a")',
    "told": 'channel("@to, a")',
    "passed": 'channel("@to, a")',
    "hello": 'channel("@to, who")',
    "again": 'loopback("a")',
    "booting": 'scratch("a")',
    "seen": 'table("a")',
    "later": 'table("a")',
    "names": 'table("who")',
    "last": 'table("-> a")',
    "hits": 'table("-> n: int", default=0)',
    "most": 'table("-> a: lmax")',
    "kept": 'table("a", durable=True)',
    "epoch": 'table("-> n: int", default=0, durable=True)',
    "stamp": 'table("-> at")',
    "beat": "periodic(1)",
    "heard": 'table("a", ttl_s=1)',
    "lease": 'table("-> a", ttl_s=2)',
    "grant": 'table("a", ttl_s=1, durable=True)',
    "gone": "expired(heard)",
    "order": 'channel("@to, value: Value")',
    "orders": 'table("value: Value")',
    "journal": 'table("value: Value", durable=True)',
    "current": 'table("-> value: Value", default=VALUES[2], durable=True)',
    "tally": 'table("value: Value -> n: int", default=0)',
    "request": 'channel("@to, client, id -> a")',
    "reply": 'channel("@client, id -> a")',
    "owed": 'scratch("client, id")',
    "wish": 'interface.input("to, client, id -> a")',
    "view": 'scratch("k -> a")',
    "outcome": 'interface.output("id -> a")',
    "touch": 'scratch("a")',
    "over": 'scratch("a")',
    "due": 'table("a -> at")',
    "backup": 'table("a -> at")',
    "latest": 'table("a -> at: lmax")',
    "marks": 'table("a, at")',
    "copied": 'scratch("a -> at")',
    "dated": 'channel("@to, a, at")',
}
"""A program declares only those collections that its rules name, and the first few."""

SOFT_TABLES = frozenset(name for name, declaration in COLLECTIONS.items() if "ttl_s" in declaration)

TIME_COLUMNS = {"stamp": 0, "due": 1, "backup": 1, "latest": 1, "marks": 1}
"""The position of the column `at` in each table that has one. Programs store times nowhere else."""


def without_time(table: str, row: tuple) -> tuple:
    """Return all columns of a row that hold no time."""
    return tuple(value for position, value in enumerate(row) if position != TIME_COLUMNS.get(table))


ALWAYS_DECLARED = ("put", "told", "seen", "last")

# A theme is a list of statements that belong together. Values stay between 0 and 3, so most models are finite.

GROUP_COMMIT = ["self.kept <= (p.a for p in self.put)", "self.again <~ (p.a for p in self.put)", "self.kept <= (3 for _ in self.again)"]

RELAY = ["self.passed <~ ((self.peer, t.a) for t in self.told)", "self.seen <= (p.a for p in self.passed)"]

COUNTING = "self.hits <+- (min(self.hits.n + 1, 3) for _ in self.told)"

BOOTING = "bootstrap: self.booting <= (1,)"

GREETING = [BOOTING, "self.told <~ ((name, 2) for _ in self.booting for name in self.others)"]

SENDING = [
    ["self.told <~ ((self.peer, p.a) for p in self.put)"],
    ["self.told <~ ((self.peer, p.a) for p in self.put)"],
    ["self.told <~ ((name, p.a) for p in self.put for name in self.others)"],
    ["self.told <~ ((self.peer, 1) for _ in self.put)"],
    ["self.told <~ ((self.peer, self.amount) for _ in self.put)"],
    ["self.kept <= (p.a for p in self.put)", "self.told <~ ((name, k.a) for k in self.kept for name in self.others)"],
    ["self.kept <+ (p.a for p in self.put)", "self.told <~ ((self.peer, p.a) for p in self.put)"],
    [*GROUP_COMMIT, "self.told <~ ((self.peer, p.a) for p in self.put)"],
    ["self.later <= (p.a for p in self.put)", "self.told <~ ((self.peer, x.a) for x in self.later)"],
]

STORING = [
    ["self.seen <= (t.a for t in self.told)"],
    ["self.seen <= (t.a for t in self.told)"],
    ["self.most <= (t.a for t in self.told)"],
    RELAY,
    RELAY,
    ["self.hello <~ ((self.peer, self.me) for _ in self.put)", "self.names <= (h.who for h in self.hello)"],
    ["self.seen <= (self.amount for _ in self.told)"],
]
"""The order of the messages does not matter to these rules."""

REACTING = [
    ["self.last <+- (t.a for t in self.told)"],
    ["self.seen <+ (t.a for t in self.told if not self.seen)"],
    [COUNTING],
    ["self.passed <~ ((self.peer, t.a) for t in self.told)", "self.last <+- (p.a for p in self.passed)"],
    ["self.kept <= (t.a for t in self.told)"],
    ["self.kept <+ (t.a for t in self.told)", "self.passed <~ ((self.peer, k.a) for k in self.kept)", "self.seen <= (p.a for p in self.passed)"],
    ["self.later <+ (t.a for t in self.told)", "self.seen <+ (x.a for x in self.later)"],
    ["self.again <~ (t.a for t in self.told)", "self.seen <= (g.a for g in self.again)"],
]

EXTRAS = [
    *STORING,
    *REACTING,
    ["self.seen <- (p.a for p in self.put)"],
    ["self.seen <= (3 for t in self.told for p in self.put if t.a != p.a)"],
    ["self.seen <= (3 for t in self.told for u in self.told if t.a < u.a)"],
    ["self.again <~ (p.a for p in self.put)", "self.kept <= (g.a for g in self.again)", "self.told <~ ((self.peer, 0) for _ in self.again)"],
    ["self.again <~ (p.a for p in self.put)", "self.again <~ (g.a - 1 for g in self.again if g.a > 0)", "self.last <+- (g.a for g in self.again)"],
    ["self.passed <~ ((self.me, t.a) for t in self.told)", "self.later <= (p.a for p in self.passed if not self.told)"],
    ["self.passed <~ ((self.peer, s.a) for _ in self.put for s in self.seen)", "self.last <+- (p.a for p in self.passed)"],
    ["self.last <+- (int(self.rand * 2) for _ in self.put)"],
    ["self.last <+- (t.a for t in self.told)", "self.later <= (t.a for t in self.told if self.rand > 0.5)"],
    ["self.again <~ (int(self.rand * 2) for _ in self.put)", "self.later <= (2 * g.a + int(self.rand * 2) for g in self.again)"],
    ["self.later <= (2 // t.a for t in self.told)"],
    ["self.later <= (2 // p.a for p in self.put)"],
    ["self.later <= (2 // (t.a - s.a) for t in self.told for s in self.last)"],
    ["self.last <= (t.a for t in self.told)"],
    GREETING,
    [*GREETING, COUNTING, "self.later <= (2 // self.hits.n for _ in self.put)"],
    ["bootstrap: self.seen <= (2,)"],
    [BOOTING, "self.epoch <+- (min(self.epoch.n + 1, 3) for _ in self.booting)", "self.told <~ ((self.peer, e.n) for e in self.epoch)"],
    ["bootstrap: self.last <+ (int(self.rand * 2),)"],
]

TIMED = [
    ["self.heard <+ (t.a for t in self.told)", "self.later <= (h.a for _ in self.beat for h in self.heard)"],
    ["self.heard <= (t.a for t in self.told)", "self.later <= (h.a for _ in self.beat for h in self.heard)"],
    ["self.heard <= (p.a for p in self.put)", "self.told <~ ((self.peer, g.a) for g in self.gone)"],
    ["self.heard <= (t.a for t in self.told)", "self.later <= (g.a for g in self.gone)"],
    ["self.lease <+- (t.a for t in self.told)", "self.later <= (p.a for p in self.put if not self.lease)"],
    ["self.told <~ ((self.peer, 1) for b in self.beat if b.no == 1 and self.seen)"],
    ["self.later <= (s.a for _ in self.beat for s in self.seen)", "self.seen <- (s.a for _ in self.beat for s in self.seen)"],
    ["self.grant <= (p.a for p in self.put)", "self.told <~ ((self.peer, g.a) for b in self.beat for g in self.grant if b.no == 1)"],
    ["self.heard <= (t.a for t in self.told)", "self.last <+- (g.a for g in self.gone)"],
    ["self.kept <= (b.no for b in self.beat if b.no < 3)"],
    ["self.later <= (3 for _ in self.beat for _t in self.told)"],
]

READING_THE_CLOCK = [
    ["self.stamp <+- (self.now for _ in self.told)", "self.later <= (3 for _ in self.beat for s in self.stamp if self.now - s.at > 1)"],
    ["self.later <= (t.a for t in self.told if self.now >= 1)", "self.seen <- (0 for _ in self.beat)"],
]

INVARIANTS = [
    ["invariant: ((s.a, o.a) for s in self.seen for o in self.seen if s.a < o.a)"],
    ["invariant: (s for s in self.seen if s.a == 3)"],
    ["invariant: (s for s in self.later if s.a == 2)"],
    ["invariant: (t for t in self.told for u in self.told if t.a < u.a)"],
    ["cluster: ((s.a, o.a) for s in self.seen for o in self.seen if s.a + 1 < o.a)"],
    ["cluster: ((s.a, o.a) for s in self.last for o in self.last if s.a < o.a)"],
]

DEFERRING = [
    ["self.kept <+ (t.a for t in self.told)"],
    ["self.kept <+ (t.a for t in self.told)", "self.kept <- (p.a for p in self.put)"],
    ["self.kept <+ (p.a for p in self.put)", "self.kept <+ (t.a for t in self.told)"],
    ["self.later <+ (t.a for t in self.told)", "self.kept <+ (x.a for x in self.later)"],
]

CONSTRAINING = [
    ["self.view <= ((k.a, 2 // k.a) for k in self.kept)"],
    ["self.view <= ((k.a, 2 // (k.a - 1)) for k in self.kept)"],
    ["self.view <= ((0, k.a) for k in self.kept)"],
    ["invariant: (k for k in self.kept if k.a == 1)"],
    ["invariant: ((k.a, o.a) for k in self.kept for o in self.kept if k.a < o.a)"],
]
"""These rules cannot bear some of the rows that `DEFERRING` leaves for later ticks."""

# These themes use the classes of `tests/random/user_classes.py`. `value_of` can put an address inside a value.

SENDING_CLASSES = [
    ["self.order <~ ((self.peer, value_of(p.a)) for p in self.put)"],
    ["self.order <~ ((self.peer, value_of(p.a + 1, self.me)) for p in self.put)"],
    ["self.order <~ ((name, value_of(p.a, self.me)) for p in self.put for name in self.others)"],
    ["self.order <~ ((self.peer, value) for p in self.put for value in {value_of(p.a + 1, self.me), value_of(p.a + 2, self.me)})"],
    ["self.journal <= ((value_of(n),) for p in self.put for n in (0, p.a))", "self.order <~ ((self.peer, j.value) for j in self.journal)"],
    ["self.order <~ ((self.peer, self.current.value) for _ in self.put)"],
    # The receiver gets one address inside a value, and one as a text. Whether these are equal must survive a renaming.
    [
        "self.order <~ ((self.peer, value_of(0, self.me)) for _ in self.put)",
        "self.hello <~ ((self.peer, self.me) for _ in self.put)",
        "self.names <+ (h.who for h in self.hello if not self.names)",
        "self.orders <+ ((o.value,) for o in self.order if not self.orders)",
    ],
]

RECEIVING_CLASSES = [
    ["self.orders <= ((o.value,) for o in self.order)"],
    ["self.journal <= ((o.value,) for o in self.order)"],
    ["self.orders <+ ((o.value,) for o in self.order if not self.orders)"],
    ["self.current <+- ((o.value,) for o in self.order)", "self.seen <= (3 for o in self.order if o.value == self.current.value)"],
    ["self.tally <+- ((o.value, min(self.tally[o.value].n + 1, 2)) for o in self.order)"],
    ["self.journal <+ ((o.value,) for o in self.order)", "self.seen <= (2 for o in self.order for j in self.journal if o.value == j.value)"],
    ["self.seen <= (n for o in self.order for n in range(4) if o.value == value_of(n, self.peer))"],
    # This treats one node differently, although the rule has its name only inside a value.
    ["self.seen <= (1 for o in self.order if o.value in FAVOURITES)"],
]

SECTIONS = {"bootstrap": "@bootstrap", "rule": "@rule", "invariant": "@invariant", "cluster": '@invariant(scope="cluster")'}


@frozen
class Programs:
    """Two classes with the same collections. Most nodes run `common`, and the last node of a cluster may run `special`."""

    common: type[Bloom]
    special: type[Bloom]
    collections: tuple[str, ...]
    source: str

    @property
    def tables(self) -> list[str]:
        return [name for name in self.collections if COLLECTIONS[name].startswith("table")]

    @property
    def takes_one_input(self) -> bool:
        return '__batch__ = "all"' not in self.source

    @property
    def reads_clock(self) -> bool:
        return "self.now" in self.source

    @property
    def depends_on_time(self) -> bool:
        return "beat" in self.collections or not SOFT_TABLES.isdisjoint(self.collections)


@lru_cache(maxsize=8)
def random_programs(number: int) -> Programs:
    """Return the programs with this number."""
    random = Random(f"programs {number}")
    return compiled(*_random_statements(random))


@lru_cache(maxsize=8)
def random_programs_with_classes(number: int) -> Programs:
    """Return programs that send and store instances of the user's classes."""
    random = Random(f"programs with classes {number}")
    themes = [random.choice(SENDING_CLASSES), *random.sample(RECEIVING_CLASSES, 2)]
    if random.random() < 0.35:
        themes.append(random.choice(INVARIANTS))
    statements = [statement for theme in themes for statement in theme]
    header = VALUE_TYPES[number % len(VALUE_TYPES)].header + '\nFAVOURITES = (value_of(1, "x"), value_of(2, "x"))\n'
    return compiled(statements, statements, header)


@lru_cache(maxsize=8)
def random_programs_with_one_input(number: int) -> Programs:
    """Return programs whose ticks take one input each."""
    random = Random(f"programs with one input {number}")
    statements = _random_statements(random)
    programs = compiled(*statements, batch=None)
    # The default refuses a rule that joins two inputs, and "message" doesn't.
    return programs if number % 2 and all(map(can_fire, (programs.common, programs.special))) else compiled(*statements, batch="message")


@lru_cache(maxsize=8)
def random_programs_with_constraints(number: int) -> Programs:
    """Return programs whose views and invariants refuse some input."""
    random = Random(f"programs with constraints {number}")
    statements = [statement for themes in (SENDING, STORING + REACTING, DEFERRING, CONSTRAINING) for statement in random.choice(themes)]
    return compiled(statements, statements)


def _random_statements(random: Random) -> tuple[list[str], list[str]]:
    """Return the statements of the common class, and those of the special class."""
    if random.random() < 0.2:
        themes = [random.choice(SENDING), random.choice(STORING), random.choice(STORING)]
    else:
        themes = [random.choice(SENDING), random.choice(STORING + REACTING), *random.sample(EXTRAS, random.randint(1, 2))]
        if random.random() < 0.4:
            themes[-1] = random.choice(TIMED + READING_THE_CLOCK)
        if random.random() < 0.35:
            themes.append(random.choice(INVARIANTS))
    common = [statement for theme in themes for statement in theme]
    if any("self.passed <~ ((self.peer" in statement for statement in common):
        return common, ["self.last <+- (p.a for p in self.passed)", "self.seen <= (t.a for t in self.told)"]
    return common, common


def compiled(common: list[str], special: list[str], header: str = "", batch: str | None = "all") -> Programs:
    attributes = f'    __batch__ = "{batch}"\n' if batch else ""
    named = {*ALWAYS_DECLARED, *re.findall(r"self\.(\w+)", " ".join([*common, *special]))}
    collections = tuple(name for name in COLLECTIONS if name in named)
    source = header + _class_source("Common", collections, common) + attributes
    if special != common:
        source += _class_source("Special", collections, special) + attributes
    with misleading_rules_accepted():
        classes = exec_source(source, {"__name__": "random_programs"})
    return Programs(classes["Common"], classes.get("Special", classes["Common"]), collections, source)


def _class_source(name: str, collections: tuple[str, ...], statements: list[str]) -> str:
    lines = [f"    {collection} = {COLLECTIONS[collection]}" for collection in collections]
    by_section: dict[str, list[str]] = {}
    for statement in dict.fromkeys(statements):
        section, _, text = statement.rpartition(": ")
        by_section.setdefault(section or "rule", []).append(text)
    for section, texts in by_section.items():
        lines += ["", f"    {SECTIONS[section]}", f"    def {section}s(self):", *(f"        {text}" for text in texts)]
    return HEAD.format(name=name) + "\n".join(lines) + "\n"
