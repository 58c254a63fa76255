"""Chooses the tests of the gate, and judges that choice by planting mistakes in the source.

    python -m tests.planted measure     # runs all tests of the last commit, and records what each costs and which lines it reaches
    python -m tests.planted choose      # writes tests/gate.txt and tests/times.txt
    python -m tests.planted judge       # plants mistakes, and counts those that the gate finds and those that only the full run finds

Use the Python of `.ci/venv-clients`, which `.ci/run` creates. The measurement and its clone stay in `.ci/reach`.
"""

from __future__ import annotations

import math
import random
from pathlib import Path

import click

from tests.gate import LIMITS, read_limits
from tests.planted import choice
from tests.planted.judging import Judge, report
from tests.planted.measurement import Measurement, measure
from tests.planted.mistakes import draw_mistakes
from tests.scheduling import TIMES

FOLDER = Path(__file__).parents[2] / ".ci" / "reach"
AREAS = (
    "bloompy/runtime/stores",
    "bloompy/runtime/calls",
    "bloompy_paxos/replication",
    "bloompy/engine",
    "bloompy/testing/fault_search",
    "bloompy/testing/model_checker",
)


@click.group(help=__doc__.replace("\n\n    python", "\n\n\b\n    python", 1))
def main() -> None:
    pass


@main.command("measure")
def measure_command() -> None:
    """Run all tests in a clone of the last commit. This takes longer than `.ci/full`."""
    measure(FOLDER)


@main.command()
@click.option("--cpu-s", default=choice.BUDGET_S, show_default=True, help="What the slow tests of the gate may cost in the measurement.")
def choose(cpu_s: int) -> None:
    """Write the limits of the gate, and the times by which the processes divide the tests."""
    tests = _measurement().tests
    limits = choice.choose_limits(tests, cpu_s)
    LIMITS.write_text(choice.limits_text(tests, limits), encoding="utf-8")
    TIMES.write_text(choice.times_text(tests, limits), encoding="utf-8")


@main.command()
@click.argument("areas", nargs=-1)
@click.option("--count", default=34, show_default=True, help="How many mistakes to plant in each area.")
@click.option("--seed", default=1, show_default=True, help="Draws the mistakes. Use a new one once you have acted on the results.")
@click.option("--beyond-s", default=math.inf, help="Limits the tests beyond the gate to this many CPU seconds for each mistake.")
def judge(areas: tuple[str, ...], count: int, seed: int, beyond_s: float) -> None:
    """Plant mistakes in some folders of the source, and list those that the gate misses."""
    measurement = _measurement()
    mistakes_by_area = {area: draw_mistakes(measurement, area, count, random.Random(f"{seed} {area}")) for area in areas or AREAS}
    if empty := [area for area, mistakes in mistakes_by_area.items() if not mistakes]:
        raise click.UsageError(f"no test reaches code in {empty[0]}. Name a folder of the source, such as {AREAS[0]}.")
    mistakes = [mistake for mistakes in mistakes_by_area.values() for mistake in mistakes]
    verdicts = Judge(measurement, read_limits(LIMITS), FOLDER / "trials.jsonl").verdicts(mistakes, beyond_s)
    click.echo(report(mistakes_by_area, verdicts))


def _measurement() -> Measurement:
    if not FOLDER.exists():
        raise click.UsageError("there is no measurement yet. Run `python -m tests.planted measure` first.")
    return Measurement.load(FOLDER)


if __name__ == "__main__":
    main()
