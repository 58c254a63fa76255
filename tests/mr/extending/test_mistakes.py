"""A mistake in a user's rules fails one request or one job, and concurrent requests count once. Both hold with standbys, too."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from functools import cache
from itertools import combinations, count
from pathlib import Path
from typing import Any

import msgspec
import pytest

from bloompy import channel, invariant, param, periodic, row, rule, scratch, table
from bloompy.errors import DeadLetter
from bloompy.program import machine_of
from bloompy.runtime.ticks.mailbox import SerialMailbox
from bloompy.sim import Simulation
from bloompy_mr import ExtensibleJobTracker, Job, LocalCluster
from bloompy_mr.errors import JobError
from bloompy_mr.jobs.client_protocol import EXTENSION_REQUESTS, QUESTIONS, REQUESTS
from bloompy_mr.jobs.job_signing import sign
from bloompy_mr.jobs.user_values import encoded
from bloompy_mr.policies import Fcfs, make_jobtracker
from bloompy_mr.rules.messages import Messages
from bloompy_mr.simulation import SimulatedJob, simulate
from bloompy_mr.supervision.trial_ticks import needed_items
from bloompy_paxos import replicated
from tests.mr.common import SECRET
from tests.mr.rules.bare_trackers import add_trackers

pytestmark = pytest.mark.slow


def fail_if(is_wrong):
    return 1 // (not is_wrong)


class Faulty(ExtensibleJobTracker, requests={"do": str}, queries={"look": str}):
    """The argument of a call, or the name of a job, says where a rule fails."""

    tally = table("what: str -> n: int", default=0, durable=True)
    note = table("what, value", durable=True)
    checked = scratch("what -> n")
    my_timer = periodic(0.5)

    @rule
    def serve(self):
        for c in self.client_call(name="do"):
            self.tally <+- ("calls", self.tally["calls"].n + fail_if(c.argument == "raises"))
            self.note <+ (c.argument, range(3) if c.argument == "unstorable" else 0)
            self.tally <+- ((c.argument, n) for n in {"conflict": (1, 2), "type": ("one",)}.get(c.argument, ()))
        self.call_result <= (row(c, value=len if c.argument == "unsendable" else fail_if(c.argument == "query")) for c in self.client_call)
        self.checked <= (row(x, n=fail_if(x.what == "view")) for x in self.note)

    @invariant
    def forbid(self):
        (x for x in self.note if x.what == "invariant")

    @rule
    def admit(self):
        self.tally <+- (("arrivals", self.tally["arrivals"].n + fail_if(a.name == "arrival")) for a in self.arrival)
        self.rejection <= (row(a, reason="too many") for a in self.arrival(name="limited") if len(self.job(name="limited")) >= 3)
        self.priority_of <= (row(j, priority=None if j.name == "no number" else fail_if(j.name == "priority")) for j in self.job)

    @rule
    def follow(self):
        self.barred_for <= (row(a, tracker=str(fail_if(self.job[a].name == "scheduling"))) for a in self.live)
        self.job_to_kill <= ((jobid, "") for _ in self.my_timer for jobid, name, _, _, _, _, _ in self.job if not fail_if(name == "timer"))
        self.note <+ (("beat", fail_if(self.job[a].name == "heartbeat")) for h in self.heartbeat for a in self.live(tracker=h.tracker))
        self.note <+ (("task", fail_if(self.job[e].name == "task end")) for e in self.attempt_end)
        self.note <+ (("view", 0) for e in self.attempt_end if self.job[e].name == "bad row")
        self.note <+ (("odd", range(3)) for e in self.job_end if self.job[e].name == "unstorable")
        self.note <+ (("ended", e.jobid * fail_if(self.job[e].name == "job end")) for e in self.job_end)
        self.note <+ (("retired", fail_if(self.job[r].name == "retirement")) for r in self.retired)
        self.checked <= (("mean", 1 // len(self.active)) for x in self.note(what="average"))


class Caller(Messages):
    extension_call = channel(QUESTIONS["extension_call"])
    extension_reply = channel(QUESTIONS["extension_reply"])


with_standbys = cache(lambda: replicated(Faulty))


class Stage:
    """A simulated JobTracker, and a client that sends each request twice."""

    def __init__(self, sim: Simulation, has_standbys: bool) -> None:
        self.sim = sim
        self.has_standbys = has_standbys
        self.server: Any = sim.add(with_standbys() if has_standbys else Faulty, "jt", secret=SECRET, retire_s=5.0)
        self.client: Any = sim.add(Caller, "client")
        self.numbers = count(1)
        self.errors = dict[int, set[str]]()
        for replies in (self.client.submitted, self.client.extension_reply):
            replies.on_insert(lambda reply: self.errors.setdefault(reply.reqid, set()).add(reply.error))
        self.send(self.call("", "look"))

    def call(self, argument: str, name: str = "do") -> tuple[Any, ...]:
        return "extension_call", ("jt", "client", next(self.numbers), name, encoded(argument))

    def submission(self, name: str) -> tuple[Any, ...]:
        settings = msgspec.json.encode({"splits": [0], "output": "", "reduces": 0})
        return "submit", ("jt", "client", next(self.numbers), name, "ann", 0, 1, 0, ((),), b"", settings, sign(SECRET, b"", settings))

    def send(self, *requests: tuple[Any, ...]) -> list[str]:
        """Send requests at once until all have a reply, and return their errors. All replies to one request must agree."""
        self.errors.clear()
        for _ in range(50):
            for request in requests * 2:
                self.client.send(*request)
            self.sim.run(for_s=0.2)
            if all(request[2] in self.errors for _, request in requests):
                break
        return [error for _, request in requests for [error] in [self.errors[request[2]]]]

    def restart(self) -> None:
        node = self.server.leader if self.has_standbys else self.server
        node.crash(power_loss=True)
        node.restart()


@pytest.fixture(params=["alone", "standbys"])
def stage(request: pytest.FixtureRequest) -> Iterator[Stage]:
    with closing(Simulation(dead_letters="allow", allow="refusing invariants", trace=False)) as sim:
        yield Stage(sim, request.param == "standbys")


def test_a_bad_request_changes_nothing_and_each_good_one_counts_once(stage: Stage) -> None:
    expected = {
        stage.call("raises"): "ZeroDivisionError",
        stage.call("good"): "",
        stage.call("conflict"): "KeyConflict",
        stage.call("type"): "RowError",
        stage.call("unstorable"): "WireError",
        stage.call("unsendable"): "JobError",
        stage.call("view"): "ZeroDivisionError",
        stage.call("invariant"): "InvariantViolation",
        stage.call("query", "look"): "ZeroDivisionError",
        stage.submission("arrival"): "ZeroDivisionError",
        stage.submission("priority"): "ZeroDivisionError",
        stage.submission("no number"): "TypeError",
        **{stage.call("good"): "" for _ in range(19)},
        **{stage.submission("limited"): error for error in ["", "", "", "too many", "too many"]},
    }
    errors = stage.send(*expected)
    assert [error.partition(":")[0] for error in errors] == list(expected.values())
    assert "Faulty.serve" in errors[0]
    assert "test_mistakes.py:" in errors[0]
    assert len(stage.server.dead_letter) == 11
    stage.restart()
    assert stage.send(*expected) == errors
    assert set(stage.server.tally) == {("calls", 20), ("arrivals", 5)}
    assert set(stage.server.note) == {("good", 0)}
    assert [job.name for job in stage.server.job] == ["limited"] * 3


def test_a_rule_that_fails_later_harms_no_other_job(stage: Stage) -> None:
    steered = ["scheduling", "timer", "timer"]
    observed = ["heartbeat", "task end", "bad row", "unstorable", "job end", "job end", "retirement"]
    names = ["good", *steered, *observed, "good"]
    assert not any(stage.send(*map(stage.submission, names)))
    add_trackers(stage.sim)
    stage.sim.run(for_s=2)
    stage.restart()
    stage.sim.run(for_s=20)
    server = stage.server
    assert not server.live
    assert not server.job_code
    assert len(server.tracker) == 3
    for job in server.job:
        end = server.over[job.jobid]
        assert (end.status, end.error[:4]) == (("FAILED", "Zero") if job.name in steered else ("SUCCEEDED", "")), job
        assert (("ended", job.jobid) in server.note) == (job.name != "job end")
    assert sorted(server.job[skip.jobid].name for skip in server.statement_skip) == sorted(steered + observed)


def test_a_statement_that_fails_for_no_job_pauses_until_it_works_again(stage: Stage) -> None:
    stage.send(stage.submission("good"))
    assert stage.send(stage.call("average")) == [""]
    add_trackers(stage.sim)
    stage.sim.run(for_s=16)
    assert stage.server.over[1].status == "SUCCEEDED"
    assert {letter.row[1] for letter in stage.server.dead_letter} == {0}
    for name in ("t1", "t2", "t3"):
        stage.sim[name].crash()
    assert stage.send(stage.submission("good")) == [""]
    stage.sim.run(for_s=11)
    assert "mean" in stage.server.checked


@pytest.mark.parametrize("name", ["arrival", "timer"])
def test_a_default_simulation_still_fails(name: str) -> None:
    with closing(Simulation(trace=False)) as sim, pytest.raises(DeadLetter, match=r"test_mistakes\.py:\d+"):
        stage = Stage(sim, has_standbys=False)
        stage.send(stage.submission(name))
        sim.run(for_s=1)


def test_the_client_gets_the_errors_of_a_policy_without_private_values(tmp_path: Path) -> None:
    class Picky(Fcfs):
        password = param("swordfish", private=True)
        seen = table("n")

        @rule
        def pick_jobs(self):
            self.pool_of <= (row(j, pool=str(1 // j.priority)) for j in self.active)
            self.seen <+ (int(self.password) for _ in self.kill_job)
            self.seen <+ (int(self.password) for _ in self.ask_attempts)

    (tmp_path / "in").write_text("a\n")
    job = Job(map=lambda offset, line: [(line, None)])
    with LocalCluster(1, policy=Picky, speculation="none", sim=Simulation(dead_letters="allow")) as cluster:
        client = cluster.client
        with pytest.raises(JobError, match="ZeroDivisionError.*Picky.pick_jobs"):
            client.submit(job, tmp_path / "in", tmp_path / "out")
        jobid = client.submit(job, tmp_path / "in", tmp_path / "out", priority=1)
        for request in (lambda jobid: client.set_priority(jobid, 0), client.kill, client.attempts):
            with pytest.raises(JobError, match="Error.*Picky.pick_jobs") as raised:
                request(jobid)
            assert "swordfish" not in str(raised.value)
        client.wait(jobid)


def test_the_simulator_of_policies_admits_one_job_at_a_time() -> None:
    results = simulate(Faulty, [SimulatedJob(submit_s=0, maps=1, map_s=1, group="limited")] * 4)
    assert [result.status for result in results] == ["SUCCEEDED"] * 3 + ["REJECTED"]


def test_tuples_can_order_jobs() -> None:
    class SmallestFirst(ExtensibleJobTracker):
        @rule
        def order_by_size(self):
            self.priority_of <= (row(j, priority=(j.maps, j.submit)) for j in self.active)

    results = simulate(SmallestFirst, [SimulatedJob(submit_s=0, maps=maps, map_s=1) for maps in (2, 1)])
    assert [result.status for result in results] == ["SUCCEEDED"] * 2


def test_only_requests_that_the_user_reads_get_their_own_ticks() -> None:
    assert machine_of(Faulty()).supervisor.serial_channels == {"extension_call", "submit", "kill_job"}
    assert not machine_of(ExtensibleJobTracker()).supervisor.serial_channels
    assert machine_of(make_jobtracker("fair")).supervisor is None
    assert all(QUESTIONS[name].startswith("@jobtracker: str, client: str, reqid: int") for name in REQUESTS | EXTENSION_REQUESTS)


@pytest.mark.parametrize("is_busy", [False, True])
def test_other_messages_share_ticks_and_a_busy_program_starves_no_request(is_busy: bool) -> None:
    mailbox = SerialMailbox(frozenset({"call"}), lambda: is_busy)
    for name in ("beat", "report", "call", "beat"):
        mailbox.put(name, [(1,), (2,)])
    ticks = [{name: len(rows) for name, rows in mailbox.take(10).items()} for _ in range(mailbox.ticks_needed(10))]
    assert list(filter(None, ticks)) == [{"beat": 2, "report": 2}, {"call": 1}, {"call": 1}, {"beat": 2}]
    assert bool(ticks[1]) != is_busy


def test_the_search_finds_exactly_the_culprits() -> None:
    for size in range(1, 7):
        for culprits in map(set, combinations(range(6), size)):
            assert set(needed_items(list(range(6)), culprits.issubset)) == culprits
