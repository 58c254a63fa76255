"""A large group of a packed view keeps only the sum of its integers, and has the same results as any other."""

from random import Random

import pytest

from bloompy import Bloom, agg, rule, scratch, table

pytestmark = pytest.mark.slow


class Sizes(Bloom):
    file = table("fid: int -> parent: int, size", packed=True)
    total = scratch("parent -> files, size")

    @rule
    def add_up(self):
        self.total <= ((f.parent, agg.count(), agg.sum(f.size)) for f in self.file)


@pytest.mark.parametrize("values", [(3, -7, 2**70), (0.5, 1.0), (1, 1.0, True, 0.25, 9)])
@pytest.mark.parametrize("files", [40, 1_100])
def test_sums_follow_insertions_and_deletions(values, files):
    draw = Random(0)
    sizes = Sizes()
    sizes.file.insert(*((fid, 0, draw.choice(values)) for fid in range(files)))
    for fid in range(30):
        sizes.tick()
        assert list(sizes.total) == [(0, len(sizes.file), sum(f.size for f in sizes.file))]
        sizes.file.insert((files + fid, 0, draw.choice(values)))
        if fid % 2:
            sizes.file.delete((fid,))
