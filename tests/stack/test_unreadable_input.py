"""Every reader of patterns and trees either reads all of its input, or fails with the path that it can't read.

A hidden directory, or one into which a pattern can't lead, fails none of them.
"""

from __future__ import annotations

import ctypes
import errno
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from click.testing import CliRunner

from bloompy import BloomError, interface, rule
from bloompy.runtime.machine import REAL_MACHINE
from bloompy_fs import LocalCluster
from bloompy_fs.commands import fs as fs_commands
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_mr import Flow, files
from bloompy_mr.credentials import AsUser
from bloompy_mr.flows.formats.schema_inference import infer_schema
from bloompy_mr.io.job_input import JobInput
from bloompy_mr.io.splits import PlacedSplit
from bloompy_mr.io.streaming_input import StreamingInput
from bloompy_mr.jobs import sidefiles
from bloompy_mr.mrjob.job import MRJob
from bloompy_mr.streaming.submission import side_files_of
from tests.fs.patience import PATIENT

pytestmark = pytest.mark.slow

FILES = ("logs/jan/day.csv", "logs/feb/day.csv", "logs/.trash/day.csv", "logs/_work/notes.txt", "logs/old/notes.txt")
DAYS = {"logs/jan/day.csv", "logs/feb/day.csv"}


class Reader(NamedTuple):
    """`read` takes the site and the pattern. `ignores` has the directories of `logs` that it has no reason to open."""

    read: Callable[[Site, str], object]
    pattern: str
    ignores: tuple[str, ...] = ()
    opens_files: bool = True


class Site:
    """The same tree on the local disk and in a file system, where it belongs to the user ann."""

    def __init__(self, cluster: LocalCluster, directory: Path) -> None:
        self.cluster = cluster
        self.directory = directory
        self.secret = AsUser(cluster.secret.encode(), "ann", ())
        self.spec = BloompyFileSystem(cluster.namenode, secret=cluster.secret, user="ann", replication=1, skip_instance_cache=True)

    def url(self, pattern: str) -> str:
        return f"fs://{self.cluster.namenode}{pattern}" if pattern.startswith("/") else pattern

    def command(self, *arguments: str) -> None:
        variables = {"BLOOMPY_NAMENODE": self.cluster.namenode, "BLOOMPY_SECRET": self.cluster.secret, "BLOOMPY_USER": "ann"}
        result = CliRunner().invoke(fs_commands, arguments, env=variables, catch_exceptions=False)
        if result.exit_code:
            raise OSError(result.stderr)


class Copy(Flow):
    given = files("none.csv", "word ->")
    out = interface.output("word ->")

    @rule
    def copy(self):
        self.out <= self.given


class Count(MRJob):
    def mapper(self, key, line):
        yield line, 1


def check_has_days(tasks: list[PlacedSplit]) -> None:
    assert {piece.path[piece.path.rindex("logs/") :] for task in tasks for piece in task.split.pieces} >= DAYS


def job(site: Site, pattern: str) -> None:
    check_has_days(JobInput((site.url(pattern),), 100).tasks(site.secret, 8))


def streaming(site: Site, pattern: str) -> None:
    check_has_days(StreamingInput((site.url(pattern),), 100).tasks(site.secret, 8))


def mrjob(site: Site, pattern: str) -> None:
    with Count(["-r", "local", "--num-cores", "1", pattern]).make_runner() as runner:
        runner.run()


def flow(site: Site, pattern: str) -> None:
    copy = Copy(given=pattern)
    copy.run()
    assert {row.word for row in copy.out} >= DAYS


def side_files(site: Site, pattern: str) -> None:
    sidefiles.sent(side_files_of([pattern]), str(site.directory / "workplace"), b"")


def command(text: str) -> Callable[[Site, str], object]:
    return lambda site, pattern: site.command(*text.format(pattern).split())


def fsspec(method: str, *arguments: Any, **options: Any) -> Callable[[Site, str], object]:
    return lambda site, pattern: getattr(site.spec, method)(pattern, *arguments, **options)


HIDDEN = (".trash", "_work")
ALL_OTHERS = (*HIDDEN, "old")
LOCAL_PATTERNS = {"logs": HIDDEN, "logs/*": HIDDEN, "logs/*/*.csv": (".trash",), "logs/*/day.csv": (".trash",), "logs/**/*.csv": (".trash",),
                  "**/[jf]*/*": (".trash",), "logs/[jf]*/*": ALL_OTHERS}
