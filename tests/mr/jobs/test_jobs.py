"""Jobs in this process: what map and reduce tasks do with them, what travels, and what is said to who errs."""

from __future__ import annotations

import io
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path
from threading import Thread
from typing import Any

import cloudpickle
import pytest
from attrs import evolve

from bloompy_mr import Job, alive, input_file
from bloompy_mr.client import log_text_after
from bloompy_mr.data import sorted_run_format
from bloompy_mr.data.map_output_files import Index
from bloompy_mr.errors import DataError, InputError, JobError, OutputFailed, SignatureRefused
from bloompy_mr.examples import grep, inverted_index, wordcount
from bloompy_mr.io import line_reader
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.output_commit import JobOutput, NamedOutputs
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.failure_messages import reason, with_source
from bloompy_mr.jobs.fetched_runs import FetchedRuns
from bloompy_mr.jobs.job import job_of
from bloompy_mr.jobs.job_signing import refusal
from bloompy_mr.jobs.sidefiles import SideFileCache, sent
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.tracker.tasklogs import KEPT_BYTES, MOST_BYTES, TaskLogStore
from bloompy_mr.worker import map_task
from bloompy_mr.worker.map_task import pairs_of, run_map
from bloompy_mr.worker.output_pairs import CHECKED_PAIRS, LINES_AT_ONCE, SideOutputs, checked_pairs, write_pairs
from bloompy_mr.worker.reduce_task import reduced
from tests.flows.harness import imported
from tests.mr.common import TEXT


def mapped(job: Job, path: Path, output: Path, reduces: int = 1) -> Index:
    """A map task that reads a whole file."""
    return run_map(job, LocalFiles(), Split(str(path), 0, path.stat().st_size), reduces, output, TaskProgress())


def mapreduce(job: Job, directory: Path, texts: list[str], reduces: int = 3) -> list[list[str]]:
    """The job on some files: lines of each part."""
    outputs = []
    for i, text in enumerate(texts):
        (directory / f"in{i}").write_text(text)
        outputs.append((directory / f"map{i}", mapped(job, directory / f"in{i}", directory / f"map{i}", reduces)))
    parts = []
    for number in range(reduces):
        shuffled, out = FetchedRuns(directory), io.BytesIO()
        for path, index in outputs:
            shuffled.add(sorted_run_format.segment(path, *index[number]).read())
        write_pairs(job, reduced(job, shuffled.groups(in_order=job.sort_values)), out)
        parts.append(out.getvalue().decode().splitlines())
    return parts


def counts(parts: list[list[str]]) -> dict[str, int]:
    return {word: int(number) for lines in parts for word, number in (line.split("\t") for line in lines)}


@pytest.mark.slow
@pytest.mark.parametrize(("buffered", "combine", "in_memory"), [(4_000_000, True, 1 << 20), (40, True, 50), (1, True, 1 << 20), (40, False, 50)])
def test_wordcount_counts_words_whatever_is_spilled(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, buffered: int, combine: bool, in_memory: int) -> None:
    monkeypatch.setattr(map_task, "BUFFERED_VALUES", buffered)
    monkeypatch.setattr(map_task, "CHUNK_BYTES", 64)
    monkeypatch.setattr(line_reader, "CHUNK_BYTES", 64)
    monkeypatch.setattr("bloompy_mr.jobs.fetched_runs.IN_MEMORY_BYTES", in_memory)
    job = wordcount.make() if combine else evolve(wordcount.make(), combine=None)
    parts = mapreduce(job, tmp_path, [TEXT[:1800], TEXT[:1800].upper()])
    assert counts(parts) == Counter((TEXT[:1800] + TEXT[:1800].upper()).split())
    assert all(lines == sorted(lines, key=lambda line: line.split("\t")[0]) for lines in parts)
    assert not list(tmp_path.glob("*.spill*"))
    assert bool(list(tmp_path.glob("run-*"))) == (in_memory == 50)


