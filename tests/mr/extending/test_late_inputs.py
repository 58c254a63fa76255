"""A job reads the output of a job for which it waits. `tests/stack/test_pipelines.py` tries that under faults."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import msgspec
import pytest

import bloompy_fs
from benchmarks import stepped_jobtracker
from bloompy.commands.serving.launchers import free_addresses
from bloompy.runtime.recording.replay import instance_of
from bloompy.sim import Simulation
from bloompy_mr import Client, Job, JobTracker, LocalCluster, TaskTracker
from bloompy_mr.errors import JobError, JobFailed
from bloompy_mr.io.job_input import JobInput
from bloompy_mr.io.streaming_input import StreamingInput
from bloompy_mr.jobs.job_signing import is_signed, sign
from bloompy_mr.jobs.jobfile import settings_of
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from docs.examples.pipelines import Pipelines
from tests.mr.common import SECRET, lines_of, until
from tests.mr.extending.features import Dependencies
from tests.mr.extending.test_servers import bloompy
from tests.runtime.certificates.issuing import Certificates
from tests.runtime.recording.recorded import Stepped, check_replays
from tests.scale.test_jobtracker import Metered

pytestmark = pytest.mark.slow

KEPT_SETTINGS = Path(__file__).parents[2] / "compat" / "job_settings" / "late-input-0.4.0.json"
PATIENT = {"speculation": "none", "expiry_s": 120.0}
COPY = Job(map=lambda offset, line: [(line, None)])
SLOW_COPY = Job(map=lambda offset, line: [(line, time.sleep(1))])
PATTERNS = ["runs/a", "runs/a/", "./runs/../runs/a", "runs/a/part-00000", "runs/a/part-*", "runs/a/*", "runs/a/errors", "runs/a/*/part-*", "runs/*/part-0000[01]", "runs/**", "**/part-*", "runs/*/*0", "runs/*", "runs/[ab]", "runs/{a,b}", "runs/{a,b}/part-*", "link/a", "link/*/part-*", "runs", "runs/ab", "runs/b/*", "runs/a/notes", "other/*"]


@pytest.fixture(autouse=True)
def working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its name looks like a glob."""
    (tmp_path / "[x]{y}").mkdir()
    monkeypatch.chdir(tmp_path / "[x]{y}")
    Path("in").write_text("a\nb\n")


@pytest.mark.parametrize("kind", [JobInput, StreamingInput])
def test_a_pattern_waits_exactly_if_the_output_changes_its_files(kind: type[JobInput]) -> None:
    def files_of(job_input: JobInput) -> list[str]:
        try:
            return [task.split.path for task in job_input.tasks(b"", 0) if "part-" in task.split.path]
        except JobError as error:
            return ["refused"] * ("contains another output" in str(error))

    output = Path("runs/a").absolute()
    output.mkdir(parents=True)
    (output / "notes").write_text("x")
    Path("link").symlink_to("runs")
    inputs = [kind((pattern,), 100) for pattern in PATTERNS] + [kind(("runs/a", str(output)), 100)]
    waiting = {job_input: job_input.absolute() for job_input in inputs if job_input.outputs_read([str(output)], b"")}
    for directory in (output, output / "errors"):
        directory.mkdir(exist_ok=True)
        (directory / "part-00000").write_text("x")
        (directory / "_SUCCESS").touch()
    assert set(waiting) == set(filter(files_of, inputs))
    assert [job_input for job_input, absolute in waiting.items() if files_of(job_input) != files_of(absolute)] == []


def test_a_glob_notices_an_output_with_another_address() -> None:
    outputs = ["fs://a:1/day1", "fs://b:1,a:1/day2", "fs://a:1/other", "/day3"]
    pattern = "fs://a:1,b:1/day*/part-*"
    assert list(JobInput((pattern, "fs://c:1/day1"), 100).outputs_at_other_addresses(outputs, b"")) == [(pattern, outputs[0])]


