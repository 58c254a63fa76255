"""The benchmark against other model checkers rejects unequal work, says what it lacks, and gives its peers models that can fail."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import attrs
import pytest

from benchmarks import checker_processes, model_checkers
from benchmarks.checker_processes import PEER_MODELS, Problem, Search, run_process, run_spin, run_tlc
from benchmarks.explore_once import build_model
from benchmarks.measure import ROOT, Unavailable, WrongResult
from bloompy.testing.model_checker import Model
from tests.testing.model_checker.models.cache_coherence import Impatient, cache_coherence
from tests.testing.model_checker.models.failure_detector import failure_detector
from tests.testing.model_checker.models.go_back_n import AcksGaps, go_back_n
from tests.testing.model_checker.models.lamport_mutex import IgnoresTies, mutex, mutex_with_crash
from tests.testing.model_checker.models.reliable_broadcast import BestEffort, reliable_broadcast
from tests.testing.model_checker.models.replicated_register import Stale, register
from tests.testing.model_checker.models.token_ring import SkipsFirst, token_ring

pytestmark = pytest.mark.slow

COMMIT, PAXOS = model_checkers.SMALL
SMALL_FEATURES = {problem.model: problem for problem in model_checkers.SMALL_FEATURES}
REDUCED = [problem.reduced for problem in SMALL_FEATURES.values() if problem.reduced is not None]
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
    with pytest.raises(WrongResult, match=complaint):
        model_checkers.checked_search(COMMIT, "peer", lambda problem: attrs.evolve(RIGHT, **difference))


def test_a_missing_checker_is_named_with_a_remedy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("TLA2TOOLS", str(tmp_path / "absent.jar"))
    with pytest.raises(Unavailable, match="apt-get install spin"):
        model_checkers.figures(small=True)
    with pytest.raises(Unavailable, match=r"absent\.jar, which is not a file"):
        checker_processes.require_tlc()


def test_a_process_that_fails_has_no_figures(tmp_path: Path) -> None:
    with pytest.raises(WrongResult, match="ended with status 1:\nno memory"):
        run_process([sys.executable, "-c", "raise SystemExit('no memory')"], tmp_path)


def test_the_measuring_process_stays_small() -> None:
    """Its memory is a lower bound for the peak of every contestant."""
    code = "import sys, benchmarks.model_checkers; print(sorted({'bloompy', 'numpy'} & set(sys.modules)))"
    assert subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True, capture_output=True, text=True).stdout == "[]\n"


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("problem", [*SMALL_FEATURES.values(), *REDUCED], ids=lambda problem: problem.title)
def test_a_small_model_passes_with_its_count_of_states(problem: Problem) -> None:
    exploration = build_model(problem.model, problem.size).explore()
    exploration.raise_if_failed()
    assert exploration.states == problem.states


@pytest.mark.parametrize(
    ("build", "broken"),
    [
        (lambda: mutex(3, IgnoresTies), "one at a time"),
        (lambda: mutex_with_crash(3, IgnoresTies), "one at a time"),
        (lambda: token_ring(3, SkipsFirst), "s1 gets its turn"),
        (lambda: failure_detector(2, timeout_s=2), "only crashed members are suspected"),
        (lambda: cache_coherence(2, Impatient), "coherent"),
        (lambda: cache_coherence(2, Impatient, interchangeable=False), "coherent"),
        (lambda: register(3, Stale), "linearizable"),
        (lambda: go_back_n(2, AcksGaps), "confirmed packets have arrived"),
        (lambda: reliable_broadcast(3, BestEffort), "all or none"),
    ],
)
def test_bloompy_finds_a_mistake_in_its_model(build: Callable[[], Model], broken: str) -> None:
    counterexample = build().explore().counterexample
    assert counterexample is not None
    assert counterexample.what.startswith(f"{broken}: ")


def skip_without_spin() -> None:
    try:
        checker_processes.require_spin()
    except Unavailable as reason:
        pytest.skip(str(reason))


@pytest.mark.foreign
def test_spin_counts_the_same_states_if_a_crash_cuts_heartbeats_short() -> None:
    """The small form of the benchmark has two members, so each of them has only one watcher."""
    skip_without_spin()
    states = failure_detector(3).explore().states
    assert run_spin(model_checkers.sized(model_checkers.DETECTOR, 3, states), "uncompressed").states == states


def write_mutant(file_name: str, right: str, wrong: str, directory: Path) -> None:
    """Copy a peer's model into a directory, with one mistake."""
    source = (PEER_MODELS / file_name).read_text(encoding="utf-8")
    assert source.count(right) == 1
    (directory / file_name).write_text(source.replace(right, wrong), encoding="utf-8")


@pytest.mark.foreign
@pytest.mark.parametrize(
    ("problem", "right", "wrong"),
    [
        (COMMIT, "ready == ALL", "ready != 0"),
        (PAXOS, "NEWEST(ballot) == 0", "true"),
        (model_checkers.sized(model_checkers.MUTEX, 3, 18_076), "(p < q)", "1"),
        (model_checkers.sized(model_checkers.MUTEX_WITH_CRASH, 3, 596_263), "(p < q)", "1"),
        (SMALL_FEATURES["token_ring"], "BIT(N - 1) -> 1", "BIT(N - 1) -> 2"),
        (SMALL_FEATURES["failure_detector"], "left0 = left1;", "left0 = left2;"),
        (SMALL_FEATURES["cache_coherence"], "wants_write || holder_writes", "wants_write"),
        (SMALL_FEATURES["replicated_register"], ":: DIRTY ->", ":: false ->"),
        (model_checkers.sized(model_checkers.GO_BACK_N, 2, 10_000), "append(young_acks, received)", "append(young_acks, taken + 1)"),
        (SMALL_FEATURES["reliable_broadcast"], "see(node, RELAYED(node))", "see(node, 0)"),
    ],
)
def test_spin_finds_a_mistake_in_its_model(problem: Problem, right: str, wrong: str, tmp_path: Path) -> None:
    """Equal counts of states do not show that a peer checks the invariant."""
    skip_without_spin()
    write_mutant(problem.promela_file, right, wrong, tmp_path)
    search = run_spin(problem, models=tmp_path)
    assert search.failed
    assert not search.proved


@pytest.mark.foreign
@pytest.mark.parametrize(
    ("problem", "right", "wrong"), [(COMMIT, "ready = Managers", "ready # {}"), (PAXOS, "promise.vote.value = value", "TRUE")]
)
def test_tlc_finds_a_mistake_in_its_model(problem: Problem, right: str, wrong: str, tmp_path: Path) -> None:
    try:
        jar = checker_processes.require_tlc()
    except Unavailable as reason:
        pytest.skip(str(reason))
    write_mutant(f"{problem.model}.tla", right, wrong, tmp_path)
    with pytest.raises(WrongResult, match="Invariant Invariant is violated"):
        run_tlc(problem, jar, tmp_path)
