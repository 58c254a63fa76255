"""Every benchmark runs on small inputs, and gets right results. No test judges a time."""

from __future__ import annotations

import math
from importlib import import_module

import pytest

from benchmarks import commit_bytecodes, empty_tasks, file_memory, graphs
from benchmarks.catalog import COMPARISONS, GUARDS
from benchmarks.figures import Comparison, Figure
from benchmarks.measure import ROOT, PeerFailure, Unavailable, WrongResult, compare, in_turns, with_retries
from benchmarks.setting import with_version
from tests.campaigns.seeds import Seeds

NAMES = [*COMPARISONS, *GUARDS]
FOREIGN = [
    "campaigns", "python_store", "replicated_log", "silent_leader", "hdfs_names", "files", "file_memory", "empty_tasks",
    "separate_hosts", "model_checkers", "starved_group",
]  # fmt: skip
"""These benchmarks need a peer that only `.ci/foreign` installs, or a lab of hosts for a minute."""
EXPENSIVE = [
    "policies", "groups", "data_path", "file_reads", "instructions", "replicated_namenode", "local_jobs", "simulated_stack",
    "whole_processes", "flows", "subclassed_store", "subclassed_namenode", "small_files", "small_stack",
    "large_cluster", "restart", "longest_tick", "many_datanodes", "many_trackers", "boom_experiment", "snapshots", "overload",
    "overloaded_services", "overloaded_memory", "service_calls", "write_cost",
]  # fmt: skip
"""Even on small inputs, these benchmarks start many processes or simulate for long."""


def check_benchmark(name: str) -> None:
    """Run a benchmark on small inputs, or skip the test if a peer is missing. The benchmark itself checks its results."""
    try:
        figures = import_module(f"benchmarks.{name}").figures(True)
    except Unavailable as reason:
        pytest.skip(str(reason))
    if name in GUARDS:
        assert any(figure.limit is not None for figure in figures), name
        values = [figure.value for figure in figures]
    else:
        assert {type(figure) for figure in figures} == {Comparison}, name
        values = [value for figure in figures for value in (*figure.ours, *figure.theirs)]
    assert all(0 <= value < math.inf for value in values), figures


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in NAMES if name not in (*FOREIGN, *EXPENSIVE)])
def test_benchmark_runs(name: str) -> None:
    check_benchmark(name)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_expensive_benchmarks_run(seeds: Seeds) -> None:
    for name in seeds.cases(EXPENSIVE):
        check_benchmark(name)


@pytest.mark.foreign
@pytest.mark.parametrize("name", FOREIGN)
def test_benchmark_compares_with_a_foreign_program_and_knows_its_version(name: str) -> None:
    check_benchmark(name)
    for program in COMPARISONS[name]:
        assert with_version(program)[-1].isdigit()


@pytest.mark.slow
def test_all_benchmarks_can_be_imported() -> None:
    """CI runs only some of them, but a renamed function must not break the others unnoticed."""
    for name in NAMES:
        assert callable(import_module(f"benchmarks.{name}").figures)


def test_every_benchmark_is_on_the_page_or_a_guard() -> None:
    modules = [path.stem for path in ROOT.glob("benchmarks/*.py") if "\ndef figures(" in path.read_text(encoding="utf-8")]
    assert sorted(modules) == sorted(NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [0, 1])
def test_a_namenode_takes_hundreds_of_new_files_in_a_tick(replicas: int) -> None:
    filled = file_memory.Filled(replicas)
    filled.fill(1_000)
    filled.tick()
    assert len(filled.namenode.inode) >= 1_000


def test_contestants_take_turns_and_their_warm_up_does_not_count() -> None:
    turns = iter(range(6))
    assert in_turns([lambda: {"turn": next(turns)}] * 2, rounds=2, warm_up=1) == [{"turn": [2, 4]}, {"turn": [3, 5]}]


@pytest.mark.parametrize(
    ("errors", "raised"),
    [([PeerFailure] * 2, None), ([PeerFailure] * 3, PeerFailure), ([WrongResult], WrongResult)],
)
def test_only_a_failure_of_the_peer_is_retried_and_only_twice(errors, raised):
    remaining = list(errors)

    def peer_round():
        if remaining:
            raise remaining.pop()("it has failed")
        return "rates"

    if raised is None:
        assert with_retries(peer_round) == "rates"
    else:
        with pytest.raises(raised):
            with_retries(peer_round)


def test_a_contestant_with_another_result_is_refused() -> None:
    with pytest.raises(WrongResult, match="cheat gave 1 rows, not 2"):
        compare({"cheat": lambda: (0.1, 1)}, 1, 2)
    with pytest.raises(WrongResult, match="one and two gave different rows"):
        compare({"one": lambda: (0.1, [(1, 2)]), "two": lambda: (0.1, [(2, 1)])}, 1, 1)


@pytest.mark.slow
def test_a_child_with_another_result_is_refused() -> None:
    pytest.importorskip("numpy")
    with pytest.raises(WrongResult, match="plain Python gave 439 rows, not 440"):
        graphs.peak_megabytes("points_to", "plain Python", 300, 440)


def test_a_limit_is_a_bound_from_below_for_rates_and_from_above_for_costs() -> None:
    assert not Figure("", 5, "rows/s", 4, rate=True).is_past_limit
    assert Figure("", 3, "rows/s", 4, rate=True).is_past_limit
    assert not Figure("", 3, "s", 4).is_past_limit
    assert Figure("", 5, "s", 4).is_past_limit


@pytest.mark.slow
def test_a_commit_keeps_to_its_bytecodes() -> None:
    assert commit_bytecodes.LIMIT / 4 < commit_bytecodes.measured() <= commit_bytecodes.LIMIT


@pytest.mark.parametrize(("has_release", "remedy"), [(True, r"\[ray\]'`\.$"), (False, r"\[ray\]'` with Python 3\.14")])
def test_without_ray_the_benchmark_says_how_to_get_it(has_release: bool, remedy: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(empty_tasks, "find_spec", lambda name: None)
    monkeypatch.setattr(empty_tasks.on_ray, "has_release_for_this_python", lambda: has_release)
    with pytest.raises(Unavailable, match=remedy):
        empty_tasks.figures(small=True)
