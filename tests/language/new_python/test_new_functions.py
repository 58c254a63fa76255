"""The functions that are new since Python 3.11, or work in a new way, are simulated in tasks and known as impure in rules."""

import asyncio
import random
import sys
import time
import uuid
import warnings
from concurrent import interpreters
from contextlib import closing
from datetime import date, datetime
from uuid import uuid7

import pytest

from bloompy.errors import MisleadingRule, UnsupportedStatement
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.parallel.shared_state import CannotWatch
from bloompy_paxos import replicated
from bloompy_paxos.replication.errors import NotReplicable
from tests.base.user_code.conftest import without_users_modules  # noqa: F401 - this is a fixture
from tests.language.new_python.new_objects import PROGRAM, StateWithoutPatches, bench, simulated  # noqa: F401 - `bench` is a fixture
from tests.testing.fault_search.test_parallel import FAULTS, forks_at_once, obstacle_to_forking, with_rare_step  # noqa: F401 - a fixture

DRAWS = {
    "uuid1": uuid.uuid1,
    "uuid6": uuid.uuid6,
    "uuid6 with a node": lambda: uuid.uuid6(node=5),
    "uuid7": uuid7,
    "uuid8": uuid.uuid8,
    "uuid8 with a block": lambda: uuid.uuid8(5),
    "binomialvariate": lambda: random.binomialvariate(10**12),
}


@pytest.mark.parametrize("name", DRAWS)
def test_a_draw_depends_on_the_seed_only(name):
    async def main(node):
        return [DRAWS[name]() for _ in range(3)]

    state = random.getstate()
    first = simulated(main)
    assert random.getstate() == state
    assert simulated(main) == first
    assert len({*first, *simulated(main, seed=1), DRAWS[name](), DRAWS[name]()}) == 8


@pytest.mark.parametrize(("version", "time_at_5_s"), [(1, 0x01B21DD213814000 + 5 * 10**7), (6, 0x01B21DD213814000 + 5 * 10**7), (7, 5000)])
def test_an_id_has_the_simulated_time_and_never_goes_back(version, time_at_5_s):
    async def main(node):
        await asyncio.sleep(5)
        return [getattr(uuid, f"uuid{version}")() for _ in range(50)]

    ids = simulated(main)
    assert (ids[0].version, ids[0].variant, ids[0].time) == (version, uuid.RFC_4122, time_at_5_s)
    assert ids == sorted(set(ids))


def test_an_id_keeps_the_parts_that_its_caller_passes():
    async def main(node):
        return uuid.uuid1(1, 2), uuid.uuid6(clock_seq=2, node=1), uuid.uuid8(1, 2, c=3)

    first, sixth, eighth = simulated(main)
    assert (first.node, first.clock_seq) == (sixth.node, sixth.clock_seq) == (1, 2)
    assert eighth == uuid.uuid8(1, 2, 3)


def test_today_is_simulated():
    """Python 3.15 no longer asks `time.time` for the date."""

    async def main(node):
        await asyncio.sleep(5)
        return date.today(), datetime.today()

    assert simulated(main) == (date.fromtimestamp(5), datetime.fromtimestamp(5))
    assert date.today().year > 2020



@pytest.mark.parametrize(
    ("factory", "options", "is_eager"),
    [
        (None, {"eager_start": True}, True),
        (asyncio.eager_task_factory, {}, True),
        (asyncio.eager_task_factory, {"eager_start": False}, False),
    ],
)
def test_a_group_cancels_eager_tasks_in_a_repeatable_order(factory, options, is_eager):
    async def main(node):
        started = []
        cancelled = []

        async def job(number):
            started.append(time.monotonic())
            try:
                await asyncio.sleep(10)
            finally:
                cancelled.append(number)

        asyncio.get_running_loop().set_task_factory(factory)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(1), asyncio.TaskGroup() as group:
                for number in range(30):
                    group.create_task(job(number), **options)
                assert started == [0] * 30 * is_eager
        return cancelled

    async def main_at_other_addresses(node):
        occupied = [asyncio.Task.__new__(asyncio.Task) for _ in range(100)][::3]
        return occupied and await main(node)

    assert simulated(main) == simulated(main_at_other_addresses)


def test_queues_and_completed_tasks_work_in_their_new_ways():
    async def main(node):
        queue = asyncio.Queue()
        asyncio.get_running_loop().call_later(1, queue.shutdown)
        with pytest.raises(asyncio.QueueShutDown):
            await queue.get()
        return [task.result() async for task in asyncio.as_completed(asyncio.sleep(1, number) for number in range(30))], time.monotonic()

    assert simulated(main) == (list(range(30)), 2)


@pytest.mark.parametrize("call", ["uuid.uuid6()", "uuid.uuid7()", "random.binomialvariate()"])
def test_a_rule_cannot_name_a_new_draw(call, bench):  # noqa: F811
    with pytest.raises(UnsupportedStatement, match="not allowed in a rule"):
        bench.load(PROGRAM.replace("work(g.x)", call))


@pytest.mark.parametrize(
    "call", ["uuid.uuid6()", "uuid.uuid7()", "uuid.uuid8()", "uuid.uuid8(1, 2)", "random.binomialvariate()", "os.process_cpu_count()"]
)
def test_replicas_refuse_a_new_impure_function(call, bench):  # noqa: F811
    with pytest.raises(NotReplicable, match=call.partition("(")[0]):
        replicated(bench.load(f"def work(x): return {call}" + PROGRAM).Program)


def test_an_instance_warns_of_kde_random(bench):  # noqa: F811
    with pytest.raises(MisleadingRule, match="kde_random"):
        bench.load("def work(x): return statistics.kde_random([x], 1)()" + PROGRAM).Program()


@pytest.mark.parametrize("call", ["uuid.uuid8(1, 2, 3)", "uuid.uuid8(x, 2, 3)"])
def test_uuid8_is_pure_with_all_its_blocks(call, bench):  # noqa: F811
    with warnings.catch_warnings(action="error"):
        replicated(bench.load(f"def work(x): return {call}" + PROGRAM).Program)


def test_a_campaign_cannot_watch_a_queue_between_interpreters():
    queue = interpreters.create_queue()
    with pytest.raises(CannotWatch, match="Queue"):
        StateWithoutPatches(lambda: queue.put(1), ())


@pytest.mark.slow
def test_another_interpreter_prevents_a_fork(monkeypatch):
    """The child of such a fork crashes."""
    monkeypatch.setattr(sys, "_current_frames", dict)  # Other tests may have left threads.
    with closing(interpreters.create()):
        assert obstacle_to_forking() == "this process has other interpreters"


@pytest.mark.slow
def test_a_run_that_starts_an_interpreter_is_made_in_this_process():
    """An audit hook does not see what another interpreter does."""
    result = campaign(with_rare_step(lambda: interpreters.create().close()), runs=16, faults=FAULTS)
    assert (result.failure, result.why_one_process) == (None, "a run starts an interpreter")
