"""Lists the operations of a run's clients, with their arguments, results and times. After shrinking, the failure needs each of them."""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.base.human_readable_text import counted, printable, time_text
from bloompy.base.markup.value_format import cut
from bloompy.inspection.failures.violating_replies import rejected_operations
from bloompy.sim.core.simulation import SimulationCore
from bloompy.testing.histories.operation import Operation, Raised, literal

MAX_LISTED = 12
"""A report lists at most this many operations, and uses at most this many lines for inputs."""

_VALUE_COLUMNS = 32
"""An argument or a result is cut to this length, so that the end of its line remains."""


def operations_of(sim: SimulationCore) -> list[Operation]:
    """Return the operations of a model's clients and of `Clients`, in the order in which they began."""
    return sorted((operation for recorder in sim.notes.recorders for operation in recorder.history()), key=lambda each: each.start_s)


def operation_lines(operations: Sequence[Operation], error: BaseException) -> list[str]:
    """Return a heading and a line for each operation. Of too many, show those that a checker has rejected, and the ones before them."""
    if not operations:
        return []
    # The checker may have seen copies with other names or values.
    identities = {(operation.process, operation.invoked) for operation in rejected_operations(error)}
    rejected = [at for at, operation in enumerate(operations) if (operation.process, operation.invoked) in identities]
    last = max(rejected, default=len(operations) - 1)
    shown = sorted(list(dict.fromkeys([*rejected, *range(last, -1, -1), *range(last, len(operations))]))[:MAX_LISTED])
    heading = counted(len(operations), "operation") + (f", including these {len(shown)}:" if len(shown) < len(operations) else ":")
    return [heading, *(f"  {_sentence(operations[at])}{'  ← fails the check' if at in rejected else ''}" for at in shown)]


def _sentence(operation: Operation) -> str:
    """Return a text such as "bob calls read() at 2.1 s and gets 0 at 2.3 s"."""
    argument = "" if operation.argument is None else _value_text(operation.argument)
    has_brackets = type(operation.argument) is tuple and len(operation.argument) > 1
    call = operation.function + (argument if has_brackets else f"({argument})")
    return printable(f"{operation.process} calls {call} at {time_text(operation.start_s)} and {_ending(operation)}")


def _ending(operation: Operation) -> str:
    if operation.unknown or operation.end_s is None:
        return "gets no answer"
    when = f"at {time_text(operation.end_s)}"
    if not operation.ok:
        return f"is refused {when}" + (f" ({cut(operation.error, _VALUE_COLUMNS)})" if operation.error else "")
    if isinstance(operation.result, Raised):
        return f"gets the error {operation.result.name} {when}"
    return f"gets {_value_text(operation.result)} {when}"


def _value_text(value: object) -> str:
    return cut(literal(value), _VALUE_COLUMNS)
