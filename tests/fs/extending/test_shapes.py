"""Subclasses that were written apart work in one class, with and without replicas and partitions."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest

from bloompy import row, rule
from bloompy.errors import IncompatibleVersion
from bloompy.sim import Faults, Simulation
from bloompy_fs import FsError, LocalCluster, NameNode, namenode_class
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.extending import ANYONE, EVERYWHERE, per_file, read
from bloompy_paxos.common.class_features import CLASS, class_feature
from tests.campaigns.seeds import Seeds
from tests.fs.extending.directories import mkdir_on
from tests.fs.extending.examples import Allowances, Audit, Everything, Expiry, Note, Notes, Tags, WriteOnce
from tests.fs.rules.hidden_features import HiddenFeatures
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow

FAULTS = Faults(drop=0.05, duplicate=0.05, crashes=3, partitions=1, spare="clients")
SHAPES = [(1, 1), (1, 3), (2, 1), (2, 3)]
"""Partitions, and members of each."""
PATIENCE_S = 120.0
"""No fault lasts this long, so no client gives up."""


@contextmanager
def refused(code: int, words: str) -> Iterator[None]:
    with pytest.raises(FsError, match=words) as caught:
        yield
    assert caught.value.errno == code


@pytest.fixture
def sim() -> Iterator[Simulation]:
    simulation = Simulation(trace=False, pool=POOL, allow="separate classes")
    yield simulation
    simulation.close()


@pytest.fixture
def retrying_clients(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let clients send a new request after EHOSTDOWN, which promises that the transaction has changed nothing."""
    answer_of = PartitionRouter._answer_of

    async def answer_after_retries(*request: Any, **options: Any) -> tuple[str, Any]:
        while True:
            try:
                code, result = await answer_of(*request, **options)
                if code != "EHOSTDOWN":
                    return code, result
            except FsError as error:
                if error.errno != errno.EHOSTDOWN:
                    raise
            await asyncio.sleep(0.1)

    monkeypatch.setattr(PartitionRouter, "_answer_of", answer_after_retries)


def cluster_of(sim: Simulation, program: type[NameNode] | None, partitions: int, members: int = 1, **params: Any) -> LocalCluster:
    """Return a cluster without DataNodes, which has not started. Its logs are so short that a replica that lags needs a snapshot."""
    if members > 1:
        params |= {"keep": 5, "pulse_s": 0.2, "election_s": 0.5}
    return LocalCluster(0, partitions=partitions, namenodes=members, program=program, sim=sim, sweep_s=1.0, repair_s=3.0, **params)


def use_everything(sim: Simulation, cluster: LocalCluster) -> None:
    root = cluster.client(timeout_s=PATIENCE_S)
    ann = cluster.client(timeout_s=PATIENCE_S, user="ann")
    mkdir_on(cluster, root, 0, "/a")
    mkdir_on(cluster, root, 1, "/b")
    mkdir_on(cluster, root, 0, "/trash")

    # Rows follow a file to another partition, and a directory has its rows on all partitions.
    ann.create("/a/f", 1)
    ann.mkdir("/a/d")
    for name in "fd":
        ann.call(Tags.to_tag, f"/a/{name}", word="red")
        assert ann.call(Notes.to_annotate, f"/a/{name}", note=Note("old")) is None
        ann.mv(f"/a/{name}", f"/b/{name}")
        assert ann.call(Notes.to_annotate, f"/b/{name}", note=Note("new", 5)) == Note("old")
        assert ann.call(Notes.to_notes, f"/b/{name}") == {"main": (Note("new", 5), "ann")}
    assert ann.call(Tags.to_tagged, "/", word="red") == ("/b/d", "/b/f")
    assert ann.call(Tags.to_tagged, "/", word="blue") == ()

    # A refusal keeps its words, whichever partition it comes from.
    with refused(errno.EPERM, "ann may not use !"):
        ann.mv("/b/f", "/a/f!")
    with refused(errno.EPERM, "ann may not use !"):
        ann.mkdir("/a/d!")
    ann.rm("/b/f")
    ann.create("/b/f", 1)
    root.call(WriteOnce.to_seal, "/b")
    with refused(errno.EPERM, "/b is sealed"):
        ann.rm("/b/f")
    with refused(errno.EPERM, "/b is sealed"):
        ann.mv("/b/f", "/b/two refusals!")
    root.call(Allowances.to_allow, for_user="ann", left=0)
    with refused(errno.EDQUOT, "no more"):
        ann.mkdir("/a/e")

    # The removed file has its tag in the trash, until the NameNode removes it by itself.
    [in_trash] = ann.call(Tags.to_tagged, "/trash", word="red")
    ann.call(Expiry.to_keep_for, in_trash, seconds=1)
    sim.must(lambda: all(node.up and len(node.tag) == len(node.file_note) == 1 for node in cluster.namenodes.values()), within_s=60)
    assert not ann.exists(in_trash)

    trail = [(op, path, code) for op, path, code, _ in root.call(Audit.to_trail, of_user="ann") if code != "EHOSTDOWN"]
    assert [entry for entry in trail if entry[0] in ("mkdir", "rename", "tag")] == [
        ("mkdir", "/a/d", ""),
        ("mkdir", "/a/d!", "EPERM"),
        ("mkdir", "/a/e", "EDQUOT"),
        ("rename", "/a/d", ""),
        ("rename", "/a/f", ""),
        ("rename", "/b/f", ""),
        *[("rename", "/b/f", "EPERM")] * 3,
        ("tag", "/a/d", ""),
        ("tag", "/a/f", ""),
    ]


