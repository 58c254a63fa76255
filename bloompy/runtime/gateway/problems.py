"""The ways in which a request to the gateway can fail. Each has a name on which a program can act, and a hint for its author."""

from __future__ import annotations

from typing import NamedTuple

from bloompy.errors import CallTimeout, GroupSealed, RequestFailed


class ProblemKind(NamedTuple):
    """The HTTP status of a kind of problem, what it means, and what the caller should do unless the problem has a better hint."""

    status: int
    meaning: str
    hint: str


KINDS = {
    "invalid": ProblemKind(400, "The request doesn't fit the signature, and has had no effect.", "correct the request"),
    "unknown": ProblemKind(404, "The service offers nothing at this path.", "/openapi.json lists what the service offers"),
    "method": ProblemKind(405, "The path needs another method.", "use POST for /call and /watch, and GET for /openapi.json"),
    "withdrawn": ProblemKind(
        409, "The call has stopped waiting, and no rule will answer it.", "call again with a new idempotency key, or without one"
    ),
    "forgotten": ProblemKind(
        410,
        "The service can't tell whether the call has run before, so it hasn't run it now.",
        "if this was the first attempt, call again later or without an idempotency key; otherwise read whether it has taken effect",
    ),
    "erased": ProblemKind(410, "The call has run, but its large result is gone.", "read its effect, and retry sooner next time"),
    "lost": ProblemKind(410, "The watch has missed changes.", "start a new watch, and read its changes promptly"),
    "too_large": ProblemKind(413, "The body is too large.", "split the data among several calls"),
    "content_type": ProblemKind(415, "The body isn't declared as JSON.", "send the header Content-Type: application/json"),
    "refused": ProblemKind(
        422, "The operation has raised an exception, and changed nothing.", "a later attempt needs a new idempotency key, or none"
    ),
    "failed": ProblemKind(500, "The service has failed to run the request, or to send its answer.", "see the log of the service"),
    "busy": ProblemKind(503, "This member can't take the request now, and hasn't run it.", "try again later, or at another member"),
    "no_answer": ProblemKind(504, "The service hasn't answered in time, so a call may have taken effect.", "it is safe to ask again"),
}


class Problem(Exception):
    """A request has failed.

    Args:
        kind: one of `KINDS`.
        details: further fields for the caller.

    Attributes:
        json: the body of the response.
    """

    def __init__(self, kind: str, message: str, hint: str | None = None, **details: str) -> None:
        super().__init__(message)
        self.status = KINDS[kind].status
        self.json = {"error": kind, "message": message, "hint": hint or KINDS[kind].hint, **details}


def unanswered(error: CallTimeout, repeat_hint: str | None = None, **details: str) -> Problem:
    """Return the problem for a request without a response. The error's own hint is for Python programs."""
    if isinstance(error, RequestFailed):
        return Problem("failed", error.message, **details)
    if isinstance(error, GroupSealed):
        return Problem("no_answer", error.message, "restart a member to open the group again, or use its new address", **details)
    return Problem("no_answer", error.message, repeat_hint, **details)