def test_streaming_reads_a_file_twice_only_for_a_repeated_input() -> None:
    assert len(StreamingInput(("in", "in"), 100).tasks(b"", 0)) == 2
    with pytest.raises(JobError, match="in is part of two inputs"):
        StreamingInput(("in", "i*"), 100).tasks(b"", 0)


def test_a_plain_jobtracker_gets_no_job_that_lacks_an_unfinished_output() -> None:
    Path("day1").mkdir()
    Path("day1/part-00000").write_text("a\n")
    with jobtracker_node(JobTracker(secret=SECRET), "127.0.0.1:0", secret=SECRET) as node, Client(node.address, secret=SECRET) as client:
        client.submit(COPY, "in", "day2")
        client.kill(client.submit(COPY, "day1/part-*", "day3"))
        for pattern in "day*/part-*", "day*", ".":
            with pytest.raises(JobError, match="day2, which job 1 is still writing"):
                client.submit(COPY, pattern, "out")


# -- in a simulation


@pytest.fixture
def simulated() -> Iterator[LocalCluster]:
    with closing(Simulation(trace=False)) as sim, LocalCluster(2, program=Dependencies, speculation="none", sim=sim) as cluster:
        yield cluster


def test_mistakes_get_errors_as_early_as_possible(simulated: LocalCluster) -> None:
    client = simulated.client
    after = {"after": [client.submit(SLOW_COPY, "in", "first")]}
    for inputs in ("frist", ["first", "missing"], "first/*.txt", "firs??"):
        with pytest.raises(JobError, match="no file at"):
            client.submit(COPY, inputs, "out", values=after)
    for options, message in [({"split_bytes": 0}, "at least 1"), ({"early": print}, "partial results")]:
        with pytest.raises(JobError, match=message):
            client.submit(COPY, "first", "out", values=after, **options)
    with pytest.raises(JobFailed, match="job 1 is still writing some of the input, but this job does not wait"):
        client.run(COPY, "first", "out")
    with pytest.raises(JobFailed, match="no file at .*first/errors"):
        client.run(COPY, "first/errors", "out", values=after)
    with pytest.raises(JobError, match="already contains output"):
        client.submit(COPY, "in", "first")


def test_a_job_that_writes_into_its_input_reads_no_earlier_result(simulated: LocalCluster) -> None:
    simulated.client.run(COPY, ".", "first")
    for pattern in ".", "*", "**":
        with pytest.raises(JobError, match="would read the earlier output .*first"):
            simulated.client.submit(COPY, pattern, "second")
    simulated.client.run(COPY, "*/part-*", "second")
    assert lines_of(Path("second")) == ["a", "b"]


def test_a_glob_never_lacks_the_output_of_a_job_that_it_waits_for(simulated: LocalCluster) -> None:
    client = simulated.client
    client.run(COPY, "in", "day1")
    writer = client.submit(SLOW_COPY, "in", "day2")
    with pytest.raises(JobFailed, match="job 2 is still writing some of the input, but this job does not wait"):
        client.run(COPY, "day*/part-*", "without_waiting")
    reader = client.submit(COPY, "day*/part-*", "out", values={"after": [writer]})
    client.kill(writer)
    with pytest.raises(JobFailed, match="day2, but job 2 has ended as KILLED"):
        client.wait(reader)

    writer = client.submit(SLOW_COPY, "in", "day2")
    longer = client.submit(SLOW_COPY, "in", "other", values={"after": [writer]})
    reader = client.submit(COPY, "day*/part-*", "out", values={"after": [longer]})
    client.wait(writer)
    shutil.rmtree("day2")
    with pytest.raises(JobFailed, match="day2 does not have the complete output"):
        client.wait(reader)


