"""Drawn values come back equal, as keys and as values, from the shuffles of jobs and flows, and from `.rows` files."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings

from bloompy import exec_source
from bloompy.errors import RowError
from bloompy_mr import Client, Job, LocalCluster
from bloompy_mr.data.named_zones import as_instant
from bloompy_mr.errors import DataError, JobFailed
from bloompy_mr.jobs.fetched_runs import FetchedRuns
from bloompy_mr.worker.map_task import MapOutputBuffer
from tests.flows.inprocess import InProcess
from tests.values.drawn_values import DrawnColumn, contents, drawn_columns

pytestmark = pytest.mark.slow

REDUCES = 3
FLOW = """
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

class Regroup(Flow):
    given = files("given.rows", "number: int -> value: {type}")
    copied = interface.output("number: int -> value: {type}")
    counted = interface.output("value: {type} -> count")

    @rule
    def regroup(self):
        self.copied <= self.given
        self.counted <= ((row.value, agg.count()) for row in self.given)
"""


def reduced_groups(values: list[Any], directory: Path) -> Iterator[tuple[Any, list[Any]]]:
    """What the reduce tasks get if each of two map tasks emits each value as key and value, and spills after each."""

    def pass_on(key: Any, copies: Iterator[Any]) -> list[tuple[Any, Any]]:
        return [(key, copy) for copy in copies]

    job = Job(map=lambda number, value: [(value, value)], combine=pass_on, reduce=pass_on)
    paths = [directory / "first", directory / "second"]
    for path in paths:
        output = MapOutputBuffer(job, REDUCES, path)
        for number, value in enumerate(values):
            output.add([number], [value])
            output.spill()
        output.finish()
    for partition in range(REDUCES):
        runs = FetchedRuns(directory / f"reduce-{partition}")
        for path in paths:
            runs.add_local(path, partition)
        yield from ((key, list(copies)) for key, copies in runs.groups())


def is_unsortable(column: DrawnColumn) -> bool:
    """Whether a value may be refused as a key: it has a complex number, or an `==` of its own without a `<` that fits it."""
    return "1j" in repr(column) or "def __eq__" in column.source


@settings(max_examples=30)
@given(drawn_columns())
def test_a_job_groups_values_as_a_dict_does(column: DrawnColumn) -> None:
    with column.loaded() as module, TemporaryDirectory() as directory:
        try:
            groups = list(reduced_groups(module.VALUES, Path(directory)))
        except DataError:
            assert is_unsortable(column)
            return
        assert len(groups) == len(set(module.VALUES))
        for key, copies in groups:
            assert Counter(map(contents, copies)) == Counter(contents(value) for value in module.VALUES * 2 if value == key)


def check_flow(column: DrawnColumn, directory: Path, client: Any) -> None:
    """Write the values to a `.rows` file, and check that jobs make of this file what a tick makes of the values."""
    with column.loaded() as module:
        module.__file__ = str(directory / "drawn.py")  # Jobs take a module along if it has a file of the user.
        exec_source(FLOW.format(type=column.type_text), vars(module))
        rows = list(enumerate(module.VALUES))
        ticked = module.Regroup(given=rows)
        try:
            ticked.tick()
        except RowError:
            assert not all(value.fits for value in column.values)
            return
        expected = {number: contents(as_instant(value)) for number, value in rows}
        path = directory / "values.rows"
        module.Regroup(given=rows, copied=path).run()
        for options in [{}, {"small": 0, "on": client}]:
            ran = module.Regroup(given=path)
            try:
                ran.run(**options)
            except (DataError, JobFailed) as error:
                if options and is_unsortable(column) and "key" in str(error):
                    return
                raise
            assert {number: contents(value) for number, value in ran.copied} == expected
            assert Counter(ran.counted) == Counter(ticked.counted)


@settings(max_examples=15)
@given(drawn_columns())
def test_a_flow_reads_and_groups_the_values_of_a_rows_file(column: DrawnColumn) -> None:
    with TemporaryDirectory() as directory:
        check_flow(column, Path(directory), InProcess(Path(directory, "tasks")))


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with LocalCluster(1, map_slots=1, reduce_slots=1) as cluster:
        yield cluster.client


@settings(max_examples=3)
@given(column=drawn_columns())
def test_workers_get_the_classes_with_the_job(client: Client, column: DrawnColumn) -> None:
    with TemporaryDirectory() as directory:
        check_flow(column, Path(directory), client)
