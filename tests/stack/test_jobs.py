"""MapReduce behaves the same on real servers and in a simulation."""

from __future__ import annotations

import logging
import os
import sys
import time
from collections import Counter
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

import pytest

import bloompy_fs
from bloompy import agg, interface, rule
from bloompy.errors import NodeStopped, UsageError
from bloompy_mr import Client, Flow, Job, LocalCluster, count, files, input_file
from bloompy_mr.errors import JobFailed
from bloompy_mr.examples import wordcount
from tests.mr.common import counts_of, lines_of
from tests.mr.extending.features import Account, Accounting, Bill

pytestmark = pytest.mark.slow

TEXT = "a rose is a rose\n" * 12
COUNTS = Counter(TEXT.split())


@pytest.fixture(autouse=True)
def input_in_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in").write_text(TEXT)


class Words(Flow):
    texts = files("in")
    counts = interface.output("word -> n: int")

    @rule
    def count_words(self):
        self.counts <= ((word, agg.count()) for line in self.texts for word in line.text.split())


def test_a_job_and_a_flow_use_the_file_system(maybe_sim):
    storage = bloompy_fs.LocalCluster(1, sim=maybe_sim)
    with storage, storage.client(chunk_size=100, replication=1) as fs, LocalCluster(fs_secret=storage.secret, sim=maybe_sim) as cluster:
        root = f"fs://{storage.namenode}"
        fs.put(TEXT.encode(), "/in")
        cluster.client.run(wordcount.make(), f"{root}/in", f"{root}/out", reduces=1)
        assert fs.read("/out/part-00000") == b"a\t24\nis\t12\nrose\t24\n"
        flow = Words(texts=f"{root}/in")
        assert [step.by_job for step in flow.run(on=cluster.client, small=0).steps] == [True]
        assert {row.word: row.n for row in flow.counts} == COUNTS


def test_a_tasktracker_is_killed_and_started_again(maybe_sim):
    gate = Path("gate").absolute()

    def add_when_open(word, counts):
        while not gate.exists():
            time.sleep(0.05)
        yield word, sum(counts)

    with LocalCluster(sim=maybe_sim) as cluster:
        job = cluster.client.submit(Job(map=wordcount.map, reduce=add_when_open), "in", "out")
        while not cluster.client.status(job).maps_done:
            cluster.machine.sleep(0.05)
        with pytest.raises(UsageError, match="tasktracker1 is already running"):
            cluster.start_tasktracker("tasktracker1")
        cluster.kill_tasktracker("tasktracker1")
        with pytest.raises(KeyError):
            cluster.stop_tasktracker("tasktracker1")
        gate.touch()
        cluster.start_tasktracker("tasktracker1", host="elsewhere")
        assert cluster.client.wait(job).attempts["KILLED"] >= 1
        assert "elsewhere" in [tracker.host for tracker in cluster.client.trackers()]
    assert counts_of(Path("out")) == COUNTS


def test_a_cluster_with_a_program_and_its_clients_need_no_with(maybe_sim):
    account = Account("research")
    cluster = LocalCluster(program=Accounting, policy="fair", sim=maybe_sim).start()
    try:
        client = Client(cluster.address, secret=cluster.secret, values={"account": account})
        client.run(wordcount.make(), "in", "out")
        assert client.call("bill", account, returns=Bill) == Bill(account, maps=1)
        client.close()
    finally:
        cluster.stop()
    for call in (client.jobs, cluster.client.jobs, lambda: cluster.start_tasktracker("late")):
        with pytest.raises(NodeStopped):
            call()


class Length(Enum):
    SHORT = 1
    LONG = 2


@dataclass(frozen=True, order=True)
class Word:
    text: str


class Untidy:
    """A job that uses and changes the state of its process."""

    side_files = ("stop",)

    def map(self, offset, line):
        os.environ["LAST_LINE"] = line
        sys.path.append("of a task")
        Path("litter").touch()
        print("printed")
        time.sleep(0.001)
        logging.info("logged")
        count(Path(input_file()).name)
        for word in line.split():
            if word != Path("stop").read_text():
                yield Word(word), Length.LONG if len(word) > 2 else Length.SHORT

    def reduce(self, word, lengths):
        assert type(word) is Word
        yield word.text, sum(length is Length.LONG for length in lengths)


def test_each_task_has_a_process_of_its_own(maybe_sim, capsys):
    def own_state():
        return os.getcwd(), list(sys.path), logging.root.level, list(logging.root.handlers), Untidy.map, os.environ.get("LAST_LINE"), input_file()

    Path("stop").write_text("a")
    Path("more").write_text("rose\n" * 40)
    before = own_state()
    with LocalCluster(map_slots=2, sim=maybe_sim) as cluster:
        status = cluster.client.run(Untidy, ["in", "more"], "out", reduces=1)
        assert own_state() == before
        assert "".join(log.text for log in cluster.client.logs(status.jobid)) == "printed\nINFO:root:logged\n" * 52
    assert status.counters == {"in": 12, "more": 40}
    assert lines_of(Path("out")) == ["is\t0", "rose\t64"]
    assert sorted(os.listdir()) == ["in", "more", "out", "stop"]
    assert own_state() == before
    assert not capsys.readouterr().out


def test_jobs_that_fail_or_are_unfinished_leave_nothing(maybe_sim):
    with LocalCluster(map_slots=2, max_attempts=1, sim=maybe_sim) as cluster:
        cluster.client.submit(Job(map=lambda offset, line: time.sleep(1000)), "in", "unfinished")
        with pytest.raises(JobFailed, match=r"(?s)ZeroDivisionError.*record: 'a rose is a rose'"):
            cluster.client.run(Job(map=lambda offset, line: [(line, 1 / offset)]), "in", "out")
        with pytest.raises(JobFailed, match=r"called sys.exit\(3\)"):
            cluster.client.run(Job(map=lambda offset, line: sys.exit(3)), "in", "other")
    assert os.listdir() == ["in"]
