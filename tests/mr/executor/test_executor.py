"""Calls on a cluster, through `concurrent.futures`: what comes back, what fails, who may talk to the executor, and who else can use it."""

from __future__ import annotations

import asyncio
import os
import pickle
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, ThreadPoolExecutor, as_completed, wait
from contextlib import closing, contextmanager
from importlib import import_module
from pathlib import Path
from typing import Any

import psutil
import pytest

from bloompy.errors import AuthenticationError
from bloompy.runtime.transports.connections.authentication_handshake import TAG_BYTES
from bloompy_mr import Client, LocalCluster
from bloompy_mr.errors import CallFailed, ClusterError, JobFailed
from bloompy_mr.executor.authenticated_worker_connection import ExecutorConnection
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.tracker import worker_pool
from tests.mr.common import SECRET, until

SLOTS = 4
PATIENCE_S = 120


@pytest.fixture(scope="module")
def executor(cluster: LocalCluster) -> Iterator[Executor]:
    with cluster.client.executor() as made:
        yield made


def waiting_for(go: Path) -> Callable[[], str]:
    def call() -> str:
        while not go.exists():
            time.sleep(0.02)
        return "went"

    return call


@pytest.mark.slow
def test_lambdas_closures_and_large_values_travel(executor: Executor) -> None:
    offset, large = 5, os.urandom(1000) * 2000
    assert executor.submit(lambda x, *, fn: x + offset + fn, 1, fn=2).result() == 8
    assert executor.submit(os.getpid).result() != os.getpid()
    assert executor.submit(lambda: None).result() is None
    assert executor.submit(lambda data: data + b"!", large).result() == large + b"!"
    assert isinstance(executor.submit(KeyError).result(), KeyError)  # returned, not raised


@pytest.mark.slow
def test_many_calls_share_few_jobs_and_processes(cluster: LocalCluster) -> None:
    with cluster.client.executor(name="many") as executor:
        futures = [executor.submit(lambda x: (x, os.getpid()), x) for x in range(200)]
        assert set(as_completed(futures, PATIENCE_S)) == set(futures)
        assert [one.result()[0] for one in futures] == list(range(200))
        assert len([job for job in cluster.client.jobs() if job.name == "many"]) <= 50
        assert len({executor.submit(os.getpid).result() for _ in range(4 * SLOTS)}) <= 2 * SLOTS  # a job each
    until(lambda: {job.status for job in cluster.client.jobs() if job.name == "many"} == {"SUCCEEDED"})


def test_idle_workers_end(executor: Executor, monkeypatch: pytest.MonkeyPatch) -> None:
    pid = executor.submit(os.getpid).result()
    monkeypatch.setattr(worker_pool, "SESSION_IDLE_S", 0.0)
    until(lambda: not psutil.pid_exists(pid))
    assert executor.submit(os.getpid).result() != pid


@pytest.mark.slow
def test_map_keeps_the_order_in_chunks_and_has_a_timeout(cluster: LocalCluster, executor: Executor, tmp_path: Path) -> None:
    for chunksize in (1, 3, 100):
        assert list(executor.map(pow, range(10), [2] * 11, chunksize=chunksize)) == [x * x for x in range(10)]
    assert list(executor.map(abs, [], chunksize=2)) == []
    with pytest.raises(ValueError, match="chunksize must be at least 1"):
        executor.map(abs, [1], chunksize=0)
    with cluster.client.executor() as another:  # its end waits for the call, which needs the directory
        with pytest.raises(TimeoutError):
            next(another.map(lambda call: call(), [waiting_for(tmp_path / "go")], timeout=0.01, chunksize=2))
        (tmp_path / "go").touch()


def test_an_exception_comes_with_the_traceback_and_is_not_retried(executor: Executor, tmp_path: Path) -> None:
    def divide(x: int) -> float:
        (tmp_path / f"{os.getpid()} {time.time()}").touch()
        return 1 / x

    error = executor.submit(divide, 0).exception()
    assert isinstance(error, ZeroDivisionError)
    assert "in divide\n    return 1 / x" in str(error.__cause__)
    assert "bloompy_mr" not in str(error.__cause__)
    assert len(list(tmp_path.iterdir())) == 1
    assert isinstance(executor.submit(sys.exit, 3).exception(), SystemExit)


