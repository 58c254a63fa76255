"""The replicas of a `ReplicatedStore` converge even if they have accepted values of different types for a key."""

from itertools import product

import pytest

from bloompy.errors import InvariantViolation
from bloompy.lattices import Bag, Map
from bloompy.sim import Simulation
from bloompy.std import ReplicatedStore
from bloompy.std.mixed_values import ByType

VALUES = [
    True, 5, 7.5, "5", b"5", (1,), (True, "a"), (1, 2), (2,), ("a",), (1, frozenset("a")), (1, frozenset("b")), (1, frozenset("ab")),
    frozenset("a"), frozenset("b"), Bag("aa"), Map({"a": 5, "b": 1}), Map({"a": "5"}), Map({"a": Map({"b": 1})}),
]


@pytest.mark.slow
def test_all_values_form_a_lattice():
    merge = ByType.merge
    for a, b in product(VALUES, repeat=2):
        assert merge(a, b) == merge(b, a) == merge(merge(a, b), a)
        assert all(merge(merge(a, b), c) == merge(a, merge(b, c)) for c in VALUES)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "second", "merged"),
    [(5, "5", "5"), (frozenset("a"), True, frozenset("a")), (Map({"a": 5, "b": 1}), Map({"a": "5"}), Map({"a": "5", "b": 1}))],
)
def test_replicas_converge_after_a_partition(first, second, merged):
    sim = Simulation()
    replicas = [sim.add(ReplicatedStore, name) for name in "ab"]
    sim.partition({"a"}, {"b"})
    for node, value in zip(replicas, (first, second), strict=True):
        node.join.insert("a", "b")
        node.put.insert((1, "key", value))
    sim.run(for_s=1)
    sim.heal()
    sim.run(for_s=3)
    assert [node.store["key"].value for node in replicas] == [merged, merged]


def test_a_replica_rejects_a_put_of_another_type_than_it_has():
    store = ReplicatedStore()
    store.store.insert(("key", 5))
    store.tick()
    store.put.insert((1, "key", "5"))
    with pytest.raises(InvariantViolation, match="keep_the_type.*stored=5"):
        store.tick()
