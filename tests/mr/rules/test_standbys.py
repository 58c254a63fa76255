"""A JobTracker with hot standbys, made by `replicated`: its leader dies, and its jobs continue."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import cache, partial
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from bloompy import agg, interface, row, rule
from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import free_addresses
from bloompy.engine.rule_codegen.disk_cache import rules_cache_entry
from bloompy.errors import CallTimeout
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy.sim import Faults, Simulation
from bloompy_mr import Client, Flow, Job, TaskTracker, files
from bloompy_mr.commands import mr
from bloompy_mr.examples import wordcount
from bloompy_mr.jobs import jobfile
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import Fcfs, jobtracker_class, make_jobtracker
from bloompy_mr.rules.messages import Messages
from bloompy_paxos import replicated
from bloompy_paxos.replication.errors import NotReplicable
from tests.campaigns.seeds import Seeds
from tests.mr.common import MR, SECRET, TEXT, counts_of, until
from tests.mr.rules.bare_trackers import Workers, add_trackers, submitted
from tests.mr.rules.searching import search_with_faults
from tests.mr.rules.test_restart import MAPS, REDUCES, SCHEDULING
from tests.runtime.certificates.issuing import Certificates

TASKS = MAPS + REDUCES + 1
FAULTS = Faults(
    drop=0.05, duplicate=0.1, delay=0.2, partitions=1, crashes=2, pauses=1, power_loss=0.5, skew_s=1.0, drift=0.01,
    partition_s=(0.1, 1.0), pause_s=(0.1, 1.0), down_s=(0.0, 1.0), until_s=20.0, spare=("client", "t1", "t2", "t3"),
)  # fmt: skip
"""No TaskTracker crashes, and all faults together are too short to lose one. So no task has a reason to run again."""
ENVIRONMENT = {**os.environ, "BLOOMPY_SECRET": SECRET.decode()}


# --- in a simulation


@cache
def with_standbys(scheduling: tuple[str, float, str]) -> Any:
    return replicated(jobtracker_class(*scheduling))


def start_cluster(sim: Simulation, scheduling: tuple[str, float, str] = SCHEDULING[0]) -> tuple[Any, list[Workers], Any]:
    """Return the JobTracker's group, the workers of the TaskTrackers, and a client."""
    return sim.add(with_standbys(scheduling), "jt", secret=SECRET), add_trackers(sim), sim.add(Messages, "client")


@pytest.mark.slow
def test_a_standby_takes_over_from_a_full_leader_and_knows_its_retired_jobs() -> None:
    with closing(Simulation(trace=False)) as sim:
        group = sim.add(with_standbys(SCHEDULING[0]), "jt", secret=SECRET, retire_s=0.0, keep_jobs=0)
        client = sim.add(Messages, "client")
        file = jobfile.make(Job(map=divmod), (), "", SECRET)

        def submit(reqid: int) -> int:
            request = ("jt", "client", reqid, "empty", "ann", 0, 0, 0, (), file.code, file.settings, file.signature)
            reply = client.call("submit", request, reply="submitted", timeout_s=20)
            sim.run_until(reply.done)
            return int(reply.result().jobid)

        assert submit(1) == 1
        sim.run(for_s=6)
        assert not group.job
        full = group.leader
        full.disk.free_bytes = 0
        assert submit(2) == 2
        sim.run(for_s=3)
        assert group.leader not in (None, full)
        assert submit(1) == 1


def repeated_tasks(jobtracker: Any, lives: list[Workers]) -> set[tuple[int, int]]:
    """Return the tasks that the TaskTrackers have started more than once. Speculative attempts do not count."""
    speculative = {tuple(attempt[:3]) for attempt in jobtracker.attempt if attempt.speculative}
    starts = Counter(attempt[:2] for life in lives for attempt in life.started if attempt not in speculative)
    assert len(starts) >= MAPS
    return {task for task, count in starts.items() if count > 1}


def finish_jobs(sim: Simulation, jobtracker: Any, jobs: list[int]) -> None:
    sim.run_until(lambda: len(jobtracker.over) == len(jobs), limit_s=300)
    assert {(over.jobid, over.status) for over in jobtracker.over} == {(jobid, "SUCCEEDED") for jobid in jobs}
    assert {tuple(total) for total in jobtracker.total} == {(jobid, "tasks", TASKS) for jobid in jobs}
    assert not jobtracker.dead_letter


