"""A slash and a semicolon both separate partitions, and stores do not depend on which one the user has written."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from bloompy import Node
from bloompy.commands.serving.group_directory import checked_layout
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import UsageError
from bloompy_fs.common.namenode_addresses import groups
from tests.groups.shared_classes import partitioned
from tests.groups.test_calls import Counter, Counters, Wire


@pytest.mark.parametrize("parse", [checked_layout, groups])
@pytest.mark.parametrize("separators", ["//", ";;", "/;", ";/"])
def test_groups_and_namenodes_take_both(parse, separators):
    assert parse("a:1,b:1{}[::1]:2{}c:1,d:1".format(*separators)) == (("a:1", "b:1"), ("[::1]:2",), ("c:1", "d:1"))


@pytest.mark.parametrize("text", ["a:1/books", "a:1/b:1/books", "fs://a:1/b:1", "a:1//b:1", "a:1/a:1"])
def test_a_path_is_not_a_partition(text):
    with pytest.raises(UsageError, match="not an address of NameNodes"):
        groups(text)


@pytest.mark.slow
@pytest.mark.parametrize("program", [Counter, Counters], ids=["plain", "replicated"])
def test_members_and_clients_may_differ_and_change_at_a_restart(program, tmp_path):
    members = free_addresses(2)
    for separators in ("/;", ";/"):
        with ExitStack() as stack:
            for number, member in enumerate(members):
                instance = partitioned(program, by="add.key")(me=separators[number].join(members))
                stack.enter_context(Node(instance, member, store=tmp_path / f"{number}.db" if program is Counters else None))
                assert instance.me == "/".join(members)
            client = stack.enter_context(Node(Wire()))
            for times, separator in enumerate(separators, 1):
                for key in range(4):
                    request = (separator.join(members), client.address, f"{separators} {key}", 0)
                    assert client.call_sync("add", request, reply="added", timeout_s=60).times == times
