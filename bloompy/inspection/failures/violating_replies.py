"""Finds the reply that made a history check fail. The reply is a row, so the failure report can explain how it was derived."""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.inspection.failures.failed_assertions import RowQuestion
from bloompy.runtime.recording.trace_events import shown
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.vacuity.failure_comparison import failing_line
from bloompy.testing.histories.operation import Operation
from bloompy.testing.histories.result import HistoryViolation, Result


def questions_for_history(sim: SimulationCore, error: BaseException) -> Iterator[RowQuestion]:
    """Yield one question: why did an offending operation get its reply?

    The offending operations are those that the checker lists in its violations. We ask about the first one whose reply is in the trace.

    Yield nothing if `error` does not come from a history checker. The reply can be found only if the clients were nodes of `sim`, and used
    `node.call`.
    """
    for operation in rejected_operations(error):
        if (question := _question_about_reply(sim, operation)) is not None:
            yield question
            return


def rejected_operations(error: BaseException) -> list[Operation]:
    """Return the operations that show the violations of a history checker. The list is empty if `error` does not come from one."""
    result = _checker_result(error)
    return [] if result is None else [operation for violation in result._violations for operation in violation.operations]


def _checker_result(error: BaseException) -> Result | None:
    """Return the result of the history checker that caused `error`, or None.

    `Result.require` puts the result into its error. After a plain `assert`, the result is among the local variables of the failing frame,
    because pytest stores the intermediate values of an `assert` there.
    """
    if isinstance(error, HistoryViolation):
        return error.result
    frame_and_line = failing_line(error)
    if frame_and_line is None:
        return None
    frame, _ = frame_and_line
    values = list(frame.f_locals.values())
    return next((value for value in reversed(values) if isinstance(value, Result) and value._violations), None)


def _question_about_reply(sim: SimulationCore, operation: Operation) -> RowQuestion | None:
    """Return a question about the row that answered `operation`, or None if the trace does not have that row.

    The row arrived at the client at the moment when the operation ended. At that moment the trace also has the text "request -> reply".
    """
    events_at_end = [event for event in sim.trace.events if event.time == operation.end_s and event.node == operation.process]
    reply_texts = {event.text.rpartition(" -> ")[2] for event in events_at_end if event.kind == "operation" and " -> " in event.text}
    for event in events_at_end:
        for collection, rows in event.tick.inserted.items() if event.tick is not None else ():
            for row in rows:
                if shown(row) in reply_texts:
                    return RowQuestion("why", event.node, collection, tuple(row))
    return None