def no_task_runs_again(scheduling: tuple[str, float, str], sim: Simulation) -> None:
    """The leader crashes in each of two jobs, after some of its tasks have finished. The second leader never returns."""
    jobtracker, lives, client = start_cluster(sim, scheduling)
    jobs = list[int]()
    for request, down_s in enumerate([0.5, None]):
        jobs.append(submitted(sim, client, request))
        finished = request * TASKS + sim.integer(1, TASKS - 2)
        sim.run_until(lambda finished=finished: len(jobtracker.done) >= finished, limit_s=300)
        jobtracker.leader.crash(power_loss=sim.chance(0.5), down_s=down_s)
    finish_jobs(sim, jobtracker, jobs)
    assert jobs == [1, 2]
    assert not repeated_tasks(jobtracker, lives)
    assert set(Counter(attempt[:2] for life in lives for attempt in life.committed).values()) == {1}, "two attempts have committed"


@pytest.mark.slow
def test_no_task_runs_again_because_the_leader_has_crashed() -> None:
    no_task_runs_again(SCHEDULING[0], Simulation(1, faults=FAULTS, trace=False))


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_no_task_runs_again_with_any_scheduling(seeds: Seeds) -> None:
    for seed in seeds:
        # The test above has the first scheduling, so CI begins with the second.
        search_with_faults(partial(no_task_runs_again, SCHEDULING[(seed + 1) % len(SCHEDULING)]), FAULTS, seeds, runs=3)


@pytest.mark.slow
@pytest.mark.parametrize("down_s", [5.0, 15.0, 60.0])
def test_no_task_runs_again_because_the_whole_group_was_down(down_s: float) -> None:
    """To its rules, the group has only stalled, which they must not take for the silence of the TaskTrackers."""
    sim = Simulation(trace=False)
    jobtracker, lives, client = start_cluster(sim)
    jobid = submitted(sim, client, 0)
    sim.run_until(lambda: len(jobtracker.done) >= 2, limit_s=300)
    jobtracker.crash(power_loss=True, down_s=down_s)
    finish_jobs(sim, jobtracker, [jobid])
    assert not repeated_tasks(jobtracker, lives)


@pytest.mark.slow
def test_an_idle_group_writes_only_for_heartbeats() -> None:
    sim = Simulation(trace=False)
    jobtracker = sim.add(with_standbys(SCHEDULING[0]), "jt", secret=SECRET)

    def entries_in(seconds: float) -> int:
        sim.run(for_s=2)
        state = jobtracker.leader._host.replica.state
        before = state.progress.slot
        sim.run(for_s=seconds)
        return int(state.progress.slot - before)

    assert entries_in(6) == 0
    add_trackers(sim)
    heartbeats = 3 * 2 * 6
    checksums = 6
    assert 0 < entries_in(6) <= heartbeats + checksums


# --- the class


def test_each_policy_keeps_its_own_rules_and_gets_no_others() -> None:
    """All these classes have the same module and name, by which the cache on disk would confuse them."""
    for scheduling in SCHEDULING[:2]:
        member = make_jobtracker(*scheduling, group_address="a:1,b:1,c:1")
        assert not rules_cache_entry(type(member)).key
        written = {rule.label for rule in jobtracker_class(*scheduling).program_ir.rules if rule.kind != "bootstrap"}
        assert {rule.label for rule in member.program_ir.rules if rule.kind != "bootstrap"} == written


@pytest.mark.slow
def test_a_policy_that_reads_the_clock_is_rejected() -> None:
    class Moody(Fcfs):
        mood = interface.output("jobid, time")

        def watch(self) -> float:
            return time.time()

        @rule
        def moods(self) -> None:
            self.mood <= ((j.jobid, self.watch()) for j in self.job)

    with pytest.raises(NotReplicable, match="moods.*time.time"):
        make_jobtracker(Moody, group_address="a:1,b:1,c:1")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--joins", "add --group ADDRESS"),
        ("--group {a},{b}", "give --store FILE"),
        ("--group {a}/{b} --store {store}", "separate its members by commas"),
        ("--group {a},nowhere --store {store}", "is not the address of a group"),
        ("--group {b},{c} --store {store}", "is not a member of the group"),
        ("--group {a},{b} --store {store} --joins", "cannot join"),
        ("--set group_address={a}", "cannot set group_address"),
    ],
)
def test_wrong_options_name_a_remedy_and_make_no_store(options: str, message: str, tmp_path: Path) -> None:
    a, b, c = free_addresses(3)
    arguments = options.format(a=a, b=b, c=c, store=tmp_path / "jobs.db").split()
    result = CliRunner().invoke(mr, ["jobtracker", "--listen", a, *arguments], env={"BLOOMPY_SECRET": SECRET.decode()})
    assert result.exit_code != 0
    assert message in result.output
    assert not (tmp_path / "jobs.db").exists()


