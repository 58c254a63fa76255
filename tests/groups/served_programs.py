"""A key-value store in several versions, which the tests run as real servers."""

import ctypes

from bloompy import Bloom, agg, channel, migration, param, rule, table
from bloompy.stages import partitioned
from bloompy_paxos import replicated

LOG = {"pulse_s": 0.05, "election_s": 0.5, "keep": 8, "keep_s": 0.01}
"""The log is short, so that replicas soon need checkpoints and snapshots."""


class Messages(Bloom):
    put = channel("@server, client, no: int, key, value: int")
    get = channel("@server, client, no: int, key")
    answer = channel("@client, no: int, result")


class Store(Messages):
    """A linearizable store. A put that arrives again has no effect."""

    offset = param(0)

    item = table("key -> value: int | None", durable=True, default=None)
    # The number of the last put of a client for a key.
    latest = table("key, client -> no: int", durable=True, default=0)

    @rule
    def write(self):
        fresh = (p for p in self.put if p.no > self.latest[p.key, p.client].no)
        self.item <+- ((p.key, agg.max(p.value + self.offset)) for p in fresh)
        self.latest <+- ((p.key, p.client, agg.max(p.no)) for p in fresh)
        self.answer <~ ((p.client, p.no, None) for p in self.put)

    @rule
    def read(self):
        self.answer <~ ((g.client, g.no, self.item[g.key].value) for g in self.get)


class Doubling(Store):
    """Has another rule, and the same tables."""

    @rule
    def read(self):
        self.answer <~ ((g.client, g.no, 2 * i.value) for g in self.get for i in self.item(key=g.key))


class Migrating(Messages):
    """Renames a table, and fills a new one from it. `Store` cannot open a store that this version has adapted."""

    old_item = table("key -> value: int | None", durable=True, was="item")
    item = table("key -> value: int | None, unit: str", durable=True, default=(None, ""))
    latest = table("key, client -> no: int", durable=True)

    @migration
    def in_cents(self):
        self.item <= ((o.key, 100 * o.value, "cents") for o in self.old_item)

    @rule
    def write(self):
        self.item <+- ((p.key, agg.max(p.value), "cents") for p in self.put)
        self.latest <+- ((p.key, p.client, agg.max(p.no)) for p in self.put)
        self.answer <~ ((p.client, p.no, None) for p in self.put)
        self.answer <~ ((g.client, g.no, self.item[g.key].value) for g in self.get)


class Dividing(Migrating):
    """Its migration fails for the value 0."""

    @migration
    def in_cents(self):
        self.item <= ((o.key, 100 // o.value, "cents") for o in self.old_item)


class Auditing(Store):
    """Has one more table, which a migration fills. Its clients see no difference."""

    audit = table("key", durable=True)

    @migration
    def audit_all(self):
        self.audit <= (i.key for i in self.item)


def napping(key, seconds):
    """Take so many seconds for the key "sleep". For the key "block", also let no other thread run meanwhile."""
    if key in ("sleep", "block"):
        (ctypes.PyDLL if key == "block" else ctypes.CDLL)(None).sleep(seconds)
    return True


class Slow(Messages):
    """Answers a put with the number of puts so far."""

    puts = table("-> count", default=0)

    @rule
    def counting(self):
        self.puts <+- (self.puts.count + agg.count() for p in self.put if napping(p.key, p.value))
        self.answer <~ ((p.client, p.no, self.puts.count + 1) for p in self.put)


class Unrelated(Messages):
    visitor = table("client", durable=True)

    @rule
    def note(self):
        self.visitor <= (p.client for p in self.put)


class Forgetful(Messages):
    """Has no durable table."""

    @rule
    def echo(self):
        self.answer <~ ((g.client, g.no, g.key) for g in self.get)


Replicated = replicated(Store, **LOG)
Split = partitioned(Store, by="put.key")
Both = partitioned(replicated(Store, **LOG), by="put.key")
ReplicatedDoubling = replicated(Doubling, **LOG)
SplitDoubling = partitioned(Doubling, by="put.key")
ReplicatedMigrating = replicated(Migrating, **LOG)
SplitMigrating = partitioned(Migrating, by="put.key")
ReplicatedDividing = replicated(Dividing, **LOG)
SplitDividing = partitioned(Dividing, by="put.key")
ReplicatedAuditing = replicated(Auditing, **LOG)
SplitAuditing = partitioned(Auditing, by="put.key")
BothAuditing = partitioned(ReplicatedAuditing, by="put.key")
ReplicatedSlow = replicated(Slow, allow="napping", election_s=1.5)  # A busy machine alone must cause no election.
ReplicatedUnrelated = replicated(Unrelated, **LOG)
SplitForgetful = partitioned(Forgetful, by="get.key")
