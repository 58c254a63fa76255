"""Concurrent puts of one client travel as one write, and each still behaves as if it had travelled alone."""

from __future__ import annotations

import asyncio
import itertools
import random
from collections import Counter
from contextlib import suppress

import pytest

from bloompy import rule, table
from bloompy.errors import BloomError, NodeStopped
from bloompy.sim import Faults, Simulation
from bloompy.testing.histories import Recorder, linearizable, models
from bloompy_paxos import AsyncClient, ExtensibleStore, LocalCluster, ReplicatedKeyValueStore, RequestRefused
from bloompy_paxos.clients.client_session import ReplicaSession
from bloompy_paxos.errors import NoAnswer

pytestmark = pytest.mark.slow

PUTS = "\0puts"


class Audited(ExtensibleStore, state=("audit",)):
    """Notes each command. Its methods raise an error for anything but a put or a get."""

    audit = table("request: int -> value", durable=True)

    def fits(self, kind, command):
        return {"put": True, "get": True}[command[0]] and super().fits(kind, command)

    def answer_to(self, command, result):
        return {"put": None}[command[0]]

    @rule
    def auditing(self):
        self.audit <+ ((c.request, c.command[2]) for c in self.command)


class Guarded(ExtensibleStore):
    @rule
    def guarding(self):
        self.rejected <= ("negative" for p in self.to_put if p.value < 0)


class Picky(ReplicatedKeyValueStore):
    def refusal(self, kind, command, session):
        return "negative" if kind == "write" and command[2] < 0 else super().refusal(kind, command, session)


@pytest.fixture
def writes(monkeypatch):
    """The commands of all writes that clients have begun."""
    commands = []
    ask = ReplicaSession.ask

    def noting_ask(session, kind, command):
        commands.extend([command] * (kind == "write"))
        return ask(session, kind, command)

    monkeypatch.setattr(ReplicaSession, "ask", noting_ask)
    return commands


def run(cluster, sim, work, **options):
    """Return the result of `work(client)`, for a client that has had time to learn whether the group takes bundles."""

    async def connected():
        async with AsyncClient(cluster.addresses, cluster.secret, **options) as client:
            for _ in range(5):
                await asyncio.gather(client.put("a", 1), client.put("b", 2))
                await asyncio.sleep(0.05)
            return await work(client)

    task = sim.spawn(connected)
    sim.run_until(task.done, limit_s=120)
    return task.result()


def adopted(cluster):
    return {row.feature for server in cluster.servers.values() for row in server.adoption.adopted}


def test_each_put_ends_as_it_does_alone(writes):
    deep = ()
    for _ in range(29):
        deep = (deep,)
    odd = [None, False, 1.5, 2**80, "\ud800", b"x", ("t", (1,)), frozenset({1}), deep, "x" * 5_000, "x" * 200_000]
    odd += [float("nan"), (float("nan"),), [1], {}, object()]
    pairs = [pair for number, it in enumerate(odd) for pair in ((f"key {number}", it), (it, number), (f"good {number}", "x" * 3_900))]
    pairs += [(("many", number), number) for number in range(300)]

    async def outcome(client, key, value):
        try:
            await client.put(key, value)
        except BloomError as error:
            return type(error), error.message
        return None

    async def alone(client):
        outcomes = []
        for key, value in pairs[:-300]:
            try:
                await client._requests.ask("write", ("put", key, value))
                outcomes.append(None)
            except BloomError as error:
                outcomes.append((type(error), error.message))
        return outcomes + [None] * 300

    async def together(client):
        writes.clear()
        outcomes = await asyncio.gather(*(outcome(client, *pair) for pair in pairs))
        stored = [await client.get(key) for (key, _), failure in zip(pairs, outcomes, strict=True) if not failure]
        assert repr(stored) == repr([value for (_, value), failure in zip(pairs, outcomes, strict=True) if not failure])
        return outcomes

    results = []
    for work in (alone, together):
        sim = Simulation(trace=False)
        with LocalCluster(1, sim=sim, command_bytes=100_000) as cluster:
            results.append(run(cluster, sim, work))
    assert results[0] == results[1]
    assert sum(map(bool, results[0])) >= 10
    assert len(writes) < 100


