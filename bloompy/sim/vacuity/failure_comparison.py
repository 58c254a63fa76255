"""Catches the failure of a test, and decides whether two failures are the same.

Shrinking accepts a smaller run only if its failure has the same `Kind` as the original failure.
"""

from __future__ import annotations

from collections.abc import Callable
from types import FrameType
from typing import Protocol

from bloompy.base.interrupts import latest_interrupt
from bloompy.base.notebook_cells import without_cell_numbers
from bloompy.base.runner_signals import TimeoutWatch, ends_only_the_run, is_skip, is_verdict
from bloompy.base.user_code.ownership import is_core_frame
from bloompy.errors import ClusterViolation, DeadLetter, InvariantViolation, KeyConflict, NoProgress
from bloompy.sim.vacuity.evidence import note_doubt
from bloompy.sim.vacuity.predicate_validation import check_has_run

type Kind = tuple[str, ...]
"""The identity of a failure: the class name of its error, followed by texts that say where the error arose."""


class _EndsCoroutines(Protocol):
    """The methods of a simulation that end the coroutines of a test."""

    def raise_unseen_errors(self) -> None: ...

    def close_loops(self) -> None: ...

    def _raise_failure(self) -> None: ...


def failure_of[T: _EndsCoroutines](test: Callable[[T], object], sim: T) -> BaseException | None:
    """Run a test in a simulation. Return its error, or None if it passed. Ctrl-C, a skip, a timeout and a DoubtfulTest escape."""
    earlier_interrupt = latest_interrupt()
    with TimeoutWatch():
        error = _error_of(test, sim)
    # The test may have swallowed an interrupt with a bare `except`, or replaced it by an error of a `finally`. Half a run has no verdict.
    if (interrupt := latest_interrupt()) is not None and interrupt is not earlier_interrupt:
        raise interrupt
    return error


def _error_of[T: _EndsCoroutines](test: Callable[[T], object], sim: T) -> BaseException | None:
    try:
        result = test(sim)
        check_has_run("the test", result, hint="write a plain function without `yield`, and start clients that wait by sim.spawn(…)")
        if isinstance(result, bool):
            note_doubt("the test returns True or False, but only an error fails it", hint="write `assert` instead of `return`")
        sim.raise_unseen_errors()
    except BaseException as error:
        if is_skip(error) and (failure := unraised_failure(sim)) is not None:
            return failure
        if not ends_only_the_run(error):
            raise
        return error
    finally:
        sim.close_loops()
    return None


def unraised_failure(sim: _EndsCoroutines) -> BaseException | None:
    """Return a failure that has happened in a callback or a task, but had not reached the test when that skipped. Otherwise None."""
    for raise_errors in (sim._raise_failure, sim.raise_unseen_errors):
        try:
            raise_errors()
        except BaseException as error:
            if is_verdict(error):
                return error
            if not is_skip(error):
                raise
    return None


def kind_of(error: BaseException) -> Kind:
    """Return the identity of a failure: the class of its error, and its origin.

    The origin is the violated invariant, the missed goal, or the collection and rules of a key conflict.
    For a dead letter, the origin is the identity of the error that caused it. For any other error, the origin is the innermost line outside
    bloompy in the traceback.
    """
    name = f"{type(error).__module__}.{type(error).__qualname__}"
    if isinstance(error, InvariantViolation):
        return name, without_cell_numbers(error.rule)
    if isinstance(error, ClusterViolation):
        return name, error.message.partition(" does not hold")[0]
    if isinstance(error, NoProgress):
        return name, error.name
    if isinstance(error, KeyConflict):
        return name, error.collection, *sorted(map(without_cell_numbers, error.rules))
    if isinstance(error, DeadLetter) and error.__cause__ is not None:
        return name, *kind_of(error.__cause__)
    if isinstance(error, OSError):  # A client raises all errors of its server in one line.
        return name, place_of(error), str(error.errno)
    return name, place_of(error)


def place_of(error: BaseException) -> str:
    """Return the innermost line outside bloompy in an exception's traceback, as "file:line". Return "" if there is no such line."""
    location = failing_line(error)
    if location is None:
        return ""
    frame, line_number = location
    return f"{frame.f_code.co_filename}:{line_number}"


def failing_line(error: BaseException) -> tuple[FrameType, int] | None:
    """Return the innermost frame outside bloompy and asyncio in an exception's traceback, with its line number, or None."""
    innermost = None
    traceback = error.__traceback__
    while traceback is not None:
        if not is_core_frame(traceback.tb_frame) and not is_asyncio_frame(traceback.tb_frame):
            innermost = traceback.tb_frame, traceback.tb_lineno
        traceback = traceback.tb_next
    return innermost


def is_asyncio_frame(frame: FrameType) -> bool:
    """Return whether a frame runs code of asyncio."""
    return str(frame.f_globals.get("__name__")).startswith("asyncio.")
