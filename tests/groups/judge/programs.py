"""Random programs in three versions each. A module with fixed rules gives each of them every kind of state that a takeover must keep."""

from __future__ import annotations

import re
import warnings
from random import Random

from bloompy import Bloom, agg, channel, expired, interface, invariant, loopback, migration, module, periodic, row, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.program.input_rules import input_rules_of
from tests.groups.keyed_programs import ClassGenerator, Generator
from tests.misleading import misleading_rules_accepted
from tests.random.campaign import case
from tests.random.compare import _class_or_error

ME = "n1"
STEPS = 14

ARCHIVE = """
    archive = table("value: Value -> next: Value", durable=True)

    @bootstrap
    def archiving(self):
        self.archive <= ((value_of(number), value_of(number + 1)) for number in range(5))
"""
"""The end of each program with classes. So its checkpoints surely have keys that differ only in their class."""


class Wire(Bloom):
    __batch__ = "all"

    request = channel("@server, client, delay: int")
    reply = channel("@client -> times")
    notice = channel("@client, no")


class Client(Bloom):
    probe = module(Wire)


class Common(Wire):
    """Counts the calls of each client. A row of `kick` keeps the program busy for some ticks, in each way in which a program can be."""

    kick = interface.input("no: int")
    beat = periodic(0.9)
    calls = table("client -> times", default=0)
    postponed = table("client -> times")
    relay = scratch("no, left")
    token = loopback("no, left")
    trail = table("no, left")
    echo = loopback("no")
    journal = table("what, no, time")
    seen = table("no")
    hold = table("no", ttl_s=1.3)
    released = expired(hold)
    age = scratch("no -> seconds")
    unbearable = table("kind")
    fragile = scratch("-> value")

    @rule
    def serving(self):
        self.calls <+- ((r.client, self.calls[r.client].times + 1) for r in self.request)
        self.reply <~ ((r.client, self.calls[r.client].times + 1) for r in self.request if r.delay == 0)
        self.postponed <+- ((r.client, self.calls[r.client].times + 1) for r in self.request if r.delay > 0)
        self.reply <~ (row(p) for b in self.beat for p in self.postponed)
        self.postponed <- (p for b in self.beat for p in self.postponed)

    @rule
    def refusing(self):
        """A request with a negative delay fails: in its own tick, in a view, in the key of that view, or in an invariant."""
        self.unbearable <+ (kind for r in self.request if r.delay < 0 for kind in [self.calls[r.client].times % 4] if 1 / (3 - kind))
        self.fragile <= (value / u.kind for u in self.unbearable if u.kind < 2 for value in (1, 2))

    @invariant
    def bearable(self):
        (u for u in self.unbearable if u.kind == 2)

    @rule
    def keeping_busy(self):
        self.relay <+ ((k.no, 3) for k in self.kick)
        self.relay <+ ((r.no, r.left - 1) for r in self.relay if r.left)
        self.token <~ ((k.no, 4) for k in self.kick)
        self.token <~ ((t.no, t.left - 1) for t in self.token if t.left)
        self.trail <+ self.relay
        self.trail <- ((t.no, t.left + 1) for t in self.token)
        self.echo <~ (t.no for t in self.trail if t.left == 0)
        self.notice <~ (("listener", t.no) for t in self.trail if t.left == 0)
        self.seen <= (t.no for t in self.trail)
        self.seen <- (k.no - 2 for k in self.kick)

    @rule
    def ageing(self):
        self.hold <+ (k.no % 2 for k in self.kick)
        self.journal <+ (("released", r.no, self.now) for r in self.released)
        self.journal <+ (("beat", b.no, self.rand) for b in self.beat)
        self.age <= ((h.no, int(self.now)) for h in self.hold)


class First(Common):
    sale = table("no: int -> cents: int", durable=True)
    memo = table("no: int -> text", durable=True)
    total = scratch("-> cents")

    def price(self, no):
        return 100 * no

    @rule
    def selling(self):
        self.sale <+- ((k.no, self.price(k.no)) for k in self.kick)
        self.sale <- (k.no - 4 for k in self.kick)
        self.memo <+- ((k.no % 3, str(k.no)) for k in self.kick if not any(other.no > k.no for other in self.kick))
        self.total <= (agg.sum(s.cents) for s in self.sale)


class Second(First):
    """Has another function and another rule, and the same tables."""

    def price(self, no):
        return 150 * no

    @rule
    def remembering(self):
        self.seen <= (100 + s.no for s in self.sale)


class Third(Common):
    """Renames a table, widens and moves its columns, adds one to its key, drops another table, and has a migration."""

    order = table("shop: str, no: int -> cents: float", durable=True, was="sale", added={"shop": "old"})
    tax = table("no: int -> cents: float", durable=True)
    total = scratch("-> cents")

    @migration
    def taxing(self):
        self.tax <+ ((o.no, o.cents / 10) for o in self.order)

    @rule
    def selling(self):
        self.order <+- (("new", k.no, 2.5 * k.no) for k in self.kick)
        self.order <- (o for k in self.kick for o in self.order(no=k.no - 4))
        self.total <= (agg.sum(o.cents) for o in self.order)


def converted(tables, program):
    """Return the tables of one version as another version sees them. This is written by hand, and shares no code with the replicas."""
    declared = [collection.name for collection in program.program_ir.collections if collection.kind == "table"]
    if "probe.order" in declared and "probe.sale" in tables:
        tables = {**tables, "probe.order": [("old", no, float(cents)) for no, cents in tables["probe.sale"]]}
    return {name: list(tables.get(name, ())) for name in declared}


def random_versions(seed, with_classes=False):
    """Return the text of a program, the classes of its three versions or None, and the operations of a caller in `STEPS` steps."""
    if seed % 2:
        source, stream = case(seed, "classes" if with_classes else ("programs", "views", "growing", "named")[seed // 2 % 4])
        text = source.text
        steps = [given.operations for given in stream[:STEPS]]
    else:
        generator = ClassGenerator(Random(seed)) if with_classes else Generator(Random(seed), with_tick_values=True)
        text = generator.text
        steps = [generator.operations(ME) for _ in range(STEPS)]
    if with_classes:
        text += ARCHIVE
    # A row with NaN does not equal its own copy, so the test could not compare it. A random invariant would refuse most input.
    if "nan" in repr(steps) or "@invariant" in text:
        return text, None, []
    random = Random(seed)
    methods = re.findall(r"^    @rule\n    def .*\n(?:        .*\n)+", text, re.MULTILINE)
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore", SyntaxWarning)
        whole = _class_or_error(text)
        if not isinstance(whole, type):
            return text, None, []
        other = _class_or_error(text.replace(random.choice(methods or [""]), "").replace("param(3)", "param(2)"))
        bases = [whole, other if isinstance(other, type) else whole]
        random.shuffle(bases)
        if any(map(joins_inputs, bases)):
            bases = [with_batches(base) for base in bases]
        return text, [with_probe(bases[0], First), with_probe(bases[1], Second), with_probe(bases[1], Third)], steps


def joins_inputs(program):
    """Return whether a node refuses a class, because one of its rules needs two inputs in a tick."""
    try:
        input_rules_of(program).check_can_fire()
    except UsageError:
        return True
    return False


def with_batches(base):
    class Batched(base):
        __batch__ = "all"

    return Batched


def with_probe(base, probe_class):
    class Probed(base):
        probe = module(probe_class)

    return Probed


def with_one_input(base):
    class OneAtATime(base):
        __batch__ = "message"

    return OneAtATime
