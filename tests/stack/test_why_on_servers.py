"""`why` and `why_not` answer for each table of each server after a failover, and explain a subclass's rows in its own terms.

They never deny a row that a collection displays, and a folded step never picks one of its inputs.
"""

from __future__ import annotations

import asyncio
import re
from contextlib import closing, contextmanager
from functools import partial
from operator import attrgetter

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import module, row, rule, table
from bloompy.engine.provenance.folding import FoldedDerivation, folded_why
from bloompy.errors import UsageError
from bloompy.inspection.pictures.derivation import derivation_svg
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_fs.extending import FILE, WRITE, per_file, write
from bloompy_mr.boom import BoomJobTracker, LatePolicy
from bloompy_mr.extending import ExtensibleJobTracker
from bloompy_paxos.boom import BoomPaxos
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow

FACT_LIMIT = 150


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


def together(sim, connect, request):
    """Let three clients send two requests each, all at once."""

    async def work(first):
        async with connect() as client:
            await asyncio.gather(request(client, first), request(client, first + 1))

    tasks = [sim.spawn(work, first) for first in (0, 2, 4)]
    sim.run_until(lambda: all(task.done() for task in tasks))


@contextmanager
def files(sim, program, **shape):
    with bloompy_fs.LocalCluster(1, program=program, sim=sim, **shape) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"text", "/a")
        sim[cluster.leader() if "namenodes" in shape else next(iter(cluster.namenodes))].crash(down_s=1)
        sim.run(for_s=2)
        together(sim, partial(bloompy_fs.AsyncClient, cluster.namenode, cluster.secret), lambda client, n: client.mkdir(f"/d{n}"))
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
        together(sim, partial(bloompy_paxos.AsyncClient, cluster.addresses, cluster.secret), lambda client, n: client.put(f"k{n}", n))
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
        rival = cluster.client.submit(WordCount, f"{root}/in", f"{root}/other", reduces=1)
        sim["jobtracker"].crash(down_s=0.5)
        cluster.client.wait(job)
        cluster.client.wait(rival)
        yield list(cluster.servers)


# Each question has a collection, a row, and the words that its short answer must have. The last part is in the request behind the row.
TAG = "tag", (..., "red"), ["Tags.tagging", "args=('red',)", "through Requests"], "args=('red',)"
SEEN = "seen", ("/b",), ["SmallNames.seeing", "through "], "op='mkdir', path='/b'"
SUM = "to_put", ("x", 61), ["Counters.add", "('add', 'x', 30)"], "('add', 'x', 30)"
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


def ask_about_displayed_rows(sim, server):
    """Explain the last row that each collection displays, and check the folded steps of the answer. Return their number."""
    program = sim[server].program
    fold_count = 0
    for collection in machine_of(program).program.collections:
        if not re.fullmatch(r"[\w.]+", collection.name):
            continue
        try:
            rows = list(attrgetter(collection.name)(program))
        except AttributeError:  # A stage has generated this collection, so nobody can display it.
            continue
        for shown in rows[-1:]:
            try:
                answer = sim.why(server, collection.name, tuple(shown), limit=FACT_LIMIT)
            except UsageError as error:
                assert "is computed on demand" in str(error)
                with pytest.raises(UsageError, match="is computed on demand"):
                    sim.why_not(server, collection.name, tuple(shown))
                continue
            folds = [way for ways in folded_why(answer).derivations.values() for way in ways if isinstance(way, FoldedDerivation)]
            for fold in folds:
                check_fold(answer, fold)
            fold_count += len(folds)
    return fold_count


def check_fold(answer, fold):
    """Compare a folded step with the full derivation: it shows all of its inputs or none, and any count of them is right."""
    listed = {fact for fact in fold.premises if fact in answer.inputs}
    is_history = fold.summary.startswith("an earlier value")
    reached, stack = set(), [fold.fact]
    while stack:
        fact = stack.pop()
        is_older_value = (fact.node, fact.collection, fact.key) == (
            fold.fact.node,
            fold.fact.collection,
            fold.fact.key,
        ) and fact.row != fold.fact.row
        if fact in reached or (is_history and is_older_value):
            continue
        reached.add(fact)
        if fact not in fold.premises or fact in listed:
            stack += [premise for way in answer.derivations.get(fact, ()) for premise in way.premises]
    inputs = reached.intersection(answer.inputs)
    is_complete = reached <= answer.derivations.keys()
    assert reached >= set(fold.premises)
    assert "from" not in fold.summary.split()
    if count := re.search(r"depending on (at least )?([\d,]+) input", fold.summary):
        assert not listed
        assert int(count[2].replace(",", "")) <= len(inputs)
        assert is_history or (int(count[2].replace(",", "")), not count[1]) == (len(inputs), is_complete)
    elif "not traced further" in fold.summary:
        assert not listed
        assert not is_complete
    else:
        assert is_complete
        counted_timers = set()
        if count := re.search(r"depending also on ([\d,]+) timer event", fold.summary):
            counted_timers = {fact for fact in inputs if answer.derivations[fact][0].how == "timer"}
            assert is_history or int(count[1].replace(",", "")) == len(counted_timers)
        assert listed == inputs - counted_timers
        requests = {request_of(fact) for fact in listed} - {None}
        assert not requests or request_of(fold.fact) in (None, *requests)


def request_of(fact):
    values = dict(zip(fact.columns, fact.row, strict=True))
    return (values["session"], values["reqid"]) if {"session", "reqid"} <= values.keys() else None


def another_value(value):
    return value + type(value)(1) if type(value) in (int, float, str, bytes) else ...


def check_short_answers(sim, servers, collection, pattern, words, request=None):
    schemas = {server: machine_of(sim[server].program).program.schemas.get(collection) for server in servers}
    answers = [answer_to(sim.why, server, collection, pattern or (...,) * schema.width) for server, schema in schemas.items() if schema]
    assert any(answers)
    for answer in filter(None, answers):
        assert not request or any(request in fact.label for fact in answer.inputs if fact.collection == "request")
    for text in map(str, filter(None, answers)):
        assert len(text.splitlines()) <= 25, text
        assert all(word in text for word in words), text
        assert all(len(line) <= 120 or re.fullmatch(r"[ │]*\w+=b['\"].*", line) for line in text.splitlines()), text
        assert "blue" not in text, "a later request did not begin the chain"


@pytest.mark.campaign(size=2)
def test_each_table_has_answers_and_a_subclass_gets_short_ones(seeds):
    for start, question in seeds.cases(CLUSTERS):
        with closing(Simulation(pool=POOL)) as sim, start(sim) as servers:
            for server in servers:
                ask_about_each_table(sim, server)
            assert sum(ask_about_displayed_rows(sim, server) for server in servers)
            if question:
                check_short_answers(sim, servers, *question)
