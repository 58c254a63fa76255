"""The small JobTracker runs jobs rightly: under faults, with any policy, and for each kind of client."""

import time
from functools import cache, partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy import agg, interface, invariant, rule, scratch, table
from bloompy.commands.commands import main
from bloompy.errors import InvariantViolation
from bloompy.program import machine_of
from bloompy.stages import traced
from bloompy_mr import Flow, Job, LocalCluster, files
from bloompy_mr.boom import BoomJobTracker
from bloompy_mr.errors import JobError, JobFailed, UnknownJob
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.client_protocol import FINAL
from bloompy_mr.rules.messages import Messages
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, Simulator, simulate
from bloompy_mr.ui.jobs_view import small_jobs
from bloompy_mr.ui.metrics import jobtracker_metrics
from bloompy_paxos import replicated
from tests.boom.job_programs import Jobs, Reckless, Watched
from tests.mr.common import SECRET
from tests.mr.rules import test_standbys
from tests.mr.rules.bare_trackers import add_trackers, submitted
from tests.stack.job_workloads import (
    COMMIT_STAGES,
    FAULTS,
    LINES,
    SPLIT_BYTES,
    STAGES,
    TEXT,
    TIMEOUTS,
    WordCount,
    cause_outage,
    check_output,
    has_ended,
    local_input,
)
from tests.stack.searches import Search

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("name", "most"), [("BoomJobTracker", 81), ("LatePolicy", 27)])
def test_the_size_with_all_that_a_class_inherits(name, most):
    total = CliRunner().invoke(main, ["count", f"bloompy_mr.boom:{name}"]).stdout.splitlines()[-1]
    _, _, statements, *_ = total.split()
    assert int(statements) <= most


# --- message by message -----------------------------------------------------------------------------------------


class Driven:
    """A JobTracker with the trackers t1 and t2, whose messages the test writes. Each method returns the messages that follow."""

    def __init__(self, program=Watched, **params):
        self.program = program(me="jt", secret=SECRET, **params)
        self.now = 0.0
        self.seq = 0
        self.heartbeat("t1")
        self.heartbeat("t2")

    def send(self, channel, *columns):
        machine = machine_of(self.program)
        machine.deliver(channel, ("jt", *columns))
        self.seq += 1
        sent = {}
        while machine.has_input() or machine.pending():
            for name, rows in self.program.tick(now=self.now).sent.items():
                sent.setdefault(name, []).extend(rows)
        return sent

    def heartbeat(self, tracker, incarnation="first"):
        return self.send("heartbeat", tracker, self.seq, incarnation, tracker, tracker, 1, 1)

    def submit(self, reqid=0, reduces=0, secret=SECRET):
        """Submit a job with one map, and return its number and the error."""
        file = jobfile.make(Job(map=zip, reduce=zip if reduces else None, reduces=1), (Split("/in", 0, 1),), "/out", secret)
        sent = self.send("submit", "client", reqid, "job", "ann", 0, 1, reduces, ((),), file.code, file.settings, file.signature)
        [(*_, jobid, error)] = sent["submitted"]
        return jobid, error

    def report(self, taskid, n, state, phase=""):
        tracker = self.program.attempt[1, taskid, n].tracker
        return self.send("report", tracker, 1, taskid, n, self.seq, state, phase, 1.0, (("tasks", 1),), "broken" * (state == "FAILED"))


def test_each_copy_of_a_submission_gets_the_first_reply():
    driven = Driven()
    replies = [driven.submit(0), driven.submit(1)]
    assert replies == [(1, ""), (0, "another job is running, and writes to the same directory, /out")]
    assert {"release", "forget_job"} <= driven.send("kill_job", "client", 2, 1).keys()
    assert [driven.submit(0), driven.submit(1)] == replies
    assert driven.submit(3, secret=b"another secret") == (0, "the job is not signed with this cluster's secret")
    assert driven.submit(4) == (2, "")


