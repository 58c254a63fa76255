"""An operator brings a machine with a new disk back into its group, with real nodes and the commands that the hints name."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import GroupMismatch, StoreError
from tests.groups import served_programs as programs
from tests.groups.served_groups import ITEMS, Group, refused, status_of
from tests.paxos.backups.disasters import done

pytestmark = pytest.mark.slow


def take_disk(group: Group, member: str, into: Path) -> Path:
    """Stop a member, and move its store into a new directory. Return the path of the old store."""
    group.stop(member)
    store = group.store_of(member)
    into.mkdir()
    for path in store.parent.glob(f"{store.name}*"):
        shutil.move(path, into)
    return into / store.name


def commands_in(hint: str) -> list[list[str]]:
    return [command.split() for command in re.findall(r"`bloompy (group [^`]*)`", hint)]


def wait_until_all_have_met(group: Group, count: int) -> None:
    wait_for(lambda: all(len(node._driver.gate.started()) == count for node in group.nodes.values()), "the first input of each member")


def test_a_member_of_a_partition_gets_a_new_disk_twice(tmp_path: Path) -> None:
    with Group.new(tmp_path / "group", partitions=2, replicas=3) as group:
        *_, lost, second, third = group.members
        at = ("--group", group.address)
        group.start(programs.Both)
        group.fill()
        wait_until_all_have_met(group, 3)

        first_disk = take_disk(group, lost, tmp_path / "first")
        assert f"--listen {lost} --joins 2 " in refused("group", "add", lost, *at)
        with pytest.raises(GroupMismatch, match="give --joins 2"):
            group.start(programs.Both, lost, joins=1)
        with pytest.raises(StoreError, match="has had a store before") as refusal:
            group.start(programs.Both, lost)
        remove, add = commands_in(refusal.value.hint)
        done(*remove)
        group.start(programs.Both, lost)
        done(*add)
        group.stop(second)
        group.fill(dict.fromkeys(ITEMS, 100))
        group.start(programs.Both, second)

        # This time, the new store starts while its address is still a member.
        take_disk(group, lost, tmp_path / "second")
        group.start(programs.Both, lost, joins=2)
        wait_for(lambda: status_of(group.address)[lost]["role"] == "new store", "the status of the new store")
        assert f"{lost} has a new store" in refused("group", "remove", second, *at)
        [remove] = commands_in(refused(*add))
        done(*remove)
        done(*add)
        group.stop(lost, third)
        group.start(programs.Both, lost)
        assert group.items() == dict.fromkeys(ITEMS, 100)
        group.start(programs.Both, third)

        group.stop(lost)
        group.start(programs.Both, lost, store=first_disk)
        wait_for(lambda: group.nodes[lost].state != "running", "the first disk to stop")
        with pytest.raises(StoreError, match="forgotten its votes"):
            group.stop(lost)


def test_the_only_first_member_joins_again_and_founds_no_group_of_its_own(tmp_path: Path) -> None:
    with Group.new(tmp_path / "group") as group:
        lost = group.address
        at = ("--group", lost)
        group.start(programs.Replicated)
        group.fill()
        for new in free_addresses(2, but=[lost]):
            group.start(programs.Replicated, new, joins=1)
            done("group", "add", new, *at)
        take_disk(group, lost, tmp_path / "old")
        group.start(programs.Replicated, lost, joins=1)
        group.stop(lost)
        group.start(programs.Replicated, lost)  # The store remembers that it joins.
        wait_for(lambda: len(status_of(lost)) == 3, "the new store to hear of the members")
        done("group", "remove", lost, *at)
        done("group", "add", lost, *at)
        group.stop(new)
        assert group.items() == ITEMS


def test_a_first_member_joins_without_the_other_first_members_only_with_adopt(tmp_path: Path) -> None:
    with Group.new(tmp_path, replicas=3) as group:
        member = group.members[0]
        with pytest.raises(GroupMismatch, match="a new group needs no --joins"):
            group.start(programs.Replicated, member, joins=1)
        group.start(programs.Replicated, member, joins=1, adopt=True)
        wait_for(lambda: status_of(group.address)[member]["role"] == "new store", "the status of the new store")
