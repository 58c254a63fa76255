"""A NameNode in a plain `Node` draws its cluster id and its leap, like one from `namenode_server`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, Node, module
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy_fs import Client, DataNode, NameNode
from bloompy_fs.partitioned import PartitionedNameNode, ReplicatedPartition
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos import replicated
from tests.groups.served_groups import UNRECORDED

pytestmark = pytest.mark.slow

EARLIER = {"cluster_id": "cluster", "leap": 0}
"""The values with which earlier releases ran a plain node."""


class Subclass(NameNode):
    pass


class Outer(Bloom):
    names = module(NameNode)


SHAPES: dict[str, Callable[[str], Any]] = {
    "subclass": lambda address: Subclass(),
    "module": lambda address: Outer(),
    "replica": lambda address: ReplicatedNameNode(address, members=(address,)),
}


def id_and_epoch(shape: str, address: str, store: Path) -> tuple[str, int]:
    with Node(SHAPES[shape](address), address, store=store, limits=UNRECORDED) as node:
        names = node.program.names if shape == "module" else node.program
        wait_for(lambda: len(names.cluster) and len(names.gap), "the start")
        return names.cluster[()].id, names.epoch[()].n


@pytest.mark.parametrize("shape", SHAPES)
def test_a_mistyped_store_is_another_cluster(shape: str, tmp_path: Path) -> None:
    [address] = free_addresses(1)
    first_id, first_epoch = id_and_epoch(shape, address, tmp_path / "names.db")
    other_id, other_epoch = id_and_epoch(shape, address, tmp_path / "nmaes.db")
    assert first_id != other_id
    assert first_epoch != other_epoch


def test_a_group_from_replicated_leaps_at_each_start(tmp_path: Path) -> None:
    [address] = free_addresses(1)
    group = replicated(NameNode)
    for starts in (1, 2):
        with Node(group(address), address, store=tmp_path / "names.db", limits=UNRECORDED) as node, Client(address, timeout_s=60) as client:
            client.mkdir(f"/{starts}")
            assert len(node.program.gap) == starts
            assert node.program.cluster[()].id != EARLIER["cluster_id"]


@pytest.mark.parametrize("program", [PartitionedNameNode, ReplicatedPartition])
def test_only_the_partitions_of_one_cluster_share_an_id(program: Any, tmp_path: Path) -> None:
    def drawn_id(partition: int, *members: str) -> str:
        return Node(program(partition=partition, partitions=tuple(zip(members))), store=tmp_path / "names.db").program.cluster_id

    assert drawn_id(0, "a:1", "b:1") == drawn_id(1, "a:1", "b:1") != drawn_id(0, "a:1", "c:1")


def test_without_a_store_a_namenode_keeps_its_datanodes_but_reuses_no_id() -> None:
    first, second = (Node(NameNode()).program for _ in range(2))
    assert first.cluster_id == second.cluster_id
    assert first.leap != second.leap


def test_a_datanode_gets_an_incarnation() -> None:
    assert Node(DataNode()).program.incarnation > DataNode().incarnation


@pytest.mark.parametrize("replicas", [1, 3])
def test_earlier_stores_keep_their_id_and_files_through_a_rolling_restart(replicas: int, tmp_path: Path) -> None:
    members = tuple(free_addresses(replicas))

    def start(member: str, **params: Any) -> Node[Any]:
        program = ReplicatedNameNode(member, members=members, **params) if replicas > 1 else NameNode(**params)
        return stack.enter_context(Node(program, member, store=tmp_path / f"{members.index(member)}.db", limits=UNRECORDED))

    with ExitStack() as stack:
        nodes = [start(member, **EARLIER) for member in members]
        client = stack.enter_context(Client(",".join(members), timeout_s=60))
        for number, member in enumerate(members):
            client.mkdir(f"/{number}")
            nodes[number].stop()
            nodes[number] = start(member)
        assert len(client.ls("/")) == replicas
        wait_for(lambda: all(len(node.program.gap) for node in nodes), "a leap")
        assert {node.program.cluster[()].id for node in nodes} == {"cluster"}
