"""A key-value store that is written for one node, and the group that `benchmarks.groups` makes of it."""

from __future__ import annotations

from bloompy import Bloom, agg, channel, rule, table
from bloompy_paxos import replicated

CHANNELS = {
    "put": "@server: str, client: str, number: int -> key: str, value: str",
    "get": "@server: str, client: str, number: int -> key: str",
    "answer": "@client: str, number: int -> value: str",
}


class Messages(Bloom):
    """What a client and the store send to each other."""

    put = channel(CHANNELS["put"])
    get = channel(CHANNELS["get"])
    answer = channel(CHANNELS["answer"])


class PlainStore(Messages):
    """Stores each put, and answers it. Of several puts to one key in the same tick, the greatest value wins."""

    stored = table("key: str -> value: str", durable=True, default="")

    @rule
    def serving(self) -> None:
        self.stored <+- ((p.key, agg.max(p.value)) for p in self.put)
        self.answer <~ ((p.client, p.number, "") for p in self.put)
        self.answer <~ ((g.client, g.number, self.stored[g.key].value) for g in self.get)


Replicated = replicated(PlainStore)
