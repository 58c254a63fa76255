"""Keeps the waiting calls of a service in the order of their arrival, although no time passes in the model.

The id of a call begins with the time at which it arrived, and rules use `min` to serve the oldest call first. With a clock that stands
still, the callers' names would decide instead. So we let the clock show one second more than the time of the latest waiting call.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from bloompy.language.analysis.transient_collections import reads
from bloompy.language.ir.nodes import Program
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.semantics.program_states import ProgramState

_RECORDS = "bloompy.call_record"


def keeps_arrival_order(program: Program) -> bool:
    """Return whether a program has calls that wait, and no rule of the user would notice that the clock jumps."""
    return WAITERS in program.by_name and not reads(program.without_serving, "now")


def arrival_time(program: Program, state: ProgramState, now: float) -> float:
    """Return the time for the next tick of a service, whose clock would otherwise show `now`."""
    from bloompy.runtime.services.rules.call_records import WAITING  # Most models have no service.

    schema = program.schemas[_RECORDS]
    records: Iterable[Any] = map(schema.row.make, state.settled_rows(_RECORDS, schema.key_of))
    return max([now, *(record.at + 1.0 for record in records if record.status == WAITING)])
