"""Replicas as threads and as processes, with clients over TCP: what is acknowledged stays, whoever is killed."""

from __future__ import annotations

import asyncio
import os
import random
import shutil
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import AuthenticationError, StoreError, UsageError
from bloompy.runtime.stores.main_file_creation import has_data
from bloompy.testing.histories import Recorder, linearizable, models
from bloompy_paxos.client import AsyncClient, Client
from bloompy_paxos.cluster import LocalCluster
from bloompy_paxos.commands import paxos
from bloompy_paxos.errors import NoAnswer
from bloompy_paxos.server import LostStore, WrongIdentity, replica_server
from bloompy_paxos.status import has_taken_part
from tests.campaigns.seeds import Seeds
from tests.paxos.patience import patient_statuses, steady_leaders

pytestmark = pytest.mark.anyio
CALM = {"election_s": 1.0}
"""For threads, which keep each other waiting: elections would be called for no reason."""
KEYS = [f"key {number}" for number in range(8)]


class Work:
    """Clients that put numbers and get them, and record that, until `end`; then all that was recorded is looked at."""

    def __init__(self, cluster: LocalCluster, clients: int = 4) -> None:
        self.cluster, self.recorder, self.running = cluster, Recorder(), True
        self.numbers = iter(range(1_000_000))
        self.tasks = [asyncio.create_task(self.client(f"client {number}")) for number in range(clients)]

    async def client(self, name: str) -> None:
        draw = random.Random(name)
        async with AsyncClient(self.cluster.addresses, self.cluster.secret, timeout_s=20) as store:
            while self.running:
                key = draw.choice(KEYS)
                with suppress(NoAnswer):
                    await (self.put(store, name, key) if draw.random() < 0.5 else self.get(store, name, key))
                await asyncio.sleep(0.02)  # servers that start need the processor, too

    async def put(self, store: AsyncClient, name: str, key: str) -> None:
        value = next(self.numbers)
        with self.recorder.operation(name, "put", (key, value)) as operation:
            await store.put(key, value)
            operation.ok()

    async def get(self, store: AsyncClient, name: str, key: str) -> None:
        with self.recorder.operation(name, "get", key) as operation:
            operation.ok(await store.get(key))

    async def end(self) -> None:
        """What was recorded is linearizable, with what every key has at the end. However slow the machine is, it is not about nothing."""
        while sum(operation.status == "ok" for operation in self.recorder.history()) <= 50:
            if any(task.done() for task in self.tasks):  # A client has failed, and `gather` raises its error.
                break
            await asyncio.sleep(0.1)
        self.running = False
        await asyncio.gather(*self.tasks)
        async with AsyncClient(self.cluster.addresses, self.cluster.secret) as store:
            for key in KEYS:
                await self.get(store, "afterwards", key)
        linearizable(self.recorder.history(), models.key_value()).require()


async def leader_of(cluster: LocalCluster) -> str:
    return await asyncio.to_thread(cluster.leader)


@pytest.mark.slow
async def test_a_leader_killed_while_clients_write_costs_nothing_that_was_acknowledged(tmp_path: Path) -> None:
    with LocalCluster(3, tmp_path, **CALM) as cluster:
        work = Work(cluster)
        await asyncio.sleep(0.3)
        first = await leader_of(cluster)
        cluster.kill(first)
        assert await leader_of(cluster) != first
        await work.end()


