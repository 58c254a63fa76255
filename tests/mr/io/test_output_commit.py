"""Output is all of one job or nothing, whatever dies when: every step of every way to it is cut off, and run into by another job."""

from __future__ import annotations

import random
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import bloompy_mr.io.output_commit
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import files_of, join
from bloompy_mr.io.output_checks import check_output
from bloompy_mr.io.output_commit import SUCCESS, JobOutput, complete, leftovers, part_name, workplace_of
from tests.campaigns.seeds import Seeds
from tests.mr.common import MR, SECRET, TEXT, counts_of

PARTS = 3
LOOKING = frozenset({"exists", "names"})


class Died(BaseException):
    """What a process does not survive."""


class Steps:
    """A file system with which something happens before one of its steps is taken; of those that only look, if they count."""

    def __init__(self, real: Any, at: int, then: Callable[[], object], looking: bool) -> None:
        self.real, self.left, self.then, self.looking = real, at, then, looking

    def __getattr__(self, name: str) -> Any:
        method = getattr(self.real, name)
        if name in LOOKING and not self.looking:
            return method

        def step(*arguments: Any, **options: Any) -> Any:
            self.left -= 1
            if self.left == -1:
                self.then()
            return method(*arguments, **options)

        return step


def directory_in(root: str, name: str) -> str:
    """Make an empty directory in a file system."""
    directory = f"{root}/{name}"
    files_of(directory, SECRET).make_directory(directory)
    return directory


