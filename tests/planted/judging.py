"""Finds out for each planted mistake whether the gate notices it, only the full run, or no test.

Thousands of tests reach a line of the engine, so we can't run them all for each mistake. There are three rounds instead:

1. Each mistake meets the most promising tests of the gate that reach it, which find most mistakes within seconds.
2. The survivors are planted together, and meet every test beyond the gate that reaches one of them. A failure is traced to its mistake.
3. Each mistake that the second round has found meets many more tests of the gate.

So the counts can only err against the gate: a mistake that they deny it may still be found by one of its tests that didn't run.
If you limit the second round to save time, however, they may also overlook a mistake that only the full run finds.
"""

from __future__ import annotations

import enum
import hashlib
import json
import math
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from itertools import accumulate, product
from pathlib import Path
from typing import NamedTuple

import click
import numpy

from bloompy.base.os_compat import cores
from tests.gate import function_of, limit_of
from tests.planted.measurement import Measurement, Record
from tests.planted.mistakes import Mistake
from tests.planted.trial import AN_IMPORT, first_failure

FIRST_ROUND_S = (1.5, 10)
"""The CPU time of each batch of the gate's tests. A batch is a process, which has to import all its files before it runs any test."""
THIRD_ROUND_S = (30, 120)
IMPORT_S = 0.4
"""About what it costs to import another file of tests, and to compile its rules."""


class Finder(enum.StrEnum):
    GATE = "the gate"
    FULL_RUN = "only the full run"
    NOTHING = "no test"


class Verdict(NamedTuple):
    finder: Finder
    test: str = ""