READERS = {
    **{f"{read.__name__} {pattern}": Reader(read, pattern, ignores) for read in (job, streaming) for pattern, ignores in LOCAL_PATTERNS.items()},
    "streaming with braces": Reader(streaming, "logs/{jan,feb}/day.csv", ALL_OTHERS),
    "mrjob": Reader(mrjob, "logs/*/day.csv"),
    "flow with a glob": Reader(flow, "logs/**/*.csv", (".trash",)),
    "flow with a narrow glob": Reader(flow, "logs/[jf]*", ALL_OTHERS),
    "columns": Reader(lambda site, pattern: infer_schema(pattern), "logs/*/day.csv", (".trash",)),
    "side files": Reader(side_files, "logs"),
    "fs put": Reader(command("put {} /copy"), "logs"),
    "fsspec put": Reader(fsspec("put", "/copy", recursive=True), "logs"),
    "fsspec put with a glob": Reader(fsspec("put", "/copy/"), "logs/[jf]*/*.csv", ALL_OTHERS),
    # From here on, the tree is that in the file system.
    "job with a directory in fs://": Reader(job, "/logs", HIDDEN),
    "job with a wildcard in fs://": Reader(job, "/logs/*", HIDDEN),
    "job with a narrow glob in fs://": Reader(job, "/logs/[jf]*/day.csv", ALL_OTHERS),
    "job with any depth in fs://": Reader(job, "/logs/**/*.csv"),
    "streaming in fs://": Reader(streaming, "/logs/*/*.csv", (".trash",)),
    "streaming with braces in fs://": Reader(streaming, "/logs/{jan,feb}/day.csv", ALL_OTHERS),
    **{
        f"fs {text.format(pattern)}": Reader(command(text), pattern, ignores, opens_files=not text.startswith(("mv", "rm", "ls")))
        for text in ("get -f {} .", "getmerge {} merged", "cp {} /", "mv {} /", "rm {}", "cat {}", "ls {}")
        for pattern, ignores in {"/logs/**/feb*.csv": (".trash",), "/logs/*/feb.csv": (".trash",), "/logs/[jf]*/feb*": ALL_OTHERS}.items()
    },
    "fs get with a directory": Reader(command("get {} copy"), "/logs"),
    "fs cp with a directory": Reader(command("cp {} /copy"), "/logs"),
    "fs find": Reader(command("find {}"), "/logs", opens_files=False),
    **{
        f"fsspec {name} {pattern}": Reader(read, pattern, ignores, opens_files=name in ("get", "copy", "cat"))
        for name, read in {
            "get": fsspec("get", "copy/", recursive=True), "copy": fsspec("copy", "/copy/", recursive=True), "cat": fsspec("cat"),
            "mv": fsspec("mv", "/copy/", recursive=True), "rm": fsspec("rm"), "glob": fsspec("glob"),
        }.items()
        for pattern, ignores in {"/logs/**/*.csv": (), "/logs/[jf]*/*.csv": ALL_OTHERS}.items()
    },
    "fsspec get with a directory": Reader(fsspec("get", "copy", recursive=True), "/logs"),
    "fsspec find": Reader(fsspec("find"), "/logs", opens_files=False),
    "fsspec du": Reader(fsspec("du"), "/logs", opens_files=False),
    "fsspec walk": Reader(lambda site, pattern: list(site.spec.walk(pattern)), "/logs", opens_files=False),
}


@contextmanager
def bound_by_permissions() -> Iterator[None]:
    """Make permissions apply to this thread, and to the threads that it starts, even if the tests run as root on Linux."""
    if os.geteuid() != 0:
        yield
        return
    assert sys.platform == "linux"
    libc = ctypes.CDLL(None)
    header = (ctypes.c_uint32 * 2)(0x20080522, 0)  # version 3 of the interface, and this thread
    capabilities = (ctypes.c_uint32 * 6)()
    assert libc.capget(header, capabilities) == 0
    effective = capabilities[0]
    capabilities[0] &= ~0b110  # CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH
    assert libc.capset(header, capabilities) == 0
    try:
        yield
    finally:
        capabilities[0] = effective
        assert libc.capset(header, capabilities) == 0


RUN_IN_THREAD = type(REAL_MACHINE).run_in_thread


def run_in_bound_thread(machine: Any, function: Any, *arguments: Any, **options: Any) -> Any:
    return RUN_IN_THREAD(machine, bound_by_permissions()(function), *arguments, **options)


