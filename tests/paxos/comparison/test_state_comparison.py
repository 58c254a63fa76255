"""Real replicas of a user's class notice that they differ, and the remedy in their error works."""

from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from bloompy import param
from bloompy.commands.serving.launchers import free_addresses
from bloompy.runtime.transports import peer_reports
from bloompy_paxos import AsyncClient, ReplicasDiffer, ReplicatedKeyValueStore
from bloompy_paxos.clients.client_session import ReplicaSession
from bloompy_paxos.comparison.state_comparison import FEATURE
from bloompy_paxos.node import replica_node
from tests.paxos.comparison import programs
from tests.runtime.waiting import until

pytestmark = [pytest.mark.anyio, pytest.mark.slow]


class Till(programs.Till):
    fee = param(0, private=True)  # Greetings don't compare such a param, and `start` switches off the other comparison.


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Yield a function that starts a replica in a thread of its own."""
    monkeypatch.setattr(peer_reports, "ROUND_S", 0.1)
    monkeypatch.setattr("bloompy_paxos.node.compared_names", lambda cls, only_private: [])
    with ExitStack() as stack:

        def start_replica(program, address, members=(), **params):
            instance = program(members=tuple(members), pulse_s=0.1, election_s=1.0, **params)
            stack.enter_context(suppress(ReplicasDiffer))
            return stack.enter_context(replica_node(instance, listen=address, store=tmp_path / address.replace(":", "-")))

        yield start_replica


async def write(members, command) -> None:
    async with ReplicaSession(members, None, 60) as session:
        await session.ask("write", command)


async def replace(members, old: str, new: str) -> None:
    async with AsyncClient(members, timeout_s=60) as client:
        await client.remove_member(old)
        await client.add_member(new)


async def test_a_replica_that_differs_from_a_majority_stops_and_can_be_replaced(start, caplog) -> None:
    *members, spare = free_addresses(4)
    first, second, odd = (start(Till, address, members, fee=fee) for address, fee in zip(members, (0, 0, 1), strict=True))
    await write(members, 10)
    await until(lambda: odd.error)
    assert isinstance(odd.error, ReplicasDiffer)
    assert f"the replica at {odd.address} has other rows in total than {' and '.join(sorted(members[:2]))}" in caplog.text
    assert "`bloompy group remove`" in caplog.text
    await until(lambda: first.about.health().healthy and f"replace {odd.address}," in first.about.health().why)

    with pytest.raises(ReplicasDiffer, match="replace this replica"):
        odd.stop()
    restarted = start(Till, members[2], members, fee=1)
    await until(lambda: isinstance(restarted.error, ReplicasDiffer))

    new = start(Till, spare)
    await replace(members[:2], members[2], spare)
    await write(members[:2], 5)
    await until(lambda: all(node.program.total[()].amount == 15 and "total" not in node.about.health().why for node in (first, second, new)))


async def test_without_a_majority_all_are_unhealthy_until_one_is_replaced(start) -> None:
    *members, spare = free_addresses(3)
    kept, other = (start(Till, address, members, fee=fee) for fee, address in enumerate(members))
    await write(members, 10)
    await until(lambda: all("choose a replica" in node.about.health().why for node in (kept, other)))
    assert not kept.about.health().healthy
    new = start(Till, spare)
    await replace(members, other.address, spare)
    await until(lambda: all(node.program.total[()].amount == 10 and node.about.health().healthy for node in (kept, new)))


async def test_a_member_with_our_own_class_compares_nothing_and_gets_no_reports(start) -> None:
    class Store(ReplicatedKeyValueStore):
        pass

    members = free_addresses(3)
    plain = start(ReplicatedKeyValueStore, members[0], members)
    first, second = (start(Store, address, members) for address in members[1:])
    await write(members, ("put", "key", 1))
    await until(lambda: first.transport.greeting_of(plain.address))
    first.program.session.insert(("by hand", 0, 1e12))
    await until(lambda: "other rows in session" in second.about.health().why)
    assert FEATURE not in plain.transport.greeting.features
    assert not plain.counters.refused
