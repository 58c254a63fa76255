"""The store of `benchmarks.plain_store` with a request that writes many rows, two views over them, and three later versions."""

from __future__ import annotations

from benchmarks.plain_store import CHANNELS, Messages, PlainStore
from bloompy import agg, channel, migration, rule, scratch, table
from bloompy_paxos import replicated

BULK_CHANNELS = {**CHANNELS, "fill": "@server: str, client: str, number: int -> first: int, count: int"}


class BulkStore(PlainStore):
    """A `fill` writes `count` rows."""

    fill = channel(BULK_CHANNELS["fill"])
    item = table("no: int -> text: str", durable=True)

    @rule
    def filling(self) -> None:
        self.item <= ((no, "some text") for f in self.fill for no in range(f.first, f.first + f.count))
        self.answer < ~((f.client, f.number, "") for f in self.fill)


class ViewStore(BulkStore):
    """Also keeps two views over those rows."""

    even = scratch("no")
    counted = scratch("text -> rows")

    @rule
    def viewing(self) -> None:
        self.even <= (i.no for i in self.item if i.no % 2 == 0)
        self.counted <= ((i.text, agg.count()) for i in self.item)


class OtherRules(PlainStore):
    """Has one more rule."""

    size = scratch("-> rows")

    @rule
    def counting(self) -> None:
        self.size <= (agg.count() for s in self.stored)


class OtherTables(Messages):
    """Has one more column, one more table, and a migration."""

    stored = table("key: str -> value: str, time: float", durable=True, added={"time": 0.0})
    early = table("key: str", durable=True)

    @migration
    def remember(self) -> None:
        self.early <= (s.key for s in self.stored)

    @rule
    def serving(self) -> None:
        self.stored < +-((p.key, agg.max(p.value), self.now) for p in self.put)
        self.answer < ~((p.client, p.number, "") for p in self.put)
        self.answer < ~((g.client, g.number, s.value) for g in self.get for s in self.stored(g.key))


Plain = replicated(PlainStore)
Bulk = replicated(BulkStore)
Views = replicated(ViewStore)
WithOtherRules = replicated(OtherRules)
WithOtherTables = replicated(OtherTables)
