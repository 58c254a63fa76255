"""End to end: real nodes over TCP, real worker processes; what dies is made up for, and whoever waits or errs is told of what and why."""

from __future__ import annotations

import logging
import os
import resource
import socket
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from attrs import evolve

from bloompy import agg, interface, rule
from bloompy.errors import CallTimeout
from bloompy_mr import Client, Flow, Job, LocalCluster, TaskTracker, count, files
from bloompy_mr.data import map_output_files
from bloompy_mr.errors import JobError, JobFailed, UnknownJob
from bloompy_mr.examples import wordcount
from bloompy_mr.io.temp_directories import own
from bloompy_mr.jobs.rpc_client import AsyncJobTrackerRpc
from bloompy_mr.jobs.status import JobStatus, ListedTracker
from tests.mr.common import MR, PATIENT, SECRET, TEXT, counts_of, lines_of, until
from tests.never_waits import mute_server


@pytest.fixture
def texts(tmp_path: Path) -> Path:
    directory = tmp_path / "in"
    directory.mkdir()
    for i in range(3):
        (directory / f"{i}.txt").write_text(TEXT * (i + 1))
    return directory


@pytest.mark.slow
def test_wordcount_of_local_files(cluster: LocalCluster, texts: Path, tmp_path: Path) -> None:
    def map(key: int, line: str) -> Iterator[tuple[str, int]]:
        count("lines")
        yield from wordcount.map(key, line)

    def look(status: JobStatus) -> None:
        assert status.over or not (tmp_path / "out").exists() or (tmp_path / "out" / "_SUCCESS").exists()
        seen.append(status)

    seen: list[JobStatus] = []
    status = cluster.client.run(evolve(wordcount.make(), map=map), str(texts), str(tmp_path / "out"), split_bytes=9000, progress=look)
    assert counts_of(tmp_path / "out") == Counter((TEXT * 6).split())
    assert status.maps == status.maps_done > 4
    assert (status.map_progress, status.reduce_progress, status.counters) == (1.0, 1.0, {"lines": 4800})
    assert sorted(one.name for one in (tmp_path / "out").iterdir()) == ["_SUCCESS", "part-00000", "part-00001"]
    assert seen[-1] == status


class Words(Flow):
    texts = files("none")
    counts = interface.output("word -> n: int")

    @rule
    def count(self):
        self.counts <= ((word, agg.count()) for line in self.texts for word in line.text.split())


@pytest.mark.slow
def test_rules_over_files_are_a_job(cluster: LocalCluster, texts: Path) -> None:
    flow = Words(texts=texts)
    run = flow.run(on=cluster.client, small=0, split_bytes=9000)
    assert [(one.by_job, one.maps > 4) for one in run.steps] == [(True, True)]
    assert {row.word: row.n for row in flow.counts} == Counter((TEXT * 6).split())


def test_a_job_answers_early(cluster: LocalCluster, tmp_path: Path) -> None:
    for i in range(8):
        (tmp_path / f"{i}.txt").write_text(f"word {i}\n")
    gate, seen = str(tmp_path / "gate"), list[Any]()

    def map(key: int, line: str) -> Iterator[tuple[str, int]]:
        while line == "word 5" and not os.path.exists(gate):
            time.sleep(0.02)
        yield from wordcount.map(key, line)

    def told(early: Any) -> None:
        seen.append(early)
        if early.share >= 0.75:
            Path(gate).touch()

    cluster.client.run(evolve(wordcount.make(), map=map), str(tmp_path / "*.txt"), str(tmp_path / "out"), split_bytes=8, early=told)
    assert counts_of(tmp_path / "out") == Counter({"word": 8} | {str(i): 1 for i in range(8)})
    assert [one.name for one in tmp_path.iterdir() if one.name.startswith(".")] == []
    for one in seen:
        assert one.share in (0.25, 0.375, 0.5, 0.625, 0.75, 0.875)
        assert 8 * one.share <= int(dict(line.split("\t") for line in one.lines)["word"]) < 8


