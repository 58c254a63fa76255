"""The seeds that one run of a campaign tries."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from attrs import define, field


@define
class Seeds:
    """The value of the fixture `seeds`: `size` seeds from `first` on, after the seeds that have failed before.

    A test uses it in one of three ways:

        for seed in seeds: ...                              a loop over seeds
        for mutant in seeds.cases(MUTANTS): ...             a loop over a part of a long list
        campaign(test, seed=seeds.first, runs=seeds.size)   a loop of somebody else

    Attributes:
        first: The first seed.
        size: How many seeds follow each other from `first` on.
        regressions: Seeds that once found a fault. A loop over the seeds begins with them.
        are_fixed: Whether these are the seeds of CI. Only then may a test assert what most seeds do, such as that some run had a
            crash: with other seeds, that would depend on luck. What must hold for every seed, a test always asserts.
        current: The seed that a loop is trying now. The report of a failure names it.
        limit: How many seeds it takes to try every case, if the test loops over a list.
    """

    first: int
    size: int
    regressions: tuple[int, ...] = ()
    are_fixed: bool = True
    current: int | None = field(default=None, init=False)
    limit: int | None = field(default=None, init=False)

    def __iter__(self) -> Iterator[int]:
        consecutive = range(self.first, self.first + self.size)
        yield from self._noting(seed for seed in self.regressions if seed not in consecutive)
        yield from self._noting(consecutive)

    def cases[Case](self, cases: Sequence[Case]) -> Iterator[Case]:
        """Yield one case for each seed, but none twice. CI gets the first cases of the list, and the long form walks through all."""
        self.limit = len(cases)
        for seed in self._noting(range(self.first, self.first + min(self.size, len(cases)))):
            yield cases[seed % len(cases)]

    def to_repeat(self) -> str:
        """Return the value of `--seeds` that repeats a failure: the seed that a loop was trying, or else all seeds."""
        if self.current is not None:
            return str(self.current)
        return f"{self.first}:{self.first + self.size}"

    def _noting(self, seeds: Iterable[int]) -> Iterator[int]:
        # If the body of the loop raises, this generator is never resumed, so `current` keeps the seed that failed.
        for seed in seeds:
            self.current = seed
            yield seed
        self.current = None
