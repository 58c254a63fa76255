# ruff: noqa: B015
# fmt: off
"""Tiny clusters that fail only in runs which are easy to leave out of a model. Each function takes the options of `Model`."""

from __future__ import annotations

from bloompy import Bloom, bootstrap, channel, expired, interface, invariant, loopback, periodic, rule, table
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.model_checker import Model


def cluster(program, names, *inputs, **options):
    """Return a model in which all nodes run one program. Each input is an address, a collection and a row."""
    model = Model(**options)
    for name in names:
        model.add(program, name)
    for address, collection, row in inputs:
        model.input(address, collection, row)
    return model


class Desk(Bloom):
    """Gives its last seat to all who ask in the same tick."""

    __batch__ = "all"

    go = interface.input("who")
    ask = channel("@to, who")
    taken = table("who")

    @rule
    def book(self):
        self.ask <~ (("d", g.who) for g in self.go)
        self.taken <+ (a.who for a in self.ask if not self.taken)


class CheckedDesk(Desk):
    @invariant
    def one_seat(self):
        ((a.who, b.who) for a in self.taken for b in self.taken if a.who < b.who)


def desk(program=Desk, senders="ab", **options):
    model = cluster(program, sorted({"d", *senders}), *((sender, "go", (i,)) for i, sender in enumerate(senders)), **options)
    if program is Desk:
        model.always("one seat", lambda view: len(view["d"].taken) < 2)
    return model


class Tally(Bloom):
    """Counts the equal messages of one tick as one."""

    __batch__ = "all"

    click = interface.input("now")
    hit = channel("@to")
    hits = table("-> n: int", default=0)

    @rule
    def count(self):
        self.hit <~ ("s" for _ in self.click)
        self.hits <+- (self.hits.n + 1 for _ in self.hit)


def tally(senders="ab", **options):
    model = cluster(Tally, "sab", *((sender, "click", (1,)) for sender in senders), **options)
    model.at_end("all count", lambda view: view["s"].hits[()].n == len(senders))
    return model


class Announcer(Bloom):
    say = interface.input("text")
    tell = channel("@to, text")
    got = table("text")

    @rule
    def spread(self):
        self.tell <~ ((name, s.text) for s in self.say for name in "bc")

    @rule
    def listen(self):
        self.got <= (t.text for t in self.tell)


class EagerAnnouncer(Announcer):
    """Broadcasts in its first tick."""

    news = table("text")

    @bootstrap
    def begin(self):
        self.news <= ("x" for name in "a" if name == self.me)

    @rule
    def spread(self):
        self.tell <~ ((name, n.text) for n in self.news for name in "bc")


def broadcast(program=Announcer, **options):
    model = cluster(program, "abc", *([("a", "say", ("x",))] if program is Announcer else []), **options)
    model.crash("a", restart=False)
    return model


def all_or_none(view):
    return view["b"].got.rows() == view["c"].got.rows()


class Journal(Bloom):
    """Stores and sends a first entry, and then a second one in the next tick."""

    go = interface.input("now")
    again = loopback("n")
    logged = table("n", durable=True)
    entry = channel("@to, n")
    got = table("n")

    @rule
    def write(self):
        self.logged <= (1 for _ in self.go)
        self.entry <~ (("b", 1) for _ in self.go)
        self.again <~ (2 for _ in self.go)
        self.logged <= self.again
        self.entry <~ (("b", a.n) for a in self.again)
        self.got <= (e.n for e in self.entry)


def journal(**options):
    model = cluster(Journal, "ab", ("a", "go", (1,)), **options)
    model.crash("a")
    model.at_end("at most one is lost", lambda view: len(view["a"].logged) - len(view["b"].got) < 2)
    return model


class Offers(Bloom):
    """Keeps an offer for one second, and accepts once a second all that it still has."""

    __batch__ = "all"

    offer = interface.input("item")
    beat = periodic(1.0)
    open = table("item", ttl_s=1.0)
    accepted = table("item")

    @rule
    def trade(self):
        self.open <+ self.offer
        self.accepted <= (o.item for _ in self.beat for o in self.open)