def test_ready_jobs(tmp_path: Path) -> None:
    assert counts(mapreduce(grep.make(r"\d+"), tmp_path, [TEXT], 1)) == {"über alles 12 12": 200}
    with pytest.raises(JobError, match="not a valid regular expression"):
        grep.make("(")
    found = dict(line.split("\t") for lines in mapreduce(inverted_index.make(), tmp_path, ["Rose is", "a rose"]) for line in lines)
    assert found == {"rose": f"{tmp_path}/in0 {tmp_path}/in1", "is": f"{tmp_path}/in0", "a": f"{tmp_path}/in1"}


def test_a_task_without_reduce_yields_at_its_begin_and_end(tmp_path: Path) -> None:
    (tmp_path / "in").write_text("x\n")
    job = Job(map=lambda key, line: [(line, input_file())], begin_map=lambda: [("begin", 1)], end_map=alive)
    found = list(pairs_of(job, LocalFiles(), Split(str(tmp_path / "in"), 0, 2), TaskProgress()))
    assert found == [("begin", 1), ("x", str(tmp_path / "in"))]


def test_the_gauge_moves_within_a_batch() -> None:
    gauge, values = TaskProgress(), list(range(4))
    rest = iter(values)
    gauge.within(0.5, 0.9, values, rest)
    assert [round(gauge.read(), 2), *(round(gauge.read(), 2) for _ in rest)] == [0.5, 0.6, 0.7, 0.8, 0.9]


# -- errors of the user's functions


def helper(line: str) -> int:
    return int(line)


def calls(key: int, line: str) -> Any:
    yield helper(line), 1


def emits_a_function(key: int, line: str) -> Any:
    yield "fine", 1
    yield "k", print


def returns_nothing(key: int, line: str) -> Any:
    return None


def takes_one(line: str) -> Any:
    yield line, 1


def yields_four(key: int, line: str) -> Any:
    yield line, 1, "rejected", 2


def yields_letters(key: int, line: str) -> Any:
    yield "CA"


@pytest.mark.parametrize(("function", "words", "line"), [
    (calls, "invalid literal for int", "return int(line)"),
    (emits_a_function, "cannot be sent from map to reduce", 'yield "k", print'),
    (returns_nothing, "returned None instead of yielding pairs\nhint: write `yield key, value`", "def returns_nothing("),
    (takes_one, "takes 1 positional argument", "def takes_one("),
    (yields_four, "which is not a pair", 'yield line, 1, "rejected", 2'),
    (yields_letters, "yields_letters yielded 'CA', which is not a pair", 'yield "CA"'),
], ids=lambda one: getattr(one, "__name__", ""))  # fmt: skip
def test_an_error_shows_the_record_and_the_users_line_and_none_of_ours(tmp_path: Path, function: Callable[..., Any], words: str, line: str) -> None:
    (tmp_path / "in").write_text("\n" * 5 + "x\n")
    split = Split(str(tmp_path / "in"), 5, 2)
    with pytest.raises(Exception) as caught:  # noqa: PT011  # each another one
        run_map(Job(map=function, reduce=len), LocalFiles(), split, 1, tmp_path / "out", TaskProgress())
    told = reason(caught.value)
    for expected in (words, line, f"record: 'x' (line 6 of {tmp_path}/in)"):
        assert expected in told
    assert set(re.findall('File "(.*?)"', told)) == {__file__}
    if function is calls:  # of a job without reduces
        with pytest.raises(ValueError, match="invalid literal") as caught:
            list(pairs_of(Job(map=function), LocalFiles(), split, TaskProgress()))
        assert "record: 'x'" in reason(caught.value)


