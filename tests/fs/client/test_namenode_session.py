"""What a client sends to NameNodes that are silent, slow, strange or back, and to partitions that are not as it was told."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any

import anyio
import pytest
from attrs import evolve

from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import NodeStopped
from bloompy_fs.client import AsyncClient, namenode_session
from bloompy_fs.client.namenode_session import NameNodeSession
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.common.client_namenode_schemas import REMOTE
from bloompy_fs.errors import FsError, FsTimeout
from tests.fs.fakes import SECRET, Answer, FakeNameNode, done, silent
from tests.steady_loop import without_stalls

pytestmark = [pytest.mark.anyio, without_stalls]


@asynccontextmanager
async def asked(*answers: Answer, timeout_s: float = 20.0, secret: bytes | None = SECRET, theirs: bytes | None = SECRET) -> AsyncIterator[Any]:
    """A client, and a NameNode for each of these answers."""
    async with AsyncExitStack() as stack:
        fakes = [await stack.enter_async_context(FakeNameNode(answer, secret=theirs)) for answer in answers]
        yield await stack.enter_async_context(NameNodeSession([fake.address for fake in fakes], secret, timeout_s)), *fakes


@pytest.mark.slow
async def test_the_search_of_silent_namenodes_never_slows_down_further(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(namenode_session, "PATIENCE", evolve(namenode_session.PATIENCE, searches=3))
    async with asked(silent, silent, timeout_s=4.0) as (asking, one, two):
        with pytest.raises(FsTimeout):
            await asking.ask("mkdir", "/a")
        assert asking._searches > 3
        assert asking._silence_s() == namenode_session.PATIENCE.slow_search_s
        assert len({row.reqid for row in one.asked + two.asked}) == 1


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 3])
async def test_a_client_is_served_soon_after_an_outage(monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    monkeypatch.setattr(namenode_session, "PATIENCE", evolve(namenode_session.PATIENCE, searches=3))
    addresses = free_addresses(count)
    async with NameNodeSession(addresses, SECRET, 20.0) as asking, anyio.create_task_group() as group:

        async def wait() -> None:
            assert await asking.ask("mkdir", "/a") == (1,)

        group.start_soon(wait)
        while asking._searches < 5:
            await asyncio.sleep(0.01)
        assert asking._silence_s() == namenode_session.PATIENCE.slow_search_s  # however long the outage
        async with FakeNameNode(done, listen=addresses[-1]):
            while asking._waiting:
                await asyncio.sleep(0.01)


async def test_an_answer_counts_whoever_it_comes_from_and_however_late() -> None:
    async with asked(silent, silent) as (asking, slow, other), anyio.create_task_group() as group:
        group.start_soon(asking.ask, "mkdir", "/a")
        while not other.asked:
            await asyncio.sleep(0.01)
        slow.reply(slow.asked[0], "", (1,))
        while asking._waiting:
            await asyncio.sleep(0.01)
        assert asking.target == slow.address


async def test_who_was_added_is_asked_too_and_who_was_named_stays() -> None:
    async with asked(done, silent) as (asking, one, other):

        def tell(row: Any) -> None:
            members = (one.address, "127.0.0.1:1")
            one.node.send("status", (row.client, row.nn, row.no, "leader", one.address, (1, one.address), 1, 1, 1, members, ()))

        one.node.program.status_request.on_insert(tell)
        await asking.ask("mkdir", "/a")
        while len(asking.replicas) < 3:
            await asyncio.sleep(0.01)
        assert asking.replicas == [one.address, other.address, "127.0.0.1:1"]


@pytest.mark.slow
async def test_what_a_namenode_that_answers_others_is_slow_with_is_not_asked_of_the_next_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(namenode_session, "PATIENCE", evolve(namenode_session.PATIENCE, silent_s=1.0))

    def others_only(row: Any) -> tuple[str, tuple[Any, ...]] | None:
        return None if row.path == "/slow" else done(row)

    async with asked(others_only, done) as (asking, one, two), anyio.create_task_group() as group:
        group.start_soon(asking.ask, "ls", "/slow")
        end = anyio.current_time() + 2.2
        while anyio.current_time() < end:
            await asking.ask("ls", "/")
            await asyncio.sleep(0.05)
        slow = [row for row in one.asked if row.path == "/slow"]
        assert 2 <= len(slow) <= 4
        assert two.asked == []
        one.reply(slow[0], "", ())


async def test_while_all_are_silent_the_oldest_request_searches_and_the_others_follow() -> None:
    async with asked(silent, done) as (asking, _, leader):
        async with anyio.create_task_group() as group:
            for number in range(50):
                group.start_soon(asking.ask, "mkdir", f"/{number}")
        assert len({row.reqid for row in leader.asked}) == 50
        assert len(leader.asked) < 120


async def test_a_host_that_is_not_known_hides_no_other(unknown_host: str) -> None:
    async with FakeNameNode(done) as one, NameNodeSession([unknown_host, one.address], SECRET, 10.0) as asking:
        assert await asking.ask("mkdir", "/a") == (1,)


async def test_a_write_that_timed_out_may_have_been_done() -> None:
    async with asked(silent, timeout_s=0.1) as (asking, _):
        with pytest.raises(FsTimeout, match="did not answer in 0.1 s; it may or may not have been done; is it running"):
            await asking.ask("mkdir", "/a")
        with pytest.raises(FsTimeout, match="did not answer in 0.1 s; is it running"):
            await asking.ask("ls", "/a", writes=False)


@pytest.mark.slow
@pytest.mark.parametrize(("mine", "theirs"), [(SECRET, b"another secret, as long"), (SECRET, None), (None, SECRET)])
async def test_a_wrong_secret_ends_a_request_at_once(mine: bytes | None, theirs: bytes | None) -> None:
    async with asked(done, done, timeout_s=3_600.0, secret=mine, theirs=theirs) as (asking, *_):
        for _ in range(2):
            with pytest.raises(FsError, match="has another secret than this client") as caught:
                await asking.ask("ls", "/")
            assert (caught.value.errno, caught.value.filename) == (errno.EACCES, "/")


async def test_one_namenode_with_another_secret_hides_no_other() -> None:
    async with (
        FakeNameNode(done, secret=b"another secret, as long") as one,
        FakeNameNode(done) as two,
        NameNodeSession([one.address, two.address], SECRET, 10.0) as asking,
    ):
        assert await asking.ask("ls", "/") == (1,)
        assert asking.target == two.address


async def test_what_no_message_can_hold_is_said_at_once() -> None:
    async with asked(done) as (asking, _):
        with pytest.raises(FsError, match="this request does not fit into a message"):
            await asking.ask("ls", "/\udc80")


async def test_a_client_that_is_closed_leaves_nobody_waiting() -> None:
    async with asked(silent) as (asking, _):
        waiting = asyncio.ensure_future(asking.ask("ls", "/"))
        await asyncio.sleep(0.05)
    with pytest.raises(NodeStopped, match="closed"):
        await waiting
    with pytest.raises(NodeStopped):
        await asking.ask("ls", "/")


# --- partitions --------------------------------------------------------------------------------------------------


def to(where: int) -> Answer:
    return lambda row: (REMOTE, (where, ""))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("answers", "message"),
    [
        ([to(1)], "has at least 2 partitions, but only one was named; name the NameNodes of all partitions, with ';' between"),
        ([to(0)], "has at least 2 partitions, but only one was named"),
        ([to(2), done], "has at least 3 partitions, but only 2 were named"),
        ([to(1), to(1)], "was named as partition 1, but is another one; name all partitions in the same order"),
        ([to(1), to(0)], "forwarded this request 20 times, and none accepted it"),
    ],
)
async def test_namenodes_that_do_not_fit_what_was_named_end_a_request(answers: list[Answer], message: str) -> None:
    async with FakeNameNode(answers[0]) as zero, FakeNameNode(answers[-1]) as one:
        groups = tuple((fake.address,) for fake in (zero, one)[: len(answers)])
        async with PartitionRouter(groups, SECRET, 30.0) as routing:
            with pytest.raises(FsError, match=message) as caught:
                await routing.ask("mkdir", "/a")
        assert (caught.value.errno, caught.value.filename) == (errno.EREMOTE, "/a")


@pytest.mark.parametrize(("op", "more"), [("health", "between partitions"), ("mkdir", "between partitions; the request was carried out")])
async def test_replicas_that_were_named_as_partitions_are_told_from_them(op: str, more: str) -> None:
    async with (
        FakeNameNode(done) as leader,
        FakeNameNode(done, name=leader.address) as other,
        PartitionRouter(((other.address,), (leader.address,)), SECRET, 30.0) as routing,
    ):
        with pytest.raises(FsError, match=f"write ',' between replicas, and ';' only {more}"):
            await routing.ask(op, "/a")


@pytest.mark.slow
async def test_the_partition_that_is_down_is_named() -> None:
    def waits_for_the_other(row: Any) -> tuple[str, tuple[Any, ...]] | None:
        return None if row.op == "mkdir" else done(row)

    (dead,) = free_addresses(1)
    async with FakeNameNode(waits_for_the_other) as zero, PartitionRouter(((zero.address,), (dead,)), SECRET, 0.5) as routing:
        message = rf"no answer from partition 1 \({dead}\); it may or may not have been done"
        with pytest.raises(FsTimeout, match=message):
            await routing.ask("mkdir", "/a")
        zero.answer = lambda row: ("EHOSTDOWN", ()) if row.op == "mkdir" else done(row)
        with pytest.raises(FsError, match=rf"no answer from partition 1 \({dead}\), which is needed for this; nothing was changed"):
            await routing.ask("mkdir", "/a")
        zero.answer = silent
        both = rf"no answer from partition 0 \({zero.address}\), partition 1 \({dead}\); it may"
        with pytest.raises(FsTimeout, match=both):
            await routing.ask("mkdir", "/a")


async def test_a_partition_of_unknown_hosts_hides_no_other(unknown_host: str) -> None:
    async with FakeNameNode(done) as zero, AsyncClient(f"{zero.address};{unknown_host}", SECRET) as fs:
        await fs.mkdir("/a")
