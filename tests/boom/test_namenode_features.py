"""Users' features on the small NameNode: they combine with its mixins, can be monitored, and cannot make replicas differ unnoticed."""

from contextlib import suppress
from itertools import permutations

import pytest

from bloompy import agg, invariant, row, rule, scratch, table
from bloompy.errors import DeclarationError, InvariantViolation, UsageError
from bloompy.stages import traced
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_fs.extending import ANYONE, DIRECTORY, EVERYWHERE, FILE, NEW_FILE, READ, WRITE, WRITE_PARENT, per_file, read, write
from bloompy_paxos.errors import ReplicasDiffer
from tests.boom.namenode_shapes import DATA, OnBoomPaxos, OnMultiPaxos, Split, files_on, refused, wait_for_equal_replicas
from tests.misleading import misleading_rules_accepted
from tests.pooled_simulations import simulation

pytestmark = pytest.mark.slow


class Tags(BoomNameNode):
    tag = per_file("fid: int, word: str")
    to_tag = write(FILE, needs=WRITE, word=str)
    to_tags = read(FILE, needs=READ)

    @rule
    def tagging(self):
        self.tag <+ ((self.found[r.path].fid, r.word) for r in self.to_tag if r in self.allowed)
        self.result <= (row(r, value=agg.collect(t.word)) for r in self.to_tags if r in self.allowed
                        for t in self.tag(fid=self.found[r.path].fid))


class Quota(BoomNameNode):
    limit = per_file("fid: int -> names: int")
    to_quota = write(DIRECTORY, needs=WRITE, optional={"names": 1})

    @rule
    def limit_names(self):
        self.limit <+- ((self.found[r.path].fid, r.names) for r in self.to_quota if r in self.allowed)
        self.refused_request <= (row(r, code="EDQUOT", words="too many names") for r in self.to_mkdir
                                 for f in self.found for limit in self.limit(f.fid) if len(self.file(parent=f.fid)) >= limit.names)


class Trash(BoomNameNode):
    @rule(override=True)
    def remove(self):
        for r in self.to_rm:
            if r in self.allowed:
                if r.path == "/trash":
                    self.removed <= (self.found[r.path].fid,)
                else:
                    self.file <+- row(self.file[self.found[r.path].fid], parent=self.fqpath["/trash"].fid, name=str(r.index))


class Audit(BoomNameNode):
    audit = table("index -> op, path, code, time", durable=True)

    @rule
    def record_writes(self):
        self.audit <+ (row(r, outcome) for r in self.checked_request if self.is_write(r.op) for outcome in self.outcome(r))


def test_features_combine_and_reach_a_replica_by_snapshot():
    class Ours(Tags, Quota, OnMultiPaxos, Trash, Audit):
        pass

    sim = simulation()
    with files_on(sim, Ours) as (cluster, fs):
        lagging = cluster.leader()
        cluster.kill(lagging)
        fs.put(DATA, "/a")
        for code, path in [("ENODATA", "/a"), ("EISDIR", "/"), ("ENOENT", "/none")]:
            with refused(code):
                fs.call(Tags.to_tags, path)
        fs.call(Tags.to_tag, "/a", word="red")
        fs.mkdir("/trash")
        fs.rm("/a")
        (kept,) = fs.ls("/trash")
        assert fs.call(Tags.to_tags, kept.path) == ("red",)
        fs.call(Quota.to_quota, "/trash")
        with refused("EDQUOT", "too many names"):
            fs.mkdir("/trash/more")
        sim.run(for_s=0.5)
        assert cluster.namenodes[cluster.leader()].log.truncated.slot > 5
        cluster.restart(lagging)
        wait_for_equal_replicas(sim, cluster)
        node = cluster.namenodes[lagging]
        assert (len(node.tag), max(node.audit).code) == (1, "EDQUOT")
        fs.rm("/trash", recursive=True)
        sim.run(for_s=0.5)
        assert (len(node.tag), len(node.limit)) == (0, 0)