@pytest.mark.parametrize(("functions", "error", "note"), [
    ({"combine": lambda key, values: [(key.upper(), 1)]}, "combine got the key 'a', but yielded 'A'", "combine of the key 'a'"),
    ({"partition": lambda key, reduces: 3}, "the partition function returned 3", ""),
    ({"reduce": lambda key, values: [(key, 1 / 0)]}, "division by zero", "key: '12'"),
], ids=["combine", "partition", "reduce"])  # fmt: skip
def test_errors_of_other_functions(tmp_path: Path, functions: dict[str, Any], error: str, note: str) -> None:
    with pytest.raises((DataError, ZeroDivisionError), match=error) as caught:
        mapreduce(Job(**{"map": wordcount.map, "reduce": wordcount.add, **functions}), tmp_path, [TEXT], 1)
    assert note in "".join(getattr(caught.value, "__notes__", ""))


def test_lines_of_code_that_a_tracker_does_not_have_are_those_of_the_submitter(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ValueError, match="here") as caught:
        helper("here")
    with monkeypatch.context() as elsewhere:
        elsewhere.setattr("linecache.getlines", lambda *arguments: [])
        told = reason(caught.value)
    assert "return int(line)" not in told
    assert re.search(r"in helper\n    return int\(line\)\nValueError: .*: 'here'$", with_source(told))


def test_what_is_a_pair(tmp_path: Path) -> None:
    """Who forgets the value of a pair is told so, also where what is yielded could pass for one."""
    pairs: list[Any] = [("CA", 1), ["CA", 1], (None, None)] * CHECKED_PAIRS
    assert list(checked_pairs(yields_letters, iter(pairs))) == pairs
    for wrong in ("CA", b"CA", {"C", "A"}, {"C": 1, "A": 2}, 5, None):
        with pytest.raises(DataError, match="yielded .*, which is not a pair"):
            list(checked_pairs(yields_letters, [("NY", 1), wrong]))
    with NamedOutputs(JobOutput(str(tmp_path / "out"), str(tmp_path / "work")), "map-0-0") as named:
        for late in ("NYC", b"NYC", {1, 2, 3}):  # three letters name no output
            with pytest.raises(DataError, match="yielded .*, which is not a pair"):
                write_pairs(Job(map=calls), checked_pairs(calls, [*pairs, late]), io.BytesIO(), named.open)
        for name in (5, ["rejected"], "../rejected", "part-00000"):
            with pytest.raises(DataError, match="an output cannot have the name"):
                write_pairs(Job(map=calls), iter([("NY", 1, name)]), io.BytesIO(), named.open)
    assert not list(tmp_path.iterdir())
    outputs: dict[str, io.BytesIO] = {}
    aside = SideOutputs(Job(map=calls), lambda name: outputs.setdefault(name, io.BytesIO()))
    for number in range(LINES_AT_ONCE):  # many hold no more than one
        aside.takes(("line", number, f"{number % 100}"))
    assert sum(one.getvalue().count(b"\n") for one in outputs.values()) == LINES_AT_ONCE


# -- what is a job, and how it travels


def test_a_class_or_a_function_that_makes_one_is_a_job() -> None:
    class Longest:
        reduces = 3

        def map(self, key: int, line: str) -> Iterator[tuple[str, int]]:
            yield "longest", len(line)

        def reduce(self, key: str, values: Any) -> Iterator[tuple[str, int]]:
            yield key, max(values)

    job = job_of(Longest)
    assert (job.name, job.reduce_tasks, job.combine, list(job.map(0, "abc"))) == ("Longest", 3, None, [("longest", 3)])
    assert (job_of(Longest(), reduces=1).reduces, job_of(wordcount.make).name) == (1, "wordcount")
    assert [job_of(written, name="other").name for written in (Longest, wordcount.make, wordcount.make())] == ["other"] * 3


@pytest.mark.parametrize(("make", "message"), [
    (lambda: Job(map=3), "map must be a function, not 3"), (lambda: Job(map=len, reduces=-1), "reduces must be a number of tasks, not -1"),
    (lambda: Job(map=len, combine=len), "the job has combine, but no reduce"), (lambda: Job(map=len, input_format="xml"), "there is no input_format 'xml'"),
    (lambda: job_of(object()), "has no method map"), (lambda: job_of(grep.make), "make cannot be called without arguments"),
], ids=lambda one: one if isinstance(one, str) else "")  # fmt: skip
def test_what_is_no_job(make: Callable[[], Any], message: str) -> None:
    with pytest.raises(JobError, match=message):
        make()