def test_empty_and_oversized_inputs(simulated: LocalCluster, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    client = simulated.client
    writer = client.submit(Job(map=lambda *_: time.sleep(1) or ()), "in", "empty")
    assert client.run(COPY, "empty", "out", values={"after": [writer]}).maps == 0
    assert "glob" not in caplog.text
    monkeypatch.setattr("bloompy_mr.tracker.late_listing.MOST_JOB_BYTES", 300)
    with pytest.raises(JobFailed, match="too large"):
        client.run(COPY, "first", "second", values={"after": [client.submit(SLOW_COPY, "in", "first")]})


def test_a_jobtracker_without_the_class_fails_the_job(simulated: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    client = simulated.client
    after = {"after": [client.submit(SLOW_COPY, "in", "first")]}
    reader = client.submit(COPY, "first", "out", values=after)
    simulated.kill("jobtracker")
    del simulated.parameters["program"]
    # This stands for --adopt, which a simulated disk lacks.
    monkeypatch.setattr("bloompy.runtime.stores.migration.table_renames.check_has_classes", lambda *arguments: None)
    simulated.restart("jobtracker")
    with pytest.raises(JobFailed, match="without your class"):
        client.wait(reader)
    client.submit(SLOW_COPY, "in", "other")
    with pytest.raises(JobError, match="which job 3 is still writing"):
        client.submit(COPY, "other", "out")


# -- step by step


def with_readers(readers: int, trackers: int, **options: object) -> Metered:
    """Return a JobTracker with jobs of the kept format, whose writer has been forgotten."""
    stepped = Metered(trackers, program=Dependencies, speculation="none", **options)
    for number in range(readers):
        settings = KEPT_SETTINGS.read_bytes().replace(b"/second", b"/second%d" % number)
        stepped.ask("submit", "job", "ann", 0, 1, 1, ((),), b"", settings, sign(stepped_jobtracker.SECRET, b"", settings))
    stepped.settle()
    stepped.beat(*stepped.trackers)
    stepped.settle()
    return stepped


def test_one_listing_counts_and_is_signed_with_both_secrets() -> None:
    stepped = with_readers(1, 2, second_secret=b"new")
    program = stepped.program
    assert msgspec.convert(settings_of(program.job_code[1].settings).late_input.unlisted, JobInput).patterns == ("/first",)

    def reply(nonce: str, *counts: int) -> int:
        for maps in counts:
            program.input_listing_reply.insert(("jt", "t0", 1, nonce, maps, msgspec.json.encode([("/p", 0, 1)] * maps), ((),) * maps, ""))
        stepped.settle()
        return program.job[1].maps

    assert reply("of another job", 2) == 1
    stepped.ask("set_priority", 1, 5)
    assert reply("5f0c", 2) == 1
    assert not program.attempt
    maps = reply("5f0c", 3, 4)
    assert reply("5f0c", 5) == maps == len(settings_of(program.job_code[1].settings).splits)
    assert [task.kind for task in sorted(program.task)] == ["map"] * maps + ["reduce", "commit"]
    assert all(is_signed(secret, *program.job_code[1][1:]) for secret in (stepped_jobtracker.SECRET, b"new"))


def test_trackers_that_know_no_orders_take_turns_until_the_job_fails() -> None:
    stepped = with_readers(1, 3)
    asked = set()
    while stepped.program.active:
        stepped.now += 1000
        asked |= {order[0] for order in stepped.tick().sent.get("input_listing_order", ())}
    assert asked == set(stepped.trackers)
    assert "version of the JobTracker" in stepped.program.over[1].error


def test_waiting_jobs_add_nothing_to_a_heartbeat() -> None:
    def rows(readers: int) -> int:
        stepped = with_readers(readers, 5)
        stepped.beat("t0")
        return stepped.largest_tick()

    assert rows(50) < 1.5 * rows(5)


# -- on real servers


def test_standbys_run_a_pipeline_of_clients_and_commands(tmp_path: Path) -> None:
    members = free_addresses(3)
    address = ",".join(members)
    with ExitStack() as stack:
        commands = stack.enter_context(ThreadPoolExecutor(1))
        running = {member: stack.enter_context(ExitStack()) for member in members}
        for number, member in enumerate(members):
            program = make_jobtracker(program=Pipelines, group_address=address, secret=SECRET, **PATIENT)
            node = running[member].enter_context(jobtracker_node(program, member, secret=SECRET, store=tmp_path / f"{number}.db"))
        with Client(address, secret=SECRET, timeout_s=120) as client:
            for source, target in [("in", "top"), ("top", "left"), ("top/part-*", "right")]:
                client.submit(COPY, source, target)
            options = ["-input", "{left,right}", "-output", "bottom", "-mapper", "sh -c 'sed s/^/$mapreduce_job_maps/'"]
            command = commands.submit(bloompy, "mr", "streaming", *options, "--jobtracker", address, "--timeout-s", 120)
            until(lambda: command.done() or len(client.jobs()) == 4)
        running[until(node.about.leader)].close()
        with TaskTracker(address, secret=SECRET):
            command.result(180)
    assert [line.strip() for line in lines_of(Path("bottom"))] == ["2a", "2a", "2b", "2b"]


def test_late_splits_are_near_their_chunks_and_need_the_users_permissions(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path / "tls")
    tls = certificates.server()
    with (
        bloompy_fs.LocalCluster(1, tls=tls) as storage,
        storage.client() as fs,
        LocalCluster(0, program=Pipelines, tls=tls, submitters=["ann", "bob"], map_slots=1, **PATIENT) as cluster,
        Client(cluster.address, tls=certificates.user("ann"), timeout_s=120) as ann,
        Client(cluster.address, tls=certificates.user("bob"), timeout_s=120) as bob,
    ):
        root = f"fs://{storage.namenode}/all"
        fs.mkdir("/all", permission=0o777)
        fs.put(b"c\n", "/all/closed")
        ann.submit(COPY, "in", f"{root}/first")
        reader = ann.submit(COPY, f"{root}/first", "out", split_bytes=2)
        denied = ann.submit(COPY, [f"{root}/first", f"{root}/closed"], "denied")
        with pytest.raises(JobError, match="no file at"):
            bob.submit(COPY, f"{root}/first", "of_bob")
        fs.chmod("/all/closed", 0o600)
        cluster.start_tasktracker("late")
        assert ann.wait(reader).maps == 2
        assert lines_of(Path("out")) == ["a", "b"]
        [host] = fs.chunks("/all/first/part-00000")[0].hosts
        assert sorted(cluster.jobtracker.task_loc) == [(reader, 0, host), (reader, 1, host)]
        with pytest.raises(JobFailed, match="cannot be listed.*closed"):
            ann.wait(denied)


def test_a_recording_with_signed_orders_replays(tmp_path: Path) -> None:
    stepped = stepped_jobtracker.SteppedJobTracker(1, program=Dependencies, speculation="none")
    node = Stepped(stepped.program, tmp_path / "recording")
    settings = KEPT_SETTINGS.read_bytes().replace(b'"workplace":""', b'"workplace":"/.second.job"')
    stepped.ask("submit", "job", "ann", 0, 1, 1, ((),), b"", settings, sign(stepped_jobtracker.SECRET, b"", settings))
    stepped.beat("t0")
    stepped.settle()
    stepped.program.input_listing_reply.insert(("jt", "t0", 1, "5f0c", 0, b'[["/p", 0, 1]]', ((),), ""))
    stepped.settle()
    stepped.ask("kill_job", 1)
    stepped.settle()
    node.machine.deliver("sweep", (1, 5.0))
    stepped.settle(5)
    node.recorder.close()
    assert all(stepped.sent[channel] for channel in ("input_listing_order", "job_file", "cleanup_order"))
    (window,) = node.tape.windows()
    check_replays(window, instance_of(type(stepped.program), window.header), 0)
