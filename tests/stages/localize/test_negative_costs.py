"""Costs may be negative, as long as no circle of links costs less than nothing: nodes end as in one place."""

from __future__ import annotations

from random import Random

import pytest

from tests.campaigns.seeds import Seeds
from tests.random.nodes import HEADER, Change, wrong

pytestmark = pytest.mark.slow

PAUSES = (0.0, 0.0005, 0.002, 0.03)
HEIGHTS = dict(zip("abcd", (0, 4, 1, 7), strict=True))


def program(cost: str) -> str:
    return f"""{HEADER}
    link = table("@node, to -> cost: int")
    dist = scratch("@node, to -> cost: lmin")

    @rule
    def ways(self):
        self.dist <= self.link
        self.dist <= ((l.node, d.to, {cost}) for l in self.link for d in self.dist if d.node == l.to)
    """


@pytest.mark.campaign(size=2)
def test_nodes_end_as_in_one_place(seeds: Seeds) -> None:
    """What a link climbs it costs more, and what it descends less: in a circle only what is added counts."""
    for seed in seeds:
        random = Random(f"negative {seed}")
        there: dict[tuple[str, str], int] = {}
        changes = []
        for number in range(14):
            one, other = random.sample("abcd", 2)
            gone = (one, other) in there and random.random() < 0.5
            cost = there.pop((one, other)) if gone else HEIGHTS[other] - HEIGHTS[one] + random.randrange(4)
            if not gone:
                there[one, other] = cost
            changes.append(Change(one, "link", (one, other, cost), gone, random.choice(PAUSES) if number > 5 else 0.0))
        assert not wrong(program("l.cost + d.cost"), changes, "abcd")


def test_a_cost_may_better_itself_by_what_a_neighbour_does_not_know_yet() -> None:
    """For a moment, `a` goes to `b` for 2, and knows the way on from there by what it cost before: 5 there and 3 back was right, too."""
    before = [Change("a", "link", ("a", "c", 10)), Change("a", "link", ("a", "b", 5)), Change("b", "link", ("b", "a", -3))]
    after = [Change("b", "link", ("b", "a", -1), pause_s=0.1), Change("a", "link", ("a", "b", 2), pause_s=0.0005)]
    assert not wrong(program("l.cost + d.cost"), before + after)


def test_a_cost_may_better_itself_until_a_better_one_is_known() -> None:
    """From 10 to 8 by way of `b` and back, but never below 5; in the end there is a way for 5."""
    changes = [Change("a", "link", ("a", "c", 10)), Change("a", "link", ("a", "b", 1)), Change("b", "link", ("b", "a", -3))]
    assert not wrong(program("max(5, l.cost + d.cost)"), [*changes, Change("b", "link", ("b", "c", 4), pause_s=0.1)])