@pytest.mark.slow
@pytest.mark.parametrize(
    "processes",
    [pytest.param(False, id="threads", marks=pytest.mark.campaign(size=2)), pytest.param(True, id="processes", marks=pytest.mark.campaign(size=1))],
)
async def test_five_replicas_of_which_two_at_a_time_are_down_and_whose_members_change(seeds: Seeds, tmp_path: Path, processes: bool) -> None:
    """Each seed is one round in the life of the same group, so only all seeds together repeat a failure."""
    with LocalCluster(5, tmp_path, processes=processes, **({} if processes else CALM)) as cluster:
        work = Work(cluster)
        for seed in range(seeds.first, seeds.first + seeds.size):
            down = random.Random(seed).sample(cluster.addresses, 2)
            for address in down:
                cluster.kill(address)
            await leader_of(cluster)
            await asyncio.sleep(0.5)
            for address in down:
                await asyncio.to_thread(cluster.start, address)
            added, gone = await asyncio.to_thread(cluster.add), await leader_of(cluster)
            await asyncio.to_thread(cluster.remove, gone)
            assert added in cluster.addresses
            assert gone not in cluster.addresses
        await work.end()


@pytest.mark.slow
@pytest.mark.campaign(size=1)
async def test_idle_processes_hold_no_election(seeds: Seeds, tmp_path: Path) -> None:
    """A busy machine can stop the leader for longer than the default `election_s`, and an election is right then.

    So this test allows more silence. `test_simulation.py` checks the defaults.
    """
    for idle_s in seeds.cases([1, 90]):
        with LocalCluster(3, tmp_path / str(idle_s), processes=True, election_s=3.0) as cluster:
            async with AsyncClient(cluster.addresses, cluster.secret, timeout_s=60) as store:
                await store.put("key", 1)
                async with asyncio.timeout(120):
                    while len(before := await views_of(store)) > 1:  # The third replica may still be starting.
                        await asyncio.sleep(0.05)
                await asyncio.sleep(idle_s)
                assert await views_of(store) == before


async def views_of(store: AsyncClient) -> set[tuple[str, tuple[object, ...]]]:
    """Return the different pairs of a leader and a ballot that the replicas report."""
    return {(status.leader, status.ballot) for status in await store.status(60)}


@pytest.mark.slow
def test_all_killed_go_on_with_what_they_had_and_one_that_is_lost_is_replaced(tmp_path: Path) -> None:
    """Neither by hand nor by itself one that took part is taken for a new one."""

    def directory_of(address: str) -> Path:
        return tmp_path / f"replica-{address.rpartition(':')[2]}"

    with LocalCluster(3, tmp_path, **CALM) as cluster, cluster.client() as store, steady_leaders(), patient_statuses():
        store.put("x", 1)
        lost, *others = list(cluster.addresses)
        wait_for(lambda: any(has_taken_part(one, store.status()) for one in cluster.addresses), "the leader to hear of what others applied")
        follower = next(one for one in cluster.addresses if has_taken_part(one, store.status()))
        again = ["serve", str(tmp_path / "unmounted"), "--listen", follower, "--members", ",".join(cluster.addresses)]
        said = CliRunner().invoke(paxos, again, env={"BLOOMPY_SECRET": cluster.secret})
        assert "unmounted is empty, but the replica at" in said.output
        for address in (lost, *others):
            cluster.kill(address)
    shutil.rmtree(directory_of(lost))
    with LocalCluster(3, tmp_path, **CALM) as cluster, cluster.client() as store:
        assert store.get("x") == 1
        assert cluster.addresses[:2] == others
        assert lost != cluster.addresses[2]
        others = cluster.addresses[1:]
    for address in others:
        os.truncate(directory_of(address) / "replica.db", 0)
    with pytest.raises(LostStore, match="no majority of the group is left"), LocalCluster(3, tmp_path, **CALM):
        pass