@pytest.mark.parametrize(("phase", "trackers"), [("", ["t1", "t2", "t1", "t1"]), (FINAL, ["t1"])])
def test_a_failing_task_tries_other_trackers_and_then_fails_its_job(phase, trackers):
    driven = Driven()
    driven.submit()
    for n, tracker in enumerate(trackers):
        assert driven.program.live[1, 0, n].tracker == tracker
        sent = driven.report(0, n, "FAILED", phase)
    assert "launch" not in sent
    assert driven.program.over[1].status == "FAILED"
    assert "broken" in driven.program.over[1].error


def test_a_second_attempt_commits_only_after_the_first_is_lost():
    driven = Driven(Reckless)
    driven.submit()
    assert "commit" in driven.report(0, 0, "DONE")
    assert "commit" not in driven.report(0, 1, "DONE")
    assert "commit" in driven.report(0, 0, "DONE")
    driven.heartbeat("t1", "second")
    assert "commit" in driven.report(0, 1, "DONE")
    assert driven.report(0, 0, "COMMITTED")["release"] == [("t1", 1, 0, 0, "KILLED")]
    assert not driven.program.done


@pytest.mark.parametrize("loss", ["restart", "silence", "failed fetches"])
def test_a_map_whose_output_is_lost_runs_again_and_counts_once(loss):
    driven = Driven()
    driven.submit(reduces=1)
    driven.report(0, 0, "DONE")
    if loss == "restart":
        driven.heartbeat("t1", "second")
    for _ in range(3):
        if loss == "silence":
            driven.now += 6
            driven.heartbeat("t2")
        elif loss == "failed fetches":
            driven.send("fetch_failure", "t1", 1, 0, 0, 1, 0, driven.seq)
    driven.report(0, 1, "DONE")
    [reduce] = driven.program.live
    assert [n for _, _, _, n, _ in driven.heartbeat(reduce.tracker, reduce.incarnation)["map_output"]] == [1]
    assert driven.program.total[1, "tasks"].value == 1


def test_an_unreported_attempt_is_launched_again_and_then_fails():
    driven = Driven(launch_s=3.0)
    driven.submit()
    assert driven.heartbeat("t1").keys() == {"launch", "job_file"}
    driven.now = 5.0
    driven.heartbeat("t1")
    assert [attempt.tracker for attempt in driven.program.live] == ["t2"]


def test_an_invariant_reads_what_tracing_has_counted():
    class Traced(Jobs, stages=[traced]):
        fired = scratch("rule, statement -> rows")
        used = table("rule")

        @rule
        def remember(self):
            self.used <+ (f.rule for f in self.fired)

        @invariant
        def no_job_ends(self):
            (u for u in self.used if u.rule == "BoomJobs.announce_end")

    driven = Driven(Traced)
    driven.submit()
    assert "BoomScheduler.policy" in driven.program.used
    with pytest.raises(InvariantViolation, match="no_job_ends"):
        driven.send("kill_job", "client", 1, 1)


# --- policies ---------------------------------------------------------------------------------------------------


def test_late_helps_with_a_slow_tracker_in_either_order(plain_sim, tmp_path):
    def wait(offset, line):
        time.sleep(0.5)
        yield line, 1

    cluster = SimulatedCluster(trackers=10, slow=1, slowdown=10, heartbeat_s=10)
    simulators = [Simulator(program, [SimulatedJob(maps=30, map_s=100)], cluster) for program in (BoomJobTracker, Jobs, Watched)]
    plain_s, late_s, reversed_s = (simulator.run()[0].took_s for simulator in simulators)
    assert late_s == reversed_s < plain_s / 3

    (tmp_path / "in").write_text("123456789\n" * 80)
    with LocalCluster(5, program=Jobs, sim=plain_sim, speculative_lag_s=2, slow_task_percentile=75) as cluster:
        plain_sim["tasktracker1"].slow_down(10)
        status = cluster.client.run(Job(map=wait), tmp_path / "in", tmp_path / "out", split_bytes=100)
        assert status.finish - status.submit < 25, "a map takes 50 s on the slow tracker"
        assert small_jobs(machine_of(cluster.jobtracker).evaluator.read, {})["of"] == status.maps + status.attempts["SPECULATIVE"]
        assert list(jobtracker_metrics(cluster.jobtracker))


