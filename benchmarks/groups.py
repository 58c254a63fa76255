"""What `replicated` costs. The programs are `benchmarks.plain_store` and `benchmarks.operation_store`, which are written for one node.

Their peer is `bloompy paxos serve`, whose store is written for the log by hand. All have three processes, and `replicated_log`'s loads.
"""

from __future__ import annotations

import itertools
import secrets
import tempfile
from functools import partial

from benchmarks.figures import Comparison
from benchmarks.measure import WrongResult, command, in_turns
from benchmarks.operation_store import OperationStore
from benchmarks.plain_store import CHANNELS
from benchmarks.replicated_log import KEYS, VALUE, bloompy_load, put_rate, rates
from bloompy import connect
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_paxos import LocalCluster

_SECRET = secrets.token_hex(16)
_ANSWER_S = 10.0


async def group_load(address: str, writers: int, seconds: float) -> float:
    """Let each writer make one put after the other. Return the commits a second."""
    numbers = itertools.count()
    async with ProtocolPeer(CHANNELS, TcpTransport("127.0.0.1:0", secret=_SECRET, is_client=True)) as peer:

        async def request(channel: str, *values: str) -> str:
            answer = await peer.call(channel, (address, peer.address, next(numbers), *values), reply="answer", timeout_s=_ANSWER_S)
            return str(answer.value)

        rate = await put_rate(partial(request, "put"), writers, seconds)
        if await request("get", KEYS[0]) != VALUE:
            raise WrongResult("the store does not have a value that it has acknowledged")
    return rate


async def operation_load(address: str, writers: int, seconds: float) -> float:
    """Do the same with the calls of an operation."""
    async with connect(OperationStore, address, secret=_SECRET) as store:
        rate = await put_rate(store.put.aio, writers, seconds)
        if await store.stored.aio(key=KEYS[0]) != [(KEYS[0], VALUE)]:
            raise WrongResult("the service does not have a value that it has acknowledged")
    return rate


def figures(small: bool = False) -> list[Comparison]:
    rounds, seconds = (1, 0.2) if small else (3, 1.0)
    with (
        tempfile.TemporaryDirectory() as group_directory,
        tempfile.TemporaryDirectory() as service_directory,
        tempfile.TemporaryDirectory() as store_directory,
        LocalGroup("benchmarks.plain_store:Replicated", group_directory, _SECRET) as local,
        LocalGroup("benchmarks.operation_store:Replicated", service_directory, _SECRET) as service,
        LocalCluster(3, store_directory, processes=True) as cluster,
    ):
        cluster.leader()
        loads = [partial(group_load, local.group.address), partial(operation_load, service.group.address), partial(bloompy_load, cluster)]
        *groups, store = in_turns([partial(rates, load, seconds) for load in loads], rounds, warm_up=1)
    return [
        Comparison(topic, load, "our own store", "commits/s", group[load], store[load])
        for topic, group in zip(["a store made by `replicated`", "an operation of a replicated service"], groups, strict=True)
        for load in group
    ]


if __name__ == "__main__":
    command(__doc__, figures)
