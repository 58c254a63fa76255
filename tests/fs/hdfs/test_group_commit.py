"""Which calls of `hdfs://` share a tick. The waits are so long, or so short, that the speed of the machine does not matter."""

from __future__ import annotations

import asyncio

from bloompy_fs.hdfs.group_commit import RpcGroupCommit
from bloompy_fs.hdfs.rpc_handler_runner import RpcClientState

LONG_S = 600.0


def test_two_halves_of_the_clients_become_one_group() -> None:
    async def main() -> None:
        sent, clients = list[list[str]](), {name: RpcClientState(name) for name in "abcd"}
        gathering = RpcGroupCommit(sent.append, LONG_S)
        gathering.expect([clients["a"], clients["b"], clients["b"]])
        for name in "cdbab":
            assert not sent
            gathering.add(clients[name], name)
        assert sent == [list("cdbab")]

    asyncio.run(main())


def test_a_client_that_is_alone_never_waits() -> None:
    sent, client = list[list[int]](), RpcClientState("a")
    gathering = RpcGroupCommit(sent.append, LONG_S)
    for number in range(3):
        gathering.add(client, number)
        gathering.expect([client])
    assert sent == [[0], [1], [2]]


def test_nobody_waits_for_a_client_that_was_answered_long_ago() -> None:
    sent = list[list[int]]()
    gathering = RpcGroupCommit(sent.append, 0.0)
    gathering.expect([RpcClientState("gone")])
    gathering.add(RpcClientState("a"), 1)
    assert sent == [[1]]


def test_others_wait_only_once_for_a_slow_client() -> None:
    async def main() -> None:
        sent, quick, slow = asyncio.Queue[list[int]](), RpcClientState("quick"), RpcClientState("slow")
        gathering = RpcGroupCommit(sent.put_nowait, 0.02, LONG_S)
        for _ in range(100):  # on a busy machine the time may be over before the call comes
            gathering.expect([quick, slow])
            gathering.add(quick, 1)
            has_waited = sent.empty()
            assert await sent.get() == [1]
            if has_waited:
                break
        assert has_waited
        gathering.expect([quick, slow])
        gathering.add(quick, 2)
        assert sent.get_nowait() == [2]

    asyncio.run(main())
