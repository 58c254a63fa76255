"""A service with large requests and replies, for `overloaded_memory.py`. Its tables stay small."""

from __future__ import annotations

from bloompy import Bloom, channel, rule, table
from bloompy.stages import partitioned
from bloompy_paxos import replicated

CHANNELS = {"ask": "@to: str, client: str, no: int -> body: bytes, reply_bytes: int", "answer": "@client: str, no: int -> body: bytes"}


def body_of(size_bytes: int) -> bytes:
    """Return a reply that shares no memory with any other. A negative size makes the request fail."""
    return b"x".join([b"", bytes(size_bytes)])  # The pages of zeros alone might never be touched.


class Bulky(Bloom):
    ask = channel(CHANNELS["ask"])
    answer = channel(CHANNELS["answer"])
    served = table("no: int -> size_bytes: int", durable=True)

    @rule
    def serving(self) -> None:
        for a in self.ask:
            self.served < +-(a.no, len(a.body))
            self.answer < ~(a.client, a.no, body_of(a.reply_bytes))


Replicated = replicated(Bulky)
Partitioned = partitioned(Bulky, by="ask.no")
