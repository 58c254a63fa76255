"""Work on many names, chunks, leases or sessions goes in pieces, and has the same outcome as in one tick."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from bloompy.sim import Simulation
from bloompy_fs import LocalCluster
from bloompy_fs.common.session_names import session_name
from bloompy_fs.rules import pieces
from tests.fs.rules.metered import Metered
from tests.fs.rules.ticks import Watched
from tests.scale.growth import grown_ticks

ANN = session_name("s", "ann", ())
PARENTS: dict[str, Callable[[int], int]] = {
    "wide": lambda i: 0,
    "deep": lambda i: i,
    "binary": lambda i: i // 2,
    "random": lambda i: Random(i).randint(0, i),
}
"""For each shape of a tree: which of the earlier directories contains the next one."""


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "PIECE", 5)
    monkeypatch.setattr(pieces, "WALK_PIECE", 5)


def tree(shape: str, size: int) -> Metered:
    """Return a NameNode with `size` directories below /d, each with a file."""
    node = Metered()
    directories = [node.add_directory("d")]
    for i in range(size):
        directories.append(node.add_directory(f"d{i}", directories[PARENTS[shape](i)]))
        node.add_file("f", directories[-1])
    node.settle()
    return node


def assert_bounded(largest_tick: Callable[[int], int]) -> None:
    assert largest_tick(200) <= 1.5 * largest_tick(30)


@pytest.mark.slow
@pytest.mark.parametrize("shape", PARENTS)
def test_a_summary_goes_in_pieces(shape: str) -> None:
    def largest_tick(size: int) -> int:
        node = tree(shape, size)
        assert node.ask("summary", "/d", session=ANN) == ("", (size + 1, size, 10 * size, 30 * size, -1, -1, 0))
        assert len(node.namenode.held) == len(node.namenode.summary_walk) == len(node.namenode.walk_frontier) == 0
        return node.processor.largest_tick_rows

    assert_bounded(largest_tick)


def test_retries_of_a_summary_do_not_restart_it_and_walks_take_turns() -> None:
    node = tree("wide", 30)
    other = node.send("summary", "/")
    for _ in range(13):
        retried = node.send("summary", "/d", reqid=1)
        node.tick()
    assert (node.answers[retried][1][:2], node.answers[other][1][:2]) == ((31, 30), (32, 30))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "code"), [(("rm", "/d", True), "ENOENT"), (("chmod", "/d/d9", 0o700), "EACCES"), (("rm", "/d/d9", True), "")]
)
def test_a_summary_sees_changes_ahead_of_it(change: tuple[Any, ...], code: str) -> None:
    node = tree("wide", 30)
    request = node.send("summary", "/d", session=ANN)
    node.tick()
    node.ask(*change)
    assert node.answers[request][0] == code
    assert code or node.answers[request][1][:2] == (30, 29)
    assert not len(node.namenode.walk_frontier)


@pytest.mark.slow
@pytest.mark.parametrize("shape", ["wide", "deep"])
def test_one_sweep_clears_a_tree_in_pieces(shape: str) -> None:
    def largest_tick(size: int) -> int:
        node = tree(shape, size)
        node.ask("rm", "/d", True)
        rows = node.settle(1.0)
        assert len(node.namenode.inode) == len(node.namenode.fchunk) == 0
        return rows

    assert_bounded(largest_tick)


def test_a_removed_directory_goes_after_its_unfinished_file() -> None:
    node = Metered(unfinished_s=0.1, tend_s=0.1)
    for request in [("mkdir", "/d"), ("begin", "/d/f", 1), ("rm", "/d", True)]:
        node.ask(*request)
    for after_s in (0.2, 0.2, 1.0):
        node.settle(after_s)
    assert not len(node.namenode.inode)


@pytest.mark.slow
def test_no_request_reads_all_files_of_a_directory() -> None:
    requests = [
        ("stat", "/d"), ("summary", "/"), ("rm", "/d", False), ("rename", "/q", "/d", False, True), ("quota", "/d", 999, 10**6),
        ("quota", "/q", 999, 10**6), ("rename", "/d", "/q", True, False), ("chmod", "/q/d", 0o777), ("rm", "/q", True),
    ]  # fmt: skip

    def costs(size: int) -> list[tuple[str, int]]:
        node = Metered()
        node.add_directory("q")
        directory = node.add_directory("d")
        files = [node.add_file(f"f{i}", directory) for i in range(size)]
        node.namenode.unfinished.insert(*((fid,) for fid in files[:-1]))
        node.settle()
        return [(node.ask(*request)[0], node.processor.largest_tick_rows) for request in requests]

    assert costs(200) == costs(20)


@pytest.mark.slow
def test_sessions_leases_and_access_times_go_in_pieces() -> None:
    def largest_tick(size: int) -> int:
        node = Metered(hard_limit_s=5.0, unfinished_s=5.0, session_sweep_s=10.0, session_retention_s=5.0)
        namenode = node.namenode
        for i in range(size):
            fid = node.add_file(f"leased{i}", chunks=0)
            namenode.lease.insert((fid, fid, f"s{i}"))
            namenode.read_lately.insert((fid,))
            namenode.session.insert((f"s{i}", 1, 1.0))
            namenode.unfinished.insert((node.add_file(f"begun{i}", chunks=0),))
        node.settle()
        rows = max(node.settle(10.0), node.settle(10.0))
        assert len(namenode.open_file) == len(namenode.quiet) == 0
        assert all(session.seen < 0 for session in namenode.session)  # Only tombstones are left.
        assert len(namenode.inode) == len(namenode.accessed) == size
        return rows

    assert_bounded(largest_tick)


@pytest.mark.slow
def test_no_request_reads_all_chunks_of_a_file() -> None:
    def largest_ticks(chunks: int) -> dict[str, int]:
        node = Metered()
        node.add_file("f", chunks=chunks)
        node.settle()
        requests = [
            ("chunks", "/f", 5, 5), ("truncate", "/f", 10 * chunks - 15), ("append", "/f", "host", ()), ("setrep", "/f", 2),
            ("rename", "/f", "/g", False, False), ("rm", "/g", False),
        ]  # fmt: skip
        rows = {}
        for op, *arguments in requests:
            assert node.ask(op, *arguments)[0] == ""
            rows[op] = node.processor.largest_tick_rows
        assert (len(node.namenode.fchunk), len(node.namenode.wanted), len(node.namenode.still_read)) == (0, 0, chunks)
        return rows

    assert grown_ticks(largest_ticks, 300) == {}


def test_chunks_wait_for_their_inode_while_a_snapshot_is_installed() -> None:
    node = Metered()
    node.namenode.fchunk.insert(*((1, seq, 10 + seq, 10) for seq in range(300)))
    for _ in range(3):
        node.namenode.replacing.insert((1,))
        node.tick()
    assert len(node.namenode.fchunk) == 300


@pytest.mark.slow
def test_a_subclass_that_reads_chunks_sees_none_without_a_file() -> None:
    node = Metered(Watched)
    node.add_file("f", chunks=300)
    assert node.ask("rm", "/f", False) == ("", ())


@pytest.mark.slow
def test_replicas_count_and_clear_a_tree() -> None:
    partitions = 2
    sim = Simulation(trace=False)
    with LocalCluster(0, namenodes=3, partitions=partitions, sim=sim) as cluster:
        fs = cluster.client()
        fs.mkdir("/d")
        for i in range(7):
            fs.mkdir(f"/d/{i}")
        fs.open("/d/long", "wb").close()
        fid = fs.stat("/d/long").fid
        replicas = list(cluster.namenodes.values())
        sim.run(for_s=0.3)
        for replica in replicas:
            if fid in replica.by_id:
                replica.fchunk.insert(*((fid, seq, fid + partitions * (1_000 + seq), 10) for seq in range(300)))
        summary = fs.summary("/d")
        assert (summary.directories, summary.files, summary.length) == (8, 1, 3_000)
        fs.rm("/d", recursive=True)
        sim.must(lambda: not any(len(replica.inode) or len(replica.fchunk) for replica in replicas), within_s=5)
        sim.run(for_s=0.3)


@pytest.mark.slow
def test_a_change_under_a_quota_costs_the_same_in_a_large_tree() -> None:
    def costs(size: int) -> list[float]:
        node = tree("wide", size)
        node.ask("quota", "/d", 10**6, 10**6)
        rows: list[float] = []
        for request in [("rename", "/d/d1", "/d/d2", True, False), ("rm", "/d/d2", True), ("rm", "/d", True)]:
            assert node.ask(*request)[0] == ""
            rows.append(node.processor.largest_tick_rows)
        return rows

    small = costs(20)
    large = costs(200)
    assert all(many <= few for few, many in zip(small, large, strict=True)), (small, large)