def test_the_last_put_of_a_turn_wins_even_over_an_equal_value(writes):
    async def work(client):
        await asyncio.gather(*(client.put("x", number) for number in range(299, -1, -1)))
        last = await client.get("x")
        writes.clear()
        await asyncio.gather(client.put("x", False), client.put("y", 1))
        return last, await client.get("x")

    sim = Simulation(trace=False)
    with LocalCluster(3, sim=sim) as cluster:
        assert repr(run(cluster, sim, work)) == "(0, False)"
    assert writes == [(PUTS, ("x", "y"), (False, 1))]


def test_a_client_bundles_only_while_its_puts_come_together(writes):
    async def work(client):
        for number in range(10):
            await client.put("x", number)
        assert writes[-1] == ("put", "x", 9)
        for number in range(3):
            await asyncio.sleep(0.05)
            await asyncio.gather(client.put("x", number), client.put("y", number))
        assert writes[-1] == (PUTS, ("x", "y"), (2, 2))

    sim = Simulation(trace=False)
    with LocalCluster(1, sim=sim) as cluster:
        run(cluster, sim, work)


@pytest.mark.parametrize("options", [{"program": ExtensibleStore}, {"program": Audited}, {"command_bytes": 1_000}])
def test_other_stores_get_single_puts(options, writes):
    sim = Simulation(trace=False)
    with LocalCluster(1, sim=sim, **options) as cluster:
        run(cluster, sim, lambda client: asyncio.gather(*(client.put(number, "x" * 500) for number in range(9))))
        assert "bundles" not in adopted(cluster)
    assert [command[0] for command in writes] == ["put"] * 19


def test_a_group_adopts_bundles_only_for_concurrent_puts_and_with_all_members():
    sim = Simulation(trace=False)
    with LocalCluster(3, sim=sim) as cluster, cluster.client() as store:
        for number in range(5):
            store.put("x", number)
        leader = cluster.servers[cluster.leader()]
        other = next(address for address in cluster.addresses if address != leader.address)
        leader.adoption.greeting.upsert((other, ()))
        run(cluster, sim, lambda client: client.get("x"))
        assert adopted(cluster) == set()
        leader.adoption.greeting.upsert((other, ("bundles",)))
        run(cluster, sim, lambda client: client.get("x"))
        assert adopted(cluster) == {"bundles"}


@pytest.mark.parametrize("program", [ReplicatedKeyValueStore, Audited])
def test_no_early_or_malformed_bundle_reaches_the_log(program):
    malformed = [(PUTS,), (PUTS, ("x",), ()), (PUTS, "x", "y"), (PUTS, ("x",) * 129, (1,) * 129), (PUTS, (float("nan"),), (1,))]
    sim = Simulation(trace=False)
    with LocalCluster(1, sim=sim, program=program) as cluster, cluster.client(timeout_s=2) as store:
        store.put("x", 0)
        for command in malformed:
            with pytest.raises(RequestRefused):
                store.command(command)
        with pytest.raises(NoAnswer):
            store.command((PUTS, ("x",), (1,)))
        assert store.get("x") == 0


@pytest.mark.parametrize("program", [Guarded, Picky])
def test_a_subclass_judges_the_puts_of_a_client_that_was_bundling(program, writes):
    sim = Simulation(trace=False)
    has_subclass = asyncio.Event()

    async def use():
        async with AsyncClient(cluster.addresses, cluster.secret) as client:
            while not has_subclass.is_set():
                await asyncio.gather(client.put("a", 1), client.put("b", 2))
                await asyncio.sleep(0.05)
                if writes[-1][0] == PUTS:
                    await has_subclass.wait()
            writes.clear()
            outcomes = await asyncio.gather(client.put("a", -1), client.put("b", 3), return_exceptions=True)
            return [getattr(outcome, "reason", None) for outcome in outcomes], await client.get("a"), await client.get("b")

    with LocalCluster(3, sim=sim) as cluster:
        user = sim.spawn(use)
        sim.run(for_s=1)
        for address in cluster.addresses:
            cluster.kill(address)
            cluster.start(address, program)
            sim.run(for_s=1)
        has_subclass.set()
        sim.run_until(user.done, limit_s=30)
        assert user.result() == (["negative", None], 1, 3)
    assert [command[0] for command in writes] == [PUTS, "put", "put"]


