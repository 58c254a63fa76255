"""Each tick compares what its rules can reach. That must not include bloompy's own code, or what that code refers to."""

import sys

import pytest

from bloompy import std
from bloompy.program import machine_of
from bloompy_fs.partitioned import PartitionedNameNode

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("program_class", [std.VersionedStore, std.HashRing], ids=lambda program_class: program_class.__name__)
def test_only_the_functions_of_std_are_watched(program_class):
    program = program_class()
    program.tick()
    watch = machine_of(program).evaluator._state.backlog.watch
    assert watch._functions
    assert {function.__module__ for function in watch._functions if not function.__module__.startswith("bloompy.std.")} == set()
    assert not any(snapshot.container is sys.modules for snapshot in watch._contents)


def test_a_partition_does_not_watch_the_descriptions_of_all_operations():
    """They have two thousand attributes. Comparing these takes longer than the rules of a tick."""
    program = PartitionedNameNode("p0", partition=0, partitions=(("p0",), ("p1",)))
    program.tick()
    watch = machine_of(program).evaluator._state.backlog.watch
    assert len(watch._values) < 200
    assert len(watch._contents) < 10
