"""The client, against replicas that do what a test tells them to."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from attrs import evolve

from bloompy.errors import NodeStopped, TransportError, UsageError
from bloompy_paxos import client as client_module
from bloompy_paxos.client import AsyncClient, Client
from bloompy_paxos.clients import client_session
from bloompy_paxos.clients.member_changes import is_removal_complete
from bloompy_paxos.errors import CommandNotSendable, NoAnswer, RequestRefused, WrongMember, WrongSecret
from bloompy_paxos.status import Peer, Status
from tests.paxos.fakes import SECRET, FakeReplica

pytestmark = pytest.mark.anyio


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients repeat nothing, however busy the machine is."""
    monkeypatch.setattr(client_session, "PATIENCE", evolve(client_session.PATIENCE, silent_s=3_600.0, slow_search_s=3_600.0, repeat_s=3_600.0))


# --- requests ----------------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("patient")
async def test_what_is_put_is_read_until_it_is_deleted() -> None:
    async with FakeReplica() as replica, AsyncClient([replica.address], SECRET) as client:
        assert await client.get("x") is None
        await client.put("x", (1, "one", b"\x01", None))
        assert await client.get("x") == await client.get("x", stale=True) == (1, "one", b"\x01", None)
        await client.delete("x")
        assert await client.get("x") is None
        assert [row.kind for row in replica.asked] == ["read", "write", "read", "stale", "write", "read"]
        assert [row.number for row in replica.asked] == [row.acked for row in replica.asked] == [1, 2, 3, 4, 5, 6]
        assert len({row.session for row in replica.asked}) == 1


@pytest.mark.slow
async def test_a_large_command_is_not_sent_again_and_again_to_a_slow_group() -> None:
    """Each copy would get a slot of its own. A small command is sent 80 times in a second."""
    async with FakeReplica() as one, FakeReplica() as two, AsyncClient([one.address, two.address], SECRET, timeout_s=1) as client:
        one.mute = two.mute = True
        with pytest.raises(NoAnswer):
            await client.put("x", bytes(500_000))
        assert len(one.asked) + len(two.asked) <= 3


@pytest.mark.usefixtures("patient")
async def test_whoever_answers_is_asked_next_but_for_stale_reads_anybody() -> None:
    async with (
        FakeReplica() as leader,
        FakeReplica(leader) as one,
        FakeReplica(leader) as two,
        AsyncClient([one.address, two.address], SECRET) as client,
    ):
        await client.put("x", 1)
        await client.put("x", 2)
        assert (len(one.asked) + len(two.asked), len(leader.asked)) == (1, 2)
        for _ in range(20):
            await client.get("x", stale=True)
        assert one.asked
        assert two.asked
        await client.put("x", 3)
        assert leader.asked[-1].command == ("put", "x", 3)


async def test_a_silent_replica_is_given_up_for_the_next_one_which_gets_all_that_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_session, "PATIENCE", evolve(client_session.PATIENCE, repeat_s=3_600.0))
    async with FakeReplica() as leader, FakeReplica(leader) as silent, AsyncClient([silent.address, leader.address], SECRET) as client:
        client._requests.target = silent.address
        silent.mute = True
        await asyncio.gather(*(client.put(number, number) for number in range(50)))
        assert leader.store == {number: number for number in range(50)}
        assert client._requests.target == leader.address


@pytest.mark.slow
async def test_a_write_whose_reply_is_lost_is_repeated_under_its_number_and_applied_once() -> None:
    async with FakeReplica() as replica, AsyncClient([replica.address], SECRET) as client:
        replica.lose = 3
        await client.put("x", 1)
        assert len(replica.asked) >= 4
        assert {row.number for row in replica.asked} == {1}
        assert replica.applied == [("put", "x", 1)]


@pytest.mark.slow
async def test_a_request_that_is_lost_is_repeated_and_known_to_be_waited_for_though_others_are_answered() -> None:
    async with FakeReplica() as replica, AsyncClient([replica.address], SECRET, timeout_s=60) as client:
        await client.put("w", 0)
        replica.dropped_number = 2
        lost = asyncio.create_task(client.put("x", 1))
        await asyncio.sleep(0)
        await client.put("y", 2)
        assert replica.asked[-1].acked == 2
        replica.dropped_number = None
        while not lost.done():
            await client.put("y", 3)
        assert replica.store == {"w": 0, "x": 1, "y": 3}