def test_a_member_knows_whom_to_ask_before_it_starts() -> None:
    """Otherwise a member that has lost its store could vote before the log stops it."""
    members = free_addresses(3)
    node = jobtracker_node(make_jobtracker(group_address=",".join(members), secret=SECRET), members[0], secret=SECRET)
    assert node._group_start.peers == members[1:]


@pytest.mark.slow
def test_client_and_tasktracker_say_why_they_reach_no_member() -> None:
    group = ",".join(free_addresses(3))
    with TaskTracker(group, secret=SECRET, heartbeat_s=0.1) as tracker, Client(group, secret=SECRET, timeout_s=0.3) as client:
        assert until(lambda: tracker.trouble) == "Connection refused"
        assert not tracker.health().healthy

        def names_the_reason() -> bool:
            with pytest.raises(CallTimeout, match=group) as raised:
                client.jobs()
            return "Connection refused" in str(raised.value)

        until(names_the_reason)


# --- real processes


class Group:
    """The processes of `bloompy mr jobtracker --group`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.members = free_addresses(3)
        self.address = ",".join(self.members)
        self.processes: dict[str, subprocess.Popen[str]] = {}

    def store_of(self, member: str) -> Path:
        return self.directory / f"{member.rpartition(':')[2]}.db"

    def command(self, member: str, *options: str) -> list[str]:
        place = ["--group", self.address, "--listen", member, "--store", str(self.store_of(member))]
        # With these options, a slow machine neither loses a TaskTracker, nor repeats or moves a task.
        return [*MR, "jobtracker", *place, "--expiry-s", "600", "--no-speculation", "--set", "ahead_s=0", *options]

    def start(self, members: list[str], *options: str) -> None:
        for member in members:
            self.processes[member] = subprocess.Popen(self.command(member, *options), env=ENVIRONMENT, text=True, stdout=subprocess.PIPE)
        for member in members:
            assert self.processes[member].stdout.readline().split() == ["jobtracker", member]

    def kill(self, member: str) -> None:
        with self.processes.pop(member) as process:
            process.kill()

    def close(self) -> None:
        for member in list(self.processes):
            self.kill(member)

    def operate(self, *arguments: str) -> Result:
        """Run a command of `bloompy group`. Tests poll with it, so it starts no process."""
        command = ["group", *arguments, "--group", self.address]
        return CliRunner().invoke(main, command, env={"BLOOMPY_SECRET": SECRET.decode()}, catch_exceptions=False)

    def leader(self) -> str:
        def leaders() -> list[str]:
            members = json.loads(self.operate("status", "--json").stdout or "{}").get("members", [])
            return [member["member"] for member in members if member["leads"]]

        return str(until(leaders)[0])


@pytest.fixture
def group(tmp_path: Path) -> Iterator[Group]:
    with closing(Group(tmp_path)) as group:
        group.start(group.members)
        yield group


def run_job_across(event: Callable[[], None], group: Group, tmp_path: Path) -> None:
    """Let `event` happen while three of six maps are done, and a client waits. Each map must run once, and the result must be right."""
    (tmp_path / "in").write_text("".join(f"{number}\n" for number in range(6)))

    def noted(offset: int, line: str) -> Iterator[tuple[str, int]]:
        with (tmp_path / "ran").open("a") as file:
            file.write(f"{line}\n")
        while line == "3" and not (tmp_path / "go").exists():
            time.sleep(0.02)
        yield line, 1

    job = Job(map=noted, reduce=lambda key, ones: [(key, sum(ones))])
    with (
        TaskTracker(group.address, secret=SECRET, map_slots=1, reduce_slots=1, heartbeat_s=0.2) as tracker,
        Client(group.address, secret=SECRET, timeout_s=60.0) as client,
        ThreadPoolExecutor() as threads,
    ):
        jobid = client.submit(job, str(tmp_path / "in"), str(tmp_path / "out"), split_bytes=2)
        assert jobid == 1, "the manual of 0.3.0 promises that a new group numbers its jobs from 1"
        until(lambda: client.status(jobid).maps_done >= 3)
        waiting = threads.submit(client.wait, jobid, timeout_s=180)
        try:
            event()
        finally:
            (tmp_path / "go").touch()
        assert waiting.result().attempts == {"SUCCEEDED": 7}
        assert [(listed.jobid, listed.status) for listed in client.jobs()] == [(jobid, "SUCCEEDED")]
        assert tracker.health().healthy
    assert sorted((tmp_path / "ran").read_text().split()) == list("012345")
    assert counts_of(tmp_path / "out") == dict.fromkeys("012345", 1)


@pytest.mark.slow
def test_a_job_survives_kill_9_of_the_leader(group: Group, tmp_path: Path) -> None:
    run_job_across(lambda: group.kill(group.leader()), group, tmp_path)
    listing = CliRunner().invoke(mr, ["jobs", "--jobtracker", group.address, "--timeout-s", "60"], env={"BLOOMPY_SECRET": SECRET.decode()})
    assert "SUCCEEDED" in listing.output


@pytest.mark.slow
def test_a_job_survives_a_rolling_change_of_the_policy_and_the_secrets(group: Group, tmp_path: Path) -> None:
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text("the next secret of the tests")

    def deploy() -> None:
        for member in sorted(group.members, key=group.leader().__eq__):
            group.kill(member)
            group.start([member], "--policy", "fair", "--second-secret-file", str(tmp_path / "secret"))

    run_job_across(deploy, group, tmp_path)


@pytest.mark.slow
def test_a_job_survives_the_replacement_of_a_member_a_new_policy_and_a_second_secret(group: Group, tmp_path: Path) -> None:
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text("the next secret of the tests")
    changes = ("--policy", "fair", "--second-secret-file", str(tmp_path / "secret"))

    def operate() -> None:
        lost = group.leader()
        group.kill(lost)
        for path in list(tmp_path.glob(f"{group.store_of(lost).name}*")):  # The store and its write-ahead log.
            path.rename(tmp_path / f"lost-{path.name}")
        refusal = subprocess.run(group.command(lost), env=ENVIRONMENT, text=True, capture_output=True, timeout=120)
        # On a busy machine, the others may not answer before the start. The member then learns it from the log.
        assert refusal.returncode == 1
        assert "forgotten its votes" in refusal.stderr

        [new] = free_addresses(1, but=group.members)
        group.start([new], "--joins")
        for order in (["add", new], ["remove", lost], ["seal"]):
            assert (result := group.operate(*order)).exit_code == 0, result.stderr
        group.close()
        group.start([member for member in group.members if member != lost], *changes)
        group.start([new], *changes, "--joins")
        group.kill(group.leader())

    run_job_across(operate, group, tmp_path)


@pytest.mark.slow
def test_the_page_shows_the_jobs_of_the_leader(group: Group) -> None:
    with closing(cluster_site([group.members[1]], SECRET)) as site:

        def shows_the_leader() -> bool:
            return site.cluster.has_view("jobs") and [entry["node"] for entry in site.cluster.view("jobs", "now", {})] == [group.leader()]

        until(shows_the_leader)
        group.kill(group.leader())
        until(shows_the_leader)


class Lengths(Flow):
    lines = files("text: str", format="lines")
    lengths = interface.output("length -> lines")

    @rule
    def counting(self) -> None:
        self.lengths <= (row(length=len(line.text), lines=agg.count()) for line in self.lines)


@pytest.mark.slow
def test_flows_and_executors_take_the_address_of_a_group(group: Group, text: Path) -> None:
    with TaskTracker(group.address, secret=SECRET), Client(group.address, secret=SECRET, timeout_s=60.0) as client:
        flow = Lengths(lines=str(text))
        assert flow.run(on=client, small=0).steps
        assert dict(map(tuple, flow.lengths)) == Counter(map(len, TEXT.splitlines()))
        with client.executor() as executor:
            assert executor.submit(abs, -1).result(120) == 1
    with Client(group.address, secret=b"another secret, as long", timeout_s=120.0) as stranger, pytest.raises(CallTimeout, match="another secret"):
        stranger.jobs()


@pytest.mark.slow
def test_users_with_certificates_find_the_new_leader(tmp_path: Path, text: Path) -> None:
    certificates = Certificates(tmp_path / "tls")
    server = certificates.server()
    members = free_addresses(3)
    address = ",".join(members)
    with ExitStack() as stack:
        running = {member: stack.enter_context(ExitStack()) for member in members}
        for number, member in enumerate(members):
            program = make_jobtracker(group_address=address, submitters=["ann"], expiry_s=600.0)
            node = jobtracker_node(program, member, tls=server, store=tmp_path / f"{number}.db")
            running[member].enter_context(node)
        stack.enter_context(TaskTracker(address, tls=server))
        ann = stack.enter_context(Client(address, tls=certificates.user("ann"), timeout_s=60.0))
        bob = stack.enter_context(Client(address, tls=certificates.user("bob"), timeout_s=60.0))
        jobid = ann.submit(wordcount.make(), str(text), str(tmp_path / "out"))
        running[until(node.about.leader)].close()
        ann.wait(jobid, timeout_s=180)
        assert not bob.jobs()
    assert counts_of(tmp_path / "out") == Counter(TEXT.split())
