"""What peers tell each other in the handshake: versions, and which of two secrets they know."""

from __future__ import annotations

import pytest

from bloompy import Node
from bloompy.base.version import version
from bloompy.errors import IncompatibleVersion, UsageError
from bloompy.runtime.transports.greeting import Greeting, version_fault
from bloompy.runtime.transports.greeting_probe import greetings_at
from tests.runtime.programs import KeyValue, Protocol, put
from tests.runtime.waiting import until

SECRET = "a secret of the tests"
OTHER_SECRET = "another secret, as long"
OLD_SECRET = "the old secret of the tests"
NEW_SECRET = "the new secret of the tests"

pytestmark = pytest.mark.anyio

LOCAL = "127.0.0.1:0"


def test_versions_are_compared_as_numbers():
    assert not version_fault(Greeting("0.10.0", oldest="0.9.0"), Greeting("0.10.1"))
    assert version_fault(Greeting("0.11.0", oldest="0.10.0"), Greeting("0.9.0"))


async def test_peers_know_each_others_greeting():
    heard = {}
    async with Node(KeyValue(), LOCAL, secret=SECRET) as server, Node(Protocol(), LOCAL, secret=SECRET) as client:
        server.transport.greeting = Greeting(features=("lamps",))
        server.transport.on_greeting = heard.__setitem__
        await put(client, server)
        assert heard == {client.address: Greeting(version(), takes_batches=True)}
        assert client.transport.greeting_of(server.address).features == ("lamps",)
        assert await greetings_at([server.address], SECRET) == {server.address: server.transport.greeting}
        assert await greetings_at([server.address], OTHER_SECRET) == {}


@pytest.mark.parametrize("newer_calls", [False, True])
async def test_versions_that_do_not_work_together_refuse_each_other_and_name_both(newer_calls):
    async with Node(KeyValue(), LOCAL) as server, Node(Protocol(), LOCAL) as client:
        (client if newer_calls else server).transport.greeting = Greeting("7.0.0", oldest="6.0.0")
        client.send("put", (server.address, client.address, 1, "k", "v"))
        await until(lambda: client.counters.refused["incompatible"])
        assert f"bloompy 7.0.0 does not work with bloompy {version()}" in client.transport.trouble(server.address)
        assert not server.program.data


async def test_a_peer_that_is_refused_for_its_greeting_is_told_why():
    def refuse(address, greeting):
        raise IncompatibleVersion("it lacks \x1b[2Jlamps" + "!" * 5_000)

    async with Node(KeyValue(), LOCAL) as server, Node(Protocol(), LOCAL) as client:
        server.transport.on_greeting = refuse
        client.send("put", (server.address, client.address, 1, "k", "v"))
        await until(lambda: client.counters.refused["incompatible"] and server.counters.refused["incompatible"])
        assert "it refuses: it lacks \\x1b[2Jlamps" in client.transport.trouble(server.address)
        assert not server.program.data


STEPS = [OLD_SECRET, [OLD_SECRET, NEW_SECRET], [NEW_SECRET, OLD_SECRET], NEW_SECRET]


@pytest.mark.slow
@pytest.mark.parametrize(("ours", "theirs"), [*zip(STEPS, STEPS[1:], strict=False), *zip(STEPS[1:], STEPS, strict=False)])
async def test_a_secret_can_be_changed_one_node_at_a_time(ours, theirs):
    async with Node(KeyValue(), LOCAL, secret=ours) as server, Node(Protocol(), LOCAL, secret=theirs) as client:
        await put(client, server)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("secret", "is_let_in"), [(OLD_SECRET, True), (NEW_SECRET, True), (OTHER_SECRET, False), ([OTHER_SECRET, "a third secret, as long"], False), (None, False)]
)
async def test_a_node_with_two_secrets_lets_in_those_who_know_either(secret, is_let_in):
    async with Node(KeyValue(), LOCAL, secret=[OLD_SECRET, NEW_SECRET]) as server, Node(Protocol(), LOCAL, secret=secret) as client:
        client.send("put", (server.address, client.address, 1, "k", "v"))
        await until(lambda: client.counters.frames_received or client.counters.refused)
        assert bool(server.program.data) == is_let_in


@pytest.mark.parametrize("secret", [[], ["a", ""], ["a", None], ["a", "b", "c"], 7])
def test_what_is_no_secret_is_an_error(secret):
    with pytest.raises(UsageError):
        Node(Protocol(), secret=secret)
