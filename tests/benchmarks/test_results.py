"""The page of results follows from the saved figures, and hides no bad one. A failing benchmark loses no figures of the others."""

from __future__ import annotations

import re
from pathlib import Path
from random import Random

import msgspec
import pytest

from benchmarks import __main__ as runner
from benchmarks import results
from benchmarks.catalog import COMPARISONS
from benchmarks.figures import Comparison, Figure
from benchmarks.measure import command
from benchmarks.results import Measurement

PAGE = results.SAVED.with_suffix(".md")


def page_of(*comparisons: Comparison) -> str:
    return results.page({"tpch": Measurement("Monday", "a commit", ["DuckDB 1.0"], list(comparisons))})


def check_ratios(page: str) -> int:
    """Divide the printed values of each row, as a reader would, and compare with its verdict. Return the number of rows."""
    rows = re.findall(r"\| ([^|]+) \| ([\d,.]+)(?: \(\S+\))? \| ([\d,.]+)(?: \(\S+\))? \| ([^|]+) \|$", page, re.MULTILINE)
    for unit, *values, verdict in rows:
        ours, theirs = (float(value.replace(",", "")) for value in values)
        factor = 1 if verdict == "equal" else float(re.sub(r"[^\d.]", "", verdict))
        assert factor == pytest.approx(max(ours, theirs) / min(ours, theirs), rel=0.05)
        if verdict != "equal":
            is_worse = ours < theirs if unit.endswith("/s") else ours > theirs
            assert verdict.endswith("worse**" if is_worse else "better")
    return len(rows)


def test_the_page_shows_the_saved_figures_of_every_comparison() -> None:
    page = PAGE.read_text(encoding="utf-8")
    assert page == results.page(results.load()), "run `python -m benchmarks.results`"
    assert list(results.load()) == list(COMPARISONS)
    assert re.findall(r"^### (.*)", page, re.MULTILINE) == re.findall(r"`python -m benchmarks (\w+)`", page) == list(COMPARISONS)
    assert check_ratios(page) > len(COMPARISONS)


@pytest.mark.parametrize("unit", ["s", "rows/s"])
def test_a_ratio_fits_its_row_however_much_the_rounds_differ(unit: str) -> None:
    random = Random(0)

    def rounds() -> list[float]:
        return [10 ** random.uniform(-3, 6) for _ in range(random.randint(1, 4))]

    assert check_ratios(page_of(*(Comparison("topic", "work", "peer", unit, rounds(), rounds()) for _ in range(200)))) == 200


def test_the_summary_and_a_brief_table_show_the_worst() -> None:
    seconds = {"usual": 2, "slow": 8, "quick": 0.5}
    page = page_of(*(Comparison("queries", work, "DuckDB", "s", [ours], [1], is_brief=True) for work, ours in seconds.items()))
    assert "| [queries](#tpch) | DuckDB | 3 | **2× worse** | **8× worse** |\n" in page
    assert "the best and the worst of 3 | quick | s | 0.5 | 1 | 2× better |\n|  | slow | s | 8 | 1 | **8× worse** |" in page
    assert "with DuckDB 1.0" in page


def test_figures_from_different_commits_say_so() -> None:
    page = results.page({"tpch": Measurement("Monday", "abc", [], []), "flows": Measurement("Friday", "def", [], [])})
    assert "of tpch were measured on Monday with bloompy at abc.\nAll other comparisons were measured on Friday with bloompy at def." in page


def test_a_run_saves_each_benchmark_survives_a_failure_and_can_repeat_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    seconds = {"groups": 1, "requests": 2}
    saved_before = {}

    def run(name: str, small: bool, limit_s: float) -> bytes | None:
        saved_before[name] = list(results.load())
        return msgspec.json.encode([Comparison("topic", "work", "peer", "s", [seconds[name]], [1])]) if name in seconds else None

    monkeypatch.setattr(results, "SAVED", tmp_path / "results.json")
    monkeypatch.setattr(runner, "run", run)
    monkeypatch.setattr(runner, "setting", lambda: "a commit")
    assert runner.main(["--save", "groups", "ticks", "requests"]) == 1
    assert saved_before == {"groups": [], "ticks": ["groups"], "requests": ["groups"]}
    seconds.update(groups=3, ticks=4)
    assert runner.main(["--save", "ticks", "groups"]) == 0
    assert {name: saved.comparisons[0].cost for name, saved in results.load().items()} == seconds
    assert "All comparisons were measured on" in (tmp_path / "results.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("option", ["--small", "--guards", "cliffs", "unknown"])
def test_only_full_comparisons_are_saved(option: str) -> None:
    with pytest.raises(SystemExit, match="2"):
        runner.main(["--save", option])


def test_a_guard_fails_past_its_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.argv", ["guard"])
    command("", lambda small: [Figure("a tick", 4, "µs", limit=4)])
    with pytest.raises(SystemExit, match="past its limit"):
        command("", lambda small: [Figure("a tick", 5, "µs", limit=4)])
