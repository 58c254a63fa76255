"""`boom_experiment --small-stack` repeats the paper's evaluation, and the manual shows what it measures."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from benchmarks import boom_evaluation, boom_experiment
from benchmarks.measure import ROOT
from tests.campaigns.seeds import Seeds

pytestmark = pytest.mark.slow

PAGE = ROOT / "docs" / "small-stack.md"
REFRESH = "run: python -m benchmarks.boom_experiment --small-stack --svg docs/late.svg --page docs/small-stack.md"


def run_command(monkeypatch: pytest.MonkeyPatch, *words: object) -> None:
    monkeypatch.setattr(sys, "argv", ["boom_experiment", *map(str, words)])
    boom_experiment.main()


def test_the_page_has_the_sizes_of_the_modules() -> None:
    assert boom_evaluation.size_table() in PAGE.read_text(encoding="utf-8"), REFRESH


def test_only_the_tables_of_the_report_are_replaced() -> None:
    page = "| a | b |\n|---|---|\n| 1 | 2 |\n\nText.\n\n| c | a |\n|---|---|\n| 3 | 4 |\n"
    table = "| a   | b |\n|---|---|\n| 100 | 2 |"
    assert boom_evaluation.with_tables(page, ["A title:", table]) == f"{table}\n\nText.\n\n| c | a |\n|---|---|\n| 3 | 4 |\n"


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("--svg late.svg", "need --small-stack"),
        ("--small-stack --json figures.json", "cannot write --json"),
        ("--small-stack --svg missing/late.svg", "the directory missing does not exist"),
        ("--small-stack --page missing.md", "the page missing.md does not exist"),
    ],
)
def test_wrong_options_are_refused_before_the_run(
    words: str, error: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        run_command(monkeypatch, *words.split())
    printed = capsys.readouterr()
    assert error in printed.err
    assert not printed.out


@pytest.mark.campaign(size=1)
def test_the_page_has_the_tables_and_the_plot_of_its_command(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The whole command takes over a minute, so the first case simulates only three machines."""
    text = PAGE.read_text(encoding="utf-8")
    page, plot = tmp_path / "page.md", tmp_path / "late.svg"
    for is_whole in seeds.cases([False, True]):
        page.write_text(text, encoding="utf-8")
        run_command(monkeypatch, "--small-stack", "--svg", plot, "--page", page, *([] if is_whole else ["--small"]))
        updated = page.read_text(encoding="utf-8")
        if is_whole:
            assert updated == text, REFRESH
            assert plot.read_bytes() == PAGE.with_name("late.svg").read_bytes(), REFRESH
        else:
            changed = [old for old, new in zip(text.splitlines(), updated.splitlines(), strict=True) if old != new]
            assert {"one", "with LATE"} <= {line.split("|")[1].strip() for line in changed}
            assert "without LATE" in plot.read_text(encoding="utf-8")