@pytest.mark.slow
async def test_nobody_who_answers_is_an_error_that_says_what_is_known(caplog: pytest.LogCaptureFixture, nobody: str) -> None:
    async with FakeReplica() as replica, AsyncClient([replica.address], SECRET, timeout_s=0.3) as client:
        replica.mute = True
        with pytest.raises(NoAnswer, match=rf"write \('put', 'x', 1\): none of {replica.address} answered in 0.3 s; it may or may not"):
            await client.put("x", 1)
        with pytest.raises(TimeoutError, match=r"answered in 0.3 s\n"):
            await client.get("x")
    async with AsyncClient([nobody], timeout_s=1.5) as client:
        with pytest.raises(NoAnswer, match=rf"none of {nobody} answered in 1.5 s \(Connection refused\)") as raised:
            await client.get("x")
        assert "with the same secret" in str(raised.value.__notes__)
    said = [record.getMessage() for record in caplog.records if record.name == "bloompy.client"]
    assert f"no answer yet from {nobody} (Connection refused); trying for up to 1.5 s" in said


async def test_what_does_not_help_to_repeat_is_an_error_at_once() -> None:
    deep: tuple[Any, ...] = ()
    for _ in range(100):
        deep = (deep,)
    async with (
        FakeReplica() as replica,
        AsyncClient([replica.address], SECRET) as client,
        AsyncClient([replica.address], "another secret, as long", timeout_s=3_600) as other,
    ):
        with pytest.raises(WrongSecret, match=f"{replica.address} and this client have different secrets"):
            await other.get("x")
        for value in (deep, "\ud800"):
            with pytest.raises(CommandNotSendable, match=r"write \('put', 'x'"):
                await client.put("x", value)
        assert replica.asked == []
        replica.refuse = "ESTALE"
        with pytest.raises(RequestRefused, match=r"write \('put', 'x', 1\): the replicas have forgotten this client") as refused:
            await client.put("x", 1)
        assert (refused.value.reason, refused.value.hint.partition(";")[0]) == ("ESTALE", "read the data before you repeat it")
        replica.refuse = "EWHATEVER"
        with pytest.raises(RequestRefused, match="EWHATEVER"):
            await client.get("x")


async def test_a_reply_to_another_client_is_none_to_this_one() -> None:
    async with FakeReplica() as replica, AsyncClient([replica.address], SECRET) as client:
        replica.mute = True
        task = asyncio.create_task(client.get("x"))
        while not replica.asked:
            await asyncio.sleep(0.01)
        row = replica.asked[0]
        replica.node.send("reply", (row.client, replica.address, "of a client that was at this address", row.number, "", "wrong"))
        await asyncio.sleep(0.05)
        replica.mute = False
        assert await task is None


async def test_a_client_serves_from_its_opening_to_its_closing_which_ends_what_waits() -> None:
    async with FakeReplica() as replica:
        replica.mute = True
        client = AsyncClient([replica.address], SECRET)
        with pytest.raises(NodeStopped, match="the client is not running"):
            await client.get("x")
        async with client:
            cancelled, waiting = (asyncio.create_task(client.put("x", number)) for number in range(2))
            await asyncio.sleep(0.05)
            cancelled.cancel()
            with pytest.raises(asyncio.CancelledError):
                await cancelled
            assert list(client._requests._waiting) == [2]
        with pytest.raises(NodeStopped, match="the client was closed before an answer came"):
            await waiting
        replica.mute = False
        clients = [AsyncClient([replica.address], SECRET) for _ in range(3)]
        for one in clients:
            await one.__aenter__()
        await clients[1].put("x", 1)
        await asyncio.gather(*(one.__aexit__(None, None, None) for one in clients))  # in any order, and from any task


