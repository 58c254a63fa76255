"""The program whose groups are kept in `stores`. Their stores have its checksums, so do not change it."""

import enum
from typing import Optional  # noqa: F401  # a schema names it

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, module, param, periodic, row, rule, scratch, table
from bloompy.lattices import lmax
from bloompy.stages import partitioned
from bloompy_paxos import replicated


class Shelf(Bloom):
    """Has everything that a checkpoint holds: a timer, rows with lifetimes, a bootstrap rule, and pending changes."""

    label = param("shelf")

    put = channel("@server, client, no: int, key, value: int")
    get = channel("@server, client, no: int, key")
    answer = channel("@client, no: int, result")
    item = table("key -> value: int | None", durable=True, default=None)
    touched = table("key", ttl_s=1e10)
    sweep = periodic(3600.0)

    @bootstrap
    def stock(self):
        self.item <= [("first", -1)]

    @rule
    def serve(self):
        self.item <+- ((p.key, agg.max(p.value)) for p in self.put)
        self.item <- (i for s in self.sweep for i in self.item if i.value is None)
        self.touched <= (p.key for p in self.put)
        self.answer <~ ((p.client, p.no, None) for p in self.put)
        self.answer <~ ((g.client, g.no, self.item[g.key].value) for g in self.get)


Replicas = replicated(Shelf, pulse_s=0.05, election_s=0.5)
Partitions = partitioned(Shelf, by="put.key")


class Colour(enum.Enum):
    RED = 1


class Inner(Bloom):
    given = interface.input("key")
    seen = table("key")

    @rule
    def note(self):
        self.seen <= self.given


class Forms(Bloom):
    """Has the forms of rules and types that versions of Python, or of the compiler, might print in different ways."""

    limit = param(3)
    names = param(frozenset({"a", "b", "c"}))
    options = param({"b": {"x", "y"}, "a": [1.5, None]})

    inner = module(Inner)
    link = table("source: str, target: str -> cost: Optional[int], tags: tuple[str, ...], colour: Colour")
    text = scratch("text")
    total = scratch("source -> cost")
    most = table("-> cost: lmax")

    @rule
    def forms(self):
        cheap = (row(x) for x in self.link if x.cost is not None and -1 < x.cost <= self.limit)
        self.text <= (f"{x.source!r:>{x.cost}} {'quoted'}\n\"é\"" for x in cheap if x.source in {"a", "b", "c", "d"})
        self.text <= (tag[1:] if not place else tag for x in self.link for place, tag in enumerate(x.tags) if x.colour is Colour.RED)
        self.text <= (x.source for x in self.link if not any(y.target == x.source for y in self.link) and len(self.link) > 1)
        self.text <= (max(x.tags, key=lambda tag: (len(tag), tag)) for x in self.link if x.source in self.names)
        self.total <= ((x.source, agg.sum(x.cost) + 1) for x in cheap)
        self.most <= (lmax(x.cost) for x in cheap)
        self.inner.given <= (x.target for x in self.link(source="a") if (x.target, x.source) not in self.link)

    @invariant
    def no_loops(self):
        (x for x in self.link if x.source == x.target)


class Blocks(Bloom):
    """Forms that the compiler rewrites. The names and clauses that it generates for them are part of a stored checksum."""

    LIMIT = 3
    order = table("no -> text")
    out = table("no, value")

    def words(self, no):
        old = self.order.get(no)
        return old.text.split() if old else []

    def total(self):
        length = 0
        for o in self.order:
            length += len(o.text)
        return length

    @rule
    def derive(self):
        if len(self.order) > self.LIMIT:
            self.out <= max(self.order, key=lambda o: o.text)
            self.out <= {o.no: o.text for o in self.order}.items()
        for o in self.order:
            assert o.text
            left, right = o.text.split("=")
            match self.words(o.no + 1):
                case [first, *_] if first in [other.text for other in self.order]:
                    self.out <= (left, right)
                case _:
                    self.out <= (self.total(), tuple(self.order))
