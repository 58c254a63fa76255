"""Parses the operations of a history into transactions.

The argument of each operation is a tuple of steps, each a read or a write. The result repeats the steps, with the values that were read:

Operation("c1", "txn", (("append", "x", 1), ("r", "y", None)), (("append", "x", 1), ("r", "y", (2, 3))))
"""

from __future__ import annotations

from typing import Any

from attrs import frozen

from bloompy.errors import HistoryError
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation, literal, with_answer

_READS = ("r", "read")
"""The names that a read step may have."""


@frozen
class MicroOperation:
    """One step of a transaction: a read or a write.

    Attributes:
        reads: True for a read, and False for a write.
        key: the key of the list or register.
        value: the value that was read or written.
    """

    reads: bool
    key: Any
    value: Any


@frozen(eq=False)
class Transaction:
    """One transaction of a history.

    Attributes:
        name: its name in reports, such as "T1".
        operation: the operation of the history that ran it.
        steps: its reads and writes, in order. Reads are included only if the transaction certainly committed, because otherwise they have
            no results.
    """

    name: str
    operation: Operation
    steps: tuple[MicroOperation, ...]

    @property
    def committed(self) -> bool:
        """Whether the transaction certainly committed."""
        return self.operation.ok

    @property
    def aborted(self) -> bool:
        """Whether the transaction certainly aborted. If its outcome is unknown, it is neither committed nor aborted."""
        return self.operation.status == "fail"

    def writes(self, key: Any) -> list[Any]:
        """Return the values that the transaction wrote to `key`, in order."""
        return [step.value for step in self.steps if not step.reads and step.key == key]


def transactions_of(history: History, writes: tuple[str, ...]) -> list[Transaction]:
    """Return a transaction for each operation of a history.

    Args:
        history: operations whose argument and result are tuples of `(function, key, value)`.
        writes: the names that a write step may have.

    Raises:
        HistoryError: an operation does not have this form, writes None, or has different steps in its result and its argument.
    """
    return [Transaction(f"T{i}", operation, _parse_steps(operation, writes)) for i, operation in enumerate(history, 1)]


def _parse_steps(operation: Operation, writes: tuple[str, ...]) -> tuple[MicroOperation, ...]:
    """Parse the steps of an operation.

    An `ok` operation has its steps in its result. For any other operation, only the writes are known, and they come from its argument.
    """
    raw_steps = operation.result if operation.ok else operation.argument
    try:
        steps = [(function in _READS, function, key, value) for function, key, value in raw_steps]
    except TypeError, ValueError:
        raise HistoryError(
            f"{operation} is not a transaction",
            hint=f"argument and result must be tuples of ('r', key, value) and ({writes[0]!r}, key, value)",
        ) from None
    for reads, function, _, _ in steps:
        if not reads and function not in writes:
            raise HistoryError(f"{operation}: there is no step {function!r}", hint=f"use 'r' to read, and {writes[0]!r} to write")
    parsed = tuple(MicroOperation(reads, key, value) for reads, _, key, value in steps if operation.ok or not reads)
    if operation.ok and not _matches_argument(parsed, operation.argument):
        hint = "the result must repeat the steps of the argument; if the server chooses the steps, give None as the argument"
        raise HistoryError(f"{with_answer(operation)}: the result does not have the steps that the client asked for", hint=hint)
    # None stands for an empty register, and in an argument for a value that the server chooses. So a read can't be traced to such a write.
    known = tuple(step for step in parsed if step.reads or step.value is not None)
    if len(known) < len(parsed) and operation.status != "fail":
        hint = "write values other than None, and put them into the argument if the outcome can be unknown"
        raise HistoryError(f"{operation} does not say which value it writes", hint=hint)
    return known


def _matches_argument(steps: tuple[MicroOperation, ...], argument: Any) -> bool:
    """Return whether the steps of a result match the steps in the operation's argument.

    The checker reads only the result. Without this check, it would overlook a write that the result leaves out.
    """
    try:
        asked = [MicroOperation(function in _READS, key, value) for function, key, value in argument]
    except TypeError, ValueError:
        return True  # The argument does not list steps, so there is nothing to compare.
    if len(asked) != len(steps):
        return False
    for wanted, done in zip(asked, steps, strict=True):
        if (wanted.reads, wanted.key) != (done.reads, done.key):
            return False
        # If the argument has None for a written value, the transaction chooses that value.
        if not wanted.reads and wanted.value is not None and wanted.value != done.value:
            return False
    return True


def writers_of(transactions: list[Transaction]) -> dict[tuple[Any, Any], Transaction]:
    """Return the transaction that wrote each value, by (key, value).

    Raises:
        HistoryError: a value was written to the same key twice. Then a read of that value would not show which write it saw.
    """
    writers: dict[tuple[Any, Any], Transaction] = {}
    for transaction in transactions:
        for step in transaction.steps:
            if not step.reads:
                if (step.key, step.value) in writers:
                    first = writers[step.key, step.value].operation
                    raise HistoryError(
                        f"{literal(step.value)} was written to {literal(step.key)} twice: by {first} and by {transaction.operation}",
                        hint="write each value only once, so that the checker knows which write was read",
                    )
                writers[step.key, step.value] = transaction
    return writers