def test_each_caller_of_a_bundle_has_its_own_end():
    async def work(client):
        puts = [asyncio.create_task(client.put(key, 1)) for key in ("kept", "cancelled")]
        await asyncio.sleep(0)
        puts[1].cancel()
        await puts[0]

        server.crash(down_s=3)
        abandoned = asyncio.gather(client.put("abandoned", 1), client.put("abandoned too", 1))
        late = await asyncio.gather(client.put("late", 1), client.put("later", 2), return_exceptions=True)
        assert [(type(error), error.message.partition(":")[0]) for error in late] == [
            (NoAnswer, "write ('put', 'late', 1)"),
            (NoAnswer, "write ('put', 'later', 2)"),
        ]
        with suppress(NoAnswer):
            await abandoned

        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(client.put("given up", 1), client.put("given up too", 1)), 0.1)
        await asyncio.sleep(3)
        assert [key async for key, _ in client.items()] == ["a", "b", "kept"]

        server.pause(5)
        unanswered = [asyncio.create_task(client.put(key, 1)) for key in "xy"]
        await asyncio.sleep(0.1)
        return unanswered

    sim = Simulation(trace=False)
    with LocalCluster(1, sim=sim) as cluster:
        [server] = cluster.servers.values()
        unanswered = run(cluster, sim, work, timeout_s=2)
        assert [type(task.exception()) for task in unanswered] == [NodeStopped] * 2


@pytest.mark.campaign(size=4)
def test_bundles_are_linearizable_under_faults_and_while_the_group_takes_a_subclass(seeds, writes):
    for seed in seeds:
        writes.clear()
        check_history(seed, takes_subclass=seed % 2 == 1)
        assert any(command[0] == PUTS and len(command[1]) > 1 for command in writes)


def check_history(seed, takes_subclass):
    draw = random.Random(seed)
    sim = Simulation(seed, trace=False, faults=Faults(drop=draw.choice([0, 0.02]), duplicate=draw.choice([0, 0.05])))
    recorder = Recorder(lambda: sim.now)
    values = itertools.count(10)
    is_running = True

    async def write(client, rounds):
        """Each value is new, so a put that took effect twice would bring an old one back."""
        while is_running:
            key = rounds.randrange(6)
            with suppress(NoAnswer):
                await (client.put(key, next(values)) if rounds.random() < 0.6 else client.get(key))
            await asyncio.sleep(0.2 - sim.now % 0.2)  # The writers wake up together.

    async def use(name):
        async with AsyncClient(cluster.addresses, cluster.secret, timeout_s=draw.choice([0.5, 30]), recorder=recorder, name=name) as client:
            await asyncio.gather(*(write(client, random.Random(f"{seed} {name} {number}")) for number in range(6)))

    with LocalCluster(3, sim=sim, keep=draw.choice([3, 1_000])) as cluster:
        users = [sim.spawn(use, name) for name in ("ann", "bob")]
        sim.run(for_s=2)
        for address in cluster.addresses:
            server = cluster.servers[cluster.leader() if draw.random() < 0.7 else address]
            others = [other for other in cluster.servers.values() if other is not server]
            sim.run(for_s=0.2 - sim.now % 0.2 + draw.uniform(0, 0.01))  # Bundles are on their way now.
            match draw.choice(["crash", "power", "pause", "partition"]):
                case "pause":
                    server.pause(0.6)
                case "partition":
                    sim.partition([server], others, for_s=0.6, one_way=draw.random() < 0.5)
                case fault:
                    server.crash(power_loss=fault == "power", down_s=0.6)
            sim.run(for_s=1)
            if takes_subclass:
                cluster.kill(address)
                cluster.start(address, Audited)
        sim.run(for_s=2)
        is_running = False
        sim.run_until(lambda: all(user.done() for user in users), limit_s=60)
        for user in users:
            user.result()
        with cluster.client(recorder=recorder, name="last") as store:
            final = {key: store.get(key) for key in range(6)}
        sim.run(for_s=2)
        for server in cluster.servers.values():
            assert {key: server.kvs.store[key].value for key in range(6)} == final
        if takes_subclass:
            audit = Counter(row.value for row in cluster.servers[cluster.leader()].audit)
            assert set(audit.values()) == {1}
            # The subclass has seen each put that began after the first one that it saw had returned.
            puts = [it for it in recorder.history() if it.function == "put" and it.status == "ok"]
            active_at = min(it.end_s for it in puts if it.argument[1] in audit)
            assert all(it.argument[1] in audit for it in puts if it.start_s > active_at)
    assert not linearizable(recorder.history(), models.key_value()).violations
