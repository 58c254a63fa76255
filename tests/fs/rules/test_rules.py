"""What the stories cannot say: rules under many requests at once, odd names, chance."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy_fs.common.internal_proposals import OWN_SESSIONS
from bloompy_fs.common.two_phase_messages import STEPS
from bloompy_fs.placement import home_of, partition_of
from tests.fs.rules.story_runner import Told, ToldPartition
from tests.fs.rules.ticks import Stepped

# -- requests


@pytest.mark.slow
@pytest.mark.parametrize("session", [*sorted(OWN_SESSIONS), "s" * 1_000])
def test_clients_cannot_speak_for_a_namenode_nor_under_endless_names(session: str) -> None:
    stepped = Stepped()
    assert stepped.outcome("create", "/f", 1, session=session) == ("EINVAL", ())
    assert not len(stepped.namenode.inode)


@pytest.mark.parametrize(
    ("code", "op", "path", "args"),
    [
        ("EINVAL", "mkdir", "/a\0b", ()),
        ("EINVAL", "mkdir", "/\ud800", ()),
        ("ENAMETOOLONG", "mkdir", "/" + "x" * 256, ()),
        ("ENAMETOOLONG", "mkdir", "/x" * 2_100, ()),
        ("EINVAL", "commit", "/a", (1, 5, ("d" * 1_000,))),
        ("EINVAL", "addchunk", "/a", ("h" * 1_000, ())),
        ("EINVAL", "addchunk", "/a", ("h", ("d",) * 600)),
    ],
)
def test_what_is_odd_or_endless_changes_nothing(code: str, op: str, path: str, args: tuple[Any, ...]) -> None:
    stepped = Stepped()
    assert stepped.outcome(op, path, *args) == (code, ())
    assert not len(stepped.namenode.reached)


def test_a_large_batch_that_can_commute_is_applied_in_one_tick() -> None:
    stepped = Stepped()
    for i in range(500):
        stepped.send("s", "create", f"/{i}", 1)
    stepped.tick()
    stepped.tick()
    assert len(stepped.responses) == 500
    assert sorted(row.fid for row in stepped.namenode.inode) == list(range(1, 501))


def test_a_chain_of_dependent_writes_in_one_batch_is_applied_in_order() -> None:
    stepped = Stepped()
    for depth in range(1, 20):
        stepped.send("s", "mkdir", "/d" * depth)
    stepped.settle()
    assert ("/d" * 19) in stepped.namenode.fqpath


def test_heartbeats_recompute_no_view_of_chunks() -> None:
    cluster = Told()
    cluster.do("file", "/f", 1, "d0")
    cluster.beat("d1")
    cluster.tick()
    cluster.beat("d1")
    tick = cluster.tick()
    assert not {"hold", "copies", "short", "wanted", "holders"} & (set(tick.inserted) | set(tick.deleted))


# -- where the replicas of a new chunk go

RACKS = {"/a": 3, "/b": 3, "/c": 2}


def placed(racks: dict[str, int], replication: int, writer: str, files: int = 20) -> list[list[str]]:
    """The DataNodes chosen for each of some files, called by rack and number, such as "/a0"."""
    stepped = Stepped()
    for rack, count in racks.items():
        for i in range(count):
            stepped.beat(f"{rack}{i}", rack=rack)
    stepped.settle()
    for i in range(files):
        stepped.ask("create", f"/{i}", replication)
    return [[node for node, _ in stepped.ask("addchunk", f"/{i}", writer, ())[1]] for i in range(files)]


def racks_of(nodes: list[str]) -> list[str]:
    return [node[:2] for node in nodes]


def test_a_copy_at_the_writer_two_on_another_rack_and_the_rest_spread() -> None:
    for chain in placed(RACKS, 6, "/a1"):
        first, second, third, *others = racks_of(chain)
        assert (chain[0], first != second == third, len(set(chain))) == ("/a1", True, 6)
        assert {*others} == {"/a", "/b", "/c"} or second == "/c"  # which has no third one


@pytest.mark.slow
def test_a_writer_elsewhere_gets_any_datanodes_on_two_racks() -> None:
    chains = placed(RACKS, 3, "nowhere", files=40)
    assert {chain[0] for chain in chains} == {f"{name}{i}" for name, count in RACKS.items() for i in range(count)}
    assert all(len({*racks_of(chain)}) == 2 for chain in chains)


@pytest.mark.slow
@pytest.mark.parametrize(("racks", "count"), [({"/a": 4}, 3), ({"/a": 1, "/b": 1}, 2), ({"/a": 2, "/b": 1}, 3), ({"/a": 1}, 1)])
def test_where_racks_lack_any_datanode_does(racks: dict[str, int], count: int) -> None:
    for chain in placed(racks, 3, "/a0", files=5):
        assert (chain[0], len(set(chain)), {*racks_of(chain)}) == ("/a0", count, set(racks))


def test_two_datanodes_of_one_machine_do_not_get_the_same_chunk_if_others_are_there() -> None:
    stepped = Stepped()
    for name in ("x0", "x1", "y0", "y1"):
        stepped.beat(name, host=name[0])
    stepped.settle()
    for i in range(10):
        stepped.ask("create", f"/{i}", 2)
        _, chain = stepped.ask("addchunk", f"/{i}", "x", ())
        assert [node[0] for node, _ in chain] == ["x", "y"]


# -- partitions


def test_the_files_of_a_directory_are_where_its_number_says() -> None:
    assert [partition_of(fid, 3) for fid in range(12)] == [2, 0, 1, 1, 2, 0, 0, 2, 1, 0, 2, 2]
    assert [home_of(chunk, 3) for chunk in range(5)] == [0, 1, 2, 0, 1]


def test_nobody_is_told_that_a_transaction_has_ended_that_is_yet_to_come() -> None:
    told = ToldPartition(number=0, partitions=3)
    wanted = [("create", "/b/x", (1,)), ("mkdir", "/b/x", ()), ("mkdir", "/b/y", ()), ("mkdir", "/c/z", ())]  # the second waits for the first
    told.program.request.insert(*(("p0", "c", f"s{i}", 1, 1, *request) for i, request in enumerate(wanted)))
    sent = [row for _ in range(3) for row in told.program.tick(0.0).sent.get("instruct", ())]
    under_way = {number // STEPS for _, number, *_ in sent}
    assert len(under_way) == 3
    assert max(oldest for _, _, oldest, *_ in sent) <= min(under_way)