def offers(**options):
    model = cluster(Offers, "a", ("a", "offer", ("lamp",)), until_s=3, **options)
    model.always("never accepted", lambda view: not view.all("accepted"))
    return model


class Expiring(Bloom):
    """Notes which rows have expired in which company."""

    __batch__ = "all"

    put = interface.input("n")
    soft = table("n", ttl_s=1.0)
    gone = expired(soft)
    outlived = table("first, second")

    @rule
    def keep(self):
        self.soft <= self.put
        self.outlived <= ((g.n, s.n) for g in self.gone for s in self.soft)


class Flusher(Bloom):
    """Sends all its rows in one tick, in the order in which it got them."""

    __batch__ = "all"

    put = interface.input("n")
    flush = interface.input("now")
    kept = table("n")
    item = channel("@to, n")
    first = table("-> n")

    @rule
    def send(self):
        self.kept <= self.put
        self.item <~ (("b", k.n) for _ in self.flush for k in self.kept)
        self.first <+ (i.n for i in self.item if not self.first)


def flusher(first=2, **options):
    model = cluster(Flusher, "ab", ("a", "put", (1,)), ("a", "put", (2,)), network="fifo", atomic=True, **options)
    model.input("a", "flush", (1,), when=lambda node: len(node.kept) == 2)
    model.always("the expected row is first", lambda view: all(row.n == first for row in view["b"].first))
    return model


class Relayed(Bloom):
    """Needs three ticks to take a lock, and looks only at the last table."""

    __batch__ = "all"

    ask = interface.input("who")
    asked = table("who")
    checked = table("who")
    holder = table("who")

    @rule
    def lock(self):
        self.asked <+ (a.who for a in self.ask if not self.holder and len(self.ask) == 1)
        self.checked <+ self.asked
        self.holder <+ self.checked


def slow_lock(**options):
    model = cluster(Relayed, "a", ("a", "ask", (1,)), ("a", "ask", (2,)), atomic=True, **options)
    model.always("one holder", lambda view: len(view["a"].holder) < 2)
    return model


class Divider(Bloom):
    put = interface.input("n")
    inverse = table("n")
    failures = table("no")

    @rule
    def divide(self):
        self.inverse <= (1 / p.n for p in self.put)


class WatchingDivider(Divider):
    @rule
    def watch(self):
        self.failures <= (letter.no for letter in self.dead_letter)


class Diary(Bloom):
    """Relies on having entry 1 before entry 2, because its only client writes them in this order."""

    write = interface.input("no")
    written = interface.output("no")
    entries = table("no", durable=True)

    @rule
    def keep(self):
        self.entries <= self.write
        self.written <= self.write

    @invariant
    def no_gap(self):
        (e for e in self.entries if e.no > 1 and e.no - 1 not in self.entries)


class UncheckedDiary(Diary):
    @invariant
    def no_gap(self):
        """The model has this check as a property."""


def diary_with_a_property(**options):
    model = diary(UncheckedDiary, **options)
    model.always("no gap", lambda view: {entry.no for entry in view["a"].entries} != {2})
    return model


def diary(program=Diary, **options):
    model = cluster(program, "a", **options)
    model.client("a", [("write", 1), ("write", 2)], lambda client, number, function, no: Ask("write", (no,), "written"))
    model.crash("a")
    return model


class Invoices(Bloom):
    """Raises an error for invoice 0 until it has a rate, and relies on having the first invoice before any other."""

    send = channel("@server, client, no")
    filed = channel("@client, no")
    rate = table("value")
    invoice = table("no")

    @rule
    def file(self):
        self.invoice <= (s.no for s in self.send if 1 / (s.no + len(self.rate)))
        self.filed <~ ((s.client, s.no) for s in self.send)


class InvoicesWithQueue(Invoices):
    __batch__ = "message"


def invoices(program=Invoices, numbers=(0, 1), **options):
    model = cluster(program, "ab", ("b", "rate", (1,)), dead_letters="drop", **options)
    model.client("a", [("send", no) for no in numbers], lambda client, number, function, no: Ask("send", ("b", client, no), "filed"))
    model.always("no gap", lambda view: not view["b"].invoice or numbers[0] in view["b"].invoice)
    return model