SPLITS = (Split("/a", 0, 1),)


def test_a_job_file_is_loaded_only_as_it_was_signed(tmp_path: Path) -> None:
    class Bomb:
        def __reduce__(self) -> Any:
            return Path.touch, (tmp_path / "exploded",)

    good = jobfile.make(wordcount.make(), SPLITS, "/out", b"secret")
    job, found = jobfile.load(good, b"secret")
    assert (job.name, found.splits) == ("wordcount", SPLITS)
    for secret, bad in (
        (b"wrong", good),
        (b"secret", jobfile.JobFile(cloudpickle.dumps(Bomb()), good.settings, good.signature)),
        (b"secret", jobfile.JobFile(good.code, good.settings.replace(b"/out", b"/etc"), good.signature)),
        (b"secret", jobfile.JobFile(good.code + good.settings[:1], good.settings[1:], good.signature)),
    ):
        with pytest.raises(SignatureRefused, match="was not loaded"):
            jobfile.load(bad, secret)
    assert not (tmp_path / "exploded").exists()
    with (tmp_path / "file").open("w") as held, pytest.raises(JobError, match="cannot be pickled"):
        jobfile.make(Job(map=lambda key, line: [(held, line)]), SPLITS, "/out", b"secret")


def test_functions_of_another_python_are_refused_and_not_loaded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Their bytecode would end the worker. Functions that workers import travel by name, and run in any version."""
    monkeypatch.setattr(jobfile, "PYTHON", "3.10")
    own, imported = (jobfile.make(job, SPLITS, "/out", b"secret") for job in (Job(map=lambda key, line: [(line, 1)]), wordcount.make()))
    monkeypatch.undo()
    both = rf"compiled for Python 3\.10, but .* runs Python {sys.version_info[0]}\.{sys.version_info[1]}: use the same version"
    with pytest.raises(JobError, match=both):
        jobfile.load(own, b"secret")
    jobfile.load(imported, b"secret")
    for job, refused in ((own, True), (imported, False)):
        why = refusal(False, job.settings, 1, jobfile.settings_of(job.settings).reduces, ((),))
        assert bool(re.search(both, why)) == refused


def test_a_job_has_the_same_pickle_with_and_without_cached_bytecode(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "just_edited.py").write_text("def map(key, line):\n    yield from ((word, 'a b') for word in line.split())\n")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", False)

    def import_and_pickle() -> bytes:
        try:
            return jobfile.pickled(Job(map=import_module("just_edited").map))
        finally:
            del sys.modules["just_edited"]

    assert import_and_pickle() == import_and_pickle()


def test_a_job_brings_functions_with_a_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "with_caches.py").write_text("""
from functools import cache, lru_cache

@cache
def steps(n):
    return 0 if n < 1 else 1 + steps(n - 1)

@lru_cache(maxsize=2)
def lower(text):
    return text.lower()

def map(key, value):
    yield lower(value), steps(3)
