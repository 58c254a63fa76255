"""Deaths, repairs and surveys of more chunks than one tick handles: the results are right, and no tick grows with the chunks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest

from bloompy import rule, scratch
from bloompy_fs import NameNode, ZonedNameNode
from bloompy_fs.rules import copying, purging, replica_counts, replication
from bloompy_fs.rules.wings import histories, patrol, surveys
from tests.fs.rules.many_chunks import ROUND_S, ManyChunks

pytestmark = pytest.mark.slow

PIECE = 10


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (purging, replica_counts, copying, replication):
        monkeypatch.setattr(module, "REPLICA_PIECE", PIECE)
    monkeypatch.setattr(surveys, "SURVEY_PIECE", PIECE)
    monkeypatch.setattr(patrol, "DRAWER", 3 * PIECE)
    monkeypatch.setattr(histories, "ORPHAN_BATCH", 3 * PIECE)


class OnlyRackA(ZonedNameNode):
    @rule
    def confine_everything(self):
        self.zone <= ((d.rack, d.node) for d in self.located)
        self.confined <= [(0, "/a")]


# -- events, each with the check of its result


def two_deaths(chunks: int, **options: Any) -> ManyChunks:
    cluster = ManyChunks(5, **options)
    cluster.add_files(chunks, 3, "d0 d1 d2")
    del cluster.alive["d0"], cluster.alive["d1"]
    cluster.rounds(5)
    assert cluster.replica_counts() == {3: chunks}
    assert len(cluster.orders) == 2 * chunks
    return cluster


def two_deaths_in_a_zone(chunks: int) -> ManyChunks:
    return two_deaths(chunks, program=OnlyRackA)


def restart_with_half_the_chunks(chunks: int) -> ManyChunks:
    cluster = ManyChunks(1)
    kept = cluster.add_files(chunks, 1, "d0")[::2]
    cluster.alive["d0"] = 2
    cluster.beat()
    cluster.tick()
    for first in range(0, len(kept), PIECE):
        cluster.report("d0", kept[first : first + PIECE])
        cluster.tick()
    cluster.settle()
    assert cluster.namenode.hold.rows() == {(chunk, "d0", "d0:2", "d0") for chunk in kept}
    return cluster


def decommissioning_and_its_end(chunks: int) -> ManyChunks:
    cluster = ManyChunks(3)
    cluster.add_files(chunks, 2, "d0 d1")
    cluster.ask("decommission", "/", "d0", True)
    while cluster.tick():
        assert "d0" not in cluster.namenode.free_to_go
    cluster.rounds(3)
    assert "d0" in cluster.namenode.free_to_go
    assert cluster.replica_counts() == {3: chunks}
    cluster.ask("decommission", "/", "d0", False)
    cluster.rounds(3)
    assert cluster.replica_counts() == {2: chunks}
    return cluster


def new_datanode(chunks: int) -> ManyChunks:
    cluster = ManyChunks(1)
    cluster.add_files(chunks, 2, "d0")
    cluster.rounds(3)
    cluster.alive["d1"] = 1
    cluster.rounds(2)
    assert cluster.replica_counts() == {2: chunks}
    return cluster


def new_rack(chunks: int) -> ManyChunks:
    cluster = ManyChunks(2)
    cluster.add_files(chunks, 2, "d0 d1")
    cluster.alive["d2"] = 1
    cluster.racks["d2"] = "/b"
    cluster.rounds(4)
    assert cluster.stored["d2"]
    assert cluster.replica_counts() == {2: chunks}
    return cluster


def corrupt_disk(chunks: int) -> ManyChunks:
    cluster = ManyChunks(2)
    cluster.add_replicas("d1", cluster.add_files(chunks, 2, "d0"), "corrupt")
    cluster.rounds(4)
    assert cluster.replica_counts() == {2: chunks}
    return cluster


def lost_orders(chunks: int, with_failover: bool = False) -> ManyChunks:
    cluster = ManyChunks(2)
    cluster.add_files(chunks, 1, "d0 d1")
    cluster.obeys = False
    cluster.rounds(1)
    cluster.obeys = True
    if with_failover:
        cluster.namenode.epoch.upsert((99,))
    cluster.rounds(4)
    assert cluster.replica_counts() == {1: chunks}
    assert not len(cluster.namenode.condemned)
    return cluster


def lost_orders_and_a_failover(chunks: int) -> ManyChunks:
    return lost_orders(chunks, with_failover=True)


def garbage_and_orphans(chunks: int) -> ManyChunks:
    cluster = ManyChunks(1)
    cluster.namenode.gap.insert((0, chunks))
    cluster.add_replicas("d0", range(1, 2 * chunks))
    cluster.namenode.gap.insert((10 * chunks, 11 * chunks))
    cluster.rounds(2)
    assert cluster.stored["d0"] == set(range(1, chunks + 1))
    cluster.ask("disown", "/")
    cluster.rounds(3)
    assert not cluster.stored["d0"]
    return cluster


def rename_and_setrep_of_a_long_file(chunks: int) -> ManyChunks:
    cluster = ManyChunks(2)
    cluster.add_files(1, 1, "d0", chunks_each=chunks)
    cluster.ask("rename", "/10", "/long", False, False)
    cluster.ask("setrep", "/long", 2)
    cluster.rounds(3)
    assert cluster.replica_counts() == {2: chunks}
    return cluster


def fsck_in_pages(chunks: int) -> ManyChunks:
    cluster = ManyChunks(2, propagation_s=1e9)
    short = cluster.add_files(chunks // 3, 2, "d0", chunks_each=3)
    cluster.add_replicas("d1", short[::3], "corrupt")
    [lost] = cluster.add_files(1, 1, "")
    findings = [*cluster.ask("fsck", "/", "/", "", PIECE)]
    while page := cluster.ask("fsck", "/", "/", findings[-1][0], PIECE):
        findings += page
    assert findings == sorted([(f"/{lost - 1}", 1, 1, 0, False), *((f"/{chunk - 1}", 3, 0, 1, False) for chunk in short[::3])])
    assert len(cluster.namenode.surveyed_file) == len(findings), "all pages come from one survey"
    assert cluster.ask("short", "/", "", PIECE, True) == ((f"/{lost - 1}", 1, 1),)
    cluster.rounds(6)
    assert not len(cluster.namenode.surveyed_file)
    return cluster


EVENTS = [
    two_deaths, two_deaths_in_a_zone, restart_with_half_the_chunks, decommissioning_and_its_end, new_datanode, new_rack, corrupt_disk,
    lost_orders, lost_orders_and_a_failover, garbage_and_orphans, rename_and_setrep_of_a_long_file, fsck_in_pages,
]  # fmt: skip


@pytest.mark.parametrize("event", EVENTS)
def test_the_largest_tick_does_not_grow_with_the_chunks(event: Callable[[int], ManyChunks]) -> None:
    few, many = (event(chunks).processor.largest_tick_rows for chunks in (60, 400))
    assert many < 1.25 * few


# -- between the pieces


@pytest.mark.parametrize("cause", ["death", "restart", "decommissioning", "setrep"])
def test_no_replica_is_deleted_for_a_surplus_that_is_only_still_counted(cause: str) -> None:
    cluster = ManyChunks(2, retention_s=2.0)
    cluster.add_files(1, 1, "d0 d1", chunks_each=8 * PIECE)
    if cause == "death":
        del cluster.alive["d0"]
    elif cause == "restart":
        cluster.alive["d0"] = 2
    elif cause == "decommissioning":
        cluster.ask("decommission", "/", "d0", True)
    else:
        cluster.ask("setrep", "/10", 2)
    for _ in range(15):
        cluster.beat(ROUND_S)
    assert cluster.orders == []


def test_a_datanode_that_is_being_purged_is_named_to_no_client() -> None:
    cluster = ManyChunks(2)
    last = cluster.add_files(10 * PIECE, 2, "d0 d1")[-1]
    path = f"/{last - 1}"
    del cluster.alive["d0"]
    cluster.beat(2 * ROUND_S)
    assert cluster.ask("locations", path, last) == cluster.ask("chunks", path, 0, 1)[-1][0][-1] == (("d1", "d1:1", "d1"),)
    assert "d0" not in cluster.namenode.datanode
    assert ("d0", last) in cluster.namenode.hb_chunk


def test_a_second_restart_voids_the_reports_that_wait_for_a_purge() -> None:
    cluster = ManyChunks(1)
    chunks = cluster.add_files(10 * PIECE, 1, "d0")
    for incarnation, reported in ((2, chunks[:30]), (3, chunks[-2:])):
        cluster.alive["d0"] = incarnation
        cluster.beat()
        cluster.tick()
        cluster.report("d0", reported)
        cluster.tick()
    cluster.report("d0", chunks[-1:], "gone")
    cluster.settle()
    assert [replica.chunk for replica in cluster.namenode.hb_chunk] == [chunks[-2]]
    assert not len(cluster.namenode.deferred_report)


class WatchesFactors(NameNode):
    wanted_factor = scratch("replication")

    @rule
    def watch_factors(self):
        self.wanted_factor <= (w.replication for w in self.wanted)


def test_the_rules_of_a_user_never_see_half_a_setrep() -> None:
    cluster = ManyChunks(1, WatchesFactors)
    cluster.add_files(1, 1, "d0", chunks_each=5 * PIECE)
    cluster.ask("setrep", "/10", 2)
    cluster.tick()
    assert cluster.namenode.wanted_factor.rows() == {(2,)}


def test_a_long_survey_hides_what_the_user_may_not_list() -> None:
    cluster = ManyChunks(1)
    cluster.add_files(3 * PIECE, 2, "d0")
    assert len(cluster.ask("fsck", "/", "/", "", 100, session="1:ann:staff")) == 3 * PIECE
    cluster.ask("chmod", "/", 0o711)
    assert cluster.ask("fsck", "/", "/", "", 100, session="1:ann:staff") == ()


# -- the order of repairs


def test_last_copies_come_first() -> None:
    cluster = ManyChunks(3, streams_per_source=2)
    cluster.add_files(10 * PIECE, 3, "d0 d1")
    last_copies = cluster.add_files(2 * PIECE, 2, "d0")
    cluster.rounds(2)
    assert [chunk for source, _, chunk, _ in cluster.orders if source == "d0"][: 2 * PIECE] == last_copies


def test_chunks_that_cannot_be_repaired_hold_up_no_others() -> None:
    cluster = ManyChunks(3, order_timeout_s=4.0)
    cluster.add_files(10 * PIECE, 2, "")
    cluster.add_files(10 * PIECE, 4, "d0 d1 d2")
    [repairable] = cluster.add_files(1, 4, "d0 d1")
    cluster.obeys = False
    cluster.rounds(4)
    assert [order[1:] for order in cluster.orders] == 2 * [("copy", repairable, "d2")]


@pytest.mark.parametrize("datanodes", [10, 40])
def test_all_datanodes_are_targets_and_all_holders_are_sources(datanodes: int) -> None:
    cluster = ManyChunks(datanodes)
    cluster.add_files(8 * datanodes, 3, "d0 d1")
    cluster.rounds(2)
    sources = Counter(source for source, *_ in cluster.orders)
    assert min(sources["d0"], sources["d1"]) > 3 * datanodes
    assert len({target for *_, target in cluster.orders}) >= 0.9 * (datanodes - 2)