@pytest.mark.campaign(size=1)
@pytest.mark.parametrize(("partitions", "members"), SHAPES)
@pytest.mark.usefixtures("retrying_clients")
def test_eight_extensions_work_together_under_faults(partitions: int, members: int, seeds: Seeds) -> None:
    for seed in seeds:
        with closing(Simulation(seed=seed, faults=FAULTS, trace=False, pool=POOL)) as sim:
            use_everything(sim, cluster_of(sim, Everything, partitions, members).start())


def test_a_partition_without_the_operation_or_with_another_table_votes_no(sim: Simulation) -> None:
    class OtherTags(NameNode):
        tag = per_file("fid: int, number: int")

    cluster = cluster_of(sim, None, partitions=2).start()
    for address, program in zip(list(cluster.namenodes), (Everything, OtherTags), strict=True):
        cluster.stop_namenode(address)
        cluster.start_namenode(address, program=program)
    root = cluster.client()
    mkdir_on(cluster, root, 0, "/a")
    mkdir_on(cluster, root, 1, "/b")
    root.create("/a/f", 1)
    root.call(Tags.to_tag, "/a/f", word="red")
    with refused(errno.ENOSYS, "does not know the operation tag; .*--program"):
        root.call(Tags.to_tag, "/a", word="blue")
    with refused(errno.ENOSYS, "does not know the operation tagged"):
        root.call(Tags.to_tagged, "/a", word="red")
    with refused(errno.EXDEV, "same class"):
        root.mv("/a/f", "/b/f")
    assert [tag.word for tag in sim["namenode1"].tag] == ["red"]


def test_a_partition_stops_if_it_cannot_apply_what_it_has_voted_for() -> None:
    partition = namenode_class(partitioned=True)("p1", partition=1, partitions=(("p0",), ("p1",)))
    partition.prepared.insert((4, 1, "tag", "/", ("red", "")))
    with pytest.raises(IncompatibleVersion, match="a transaction with the operation tag"):
        partition.tick()


def test_a_group_takes_no_new_operation_or_row_before_all_its_members_have_the_class(sim: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    def is_hidden(address: str, feature: str) -> bool:
        """The members of the second group seem to lack the class `Tags`, and all new operations."""
        return address in cluster.namenode.split(";")[1] and (feature == class_feature(Tags) or not feature.startswith(CLASS))

    cluster = cluster_of(sim, Everything, partitions=2, members=3, leap=0)
    features = HiddenFeatures(monkeypatch, is_hidden)
    monkeypatch.setattr(cluster, "_wait_for_adoptions", lambda: sim.run(for_s=2))
    root = cluster.start().client()
    for partition, directory in enumerate(("/a", "/b")):
        mkdir_on(cluster, root, partition, directory)
        root.create(f"{directory}/f", 1)
    root.call(Tags.to_tag, "/a/f", word="red")
    for operation, path in ((Tags.to_tag, "/b/f"), (Tags.to_tag, "/b"), (Tags.to_tagged, "/")):
        with refused(errno.EAGAIN, "until all NameNodes run the class"):
            root.call(operation, path, word="red")
    # The group has adopted the class of this write, but not the write itself.
    with refused(errno.EAGAIN, "the operation annotate has to wait"):
        root.call(Notes.to_annotate, "/b/f", note=Note("early"))
    with refused(errno.EXDEV, "same class"):
        root.mv("/a/f", "/b/g")

    features.reveal(list(cluster.namenodes.values())[3:])
    sim.run(for_s=2)
    root.mv("/a/f", "/b/g")
    root.call(Tags.to_tag, "/b", word="red")
    assert root.call(Tags.to_tagged, "/", word="red") == ("/b", "/b/g")


def test_a_read_whose_rule_raises_does_not_disturb_the_log() -> None:
    class Inverses(NameNode):
        to_invert = read(EVERYWHERE, needs=ANYONE, number=int)

        @rule
        def inverting(self):
            self.result <= (row(i, value=1 / i.number) for i in self.to_invert)

    sim = Simulation(trace=False, pool=POOL, dead_letters="allow")
    cluster = cluster_of(sim, Inverses, partitions=1, members=3).start()
    assert cluster.client().call(Inverses.to_invert, number=2) == 0.5
    [leader] = [node for node in cluster.namenodes.values() if len(node.leads)]
    ballot = leader.leads.rows()
    leader.request.insert((leader.address, sim["clients"].address, "session", 1, 1, "invert", "/", (0,)))
    sim.run(for_s=3)
    assert [letter.error.partition(":")[0] for letter in leader.dead_letter] == ["ZeroDivisionError"]
    assert leader.leads.rows() == ballot
    sim.close()