def test_what_cannot_travel_fails_its_own_call(executor: Executor) -> None:
    class Odd(Exception):
        def __init__(self, one: Any, other: Any) -> None:
            super().__init__(one)

    def fail(first: Callable[[], Any]) -> None:
        raise Odd(first(), 2)

    for future, what, remote in [
        (executor.submit(id, threading.Lock()), "the call cannot be pickled", "lock"),
        (executor.submit(lambda: threading.Lock()), "the result of the call cannot be pickled", "None"),
        (executor.submit(fail, lambda: threading.Lock()), "the exception of the call cannot be pickled", "in fail"),
        (executor.submit(fail, int), "the exception of the call cannot be unpickled", "in fail"),
    ]:
        with pytest.raises(CallFailed, match=what) as raised:
            future.result()
        assert remote in str(raised.value.__cause__)


def test_own_modules_travel_and_their_classes_come_back(executor: Executor, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "only_here.py").write_text("class Point:\n    def moved(self): return Point()\n")
    monkeypatch.syspath_prepend(tmp_path)
    point = import_module("only_here").Point
    method = point.moved
    assert type(executor.submit(lambda some: some[0].moved(), [point()]).result()) is point
    assert point.moved is method
    del sys.modules["only_here"]


@pytest.mark.slow
def test_a_call_that_ends_its_worker_runs_again_and_then_fails_alone(executor: Executor, tmp_path: Path) -> None:
    def once() -> str:
        if not (tmp_path / "ran").exists():
            (tmp_path / "ran").touch()
            os._exit(3)
        return "again"

    assert executor.submit(once).result() == "again"
    futures = [executor.submit(call) for call in (int, lambda: os._exit(7), waiting_for(tmp_path / "go"), int)]
    with pytest.raises(JobFailed, match=r"(?s)failed 4 times.*ended with status 7"):
        futures.pop(1).result()
    (tmp_path / "go").touch()
    assert [one.result() for one in futures] == [0, "went", 0]


def test_a_call_runs_again_if_its_task_succeeds_but_its_outcome_is_lost(executor: Executor, monkeypatch: pytest.MonkeyPatch) -> None:
    def lost(call: CallState, outcome: bytes) -> None:
        monkeypatch.undo()
        raise ConnectionError

    monkeypatch.setattr(CallState, "finish", lost)
    assert executor.submit(int, "7").result(PATIENCE_S) == 7
    assert CallState.finish is not lost


@pytest.mark.slow
def test_calls_that_have_not_begun_can_be_cancelled(cluster: LocalCluster, tmp_path: Path) -> None:
    executor = cluster.client.executor(name="cancelled")
    running = [executor.submit(waiting_for(tmp_path / "go")) for _ in range(SLOTS)]
    until(lambda: all(one.running() for one in running))
    queued = [executor.submit((tmp_path / "ran").touch) for _ in range(3)]
    assert (running[0].cancel(), queued[0].cancel()) == (False, True)
    executor.shutdown(wait=False, cancel_futures=True)
    assert not wait(queued, PATIENCE_S).not_done
    with pytest.raises(RuntimeError, match="after shutdown"):
        executor.submit(int)
    (tmp_path / "go").touch()
    executor.shutdown()
    assert all(one.done() and one.result() == "went" for one in running)
    until(lambda: all(job.status != "RUNNING" for job in cluster.client.jobs()))
    assert not (tmp_path / "ran").exists()


@pytest.mark.slow
def test_a_killed_job_and_a_closed_client_end_their_calls(cluster: LocalCluster, tmp_path: Path) -> None:
    def jobs() -> list[int]:
        return [job.jobid for job in cluster.client.jobs() if job.name == "ended" and job.status == "RUNNING"]

    with pytest.raises(CallFailed, match="stopped 1 unfinished call"), Client(cluster.address, secret=SECRET) as client:
        executor = client.executor(name="ended")
        killed = executor.submit(waiting_for(tmp_path / "never"))
        client.kill(*until(jobs))
        with pytest.raises(JobFailed, match="KILLED"):
            killed.result()
        left = executor.submit(waiting_for(tmp_path / "never"))
        until(left.running)
    with pytest.raises(CallFailed, match="the client was closed"):
        left.result(0)
    assert not jobs()


@pytest.mark.slow
def test_an_executor_that_workers_cannot_reach_says_so(cluster: LocalCluster) -> None:
    with cluster.client.executor() as executor:
        desk = executor.dispatcher._server  # type: ignore[attr-defined]
        with pytest.raises(ClusterError, match="cannot listen at"):
            cluster.client.executor(listen=f"127.0.0.1:{desk.work.port}")
        desk._secret = b"so no worker gets in"
        for future in [executor.submit(int), executor.submit(int)]:
            with pytest.raises(JobFailed, match=r"(?s)cannot reach the executor at 127.0.0.1.*listen="):
                future.result()


