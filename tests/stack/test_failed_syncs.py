"""A failed fsync fails a job, a flow or a download, which then leaves nothing in the way of the next try.

`tests/disk_faults` checks the same with real processes and a model of power cuts, but needs a C compiler.
"""

from __future__ import annotations

import errno
import itertools
import os
import socket
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import bloompy_fs
from bloompy import interface, rule
from bloompy.base import directory_syncs
from bloompy.runtime.machine.files import Files
from bloompy.sim import Simulation
from bloompy.sim.machines.files import SimulatedFiles
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_mr import Flow, Job, LocalCluster, files
from bloompy_mr.errors import ClusterError, JobError, JobFailed
from bloompy_mr.flows.output_staging import StagedOutput
from bloompy_mr.io.file_systems import LocalFiles, SyncFailed
from bloompy_mr.io.output_checks import check_output
from bloompy_mr.io.output_commit import JobOutput, workplace_of
from bloompy_mr.jobs.failure_messages import reason
from tests.fs.patience import PATIENT
from tests.mr.common import until

pytestmark = pytest.mark.slow


@contextmanager
def failing(names: tuple[str, ...], number: int, lasts: bool = False) -> Iterator[list[str]]:
    """Let the call with this number, among those of these functions of `os`, fail with EIO. Yield the names of the failed calls."""
    numbers = itertools.count()
    failed = list[str]()

    def call(name: str, real: Callable[..., Any], path: Any, *arguments: Any, **options: Any) -> Any:
        if next(numbers) == number or (lasts and failed):
            failed.append(name)
            raise OSError(errno.EIO, os.strerror(errno.EIO), *([] if isinstance(path, int) else [os.fspath(path)]))
        return real(path, *arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        for name in names:
            patch.setattr(os, name, partial(call, name, getattr(os, name)))
        yield failed


def files_below(directory: Path) -> set[str]:
    return {path.relative_to(directory).as_posix() for path in directory.rglob("*") if path.is_file()}


# --- jobs


def write_and_publish(directory: Path, job: str) -> None:
    """Take the steps of a job with two parts and a named output, including the cleanup at its end."""
    check_output(str(directory), b"")
    output = JobOutput(str(directory), workplace_of(str(directory), job))
    try:
        for partition, name in [(0, ""), (1, ""), (0, "named")]:
            path = output.begin(f"reduce-{partition}.{name}", name)
            output.files.create(path).close()
            output.keep(path, partition, name)
        output.publish(2)
    finally:
        output.discard()


@pytest.mark.parametrize("others", [set(), {"notes"}])
def test_a_job_takes_its_output_back_if_any_sync_fails(tmp_path: Path, others: set[str]) -> None:
    for number in itertools.count():
        directory = tmp_path / str(number) / "new" / "out"
        for name in others:
            directory.mkdir(parents=True)
            (directory / name).touch()
        with failing(("fsync",), number) as failed:
            try:
                write_and_publish(directory, "first")
            except SyncFailed as error:
                assert error.filename  # noqa: PT017
            else:
                assert not failed
                break
        assert files_below(directory.parent) == {f"out/{name}" for name in others}
        write_and_publish(directory, "second")
        assert files_below(directory) == {"part-00000", "part-00001", "_SUCCESS", "named/part-00000", "named/_SUCCESS"} | others
    assert number > 8


def test_a_late_attempt_cannot_take_back_the_output_of_a_successful_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    output = JobOutput(str(tmp_path / "out"), str(tmp_path / "work"))
    output.files.create(path := output.begin("reduce-0")).close()
    output.keep(path, 0)
    real_sync = LocalFiles.sync

    def sync(files: LocalFiles, directory: str, parents: bool = False) -> None:
        if parents:  # While the last sync hangs, the JobTracker starts another attempt.
            monkeypatch.setattr(LocalFiles, "sync", real_sync)
            output.publish(1)
            raise SyncFailed(errno.EIO, os.strerror(errno.EIO), directory)

    monkeypatch.setattr(LocalFiles, "sync", sync)
    with pytest.raises(SyncFailed):
        output.publish(1)
    assert files_below(tmp_path) == {"out/part-00000", "out/_SUCCESS"}


def copy_line(key, line):
    yield line, 1


@pytest.mark.parametrize("synced", ["attempts/map-0-0", "results"])
def test_a_cluster_does_not_retry_a_failed_sync(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, synced: str) -> None:
    """In a simulation, the workers are in this process."""
    failed = list[str]()

    def sync_once_badly(real: Callable[..., None], *arguments: Any) -> None:
        paths = [path for path in arguments if isinstance(path, str) and path.endswith(synced)]
        if paths and not failed:
            failed.extend(paths)
            raise OSError(errno.EIO, os.strerror(errno.EIO), paths[0])
        real(*arguments)

    fsync = SimulatedFiles.fsync
    monkeypatch.setattr(SimulatedFiles, "fsync", lambda files, file: sync_once_badly(fsync, files, file))
    monkeypatch.setattr(directory_syncs, "sync_directory", partial(sync_once_badly, directory_syncs.sync_directory))
    (tmp_path / "in").write_text("line\n")
    with LocalCluster(1, sim=Simulation()) as cluster:
        run = partial(cluster.client.run, Job(map=copy_line), tmp_path / "in", tmp_path / "results" / "out")
        with pytest.raises(JobFailed, match=f"cannot write output to .*results/out .*: Input/output error, while syncing .*{synced}"):
            run()
        assert not (tmp_path / "results" / "out").exists()
        run()
    assert files_below(tmp_path / "results" / "out") == {"part-00000", "_SUCCESS"}


def test_a_local_job_does_not_wait_for_a_dead_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def probe(files: Files, directory: Path) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr(Files, "probe", probe)
    monkeypatch.setattr("bloompy.runtime.observing.disk_watch.PROBE_S", 0.01)
    (tmp_path / "in").write_text("line\n")
    with LocalCluster(1, heartbeat_s=0.05) as cluster:
        until(lambda: not cluster.client.trackers()[0].map_slots)
        with pytest.raises(ClusterError, match="no TaskTracker is left; .* cannot write to .*: Input/output error"):
            cluster.client.run(Job(map=copy_line), tmp_path / "in", tmp_path / "out")


@pytest.mark.skipif(sys.platform != "linux", reason="it needs /proc/self/mem, whose first page can't be read")
def test_only_a_disk_error_of_the_job_s_own_code_shows_that_code() -> None:
    texts = []
    for open_file in (partial(open, mode="rb"), LocalFiles().open):
        with open_file("/proc/self/mem") as file, pytest.raises(OSError, match="Input/output error") as failure:
            file.read(1)
        failure.value.add_note("record: 'innocent'")
        texts.append(reason(failure.value))
    assert "file.read(1)" in texts[0]
    assert "innocent" in texts[0]
    assert texts[1] == f"/proc/self/mem on {socket.gethostname()}: Input/output error"


# --- flows


class Copies(Flow):
    given = files("none.csv", "word ->")
    first = interface.output("word ->")
    second = interface.output("word ->")

    @rule
    def copy(self):
        self.first <= self.given
        self.second <= self.given


@pytest.mark.parametrize("second", ["2.csv", "new/deep/*.csv", "new/*/rows.csv"])
@pytest.mark.parametrize(("calls", "lasts"), [(("fsync",), False), (("fsync", "link", "replace", "unlink"), True)])
def test_a_flow_can_run_again_after_any_failure(tmp_path: Path, second: str, calls: tuple[str, ...], lasts: bool) -> None:
    expected = {"1.csv", second.replace("*", "part-00000")}
    reruns = 0
    for number in itertools.count():
        directory = tmp_path / str(number)
        flow = partial(Copies, given=[("a",)], first=directory / "1.csv", second=directory / second)
        with failing(calls, number, lasts) as failed:
            try:
                flow().run(work=tmp_path / "work")
            except OSError as error:
                assert error.filename  # noqa: PT017
                assert lasts or not files_below(directory)
                has_failed = True
            else:
                assert "fsync" not in failed
                has_failed = False
        # Once a lock file is gone, a dead disk leaves complete outputs that can no longer be told from those of a successful run.
        if has_failed and (not lasts or len(list(directory.rglob("owners"))) == 2 or not (directory / "1.csv").exists()):
            flow().run()
            reruns += 1
        assert {(directory / path).read_text() for path in expected} == {"word\na\n"}
        if not failed:
            break
    assert files_below(directory) == expected
    assert reruns > 6


def test_a_flow_replaces_neither_the_files_of_a_running_flow_nor_later_ones(tmp_path: Path) -> None:
    path = tmp_path / "1.csv"
    flow = partial(Copies, given=[("a",)], first=path)
    with StagedOutput(str(path), b"") as staged:
        with staged.new_file():
            pass
        staged._give_names()
        with pytest.raises(JobError, match="exists already"):
            flow().run()
        staged._lock.close()  # The run dies, and the user replaces its file.
        path.unlink()
        path.write_text("mine")
        with pytest.raises(JobError, match="exists already"):
            flow().run()
        assert path.read_text() == "mine"


# --- downloads


@pytest.fixture(scope="module")
def spec() -> Iterator[BloompyFileSystem]:
    with bloompy_fs.LocalCluster(1, **PATIENT) as cluster:
        spec = BloompyFileSystem(cluster.namenode, secret=cluster.secret, replication=1, skip_instance_cache=True)
        with spec.client:
            spec.pipe({"/in/a": b"a", "/in/b": b"b", "/in/more/c": b"c"})
            spec.mkdir("/in/more/empty")
            yield spec


DOWNLOADS: dict[str, Callable[[BloompyFileSystem, Path], object]] = {
    "get": lambda spec, directory: spec.client.get("/in/a", directory),
    "get_tree": lambda spec, directory: spec.client.get_tree("/in", directory, replace=True, preserve=True),
    "get_tree to a new name": lambda spec, directory: spec.client.get_tree("/in/a", directory / "new"),
    "fsspec": lambda spec, directory: spec.get("/in/", f"{directory}/new/deep/", recursive=True),
    "fsspec with one file": lambda spec, directory: spec.get_file("/in/a", f"{directory}/new/deep/a"),
}


@pytest.mark.parametrize("name", DOWNLOADS)
def test_a_download_syncs_all_data_and_names(spec: BloompyFileSystem, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    synced = dict[int, object]()

    def fsync(file: int) -> None:
        status = os.fstat(file)
        synced[status.st_ino] = sorted(os.listdir(file)) if stat.S_ISDIR(status.st_mode) else status.st_size

    monkeypatch.setattr(os, "fsync", fsync)
    DOWNLOADS[name](spec, tmp_path)
    assert files_below(tmp_path)
    for path in (tmp_path, *tmp_path.rglob("*")):
        contents = sorted(os.listdir(path)) if path.is_dir() else 1
        assert synced.get(path.stat().st_ino, []) == contents, path


@pytest.mark.parametrize("name", DOWNLOADS)
def test_a_download_fails_with_any_sync_and_can_run_again(spec: BloompyFileSystem, tmp_path: Path, name: str) -> None:
    for number in itertools.count():
        directory = tmp_path / str(number)
        directory.mkdir()
        with failing(("fsync",), number) as failed:
            try:
                DOWNLOADS[name](spec, directory)
            except OSError as error:
                assert error.errno == errno.EIO  # noqa: PT017
                assert error.filename  # noqa: PT017
            else:
                assert not failed
                break
        DOWNLOADS[name](spec, directory)
        assert not list(directory.rglob("*.part"))
    assert number >= 2