def test_arguments_are_looked_at_at_once(nobody: str) -> None:
    wrong: list[tuple[Any, Any, str]] = [
        ([nobody, "nowhere"], {}, "'nowhere' is not an address"), (nobody, {}, f"replicas='{nobody}'"), ([], {}, r"replicas=\[\]"),
        *(([nobody], {"timeout_s": seconds}, "timeout_s=") for seconds in (0, -1, float("nan"))),
    ]  # fmt: skip
    for replicas, options, said in wrong:
        with pytest.raises((TransportError, UsageError), match=said):
            Client(replicas, **options)


async def test_the_blocking_client_in_several_threads() -> None:
    async with FakeReplica() as replica:

        def work(number: int) -> None:
            for i in range(10):
                client.put((number, i), i)
            assert client.get((number, 9)) == 9

        with Client([replica.address], SECRET) as client:
            await asyncio.gather(*(asyncio.to_thread(work, number) for number in range(4)))
            status = await asyncio.to_thread(client.status, 60)
        assert [one.role for one in status] == ["leader"]
        assert len(replica.store) == 40
        with pytest.raises(ValueError, match="the client is closed"):
            await asyncio.to_thread(client.get, "x")


# --- status and members ------------------------------------------------------------------------------------------


@pytest.mark.slow
async def test_status_of_all_replicas_also_of_those_that_are_silent_or_not_known() -> None:
    async with (
        FakeReplica() as leader,
        FakeReplica(leader) as follower,
        FakeReplica(leader) as silent,
        AsyncClient([follower.address, silent.address], SECRET) as client,
    ):
        silent.mute = True
        found = {one.address: one for one in await client.status(timeout_s=3.0)}
        assert found[silent.address] == Status(silent.address)
        members = tuple(sorted((leader.address, follower.address)))
        assert found[follower.address] == Status(follower.address, "follower", leader.address, (3, leader.address), 9, 8, 2, members)
        assert (found[leader.address].role, found[leader.address].peers) == ("leader", (Peer(leader.address, 7, 0.5),))
        assert set(client.replicas) == {leader.address, follower.address, silent.address}


async def test_members_are_asked_for_by_commands_and_then_known() -> None:
    async with FakeReplica() as replica, FakeReplica(replica) as fresh, AsyncClient([replica.address], SECRET) as client:
        fresh.members = ()
        await client.add_member(fresh.address)
        assert set(client.replicas) == {replica.address, fresh.address}
        await client.remove_member(fresh.address)
        assert client.replicas == (replica.address,)
        asked = [row.command for row in replica.asked if row.kind == "member"]
        assert asked == [("add-member", fresh.address), ("remove-member", fresh.address)]


@pytest.mark.slow
async def test_who_cannot_be_added_or_removed_is_not_asked_for(monkeypatch: pytest.MonkeyPatch, nobody: str) -> None:
    async with FakeReplica() as replica, FakeReplica() as stranger, AsyncClient([replica.address], SECRET) as client:
        for change, address, said in (
            (client.add_member, "nonsense", "'nonsense' is not an address"),
            (client.add_member, nobody, f"no replica answers at {nobody}"),
            (client.add_member, stranger.address, f"a member of another group: {stranger.address}"),
            (client.remove_member, nobody, f"{nobody} is not a member"),
            (client.remove_member, replica.address, "is the last member"),
        ):
            monkeypatch.setattr(client_module, "CANDIDATE_S", 0.5 if address == nobody else 60.0)
            with pytest.raises((WrongMember, TransportError), match=said):
                await change(address)
        assert replica.asked == stranger.asked == []
        assert client.replicas == (replica.address,)


def test_a_member_is_gone_when_a_majority_of_the_others_has_heard_of_it() -> None:
    before, after = tuple("abcd"), tuple("abc")
    leader, heard, unheard = Status("a", "leader", members=after), Status("b", "follower", members=after), Status("b", members=before)
    assert not is_removal_complete("d", [Status("a", "leader", members=before), heard])
    assert not is_removal_complete("d", [leader, unheard, Status("c")])
    assert not is_removal_complete("d", [leader, evolve(unheard, role="follower"), Status("d", "learner", members=after)])
    assert is_removal_complete("d", [leader, heard, Status("c")])
