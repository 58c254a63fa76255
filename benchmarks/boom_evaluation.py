"""Repeats the evaluation of "BOOM Analytics" on the small stack: code sizes, the cost of availability, and the effect of LATE.

`python -m benchmarks.boom_experiment --small-stack` prints these tables, as Markdown.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, Literal, NamedTuple

from benchmarks.boom_word_count import SLOWDOWN, JobTimes, maps_for, run_word_count
from bloompy.commands.rule_count_command import count_class, total
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_mr.boom import BoomJobTracker, LatePolicy
from bloompy_mr.simulation.cdf_plot import Picture, cdfs
from bloompy_paxos.boom import BoomPaxos

MACHINES = 20
"""The size of the cluster on which the paper's authors measured failovers."""
MAP_S = 60.0
"""LATE keeps its published params, with which it judges a task only after a minute."""
_TABLE = re.compile(r"^\| (?P<first_heading>[^|]*?) *\|.*(?:\n\|.*)+", re.MULTILINE)


class Module(NamedTuple):
    """A small module, and the size of its counterpart in BOOM Analytics. A size is None if we have no source for it."""

    program: type[Any]
    paper_rules: int | None
    paper_lines: int | None
    is_mixin: bool = False


MODULES = [
    Module(BoomNameNode, 85, 469),
    Module(BoomPaxos, 50, 400),
    Module(BoomReplicas, None, None, is_mixin=True),
    Module(BoomPartitions, None, None, is_mixin=True),
    Module(BoomJobTracker, 55, 396),
    Module(LatePolicy, 5, 30, is_mixin=True),
]


class Availability(NamedTuple):
    """A row of Table 5 in the technical report of BOOM Analytics, with the job's time there."""

    name: str
    namenodes: int
    killed: Literal["leader", "follower"] | None
    paper_s: float


AVAILABILITY = [
    Availability("one", 1, None, 101.89),
    Availability("three", 3, None, 102.70),
    Availability("three, a follower is killed", 3, "follower", 100.10),
    Availability("three, the leader is killed", 3, "leader", 148.47),
]


class LateJobTracker(LatePolicy, BoomJobTracker):
    """The small JobTracker with LATE."""


_run = partial(run_word_count, storage_options={"program": BoomNameNode, "heartbeat_s": 3.0, "retention_s": 15.0, "sweep_s": 3.0})


def size_table() -> str:
    """Return the rules and lines of each module, as `bloompy count` counts them. A mixin counts without its base classes."""
    rows = []
    for module in MODULES:
        name = module.program.__name__
        size = total(part for part in count_class(module.program) if part.name == name or not module.is_mixin)
        rows.append([f"`{name}`", size.rules, module.paper_rules or "", size.lines + size.declaration_lines, module.paper_lines or ""])
    return _table(["module", "rules", "in the paper", "lines", "in the paper"], rows)


def availability_table(machines: int, map_s: float) -> str:
    """Run the job for each row of `AVAILABILITY`. Return its times, also relative to those with one NameNode."""
    run = partial(_run, machines, map_s=map_s, job_options={"program": BoomJobTracker})
    seconds = [run(namenodes=row.namenodes, killed=row.killed).job_s for row in AVAILABILITY]
    rows = [
        [row.name, f"{job_s:.1f} s", f"{job_s / seconds[0]:.2f}", f"{row.paper_s:.2f} s", f"{row.paper_s / AVAILABILITY[0].paper_s:.2f}"]
        for row, job_s in zip(AVAILABILITY, seconds, strict=True)
    ]
    return _table(["NameNodes", "job time", "relative", "in the paper", "relative"], rows)


def straggler_runs(machines: int, slow: int) -> dict[str, JobTimes]:
    """Run the job on a cluster with slow machines, without and with LATE."""
    programs = {"without LATE": BoomJobTracker, "with LATE": LateJobTracker}
    return {
        name: _run(machines, map_s=MAP_S, job_options={"program": program}, namenodes=1, slow=slow) for name, program in programs.items()
    }


def straggler_table(runs: dict[str, JobTimes]) -> str:
    """Return when half of the maps, all maps and the whole job were done in each run."""
    rows = [[name, *(f"{seconds:.1f} s" for seconds in (median(run.maps_s), max(run.maps_s), run.job_s))] for name, run in runs.items()]
    return _table(["scheduler", "half of the maps", "all maps", "job time"], rows)


def straggler_plot(runs: dict[str, JobTimes]) -> Picture:
    """Plot the distribution of the completion times of the maps, and of the reduces."""
    panels = {
        "maps": {name: run.maps_s for name, run in runs.items()},
        "reduces": {name: run.reduces_s for name, run in runs.items()},
    }
    return cdfs(panels, about="tasks that are done, by simulated seconds since the job's submission")


def report(plot: Path, small: bool = False) -> Iterator[str]:
    """Yield each paragraph of the report as soon as it is measured, and write the plot to a file."""
    machines, slow = (3, 1) if small else (MACHINES, 2)
    yield "Code sizes, without comments and Python helpers. A cell is empty if we have no figure from the paper:"
    yield size_table()
    yield f"A word count of {maps_for(machines)} maps and {machines} reduces on {machines} simulated machines:"
    yield availability_table(machines, map_s=5.0 if small else MAP_S)
    yield f"A job of that size if {slow} of the machines take {SLOWDOWN} times as long:"
    runs = straggler_runs(machines, slow)
    yield straggler_table(runs)
    plot.write_text(straggler_plot(runs).svg + "\n", encoding="utf-8")
    yield f"The plot of the tasks' completion times is in {plot}. We have no times from the paper for this experiment."


def with_tables(page: str, paragraphs: Iterable[str]) -> str:
    """Return a Markdown page in which each table of a report replaces the one with the same first heading."""
    tables = {table["first_heading"]: table[0] for table in map(_TABLE.fullmatch, paragraphs) if table}
    return _TABLE.sub(lambda old: tables.get(old["first_heading"], old[0]), page)


def _table(headings: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a Markdown table whose columns also line up in a terminal. All but the first are aligned to the right."""
    cells = [list(headings), *([str(value) for value in row] for row in rows)]
    name_width, *widths = (max(map(len, column)) for column in zip(*cells, strict=True))
    lines = [[name.ljust(name_width), *map(str.rjust, values, widths, strict=True)] for name, *values in cells]
    lines.insert(1, ["-" * name_width, *(":".rjust(width, "-") for width in widths)])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)