@pytest.mark.slow
def test_a_leader_whose_process_ended_is_replaced_though_no_silence_is_long_enough(tmp_path: Path) -> None:
    addresses = free_addresses(3)
    nodes = {address: replica_server(tmp_path / address[-5:], address, addresses, "a secret of the tests", election_s=3_600.0) for address in addresses}

    def followed() -> set[str]:
        return {node.program.log.following[()].leader for node in nodes.values()}

    def leader() -> str:
        """Wait until all follow one leader. A replica that has not heard of it yet would not miss it."""
        wait_for(lambda: any(len(node.program.log.leads) and followed() == {address} for address, node in nodes.items()), "a leader")
        return followed().pop()

    with ExitStack() as stack, Client(addresses, "a secret of the tests") as store:
        running = {address: stack.enter_context(ExitStack()) for address in addresses}
        for address, node in nodes.items():
            running[address].enter_context(node)
        wait_for(lambda: all(len(node.program.log.following) for node in nodes.values()), "the first ticks")
        for address in addresses[:2]:
            nodes[address].program.log.hung_up.insert(("",))  # it need not wait for whom it may have forgotten
        store.put("x", 1)
        first = leader()
        del nodes[first]
        running[first].close()
        assert leader() != first
        assert store.get("x") == 1


# --- one replica -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("listen", "members", "match"), [
    (None, ["127.0.0.1:4001"], "first start of a replica needs its address and the members"),
    ("127.0.0.1:4001", None, "first start of a replica needs its address and the members"),
    ("127.0.0.1:4001", ["127.0.0.1:4002"], "127.0.0.1:4001 is not one of the members 127.0.0.1:4002"),
    ("127.0.0.1:4001", ["127.0.0.1:4001", "127.0.0.1:4001"], "named twice"),
    ("127.0.0.1:0", [], "always keeps its address"),
])  # fmt: skip
def test_a_first_start_that_cannot_be_says_why(tmp_path: Path, listen: str | None, members: list[str] | None, match: str) -> None:
    with pytest.raises(UsageError, match=match):
        replica_server(tmp_path / "replica", listen, members)
    assert not (tmp_path / "replica").exists()


async def begun(directory: Path) -> str:
    """The address of a replica whose first start is over."""
    [address] = free_addresses(1)
    async with replica_server(directory, address, [address]):
        return address


@pytest.mark.slow
async def test_a_directory_belongs_to_one_address(tmp_path: Path, nobody: str) -> None:
    replica_server(tmp_path, "127.0.0.1:4001", ["127.0.0.1:4001"])  # never entered: it leaves nothing
    with pytest.raises(AuthenticationError, match="anybody could send to it"):
        everywhere = nobody.replace("127.0.0.1", "0.0.0.0")
        async with replica_server(tmp_path, everywhere, [everywhere]):
            pass
    assert list(tmp_path.iterdir()) == []
    address = await begun(tmp_path)
    with pytest.raises(WrongIdentity, match=f"belongs to the replica at {address}, not at 127.0.0.1:4002"):
        replica_server(tmp_path, "127.0.0.1:4002", ["127.0.0.1:4002"])
    assert replica_server(tmp_path).program.members == (address,)
    (tmp_path / "replica.json").write_text("{}")
    with pytest.raises(UsageError, match="does not say which replica this is: 'address'"):
        replica_server(tmp_path)
    (tmp_path / "replica.json").unlink()
    with pytest.raises(UsageError, match="its replica.json is missing"):
        replica_server(tmp_path, "127.0.0.1:4002", ["127.0.0.1:4002"])


@pytest.mark.slow
@pytest.mark.parametrize("damage", [Path.unlink, lambda store: os.truncate(store, 0)], ids=["removed", "emptied"])
async def test_a_replica_that_lost_its_store_is_not_taken_for_a_new_one(tmp_path: Path, damage: Callable[[Path], None]) -> None:
    address = await begun(tmp_path)
    damage(tmp_path / "replica.db")
    with pytest.raises(LostStore, match=f"which contains the votes of {address}"):
        async with replica_server(tmp_path):
            pass
    assert not has_data(tmp_path / "replica.db")


@pytest.mark.slow
async def test_a_replica_with_a_damaged_store_is_not_told_to_put_back_a_copy(tmp_path: Path) -> None:
    address = await begun(tmp_path)
    os.truncate(tmp_path / "replica.db", 5_000)
    with pytest.raises(StoreError, match=r"replica\.db") as damaged:
        async with replica_server(tmp_path):
            pass
    assert f"group remove {address}" in str(damaged.value.hint)
