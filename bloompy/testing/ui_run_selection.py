"""Picks the run of a test that `bloompy ui` shows: the failing run if the test finds one, and otherwise a run without faults."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bloompy.base.signatures import signature_of
from bloompy.errors import UsageError
from bloompy.search.running import DECORATED, Outcome, Plan, Test, plan_of, run_once
from bloompy.search.shrinking import Shrunk
from bloompy.testing.decorators import OPTIONS
from bloompy.testing.runner_session import Session, install_session


def run_for_inspection(test: Callable[..., Any], word: str | None = None) -> tuple[Test, Outcome | Shrunk]:
    """Run a test, and return its undecorated function together with the run to show.

    Args:
        test: a test function that takes a simulation. It may have a decorator such as `random_faults`.
        word: a replay token. If it is given, only that run is made.

    Raises:
        UsageError: the test needs arguments other than `sim`, or `word` is not a replay token.
    """
    if isinstance(test, type):
        raise UsageError(f"{test.__name__} is a class, not a run", hint="name a test, a simulation, or an instance")
    undecorated = getattr(test, DECORATED, test)
    required = [parameter for parameter in signature_of(undecorated).parameters.values() if parameter.default is parameter.empty]
    if [parameter.name for parameter in required] != ["sim"]:
        required_names = ", ".join(parameter.name for parameter in required) or "nothing"
        hint = "run it by pytest, which writes a page where it fails"
        raise UsageError(f"{undecorated.__qualname__} takes {required_names}, and not just `sim`", hint=hint)
    if undecorated is not test and (failure := _failing_run(test, word)) is not None:
        return failure
    options = getattr(test, OPTIONS, {})
    return undecorated, run_once(undecorated, Plan(options=options) if word is None else plan_of(word, options=options))


def _failing_run(test: Callable[..., Any], word: str | None) -> tuple[Test, Outcome | Shrunk] | None:
    """Run a decorated test, and return the function that it ran together with its failing run. Return None if the test passes.

    If the test raises an error but has no failing run, the error propagates.
    """
    failures: list[tuple[Test | None, Outcome, Shrunk | None]] = []

    # The decorator passes each failing run to `Session.show`, just before it raises the run's error.
    def show(test: Test | None, run: Outcome, report: object, shrunk: Shrunk | None) -> str:
        failures.append((test, run, shrunk))
        return ""

    previous_session = install_session(Session(replay=word, show=show))
    try:
        test()
    except Exception:  # The error of a failing run is expected here.
        if not failures:
            raise
    finally:
        install_session(previous_session)
    if not failures:
        return None
    function, run, shrunk = failures[-1]
    return function or getattr(test, DECORATED), shrunk or run
