"""The default search finds the wrong programs and clears the right ones. `python -m tests.mutants` prints the whole table."""

from __future__ import annotations

import statistics
from collections import Counter

import pytest
from attrs import evolve

from tests.campaigns.seeds import Seeds

from .__main__ import advice_on_known_misses, main
from .known_misses import KNOWN_MISSES, MAX_MISSED_SHARE
from .mutant import Mutant
from .searching import MAX_MEDIAN_FAULTS, SHRINK_RUNS, Found, search
from .table import mutants

ROWS = mutants()
WRONG = [row for row in ROWS if row.expected]
SUBJECTS = list(dict.fromkeys(row.subject.name for row in ROWS))
EASY = [row for row in ROWS if row.easy]

MISS_CPU_S = 240
"""A mutant counts as missed after this much CPU time. On two cores, the table's minute gives it half as much."""

CLEAR_CPU_S = 120
"""The search of a right program ends after this much CPU time, even if it has not made all its runs."""

QUICK_SUBJECTS = ("reliable delivery", "Lamport clocks", "unique ids", "timers", "retry", "leases", "Paxos", "two-phase commit")
"""The subjects whose runs take only milliseconds."""


def is_story(row: Mutant) -> bool:
    """Return whether the row's test chooses its own faults, and so needs only one run."""
    return row.subject.runs == 1


def in_turns(rows: list[Mutant]) -> list[Mutant]:
    """Order rows so that the first few are a cheap and varied sample: the subjects take turns, and the quick ones begin."""
    turns = Counter[str]()
    keys = {}
    for row in rows:
        turns[row.subject.name] += 1
        keys[row.title] = (row.subject.name not in QUICK_SUBJECTS, turns[row.subject.name])
    return sorted(rows, key=lambda row: keys[row.title])


def test_the_corpus_is_large_and_its_rows_are_told_apart() -> None:
    assert len(WRONG) >= 60
    assert len({row.title for row in ROWS}) == len(ROWS)
    assert all(row.why for row in ROWS if row.edits and not row.expected), "a harmless edit says why it is"
    assert all(any(not row.edits for row in ROWS if row.subject.name == subject) for subject in SUBJECTS)


@pytest.mark.slow
def test_every_edit_still_fits() -> None:
    for row in ROWS:
        assert row.texts()
        assert bool(row.diff) == bool(row.edits)


def test_few_mutants_are_known_misses_and_each_has_its_reason() -> None:
    assert len(KNOWN_MISSES) < MAX_MISSED_SHARE * len(WRONG)
    assert all(KNOWN_MISSES.values())
    # A story chooses its faults, so a miss is not bad luck: the story no longer reaches its situation, and must be mended.
    assert set(KNOWN_MISSES) <= {row.title for row in WRONG if not is_story(row) and not row.easy}


@pytest.mark.slow
@pytest.mark.campaign(size=100)
def test_every_edit_makes_a_program(seeds: Seeds) -> None:
    # One edit of each program comes first. MultiPaxos takes twenty times as long to compile as the others, so its other edits come last.
    edited = [row for row in ROWS if row.edits]
    first_titles = {row.subject.modules: row.title for row in reversed(edited)}.values()
    for row in seeds.cases(sorted(edited, key=lambda row: (row.title not in first_titles, row.title.startswith("MultiPaxos")))):
        print(row.title)
        assert row.programs() is not None


@pytest.mark.slow
@pytest.mark.parametrize(
    "row", [pytest.param(row, id=row.title, marks=() if row.subject.name in QUICK_SUBJECTS else pytest.mark.slow) for row in EASY]
)
def test_what_is_easily_found_is_found_and_replayed(row: Mutant) -> None:
    result = search(row, runs=50, cpu_limit_s=MISS_CPU_S, shrink_runs=0)
    assert (result.verdict, result.replayed) == ("found", True), result


# In these campaigns, a seed only selects a row. Each search begins with the default seed, so its verdict is the same every time.


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_nothing_is_found_where_nothing_is_wrong(seeds: Seeds) -> None:
    for row in seeds.cases(in_turns([row for row in ROWS if not row.expected])):
        print(row.title)
        result = search(row, cpu_limit_s=CLEAR_CPU_S)
        assert result.verdict == "none", f"{row.title}: {result.error}"


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_every_story_finds_its_mutants(seeds: Seeds) -> None:
    for row in seeds.cases(in_turns([row for row in WRONG if is_story(row)])):
        assert_found_and_replayed(row, shrink_runs=0)  # the story has chosen its faults, and each further run takes a second


@pytest.mark.slow
@pytest.mark.campaign(size=12)
def test_random_faults_find_all_other_mutants_but_the_known_misses(seeds: Seeds) -> None:
    rows = in_turns([row for row in WRONG if not is_story(row) and row.title not in KNOWN_MISSES])
    fault_counts = [assert_found_and_replayed(row).faults for row in seeds.cases(rows)]
    if seeds.are_fixed or len(fault_counts) == len(rows):
        assert statistics.median(fault_counts) <= MAX_MEDIAN_FAULTS


def assert_found_and_replayed(row: Mutant, shrink_runs: int = SHRINK_RUNS) -> Found:
    """Search, shrink and replay as the table does, and return the result."""
    print(row.title)
    result = search(row, cpu_limit_s=MISS_CPU_S, shrink_runs=shrink_runs)
    assert result.verdict == "found", f"{row.title}: {result.verdict} after {result.runs} runs. {result.error}"
    assert result.replayed, f"{row.title}: the token does not repeat {result.error}"
    return result


def test_a_search_ends_when_its_cpu_time_is_spent() -> None:
    row = next(row for row in ROWS if row.title == "timers: (right)")
    result = search(row, cpu_limit_s=0.0)
    assert (result.runs, result.verdict) == (1, "none")


def test_the_table_says_how_to_update_the_known_misses(monkeypatch: pytest.MonkeyPatch) -> None:
    missed, listed, caught = EASY[:3]
    for row in (listed, caught):
        monkeypatch.setitem(KNOWN_MISSES, row.title, "it is rare")
    results = [Found(mutant=row, runs=7, seconds=0, search_s=0) for row in (missed, listed)]
    results.append(Found(mutant=caught, runs=7, seconds=0, search_s=0, error=caught.breaks[0]))
    _, to_add, _, to_remove = advice_on_known_misses(results)
    assert (to_add, to_remove) == (f'    {missed.title!r}: "",  # NOT FOUND after 7 runs', f"    {caught.title!r}")


@pytest.mark.slow
def test_the_command_prints_the_table_and_its_figures(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["timers: a timer may expire early", "timers: (right)", "--runs", "5", "--verbose"]) == 0
    printed = capsys.readouterr().out
    assert "1 of 1 mutants found (100.0%), 0 false alarms in 1 rows" in printed
    assert "1 of 1 counterexamples replayed the same" in printed
    assert "+ if r.due <= b.time + self.resolution_s" in printed


def test_a_right_version_that_should_fail_is_told_as_not_found(capsys: pytest.CaptureFixture[str]) -> None:
    row = next(row for row in ROWS if row.subject.name == "timers" and not row.edits)
    missed = search(evolve(row, name="nothing is wrong", breaks=("agreement",)), runs=3)
    assert (missed.verdict, missed.right) == ("NOT FOUND", False)
    wrong = search(evolve(next(row for row in EASY if row.subject.name == "timers"), breaks=("agreement",)), runs=5)
    assert wrong.verdict == "WRONG", "it fails, but not by the property that was named"
