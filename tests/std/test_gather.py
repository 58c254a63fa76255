"""The root of the tree has the sums and the least loaded nodes, under faults; `tests/mutants/gather.py` has the scenario."""

from __future__ import annotations

import os
import shutil
from functools import partial
from itertools import pairwise
from math import inf, nan
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bloompy import Bloom, Node, module, std
from bloompy.base import os_compat
from bloompy.errors import InvariantViolation, ParameterError, RowError, UsageError
from bloompy.sim import Simulation
from bloompy.std import Gather, measure_load, meter
from tests.campaigns.seeds import Seeds
from tests.mutants.gather import FAULTS, figures
from tests.runtime.waiting import until_sync
from tests.std.under_faults import check_under_faults


@pytest.mark.slow
@pytest.mark.campaign(size=6)
def test_roots_come_to_the_right_figures_under_faults(seeds: Seeds) -> None:
    check_under_faults(partial(figures, std, most=8), FAULTS, seeds)


def wired(names: str, *wires: tuple[str, ...], **options: Any) -> Simulation:
    """Nodes that each keep one core busy, after five seconds."""
    sim = Simulation(**options)
    for name in names:
        sim.add(Gather, name).load.upsert((1.0, 10, 100))
    for one, other in wires:
        sim[one].wire.insert((other, 1))
        sim[other].wire.insert((one, 1))
    sim.run(for_s=5)
    return sim


@pytest.mark.slow
def test_a_load_rises_one_level_in_each_beat_with_one_report_of_each_node() -> None:
    sim = wired("abcd", *pairwise("abcd"))
    reports: list[Any] = []
    for node in sim:
        node.report.on_insert(reports.append)
    sim.run(for_s=0.5)
    reports.clear()
    sim["d"].load.upsert((0.0, 20, 200))
    sim.run(for_s=3)
    assert list(sim["a"].total) == [(4, 3.0, 50, 500)]
    assert sorted(report.sender for report in reports) == list("bbbcccddd")


@pytest.mark.slow
def test_a_former_child_stops_counting_before_its_report_expires() -> None:
    sim = wired("abc", *pairwise("abc"))
    sim["a"].wire.insert(("c", 1))
    sim["c"].wire.insert(("a", 1))
    sim.run(for_s=1.5)
    assert "c" in sim["b"].reported
    assert list(sim["a"].total) == [(3, 3.0, 30, 300)]


@pytest.mark.slow
def test_a_new_parent_stops_counting_before_its_report_expires() -> None:
    sim = wired("abc", ("b", "c"))
    sim["a"].wire.insert(("c", 1))
    sim["c"].wire.insert(("a", 1))
    sim.run(for_s=2.2)
    assert "c" in sim["b"].reported
    assert list(sim["a"].total) == [(3, 3.0, 30, 300)]


def test_of_reports_that_arrive_together_the_newest_counts() -> None:
    sim = wired("ab", ("a", "b"))
    sim.run(for_s=0.5)
    sim["a"].report.insert(*(("a", "b", at, 1, cores, 0, 0, ()) for at, cores in ((7.0, 9.0), (8.0, 2.0), (6.0, 5.0))))
    sim.run(for_s=0.1)
    assert list(sim["a"].total) == [(2, 3.0, 10, 100)]


def test_a_node_is_ranked_once_even_if_two_children_report_it() -> None:
    sim = wired("abc", ("a", "b"), ("a", "c"))
    sim.run(for_s=0.5)
    sim["a"].report.insert(*(("a", child, 9.0, 1, cores, 0, 0, ((cores, "x"),)) for child, cores in (("b", 0.5), ("c", 0.25))))
    sim.run(for_s=0.1)
    assert sorted(sim["a"].least_loaded) == [(1, "x", 0.25), (2, "a", 1.0)]


def take(program: Gather, name: str, row: tuple[Any, ...]) -> None:
    getattr(program, name).insert(row)
    program.tick()


@pytest.mark.slow
@pytest.mark.parametrize("wrong", [(-1.0, 0, 0), (nan, 0, 0), (inf, 0, 0), (1e308, 0, 0), (0.0, -1, 0), (0.0, 0, -1)])
def test_impossible_loads_and_reports_are_rejected(wrong: tuple[float, int, int]) -> None:
    for name, row in (("load", wrong), ("report", ("a", "b", 0.0, 1, *wrong, ()))):
        program = Gather("a")
        with pytest.raises((InvariantViolation, RowError), match="loads_are_not_negative_or_huge|report.cpu_cores: nan"):
            take(program, name, row)


@pytest.mark.parametrize("wrong", [-1, 2.5, "5", None, True])
def test_ranked_is_a_number_of_nodes(wrong: Any) -> None:
    with pytest.raises(ParameterError, match="ranked"):
        Gather(ranked=wrong)


# --- real figures -----------------------------------------------------------------------------------------------


def test_real_nodes_report_their_own_figures(tmp_path: Path) -> None:
    programs = [Gather(beat_s=0.05, ttl_s=30.0) for _ in range(2)]
    for program in programs:
        measure_load(program, tmp_path)
    with Node(programs[0], listen="127.0.0.1:0") as one, Node(programs[1], listen="127.0.0.1:0") as other:
        one.program.wire.insert((other.address, 1))
        other.program.wire.insert((one.address, 1))
        root = min(programs, key=lambda program: program.me)
        until_sync(lambda: len(root.least_loaded) == 2)
    (total,) = root.total
    assert total.nodes == 2
    assert 0.5 < total.memory_bytes / (2 * os_compat.own_resident_bytes()) < 2
    assert 0 <= total.disk_bytes <= 2 * shutil.disk_usage(tmp_path).total


class Holder(Bloom):
    gather = module(Gather)
    mirror = module(std.Mirror)


@pytest.mark.slow
@pytest.mark.parametrize("cls", [Gather, Holder])
def test_samples_follow_the_clocks_and_a_failed_one_removes_the_load(cls: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clocks = SimpleNamespace(process_time=iter([7.0, 7.5, 13.5, 14.0, 14.25]).__next__, perf_counter=iter([0, 1, 4, 5, 6]).__next__)
    monkeypatch.setattr(meter, "time", clocks)
    directory, program = tmp_path / "data", cls()
    gather = getattr(program, "gather", program)
    directory.mkdir()
    measure_load(gather, directory)
    program.tick(now=0)

    def cores(now: float) -> list[float]:
        program.tick(now=now)
        program.tick(now=now)
        return [load.cpu_cores for load in gather.load]

    assert (cores(1), cores(4)) == ([0.5], [2.0])
    directory.rmdir()
    with pytest.raises(FileNotFoundError):
        program.tick(now=5)
    assert cores(5) == []
    directory.mkdir()
    assert cores(6) == [0.25]


def test_the_memory_of_this_process_is_what_ps_says() -> None:
    pid = os.getpid()
    assert 0.8 < os_compat.own_resident_bytes() / os_compat.resident_bytes([pid])[pid] < 1.25


def test_the_meter_rejects_wrong_arguments(tmp_path: Path) -> None:
    for wrong in (Gather, Node(Gather()), Holder().mirror, None):
        with pytest.raises(UsageError, match="not a Gather"):
            measure_load(wrong)  # type: ignore[arg-type]
    for missing in (tmp_path / "missing", __file__, 0, None):
        with pytest.raises(UsageError, match="no such directory"):
            measure_load(Gather(), missing)  # type: ignore[arg-type]
