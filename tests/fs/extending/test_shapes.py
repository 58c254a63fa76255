"""Subclasses that were written apart work in one class, with and without replicas and partitions."""

from __future__ import annotations

import errno
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from bloompy import row, rule
from bloompy.errors import IncompatibleVersion
from bloompy.sim import Faults, Simulation
from bloompy_fs import FsError, NameNode
from bloompy_fs.extending import ANYONE, EVERYWHERE, per_file, read
from bloompy_paxos.class_features import class_feature
from tests.campaigns.seeds import Seeds
from tests.fs.extending.examples import Allowances, Audit, Everything, Expiry, Note, Notes, Tags, WriteOnce
from tests.fs.extending.simulated import SHAPES, Cluster
from tests.fs.rules.ticks import POOL

pytestmark = pytest.mark.slow

FAULTS = Faults(drop=0.05, duplicate=0.05, crashes=3, partitions=1, spare=("root", "ann"))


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


def use_everything(sim: Simulation, cluster: Cluster) -> None:
    root = cluster.root
    ann = cluster.ann
    root.mkdir_on(0, "/a")
    root.mkdir_on(1, "/b")
    root.mkdir_on(0, "/trash")

    # Rows follow a file to another partition, and a directory has its rows on all partitions.
    ann.do("create", "/a/f", 1)
    ann.do("mkdir", "/a/d")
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
        ann.do("mkdir", "/a/d!")
    ann.do("rm", "/b/f", False)
    ann.do("create", "/b/f", 1)
    root.call(WriteOnce.to_seal, "/b")
    with refused(errno.EPERM, "/b is sealed"):
        ann.do("rm", "/b/f", False)
    with refused(errno.EPERM, "/b is sealed"):
        ann.mv("/b/f", "/b/two refusals!")
    root.call(Allowances.to_allow, for_user="ann", left=0)
    with refused(errno.EDQUOT, "no more"):
        ann.do("mkdir", "/a/e")

    # The removed file has its tag in the trash, until the NameNode removes it by itself.
    [in_trash] = ann.call(Tags.to_tagged, "/trash", word="red")
    ann.call(Expiry.to_keep_for, in_trash, seconds=1)
    sim.must(lambda: all(node.up and len(node.tag) == len(node.file_note) == 1 for node in cluster.nodes), within_s=60)
    assert ann.do("exists", in_trash) == (False,)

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
def test_eight_extensions_work_together_under_faults(partitions: int, members: int, seeds: Seeds) -> None:
    for seed in seeds:
        sim = Simulation(seed=seed, faults=FAULTS, trace=False, pool=POOL)
        use_everything(sim, Cluster(sim, [Everything] * partitions, members))
        sim.close()


def test_a_partition_without_the_operation_or_with_another_table_votes_no(sim: Simulation) -> None:
    class OtherTags(NameNode):
        tag = per_file("fid: int, number: int")

    cluster = Cluster(sim, [Everything, OtherTags])
    root = cluster.root
    root.mkdir_on(0, "/a")
    root.mkdir_on(1, "/b")
    root.do("create", "/a/f", 1)
    root.call(Tags.to_tag, "/a/f", word="red")
    with refused(errno.ENOSYS, "does not know the operation tag; .*--program"):
        root.call(Tags.to_tag, "/a", word="blue")
    with refused(errno.ENOSYS, "does not know the operation tagged"):
        root.call(Tags.to_tagged, "/a", word="red")
    with refused(errno.EXDEV, "same class"):
        root.mv("/a/f", "/b/f")
    assert [tag.word for tag in cluster.nodes[0].tag] == ["red"]


def test_a_partition_stops_if_it_cannot_apply_what_it_has_voted_for() -> None:
    partition = SHAPES[2, 1]("p1", partition=1, partitions=(("p0",), ("p1",)))
    partition.prepared.insert((4, 1, "tag", "/", ("red", "")))
    with pytest.raises(IncompatibleVersion, match="a transaction with the operation tag"):
        partition.tick()


def test_a_group_takes_no_new_operation_or_row_before_all_its_members_have_the_class(sim: Simulation) -> None:
    cluster = Cluster(sim, [Everything] * 2, members=3, log_features=(class_feature(Tags),))
    root = cluster.root
    second_group = cluster.nodes[3:]

    def greet(is_complete: bool) -> None:
        for node in second_group:
            features = node.program.log_features
            node.adoption.greeting.upsert(*((other.address, features if is_complete or other is node else ()) for other in second_group))

    greet(is_complete=False)
    for partition, directory in enumerate(("/a", "/b")):
        root.mkdir_on(partition, directory)
        root.do("create", f"{directory}/f", 1)
    root.call(Tags.to_tag, "/a/f", word="red")
    for operation, path in ((Tags.to_tag, "/b/f"), (Tags.to_tag, "/b"), (Tags.to_tagged, "/")):
        with refused(errno.EAGAIN, "until all NameNodes run the class"):
            root.call(operation, path, word="red")
    # The class of this write is not a feature here, but the write itself is.
    with refused(errno.EAGAIN, "the operation annotate has to wait"):
        root.call(Notes.to_annotate, "/b/f", note=Note("early"))
    with refused(errno.EXDEV, "same class"):
        root.mv("/a/f", "/b/g")

    greet(is_complete=True)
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
    cluster = Cluster(sim, [Inverses], members=3)
    assert cluster.root.call(Inverses.to_invert, number=2) == 0.5
    [leader] = [node for node in cluster.nodes if len(node.leads)]
    ballot = leader.leads.rows()
    leader.request.insert((leader.address, "ann", "session", 1, 1, "invert", "/", (0,)))
    sim.run(for_s=3)
    assert [letter.channel for letter in leader.dead_letter] == ["isolated_read"]
    assert leader.leads.rows() == ballot
    sim.close()
