"""`Verdict` is the one line in which a search without a failure says what it has shown, and what it has not checked."""

from __future__ import annotations

from attrs import evolve, frozen

from bloompy.base.human_readable_text import listed


@frozen
class Verdict:
    """A line such as "proved up to 1 lost message and copies=2; not checked: crashes".

    Readers take whatever the line doesn't name for checked, so it never abbreviates its bounds or its gaps.

    Attributes:
        claim: "proved", or a phrase such as "sampled 30 runs".
        bounds: the limits within which a proof holds.
        unchecked: a phrase for each thing that the search has left out. Commas separate the phrases, so these should have none.
    """

    claim: str
    bounds: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()

    def without(self, *unchecked: str) -> Verdict:
        """Return the verdict of a search that has also left out these things."""
        return evolve(self, unchecked=(*self.unchecked, *unchecked))

    def __str__(self) -> str:
        claim = f"{self.claim} up to {listed(self.bounds)}" if self.bounds else self.claim
        return f"{claim}; not checked: {', '.join(self.unchecked)}" if self.unchecked else claim
