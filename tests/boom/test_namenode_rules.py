"""The rules of the small NameNode and of its mixins: their size, and that they are never silently wrong."""

import random
import subprocess
import sys
from contextlib import suppress
from itertools import product
from zlib import crc32

import pytest

from bloompy.commands.rule_count_command import count_class, total
from bloompy.errors import UsageError
from bloompy.sim import Simulation
from bloompy_fs import LocalCluster
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_fs.common.directory_removal import ONLY_DIRECTORY
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.rules.boom.requests import Requests
from tests.boom.namenode_shapes import DATA, ON_EACH_LOG, OnBoomPaxos, Split, files_on, refused, wait_for_equal_replicas
from tests.pooled_simulations import simulation


@pytest.mark.slow
def test_the_classes_keep_the_size_of_the_paper():
    def statements(program):
        return total(count_class(program)).rules

    assert statements(BoomNameNode) <= 90
    assert statements(BoomReplicas) - statements(Requests) <= 14
    assert statements(BoomPartitions) - statements(Requests) <= 12


@pytest.mark.slow
def test_no_rules_of_the_full_servers_are_loaded():
    script = "import sys, bloompy_fs.boom, bloompy_fs.extending; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert [name for name in loaded if ".rules." in name and name.split(".")[2] not in ("boom", "log")] == []


# --- one message at a time ---------------------------------------------------------------------------------------


class Stepped:
    """A NameNode without a server, with the DataNode "d"."""

    def __init__(self):
        self.node = BoomNameNode("nn")
        self.node.tick(now=0.0)
        self.reqid = 0
        self.registration = self.heartbeat()

    def deliver(self, channel, *row):
        """Give the NameNode one message, and return what it sends."""
        getattr(self.node, channel).insert(("nn", *row))
        sent = self.node.tick(now=0.0).sent
        self.node.tick(now=0.0)
        return sent

    def heartbeat(self, incarnation=1, cluster=""):
        (ack,) = self.deliver("heartbeat", "d", incarnation, 1, "d:1", f"data{incarnation}", "host", cluster, 100, 0, ())["heartbeat_ack"]
        *_, registration, _, _ = ack
        return registration

    def report(self, chunk, length, state="ok", no=1):
        self.deliver("report", "d", 1, no, chunk, "d:1", self.registration, length, state)

    def send(self, reqid, op, path, *args):
        sent = self.deliver("request", "client", "session", reqid, reqid, op, path, args)
        return [(code, result) for *_, code, result in sent.get("response", ())]

    def ask(self, op, path, *args):
        self.reqid += 1
        (answer,) = self.send(self.reqid, op, path, *args)
        return answer

    def upload(self, path):
        """Write five bytes to an unfinished file, and return its lease and its chunk."""
        _, (lease,) = self.ask("begin", path, 1, -1, 10)
        _, (chunk, _) = self.ask("addchunk", path, "", (), lease)
        assert self.ask("commit", path, chunk, 5, ("d",), lease, False) == ("", ())
        return lease, chunk


def test_a_resent_write_happens_once_however_late():
    server = Stepped()
    assert server.send(1, "mkdir", "/a") == server.send(1, "mkdir", "/a") == [("", (1,))]
    server.send(2, "rm", "/a", False)
    assert server.send(1, "mkdir", "/a") == []
    assert "/a" not in server.node.fqpath
    assert len(server.node.answered) == 1


def test_rmdir_removes_only_a_directory():
    server = Stepped()
    server.ask("mkdir", "/directory")
    server.ask("create", "/file", 1)
    assert [server.ask("rm", path, False, ONLY_DIRECTORY)[0] for path in ("/directory", "/file", "/none")] == ["", "ENOTDIR", "ENOENT"]
    assert server.ask("rm", "/file", False, "another session")[0] == "ENOTSUP"
    assert server.ask("rm", "/file", False)[0] == ""


class Hashed(BoomPartitions, BoomNameNode):
    def partition_of(self, path):
        return crc32(path.encode()) % self.partitions


@pytest.mark.slow
def test_a_hash_as_partition_of_hides_no_name():
    ways = {"create": lambda fs, path: fs.create(path), "mkdir": lambda fs, path: fs.mkdir(path), "put": lambda fs, path: fs.put(b"", path)}
    with LocalCluster(1, partitions=2, program=Hashed, sim=Simulation()) as cluster, cluster.client(replication=1) as fs:
        for directory in ("/", "/data/"):
            made = set()
            for way, number in product(ways, range(8)):
                with suppress(OSError):
                    ways[way](fs, f"{directory}{way}{number}")
                    made.add(f"{way}{number}")
            assert made
            assert {entry.name for entry in fs.ls(directory)} - {"data", "home"} == made


def test_an_upload_with_a_permission_is_refused():
    assert Stepped().ask("begin", "/a", 1, 0o600, 10)[0] == "ENOTSUP"