@pytest.mark.campaign(size=1)
def test_the_order_of_the_bases_does_not_matter(seeds):
    for bases in seeds.cases(list(permutations([Tags, BoomReplicas, BoomPartitions]))):
        with files_on(simulation(), type("Ours", bases, {})) as (cluster, fs):
            fs.create("/data/a")
            fs.call(Tags.to_tag, "/data/a", word="red")
            cluster.kill(cluster.leader(1))
            assert fs.call(Tags.to_tags, "/data/a") == ("red",)
            assert not cluster.namenodes[cluster.leader(0)].tag


def test_tracing_and_invariants_watch_the_namenode_and_its_log():
    class Monitored(BoomPartitions, OnBoomPaxos, stages=[traced]):
        fired = scratch("rule, statement -> rows")
        covered = table("rule")

        @rule
        def collect_coverage(self):
            self.covered <+ (f.rule for f in self.fired)

        @invariant(scope="cluster")
        def a_chunk_has_one_file(self):
            (a for a in self.fchunk for b in self.fchunk(chunk=a.chunk) if a.fid != b.fid)

        @invariant
        def paths_are_short(self):
            (p for p in self.fqpath if len(p.path) > 50)

    with pytest.raises(InvariantViolation, match="paths_are_short"), files_on(simulation(), Monitored) as (cluster, fs):
        fs.put(DATA, "/data/a")
        covered = " ".join(row.rule for row in cluster.namenodes[cluster.leader(1)].covered)
        assert all(name in covered for name in ("Chunks.add_chunk", "BoomReplicas.take_turns", "BoomPaxos."))
        assert "Names.make_directory" not in covered
        fs.mkdir("/" + 50 * "x")


@pytest.mark.parametrize(("path", "differing"), [("/scratch", "stamp"), ("/soft", "file|answered")])
def test_a_simulation_fails_if_replicas_differ(path, differing):
    with misleading_rules_accepted():
        class Careless(OnBoomPaxos):
            clock = scratch("time")
            stamp = table("time", durable=True)
            recent = table("path")

            @rule
            def use_local_values(self):
                self.clock <= (self.now for _ in self.to_mkdir(path="/scratch"))
                self.stamp <+ self.clock
                self.recent <+ (r.path for r in self.to_create)
                for r in self.to_mkdir(path="/soft"):
                    if self.recent:
                        self.refuse(r, "EPERM")

    sim = simulation()
    with pytest.raises(ReplicasDiffer, match=f"different rows in ({differing})"), files_on(sim, Careless) as (_, fs):
        fs.create("/a")
        sim.run(for_s=0.5)
        sim["namenode2"].crash(down_s=0.1)
        with suppress(PermissionError):
            fs.mkdir(path)
        sim.run(for_s=2)


def test_a_plain_cause_of_differences_is_refused_at_once():
    with pytest.raises(DeclarationError, match=r"reads self\.now, so the replicas of stamp would differ"):
        class Stamps(OnBoomPaxos):
            stamp = table("time", durable=True)

            @rule
            def stamping(self):
                self.stamp <+ (self.now for _ in self.allowed)

    with pytest.raises(DeclarationError, match="rows of lock expire"):
        class Locks(OnBoomPaxos):
            lock = table("path", durable=True, ttl_s=1)


def test_what_only_the_full_namenode_does_for_a_subclass_is_refused():
    for members in [
        {"to_count": read(DIRECTORY, needs=READ, below=READ)},
        {"to_link": write(NEW_FILE, needs=WRITE_PARENT)},
        {"rewritten": lambda self, op, path, args: (op, args)},
    ]:
        with pytest.raises(DeclarationError, match="only the full NameNode"):
            type("Ours", (BoomNameNode,), members)
    with pytest.raises(UsageError, match="only the full NameNode"):
        type("Ours", (Split,), {"to_freeze": write(EVERYWHERE, needs=ANYONE)})(partitions=2)
