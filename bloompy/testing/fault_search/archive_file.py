"""Saves the archive of a campaign in a file, so that the next campaign of the same test can continue it.

The file is a cache: a header and compressed JSON. Only the same release reads it, and only for the same test. Without it, a search
begins anew. Many points share a plan, and many plans share their weights of ticks. So each is stored once, in a list, and named by its
position there.
"""

from __future__ import annotations

import gzip
import json
import os
import zlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from attrs import asdict, evolve

from bloompy.sim.faults import Faults
from bloompy.testing.fault_search.archive import Archive, BranchPoint
from bloompy.testing.fault_search.nemesis.fault_plan import Branch, FaultPlan, PlannedFault
from bloompy.testing.fault_search.nemesis.fault_timing_weights import TickWeights
from bloompy.testing.fault_search.nemesis.situations import Moment
from bloompy.testing.fault_search.nemesis.tick_signatures import TickFeature
from bloompy.testing.fault_search.running import Plan

_HEADER = b"bloompy: the archive of a search\n"


class UnusableArchive(Exception):
    """A campaign cannot continue from a file. The message says why."""


def save_archive(path: Path, archive: Archive, fingerprint: str) -> None:
    """Replace the file with this archive. `fingerprint` identifies the test.

    Raises:
        OSError: the file cannot be written, or it holds something else than an archive.
    """
    if _is_foreign(path):
        raise FileExistsError("it holds something else; delete it, or name another file")
    weights = _SharedObjects(TickWeights.to_data)
    plans: _SharedObjects[Plan] = _SharedObjects(lambda plan: _plan_data(plan, weights))
    points: _SharedObjects[BranchPoint] = _SharedObjects(
        lambda point: [plans.position_of(point.plan), point.moment, point.promise, point.branches]
    )
    situations = [
        [situation, archive.runs_by_situation[situation], points.position_of(point)] for situation, point in archive.points.items()
    ]
    data = {
        "fingerprint": fingerprint,
        "runs": archive.runs,
        "situations": situations,
        "points": points.data,
        "plans": plans.data,
        "weights": weights.data,
    }
    path.parent.mkdir(parents=True, exist_ok=True)
    # The old file stays whole until the new one is complete.
    unfinished = path.with_name(f"{path.name}.{os.getpid()}")
    try:
        unfinished.write_bytes(_HEADER + gzip.compress(json.dumps(data).encode()))
        unfinished.replace(path)
    finally:
        unfinished.unlink(missing_ok=True)


def load_archive(path: Path, fingerprint: str, mix: Faults) -> Archive | None:
    """Return the archive of a file, or None if there is no such file. `mix` has the faults that the test allows.

    Raises:
        UnusableArchive: the file cannot be read, or has another fingerprint.
    """
    try:
        data = json.loads(gzip.decompress(path.read_bytes().removeprefix(_HEADER)))
        if data["fingerprint"] != fingerprint:
            raise UnusableArchive("the test, its faults or bloompy have changed")
        return _archive_from(data, mix)
    except FileNotFoundError:
        return None
    except (OSError, EOFError, zlib.error, ValueError, LookupError, TypeError) as error:
        raise UnusableArchive(f"{path} cannot be read ({error})") from error


def _is_foreign(path: Path) -> bool:
    """Return whether a file exists, and does not begin as an archive does. An archive that was cut off anywhere is not foreign."""
    try:
        with path.open("rb") as file:
            return not _HEADER.startswith(file.read(len(_HEADER)))
    except FileNotFoundError:
        return False


class _SharedObjects[T]:
    """A list of objects as JSON data, in which each object is only once. `encode` turns an object into data."""

    def __init__(self, encode: Callable[[T], Any]) -> None:
        self._encode = encode
        self._positions: dict[int, int] = {}  # By the id of the object, which the archive keeps alive.
        self.data: list[Any] = []

    def position_of(self, shared: T) -> int:
        """Add an object unless the list has it, and return its position."""
        if id(shared) not in self._positions:
            self._positions[id(shared)] = len(self.data)
            self.data.append(self._encode(shared))
        return self._positions[id(shared)]


def _plan_data(plan: Plan, weights: _SharedObjects[TickWeights]) -> dict[str, Any]:
    """Return a plan without what all plans of the campaign have in common."""
    assert plan.aim is not None
    assert plan.faults is not None
    mix = asdict(plan.faults, recurse=False)

    def encode(instance: object, attribute: object, value: Any) -> Any:
        if isinstance(value, Faults):
            return {name: own for name, own in asdict(value, recurse=False).items() if own != mix[name]}
        return weights.position_of(value) if isinstance(value, TickWeights) else value

    aim = asdict(plan.aim, value_serializer=encode)
    return {"seed": plan.seed, "order": plan.order, "depth": plan.depth, "frames": plan.frames, "aim": aim}


def _archive_from(data: Mapping[str, Any], mix: Faults) -> Archive:
    weights = [TickWeights.from_data(item) for item in data["weights"]]
    plans = [Plan(**(item | {"faults": mix, "aim": _fault_plan_from(item["aim"], weights, mix)})) for item in data["plans"]]
    points = [
        BranchPoint(plans[position], Moment(tick, elapsed_s, tuple(begun)), promise, branches)
        for position, (tick, elapsed_s, begun), promise, branches in data["points"]
    ]
    archive = Archive(runs=data["runs"])
    for (kind, table, standing), runs, position in data["situations"]:
        situation = None if kind is None else TickFeature(*kind), table, standing
        archive.runs_by_situation[situation] = runs
        archive.points[situation] = points[position]
    return archive


def _fault_plan_from(data: dict[str, Any], weights: list[TickWeights], mix: Faults) -> FaultPlan:
    branches = tuple(
        Branch(
            tick=branch["tick"],
            seed=branch["seed"],
            faults=_faults_from(branch["faults"]),
            weights=weights[branch["weights"]],
        )
        for branch in data["branches"]
    )
    decoded = {
        "faults": _faults_from(data["faults"]),
        "weights": weights[data["weights"]],
        "background": evolve(mix, **data["background"]),
        "branches": branches,
    }
    return FaultPlan(**(data | decoded))


def _faults_from(data: list[dict[str, Any]]) -> tuple[PlannedFault, ...]:
    return tuple(evolve(PlannedFault(**fault), followers=_faults_from(fault["followers"])) for fault in data)
