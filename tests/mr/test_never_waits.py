"""Nobody waits for ever for a client, an executor or a cluster: one that was never started, is closed or has died gives a clear error."""

import os
import subprocess
import sys
import time
import warnings
from contextlib import suppress
from io import BytesIO
from types import SimpleNamespace

import pytest

from bloompy.errors import CallTimeout, ClientClosed
from bloompy_mr import Client, Job, JobStatus, LocalCluster, TaskTracker
from bloompy_mr.errors import CallFailed, ClusterError, JobFailed
from bloompy_mr.executor import call_state
from bloompy_mr.executor.call_dispatcher import CallDispatcher
from bloompy_mr.jobs.jobfile import JobFile
from bloompy_mr.worker.__main__ import TaskWorker
from bloompy_mr.worker.tracker_protocol import Hello, framed
from tests.mr.common import SECRET, until
from tests.never_waits import (
    HANG_S,
    Planted,
    assert_all_refuse,
    assert_clear,
    in_thread,
    kill_loop,
    kill_thread_of,
    mute_server,
    raise_planted,
)

FOR_EVER_S = 1e6
JOB = Job(map=lambda key, line: [(line, 1)])


@pytest.fixture
def arguments(text, tmp_path):
    """The arguments for the methods of a client, by name."""
    return {
        **dict.fromkeys(("jobid", "priority", "reduces"), 1),
        **dict.fromkeys(("written", "job"), JOB),
        **dict.fromkeys(("placed", "hosts"), ()),
        "inputs": str(text),
        "output": str(tmp_path / "out"),
        "name": "job",
        "file": JobFile(b"", b"", b""),
        "status": JobStatus(1, "job", "RUNNING", 0, 0, "", 1, 0, 0, 0, 0, 0, {}, {}),
    }


# --- clients and executors ----------------------------------------------------------------------------------------


def test_a_client_that_was_closed_before_its_first_use_refuses_calls(arguments):
    with mute_server() as server:
        client = Client(server.address, secret=SECRET)
        client.close()
        assert_all_refuse(client, arguments, ["identity", "value_settings", "close"], says=f"closed, so it cannot ask the JobTracker at {server.address}")


@pytest.mark.slow
def test_a_program_without_with_gets_its_result_and_ends(cluster):
    program = f"import bloompy_mr; print(bloompy_mr.Client({cluster.address!r}, secret={SECRET!r}).executor().submit(abs, -1).result())"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=HANG_S, check=False)
    assert (result.returncode, result.stdout, result.stderr.count("Traceback")) == (0, "1\n", 0)


def test_an_executor_from_before_the_start_of_its_client_works_after_it(cluster):
    client = Client(cluster.address, secret=SECRET)
    executor = client.executor()
    executor.dispatcher._watch()  # Its thread does the same four times a second.
    with client, executor:
        assert executor.submit(abs, -1).result(HANG_S) == 1


@pytest.mark.slow
@pytest.mark.parametrize("cause", [None, SystemExit], ids=["closed", "its thread dies"])
def test_the_end_of_a_client_reaches_all_waiting_and_later_calls(cause, arguments):
    with mute_server() as server:
        client = Client(server.address, secret=SECRET, timeout_s=FOR_EVER_S).__enter__()
        wait = in_thread(lambda: client.wait(1))
        server.await_client()
        if cause is None:
            client.__exit__(None, None, None)
        else:
            kill_thread_of(client._rpc)
        assert_clear(wait, cause=cause)
        assert_all_refuse(client, arguments, ["identity", "value_settings", "close"], ClientClosed, cause=cause)
        with suppress(SystemExit):
            client.__exit__(None, None, None)


@pytest.mark.slow
def test_the_death_of_a_clients_thread_fails_the_calls_of_its_executor():
    with mute_server() as server, suppress(SystemExit), Client(server.address, secret=SECRET, timeout_s=FOR_EVER_S) as client:
        executor = client.executor()
        future = executor.submit(abs, 1)
        server.await_client()
        kill_thread_of(client._rpc)
        assert_clear(future, ClientClosed, cause=SystemExit)
        assert_clear(in_thread(lambda: executor.submit(abs, 1)), ClientClosed, cause=SystemExit)


@pytest.mark.slow
@pytest.mark.parametrize("step", ["_next_batch", "_submit", "_watch"])
def test_the_death_of_an_executors_thread_reaches_all_waiting_and_later_calls(step, cluster, monkeypatch):
    with Client(cluster.address, secret=SECRET) as client, client.executor() as executor:
        with executor.dispatcher._condition:  # The thread cannot take a call before the fault is planted.
            futures = [executor.submit(time.sleep, FOR_EVER_S) for _ in range(2)]
            monkeypatch.setattr(CallDispatcher, step, raise_planted)
        for outcome in futures:
            assert_clear(outcome, CallFailed, says=cluster.address, cause=Planted)
        assert_clear(in_thread(lambda: executor.submit(abs, 1)), CallFailed, cause=Planted)
        in_thread(executor.shutdown).result(HANG_S)
        assert [job for job in client.jobs() if job.status == "RUNNING"] == []