class Judge:
    """Runs the three rounds. It appends the result of each trial to the file `log`, and repeats no trial that it finds there."""

    def __init__(self, measurement: Measurement, limits: dict[str, int], log: Path) -> None:
        self._measurement = measurement
        self._limits = limits
        self._by_name = {test.name: test for test in measurement.tests}
        # For each mistake, the tests that reach it, each with the number of lines that it reaches in the mistake's file.
        self._reaching = defaultdict[Mistake, dict[str, int]](dict)
        self._log = log
        self._lock = threading.Lock()
        log.touch()
        self._results: dict[str, str | None] = dict(map(json.loads, log.read_text(encoding="utf-8").splitlines()))

    def verdicts(self, mistakes: Sequence[Mistake], beyond_s: float = math.inf) -> dict[Mistake, Verdict]:
        """Judge the mistakes. Each survivor may add tests that cost up to `beyond_s` to the second round."""
        self._find_reaching_tests(mistakes)
        with ThreadPoolExecutor(cores()) as pool:
            in_gate = self._try_gate_on_each(pool, mistakes, FIRST_ROUND_S)
            survivors = [mistake for mistake in mistakes if in_gate[mistake] is None]
            click.echo(f"{len(survivors)} of {len(mistakes)} mistakes have survived the first round.")
            beyond = dict[Mistake, str]()
            list(pool.map(lambda tests: self._try_together(survivors, tests, beyond), self._beyond_the_gate(survivors, beyond_s)))
            in_gate |= self._try_gate_on_each(pool, list(beyond), FIRST_ROUND_S + THIRD_ROUND_S)
        verdicts = dict.fromkeys(mistakes, Verdict(Finder.NOTHING))
        verdicts |= {mistake: Verdict(Finder.FULL_RUN, test) for mistake, test in beyond.items()}
        return verdicts | {mistake: Verdict(Finder.GATE, test) for mistake, test in in_gate.items() if test is not None}

    def _find_reaching_tests(self, mistakes: Sequence[Mistake]) -> None:
        starts = numpy.array(sorted(self._measurement.offsets.values()))
        needed = numpy.array([self._measurement.number_of(mistake.file, mistake.needed_line) for mistake in mistakes])
        files = numpy.searchsorted(starts, needed, side="right") - 1
        for test in self._measurement.tests:
            is_reached = test.is_reached()
            lines = numpy.flatnonzero(is_reached)
            lines_by_file = numpy.diff(numpy.searchsorted(lines, starts), append=len(lines))
            for number in numpy.flatnonzero(is_reached[needed]):
                self._reaching[mistakes[number]][test.name] = int(lines_by_file[files[number]])

    def _try_gate_on_each(self, pool: Executor, mistakes: Sequence[Mistake], budgets_s: Sequence[float]) -> dict[Mistake, str | None]:
        """Return a test of the gate that finds each mistake, or None.

        A test that also fails without a mistake has found nothing, so the mistakes that it seemed to find meet the other tests instead.
        """
        found = dict[Mistake, str | None]()
        while mistakes:
            found.update(zip(mistakes, pool.map(lambda mistake: self._try_gate(mistake, budgets_s), mistakes), strict=True))
            broken = self._failing_anyway({test for mistake in mistakes if (test := found[mistake]) not in (None, AN_IMPORT)})
            mistakes = [mistake for mistake in mistakes if found[mistake] in broken]
            for mistake, test in product(mistakes, broken):
                self._reaching[mistake].pop(test, None)
        return found

    def _try_gate(self, mistake: Mistake, budgets_s: Sequence[float]) -> str | None:
        """Return a test of the gate that finds a mistake, or None. Each budget pays for one batch of the tests that are left."""
        in_gate = (name for name in self._reaching[mistake] if limit_of(name, self._limits) != 0)
        waiting = self._promising_first(mistake, in_gate, self._cost_in_gate_s)
        for budget_s in budgets_s:
            batch = defaultdict[str, list[Record]](list)
            left = []
            for test in waiting:
                cost_s = self._cost_in_gate_s(test) + (0 if file_of(test) in batch else IMPORT_S)
                if cost_s <= budget_s:
                    budget_s -= cost_s
                    batch[file_of(test)].append(test)
                else:
                    left.append(test)
            waiting = left
            if batch and (failed := self._trial([mistake], [test for tests in batch.values() for test in tests], is_gate=True)):
                click.echo(f"{mistake} is found by {failed}")
                return failed
        click.echo(f"{mistake} survives, with {len(waiting)} tests of the gate left")
        return None

    def _promising_first(self, mistake: Mistake, names: Iterable[str], cost_s: Callable[[Record], float]) -> list[Record]:
        """Sort tests that reach a mistake. Cheap ones come first, if they run much of its file or have a similar path."""
        words = set(mistake.file.removesuffix(".py").replace("_", "/").split("/"))

        def promise(test: Record) -> float:
            shared_words = words & set(file_of(test).removesuffix(".py").replace("_", "/").split("/"))
            return 3 ** len(shared_words) * self._reaching[mistake][test.name] ** 2 / (cost_s(test) + 0.1)

        tests = [self._by_name[name] for name in names]
        # The cases of one test are alike, so each is worth less than the one before.
        cases = Counter[str]()
        promises = {}
        for test in sorted(tests, key=promise, reverse=True):
            cases[function_of(test.name)] += 1
            promises[test.name] = promise(test) / cases[function_of(test.name)] ** 0.5
        return sorted(tests, key=lambda test: -promises[test.name])

    def _cost_in_gate_s(self, test: Record) -> float:
        return (test.cpu_s + test.wall_s / 4) * test.share_of(limit_of(test.name, self._limits))

    def _beyond_the_gate(self, mistakes: Sequence[Mistake], each_s: float) -> list[list[Record]]:
        """Return the tests that reach a mistake, and that the gate leaves out or shortens, with one list for each folder."""
        reaching = {mistake: {name for name in self._reaching[mistake] if limit_of(name, self._limits) is not None} for mistake in mistakes}
        names = set[str]()
        for mistake in mistakes:
            tests = self._promising_first(mistake, sorted(reaching[mistake]), lambda test: test.cpu_s)
            totals_s = accumulate(test.cpu_s for test in tests)
            names.update(test.name for test, total_s in zip(tests, totals_s, strict=True) if total_s <= each_s)
        cpu_s = sum(self._by_name[name].cpu_s for name in names)
        complete = sum(reaching[mistake] <= names for mistake in mistakes)
        click.echo(f"The second round has {len(names)} tests of {cpu_s:.0f} CPU seconds, among them all that reach {complete} of the survivors.")
        by_folder = defaultdict[str, list[Record]](list)
        for test in self._measurement.tests:
            if test.name in names:
                by_folder[test.name.split("/")[1]].append(test)
        return sorted(by_folder.values(), key=lambda tests: -sum(test.cpu_s for test in tests))

    def _try_together(self, mistakes: Sequence[Mistake], tests: list[Record], found: dict[Mistake, str]) -> None:
        """Run tests with all mistakes that aren't `found` yet, and add each one that makes a test fail."""
        while tests:
            planted = [mistake for mistake in mistakes if mistake not in found]
            failed = self._trial(planted, tests, is_gate=False)
            if failed is None:
                return
            position = 0 if failed == AN_IMPORT else [test.name for test in tests].index(failed)
            if culprit := self._culprit(planted, tests[position]):
                click.echo(f"{culprit} is found beyond the gate by {failed}")
                found[culprit] = failed
                tests = tests[position:]  # The same test may find another.
            else:
                click.echo(f"{failed} has failed, but no single mistake makes it fail")
                tests = tests[position + 1 :]

    def _culprit(self, mistakes: Sequence[Mistake], test: Record) -> Mistake | None:
        """Return a mistake that is enough to fail a test which passes without it, by bisection."""
        suspects = [mistake for mistake in mistakes if test.name in self._reaching[mistake]]
        while len(suspects) > 1:
            first_half, second_half = suspects[: len(suspects) // 2], suspects[len(suspects) // 2 :]
            suspects = first_half if self._trial(first_half, [test], is_gate=False) else second_half
        is_guilty = suspects and self._trial(suspects, [test], is_gate=False) and not self._trial([], [test], is_gate=False)
        return suspects[0] if is_guilty else None

    def _failing_anyway(self, names: Iterable[str]) -> list[str]:
        """Return those tests that fail without any mistake."""
        waiting = sorted(names)
        broken = []
        while waiting and (failed := self._trial([], [self._by_name[name] for name in waiting], is_gate=True)):
            if failed == AN_IMPORT:
                raise click.ClickException("the tests can't be collected even without a mistake. Fix that, and measure again.")
            click.echo(f"{failed} fails without any mistake, so it doesn't count")
            broken.append(failed)
            waiting = waiting[waiting.index(failed) + 1 :]
        return broken

    def _trial(self, mistakes: Sequence[Mistake], tests: Sequence[Record], is_gate: bool) -> str | None:
        orders = [*map(str, mistakes), *((test.name, is_gate and limit_of(test.name, self._limits)) for test in tests)]
        key = hashlib.sha256(repr(orders).encode()).hexdigest()
        if key not in self._results:
            self._results[key] = first_failure(self._measurement.clone, mistakes, tests, is_gate)
            with self._lock, self._log.open("a", encoding="utf-8") as file:
                print(json.dumps([key, self._results[key]]), file=file)
        return self._results[key]


def file_of(test: Record) -> str:
    return test.name.partition("::")[0]


def report(mistakes_by_area: Mapping[str, Sequence[Mistake]], verdicts: Mapping[Mistake, Verdict]) -> str:
    """Return a list of the mistakes that the gate has missed, and a table of the counts."""
    lines = [f"{verdict.finder}: {mistake} {verdict.test}" for mistake, verdict in sorted(verdicts.items()) if verdict.finder != Finder.GATE]
    lines += ["", f"{'found by':32}{''.join(f'{finder:>20}' for finder in Finder)}"]
    for area, mistakes in {**mistakes_by_area, "all": list(verdicts)}.items():
        counts = Counter(verdicts[mistake].finder for mistake in mistakes)
        lines.append(f"{area:32}{''.join(f'{counts[finder]:>20}' for finder in Finder)}")
    return "\n".join(lines)
