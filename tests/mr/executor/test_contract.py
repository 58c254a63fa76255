"""The same small programs give the same results with a `ProcessPoolExecutor` and with an executor on a cluster, or an error says why not."""

from __future__ import annotations

import gc
import inspect
import multiprocessing
import os
import subprocess
import sys
import threading
import time
import weakref
from collections.abc import Iterator
from concurrent.futures import Executor, Future, ProcessPoolExecutor, wait
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from bloompy.errors import ParameterError
from bloompy_mr import Client, LocalCluster
from bloompy_mr.errors import CallFailed
from tests.mr.common import SECRET, until

PATIENCE_S = 120


@pytest.fixture(params=["process pool", "cluster"])
def executor(request: pytest.FixtureRequest, cluster: LocalCluster) -> Iterator[Executor]:
    """Each kind of executor. The tests submit only functions of the standard library, so that new processes start quickly."""
    is_ours = request.param == "cluster"
    with cluster.client.executor() if is_ours else ProcessPoolExecutor(2, multiprocessing.get_context("spawn")) as made:
        yield made


def held_call(executor: Executor, gate: Path) -> Future[Any]:
    """Submit a call that ends when the file `gate` exists."""
    return executor.submit(subprocess.call, ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.02; done', str(gate)])


@pytest.mark.slow
def test_shutdown_waits_for_callbacks_which_run_one_at_a_time_and_in_order(executor: Executor, tmp_path: Path) -> None:
    events: list[tuple[str, str]] = []

    def slow(name: str, future: Future[Any]) -> None:
        events.append(("begin", name))
        time.sleep(0.05)
        events.append(("end", name))

    for _ in range(2):
        future = held_call(executor, tmp_path / "gate")
        future.add_done_callback(partial(slow, "first"))
        future.add_done_callback(lambda future: 1 / 0)
        future.add_done_callback(partial(slow, "second"))
    (tmp_path / "gate").touch()
    executor.shutdown()
    assert [event for event, _ in events] == ["begin", "end"] * 4
    assert [name for _, name in events[:2] + events[-2:]] == ["first", "first", "second", "second"]
    threads = []
    future.add_done_callback(lambda future: threads.append(threading.current_thread()))
    assert threads == [threading.current_thread()]


@pytest.mark.slow
def test_relative_paths_and_wrong_calls(executor: Executor, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("input").write_text("read")
    assert executor.submit(Path("input").read_text).result() == "read"
    executor.submit(Path("output").write_text, "written").result()
    assert Path("output").read_text() == "written"
    not_callable: Any = 5
    assert isinstance(executor.submit(not_callable).exception(), TypeError)


PROGRAM_THAT_ENDS_EARLY = """
import multiprocessing, pathlib, sys, time
from concurrent.futures import ProcessPoolExecutor
if sys.argv[1]:
    from bloompy_mr import Client
    executor = Client(sys.argv[1], secret=sys.stdin.buffer.read()).__enter__().executor()
else:
    executor = ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))
executor.submit(time.sleep, 0.2).add_done_callback(lambda future: (time.sleep(0.1), print("called back")))
executor.submit(pathlib.Path("ran").touch)
"""


@pytest.mark.slow
@pytest.mark.parametrize("is_ours", [False, True])
def test_the_end_of_a_program_waits_for_calls_and_callbacks(is_ours: bool, cluster: LocalCluster, tmp_path: Path) -> None:
    command = [sys.executable, "-c", PROGRAM_THAT_ENDS_EARLY, cluster.address if is_ours else ""]
    ended = subprocess.run(command, input=SECRET, cwd=tmp_path, capture_output=True, timeout=PATIENCE_S, check=True)
    assert (ended.stdout, ended.stderr) == (b"called back\n", b"")
    assert (tmp_path / "ran").exists()


@pytest.mark.slow
def test_a_client_waits_for_a_shutdown_in_the_background_unless_it_is_interrupted(cluster: LocalCluster, tmp_path: Path) -> None:
    with Client(cluster.address, secret=SECRET) as client:
        executor = client.executor()
        finished = executor.submit(time.sleep, 0.1)
        executor.shutdown(wait=False)
    assert finished.result(0) is None
    held = []

    def interrupted() -> None:
        with Client(cluster.address, secret=SECRET) as client:
            executor = client.executor()
            held.append(held_call(executor, tmp_path / "never"))
            until(held[0].running)
            executor.shutdown(wait=False)
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    assert "the client was closed" in str(held[0].exception(0))


def test_a_callback_may_wait_for_another_call_shut_down_and_exit(cluster: LocalCluster, tmp_path: Path) -> None:
    results = []
    with cluster.client.executor() as executor:
        future = held_call(executor, tmp_path / "gate")
        future.add_done_callback(lambda future: results.append(executor.submit(abs, -1).result(PATIENCE_S)))
        future.add_done_callback(lambda future: executor.shutdown())
        future.add_done_callback(lambda future: sys.exit())
        future.add_done_callback(lambda future: results.append(2))
        (tmp_path / "gate").touch()
        until(lambda: results)
    assert results == [1, 2]


def test_a_result_is_freed_without_the_garbage_collector(cluster: LocalCluster) -> None:
    gc.disable()
    try:
        with cluster.client.executor() as executor:
            future = executor.submit(set)
            future.add_done_callback(id)
            result = weakref.ref(future.result())
        del future
        until(lambda: result() is None)
    finally:
        gc.enable()


@pytest.mark.slow
def test_without_the_callers_directory_no_file_vanishes_in_silence(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_mr.executor.serialization.current_directory", lambda: "/only/on/the/callers/machine")
    with cluster.client.executor() as executor:
        with pytest.raises(CallFailed, match=r"wrote 'result.txt' to a relative path.*/only/on/the/callers/machine"):
            executor.submit(Path("result.txt").write_text, "work").result()
        with pytest.raises(FileNotFoundError, match="the call ran in an empty directory"):
            executor.submit(Path("result.txt").read_text).result()
        assert not os.path.exists(executor.submit(os.getcwd).result())


def test_a_module_that_only_the_caller_can_import_is_explained(
    cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "beside_the_script.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    with cluster.client.executor() as executor, pytest.raises(ModuleNotFoundError, match=r"(?s)beside_the_script.*not have your sys\.path"):
        executor.submit(exec, "import beside_the_script", {}).result()


def test_odd_exceptions_do_not_leave_a_future_pending(cluster: LocalCluster) -> None:
    class Frozen(Exception):
        def __setattr__(self, name: str, value: object) -> None:
            raise AttributeError(name)

    class Disguised(Exception):
        def __reduce__(self) -> Any:
            return str, ("text",)

    def fail(kind: type[Exception]) -> None:
        raise kind

    with cluster.client.executor() as executor:
        futures = [executor.submit(fail, Frozen), executor.submit(fail, Disguised)]
        assert not wait(futures, PATIENCE_S).not_done
    assert [type(future.exception()) for future in futures] == [Frozen, CallFailed]


def test_each_argument_of_a_process_pool_is_rejected_by_name(cluster: LocalCluster) -> None:
    parameters = inspect.signature(ProcessPoolExecutor).parameters
    for name in parameters:
        with pytest.raises(ParameterError, match=f"does not support {name}: "):
            cluster.client.executor(**{name: 1})
    with pytest.raises(TypeError, match="'nmae'"):
        cluster.client.executor(nmae="calls")
    cluster.client.executor(**{name: parameter.default for name, parameter in parameters.items()}).shutdown()