# -- what dies or is killed


def await_loss(cluster: LocalCluster, tracker: TaskTracker) -> None:
    """Let the patient JobTracker miss a TaskTracker that has stopped, by making its last heartbeat look old."""
    # A last heartbeat may still wait in a socket, and its row would conflict with ours. Each answer takes the JobTracker at least one tick.
    for _ in range(3):
        cluster.client.trackers()
    cluster.jobtracker.last_seen.upsert((tracker.address, time.time() - PATIENT["expiry_s"]))
    until(lambda: tracker.address not in {listed.name for listed in cluster.client.trackers()})


@pytest.mark.slow
def test_nothing_is_left_of_a_job_that_was_killed(cluster: LocalCluster, text: Path, tmp_path: Path) -> None:
    """Of five reduces one takes its time; the parts of the others are written when the job ends."""
    output, mark, client = tmp_path / "results" / "out", str(tmp_path / "mark"), cluster.client

    def reduce(key: str, values: Iterator[int]) -> Iterator[tuple[str, int]]:
        if key == "rose":
            Path(mark).touch()
            time.sleep(1000)
        yield key, sum(values)

    output.mkdir(parents=True)
    (output / "notes").touch()
    jobid = client.submit(evolve(wordcount.make(), reduce=reduce, reduces=5), str(text), str(output))
    until(lambda: client.status(jobid).reduces_done == 4 and Path(mark).exists())
    client.kill(jobid)
    with pytest.raises(JobFailed, match="KILLED: killed by"):
        client.wait(jobid, timeout_s=180)
    until(lambda: [one.name for one in output.parent.iterdir()] == ["out"])
    assert [one.name for one in output.iterdir()] == ["notes"]
    until(lambda: not any(attempt[0] == jobid for tracker in cluster.trackers for attempt in tracker.pool.processes))


