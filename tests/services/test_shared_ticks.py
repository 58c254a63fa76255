"""The leader of a group runs calls with different rows in one tick, and no caller can tell."""

import asyncio
import random

import pytest

from bloompy import Bloom, agg, connect, invariant, operation, rule, scratch, table
from bloompy.errors import RequestFailed
from bloompy.program import machine_of
from bloompy.runtime.services.independent_calls import footprints_of
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.histories import Recorder
from bloompy_paxos import replicated

pytestmark = pytest.mark.slow


def checked(n):
    if n % 5 == 0:
        raise ValueError(f"{n} is too round")
    return n


class Mixed(Bloom):
    """Each operation takes two numbers. Those in `SHARING` touch only rows that their arguments name."""

    cell = table("key: int -> n: int", durable=True, default=0, public=True)
    pair = table("a: int, b: int -> n: int", durable=True, default=0)

    @operation
    def add(self, a: int, b: int) -> int:
        result = self.cell[a].n + b
        self.cell <+- (a, self.cell[a].n + b)
        return result

    @operation
    def swap(self, a: int, b: int) -> int:
        result = self.cell[a].n
        self.cell <+- (a, b)
        return result

    @operation
    def move(self, a: int, b: int) -> int:
        if a == b or self.cell[a].n % 3 == 0:
            raise ValueError(f"{a} has {self.cell[a].n}")
        result = self.cell[b].n
        self.cell <+- (a, self.cell[a].n - 1)
        self.cell <+- (b, self.cell[b].n + 1)
        return result

    @operation
    def fail(self, a: int, b: int) -> int:
        self.cell <+- (a, checked(self.cell[a].n + b))
        return 100 // (b % 7)

    @operation
    def mark(self, a: int, b: int) -> int:
        result = self.pair[a, b].n
        self.pair <+- (a, b, self.pair[a, b].n + self.cell[b + 1].n)
        return result

    @operation
    def sweep(self, a: int, b: int) -> bool:
        result = any(p.a == a for p in self.pair)
        self.pair <- (p for p in self.pair(a=a) if p.b < b)
        return result

    @operation
    def neighbour(self, a: int, b: int) -> int:
        result = self.cell[a + 1].n
        self.cell <+- (a, self.cell[a + 1].n + b)
        return result

    @operation
    def follow(self, a: int, b: int) -> int:
        result = self.cell[a].n
        self.cell <+- (self.cell[a].n % 40, b)
        return result

    @operation
    def unique(self, a: int, b: int) -> bool:
        if any(c.n == b for c in self.cell):
            return False
        self.cell <+- (a, b)
        return True

    @operation
    def crosswise(self, a: int, b: int) -> bool:
        result = any(p.a == b for p in self.pair) and not any(p.b == a for p in self.pair)
        self.pair <+- (a, b, 1)
        return result

    @operation
    def total(self, a: int, b: int) -> int:
        result = sum(c.n for c in self.cell)
        self.cell <+- (a, b)
        return result

    @operation
    def bump(self, a: int, b: int) -> int:
        result = self.cell[0].n
        self.cell <+- (0, self.cell[0].n + b)
        return result


SHARING = ["add", "swap", "move", "fail", "mark", "sweep"]
SINGLE = ["neighbour", "follow", "unique", "crosswise", "total", "bump"]
Group = replicated(Mixed)


async def outcome(call):
    try:
        return await call
    except ValueError as error:
        return str(error)
    except RequestFailed:
        return "failed"


def outcome_alone(method, a, b):
    try:
        return method(a, b)
    except ValueError as error:
        return str(error)
    except ZeroDivisionError:
        return "failed"


def burst(sim, method, arguments):
    async def together():
        return await asyncio.gather(*(outcome(method.aio(a, b)) for a, b in arguments))

    task = sim.spawn(together)
    sim.run_until(task.done, limit_s=60)
    return task.result()


