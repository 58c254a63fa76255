"""Shrinking and the blame of lost messages try their candidates in an order that does not depend on Python's hash seed.

Each test has so many names that a set would almost never have the expected order.
"""

from bloompy import Bloom, channel, rule, table
from bloompy.search.running import Plan, run_once
from bloompy.search.shrinking import _Shrinker
from bloompy.sim import Decision, Schedule
from bloompy.sim.lost_message_blame import _scanned_collections
from tests.sim.programs import Ping


def test_shrinking_isolates_nodes_in_the_order_of_their_names():
    receivers = list("bcdefgh")

    def test(sim):
        sim.add(Ping, "a").put.insert(*[(receiver, "hello") for receiver in receivers])
        nodes = [sim.add(Ping, receiver) for receiver in receivers]
        sim.settle()
        assert any(len(node.got) for node in nodes)

    drops = tuple(Decision("drop", ("a", receiver, 1), True) for receiver in receivers)
    shrinker = _Shrinker(test, run_once(test, Plan(seed=0, schedule=Schedule(drops))), max_runs=10, deadline=float("inf"))
    assert shrinker.repeats()
    sides = [partition.value[2] for partition in shrinker._partitions_covering(drops)]
    assert sides[-8:] == [[node] for node in "abcdefgh"]


class Joining(Bloom):
    sixth = channel("@to, key")
    fifth = channel("@to, key")
    fourth = channel("@to, key")
    third = channel("@to, key")
    second = channel("@to, key")
    first = channel("@to, key")
    joined = table("key")

    @rule
    def join(self):
        self.joined <= (a.key for a in self.first for b in self.second for c in self.third
                        for d in self.fourth for e in self.fifth for f in self.sixth for g in self.first)  # fmt: skip


def test_blame_looks_at_collections_in_the_order_of_the_rule():
    [join] = Joining().program_ir.rules
    assert list(_scanned_collections(join)) == ["first", "second", "third", "fourth", "fifth", "sixth"]
