"""A durable lattice is copied and encoded whenever it grows, but that takes no step of Python for each plain element."""

from functools import partial

import msgspec
import pytest

from bloompy.errors import WireError
from bloompy.lattices import Bag, Map
from bloompy.runtime.transports.value_codec import pack
from bloompy.sim import Simulation
from tests.engine.text_programs import written
from tests.growth.measuring import cost_of, excess, least

KINDS = {"set": frozenset, "map": lambda elements: Map(dict.fromkeys(elements, 2)), "bag": lambda elements: Bag(dict.fromkeys(elements, 2))}


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_the_old_elements_take_no_steps(kind):
    def cost_at(size):
        sim = Simulation(trace=False)
        node = sim.add(written(f"whole = lattice.l{kind}(durable=True)"), "a")

        def add(*elements):
            node.whole.insert(KINDS[kind](elements))
            sim.settle()

        add(*range(size))
        return least(cost_of(partial(add, name), with_memory=False) for name in "abc")

    assert excess(cost_at, 100, degree=0) == {}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("other", [7, 2**64 - 1, 2**64, -(2**63), -(2**63) - 1, (1, "a"), frozenset("ab")])
def test_the_members_are_sorted_by_their_own_encodings(kind, other):
    elements = [300, -1, "b", "a", b"a", 0.5, None, True, other]
    members = elements if kind == "set" else [(element, 2) for element in elements]
    encoded = sorted(msgspec.msgpack.encode(pack(member)) for member in members)
    assert bytes(pack(KINDS[kind](elements)).data) == b"\x99" + b"".join(encoded)


def test_the_pairs_of_a_map_count_as_a_level_of_nesting():
    assert pack(frozenset({1}), depth=1)
    assert pack(Map({1: 1}), depth=2)
    with pytest.raises(WireError, match="nested deeper"):
        pack(Map({1: 1}), depth=1)
