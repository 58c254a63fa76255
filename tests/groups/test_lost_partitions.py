"""A partition without replicas does not serve from an empty store, or with rows that now belong elsewhere."""

from __future__ import annotations

from dataclasses import field, make_dataclass

import pytest

from bloompy import Bloom, rule, scratch, table
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import GroupMismatch, StoreError
from bloompy.runtime.stores import MemoryStore
from bloompy.stages import partitioned
from bloompy.values.partition_hash import partition_of
from bloompy_paxos import replicated
from tests.groups.served_groups import ITEMS, Group
from tests.groups.served_programs import LOG, Split

pytestmark = pytest.mark.slow


@pytest.fixture
def group(tmp_path):
    """Four running partitions. The third is not a neighbour of the first, with which all compare their keys."""
    with Group.new(tmp_path / "group", partitions=4) as running:
        running.start(Split)
        running.fill()
        wait_for(lambda: all(len(node._driver.gate.started()) == 3 for node in running.nodes.values()), "the names of the stores")
        yield running


def test_an_empty_store_is_refused_until_it_is_adopted(group):
    member = group.members[2]
    for _ in range(2):
        group.stop(member)
        group.store_of(member).unlink()
        for store in (group.store_of(member), MemoryStore()):
            with pytest.raises(StoreError, match=f"partition 3 at {member} has lost its store(.|\n)*--adopt"):
                group.start(Split, member, store=store)
        assert not group.store_of(member).exists()
        group.start(Split, member, adopt=True)
        group.stop(member)
        group.start(Split, member)
    group.fill()
    assert group.items() == ITEMS


def test_an_empty_store_that_starts_first_stops_when_a_neighbour_returns(group, tmp_path):
    first, second, member, last = group.members
    group.stop()
    group.start(Split, member, store=tmp_path / "unmounted.db")
    group.start(Split, first, second, last)
    wait_for(lambda: group.nodes[member].state != "running", "the partition to stop")
    with pytest.raises(StoreError, match="has lost its store"):
        group.stop(member)
    with pytest.raises(StoreError, match="has lost its store"):
        group.start(Split, member, store=tmp_path / "unmounted.db")
    group.start(Split, member)
    assert group.items() == ITEMS


def seats(has_replicas, *more_fields):
    """Return a class of keys, and a program that it partitions."""
    Seat = make_dataclass("Seat", [("number", int), *more_fields], frozen=True)  # noqa: N806 - a class

    class Seats(Bloom):
        sold = table("seat: Seat", durable=True)
        taken = scratch("seat")

        @rule
        def taking(self):
            self.taken <= self.sold

    return Seat, partitioned(replicated(Seats, **LOG) if has_replicas else Seats, by="sold.seat")


@pytest.mark.parametrize("has_replicas", [False, True])
def test_a_new_field_in_the_class_of_the_key_is_refused_if_it_moves_rows(tmp_path, has_replicas):
    seat, program = seats(has_replicas)
    rows = [(seat(number),) for number in range(40) if partition_of(seat(number), 2) == 0]
    with Group.new(tmp_path / "group", partitions=2) as group:
        member = group.members[0]
        group.start(program, member)
        group.nodes[member].program.sold.insert(*rows)
        group.stop()
        with pytest.raises(GroupMismatch, match=r"the class of sold\.seat has changed(.|\n)*repartition"):
            group.start(seats(has_replicas, ("hall", str, "main"))[1], member)
        group.start(seats(has_replicas, ("hall", str, field(default="main", compare=False)))[1], member)
        wait_for(lambda: len(group.nodes[member].program.sold) == len(rows), "the rows")
