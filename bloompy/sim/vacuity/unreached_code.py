"""Find code of a test that never ran: the rest of a waiting client, a callback whose time never came, or checks after a `return`.

A fault may legitimately leave a client stuck at the end of a run. So each run only notes how far the code got.
The *search*, which runs the test many times, then reports the code that no run finished. An `assert` that never ran fails the test; other
code gives a warning.
"""

from __future__ import annotations

import ast
from types import CodeType

from attrs import define

from bloompy.base.human_readable_text import short_place, time_text
from bloompy.sim.vacuity.check_finder import body_of, first_check, statements_after, syntax_of
from bloompy.sim.vacuity.evidence import note_check

ALLOW = "unreached code"
"""The name with which a test turns these reports off: `allow="unreached code"`."""

_ALLOW_HINT = f"if you intend that, cancel it, or give allow={ALLOW!r} to the simulation or its decorator"


@define(eq=False)
class CodeProgress:
    """How far a client or a callback of the test has run.

    The object has no reference to the simulation, so keeping it does not keep the simulation alive.

    Attributes:
        code: the code object of the client or callback.
        due_s: for a callback, the time for which it is scheduled. None for a client.
        line: the line in which a client is waiting. None if the code has not started.
        done: whether the code has finished, or the test has cancelled it.
        role: what reports call the code, if it is not a client or a callback of `sim.at`: "the main", "the callback" or "the task".
    """

    code: CodeType
    due_s: float | None = None
    line: int | None = None
    done: bool = False
    role: str = ""

    def end(self) -> None:
        """Mark the code as finished or cancelled."""
        self.done = True

    def remaining(self) -> list[ast.stmt] | None:
        """Return the statements that certainly have not run yet, or None if the source is not available."""
        if self.done:
            return []
        function = syntax_of(self.code)
        if function is None:
            return None
        return body_of(function) if self.line is None else statements_after(body_of(function), self.line)

    def missing(self) -> str:
        """Return a phrase that says why the code did not finish."""
        if self.due_s is not None:
            return f"the test ended before its time, {time_text(self.due_s)}"
        if self.line is None:
            return "the test ended before it began"
        return f"it still waited in line {self.line} when the test ended"


def note_progress(started: list[CodeProgress], *, only_checks: bool) -> None:
    """Tell the search, for each function, whether any of its calls ran to the end.

    A client that waits in a loop counts as finished if no statement follows that loop.

    Args:
        started: the clients and callbacks of one run.
        only_checks: True to ignore an unfinished function whose remaining code has no checks.
    """
    by_function: dict[CodeType, list[CodeProgress]] = {}
    for progress in started:
        by_function.setdefault(progress.code, []).append(progress)
    for code, calls in by_function.items():
        name = _describe_function(calls[0].role or ("the client" if calls[0].due_s is None else "the callback"), code)
        if any(progress.remaining() == [] for progress in calls):
            note_check(name, applied=1, missing="", hint="")
            continue
        check_line = first_check(calls[0].remaining() or [])
        # Tasks and callbacks often wait in the background when a test ends, so only their checks count.
        if check_line is None and (only_checks or calls[0].role in ("the task", "the callback")):
            continue
        missing = calls[0].missing() + (f", so the check in line {check_line} never ran" if check_line is not None else "")
        wait = "sim.join()" if calls[0].role == "the main" else "sim.settle()"  # `settle` does not wait for the sleeps of a node.
        hint = f"run the simulation longer, for example with {wait}; {_ALLOW_HINT}"
        note_check(name, applied=0, missing=missing, hint=hint, may_be_intended=check_line is None)


def note_return(code: CodeType, line: int) -> None:
    """Tell the search whether a function of the test skipped any checks by returning in this line."""
    function = syntax_of(code)
    check_line = first_check(statements_after(body_of(function), line)) if function is not None else None
    missing = f"it returned in line {line}, so the check in line {check_line} never ran"
    hint = f"correct the condition of the `return`; if you intend that, give allow={ALLOW!r} to the decorator"
    note_check(_describe_function("the function", code), applied=int(check_line is None), missing=missing, hint=hint, may_be_intended=True)


def _describe_function(role: str, code: CodeType) -> str:
    """Return how a report names a function: its role, such as "the client", then its name and its place in the source."""
    return f"{role} {code.co_name} ({short_place(f'{code.co_filename}:{code.co_firstlineno}')})"
