"""A feature of the small NameNode gets a warning if it would make replicas differ, and a placement gets the writer's host."""

import warnings

import pytest

from bloompy import bootstrap, row, rule, scratch, table
from bloompy.errors import MisleadingRule
from bloompy_fs import AsyncClient
from bloompy_fs.boom import BoomNameNode, BoomReplicas
from bloompy_fs.extending import ANYONE, FILE, per_file, read, write
from tests.boom.namenode_shapes import DATA, OnBoomPaxos, files_on
from tests.pooled_simulations import simulation

pytestmark = pytest.mark.slow


class Plain(BoomNameNode):
    pass


class ByName(BoomNameNode):
    def choose_sites(self, chunk, sites, excluded):
        return tuple(sorted(super().choose_sites(chunk, sites, excluded)))


class ByHost(BoomNameNode):
    def choose_sites(self, chunk, sites, excluded, writer_host=""):
        return tuple(sorted(super().choose_sites(chunk, sites, excluded), reverse=writer_host == "east"))


class ByLoad(BoomNameNode):
    # This DataNode has this load. Nothing fills the table, but the compiler treats a placement differently if it reads one.
    load = table("node -> n", default=0, durable=True)

    def choose_sites(self, chunk, sites, excluded):
        return tuple((node, data) for _, node, data in sorted((self.load[node].n, node, data) for node, data in sites))


class ByLoadAndHost(ByLoad):
    def choose_sites(self, chunk, sites, excluded, writer_host):
        ranked = super().choose_sites(chunk, sites, excluded)
        return ranked[::-1] if writer_host == "east" else ranked


def test_a_write_that_ignores_allowed_is_refused():
    with pytest.raises(MisleadingRule, match="changes tag even if the request in to_tag is refused"):
        class Tags(BoomNameNode):
            tag = per_file("fid: int, word: str")
            to_tag = write(FILE, needs=ANYONE, word=str)

            @rule
            def tagging(self):
                self.tag <+ ((self.found[r.path].fid, r.word) for r in self.to_tag)


def test_a_table_in_memory_is_refused_once_its_class_has_replicas():
    with warnings.catch_warnings(action="error"):
        class Locks(BoomNameNode):
            locked = table("path: str")
            blocked = scratch("session, reqid")
            to_lock = write(FILE, needs=ANYONE)

            @rule
            def keep_locked_files(self):
                self.locked <+ (r.path for r in self.to_lock if r in self.allowed)
                self.blocked <= (row(r) for r in self.to_rm if r.path in self.locked)
                for r in self.blocked:
                    self.refuse(r, "EPERM")

    with pytest.raises(MisleadingRule, match="(?s)depends on the table locked .* declare locked with durable=True") as caught:
        class Replicated(BoomReplicas, Locks):
            pass

    assert caught.value.filename == __file__
    with pytest.raises(MisleadingRule, match="depends on the table locked"), files_on(simulation(), Locks, namenodes=3):
        pass


def test_a_placement_that_reads_heartbeats_is_refused():
    with pytest.raises(MisleadingRule, match="(?s)depends on the table datanode .* `writer_host`"):
        class ByHeartbeats(OnBoomPaxos):
            def choose_sites(self, chunk, sites, excluded):
                return tuple(sorted((d.node, d.data) for d in self.datanode if d.host != "west"))

    with pytest.raises(MisleadingRule, match="depends on the table last_heartbeat"):
        class ByFreeSpace(OnBoomPaxos):
            def rank(self, chunk, node):
                return -sum(h.free for h in self.last_heartbeat(node))


def test_constants_and_tables_for_reads_are_accepted():
    with warnings.catch_warnings(action="error"):
        class Careful(OnBoomPaxos):
            reserved = table("path")
            recent = table("path", ttl_s=10)
            to_count = read(FILE, needs=ANYONE)
            to_is_recent = read(FILE, needs=ANYONE)

            @bootstrap
            def reserve(self):
                self.reserved <= [("/system",)]

            @rule
            def serve(self):
                self.recent <+ (r.path for r in self.to_create if r in self.allowed)
                self.result <= (row(r, value=r.path in self.recent) for r in self.to_is_recent if r in self.allowed)
                self.result <= (row(r, value=len(self.recent) + len(self.datanode)) for r in self.to_count if r in self.allowed)
                for r in self.to_mkdir:
                    if r.path in self.reserved:
                        self.refuse(r, "EPERM")


@pytest.mark.parametrize(
    ("bases", "gets_host"),
    [((ByHost,), True), ((ByName,), False), ((ByHost, ByName), True), ((ByName, ByHost), False), ((Plain, ByName), False),
     ((ByLoad,), False), ((ByLoadAndHost,), True)],
)
def test_a_placement_gets_the_writers_host_if_it_accepts_it(bases, gets_host):
    async def holders_of_upload(host):
        async with AsyncClient(cluster.namenode, cluster.secret, replication=1) as fs:
            fs.host = host
            await fs.put(DATA, f"/{host}")
            return {holder.node for chunk in await fs.chunks(f"/{host}") for holder in chunk.holders}

    sim = simulation()
    with files_on(sim, type("Ours", bases, {}), datanodes=2, namenodes=3) as (cluster, _):
        first, last = sorted(d.node for d in cluster.namenodes[cluster.leader()].datanode)
        uploads = [sim.spawn(holders_of_upload(host)) for host in ("west", "east")]
        sim.run_until(lambda: all(upload.done() for upload in uploads))
        assert [upload.result() for upload in uploads] == [{first}, {last if gets_host else first}]