@pytest.mark.parametrize(("maps", "map_s"), [(20, 20), (20, 30), (20, 50), (20, 100), (30, 30), (45, 20), (45, 30), (45, 50), (45, 100)])
def test_late_speeds_up_each_shape_of_job_if_one_machine_in_ten_is_slow(maps, map_s):
    cluster = SimulatedCluster(trackers=10, slow=1, slowdown=6, heartbeat_s=10, tick_s=2)
    [plain], [late] = (simulate(program, [SimulatedJob(maps=maps, map_s=map_s)], cluster) for program in (BoomJobTracker, Jobs))
    assert late.status == "SUCCEEDED"
    assert late.took_s < 0.9 * plain.took_s


@pytest.mark.parametrize(("maps", "second_attempts"), [(4, 0), (5, 1)])
def test_late_needs_five_tasks_to_find_a_slow_one(maps, second_attempts):
    cluster = SimulatedCluster(trackers=maps, map_slots=1, slow=1, slowdown=6, heartbeat_s=10, tick_s=2)
    [result] = simulate(Jobs, [SimulatedJob(maps=maps, map_s=30)], cluster)
    assert sum(attempt.speculative for attempt in result.attempts) == second_attempts


@pytest.mark.parametrize(("maps", "reduces"), [(5, 0), (12, 0), (20, 0), (1, 10)])
def test_late_reruns_the_last_stragglers_after_all_other_tasks_have_finished(maps, reduces):
    job = SimulatedJob(maps=maps, map_s=30, reduces=reduces, reduce_s=30)
    cluster = SimulatedCluster(trackers=min(10, max(maps, reduces)), slow=1, slowdown=20, heartbeat_s=10, tick_s=2)
    [result] = simulate(Jobs, [job], cluster)
    stragglers = [a for a in result.attempts if a.kind == ("reduce" if reduces else "map") and not a.succeeded]
    assert stragglers
    assert all(a.end_s - a.start_s < 200 for a in stragglers), "a task takes 600 s on the slow tracker"


# --- faults -----------------------------------------------------------------------------------------------------


def a_job_with_outages(program, sim):
    slots = {"map_slots": 1, "reduce_slots": 1}
    late = {"speculative_lag_s": 0.5, "slow_task_percentile": 75}
    with local_input() as root, LocalCluster(3, program=program, sim=sim, **slots, **late, **TIMEOUTS) as cluster:
        sim["tasktracker1"].slow_down(sim.choose((1, 10)))
        reduces = sim.integer(1, 3)
        jobid = cluster.client.submit(WordCount, root / "in", root / "out", reduces=reduces, split_bytes=SPLIT_BYTES)
        aims = sim.choose((STAGES, COMMIT_STAGES))
        stages = sorted(sim.operations(2, lambda _: sim.choose(aims)), key=aims.index)
        ends = [cause_outage(sim, cluster, stage, [sim["jobtracker"]]) for stage in stages]
        sim.run(until=max([sim.now, *ends]))
        sim.must(lambda: has_ended(sim), within_s=90, name="the job ends")
        assert cluster.client.wait(jobid).counters == {"lines": len(LINES)}
        assert len(cluster.client.jobs()) == 1
        sim.must(lambda: all(tracker.up and not tracker.assigned for tracker in cluster.tasktrackers.values()), within_s=60)
        check_output(files_of(str(root), b""), f"{root}/out", reduces)


with_standbys = cache(replicated)


