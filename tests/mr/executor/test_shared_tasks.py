"""Short calls share a task, but each one still runs, fails and is cancelled as if it had its own."""

from __future__ import annotations

import os
import random
import time
from concurrent.futures import Future
from contextlib import contextmanager

import pytest

from bloompy_mr import LocalCluster, count
from bloompy_mr.errors import JobFailed
from bloompy_mr.executor.call_batch import CallBatch
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.serialization import PickledCall
from tests.mr.common import until

SLOTS = 4
SHORT_CALLS = 60


@pytest.mark.parametrize("seed", range(3))
def test_any_requests_hand_out_each_call_once_and_in_order(seed):
    chance = random.Random(seed)
    for _ in range(100):
        calls = [CallState(number, PickledCall(b"", ()), Future()) for number in range(chance.randint(1, 12))]
        batch = CallBatch(calls, range(chance.randint(1, len(calls))))
        turns = dict.fromkeys(batch.task_numbers, 0)
        latest = {}
        retried = set()
        handed_out = []
        # Each task starts at some time, and may ask for further calls, repeat a request, or be retried.
        for task in [*chance.choices(list(turns), k=20), *turns]:
            turn = chance.choice([0, *[turns[task] + 1] * 4, max(turns[task], 1)])
            call = batch.call_for(task, turn)
            if task not in latest or (turn > turns[task] and task not in retried and call):
                handed_out.append(call)
                latest[task] = call
                turns[task] += 1
            else:
                assert call is (latest[task] if turn <= turns[task] else None)
            if turn == 0:
                retried.add(task)
        assert handed_out + batch.release_calls()[0] == calls
        assert batch.calls == handed_out


@contextmanager
def one_batch(executor):
    """Keep the executor from starting the calls of a `with` block before all are submitted."""
    with executor.dispatcher._condition:
        yield


def among_short_calls(executor, function, *arguments):
    """Run a call after and before many short ones, check these, and return its future."""
    with one_batch(executor):
        before = [executor.submit(abs, -number) for number in range(SHORT_CALLS)]
        future = executor.submit(function, *arguments)
        after = [executor.submit(abs, -number) for number in range(SHORT_CALLS)]
    assert [short.result(120) for short in before + after] == 2 * list(range(SHORT_CALLS))
    return future


@pytest.mark.slow
def test_short_calls_share_tasks_but_no_random_numbers(cluster):
    def draw():
        number = random.random()
        random.seed(0)
        return number

    with cluster.client.executor(name="sharing") as executor, one_batch(executor):
        futures = [executor.submit(draw) for _ in range(200)]
    assert len({future.result() for future in futures}) == 200
    assert sum(cluster.client.status(job.jobid).maps for job in cluster.client.jobs() if job.name == "sharing") < 200


@pytest.mark.slow
@pytest.mark.parametrize(("short_calls", "long_calls"), [(0, 20), (1, 4), (100, 4), (100, 20)])
def test_long_calls_spread_over_all_workers(cluster, tmp_path, short_calls, long_calls):
    def wait_for_file(path):
        while not path.exists():
            time.sleep(0.02)

    with cluster.client.executor() as executor:
        with one_batch(executor):
            futures = [executor.submit(abs, 0) for _ in range(short_calls)]
            futures += [executor.submit(wait_for_file, tmp_path / "go") for _ in range(long_calls)]
        try:
            until(lambda: all(future.running() for future in futures[short_calls:][:SLOTS]))
        finally:
            (tmp_path / "go").touch()
    assert [future.exception() for future in futures] == [None] * len(futures)


@pytest.mark.slow
@pytest.mark.parametrize("deaths", [3, 4])
def test_a_call_that_kills_its_worker_has_four_attempts_of_its_own(cluster, tmp_path, deaths):
    def die(path):
        with path.open("a") as file:
            file.write("x")
        if len(path.read_text()) <= deaths:
            os._exit(1)

    with cluster.client.executor() as executor:
        error = among_short_calls(executor, die, tmp_path / "runs").exception(120)
    assert (isinstance(error, JobFailed), len((tmp_path / "runs").read_text())) == (deaths == 4, 4)


@pytest.mark.slow
def test_cancelled_calls_never_run_and_the_others_all_count(cluster, tmp_path):
    def run(number):
        (tmp_path / str(number)).touch()
        count("calls")

    with cluster.client.executor(name="counting") as executor, one_batch(executor):
        futures = [executor.submit(run, number) for number in range(30)]
        assert all(future.cancel() for future in futures[::3])
    assert {int(path.name) for path in tmp_path.iterdir()} == {number for number in range(30) if number % 3}
    assert sum(cluster.client.wait(job.jobid).counters["calls"] for job in cluster.client.jobs() if job.name == "counting") == 20


@pytest.mark.slow
def test_a_call_times_out_alone():
    with LocalCluster(map_slots=2, task_timeout_s=1, max_attempts=2) as cluster, cluster.client.executor() as executor:
        assert "no progress for 1 s" in str(among_short_calls(executor, time.sleep, 1000).exception(120))
