"""TaskTrackers on Ray and Dask. The quick tests need neither.

With both, on loopback: .ci/foreign tests/mr/hosted/test_ray_and_dask.py
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple

import psutil
import pytest
from packaging.requirements import Requirement

from bloompy import agg, row, rule, table
from bloompy.errors import ParameterError
from bloompy_mr import DaskCluster, Flow, Job, RayCluster, files
from bloompy_mr.errors import ClusterError
from bloompy_mr.hosted import on_ray, tracker_launcher
from bloompy_mr.hosted.ray_dask_cluster_base import HostedCluster, HostedNode
from bloompy_mr.tracker.worker_pool import Limits
from tests.mr.common import counts_of, until
from tests.mr.hosted.ray_nodes import ray_nodes

SECRET = b"nobody-may-log-this"


# -- without Ray and Dask


class Here(HostedCluster):
    """Its nodes are names in this process."""

    SYSTEM, NO_NODES = "Here", "add a name"

    def __init__(self, nodes: dict[str, int], **options: Any) -> None:
        super().__init__(**options)
        self.nodes = nodes
        self.is_connected = True

    def _connect(self) -> None:
        pass

    def _hosts(self) -> list[HostedNode]:
        if not self.is_connected:
            raise ClusterError("Here is closed")
        return [HostedNode(name, "127.0.0.1", cpus) for name, cpus in dict(self.nodes).items()]

    def _start_on(self, host: HostedNode, spec: tracker_launcher.TrackerLaunchSpec) -> str:
        if host.name == "broken":
            raise ImportError(f"no bloompy for {spec!r}")
        return tracker_launcher.start(spec)

    def _stop_on(self, host: HostedNode) -> None:
        tracker_launcher.stop(self._name(host))


def slots(cluster: HostedCluster) -> dict[str, int]:
    return {one.name: one.map_slots for one in cluster.client.trackers()}


@pytest.mark.slow
def test_each_node_has_a_tracker_until_the_end(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr("bloompy_mr.hosted.ray_dask_cluster_base.LOOK_S", 0.05)
    nodes = {"head": 0, "a": 8}
    with Here(nodes, cpus=3, heartbeat_s=0.05, expiry_s=1.0, check_s=0.1, policy="fair") as cluster:
        (first,) = until(lambda: slots(cluster))
        tracker_launcher.stop(f"{cluster.address} a")
        nodes.update(broken=1, b=1)
        until(lambda: sorted((now := slots(cluster)).values()) == [1, 3] and first not in now)
        until(lambda: "Here cannot start a TaskTracker on 127.0.0.1 (broken): no bloompy" in caplog.text)
        del nodes["b"]
        until(lambda: list(tracker_launcher._RUNNING) == [f"{cluster.address} a"])
    until(lambda: not tracker_launcher._RUNNING)


@pytest.mark.slow
def test_jobs_and_calls_fail_when_the_host_system_has_ended_with_its_trackers(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("bloompy_mr.hosted.ray_dask_cluster_base.LOOK_S", 0.05)
    (tmp_path / "in").write_text("line\n")
    message = "no TaskTracker is left, and Here cannot start one: Here is closed"
    with Here({"a": 1}, heartbeat_s=0.05, expiry_s=1.0, check_s=0.1) as cluster, cluster.client.executor() as executor:
        cluster.is_connected = False
        until(lambda: cluster._disconnection)
        tracker_launcher.stop(f"{cluster.address} a")
        with pytest.raises(ClusterError, match=message):
            executor.submit(abs, -1).result(180)
        jobid = cluster.client.submit(Job(map=lambda offset, line: [(line, 1)], reduces=0), str(tmp_path / "in"), str(tmp_path / "out"))
        with pytest.raises(ClusterError, match=message):
            cluster.client.wait(jobid, timeout_s=180)

        cluster.is_connected = True
        until(lambda: not cluster._disconnection)
        assert executor.submit(abs, -1).result(180) == 1


@pytest.mark.slow
def test_a_tracker_stops_when_its_program_is_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tracker_launcher, "WATCH_S", 0.02)
    with socket.create_server(("127.0.0.1", 0)) as jobtracker:
        order = tracker_launcher.TrackerLaunchSpec("left", f"127.0.0.1:{jobtracker.getsockname()[1]}", SECRET, b"", 1, 1, 0.05, Limits(), abandoned_s=0.2)
        tracker_launcher.start(order)
    until(lambda: not tracker_launcher._RUNNING)
    with pytest.raises(ConnectionError, match=f"cannot reach the JobTracker at {order.jobtracker}"):
        tracker_launcher.start(order)


@pytest.mark.slow
@pytest.mark.parametrize(("make", "error", "message"), [
    (RayCluster, ClusterError, r"(?s)RayCluster needs the package ray.*pip install 'bloompy\[ray\]'"),
    (DaskCluster, ClusterError, r"(?s)DaskCluster needs the package distributed.*pip install 'bloompy\[dask\]'"),
    (lambda: RayCluster(cpus=0.5), ParameterError, "cpus=0.5 is not a whole number of 1 or more"),
    (lambda: DaskCluster(map_slots=-1), ParameterError, "map_slots=-1 is not a whole number of 0 or more"),
    (lambda: Here({"head": 0}), ClusterError, "Here has no node with a CPU"),
    (lambda: Here({"a": 1}, policy="fiar"), ParameterError, "did you mean fair"),
    (lambda: Here({"broken": 1}, secret=SECRET), ClusterError, r"cannot start a TaskTracker on 127.0.0.1 \(broken\): no bloompy for TrackerLaunchSpec"),
])  # fmt: skip
def test_mistakes_are_explained(make: Callable[[], Any], error: type[Exception], message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "ray", None)
    monkeypatch.setitem(sys.modules, "distributed", None)
    with pytest.raises(error, match=message) as raised, make():
        pass
    assert SECRET.decode() not in str(raised.value)


def pretend_python(minor: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(on_ray, "sys", SimpleNamespace(version_info=(3, minor, 1, "final", 0)))


@pytest.mark.slow
@pytest.mark.parametrize("minor", [14, 15, 16])
def test_the_hint_names_another_python_where_the_extra_installs_no_ray(minor: int, monkeypatch: pytest.MonkeyPatch) -> None:
    pyproject = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text(encoding="utf-8"))
    (ray,) = map(Requirement, pyproject["project"]["optional-dependencies"]["ray"])
    is_installed_by_extra = ray.marker is None or ray.marker.evaluate({"python_version": f"3.{minor}"})
    pretend_python(minor, monkeypatch)
    monkeypatch.setitem(sys.modules, "ray", None)
    with pytest.raises(ClusterError, match=r"pip install 'bloompy\[ray\]'") as raised, RayCluster():
        pass
    assert ("use Python 3.14" in "".join(raised.value.__notes__)) != is_installed_by_extra


def test_an_installed_ray_is_used_on_any_python(monkeypatch: pytest.MonkeyPatch) -> None:
    pretend_python(99, monkeypatch)
    monkeypatch.setitem(sys.modules, "ray", SimpleNamespace(is_initialized=lambda: False))
    with pytest.raises(ClusterError, match="Ray is not started"), RayCluster():
        pass


# -- with them


class System(NamedTuple):
    """Two nodes of one CPU each."""

    cluster: Callable[..., HostedCluster]
    add_node: Callable[[], object]
    logged: Callable[[], str]
    works: Callable[[], bool]


@contextmanager
def ray_system() -> Iterator[System]:
    with ray_nodes(1, 1) as (_, add):
        import ray

        def logged() -> str:
            return "".join(one.read_text(errors="replace") for one in Path.home().glob("session_latest/logs/**/*") if one.is_file())

        def works() -> bool:
            return bool(until(lambda: ray.available_resources().get("CPU") == ray.cluster_resources()["CPU"]))

        yield System(RayCluster, lambda: add(1), logged, works)


@contextmanager
def dask_system() -> Iterator[System]:
    import distributed

    options = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "scheduler_kwargs": {"dashboard": False}}
    with distributed.LocalCluster(n_workers=2, threads_per_worker=1, **options) as workers, distributed.Client(workers) as client:

        def logged() -> str:
            return f"{client.get_scheduler_logs()} {client.get_worker_logs()} {client.get_events()} {workers.scheduler.worker_plugins}"

        yield System(lambda **given: DaskCluster(client, **given), lambda: workers.scale(3), logged, lambda: client.submit(abs, -1).result() == 1)


def needs(package: str) -> Any:
    reason = f"{package} is not installed"
    if package == "ray" and not on_ray.has_release_for_this_python():
        reason = f"Ray needs Python {on_ray.NEWEST_PYTHON}"
    return pytest.mark.skipif(not find_spec(package), reason=reason)


@pytest.fixture(params=[pytest.param(ray_system, marks=needs("ray"), id="ray"), pytest.param(dask_system, marks=needs("distributed"), id="dask")])
def system(request: pytest.FixtureRequest) -> Iterator[System]:
    with request.param() as started:
        yield started


def descendants() -> dict[psutil.Process, str]:
    """The processes below this one, with their command lines and environments."""
    found = {}
    for one in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            found[one] = f"{one.cmdline()} {one.environ()}"
    return found


def workers_in(processes: dict[psutil.Process, str]) -> list[psutil.Process]:
    return [one for one, text in processes.items() if "bloompy_mr.worker.fork_server" in text]


def have_ended(processes: list[psutil.Process]) -> bool:
    with suppress(psutil.NoSuchProcess):
        return not any(one.is_running() and one.status() != psutil.STATUS_ZOMBIE for one in processes)
    return False


class Totals(Flow):
    sales = files("sales.csv", "item: str, amount: int")
    total = table("item -> amount")

    @rule
    def adding(self) -> None:
        self.total <= (row(s, amount=agg.sum(s.amount)) for s in self.sales)


@pytest.mark.foreign
def test_jobs_and_flows_run_while_workers_die_and_join(system: System, tmp_path: Path) -> None:
    def numbers(offset: int, line: str) -> Iterator[tuple[str, int]]:
        if line == "3" and not (tmp_path / "killed").exists():
            (tmp_path / "mark").write_text(str(os.getpid()))
            (tmp_path / "mark").rename(tmp_path / "hanging")
            time.sleep(600)
        yield line, 1

    (tmp_path / "in").write_text("".join(f"{number}\n" for number in range(6)))
    (tmp_path / "sales.csv").write_text("item,amount\n" + "".join(f"{'ab'[number % 2]},{number}\n" for number in range(100)))
    others = descendants()
    with system.cluster(secret=SECRET, speculation="none", start_timeout_s=180.0) as cluster:
        first, job = slots(cluster), Job(map=numbers, reduce=lambda key, ones: [(key, sum(ones))], reduces=2)
        assert list(first.values()) == [1, 1]
        jobid = cluster.client.submit(job, str(tmp_path / "in"), str(tmp_path / "out"), split_bytes=2)
        until((tmp_path / "hanging").exists)
        (tmp_path / "killed").touch()
        task, before = psutil.Process(int((tmp_path / "hanging").read_text())), descendants()
        next(one for one in task.parents() if one not in workers_in(before)).kill()  # the actor of Ray, or the worker of Dask
        assert cluster.client.wait(jobid, timeout_s=180).attempts["KILLED"] >= 1
        assert counts_of(tmp_path / "out") == dict.fromkeys("012345", 1)
        until(lambda: len(now := slots(cluster)) == 2 and now.keys() != first.keys())

        system.add_node()
        until(lambda: len(slots(cluster)) == 3)
        flow = Totals(sales=str(tmp_path / "sales.csv"))
        flow.run(on=cluster.client, work=str(tmp_path / "work"), small=0)
        assert dict(map(tuple, flow.total)) == {"a": 2450, "b": 2500}
        assert len(cluster.client.jobs()) > 1

        processes = before | descendants()
        assert "start" in system.logged()
        assert not [text for text in (*processes.values(), system.logged()) if SECRET.decode() in text]
    ours = [one for one in workers_in(processes) if one not in others]
    assert task in ours
    until(lambda: have_ended(ours))
    assert system.works()


@pytest.mark.foreign
def test_a_hanging_task_runs_again_on_another_node(system: System, tmp_path: Path) -> None:
    def hanging(offset: int, line: str) -> Iterator[tuple[str, int]]:
        if line == "2" and not (tmp_path / "hung").exists():
            (tmp_path / "hung").touch()
            time.sleep(600)
        yield line, 1

    (tmp_path / "in").write_text("0\n1\n2\n3\n")
    with system.cluster(start_timeout_s=180.0) as cluster:
        jobid = cluster.client.submit(Job(map=hanging, reduces=0), str(tmp_path / "in"), str(tmp_path / "out"), split_bytes=2)
        assert cluster.client.wait(jobid, timeout_s=180).attempts["SPECULATIVE"] >= 1
    assert counts_of(tmp_path / "out") == dict.fromkeys("0123", 1)


@pytest.mark.foreign
@needs("ray")
def test_ray_must_be_started_and_keeps_the_cpus_that_are_not_asked_for() -> None:
    with ray_nodes(3):
        import ray

        with RayCluster(cpus=2, start_timeout_s=180.0) as cluster:
            assert list(slots(cluster).values()) == [2]
            assert ray.get(ray.remote(lambda: 1).remote(), timeout=180) == 1
            with pytest.raises(ClusterError, match="Ray has started 0 of 1 TaskTrackers within 2 s"), RayCluster(start_timeout_s=2.0):
                pass
        until(lambda: ray.available_resources().get("CPU") == 3)
    with pytest.raises(ClusterError, match="Ray is not started"), RayCluster():
        pass
    assert not ray.is_initialized()


@pytest.mark.foreign
@needs("ray")
def test_tasks_on_ray_share_the_threads_and_get_the_runtime_env(monkeypatch: pytest.MonkeyPatch) -> None:
    def threads_of_a_task() -> str | None:
        with RayCluster(map_slots=2, start_timeout_s=180.0) as cluster, cluster.client.executor() as executor:
            return executor.submit(os.getenv, "OMP_NUM_THREADS").result(180)

    monkeypatch.delenv("OMP_NUM_THREADS", raising=False)
    with ray_nodes(4) as (nodes, _):
        import ray

        assert threads_of_a_task() == "2"
        ray.shutdown()
        ray.init(address=nodes.address, logging_level="ERROR", runtime_env={"env_vars": {"OMP_NUM_THREADS": "4"}})
        assert threads_of_a_task() == "4"


@pytest.mark.foreign
@needs("ray")
def test_calls_fail_after_ray_has_shut_down() -> None:
    with ray_nodes(1), RayCluster(start_timeout_s=180.0, expiry_s=3.0) as cluster, cluster.client.executor() as executor:
        import ray

        ray.shutdown()
        until(lambda: not slots(cluster))
        with pytest.raises(ClusterError, match="no TaskTracker is left, and Ray cannot start one"):
            executor.submit(abs, -1).result(180)


@pytest.mark.foreign
@needs("distributed")
def test_dask_lends_its_scratch_directory_and_is_asked_for_a_worker_when_it_has_none() -> None:
    with dask_system() as system, system.cluster(start_timeout_s=180.0, expiry_s=3.0) as cluster, cluster.client.executor() as executor:
        client = cluster._dask
        directories = client.run(lambda dask_worker: dask_worker.local_directory).values()
        assert [len(list(Path(directory).glob("bloompy-tracker-*/"))) for directory in directories] == [1, 1]

        client.cluster.scale(0)
        until(lambda: not client.nthreads() and not slots(cluster))
        future = executor.submit(abs, -1)
        client.cluster.adapt(minimum=0, maximum=1)
        assert future.result(180) == 1

        client.cluster.close()
        client.close()
        until(lambda: not slots(cluster))
        with pytest.raises(ClusterError, match="Dask cannot start one: the client of Dask is closed"):
            executor.submit(abs, -1).result(180)


@pytest.mark.foreign
@needs("distributed")
def test_dask_needs_a_client_and_loses_its_trackers_with_their_program() -> None:
    for given, message in ((None, "there is no client of Dask"), ("127.0.0.1:8786", "is not a client of Dask")):
        with pytest.raises(ClusterError, match=message), DaskCluster(given):
            pass
    program = "import sys, distributed, bloompy_mr; bloompy_mr.DaskCluster(distributed.Client(sys.argv[1]), expiry_s=3).__enter__(); print(flush=True); input()"
    with dask_system() as system:
        client, others = system.cluster()._dask, descendants()
        with subprocess.Popen([sys.executable, "-c", program, client.scheduler.address], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            process.stdout.readline()
            ours = [one for one in workers_in(descendants()) if one not in others]
            process.send_signal(signal.SIGKILL)
        assert len(ours) >= 2
        until(lambda: have_ended(ours))
    with pytest.raises(ClusterError, match="the client of Dask is closed"), DaskCluster(client):
        pass


@pytest.mark.foreign
@needs("distributed")
def test_dask_is_not_idle_and_retires_no_worker_while_a_job_runs(tmp_path: Path) -> None:
    """The test asks the scheduler what its idle timeout and its adaptive scaling would ask, so that it need not wait for either."""

    def waiting() -> None:
        while not (tmp_path / "go").exists():
            time.sleep(0.02)

    with dask_system() as system, system.cluster(start_timeout_s=180.0) as cluster, cluster.client.executor() as executor:
        client = cluster._dask

        def idleness() -> tuple[bool, int]:
            return client.run_on_scheduler(lambda dask_scheduler: (bool(dask_scheduler.check_idle()), len(dask_scheduler.workers_to_close())))

        def has_placeholders() -> bool:
            return client.run_on_scheduler(lambda dask_scheduler: all(worker.long_running for worker in dask_scheduler.workers.values()))

        until(lambda: idleness() == (True, 2))
        try:
            until(executor.submit(waiting).running)
            until(lambda: has_placeholders() and idleness() == (False, 0))
            first_keys = {key for keys in client.processing().values() for key in keys}
            until(lambda: not first_keys & {key for keys in client.processing().values() for key in keys})
            until(lambda: has_placeholders() and idleness() == (False, 0))
            assert system.works()
        finally:
            (tmp_path / "go").touch()
        until(lambda: idleness() == (True, 2))