@pytest.mark.slow
def test_a_call_without_a_tasktracker_says_why_it_waits(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_mr.executor.call_batch_jobs.QUIET_S", 0.0)
    with pytest.raises(CallFailed, match="stopped 1 unfinished call"), LocalCluster(0, map_slots=1, reduce_slots=1) as empty:
        future = empty.client.executor().submit(int)
        until(lambda: "is waiting: no TaskTracker is connected" in caplog.text)
    assert future.cancelled()


def test_a_peer_with_another_secret_is_turned_away(executor: Executor) -> None:
    work = executor.dispatcher._server.work  # type: ignore[attr-defined]
    for secret, name, why in [(b"another secret, as long", work.session, "does not know the secret"), (SECRET, "other", "another executor listens")]:
        with pytest.raises(AuthenticationError, match=why):
            ExecutorConnection(socket.create_connection((work.host, work.port)), secret, name, serves=False)
    assert executor.submit(int).result() == 0


@contextmanager
def lines() -> Iterator[tuple[ExecutorConnection, ExecutorConnection]]:
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as thread:
        served = thread.submit(lambda: ExecutorConnection(server.accept()[0], SECRET, "name", serves=True))
        with (
            closing(ExecutorConnection(socket.create_connection(server.getsockname()), SECRET, "name", serves=False)) as near,
            closing(served.result()),
        ):
            yield near, served.result()


@pytest.mark.parametrize("changed", [0, TAG_BYTES, TAG_BYTES + 8, -1, "repeated", "reflected"])
def test_a_message_that_is_not_as_it_was_sent_is_rejected(changed: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Both ends use tags, as for the secret of an account in a Python without pre-shared keys."""
    monkeypatch.setattr("bloompy.runtime.transports.connections.authentication_handshake.encrypts_with_secret", lambda credentials: False)
    with lines() as (near, far):
        near.send(content := pickle.dumps(1))
        message = bytearray(far._secure.connection.recv(8 + 2 * TAG_BYTES + len(content), socket.MSG_WAITALL))
        if changed == "repeated":
            near._secure.connection.sendall(message)
            assert far.receive() == content
        elif changed == "reflected":
            near, far = far, near
        else:
            message[changed] ^= 1
        near._secure.connection.sendall(message)
        with pytest.raises(AuthenticationError, match="does not carry the tag"):
            far.receive()


@pytest.mark.slow
def test_asyncio_uses_it(executor: Executor) -> None:
    async def main() -> list[int]:
        return await asyncio.gather(*(asyncio.get_running_loop().run_in_executor(executor, pow, x, 2) for x in range(5)))

    assert asyncio.run(main()) == [0, 1, 4, 9, 16]


@pytest.mark.slow
def test_dask_uses_it(executor: Executor) -> None:
    """Slow, because each worker imports dask."""
    dask, bag = pytest.importorskip("dask"), pytest.importorskip("dask.bag")
    squares = bag.from_sequence(range(100), npartitions=10).map(lambda x: x * x).sum()
    total, pid = dask.compute(squares, dask.delayed(os.getpid)(), scheduler=executor)
    assert (total, pid == os.getpid()) == (328350, False)
    with pytest.raises(ZeroDivisionError):
        dask.delayed(lambda: 1 / 0)().compute(scheduler=executor)


@pytest.mark.slow
def test_a_secret_may_be_text() -> None:
    with (
        LocalCluster(map_slots=1, secret="sésame, ouvre-toi".encode()) as own,
        Client(own.address, secret="sésame, ouvre-toi") as client,
        client.executor() as executor,
    ):
        assert executor.submit(abs, -1).result() == 1


@pytest.mark.slow
def test_a_dropped_executor_finishes_its_calls_and_then_ends(cluster: LocalCluster, tmp_path: Path) -> None:
    executor: Any = cluster.client.executor()
    thread = executor.dispatcher._thread
    port = executor.dispatcher._server.work.port
    future = executor.submit(waiting_for(tmp_path / "go"))
    results = executor.map(abs, [-1, -2])
    del executor
    assert list(results) == [1, 2]
    (tmp_path / "go").touch()
    assert future.result(PATIENCE_S) == "went"
    thread.join(PATIENCE_S)
    assert not thread.is_alive()
    assert port not in {link.laddr.port for link in psutil.Process().net_connections() if link.status == psutil.CONN_LISTEN}
