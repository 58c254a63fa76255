"""`why` and `why_not` answer for each table of each server after a failover, and explain a subclass's rows in its own terms."""

from __future__ import annotations

from contextlib import closing, contextmanager
from functools import partial

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import module, row, rule, table
from bloompy.errors import UsageError
from bloompy.pictures.derivation import derivation_svg
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_fs.extending import FILE, WRITE, per_file, write
from bloompy_mr.boom import BoomJobTracker, LatePolicy
from bloompy_mr.extending import ExtensibleJobTracker
from bloompy_paxos.boom import BoomPaxos
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow


class Tags(bloompy_fs.NameNode):
    tag = per_file("fid: int, word: str")
    to_tag = write(FILE, needs=WRITE, word=str)

    @rule
    def tagging(self):
        self.tag <+ ((self.found[t.path].fid, t.word) for t in self.to_tag if t in self.allowed)  # fmt: skip


class SmallNames(BoomNameNode):
    seen = table("path")

    @rule
    def seeing(self):
        self.seen <= (p.path for p in self.fqpath)


class SmallReplicas(BoomReplicas, SmallNames):
    pass


class SmallPartitions(BoomPartitions, SmallNames):
    pass


class SmallFiles(BoomPartitions, BoomReplicas, SmallNames):
    pass


class Counters(bloompy_paxos.ExtensibleStore):
    def fits(self, kind, command):
        return command[0] == "add" or super().fits(kind, command)

    @rule
    def add(self):
        for c in self.command:
            match c.command:
                case ("add", key, amount):
                    self.to_put <= (key, (self.stored[key].value or 0) + amount)


class SmallCounters(Counters):
    log = module(BoomPaxos, election_s=0.4)


class ShortestFirst(LatePolicy, BoomJobTracker):
    @rule(override=True)
    def policy(self):
        self.ranked <= (row(o, rank=self.job[o].maps) for o in self.option)


class Ends(ExtensibleJobTracker):
    ended_kind = table("jobid, kind")

    @rule
    def noting_ends(self):
        self.ended_kind <= (row(e) for e in self.attempt_end)


class WordCount:
    def map(self, offset, line):
        for word in line.split():
            yield word, 1

    def reduce(self, word, counts):
        yield word, sum(counts)


@contextmanager
def files(sim, program, **shape):
    with bloompy_fs.LocalCluster(1, program=program, sim=sim, **shape) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"text", "/a")
        sim[cluster.leader() if "namenodes" in shape else next(iter(cluster.namenodes))].crash(down_s=1)
        sim.run(for_s=2)
        fs.mkdir("/b")
        if program is Tags:
            for word in "green", "red", "blue":
                fs.call(Tags.to_tag, "/a", word=word)
        sim.run(for_s=0.3)
        yield list(cluster.servers)


@contextmanager
def store(sim, program, replicas):
    with bloompy_paxos.LocalCluster(replicas, program=program, sim=sim) as cluster, cluster.client() as client:
        client.put("x", 1)
        sim[cluster.leader()].crash(down_s=1)
        sim.run(for_s=2)
        for amount in 10, 20, 30:
            if program:
                client.command(("add", "x", amount))
            else:
                client.put("x", amount)
        sim.run(for_s=0.3)
        yield list(cluster.servers)


@contextmanager
def jobs(sim, **options):
    storage = bloompy_fs.LocalCluster(1, program=SmallNames, sim=sim)
    with storage, storage.client(replication=1) as fs, bloompy_mr.LocalCluster(1, fs_secret=storage.secret, sim=sim, **options) as cluster:
        fs.put(b"a rose is a rose\n", "/in")
        root = f"fs://{storage.namenode}"
        job = cluster.client.submit(WordCount, f"{root}/in", f"{root}/out", reduces=1)
        sim["jobtracker"].crash(down_s=0.5)
        cluster.client.wait(job)
        yield list(cluster.servers)


# Each question has a collection, a row, and the words that its short answer must have.
TAG = "tag", (..., "red"), ["Tags.tagging", "args=('red',)", "sent by client"]
SEEN = "seen", ("/b",), ["SmallNames.seeing", "op='mkdir'", "sent by client"]
SUM = "to_put", ("x", 61), ["Counters.add", "from request(", "('add', 'x', 30)"]
CLUSTERS = [
    (partial(files, program=SmallReplicas, namenodes=3), SEEN),
    (partial(files, program=Tags), TAG),
    (partial(store, program=Counters, replicas=3), SUM),
    (partial(jobs, program=ShortestFirst), ("ranked", None, ["ShortestFirst.policy"])),
    (partial(files, program=Tags, namenodes=3), TAG),
    (partial(files, program=Tags, partitions=2), TAG),
    (partial(files, program=Tags, namenodes=3, partitions=2), TAG),
    (partial(files, program=SmallNames), SEEN),
    (partial(files, program=SmallPartitions, partitions=2), SEEN),
    (partial(files, program=SmallFiles, namenodes=3, partitions=2), SEEN),
    (partial(store, program=None, replicas=1), None),
    (partial(store, program=None, replicas=3), None),
    (partial(store, program=SmallCounters, replicas=3), SUM),
    (partial(jobs, program=Ends, policy="fair"), ("ended_kind", (..., "map"), ["Ends.noting_ends"])),
    (jobs, None),
]


def answer_to(ask, *question, **options):
    """Return an answer, or None if the opposite question applies."""
    try:
        return ask(*question, **options)
    except UsageError as error:
        if error.hint not in ("ask why", "ask why_not"):
            raise
        return None


def ask_about_each_table(sim, server):
    for collection in machine_of(sim[server].program).program.collections:
        if collection.kind != "table":
            continue
        any_row = (...,) * collection.schema.width
        present = answer_to(sim.why, server, collection.name, any_row, limit=40)
        missing = answer_to(sim.why_not, server, collection.name, any_row)
        assert present or missing, (server, collection.name)
        if not missing:
            missing = answer_to(sim.why_not, server, collection.name, tuple(map(another_value, present.root.row)))
        for answer in filter(None, [present, missing]):
            assert str(answer)
            assert answer._repr_html_()
            assert derivation_svg(answer)


def another_value(value):
    return value + type(value)(1) if type(value) in (int, float, str, bytes) else ...


def check_short_answers(sim, servers, collection, pattern, words):
    schemas = {server: machine_of(sim[server].program).program.schemas.get(collection) for server in servers}
    answers = [answer_to(sim.why, server, collection, pattern or (...,) * schema.width) for server, schema in schemas.items() if schema]
    assert any(answers)
    for text in map(str, filter(None, answers)):
        assert len(text.splitlines()) <= 25, text
        assert all(word in text for word in words), text
        assert "blue" not in text, "a later request did not begin the chain"


@pytest.mark.campaign(size=2)
def test_each_table_has_answers_and_a_subclass_gets_short_ones(seeds):
    for start, question in seeds.cases(CLUSTERS):
        with closing(Simulation(pool=POOL)) as sim, start(sim) as servers:
            for server in servers:
                ask_about_each_table(sim, server)
            if question:
                check_short_answers(sim, servers, *question)