def test_an_error_in_the_thread_that_takes_a_result_fails_its_future(cluster, monkeypatch):
    monkeypatch.setattr(call_state, "unpacked", raise_planted)
    with cluster.client.executor() as executor:
        assert isinstance(executor.submit(abs, 1).exception(HANG_S), Planted)


# --- servers and clusters -----------------------------------------------------------------------------------------


def test_servers_that_were_never_started_say_so():
    assert_all_refuse(LocalCluster(), {"name": "tasktracker1"}, ["MODULE", "fs_credentials", "prefix", "servers", "start", "stop", "until"], says="LocalCluster is not running")
    assert_all_refuse(TaskTracker("127.0.0.1:1", secret=SECRET), {}, [], says="TaskTracker is not running")


def test_a_worker_that_can_no_longer_listen_exits_and_says_why(tmp_path, monkeypatch):
    statuses = []
    monkeypatch.setattr(os, "_exit", statuses.append)
    with open(tmp_path / "log", "wb") as log:
        worker = TaskWorker(BytesIO(framed(Hello(SECRET, b"", os.curdir, ""))), BytesIO(), log.fileno())
        worker._inbox = SimpleNamespace(read=raise_planted)
        worker.listen()
    assert statuses == [1]
    assert "Planted" in (tmp_path / "log").read_text()


def kill_forwarder(cluster):
    cluster.trackers[0]._insert_events = raise_planted
    cluster.trackers[0].pool._events.put([])


DEATHS = {
    "the thread between pool and rules": (kill_forwarder, Planted),
    "the pool's thread": (lambda cluster: kill_loop(cluster.trackers[0].pool._loop), SystemExit),
    "the TaskTracker's node": (lambda cluster: cluster.trackers[0].node.abort(Planted()), Planted),
    "the JobTracker's node": (lambda cluster: cluster._jobtracker_node.abort(Planted()), Planted),
}


@pytest.mark.slow
@pytest.mark.parametrize("part", [pytest.param(part, marks=[pytest.mark.slow] if number else []) for number, part in enumerate(DEATHS)])
def test_the_death_of_a_part_of_a_local_cluster_reaches_those_who_wait(part, text, tmp_path):
    kill, cause = DEATHS[part]
    cluster = LocalCluster(1, map_slots=2).__enter__()
    try:
        jobid = cluster.client.submit(Job(map=lambda key, line: time.sleep(FOR_EVER_S)), str(text), str(tmp_path / "out"))
        future = cluster.client.executor().submit(time.sleep, FOR_EVER_S)
        wait = in_thread(lambda: cluster.client.wait(jobid))
        processes = until(lambda: cluster.trackers[0].pool.processes)
        kill(cluster)
        assert_clear(wait, ClusterError, cause=cause)
        assert_clear(future, ClusterError, cause=cause)
    finally:
        ended = in_thread(cluster.__exit__)
    assert isinstance(ended.exception(HANG_S), cause)
    assert processes and not cluster.trackers[0].pool.processes  # noqa: PT018 - the end of the block has killed them


@pytest.mark.slow
def test_an_attempt_that_the_tracker_cannot_start_fails_its_job(cluster, text, tmp_path, monkeypatch):
    monkeypatch.setattr(TaskTracker, "_launch", raise_planted)
    with pytest.raises(JobFailed, match="cannot start the attempt: Planted"):
        cluster.client.wait(cluster.client.submit(JOB, str(text), str(tmp_path / "out")), timeout_s=HANG_S)


@pytest.mark.slow
def test_a_tracker_that_stops_amid_events_inserts_none_into_its_stopped_node(monkeypatch):
    with (
        mute_server() as server,
        warnings.catch_warnings(record=True, action="always") as caught,
        TaskTracker(server.address, secret=SECRET) as tracker,
    ):
        close = tracker.pool._close
        monkeypatch.setattr(tracker.pool, "_close", lambda: (tracker.pool._events.put([]), close()))
    assert [warning for warning in caught if "has stopped" in str(warning.message)] == []


@pytest.mark.slow
@pytest.mark.parametrize("method", ["submit", "status", "jobs"])
def test_a_request_in_flight_learns_why_the_jobtracker_has_ended(method, text, tmp_path, monkeypatch):
    arguments = {"submit": (Job(map=lambda key, line: ()), str(text), str(tmp_path / "out")), "status": (1,), "jobs": ()}

    def die(*request):
        cluster._jobtracker_node.abort(Planted())
        until(lambda: cluster._jobtracker_node.error)
        raise CallTimeout("no answer")

    with pytest.raises(Planted), LocalCluster(0) as cluster:  # noqa: PT012 - the end of the block raises the cause again
        monkeypatch.setattr(cluster.client._connection, "ask", die)
        asked = in_thread(lambda: getattr(cluster.client, method)(*arguments[method]))
        asked.exception(HANG_S)
    assert_clear(asked, ClusterError, cause=Planted)
