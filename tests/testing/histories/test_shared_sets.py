"""The states of `models.elements` behave as frozensets do, at every size."""

import random
from functools import reduce

import pytest

from bloompy.testing.histories.shared_sets import toggled

pytestmark = pytest.mark.slow


class Colliding(int):
    def __hash__(self):
        return 1


@pytest.mark.parametrize(("make", "count"), [(int, 300), (str, 40), (Colliding, 40)])
def test_sets_with_the_same_elements_are_equal_however_they_were_built(make, count):
    chance = random.Random(1)
    elements = [make(number) for number in range(count)]
    shared, plain = frozenset(), set()
    for step, element in enumerate([*elements, *chance.choices(elements, k=count), *elements]):
        earlier, shared = shared, toggled(shared, element)
        plain ^= {element}
        assert (len(shared), element in shared, shared == earlier) == (len(plain), element in plain, False)
        if step % (count // 20) == 0:
            rebuilt = reduce(toggled, chance.sample(sorted(plain), len(plain)), frozenset())
            assert (sorted(shared), shared, hash(shared)) == (sorted(plain), rebuilt, hash(rebuilt))