@contextmanager
def with_mode(site: Site, paths: list[str], mode: int) -> Iterator[None]:
    """Give paths of both trees a mode."""
    with site.cluster.client() as superuser:
        for path in paths:
            os.chmod(path, mode)
            superuser.chmod(f"/{path}", mode)
        try:
            with bound_by_permissions(), pytest.MonkeyPatch.context() as patch:
                # The client reads local files in a pool of threads that have started earlier.
                patch.setattr(type(REAL_MACHINE), "run_in_thread", run_in_bound_thread)
                yield
        finally:
            for path in paths:
                os.chmod(path, 0o755)
                if superuser.exists(f"/{path}"):
                    superuser.chmod(f"/{path}", 0o755)


@contextmanager
def with_bad_sector(site: Site, names: tuple[str, ...]) -> Iterator[None]:
    """Let these functions of `os` fail with EIO for logs/feb and whatever is in it."""

    def failing(real: Callable[..., Any], path: Any = ".", **options: Any) -> Any:
        if not isinstance(path, int) and f"{os.path.abspath(path)}/".startswith(f"{site.directory}/logs/feb/"):
            raise OSError(errno.EIO, os.strerror(errno.EIO), os.fspath(path))
        return real(path, **options)

    with pytest.MonkeyPatch.context() as patch:
        for name in names:
            patch.setattr(os, name, partial(failing, getattr(os, name)))
        yield


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    with LocalCluster(1, **PATIENT) as cluster:
        with cluster.client() as superuser:
            superuser.chmod("/", 0o777)
        yield cluster


@pytest.fixture
def site(cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.chdir(tmp_path)
    site = Site(cluster, tmp_path.resolve())
    with site.spec.client:
        for path in (*FILES, "logs/feb/feb.csv"):
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            Path(path).write_text(f"word\n{path}\n")
            site.spec.pipe(path, Path(path).read_bytes())
        yield site
    with cluster.client() as superuser:
        for status in superuser.ls("/"):
            superuser.rm(status.path, recursive=True)


@pytest.mark.parametrize("name", READERS)
def test_input_is_read_or_named(site: Site, name: str) -> None:
    reader = READERS[name]
    faults = {"a closed directory": (with_mode(site, ["logs/feb"], 0), "Permission denied")}
    faults["a directory that can't be entered"] = with_mode(site, ["logs/feb"], 0o444), "Permission denied"
    if reader.opens_files:
        faults["closed files"] = with_mode(site, ["logs/feb/day.csv", "logs/feb/feb.csv"], 0), "Permission denied"
    if not reader.pattern.startswith("/"):
        faults["no status"] = with_bad_sector(site, ("stat", "lstat")), "Input/output error"
        if not reader.pattern.endswith("day.csv"):
            faults["no listing"] = with_bad_sector(site, ("listdir", "scandir")), "Input/output error"

    for fault, (injected, reason) in faults.items():
        with injected, pytest.raises((BloomError, OSError)) as failure:
            reader.read(site, reader.pattern)
            pytest.fail(f"it has succeeded despite {fault}")
        assert "logs/feb" in str(failure.value), fault
        assert reason in str(failure.value), fault
        # A copy goes on with its other files, which would be in the way of the next one.
        if site.spec.exists("/copy"):
            site.spec.rm("/copy", recursive=True)
        shutil.rmtree("copy", ignore_errors=True)

    if reader.read is not mrjob:  # Its job would take seconds, and lists its input as any streaming job does.
        with with_mode(site, [f"logs/{name}" for name in reader.ignores], 0):
            reader.read(site, reader.pattern)


@pytest.mark.parametrize("on_error", ["omit", "a function"])
def test_fsspec_skips_a_directory_if_asked_to(site: Site, on_error: str) -> None:
    errors = list[OSError]()
    with with_mode(site, ["logs/feb"], 0):
        paths = site.spec.find("/logs", on_error=on_error if on_error == "omit" else errors.append)
    assert paths == sorted(f"/{path}" for path in FILES if "feb" not in path)
    assert [error.filename for error in errors] == ([] if on_error == "omit" else ["/logs/feb"])


def test_fsspec_put_notices_if_only_its_second_listing_fails(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    listed = list[str]()

    def scandir(path: str, real: Any = os.scandir) -> Any:
        listed.append(path)
        if path.endswith("feb") and listed.count(path) == 2:
            raise OSError(errno.EIO, os.strerror(errno.EIO), path)
        return real(path)

    with monkeypatch.context() as patch, pytest.raises(OSError, match="was not copied.*logs/feb/day.csv"):
        patch.setattr(os, "scandir", scandir)
        site.spec.put("logs", "/copy", recursive=True)