def test_a_writer_cannot_harm_committed_bytes():
    server = Stepped()
    lease, chunk = server.upload("/a")
    other_lease, _ = server.upload("/b")
    before = set(server.node.fchunk)
    assert server.ask("commit", "/a", chunk, 4, ("d",), lease, False)[0] == "EINVAL"
    assert server.ask("abandon", "/a", chunk, lease)[0] == "EINVAL"
    assert server.ask("commit", "/b", chunk, 9, ("d",), other_lease, False)[0] == "EINVAL"
    assert server.ask("commit", "/b", chunk, 9, ("d",), lease, False)[0] == "ENOENT"
    server.ask("rename", "/a", "/done", False, False)
    assert server.ask("commit", "/done", chunk, 9, ("d",), lease, False)[0] == "EBADF"
    assert server.ask("addchunk", "/done", "", (), lease)[0] == "EBADF"
    assert set(server.node.fchunk) == before


def test_only_a_whole_replica_in_a_current_report_counts():
    server = Stepped()
    _, chunk = server.upload("/a")
    for no, length, state, holders in [(1, 4, "ok", 0), (2, 5, "ok", 1), (3, 5, "corrupt", 0), (5, 0, "gone", 0), (4, 5, "ok", 0), (6, 5, "ok", 1)]:
        server.report(chunk, length, state, no)
        assert len(server.node.hold) == holders
    server.heartbeat(incarnation=2)
    server.heartbeat(incarnation=1)
    assert server.heartbeat(incarnation=3, cluster="other") == ""
    server.report(chunk, 5, no=7)
    assert not server.node.hold
    assert server.node.datanode["d"].data == "data2"


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_any_request_gets_one_answer_and_a_refused_one_changes_no_file(seeds):
    paths = ["/", "/a", "/a/a", "/a/b", "/b", "/b/a", "/upload"]
    fitting = {int: [-1, 0, 1, 1, 2, 5], bool: [False, True], str: paths, tuple: [(), ("d",)]}
    wrong = [None, -(2**63), 0.5, b"x", "", "a", "/a/", "/..", "/" + "x" * 300, ((),), True]
    operations = sorted(catalog_of(BoomNameNode).operations.items())
    for seed in seeds:
        choose = random.Random(seed).choice
        server = Stepped()
        server.upload("/upload")
        for _ in range(400):
            op, operation = choose(operations)
            args = [choose(fitting[argument.type] * 20 + wrong) for argument in operation.parameters]
            args = choose([args] * 10 + [args[:-1], [*args, choose(wrong)]])
            before = (set(server.node.file), set(server.node.fchunk))
            code, _ = server.ask(op, choose(paths * 5 + ["", "a", "//"]), *args)
            assert code != "ENODATA"
            if code or not operation.writes:
                assert (set(server.node.file), set(server.node.fchunk)) == before


# --- with clients and DataNodes ----------------------------------------------------------------------------------


@pytest.mark.slow
def test_an_upload_is_hidden_until_it_is_whole():
    sim = simulation()
    with files_on(sim) as (_, fs):
        with fs.open("/a", "wb") as file:
            file.write(DATA)
            file.flush()
            (temporary,) = (row.path for row in sim["namenode"].fqpath(is_dir=False))
            assert (fs.ls("/"), fs.exists(temporary), fs.stat("/").children) == ([], False, 0)
            with refused("ENOENT"):
                fs.read(temporary)
            file.write(DATA)
        assert fs.read("/a") == 2 * DATA


@pytest.mark.slow
@pytest.mark.parametrize("count", [0, 3, 7])
def test_pages_have_each_entry_and_chunk_once(count, monkeypatch):
    monkeypatch.setattr("bloompy_fs.client.namespace.PAGE_LIMIT", 3)
    monkeypatch.setattr("bloompy_fs.client.reads.PAGE_LIMIT", 3)
    with files_on(simulation()) as (_, fs):
        names = "zéBa_0y"[:count]
        for name in names:
            fs.create(f"/{name}")
        assert [entry.name for entry in fs.ls("/")] == sorted(names)
        assert len(fs.call(BoomNameNode.to_ls, "/", after="", limit=3)[-1]) == min(count, 3)
        assert fs.put(DATA[: 2 * count], "/file", chunk_size=2).chunk_size == 2
        assert fs.read("/file") == DATA[: 2 * count]
        assert len(fs.call(BoomNameNode.to_chunks, "/file", first=0, limit=3)[-1]) == min(count, 3)


