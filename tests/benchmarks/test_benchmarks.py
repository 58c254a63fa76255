"""Every benchmark runs and gets right results, on small inputs. Its figures are no matter of tests."""

from __future__ import annotations

import importlib
import math
from importlib.util import find_spec
from pathlib import Path

import pytest

from benchmarks import commit_bytecodes, etcd, files, results
from benchmarks.__main__ import NAMES
from benchmarks.asked import QUESTIONS, answers
from benchmarks.bulk import in_children
from benchmarks.campaign_speed import has_earlier_commit
from benchmarks.measure import Figure, WrongResult, compare, finished
from docs.playground.toolchain import has_node
from tests.campaigns.seeds import Seeds

QUICK = {"apsp", "chain", "exploration", "fqpath", "incremental", "lineage", "schedules", "sg", "tick_cost", "triangles"}
"""These benchmarks take less than a second. The others are marked as slow."""
PEERS = {name: ["numpy", "duckdb"] for name in ("tc", "sg", "apsp", "triangles")} | {"points_to": ["numpy"], "flows": ["duckdb", "dask.dataframe"]}
PEERS["hdfs_fixture"] = PEERS["servers"] = ["hdfs_native"]
PEERS["everyday"] = PEERS["joins"] = PEERS["tpch"] = ["duckdb", "pyarrow"]
PEERS["cliffs"] = ["pyarrow"]

FOREIGN_PEERS = {
    "empty_tasks": "Ray",
    "file_memory": "HDFS",
    "files": "HDFS",
    "hanging_task": "Ray",
    "hdfs_file": "HDFS",
    "hdfs_names": "HDFS",
    "replicated_log": "etcd",
}
"""The benchmarks that compare with a large foreign program. `test_model_checkers.py` has the comparisons with Spin and TLC."""
NOTHING_WITHOUT_PEER = {"files", "hanging_task", "hdfs_file", "hdfs_names"}
"""These benchmarks measure nothing if their foreign program is missing. The others then measure bloompy alone."""

DEAR = [
    "inference",
    "large_cluster",
    "policies",
    "large_values",
    "least_log",
    "slow_links",
    "empty_tasks",
    "hdfs_fixture",
    "formats",
    "replicated_log",
    "groups",
    "deploys",
    "silent_links",
    "call_costs",
    "data_path",
    "own_classes",
    "instructions",
    "servers",
    "tls",
    "explaining",
    "replicated_namenode",
    "local_jobs",
    "simulated_stack",
    "campaign_speed",
    "model_checkers",
    "playground",
    "flows",
    "joins",
]
"""Even on small inputs, these benchmarks start many processes or simulate for long. The cheapest come first."""
CHEAP = [name for name in NAMES if name not in DEAR and name not in NOTHING_WITHOUT_PEER]


def check_benchmark(name: str, capfd: pytest.CaptureFixture[str]) -> list[Figure]:
    """Run a benchmark on small inputs, check that all its parts finish, and return its figures."""
    figures: list[Figure] = importlib.import_module(f"benchmarks.{name}").figures(True)
    assert any(figure.goal is not None for figure in figures), name
    assert [figure for figure in figures if not math.isfinite(figure.value) or figure.value < 0] == [], name
    assert "not measured" not in capfd.readouterr().err, name
    return figures


def skip_if_something_is_missing(name: str) -> None:
    """Skip the test if this machine lacks what a benchmark needs."""
    for package in PEERS.get(name, []):
        pytest.importorskip(package)
    if name in ("campaign_speed", "data_path", "deploys", "instructions", "own_classes", "servers") and not has_earlier_commit():
        pytest.skip("it takes the history of the project")
    if name == "playground" and not has_node():
        pytest.skip("it takes Node.js")


@pytest.mark.slow
@pytest.mark.parametrize("name", [name if name in QUICK else pytest.param(name, marks=pytest.mark.slow) for name in CHEAP])
def test_benchmark_runs(name: str, capfd: pytest.CaptureFixture[str]) -> None:
    skip_if_something_is_missing(name)
    check_benchmark(name, capfd)


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_dear_benchmarks_run(seeds: Seeds, capfd: pytest.CaptureFixture[str]) -> None:
    for name in seeds.cases(DEAR):
        skip_if_something_is_missing(name)
        check_benchmark(name, capfd)


@pytest.mark.slow
def test_dear_benchmarks_can_be_imported() -> None:
    """CI runs only the first of them, but a renamed function must not break the others unnoticed."""
    for name in DEAR:
        skip_if_something_is_missing(name)
        assert callable(importlib.import_module(f"benchmarks.{name}").figures)


