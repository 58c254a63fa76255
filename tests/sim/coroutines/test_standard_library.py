"""In a simulated task, the clocks and random numbers of the standard library follow the run. Everywhere else they are the real ones."""

import asyncio
import gc
import pickle
import random
import threading
import time
import uuid
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, datetime
from random import uniform
from time import monotonic
from unittest import mock
from uuid import uuid4

import anyio
import pytest

from bloompy import Bloom, table
from bloompy.errors import DoubtfulTest
from bloompy.sim import Simulation

YEAR_2020_S = 1_577_836_800


class Notes(Bloom):
    note = table("text")


@dataclass
class Order:
    id: uuid.UUID = field(default_factory=uuid4)


def result_of(main, seed=0, address="a", prepare=lambda sim: None, **options):
    with closing(Simulation(seed, **options)) as sim:
        node = sim.add(Notes, address, main=main)
        prepare(sim)
        sim.run_until(node.main.done)
        return node.main.result()


def all_clocks():
    wall = time.time(), time.time_ns() / 1e9, datetime.now(UTC).timestamp(), datetime.now(tz=None).astimezone(UTC).timestamp()
    steady = time.monotonic(), monotonic(), time.monotonic_ns() / 1e9, time.perf_counter(), time.perf_counter_ns() / 1e9
    return set(wall), set(steady)


def test_the_time_of_day_jumps_with_the_clock_of_the_node_and_the_monotonic_time_does_not():
    async def main(node):
        await asyncio.sleep(1)
        before = all_clocks()
        await asyncio.sleep(2)
        return before, all_clocks()

    readings = result_of(main, prepare=lambda sim: sim.at(2, lambda: sim["a"].skew(1_000_000)))
    assert readings == (({1}, {1}), ({1_000_003}, {3}))


def test_clients_and_callbacks_get_the_simulated_time_too():
    async def client():
        await asyncio.sleep(5)
        node.note.insert("now")
        return all_clocks()

    with closing(Simulation()) as sim:
        node, seen = sim.add(Notes, "a"), []
        node.note.on_insert(lambda row: seen.append(all_clocks()))
        task = sim.spawn(client)
        sim.settle()
    assert [task.result()] == seen == [({5}, {5})]


async def draws(node):
    random.seed()
    return random.random(), uniform(0, 1), random.gauss(0, 1), random.sample(range(10**6), 2), uuid.uuid4(), Order().id


def test_random_numbers_depend_on_the_seed_and_the_node_only():
    state = random.getstate()
    first = result_of(draws)
    assert random.getstate() == state
    assert result_of(draws) == first
    assert first[-1].version == 4
    for other in (result_of(draws, seed=1), result_of(draws, address="b")):
        assert all(mine != theirs for mine, theirs in zip(first, other, strict=True))


def test_a_restart_draws_other_numbers():
    with closing(Simulation()) as sim:
        node, results = sim.add(Notes, "a", main=draws), []
        for _ in range(2):
            sim.settle()
            results.append(node.main.result())
            node.restart()
    assert all(mine != theirs for mine, theirs in zip(*results, strict=True))


def test_a_task_that_seeds_the_generator_gets_the_usual_numbers_and_new_ids():
    async def main(node):
        results = []
        for _ in range(2):
            random.seed(42)
            results.append((random.random(), uuid4()))
        return results

    (first, first_id), (second, second_id) = result_of(main)
    assert first == second == random.Random(42).random()
    assert first_id != second_id


def test_outside_a_task_nothing_changes():
    def functions():
        return time.time, time.sleep, monotonic, random.random, uniform, datetime.now

    async def in_real_loop():
        return time.time(), datetime.now(UTC).timestamp()

    async def main(node):
        times_s = list(asyncio.run(in_real_loop()))
        thread = threading.Thread(target=lambda: times_s.extend([time.time(), datetime.now(UTC).timestamp()]))
        thread.start()
        thread.join()
        return times_s, time.time, datetime.now

    before = functions()
    times_s, kept_time, kept_now = result_of(main, allow="real I/O")
    assert functions() == before
    assert min(*times_s, kept_time(), kept_now(UTC).timestamp()) > YEAR_2020_S
    assert pickle.loads(pickle.dumps(kept_time)) is time.time
    assert uuid4() != uuid4()


def test_a_mock_of_the_test_wins():
    async def main(node):
        return time.time()

    with mock.patch("time.time", return_value=7.0) as mocked:
        assert result_of(main) == 7
        assert time.time is mocked
    assert result_of(main) == 0


@pytest.mark.slow
@pytest.mark.parametrize("pause", [lambda: time.sleep(0.001), lambda: None], ids=["sleeping", "spinning"])
def test_a_blocking_wait_for_a_deadline_ends_and_time_never_goes_back(pause):
    async def main(node):
        deadline_s = time.monotonic() + 0.005
        while time.monotonic() < deadline_s:
            pause()
        await asyncio.sleep(0.001)
        assert time.monotonic() >= deadline_s
        await asyncio.sleep(1)
        return time.monotonic()

    assert result_of(main) == 1.001


def test_a_real_wait_of_the_standard_library_keeps_its_timeout():
    async def main(node):
        with pytest.raises(TimeoutError):
            next(as_completed([Future()], timeout=0.01))
        return time.monotonic()

    assert result_of(main) == 0


@pytest.mark.parametrize(
    ("kept", "used"),
    [
        (time.monotonic, "reads the real clock"),
        (datetime.now, "reads the real clock"),
        (random.random, "draws a real random number"),
        (random.gauss, "draws a real random number"),
    ],
)
def test_a_function_that_was_kept_is_reported_with_its_line(kept, used):
    async def main(node):
        return kept(), kept()

    line = main.__code__.co_firstlineno + 1
    with pytest.raises(DoubtfulTest, match=f"test_standard_library.py:{line} {used}"):
        result_of(main, trace=False)


def test_what_the_garbage_collector_calls_does_not_belong_to_the_task():
    kept = time.monotonic

    def on_collection(phase, info):
        kept()
        random.random()

    class Circle:
        def __del__(self):
            on_collection("finalizer", {})

    async def main(node, collects):
        if collects:
            circle = Circle()
            circle.itself = circle
            del circle
            gc.collect(0)
        return random.random()

    gc.callbacks.append(on_collection)
    try:
        assert result_of(lambda node: main(node, True)) == result_of(lambda node: main(node, False))
    finally:
        gc.callbacks.remove(on_collection)


def test_anyio_cancels_the_tasks_of_a_group_in_their_order():
    async def main(node):
        ended = []

        async def job(number):
            try:
                with anyio.CancelScope():
                    await anyio.sleep(10)
            finally:
                ended.append(number)

        with anyio.move_on_after(1):
            async with anyio.create_task_group() as group:
                for number in range(30):
                    group.start_soon(job, number)
        return ended

    assert result_of(main) == list(range(30))


def test_a_thread_of_a_library_is_reported_with_the_line_of_the_user():
    async def main(node):
        with ThreadPoolExecutor() as threads:
            threads.submit(int)

    line = main.__code__.co_firstlineno + 2
    with pytest.raises(DoubtfulTest, match=f"test_standard_library.py:{line} uses real threads"):
        result_of(main)