def test_what_it_lacks_names_the_full_namenode():
    with files_on(simulation()) as (cluster, fs), cluster.client(user="ann") as ann:
        fs.put(DATA, "/a")
        for use in [
            lambda: fs.append(b"more", "/a"),
            lambda: fs.open("/new", "ab").close(),
            lambda: fs.setrep("/a", 2),
            lambda: fs.create("/new", permission=0o600),
            lambda: fs.mkdir("/new", permission=0o700),
            lambda: fs.truncate("/a", 1),
            lambda: fs.recover("/a"),
            lambda: fs.chmod("/a", 0o600),
            lambda: fs.set_quota("/", names=1),
            lambda: ann.rm("/a"),
            lambda: ann.ls("/"),
        ]:
            with refused("ENOTSUP", "the full NameNode"):
                use()
        assert [(entry.name, entry.size) for entry in fs.ls("/")] == [("a", len(DATA))]


@pytest.mark.slow
def test_a_corrupt_replica_is_replaced_even_without_a_spare_datanode():
    with files_on(None, datanodes=2) as (cluster, fs):
        fs.put(DATA, "/a")
        (chunk,) = fs.chunks("/a")
        (replica,) = (cluster.directory / "datanode0").rglob(str(chunk.number))
        replica.write_bytes(replica.read_bytes().replace(DATA, DATA[::-1]))
        cluster.wait_for(lambda: fs.read("/a") == DATA and DATA in replica.read_bytes(), "the repair")


@pytest.mark.slow
@pytest.mark.parametrize("program", [BoomNameNode, *ON_EACH_LOG])
def test_acknowledged_writes_survive_a_power_cut_of_all_servers(program):
    sim = simulation()
    with files_on(sim, program) as (cluster, fs):
        fs.put(DATA, "/a")
        fs.mv("/a", "/b")
        for name in list(cluster.servers):
            sim[name].power_loss(down_s=0.1)
        assert fs.read("/b") == DATA


@pytest.mark.slow
def test_a_request_with_a_wrong_sender_or_number_stops_no_replica():
    sim = simulation(allow="undeliverable")
    with files_on(sim, OnBoomPaxos) as (cluster, fs):
        leader = cluster.leader()
        for client, session, reqid, acked in [("", "a", 1, 0), ("x" * 999, "b", 1, 0), (leader, "", -1, -1), (leader, "c", 1, 2)]:
            sim["namenode1"].request.insert((leader, client, session, reqid, acked, "mkdir", "/a", ()))
        sim.run(for_s=0.2)
        fs.mkdir("/b")
        wait_for_equal_replicas(sim, cluster)


@pytest.mark.slow
def test_a_deposed_leader_deletes_no_chunk_that_it_has_missed():
    sim = simulation()
    with files_on(sim, OnBoomPaxos) as (cluster, fs):
        deposed = cluster.leader()
        names = dict(zip(cluster.namenode.split(","), ("namenode1", "namenode2", "namenode3"), strict=True))
        sim.partition([names.pop(deposed)], list(names.values()))
        fs.put(DATA, "/a")
        sim.run(for_s=1)
        node = cluster.namenodes[deposed]
        assert (len(node.log.leading), len(node.hb_chunk), len(node.fchunk)) == (1, 1, 0)
        assert fs.read("/a") == DATA
        sim.heal()
        wait_for_equal_replicas(sim, cluster)


@pytest.mark.slow
def test_partitions_repair_and_delete_only_their_own_chunks():
    sim = simulation()
    with files_on(sim, Split, 3) as (cluster, fs):
        fs.mkdir("/data/d")
        fs.put(DATA, "/data/d/a", replication=2)
        fs.put(DATA[::-1], "/database", replication=2)
        for name in ("datanode0", "datanode1"):
            cluster.kill(name)
            sim.run(for_s=3)
        assert (fs.read("/data/d/a"), fs.health().short, fs.health().lost) == (DATA, 2, 0)
        fs.rm("/data/d", recursive=True)
        sim.run(for_s=1)
        assert (fs.read("/database"), len(sim["datanode2"].local)) == (DATA[::-1], 1)


@pytest.mark.slow
def test_nothing_moves_between_partitions_and_mounts_stay():
    with files_on(simulation(), Split) as (_, fs):
        fs.mkdir("/data/d")
        fs.mkdir("/b")
        for path, target in [("/b", "/data/d/b"), ("/b", "/data"), ("/data/d", "/")]:
            with refused("EXDEV", "the full NameNode"):
                fs.mv(path, target)
        for mount in ("/data", "/home"):
            with refused("EBUSY"):
                fs.rm(mount, recursive=True)
            with refused("EBUSY"):
                fs.mv(mount, "/x")
            with refused("EBUSY"):
                fs.mv("/b", mount, into=False, replace=True)
        assert [(entry.name, entry.children) for entry in fs.ls("/")] == [("b", 0), ("data", 1), ("home", 0)]


@pytest.mark.parametrize("mounts", [("/",), ("a",), ("/a/",), ("/a/b",), ("/a", "/a"), (1,), ()])
def test_wrong_mounts_are_refused(mounts):
    with pytest.raises(UsageError, match="mounts"):
        Split(mounts=mounts, partitions=2)
