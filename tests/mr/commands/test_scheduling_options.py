"""Choosing how a JobTracker schedules: options, files and variables, arguments in Python, a policy of one's own, and a real process."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy.commands.command_base import CommandGroup
from bloompy.errors import ParameterError
from bloompy_mr import Client, Job, JobTracker, LocalCluster, TaskTracker
from bloompy_mr.commands import mr
from bloompy_mr.commands.scheduler_options import SPECULATIONS, scheduling_options
from bloompy_mr.jobtracker import FcfsJobTracker, LateJobTracker
from bloompy_mr.policies import Queue, Share, jobtracker_class, make_jobtracker
from tests.mr.common import MR, SECRET, until
from tests.mr.rules.story_runner import Stage

OWN = '''
from bloompy import param, row, rule
from bloompy_mr.policies import Fair

class ByJob(Fair):
    prefix = param("job")

    @rule
    def pools(self):
        self.pool_of <= (row(j, pool=f"{self.prefix} {j.jobid}") for j in self.job)
'''


def chosen(line: str, **variables: str) -> Any:
    """What the command `jobtracker` gets."""
    group, found = CommandGroup("mr"), list[Any]()
    group.command("jobtracker")(scheduling_options(lambda scheduling: found.append(scheduling)))
    result = CliRunner().invoke(group, ["jobtracker", *line.split()], env=variables, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return found[0]


@pytest.mark.slow
@pytest.mark.parametrize(("line", "expected"), [
    ("", JobTracker), ("--speculation", JobTracker), ("--no-speculation", FcfsJobTracker), ("--speculation none", FcfsJobTracker),
    ("--no-speculation --speculation", JobTracker), ("--speculation --speculative-cap 0.5", JobTracker),
    ("--speculation=late-published", LateJobTracker),
])  # fmt: skip
def test_speculation_is_a_flag_or_a_choice(line: str, expected: type) -> None:
    assert type(make_jobtracker(**chosen(line))) is expected


def test_files_and_variables_choose_too(tmp_path: Path) -> None:
    assert [chosen("", BLOOMPY_SPECULATION=text)["speculation"] for text in ("0", "true", "late-published")] == ["none", "late", "late-published"]
    path = tmp_path / "bloompy.toml"
    for text, expected in [("false", "none"), ("true", "late"), ('"none"', "none")]:
        path.write_text(f"[mr.jobtracker]\nspeculation = {text}\n")
        assert chosen(f"--config {path}")["speculation"] == expected
    path.write_text('[mr.jobtracker]\npolicy = "fair"\nspeculation = "none"\nlocality_wait_s = 2\nshare = {ann = "10:2", bob = 3}\n')
    assert make_jobtracker(**chosen(f"--config {path}")).shares == {"ann": Share(10, 2), "bob": Share(3, 1)}  # type: ignore[attr-defined]


CAPACITY = "--policy capacity --locality-wait-s 2 --speculation native"
FAIR = "--policy fair --locality-wait-s 2 --no-speculation"


def test_queues_get_their_users() -> None:
    made: Any = make_jobtracker(**chosen(f"{CAPACITY} --queue a=0.7:0.9 --queue default=.3 --queue-users a=ann,bob --speculative-lag-s 9"))
    assert made.queues == {"a": Queue(0.7, 0.9, ("ann", "bob")), "default": Queue(0.3, 1.0, ())}
    assert (made.locality_wait_s, made.speculative_lag_s) == (2, 9)


@pytest.mark.slow
@pytest.mark.parametrize(("line", "message"), [
    ("--policy fiar", "there is no policy 'fiar'\nhint: did you mean fair?"), ("--policy own.py", "write own.py:CLASS"),
    ("--policy bloompy_mr.rules.slots:Slots", "'Slots' is not a policy"), ("--speculation fast", f"not one of {str(SPECULATIONS)[1:-1]}"),
    ("--policy bloompy_mr:JobTracker --no-speculation", "has its own rules of speculation"), ("--locality-wait-s nan", "0 or more seconds"),
    ("--no-speculation --speculative-lag-s 1", "no effect with --no-speculation"), ("--set nonsense=1", "has no parameter 'nonsense'"),
    ("--speculation native --speculative-cap 0.5", "no effect with --speculation native"), ("--set secret=1", "cannot set secret"),
    ("--share ann=1", "only the policy 'fair' has shares"), (f"{FAIR} --queue default=1", "only the policy 'capacity' has queues"),
    ("--share ann", "'ann' is not USER=MINIMUM[:WEIGHT]"), ("--share =1", "is not USER="), ("--share a=1:2:3", "is not USER="),
    ("--share a=1 --share a=2", "a is given twice"), (f"{FAIR} --share a=0.5", "whole number of slots"), (f"{FAIR} --share a=-1", "is -1"),
    (f"{FAIR} --share a=1:0", "the weight of a is 0"), (f"{FAIR} --share a=1:inf", "the weight of a is inf"),
    (f"{CAPACITY} --queue a=70", "0.7 for 70 %"), (f"{CAPACITY} --queue a=0.5:0.4", "below its guarantee"),
    (f"{CAPACITY} --queue a=0:0", "would never run"), (f"{CAPACITY} --queue a=0.5", "queue a has no users"),
    ("--queue-users a=ann", "add --queue a=GUARANTEE"), ("--queue-users a=ann,", "is not NAME=USER"),
    (f"{CAPACITY} --queue a=0.6 --queue default=0.5 --queue-users a=ann", "add up to 1.1"),
    (f"{CAPACITY} --queue a=0.1 --queue b=0.1 --queue-users a=ann --queue-users b=ann", "ann is a user of the queues a and b"),
])  # fmt: skip
def test_wrong_options_are_usage_errors(line: str, message: str) -> None:
    result = CliRunner().invoke(mr, ["jobtracker", *line.split()], env={"BLOOMPY_SECRET": None})
    assert (result.exit_code, message in result.output) == (2, True), result.output


@pytest.mark.parametrize(("arguments", "message"), [
    ({"speculation": False}, "there is no speculation False"), ({"policy": dict}, "'dict' is not a policy"),
    ({"locality_wait_s": "3"}, "0 or more seconds"), ({"shares": {"ann": 3}}, "does not have a Share for each name"),
    ({"shares": ["ann"]}, "does not have a Share"), ({"shares": {"ann": (1, 2, 3)}}, "does not have a Share"),
    ({"policy": "capacity", "speculation": "native", "queues": {"a": (0.5, 1, "ann")}}, "give a list of names"),
])  # fmt: skip
def test_wrong_arguments_say_what_to_give(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(ParameterError, match=message):
        make_jobtracker(**{"policy": "fair", "locality_wait_s": 2, "speculation": "none", **arguments})


@pytest.mark.slow
def test_a_policy_of_ones_own_comes_from_a_file_and_takes_params(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", [*sys.path])
    (tmp_path / "own_policy.py").write_text(OWN)
    stage = Stage("made", **chosen(f"--policy {tmp_path}/own_policy.py:ByJob --no-speculation --set prefix=no."))
    assert stage.do("job 4 0 & job 4 0 & beat t1") == "submitted 1 2, t1 runs 0 2:0"
    assert stage.know("pool_of") == "1 no. 1, 2 no. 2"


def test_a_subclass_of_the_jobtracker_is_a_policy_as_it_is() -> None:
    assert jobtracker_class(JobTracker) is JobTracker
    assert jobtracker_class(LateJobTracker) is LateJobTracker


@pytest.mark.slow
def test_a_local_cluster_takes_the_choices_and_jobs_name_their_user(text: Path, tmp_path: Path) -> None:
    with LocalCluster(0, map_slots=1, reduce_slots=1, policy="fair", locality_wait_s=2, speculation="none", shares={"ann": (1, 2)}) as cluster:
        job = Job(map=lambda at, line: [])
        cluster.client.submit(job, str(text), str(tmp_path / "a"), user="ann")
        cluster.client.user = "bob"
        cluster.client.submit(job, text, tmp_path / "b")
        until(lambda: {one.pool: one.weight for one in cluster.jobtracker.share} == {"ann": 2, "bob": 1})


@pytest.mark.slow
def test_a_jobtracker_process_shares_its_slots_fairly(text: Path, tmp_path: Path) -> None:
    """Ann's job comes first, and could use all four slots. Bob's minimum is three."""
    gate, variables = tmp_path / "gate", {**os.environ, "BLOOMPY_SECRET": SECRET.decode()}

    def waits(at: int, line: str) -> Any:
        while not gate.exists():
            time.sleep(0.02)
        return []

    command = [*MR, "jobtracker", "--listen", "127.0.0.1:0", *FAIR.split(), "--share", "bob=3"]
    with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            address = process.stdout.readline().split()[-1]
            with Client(address, secret=SECRET) as client:
                jobs = [client.submit(Job(map=waits, reduces=0), str(text), str(tmp_path / user), user=user, split_bytes=2000) for user in ("ann", "bob")]
                with TaskTracker(address, secret=SECRET, map_slots=4, reduce_slots=0):
                    assert until(lambda: sum(found := [len(client.attempts(job)) for job in jobs]) >= 4 and found) == [1, 3]
                    gate.touch()
                    assert [client.wait(job).status for job in jobs] == ["SUCCEEDED"] * 2
        finally:
            process.kill()