@pytest.fixture(params=["local", pytest.param("fs", marks=pytest.mark.slow)])
def base(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    """An empty directory, local or of a file system."""
    return str(tmp_path) if request.param == "local" else directory_in(request.getfixturevalue("root"), tmp_path.name)


def written(directory: str, job: str, parts: int = PARTS) -> JobOutput:
    """A job of which every task has written its part."""
    output = JobOutput(directory, workplace_of(directory, job), SECRET)
    for partition in range(parts):
        path = output.begin(f"reduce-{partition}-0")
        with output.files.create(path) as out:
            out.write(job.encode())
        output.keep(path, partition)
    return output


def jobs_in(directory: str) -> list[str]:
    """Whose parts a reader finds."""
    files, found = files_of(directory, SECRET), []
    for name in files.names(directory):
        if name.startswith("part-"):
            with files.open(join(directory, name)) as part:
                found.append(part.read().decode())
    return found


def prepared(base: str, case: str, number: int) -> str:
    """An output directory that is missing, empty, or holds another file."""
    directory = join(base, f"{case}-{number}")
    if case != "missing":
        files_of(directory, SECRET).make_directory(directory)
    if case == "filled":
        files_of(directory, SECRET).create(join(directory, "notes")).close()
    return directory


def with_step(
    monkeypatch: pytest.MonkeyPatch, at: int, then: Callable[[], object], work: Callable[[], object], looking: bool = True
) -> bool:
    """Do some work and something else at one of its steps; whether it had so many."""
    steps: dict[str, Steps] = {}

    def stepping(path: str, secret: bytes = b"") -> Steps:
        return steps.setdefault("one", Steps(files_of(path, secret), at, then, looking))

    with monkeypatch.context() as patch, suppress(Died):
        patch.setattr(bloompy_mr.io.output_commit, "files_of", stepping)
        work()
    return steps["one"].left < 0


def die() -> None:
    raise Died


DIRECTORIES = ["missing", "empty", "filled"]
AFTERWARDS = ["another attempt", "the end of the job", "a later job"]


@pytest.mark.slow
@pytest.mark.parametrize("afterwards", AFTERWARDS)
@pytest.mark.parametrize("case", DIRECTORIES)
def test_output_is_whole_or_not_there_whenever_its_writer_dies(tmp_path: Path, case: str, afterwards: str, monkeypatch: pytest.MonkeyPatch) -> None:
    let_the_writer_die(str(tmp_path), case, afterwards, monkeypatch)


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_so_it_is_in_a_file_system(root: str, tmp_path: Path, seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    # The first three pairs have each directory, and each way to go on.
    pairs = [(case, AFTERWARDS[(i + shift) % 3]) for shift in range(3) for i, case in enumerate(DIRECTORIES)]
    for case, afterwards in seeds.cases(pairs):
        let_the_writer_die(directory_in(root, f"{tmp_path.name}-{seeds.current}"), case, afterwards, monkeypatch)


def let_the_writer_die(base: str, case: str, afterwards: str, monkeypatch: pytest.MonkeyPatch) -> None:
    outcomes = set()
    for at in range(200):
        directory = prepared(base, case, at)
        output = written(directory, "a")
        files = output.files
        if not with_step(monkeypatch, at, die, lambda output=output: output.publish(PARTS), looking=False):
            break
        if case != "filled":
            assert jobs_in(directory) in ([], ["a"] * PARTS)  # at every moment, and not only once somebody has looked
        if files.exists(join(directory, SUCCESS)):
            assert jobs_in(directory) == ["a"] * PARTS
        if afterwards == "another attempt":
            output.publish(PARTS)
        elif afterwards == "the end of the job":
            output.discard()
            assert not leftovers(files, directory)
        else:
            complete(files, directory)
        found, others = jobs_in(directory), {"notes"} if case == "filled" else set()
        assert found in ([], ["a"] * PARTS)
        assert files.exists(join(directory, SUCCESS)) == bool(found)
        assert set(files.names(directory)) - {SUCCESS, "_temporary"} == {part_name(i) for i in range(len(found))} | others
        outcomes.add(len(found))
    assert at > 5
    assert outcomes == ({PARTS} if afterwards == "another attempt" else {0, PARTS})


@pytest.mark.slow
@pytest.mark.parametrize("case", DIRECTORIES)
def test_of_two_jobs_with_one_output_directory_one_is_there_and_the_other_is_told(tmp_path: Path, case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    let_two_jobs_race(str(tmp_path), case, monkeypatch)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_two_jobs_also_race_safely_in_a_file_system(root: str, tmp_path: Path, seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    for case in seeds.cases(DIRECTORIES):
        let_two_jobs_race(directory_in(root, f"{tmp_path.name}-{case}"), case, monkeypatch)


def let_two_jobs_race(base: str, case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    losers = set()
    for at in range(200):
        directory, told = prepared(base, case, at), list[str]()
        parts = {written(directory, "a"): PARTS, written(directory, "b", PARTS - 1): PARTS - 1}
        first, second = parts

        def publish(output: JobOutput, parts: dict[JobOutput, int] = parts, told: list[str] = told) -> None:
            try:
                output.publish(parts[output])
            except JobError as error:
                assert "already contains the output of another job" in str(error)
                told.append(output.workplace[-1])

        if not with_step(monkeypatch, at, lambda one=second, do=publish: do(one), lambda one=first, do=publish: do(one)):
            break
        (loser,) = told
        for output in (first, second):
            assert jobs_in(directory) == (["a"] * PARTS if loser == "b" else ["b"] * (PARTS - 1))
            if output.workplace[-1] == loser:  # it is tried again, since the cluster does not know why it failed
                publish(output)
            output.discard()
        assert told == [loser] * 2
        assert not leftovers(first.files, directory)
        losers.add(loser)
    assert at > 5
    assert losers == {"a", "b"}


@pytest.mark.slow
@pytest.mark.parametrize("case", DIRECTORIES)
@pytest.mark.parametrize("is_killed", [False, True])
def test_a_commit_attempt_that_was_given_up_may_go_on_at_any_step(tmp_path: Path, case: str, is_killed: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Meanwhile another attempt has published the output, or the job was killed."""
    for at in range(200):
        directory = prepared(str(tmp_path), case, at)
        output = written(directory, "a")
        publish = partial(output.publish, PARTS)
        try:
            if not with_step(monkeypatch, at, output.discard if is_killed else publish, publish):
                break
        except JobError:
            assert is_killed
            assert set(output.files.names(directory)) <= {"notes"}
        else:
            assert jobs_in(directory) == ["a"] * PARTS
            assert output.files.exists(join(directory, SUCCESS))
            assert not leftovers(output.files, directory)
    assert at > 5


def test_what_comes_late_or_is_missing(base: str) -> None:
    directory = join(base, "out")
    output = written(directory, "a")
    with pytest.raises(JobError, match="1 parts of the output are missing in .*, such as part-00003"):
        output.publish(PARTS + 1)
    assert not jobs_in(directory)
    late = output.begin("reduce-0-1")
    output.files.create(late).close()
    output.publish(PARTS)
    with pytest.raises(OSError, match="reduce-0-1"):
        output.keep(late, 0)
    assert jobs_in(directory) == ["a"] * PARTS
    for _ in range(2):  # a job without parts leaves the mark of success
        written(join(base, "none"), "a", 0).publish(0)
    assert output.files.names(join(base, "none")) == [SUCCESS]


def test_an_attempt_that_runs_again_leaves_its_committed_part_alone(tmp_path: Path) -> None:
    output = written(str(tmp_path / "out"), "a")
    Path(output.begin("reduce-0-0")).hardlink_to(next(tmp_path.rglob(part_name(0))))  # Its worker died between the two steps of `keep`.
    output.files.create(output.begin("reduce-0-0")).close()
    output.publish(PARTS)
    assert jobs_in(output.directory) == ["a"] * PARTS


def test_a_file_in_the_way_is_not_replaced(tmp_path: Path) -> None:
    directory = tmp_path / "out"
    directory.mkdir()
    (directory / "notes").touch()
    output = written(str(directory), "a")
    (directory / "_moving").mkdir()
    Path(output.workplace, "whole", Path(output.workplace).name).rename(directory / "_moving" / "a")
    (directory / "_moving" / "a" / SUCCESS).touch()
    (directory / part_name(1)).write_text("precious")
    with pytest.raises(JobError, match="part-00001 prevents a job from writing its output"):
        complete(output.files, str(directory))
    assert (directory / part_name(1)).read_text() == "precious"


def test_where_output_cannot_be_is_told_before_the_work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "file").touch()
    (tmp_path / "old").mkdir()
    (tmp_path / "old" / "part-00003").touch()
    monkeypatch.setattr("os.access", lambda path, mode: path != tmp_path)  # root may write anywhere
    for name, why in {
        "file/out": f"{tmp_path}/file/out cannot be a directory: {tmp_path}/file is a file", "deep/out": f"you have no permission to write to {tmp_path}",
        "old": "perhaps incomplete: it has part-00003, but no _SUCCESS",
    }.items():  # fmt: skip
        with pytest.raises(JobError, match=why):
            check_output(str(tmp_path / name), b"")


def test_where_a_job_works(tmp_path: Path) -> None:
    assert workplace_of(str(tmp_path / "out"), "1") == str(tmp_path / ".out.job-1")
    assert workplace_of("fs://h:1/out", "1") == "fs://h:1/.out.job-1"
    assert workplace_of("fs://h:1/", "1") == "fs://h:1/_temporary/job-1"
    assert workplace_of("/proc", "1") == "/proc/_temporary/job-1"  # a mount cannot be renamed to
    assert len(Path(workplace_of(str(tmp_path / ("ü" * 120)), "0" * 16)).name.encode()) < 256


# -- a process killed at random moments


def check(output: Path) -> bool:
    """Whether there is output; if so, it is all of that of the job."""
    names = {one.name for one in output.iterdir()} - {"_moving", "notes"} if output.exists() else set()
    if (output / "notes").exists() and "_SUCCESS" not in names:  # the parts move there one by one
        return False
    assert names in (set(), {"_SUCCESS", *map(part_name, range(PARTS))})
    assert not names or counts_of(output) == Counter(TEXT.split())
    return bool(names)


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_a_run_killed_at_any_moment(text: Path, tmp_path: Path, seeds: Seeds) -> None:
    """Client, JobTracker and TaskTracker are one process here; its workers die with it."""
    for seed in seeds:
        kill_until_there_is_output(text, tmp_path / str(seed) / "out", seed)


def kill_until_there_is_output(text: Path, output: Path, seed: int) -> None:
    chance = random.Random(seed)
    output.mkdir(parents=True)
    if seed % 2:
        (output / "notes").touch()
    command = [*MR, "run", "wordcount", "--quiet", "--input", str(text), "--output", str(output), "--reduces", str(PARTS)]
    for tries in range(100):
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as run:
            end = time.monotonic() + chance.uniform(1, 4 + 4 * tries)
            while time.monotonic() < end and run.poll() is None:
                check(output)
                time.sleep(0.01)
            run.send_signal(chance.choice([signal.SIGKILL, signal.SIGINT, signal.SIGTERM]))
            _, said = run.communicate()
        if run.returncode == 0 or "already contains output" in said:
            break
    assert check(output)
    assert [one.name for one in output.parent.iterdir()] == ["out"]
