"""Runs a program with CPython and with bloompy, and says how the results compare."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from enum import StrEnum
from typing import Any, NamedTuple

from bloompy import Bloom
from bloompy.errors import BloomError, MissingRow
from tests.language.compiler.judge.compiled_run import compiled, compiled_ticks
from tests.language.compiler.judge.declarations import INPUTS, Contents, random_ticks
from tests.language.compiler.judge.python_run import KeyConflict, python_ticks
from tests.language.compiler.judge.rewriting import MISSES

_INTENDED_ERRORS = {KeyConflict: "KeyConflict", AssertionError: "InvariantViolation", RuntimeError: "RuntimeError"}
"""The errors that are a result of Python's tick, each with the name of the error that the compiled tick must raise."""


class Verdict(StrEnum):
    SAME = "same"
    MISLEADING = "refused as misleading"  # If bloompy accepts it all the same, the results are equal.
    REFUSED = "refused"
    CRASHED = "crashed"  # The compiler raised an error that is not one of bloompy's.
    RAISED = "raised"  # A tick raised, although Python has a result.
    SILENT = "different in silence"
    NO_RESULT = "Python raises"  # Nothing can be judged. For a random program, this is a mistake of the grammar.


class Judgement(NamedTuple):
    """A verdict, the error or difference behind it, whether Python derived any row, and how many ticks rightly lacked one."""

    verdict: Verdict
    reason: str = ""
    derives_rows: bool = False
    failed_requests: int = 0

    @property
    def is_failure(self) -> bool:
        """Whether this is wrong for a program that bloompy must accept."""
        return self.verdict not in (Verdict.SAME, Verdict.MISLEADING)


class _Run(NamedTuple):
    """The results of the ticks that succeeded, and the error of the next one."""

    ticks: list[Any]
    error: Exception | None


def judge(text: str, seed: int, compiler: Callable[[str], tuple[type[Bloom], list[str]]] = compiled) -> Judgement:
    """Judge a program on the random rows of this seed. With a caching `compiler`, several seeds share one class."""
    ticks = random_ticks(seed)
    expected = _until_error(python_ticks(text, ticks))
    if expected.error and type(expected.error) not in _INTENDED_ERRORS:
        return Judgement(Verdict.NO_RESULT, _described(expected.error))
    try:
        program, refusals = compiler(text)
    except Exception as error:  # A crash of the compiler is a verdict, too.
        return Judgement(Verdict.REFUSED if isinstance(error, BloomError) else Verdict.CRASHED, _described(error))
    actual = _until_error(compiled_ticks(program(), ticks))
    failed_requests = 0
    while isinstance(actual.error, MissingRow) and _may_fail(expected, step := len(actual.ticks)) and any(map(ticks[step].get, INPUTS)):
        # The requests of this tick have failed, as they may. So both runs go on without them.
        failed_requests += 1
        ticks[step] = ticks[step] | {name: set() for name in INPUTS}
        expected = _until_error(python_ticks(text, ticks))
        actual = _until_error(compiled_ticks(program(), ticks))
    if isinstance(actual.error, MissingRow) and _may_fail(expected, step := len(actual.ticks)):
        # A statement over tables has failed, as it may. No later tick would get further.
        expected, actual = _Run(expected.ticks[:step], None), _Run(actual.ticks, None)
    judgement = _compared(text, ticks, expected, actual)
    if refusals and not judgement.is_failure:
        judgement = Judgement(Verdict.MISLEADING, refusals[0])
    return judgement._replace(derives_rows=any(tick.derives_rows for tick in expected.ticks), failed_requests=failed_requests)


def _may_fail(expected: _Run, step: int) -> bool:
    """Return whether a tick may raise MissingRow. Of several errors in one tick, it may raise any."""
    if step < len(expected.ticks):
        return bool(expected.ticks[step].misses - {"never"})
    return step == len(expected.ticks) and bool(MISSES - {"never"})


def _until_error(ticks: Iterator[Any]) -> _Run:
    results = []
    try:
        for tick in ticks:
            results.append(tick)
    except Exception as error:  # An expression in a rule may raise anything.
        return _Run(results, error)
    return _Run(results, None)


def _compared(text: str, ticks: list[Contents], expected: _Run, actual: _Run) -> Judgement:
    for step, (given, python, contents) in enumerate(zip(ticks, expected.ticks, actual.ticks, strict=False), start=1):
        if "must" in python.misses:
            return Judgement(Verdict.SILENT, f"a request lacks a row in tick {step}, but does not fail")
        for name, rows in contents.items():
            lacking = python.contents[name] - rows
            extra = rows - python.contents[name] - (python.may_resend if name == "wire" else set())
            if lacking or extra:
                read = "; ".join(f"{source} = {sorted(given[source])}" for source in given if f"self.{source}" in text)
                difference = f"only Python has {sorted(lacking, key=repr)}, only bloompy has {sorted(extra, key=repr)}"
                return Judgement(Verdict.SILENT, f"{name} in tick {step}: {difference}\ngiven {read}")
    if len(actual.ticks) > len(expected.ticks):
        return Judgement(Verdict.SILENT, f"only Python raises {expected.error!r} in tick {len(expected.ticks) + 1}")
    if actual.error and re.match(r"UsageError: \d+ rows of \w+ in one tick would all see the old", _described(actual.error)):
        return Judgement(Verdict.MISLEADING, _described(actual.error))  # A tick by hand refuses rows that would lose updates.
    is_same_error = type(actual.error).__name__ == _INTENDED_ERRORS.get(type(expected.error))
    if actual.error and (len(actual.ticks) < len(expected.ticks) or not is_same_error):
        return Judgement(Verdict.RAISED, _described(actual.error))
    return Judgement(Verdict.SAME)


def _described(error: Exception) -> str:
    return f"{type(error).__name__}: {getattr(error, 'message', error)}"
