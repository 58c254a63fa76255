"""The benchmark against other model checkers rejects unequal work, says what it skips, and gives its peers models that can fail."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import attrs
import pytest

from benchmarks import checker_processes, model_checkers
from benchmarks.checker_processes import PEER_MODELS, ROOT, Problem, Search, Unavailable, run_process, run_spin, run_tlc
from benchmarks.measure import WrongResult

COMMIT, PAXOS = model_checkers.SMALL
RIGHT = Search(states=8_832, proved=True, failed=False, search_s=1.0, total_s=2.0, peak_bytes=100)


@pytest.mark.parametrize(
    ("difference", "complaint"),
    [
        ({"states": 8_831}, "peer counted 8,831 states, not 8,832"),
        ({"proved": False}, "peer did not prove all properties"),
        ({"proved": False, "failed": True}, "peer found a counterexample"),
    ],
)
def test_a_checker_that_did_other_work_is_rejected(difference: dict, complaint: str) -> None:
    checkers = {"ours": lambda problem: RIGHT, "peer": lambda problem: attrs.evolve(RIGHT, **difference)}
    with pytest.raises(WrongResult, match=complaint):
        model_checkers.contest(COMMIT, checkers, rounds=1)


def test_missing_contestants_are_skipped_with_a_remedy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("TLA2TOOLS", str(tmp_path / "absent.jar"))
    for part, remedy in {"plain": "Install git", "spin": "apt-get install spin", "tlc": "absent.jar, which is not a file"}.items():
        assert model_checkers.measure_or_skip(part, small=True, rounds=1) == []
        message = capsys.readouterr().err
        assert message.startswith(f"The part `{part}` is skipped.")
        assert remedy in message


def test_a_process_that_fails_has_no_figures(tmp_path: Path) -> None:
    with pytest.raises(WrongResult, match="ended with status 1:\nno memory"):
        run_process([sys.executable, "-c", "raise SystemExit('no memory')"], tmp_path)


def test_the_measuring_process_stays_small() -> None:
    """Its memory is a lower bound for the peak of every contestant."""
    code = "import sys, benchmarks.model_checkers; print(sorted({'bloompy', 'numpy'} & set(sys.modules)))"
    assert subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True, capture_output=True, text=True).stdout == "[]\n"


@pytest.mark.foreign
@pytest.mark.parametrize("part", ["spin", "tlc"])
def test_a_peer_counts_the_same_states(part: str) -> None:
    """The benchmark raises WrongResult if it does not."""
    try:
        figures = model_checkers.PARTS[part](True, 1)
    except Unavailable as reason:
        pytest.skip(str(reason))
    assert any(figure.goal is not None for figure in figures)


def write_mutant(file_name: str, right: str, wrong: str, directory: Path) -> None:
    """Copy a peer's model into a directory, with one mistake."""
    source = (PEER_MODELS / file_name).read_text(encoding="utf-8")
    assert source.count(right) == 1
    (directory / file_name).write_text(source.replace(right, wrong), encoding="utf-8")


@pytest.mark.foreign
@pytest.mark.parametrize(("problem", "right", "wrong"), [(COMMIT, "ready == ALL", "ready != 0"), (PAXOS, "NEWEST(ballot) == 0", "true")])
def test_spin_finds_a_mistake_in_its_model(problem: Problem, right: str, wrong: str, tmp_path: Path) -> None:
    """Equal counts of states do not show that a peer checks the invariant."""
    try:
        checker_processes.require_spin()
    except Unavailable as reason:
        pytest.skip(str(reason))
    write_mutant(f"{problem.model}.pml", right, wrong, tmp_path)
    search = run_spin(problem, models=tmp_path)
    assert search.failed
    assert not search.proved


@pytest.mark.foreign
@pytest.mark.parametrize(("problem", "right", "wrong"), [(COMMIT, "ready = Managers", "ready # {}"), (PAXOS, "promise.vote.value = value", "TRUE")])
def test_tlc_finds_a_mistake_in_its_model(problem: Problem, right: str, wrong: str, tmp_path: Path) -> None:
    try:
        jar = checker_processes.require_tlc()
    except Unavailable as reason:
        pytest.skip(str(reason))
    write_mutant(f"{problem.model}.tla", right, wrong, tmp_path)
    with pytest.raises(WrongResult, match="Invariant Invariant is violated"):
        run_tlc(problem, jar, tmp_path)