@pytest.mark.foreign
@pytest.mark.parametrize(("name", "peer"), FOREIGN_PEERS.items())
def test_benchmark_compares_with_a_foreign_program(name: str, peer: str, capfd: pytest.CaptureFixture[str]) -> None:
    # Ray is not imported here, because the benchmarks must first set the environment that keeps it on this machine.
    if peer == "Ray" and not find_spec("ray"):
        pytest.skip("it takes Ray")
    if peer == "etcd" and not etcd.installed():
        pytest.skip("it takes etcd")
    if peer == "HDFS" and (lacking := files.missing()):
        pytest.skip(f"it takes {lacking}")
    assert any(peer in figure.what for figure in check_benchmark(name, capfd))


def test_a_part_that_does_not_finish_takes_no_other_with_it(capfd: pytest.CaptureFixture[str]) -> None:
    def late() -> list[Figure]:
        raise TimeoutError("no leader within 30 s")

    one, other = Figure("one", 1, "s"), Figure("other", 2, "s")
    assert finished({"first": lambda: [one], "second": late, "third": lambda: [other]}) == [one, other]
    assert capfd.readouterr().err == "second: not measured: TimeoutError: no leader within 30 s\n"


def test_a_contestant_with_another_result_is_refused() -> None:
    with pytest.raises(WrongResult, match="cheat gave 1 rows, not 2"):
        compare({"cheat": lambda: (0.1, 1)}, 1, 2)
    with pytest.raises(WrongResult, match="one and two gave different rows"):
        compare({"one": lambda: (0.1, [(1, 2)]), "two": lambda: (0.1, [(2, 1)])}, 1, 1)


def test_a_child_with_another_result_is_refused() -> None:
    pytest.importorskip("numpy")
    with pytest.raises(WrongResult, match="Python sets gave 439 rows, not 440"):
        in_children("benchmarks.points_to", ["Python sets"], 300, 1, 440)


def test_saved_figures_take_the_place_of_those_before(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "results.md"
    results.save({"one": [Figure("a tick", 12.34, "µs", 10), Figure("rate, plain", 1234567, "")]}, file)
    results.save({"two": [Figure("rows", 7, "")]}, file)
    results.save({"one": [Figure("a tick", 5, "µs", 10), Figure("rate, plain", 1234567, "")]}, file)
    assert file.read_text(encoding="utf-8").count("# Results") == 1
    assert "| a tick | 5 µs | at most 10 µs: reached |" in file.read_text(encoding="utf-8")
    assert "12.3" not in file.read_text(encoding="utf-8")
    saved = results.newest(file)
    assert saved == {("a tick", "µs"): 5.0, ("rate, plain", ""): 1234567.0, ("rows", ""): 7.0}
    results.compare([Figure("a tick", 10, "µs"), Figure("rate, plain", 1, "other"), Figure("new", 1, "s")], saved)
    assert capsys.readouterr().out.split() == ["a", "tick", "10", "µs", "was", "5", "2.00", "of", "it"]


def test_only_figures_from_another_setting_name_their_own(tmp_path: Path) -> None:
    file = tmp_path / "results.md"
    for name, setting in [("one", "Monday"), ("two", "Monday"), ("three", "Friday")]:
        results.save({name: [Figure("rows", 7, "")]}, file, setting)
    settings = [line for line in file.read_text(encoding="utf-8").splitlines() if "day" in line]
    assert settings == ["Measured on Monday.", "`python -m benchmarks.three`, measured on Friday"]


def test_new_figures_keep_the_text_below_their_table(tmp_path: Path) -> None:
    path = tmp_path / "results.md"
    results.save({"ticks": [Figure("a tick", 1, "s")]}, path, "a machine")
    path.write_text(path.read_text(encoding="utf-8") + "\nA remark.\n", encoding="utf-8")
    results.save({"ticks": [Figure("a tick", 2, "s")]}, path, "a machine")
    assert path.read_text(encoding="utf-8").endswith("| a tick | 2 s |  |\n\nA remark.\n")


def test_every_benchmark_has_saved_figures() -> None:
    lines = results.RESULTS.read_text(encoding="utf-8").splitlines()
    assert sorted(line.removeprefix("## ") for line in lines if line.startswith("## ")) == sorted(NAMES)


def test_the_questions_of_users_are_answered() -> None:
    saved = results.RESULTS.read_text(encoding="utf-8")
    table = answers(results.newest())
    assert table in saved
    assert table.count("\n") == len(QUESTIONS) + 1


def test_a_goal_is_a_bound_from_below_for_rates_and_from_above_for_costs() -> None:
    assert Figure("", 5, "rows/s", 4, rate=True).reached
    assert not Figure("", 3, "rows/s", 4, rate=True).reached
    assert Figure("", 3, "s", 4).reached
    assert not Figure("", 5, "s", 4).reached


@pytest.mark.slow
def test_a_commit_keeps_to_its_bytecodes() -> None:
    assert commit_bytecodes.LIMIT / 4 < commit_bytecodes.measured() <= commit_bytecodes.LIMIT
