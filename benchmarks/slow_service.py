"""A service whose requests take a few milliseconds each, for `overloaded_services.py`. As a script, it runs a node until its stdin ends."""

from __future__ import annotations

import asyncio
import os
import sys

from bloompy import Bloom, Node, channel, rule, table
from bloompy_paxos import replicated

SECRET_VARIABLE = "SLOW_SERVICE_SECRET"
CHANNELS = {"ask": "@to: str, client: str, no: int", "answer": "@client: str, no: int -> total: int"}


def work(no: int) -> int:
    return sum(range(no, no + 200_000))


class Slow(Bloom):
    ask = channel(CHANNELS["ask"])
    answer = channel(CHANNELS["answer"])
    served = table("-> total: int", default=0, durable=True)

    @rule
    def serving(self) -> None:
        for a in self.ask:
            self.served <+- (self.served.total + 1,)
            self.answer <~ (a.client, a.no, work(a.no))


Replicated = replicated(Slow)


async def serve() -> None:
    async with Node(Slow(), listen="127.0.0.1:0", store=sys.argv[1], secret=os.environ[SECRET_VARIABLE]) as node:
        print(node.address, flush=True)
        await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(serve())
