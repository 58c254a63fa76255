"""Random flows: what jobs give is what `tick()` gives, however much is small enough to be evaluated here."""

from __future__ import annotations

import warnings
from collections import Counter
from pathlib import Path
from random import Random
from typing import Any

import pytest
from attrs import evolve

from bloompy.errors import BloomError, KeyConflict
from tests.campaigns.seeds import Seeds
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted
from tests.random.growing import random_growing
from tests.random.programs import OUTSIDE, random_source, random_views
from tests.random.source import Declared, Source
from tests.random.streams import Writer

pytestmark = pytest.mark.slow


def taken(source: Source) -> Source:
    """What a flow may have of a random program: nothing from outside, and no time."""
    refused = ("self.now", *(f"self.{name}" for name in OUTSIDE))
    statements = [one for one in source.statements if one.kind in ("rule", "bootstrap") and not any(word in one.lines[0] for word in refused)]
    return evolve(source, statements=tuple(statements)).trimmed()


def flow(source: Source, data_sets: list[Declared], directory: Path, random: Random, records: bool) -> Any:
    """The class of a random program, whose tables that no rule fills are data sets, and whose scratches can be read after a run."""
    above, _, text = source.text.partition("class P(Bloom):")
    for one in source.collections:
        schema = one.text.partition('"')[2].partition('"')[0]
        if one in data_sets:
            key = " ->" if "->" not in schema and random.random() < 0.7 else ""  # without one, a record may be there twice
            text = text.replace(f"    {one.text}\n", f'    {one.name} = files("none", "{schema}{key}")\n')
        elif one.kind == "scratch":
            text += f'    seen_{one.name} = interface.output("{schema}")\n    @rule\n    def see_{one.name}(self):\n'
            text += f"        self.seen_{one.name} <= self.{one.name}\n"
    (directory / "random_flow.py").write_text(f"from bloompy_mr import Flow, files\n{above}class P(Flow, records={records}):{text}")
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore")
        return imported(directory / "random_flow.py").P


class Unneeded(Exception):
    """A tick failed in what no output follows from."""


def outcome(flow: Any, run: Any) -> Any:
    """The rows of all outputs and tables; None if rules fail: which of several errors is told depends on the order of tasks.

    Raises:
        Unneeded: rows of a module conflict, which jobs may not notice: they leave out what no output follows from.
    """
    try:
        run(flow)
    except (BloomError, TypeError, ZeroDivisionError) as error:
        if isinstance(error, KeyConflict) and "." in error.collection:
            raise Unneeded from error
        return None
    kept = [one.name for one in type(flow).program_ir.collections if one.kind in ("output", "table") and "." not in one.name]
    return {name: Counter(map(comparable, getattr(flow, name).rows())) for name in kept if name not in type(flow)._data_sets}


def comparable(row: tuple[Any, ...]) -> tuple[Any, ...]:
    """A row that equals itself once it was written and read: NaN does not."""
    return tuple("NaN" if value != value else value for value in row)


@pytest.mark.campaign(size=12, regressions=[223, 917, 1334, 245177562])
@pytest.mark.usefixtures("misleading_rules")
def test_jobs_give_what_ticks_give(seeds: Seeds, tmp_path: Path) -> None:
    for seed in seeds:
        random, directory = Random(seed), tmp_path / f"{seed}"
        directory.mkdir()
        source = taken(random.choice([random_views, random_source, random_growing])(random))
        filled = {one.lines[0].split()[0] for one in source.statements}
        data_sets = [one for one in source.collections if one.kind == "table" and f"self.{one.name}" not in filled]
        try:
            made = flow(source, data_sets, directory, random, records=seed % 3 > 0)
        except BloomError:
            continue  # its rules needed what was left out
        writer, rows = Writer(random, source), dict[str, Any]()
        for one in data_sets:
            some = [writer.row(one) for _ in range(random.choice([0, 3, 12, 30]))]
            placed = "file" in made._data_sets[one.name].schema.names
            rows[one.name] = some if placed else list({row[: one.keys]: row for row in some}.values())
        ticks, small = 1 + seed % 3, 0 if seed % 5 else 300
        try:
            expected = outcome(made(**rows), lambda one, ticks=ticks: [one.tick(0.0) for _ in range(ticks)])
        except Unneeded:
            continue
        options = {"small": small, "ticks": ticks, "on": InProcess(directory, pickled=seed % 10 == 3), "early": (lambda _: None) if seed % 2 else None}
        assert outcome(made(**rows), lambda one, options=options: one.run(**options)) == expected, seed
