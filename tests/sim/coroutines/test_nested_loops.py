"""Clients and callbacks of a simulation may call blocking code that runs a real event loop, as `asyncio.run` does."""

import asyncio
import inspect
from asyncio import run as run_imported_early
from contextlib import closing

import anyio
import pytest

from bloompy.errors import DoubtfulTest, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from tests.sim.programs import Journal


async def library_call():
    """Use what only a real loop has, and return 42."""
    assert isinstance(asyncio.get_running_loop(), asyncio.BaseEventLoop)
    await asyncio.sleep(0.001)
    return sum(await asyncio.gather(asyncio.to_thread(abs, -40), asyncio.sleep(0, 2)))


def in_new_loop(work):
    with closing(asyncio.new_event_loop()) as loop:
        return loop.run_until_complete(work())


def in_runner(work):
    with asyncio.Runner() as runner:
        return runner.run(work())


def in_loop_that_is_stopped(work):
    with closing(asyncio.new_event_loop()) as loop:
        task = loop.create_task(work())
        task.add_done_callback(lambda _: loop.stop())
        loop.run_forever()
        return task.result()


WAYS = {
    "asyncio.run": lambda work: asyncio.run(work()),
    "from asyncio import run": lambda work: run_imported_early(work(), debug=False),
    "anyio.run": anyio.run,
    "new_event_loop": in_new_loop,
    "get_event_loop": lambda work: asyncio.get_event_loop().run_until_complete(work()),
    "Runner": in_runner,
    "run_forever": in_loop_that_is_stopped,
}
each_way = pytest.mark.parametrize("block_on", WAYS.values(), ids=WAYS)


@pytest.mark.slow
@each_way
def test_a_client_runs_a_real_loop_and_then_goes_on_in_simulated_time(block_on):
    async def client():
        task = asyncio.current_task()
        async with asyncio.timeout(10), anyio.create_task_group() as group:
            group.start_soon(anyio.sleep, 2)
            await sim.sleep(1)
            result = block_on(library_call)
            assert (sim.now, asyncio.current_task()) == (1, task)
        return result

    with closing(Simulation()) as sim:
        task = sim.spawn(client)
        sim.run_until(task.done)
        assert (task.result(), sim.now) == (42, 2)
    assert asyncio._get_running_loop() is None


@pytest.mark.slow
@each_way
def test_a_plain_callback_runs_a_real_loop(block_on):
    results = []
    with closing(Simulation()) as sim:
        node = sim.add(Journal, "b")
        node.seen.on_insert(lambda _: results.append(block_on(library_call)))
        node.put.insert("x")
        sim.settle()
    assert results == [42]


@each_way
def test_an_error_in_the_real_loop_reaches_the_client(block_on):
    async def failing():
        raise KeyError("inside")

    async def client():
        with pytest.raises(KeyError, match="inside"):
            block_on(failing)
        await asyncio.sleep(3)

    with closing(Simulation()) as sim:
        sim.run_until(sim.spawn(client).done)
        assert sim.now == 3


@pytest.mark.slow
def test_a_real_loop_changes_no_run():
    def traces(call):
        def test(sim):
            async def client(item):
                call()
                sim["a"].put.insert(item)
                await sim.sleep(0.1)

            sim.add(Journal, "a")
            sim.add(Journal, "b")
            for item in "xyz":
                sim.spawn(client, item)
            sim.run(until=1)
            runs.append((sim.schedule.encode(), [(event.time, event.kind) for event in sim.trace.events]))

        runs = []
        assert campaign(test, runs=4, faults=Faults.mix(spare=["a"]), processes=1, options={"trace": True})
        assert len(runs) == 4
        return runs

    assert traces(lambda: asyncio.run(library_call())) == traces(lambda: None)


def test_a_main_gets_a_warning():
    async def main(node):
        asyncio.run(library_call())

    with closing(Simulation()) as sim:
        sim.add(Journal, "b", main=main)
        with pytest.raises(DoubtfulTest, match=r"test_nested_loops.py:\d+ uses real event loops"):
            sim.settle()


def test_a_real_loop_cannot_wait_for_a_task_of_the_simulation():
    async def client():
        asyncio.get_event_loop().run_until_complete(asyncio.gather(asyncio.sleep(1)))

    with closing(Simulation()) as sim, pytest.raises(UsageError, match="cannot wait for a task or future of a simulation"):
        sim.run_until(sim.spawn(client).done)


def test_outside_a_simulation_real_loops_still_do_not_nest():
    async def outer():
        with closing(library_call()) as inner, pytest.raises(RuntimeError, match="cannot be called from a running event loop"):
            asyncio.run(inner)
        with pytest.raises(RuntimeError, match="Already running"):
            anyio.run(library_call)

    with closing(Simulation()) as sim:
        sim.run_until(sim.spawn(asyncio.sleep, 1).done)
    asyncio.run(outer())
    assert list(inspect.signature(asyncio.run).parameters)[:2] == ["main", "debug"]