""")
    code = jobfile.pickled(Job(map=imported(tmp_path / "with_caches.py").map))
    monkeypatch.delitem(sys.modules, "with_caches")  # as in a worker
    job, *_ = cloudpickle.loads(code)
    assert list(job.map(0, "A")) == [("a", 3)]
    assert job.map.__globals__["lower"].cache_parameters()["maxsize"] == 2


# -- side files


def written(*names: str) -> None:
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(name)
        Path(name).chmod(0o600)


def test_a_side_file_that_changes_is_noticed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    written("data/x", "other/x", "y")
    files = sent(["data/x", "other/x", f"{tmp_path}/y"], str(tmp_path / "work"), b"")
    assert [one.names for one in files] == [("data/x",), ("other/x",), ("y",)]
    store = SideFileCache(tmp_path / "store", alive)
    store.lay_out(files, tmp_path / "job1", b"")
    assert (tmp_path / "job1" / "other" / "x").read_text() == "other/x"
    used = tmp_path / "job1" / "data" / "x"
    used.chmod(0o600)
    used.write_text("a task wrote to it")
    store.lay_out(files, tmp_path / "job2", b"")
    Path(files[0].path).write_text("changed")
    store.lay_out(files, tmp_path / "job3", b"")  # it is there already
    assert [(tmp_path / job / "data" / "x").read_text() for job in ("job2", "job3")] == ["data/x", "data/x"]
    with pytest.raises(InputError, match="the side file data/x has changed since the job was submitted"):
        SideFileCache(tmp_path / "another", alive).lay_out(files, tmp_path / "job4", b"")


def test_a_side_file_stays_private_and_under_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    written("etc/conf", "conf/stop")  # the last name of one is the directory of the other
    files = sent(["etc/conf", "conf/stop"], str(tmp_path / "work"), b"")
    SideFileCache(tmp_path / "store", alive).lay_out(files, tmp_path / "job", b"")
    assert [(tmp_path / "job" / name).read_text() for name in ("etc/conf", "conf/stop")] == ["etc/conf", "conf/stop"]
    assert {one.stat().st_mode & 0o077 for one in (tmp_path / "work").rglob("*") if one.is_file()} == {0}
    with pytest.raises(OutputFailed, match="cannot write output to .*/etc/conf/work"):
        sent(["conf/stop"], str(tmp_path / "etc" / "conf" / "work"), b"")
    for paths, message in ((["nothing"], "nothing cannot be read: No such file"), (["/a/x", "/b/x"], "several side files under the name 'x'")):
        with pytest.raises(JobError, match=message):
            sent(paths, str(tmp_path / "none"), b"")
        assert not (tmp_path / "none").exists()


# -- logs


def test_of_a_long_log_the_end_is_kept(tmp_path: Path) -> None:
    logs, running = TaskLogStore(tmp_path), tmp_path / "worker.log"
    said, followed = 0, []
    with running.open("ab", buffering=0) as file:
        logs.begin((1, 2, 0), running)
        for number in range(12):
            file.write(f"begin {number}\n".encode() + b"line\n" * (KEPT_BYTES // 10))
            text, said = log_text_after(said, logs.read((1, 2, 0)))
            followed.append(text.splitlines()[0])
            logs.bound()
            assert running.stat().st_size <= MOST_BYTES
        logs.end((1, 2, 0))
        assert running.stat().st_size == 0
    assert followed == [f"begin {number}" for number in range(12)]
    text, end = log_text_after(0, logs.read((1, 2, 0)))
    assert end == said
    assert re.match(r"(?s)\(\d+ bytes omitted\)\n(?!.*begin 1\n).*begin 11\n", text)
    assert abs(len(text) - KEPT_BYTES) < 100


def test_a_log_is_whole_for_whom_reads_it_as_its_attempt_ends(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    logs, running, key = TaskLogStore(tmp_path), tmp_path / "worker.log", (1, 2, 0)
    running.write_text("said\n")
    logs.begin(key, running)
    place, enders = logs._stored_path, list[Thread]()

    def kept(key: tuple[int, int, int]) -> Path:
        if not enders:
            enders.append(Thread(target=logs.end, args=(key,)))
            enders[0].start()
            enders[0].join(0.1)  # it has to wait for the reader, or is through by now
            return tmp_path / "nothing"  # as it was before
        return place(key)

    monkeypatch.setattr(logs, "_stored_path", kept)
    assert log_text_after(0, logs.read(key)) == ("said\n", 5)
    enders[0].join()
    assert log_text_after(0, logs.read(key)) == ("said\n", 5)
