"""Two versions of somebody's own replicated program in one group, as real nodes."""
# ruff: noqa: B015  # a rule such as `a <= b` looks like a comparison whose result is dropped

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, suppress

import pytest

from bloompy import param, rule, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import IncompatibleVersion
from bloompy.runtime.transports import TcpTransport
from bloompy_paxos import Client, LocalCluster
from bloompy_paxos.clients.client_session import ReplicaSession
from bloompy_paxos.errors import RequestRefused
from bloompy_paxos.node import replica_node
from bloompy_paxos.state import ReplicatedState
from tests.runtime.waiting import until

pytestmark = pytest.mark.anyio


class Guests(ReplicatedState, state=("guest",)):
    """The first version knows ("invite", name)."""

    __implicit_declarations__ = None  # Without verdicts, "uninvite" is the only feature that the group can adopt.

    guest = table("name", durable=True)

    def fits(self, kind, command):
        return ReplicatedState.fits(self, kind, command) and (kind != "write" or command[0] == "invite")

    @rule
    def invite(self):
        self.guest <+ (c.command[1] for c in self.command if c.command[0] == "invite")


class CarelessGuests(Guests):
    """The second version adds ("uninvite", name), and does not say so."""

    def fits(self, kind, command):
        return Guests.fits(self, kind, command) or command[0] == "uninvite"

    @rule
    def uninvite(self):
        self.guest <- (c.command[1] for c in self.command if c.command[0] == "uninvite")


class LaterGuests(CarelessGuests):
    """The same with a feature."""

    log_features = param(("uninvite",))

    def feature_of(self, command):
        return "uninvite" if command[0] == "uninvite" else ""


class Group:
    """Three replicas, each in a task of its own, so that one can stop with an error."""

    def __init__(self, directory):
        self.directory, self.members = directory, free_addresses(3)
        self.nodes, self.tasks = {}, {}

    async def start(self, number, program, **parameters):
        await self.stop(number)
        instance = program(members=tuple(self.members), election_s=0.5, **parameters)
        self.nodes[number] = node = replica_node(instance, listen=self.members[number], store=self.directory / f"{number}.db")

        async def serve():
            async with node:
                await node.wait()

        self.tasks[number] = asyncio.create_task(serve())
        await until(lambda: node.state != "not started" or self.tasks[number].done())

    async def stop(self, number):
        if task := self.tasks.pop(number, None):
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

    async def error_of(self, number):
        await until(self.tasks[number].done)
        return self.tasks.pop(number).exception()

    async def write(self, *command, at=(0, 1)):
        async with ReplicaSession([self.members[number] for number in at], None, 60) as requests:
            await requests.ask("write", command)

    def guests_at(self, number):
        return {row.name for row in self.nodes[number].program.guest}


@pytest.fixture
async def group(tmp_path):
    async with AsyncExitStack() as stack:
        found = Group(tmp_path)
        for number in range(3):
            stack.push_async_callback(found.stop, number)
            await found.start(number, Guests)
        await found.write("invite", "ann")
        await until(lambda: all(found.guests_at(number) for number in range(3)))
        await found.stop(2)  # so that one of the later version leads
        yield found


@pytest.mark.slow
async def test_a_replica_stops_at_a_command_that_it_does_not_understand_and_goes_on_after_its_upgrade(group):
    for number in (0, 1):
        await group.start(number, CarelessGuests)
    await group.write("uninvite", "ann")
    await group.write("invite", "bob")
    for _ in range(2):  # a restart does not get it past the entry
        await group.start(2, Guests)
        error = await group.error_of(2)
        assert isinstance(error, IncompatibleVersion)
        assert "the log contains the command ('uninvite', 'ann'), which this replica (bloompy 0." in str(error)
    await group.start(2, CarelessGuests)
    await until(lambda: group.guests_at(2) == {"bob"})


@pytest.mark.slow
async def test_a_feature_is_used_when_all_members_have_it_and_then_there_is_no_way_back(group):
    for number in (0, 1):
        await group.start(number, LaterGuests)
    with pytest.raises(RequestRefused, match="a member has an earlier version, lacks a class, or is down"):
        await group.write("uninvite", "ann")
    await group.start(2, Guests)
    await group.write("invite", "bob")
    await until(lambda: group.guests_at(2) == {"ann", "bob"})
    with pytest.raises(RequestRefused) as refused:
        await group.write("uninvite", "ann")
    assert refused.value.reason in ("ENOTSUP", "EINVAL")  # the latter, if the earlier version leads

    await group.start(2, LaterGuests)
    await until(lambda: all(node.program.adoption.adopted for node in group.nodes.values()))
    await group.write("uninvite", "ann")
    await until(lambda: all(group.guests_at(number) == {"bob"} for number in range(3)))
    await group.start(2, Guests)
    assert "the adoption of the feature 'uninvite'" in str(await group.error_of(2))


@pytest.mark.slow
async def test_a_member_that_went_back_before_it_heard_of_the_adoption_is_refused(group):
    for number in (0, 1):
        await group.start(number, LaterGuests)
        group.nodes[number].program.adoption.greeting.upsert((group.members[2], ("uninvite",)))
    await group.write("uninvite", "ann")
    await until(lambda: all(group.nodes[number].program.adoption.adopted for number in (0, 1)))
    await group.start(2, Guests)
    await until(lambda: "does not understand uninvite, which its group uses" in group.nodes[2].transport.trouble(group.members[0]))
    assert group.guests_at(2) == {"ann"}


@pytest.mark.slow
async def test_a_replica_negotiates_also_if_its_transport_chooses_its_address(tmp_path):
    program = LaterGuests()
    async with replica_node(program, transport=TcpTransport("127.0.0.1:0"), store=tmp_path / "db"):
        await until(lambda: program.adoption.pending)


@pytest.mark.slow
async def test_a_new_group_does_not_wait_for_a_member_that_has_never_started(tmp_path):
    group = Group(tmp_path)
    for number in (0, 1):
        await group.start(number, LaterGuests)
    await group.write("uninvite", "nobody")
    for number in (0, 1):
        await group.stop(number)


@pytest.mark.slow
async def test_the_answer_to_a_put_is_not_kept_but_a_retry_gets_it(tmp_path):
    with LocalCluster(1, tmp_path) as cluster:
        async with ReplicaSession(cluster.addresses, cluster.secret, 60) as requests:
            assert await requests.ask("write", ("put", "password", "HUNTER2")) == "HUNTER2"
            with Client(cluster.addresses, cluster.secret) as other:
                other.delete("password")
            requests._next -= 1
            assert await requests.ask("write", ("put", "password", "HUNTER2")) == "HUNTER2"
            assert await requests.ask("read", ("get", "password")) is None
        (server,) = cluster.servers.values()
        assert {row.result for row in server.served.program.answered} == {None}
