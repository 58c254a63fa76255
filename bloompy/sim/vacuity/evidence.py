"""Detect checks that pass only because they had nothing to check.

A check *applies to* the things that it examines, such as the answered operations of a history.

With random faults, it is normal that a check has nothing to examine in some runs. For example, a long partition leaves every request
without an answer. So a check only records how many things it applied to, with `note_check`. A *search* is a series of runs.
It adds up these counts in a `Ledger`, inside a `with gathering()` block. It fails if a check never applied to anything in any run.

The ledger also collects *doubts*: signs that a test is weaker than its author thinks. A doubt fails the search too, but only
after all runs have passed, so that it neither hides a bug nor is shrunk like one.
Finally, it collects what the runs have left unchecked, which the verdict line names without failing the test.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from attrs import define, evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.errors import DoubtfulTest, NothingChecked

__all__ = ["Ledger", "Tally", "gathering", "is_example_of_hypothesis", "is_gathering", "note_check", "note_doubt"]


@frozen(kw_only=True)
class Tally:
    """How many things one check applied to, and what to report if there were none.

    Attributes:
        applied: the number of things, such as answered operations.
        missing: the text that says what is missing if the total is 0.
        hint: how to correct the test in that case.
        may_be_intended: whether a total of 0 may be intended, so that its error is DoubtfulTest instead of NothingChecked.
    """

    applied: int
    missing: str
    hint: str
    may_be_intended: bool = False


@define
class Ledger:
    """The totals of the checks of one run, or of several runs.

    Attributes:
        tallies: how many things each check applied to, by the name of the check.
        doubts: the message of each doubt about the test, with its hint.
        gaps: the checks that some run has left out, by a phrase that says when. The inner dicts serve as ordered sets.
        cases: for each case that the test could cover, whether any run has covered it.
    """

    tallies: dict[str, Tally] = field(factory=dict)
    doubts: dict[str, str] = field(factory=dict)
    gaps: dict[str, dict[str, None]] = field(factory=dict)
    cases: dict[str, bool] = field(factory=dict)

    def add(self, name: str, tally: Tally) -> None:
        """Add a tally to the total of a check.

        The total keeps the `missing` and `hint` of its first tally. They come from the first run of a search, which has no faults.
        """
        total = self.tallies.get(name)
        if total is not None:
            tally = evolve(total, applied=total.applied + tally.applied, may_be_intended=total.may_be_intended and tally.may_be_intended)
        self.tallies[name] = tally

    def update(self, other: Ledger) -> None:
        """Add all totals of another ledger."""
        for name, tally in other.tallies.items():
            self.add(name, tally)
        self.doubts |= other.doubts
        for circumstance, checks in other.gaps.items():
            self.gaps.setdefault(circumstance, {}).update(checks)
        for case, is_covered in other.cases.items():
            self.cases[case] = is_covered or self.cases.get(case, False)

    def unchecked(self) -> list[str]:
        """Return a phrase for each gap, for each case that no run has covered, and for each check that applied to nothing."""
        gaps = [f"{' and '.join(checks)} {circumstance}" for circumstance, checks in self.gaps.items()]
        cases = [case for case, is_covered in self.cases.items() if not is_covered]
        return list(dict.fromkeys([*gaps, *cases, *(name for name, tally in self.tallies.items() if not tally.applied)]))

    def raise_if_vacuous(self, runs: int) -> None:
        """Fail if a check applied to nothing, or if there is a doubt.

        Args:
            runs: how many runs the ledger covers, for the message.

        Raises:
            NothingChecked: the total of a check is 0.
            DoubtfulTest: there is a doubt, or a total of 0 that may be intended.
        """
        for name, tally in self.tallies.items():
            if not tally.applied and not tally.may_be_intended:
                raise NothingChecked(f"{name} checked nothing{_in_runs(runs)}: {tally.missing}", hint=tally.hint)
        self.raise_if_doubtful(runs)

    def raise_if_doubtful(self, runs: int) -> None:
        """Raise DoubtfulTest for the first check that applied to nothing in so many runs, or else for the first doubt."""
        for name, tally in self.tallies.items():
            if not tally.applied:
                raise DoubtfulTest(f"{name} may have checked nothing{_in_runs(runs)}: {tally.missing}", hint=tally.hint)
        for message, hint in self.doubts.items():
            raise DoubtfulTest(message, hint=hint)


def _in_runs(runs: int) -> str:
    return f" in {counted(runs, 'run')}" if runs > 1 else ""


_LEDGER: ContextVar[Ledger | None] = ContextVar("bloompy ledger of checks", default=None)
"""The ledger of the innermost active `gathering`, or None."""


def note_check(name: str, *, applied: int, missing: str, hint: str, may_be_intended: bool = False) -> None:
    """Record how many things a check applied to.

    A count of 0 raises an error, unless a `gathering` is adding up the counts of several runs.

    Args:
        name: the name of the check, as the subject of a sentence. Counts with the same name add up.
        applied: how many things the check applied to, such as answered operations.
        missing: the text that says what is missing if the total is 0, such as "no operation was answered".
        hint: how to correct the test in that case, and how to state that a total of 0 is intended.
        may_be_intended: True if a total of 0 may be intended. Its error is then DoubtfulTest instead of NothingChecked.

    Raises:
        NothingChecked: `applied` is 0, and no `gathering` is active, so no other run can add to the total.
    """
    tally = Tally(applied=applied, missing=missing, hint=hint, may_be_intended=may_be_intended)
    ledger = _LEDGER.get()
    if ledger is not None:
        ledger.add(name, tally)
        return
    Ledger({name: tally}).raise_if_vacuous(runs=1)


def note_doubt(message: str, *, hint: str) -> None:
    """Record a sign that the test is weak.

    A search raises DoubtfulTest after its last run. Outside a search, this function raises it at once.

    Args:
        message: why the test may check too little.
        hint: how to correct the test.
    """
    ledger = _LEDGER.get()
    if ledger is None:
        raise DoubtfulTest(message, hint=hint)
    ledger.doubts.setdefault(message, hint)


def note_gap(check: str, circumstance: str) -> None:
    """Record that this run has left out a check, such as "'freed'", in a circumstance such as "if an input never comes"."""
    if (ledger := _LEDGER.get()) is not None:
        ledger.gaps.setdefault(circumstance, {})[check] = None


def note_case(case: str, *, is_covered: bool) -> None:
    """Record whether this run has covered a case, such as "b staying down". The verdict line names it unless some run has."""
    if (ledger := _LEDGER.get()) is not None:
        ledger.cases[case] = is_covered or ledger.cases.get(case, False)


def is_example_of_hypothesis() -> bool:
    """Return whether the `hypothesis` library is running the test, with one of many generated examples."""
    # We do not import hypothesis, because it is optional. A test that uses it has already imported it.
    hypothesis = sys.modules.get("hypothesis")
    return hypothesis is not None and bool(hypothesis.currently_in_test_context())


def is_gathering() -> bool:
    """Return whether a `gathering` block is active.

    In such a block, a check may apply to nothing in one run, because the counts of all runs are added up.
    """
    return _LEDGER.get() is not None


@contextmanager
def gathering(ledger: Ledger | None = None) -> Iterator[Ledger]:
    """Collect the counts of all checks in a block. Inside the block, a check does not fail just because it applied to nothing.

    If blocks are nested, only the innermost block gets the counts.

    Args:
        ledger: a ledger to which the counts are added. By default, the block gets a new ledger.

    Example:
        with gathering() as ledger:
            for seed in range(100):
                test(Simulation(seed, faults=Faults.mix()))
        ledger.raise_if_vacuous(runs=100)
    """
    ledger = Ledger() if ledger is None else ledger
    with _LEDGER.set(ledger):
        yield ledger