def a_job_whose_leader_crashes(sim):
    jobtracker = sim.add(with_standbys(Watched), "jt", secret=SECRET)
    add_trackers(sim)
    jobid = submitted(sim, sim.add(Messages, "client"), 0)
    finished = sim.integer(1, test_standbys.TASKS - 2)
    sim.run_until(lambda: len(jobtracker.done) >= finished, limit_s=300)
    jobtracker.leader.crash(power_loss=True)
    test_standbys.finish_jobs(sim, jobtracker, [jobid])


SEARCHES = {
    "late": Search(partial(a_job_with_outages, Watched), FAULTS, 3),
    "reckless": Search(partial(a_job_with_outages, Reckless), FAULTS, 3),
    "standbys": Search(a_job_whose_leader_crashes, test_standbys.FAULTS, 3),
}


@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("name", SEARCHES)
def test_a_job_ends_rightly_under_faults(name, seeds):
    result = SEARCHES[name].run(seeds.first, seeds.size)
    assert result.failure is None, str(result)


# --- real clients -----------------------------------------------------------------------------------------------


class Sales(Flow):
    sale = files("sales.csv", "id: int -> shop: str")
    per_shop = interface.output("shop -> sales")

    @rule
    def counting(self):
        self.per_shop <= ((s.shop, agg.count()) for s in self.sale)


def test_each_call_of_a_client_works_or_names_the_full_server(tmp_path, monkeypatch, caplog):
    def fail(offset, line):
        print("about to fail")
        raise ValueError("my mistake")

    monkeypatch.chdir(tmp_path)
    Path("in").write_text(TEXT)
    Path("empty").touch()
    Path("sales.csv").write_text("id,shop\n1,a\n2,a\n3,b\n")
    quick = Job(map=lambda offset, line: [(word, 1) for word in line.split()], reduce=lambda word, ones: [(word, sum(ones))], reduces=1)
    with LocalCluster(0, program=Jobs, map_slots=1, reduce_slots=1, expiry_s=120.0) as cluster:
        assert caplog.text.count("for study") == 1
        client = cluster.client
        kept, killed = (client.submit(quick, "in", output, user="ann") for output in ("out", "killed"))
        client.set_priority(kept, 3)
        client.kill(killed)
        cluster.kill("jobtracker")
        cluster.restart("jobtracker")
        assert [(job.user, job.priority, job.status) for job in client.jobs()] == [("ann", 3, "RUNNING"), ("ann", 0, "KILLED")]
        assert client.trackers() == client.attempts(kept) == list(client.logs(kept)) == []

        cluster.start_tasktracker("tasktracker1")
        assert client.wait(kept).attempts == {"SUCCEEDED": 2}
        check_output(files_of(str(tmp_path), b""), f"{tmp_path}/out", 1)
        assert [attempt.kind for attempt in client.attempts(kept)] == ["map", "reduce", "commit"]
        with pytest.raises(JobFailed, match="my mistake") as failure:
            client.run(Job(map=fail), "in", "failed")
        assert "about to fail" in next(client.logs(failure.value.jobid)).text
        client.run(quick, "empty", "nothing")
        with client.executor() as executor:
            assert list(executor.map(abs, range(-3, 0))) == [3, 2, 1]
        jobs_before = len(client.jobs())
        flow = Sales()
        flow.run(on=client, small=0)
        assert set(flow.per_shop) == {("a", 2), ("b", 1)}
        assert len(client.jobs()) > jobs_before

        for ask in (client.status, client.kill, partial(client.set_priority, priority=1)):
            with pytest.raises(UnknownJob):
                ask(99)
        submit = partial(client.submit, quick, "in", "refused", split_bytes=SPLIT_BYTES)
        for ask in (partial(client.call, "usage"), partial(submit, early=print), partial(submit, values={"deadline_s": 1})):
            with pytest.raises(JobError, match="use the full server"):
                ask()
