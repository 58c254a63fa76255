"""Operations with `waits=True`."""

import pytest

from bloompy import connect, operation, rule, table
from bloompy.errors import CallTimeout, Withdrawn
from bloompy.runtime.services.rules import call_records
from bloompy.sim import Faults
from bloompy.testing.fault_search.campaign import campaign
from tests.pooled_simulations import simulation
from tests.services.services import LOCKS, Locks

pytestmark = pytest.mark.slow

CLIENTS = ("ann", "bob", "cy")
FAULTS = Faults(drop=0.15, duplicate=0.2, delay=0.2, delay_s=(0.0, 3.0), partitions=2, partition_s=(1, 9), crashes=3, until_s=20, spare=CLIENTS)


def take_turns(sim, program):
    """Every token reaches exactly one caller, so no lock goes to a call that was withdrawn."""
    sim.add(program, "locks")
    tokens = {"a": [], "b": []}

    async def work(locks, client):
        for _ in range(4):
            lock = sim.choose("ab")
            try:
                token = await locks.acquire.within(sim.choose([0.5, 30])).aio(lock, client)
            except Withdrawn:
                continue
            tokens[lock].append(token)
            await sim.sleep(sim.choose([0, 1]))
            await locks.release.aio(lock, token)

    clients = [connect(Locks, "locks", sim=sim, name=client, timeout_s=200).start() for client in CLIENTS]
    for locks, client in zip(clients, CLIENTS, strict=True):
        sim.spawn(work(locks, client))
    sim.join(limit_s=2000)
    sim.calm()
    sim.run(for_s=10)
    for lock, given in tokens.items():
        assert given == list(range(1, len(given) + 1))
        assert clients[0].held(lock=lock) == []


@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("kind", LOCKS)
def test_a_waiting_call_gets_its_answer_or_is_withdrawn(kind, seeds):
    result = campaign(lambda sim: take_turns(sim, LOCKS[kind]), runs=seeds.size, first_seed=seeds.first, faults=FAULTS)
    if result.failure:
        result.check()


def queue_up(sim, names, service=Locks):
    """Let "first" hold the lock, and the others ask for it one after another."""
    first = connect(service, "locks", sim=sim, name="first").start()
    token = first.acquire("a", "first")
    tasks = {}
    for name in names:
        tasks[name] = sim.spawn(connect(service, "locks", sim=sim, name=name, timeout_s=1000).start().acquire.aio("a", name))
        sim.run(for_s=0.1)
    return first, token, tasks


@pytest.mark.parametrize("kind", ["node", "replicated"])
def test_calls_keep_their_order_of_arrival_through_a_pause_and_a_restart(kind):
    sim = simulation()
    service = sim.add(LOCKS[kind], "locks")
    first, token, tasks = queue_up(sim, ["zoe", "bob"])
    sim.partition("zoe")
    sim.run(for_s=2 * call_records.PATIENCE_S)
    sim.heal()
    (service if kind == "node" else service.leader).restart()
    sim.run(for_s=100)
    first.release("a", token)
    sim.run(for_s=1)
    assert (tasks["zoe"].result(), tasks["bob"].done()) == (2, False)


def test_a_caller_that_has_crashed_is_passed_over():
    sim = simulation()
    sim.add(Locks, "locks")
    first, token, tasks = queue_up(sim, ["bob"])
    second = connect(Locks, "locks", sim=sim, name="ann").start()
    sim.partition("bob")
    sim.run(for_s=call_records.PATIENCE_S + 1)
    first.release("a", token)
    assert second.acquire.within(1)("a", "ann") == 2


def test_a_wait_that_cannot_be_withdrawn_is_a_timeout_that_can_be_repeated():
    sim = simulation()
    sim.add(Locks, "locks")
    with connect(Locks, "locks", sim=sim, name="ann", timeout_s=2) as locks:
        sim.partition("locks", "ann", one_way=True)
        with pytest.raises(CallTimeout) as caught:
            locks.acquire("a", "ann")
        assert not isinstance(caught.value, Withdrawn)
        sim.heal()
        assert caught.value.retry() == 1


def test_a_call_without_room_to_wait_is_told_so(monkeypatch):
    monkeypatch.setattr(call_records, "MAX_WAITING_BYTES", 1_500)

    class SmallLocks(Locks):
        pass

    sim = simulation()
    sim.add(SmallLocks, "locks")
    first, token, tasks = queue_up(sim, ["ann", "bob"])
    with pytest.raises(Withdrawn, match="no room"):
        first.acquire("a", "again")
    first.release("a", token)
    sim.run_until(tasks["ann"].done)
    assert tasks["ann"].result() == 2


class ClosingLocks(Locks):
    closed = table("lock: str")

    @operation
    def close(self, lock: str) -> None:
        self.closed <= (lock,)

    @rule
    def dismiss(self):
        for w in self.acquire.waiting:
            if w.lock in self.closed:
                raise LookupError(f"{w.lock} is closed")


def test_a_raise_refuses_the_calls_that_wait():
    sim = simulation()
    sim.add(ClosingLocks, "locks")
    first, _, _ = queue_up(sim, [], ClosingLocks)

    async def wait():
        with pytest.raises(LookupError, match="a is closed"):
            await first.acquire.aio("a", "again")

    sim.spawn(wait())
    sim.run(for_s=1)
    first.close("a")
    sim.join()
    assert not sim["locks"].acquire.waiting