@pytest.mark.slow
def test_what_a_cluster_that_was_killed_left_goes_and_what_others_have_stays(
    cluster: LocalCluster, text: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    dead, alive, unknown = (tmp_path / f".out.job-{name}" for name in ("dead", "alive", "unknown"))
    own(dead).close()  # as the operating system does when a process dies
    unknown.mkdir()
    with own(alive):
        cluster.client.run(wordcount.make(), str(text), str(tmp_path / "out"))
    assert [one.exists() for one in (dead, alive, unknown)] == [False, True, True]
    assert f"{unknown} belongs to a job that was interrupted" in caplog.text


@pytest.mark.slow
def test_a_tracker_clears_up_after_those_that_died_and_after_its_jobs_before_it_ends(tmp_path: Path) -> None:
    """Else `bloompy mr run` into a file system ends in between, and warns of what it has left."""
    dead, alive = (tmp_path / f"bloompy-tracker-{name}" for name in ("dead", "alive"))
    own(dead).close()
    discarded = []
    with (
        own(alive),
        mute_server() as jobtracker,  # The shared JobTracker would still list this tracker in later tests.
        TaskTracker(jobtracker.address, secret=SECRET, directory=tmp_path, map_slots=0, reduce_slots=0) as tracker,
    ):
        assert not dead.exists()
        assert len(list(tmp_path.iterdir())) == 2
        tracker._outputs[7] = SimpleNamespace(discard=lambda: (time.sleep(0.3), discarded.append(7)))  # type: ignore[assignment]
        tracker._forget(SimpleNamespace(jobid=7))
    assert discarded == [7]
    assert list(tmp_path.iterdir()) == [alive]


@pytest.mark.slow
def test_a_tracker_that_dies_and_output_that_rots_cost_nothing_but_time(cluster: LocalCluster, texts: Path, tmp_path: Path) -> None:
    """Completed maps run again; the result is the same."""
    gate, seen, client, others = tmp_path / "gate", tmp_path / "seen", cluster.client, {one.address: one for one in cluster.trackers}
    seen.mkdir()

    def map(key: int, line: str) -> Iterator[tuple[str, int]]:
        (seen / f"{os.getppid()}").touch()
        while len(os.listdir(seen)) < 3:  # until each tracker has begun one
            time.sleep(0.02)
        yield from wordcount.map(key, line)

    def reduce(key: str, values: Iterator[int]) -> Iterator[tuple[str, int]]:
        while not gate.exists():
            time.sleep(0.02)
        yield key, sum(values)

    with TaskTracker(cluster.address, secret=SECRET, reduce_slots=0, heartbeat_s=0.2) as victim:
        until(lambda: victim.address in {one.name for one in client.trackers()})
        before = client.submit(evolve(wordcount.make(), reduce=reduce), str(texts / "0.txt"), str(tmp_path / "before"))
        until(lambda: len({one.tracker for one in client.attempts(before) if one.kind == "reduce"}) == 2)  # there are no other slots
        jobid = client.submit(evolve(wordcount.make(), map=map), str(texts), str(tmp_path / "out"), split_bytes=4_000)
        until(lambda: client.status(jobid).maps_done == client.status(jobid).maps)
        maps = [one for one in client.attempts(jobid) if one.kind == "map" and one.state == "SUCCEEDED"]
        lost = {one.taskid for one in maps if one.tracker == victim.address}
        rotten = next(one for one in maps if one.tracker in others)
        path = map_output_files.map_output_path(others[rotten.tracker].pool.directory, jobid, rotten.taskid, rotten.n)
        path.write_bytes(path.read_bytes()[:-8])
    await_loss(cluster, victim)
    gate.touch()
    client.wait(jobid, timeout_s=180)
    assert counts_of(tmp_path / "out") == Counter((TEXT * 6).split())
    still = {(one.taskid, one.n) for one in client.attempts(jobid) if one.state == "SUCCEEDED"}
    assert {one.taskid for one in maps if (one.taskid, one.n) not in still} == {*lost, rotten.taskid} > lost != set()


@pytest.mark.slow
def test_a_speculative_attempt_overtakes_one_that_hangs(tmp_path: Path) -> None:
    """The shared cluster is too patient to speculate."""
    (tmp_path / "in").write_text("a\nb\nc\nd\n")
    mark = tmp_path / "mark"

    def map(key: int, line: str) -> Iterator[tuple[str, int]]:
        if line == "a":
            with suppress(FileExistsError):
                mark.mkdir()  # Only one attempt gets past this.
                time.sleep(1000)
        yield line, 1

    with LocalCluster(2, map_slots=1, reduce_slots=1, heartbeat_s=0.2) as cluster:
        jobid = cluster.client.submit(Job(map=map), str(tmp_path / "in"), str(tmp_path / "out"), split_bytes=2)
        cluster.client.wait(jobid, timeout_s=180)
    assert mark.exists()
    assert lines_of(tmp_path / "out") == [f"{letter}\t1" for letter in "abcd"]


# -- what waits or errs


@pytest.mark.slow
def test_a_question_whose_answer_is_lost_is_sent_again_and_counts_once(
    cluster: LocalCluster, text: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Of a client that knows the JobTracker by another name."""
    lost, answered = list[str](), AsyncJobTrackerRpc._answered

    def losing(self: AsyncJobTrackerRpc, row: Any) -> None:
        question, *_ = self._waiting[self.number_of(row)].content
        if question in lost:
            answered(self, row)
        else:
            lost.append(question)

    monkeypatch.setattr(AsyncJobTrackerRpc, "_answered", losing)
    with Client(f"localhost:{cluster.address.rpartition(':')[2]}", secret=SECRET) as client:  # it listens from its start
        before = {job.jobid for job in cluster.client.jobs()}
        jobid = client.submit(wordcount.make(), str(text), str(tmp_path / "out"))
        client.wait(jobid, timeout_s=60)
        assert lost == ["ask_trackers", "submit", "ask_status"]
        assert {job.jobid for job in cluster.client.jobs()} - before == {jobid}


@pytest.mark.slow
def test_an_absent_jobtracker_and_a_wrong_secret(cluster: LocalCluster, caplog: pytest.LogCaptureFixture) -> None:
    with socket.socket() as held:  # an address of this test's own at which nobody listens
        held.bind(("127.0.0.1", 0))
        nobody = f"127.0.0.1:{held.getsockname()[1]}"
        message = rf"the JobTracker at {nobody} \(Connection refused\) did not answer in 3 s"
        with caplog.at_level(logging.WARNING), Client(nobody, secret=SECRET, timeout_s=3.0) as client, pytest.raises(CallTimeout, match=message):
            client.jobs()
    assert f"no answer yet from the JobTracker at {nobody} (Connection refused); trying for up to 3 s" in caplog.messages
    with Client(cluster.address, secret=b"another secret, as long", timeout_s=600.0) as client, pytest.raises(CallTimeout, match="answers, but has another secret"):
        client.jobs()  # without waiting for its end
    with TaskTracker(cluster.address, secret=b"another secret, as long", heartbeat_s=0.2) as tracker:
        assert "does not know the secret" in until(lambda: tracker.trouble)


@pytest.mark.parametrize(("slots", "why"), [
    (None, "no TaskTracker is connected to the JobTracker at "), ((0, 1), "no TaskTracker has a slot for map tasks"),
    ((1, 0), "no TaskTracker has a slot for reduce tasks"), ((1, 1), ""),
], ids=str)  # fmt: skip
def test_what_a_job_waits_for_is_told(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch, slots: tuple[int, int] | None, why: str) -> None:
    client, status = cluster.client, JobStatus(999, "a job", "RUNNING", 0.0, 0.0, "", 2, 0, 0.0, 1, 0, 0.0, {}, {})
    monkeypatch.setattr(client, "trackers", lambda: [ListedTracker("t", "h", *slots)] if slots else [])
    monkeypatch.setattr(client, "status", lambda jobid: status)
    monkeypatch.setattr("bloompy_mr.client.QUIET_S", 0.0)
    assert client.obstacle(status).startswith(why)
    with pytest.raises(TimeoutError, match=f"job 999 has not finished after 0.1 s{': ' if why else '$'}{why}"):
        client.wait(999, timeout_s=0.1)


@pytest.mark.slow
def test_what_a_client_gets_wrong(cluster: LocalCluster, text: Path, tmp_path: Path) -> None:
    held = b"x" * 20_000_000
    with pytest.raises(JobError, match=r"too large to submit: 20,\d+,\d+ bytes of code and data, 1 map task"):
        cluster.client.submit(Job(map=lambda key, line: [(len(held), 1)]), str(text), str(tmp_path / "out"))
    with Client(cluster.address, secret=SECRET) as client:
        client.secret = b"another secret, as long"  # the connection is authenticated, the job is not
        with pytest.raises(JobError, match="not signed with this cluster's secret"):
            client.submit(wordcount.make(), str(text), str(tmp_path / "out"))
        for ask in (client.status, client.kill):
            with pytest.raises(UnknownJob, match="has no job 999"):
                ask(999)
    assert not list(tmp_path.glob(".out*"))


def full_disk(key: Any, line: str) -> Iterator[tuple[str, int]]:
    """A map in a process that may write 4 KB to each file."""
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, resource.getrlimit(resource.RLIMIT_FSIZE)[1]))
    yield from ((f"{key} {number} {line}", 1) for number in range(50))


@pytest.mark.slow
def test_a_full_disk_names_itself(cluster: LocalCluster, text: Path, tmp_path: Path) -> None:
    output = tmp_path / "out"
    with pytest.raises(JobFailed, match=rf"cannot write output to {output} from {socket.gethostname()}: File too large"):
        cluster.client.run(Job(map=full_disk), str(text), str(output))
    assert not output.exists()
    with pytest.raises(JobFailed, match=r"File too large[^$]*the TaskTracker's work directory, \S+ on \S+, has [\d,]+ MiB left"):
        cluster.client.run(Job(map=full_disk, reduce=wordcount.add), str(text), str(output))


@pytest.mark.slow
def test_a_log_is_followed_while_its_task_runs(cluster: LocalCluster, tmp_path: Path) -> None:
    (tmp_path / "in").write_text("a\n")
    go = tmp_path / "go"

    def map(offset: int, line: str) -> Any:
        print("waits")
        while not go.exists():
            time.sleep(0.01)
        print("goes on")
        return []

    jobid = cluster.client.submit(Job(map=map), str(tmp_path / "in"), str(tmp_path / "out"))
    said = cluster.client.logs(jobid, follow=True)
    assert next(said).text == "waits\n"
    go.touch()
    assert "".join(one.text for one in said) == "goes on\n"
    assert lines_of(tmp_path / "out") == []


class Kept:
    """What a task counts in `self` no other one sees."""

    side_files = ("lists/stop.txt",)
    left_out = 0

    def begin_map(self) -> None:
        logging.getLogger("kept").info("without %s", Path("stop.txt").read_text())

    def map(self, offset: int, line: str) -> Iterator[tuple[str, int, str | None]]:
        if line in Path("lists/stop.txt").read_text().split():
            self.left_out += 1
            print("left out\x1b[2J", line)
        else:
            yield line, 1, None if line.islower() else "rejected"

    def end_map(self) -> Iterator[tuple[str, int]]:
        yield "left out", self.left_out

    def reduce(self, word: str, counts: Iterator[int]) -> Iterator[tuple[str, int]]:
        yield word, sum(counts)

    def end_reduce(self) -> Iterator[tuple[str, None]]:
        yield "end", None


@pytest.mark.slow
def test_a_job_with_a_begin_and_an_end_side_files_named_outputs_and_logs(
    cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("lists").mkdir()
    Path("lists/stop.txt").write_text("a the")
    Path("in").write_text("rose\na\nX\nthe\nrose\n" * 5)
    for output, split_bytes in (("together", 1 << 20), ("apart", 5)):  # several tasks, one after another in one process
        status = cluster.client.run(Kept, "in", output, split_bytes=split_bytes, reduces=1)
        assert lines_of(tmp_path / output) == ["left out\t10", "rose\t10", "end"]
        assert lines_of(tmp_path / output / "rejected") == ["X\t1"] * 5
        assert (tmp_path / output / "rejected" / "_SUCCESS").exists()
    logs = list(cluster.client.logs(status.jobid))
    said = "".join(one.text for one in logs)
    assert (said.count("left out\x1b[2J "), said.count("INFO:kept:without a the")) == (10, status.maps)
    assert len([one for one in logs if one.text]) == status.maps > 4

    def unreachable(*arguments: object) -> None:
        raise OSError("a firewall")

    monkeypatch.setattr("bloompy_mr.data.shuffle_transfer.ShuffleFetcher._connect", unreachable)
    assert not list(cluster.client.logs(status.jobid))
    assert caplog.text.count("whose data port must be reachable: a firewall") == 2  # once for each tracker: neither said nor waited for at each task


@pytest.mark.slow
def test_a_run_that_is_terminated_ends_its_job(cluster: LocalCluster, text: Path, tmp_path: Path) -> None:
    """As by `timeout`, which sends SIGTERM."""
    (tmp_path / "slow.py").write_text(f"""
import pathlib, time
class Slow:
    def map(self, key, line):
        pathlib.Path({str(tmp_path / "mark")!r}).touch()
        time.sleep(1000)
""")
    command = [*MR, "run", f"{tmp_path / 'slow.py'}:Slow", "--input", str(text), "--output", str(tmp_path / "o" / "out")]
    environment = {**os.environ, "BLOOMPY_SECRET": SECRET.decode(), "BLOOMPY_JOBTRACKER": cluster.address}
    with subprocess.Popen(command, env=environment) as run:
        until((tmp_path / "mark").exists)
        run.terminate()
    assert run.returncode == 143
    assert cluster.client.jobs()[-1].status == "KILLED"
    until(lambda: not list((tmp_path / "o").iterdir()))