@pytest.mark.campaign(size=1)
def test_a_burst_has_the_results_of_one_call_after_another(seeds):
    assert sorted(footprints_of(Group)) == sorted(f"{name}.call2" for name in SHARING)
    for seed in seeds:
        draw = random.Random(seed)
        sim = Simulation(seed, trace=False, dead_letters="allow")
        sim.add(Group, "group")
        alone = Mixed()
        with connect(Mixed, "group", sim=sim) as client:
            for name in ["add", "mark", *draw.sample(SHARING + SINGLE, 12)]:
                arguments = [(draw.randrange(40), draw.randrange(40)) for _ in range(60)]
                expected = [outcome_alone(getattr(alone, name), a, b) for a, b in arguments]
                assert burst(sim, getattr(client, name), arguments) == expected, name
                assert sorted(client.cell.rows()) == sorted(alone.cell), name


def test_calls_share_ticks_unless_somebody_watches():
    sim = Simulation(trace=False)
    group = sim.add(Group, "group")
    with connect(Mixed, "group", sim=sim) as client:
        client.add(0, 1)
        before = machine_of(group.program).step
        burst(sim, client.add, [(key, 1) for key in range(100)])
        assert machine_of(group.program).step - before < 20
        changes = client.cell.watch()
        next(changes)
        burst(sim, client.add, [(key, 1) for key in range(20)])
        assert [len(next(changes).inserted) for _ in range(20)] == [1] * 20


class Plain(Bloom):
    cell = table("key: int -> n: int", durable=True)

    @operation
    def put(self, key: int, n: int) -> None:
        self.cell <+- (key, n)


class Bounded(Plain):
    @invariant
    def distinct(self):
        (c for c in self.cell for d in self.cell if c.key != d.key and c.n == d.n)


class Indexed(Plain):
    owner = scratch("n -> key")

    @rule
    def indexing(self):
        self.owner <= ((c.n, c.key) for c in self.cell)


class Counting(Plain):
    batch = table("key: int -> size: int")

    @rule
    def counting(self):
        self.batch <+- ((0, agg.count()) for _ in self.put)


class Copying(Plain):
    copy = table("n: int")

    @rule
    def copying(self):
        self.copy <= ((c.n,) for c in self.cell)


class Drawing(Plain):
    luck = table("key: int -> x: float")

    @rule
    def drawing(self):
        self.luck <+- ((p.key, self.rand) for p in self.put)


class Waiting(Plain):
    @operation(waits=True)
    def wait(self) -> None:
        pass


class Strict(Plain):
    __batch__ = "message"


@pytest.mark.parametrize("service", [Plain, Bounded, Indexed, Counting, Copying, Drawing, Waiting, Strict])
def test_no_tick_is_shared_if_another_rule_could_notice(service):
    assert bool(footprints_of(replicated(service))) is (service is Plain)


FAULTS = Faults(drop=0.05, duplicate=0.1, partitions=1, crashes=3, power_loss=0.5, pauses=1, until_s=4.0, spare=("ann", "bob"))


def add_under_faults(sim):
    """Each cell is a counter, so its results show each call that is lost or doubled."""
    sim.add(Group, "group")
    recorder = Recorder(lambda: sim.now)

    async def add(client, name, key):
        with recorder.operation(name, "add", (key, 1)) as recorded:
            recorded.ok(await client.add.aio(key, 1))

    async def work(client, name):
        for number in range(8):
            await asyncio.gather(*(add(client, f"{name} {number} {place}", sim.choose(range(30))) for place in range(20)))
            await asyncio.sleep(0.4)

    clients = {name: connect(Mixed, "group", sim=sim, name=name, timeout_s=200).start() for name in ("ann", "bob")}
    for name, client in clients.items():
        sim.spawn(work(client, name))
    sim.join(limit_s=1000)
    history = list(recorder.history())
    for key in range(30):
        calls = sorted((it for it in history if it.argument[0] == key), key=lambda it: it.result)
        assert [it.result for it in calls] == list(range(1, len(calls) + 1))
        assert not any(later.end_s < it.start_s for place, it in enumerate(calls) for later in calls[place:])
        assert clients["ann"].add(key, 0) == len(calls)


@pytest.mark.campaign(size=3)
def test_calls_in_shared_ticks_are_linearizable_under_faults(seeds):
    result = campaign(add_under_faults, runs=seeds.size, first_seed=seeds.first, faults=FAULTS)
    if result.failure:
        result.check()
