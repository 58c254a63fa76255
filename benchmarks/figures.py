"""What a benchmark returns: a `Comparison` with a peer, or the `Figure` of a guard."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median

from attrs import frozen


@frozen
class Comparison:
    """What bloompy and a peer have measured for the same work. It stores no ratio, so no ratio can disagree with its values.

    Attributes:
        topic: the summary has one row for all comparisons with the same topic and peer.
        work: what both did.
        peer: who else did the work.
        unit: more is better if the unit ends in "/s", and otherwise less is better.
        ours: bloompy's value in each round.
        theirs: the peer's value in each round.
        is_brief: whether the page shows only the best and the worst comparison of the topic.
    """

    topic: str
    work: str
    peer: str
    unit: str
    ours: Sequence[float]
    theirs: Sequence[float]
    is_brief: bool = False

    @property
    def cost(self) -> float:
        """The ratio of the two medians as they are printed. It is above 1 if the peer is better."""
        ours = rounded(median(self.ours))
        theirs = rounded(median(self.theirs))
        return theirs / ours if self.unit.endswith("/s") else ours / theirs

    def __str__(self) -> str:
        values = f"bloompy {with_range(self.ours)}, {self.peer} {with_range(self.theirs)} {self.unit}"
        return f"{self.topic}, {self.work}: {values}: {verdict(self.cost)}"


@frozen
class Figure:
    """One value of a guard.

    Attributes:
        what: what was measured.
        value: the value in the unit.
        unit: the unit as it is printed.
        limit: the worst value that the guard accepts, or None if the value is only shown.
        rate: whether more is better.
    """

    what: str
    value: float
    unit: str
    limit: float | None = None
    rate: bool = False

    @property
    def is_past_limit(self) -> bool:
        """Whether the guard must fail."""
        if self.limit is None:
            return False
        return self.value < self.limit if self.rate else self.value > self.limit

    def __str__(self) -> str:
        text = f"{self.what}: {number(self.value)} {self.unit}".rstrip()
        if self.limit is not None:
            text += f" ({'at least' if self.rate else 'at most'} {self.limit:,g})"
        return f"{text} PAST THE LIMIT" if self.is_past_limit else text


def rounded(value: float, digits: int = 3) -> float:
    """Round a value to significant digits."""
    return float(f"{value:.{digits}g}")


def number(value: float, digits: int = 3) -> str:
    """Write a value with so many significant digits."""
    return f"{rounded(value, digits):,.12g}"


def with_range(values: Sequence[float]) -> str:
    """Write the median of some rounds, and their range if there are several."""
    middle = number(median(values))
    return f"{middle} ({number(min(values))}–{number(max(values))})" if len(values) > 1 else middle


def verdict(cost: float) -> str:
    """Say by which factor bloompy is better or worse than its peer."""
    factor = number(max(cost, 1 / cost), digits=2)
    if factor == "1":
        return "equal"
    return f"{factor}× {'worse' if cost > 1 else 'better'}"
