"""Defines the base class of `ListVersions` and `RegisterVersions`, which infer the order of each key's versions from the reads."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from bloompy.testing.histories.operation import literal
from bloompy.testing.histories.result import Violation
from bloompy.testing.histories.transactions.transaction_parsing import Transaction, writers_of


class Write(NamedTuple):
    """The last write of a transaction to a key, and the other transactions that read it."""

    writer: Transaction
    key: Any
    value: Any
    readers: Collection[Transaction] = ()


class VersionOrder:
    """What the reads of a history show about the order of its writes.

    The constructor of a subclass analyses the transactions, and reports the anomalies that are visible without the dependency graph.
    Its method `add_to` then adds the certain dependencies to a graph, and `unordered_writes` returns what is left to a search.

    Args:
        transactions: all transactions of the history.
        written: the verb for a write in reports, such as "appended to".

    Attributes:
        violations: the anomalies that exist no matter how the transactions are ordered.
        happened: the transactions that took effect. One of unknown outcome is included only if a read proves that it did, because
            leaving it out can't add an anomaly.

    Raises:
        HistoryError: the test wrote a value to the same key twice.
    """

    def __init__(self, transactions: list[Transaction], written: str) -> None:
        self.violations: list[Violation] = []
        self.happened = {transaction for transaction in transactions if transaction.committed}
        self._written = written
        self._writers = writers_of(transactions)

    def _report(self, kind: str, text: str, *transactions: Transaction) -> None:
        self.violations.append(Violation(kind, text, tuple(transaction.operation for transaction in transactions)))

    def _report_lost_updates(self, readers: Mapping[tuple[Any, Any], Collection[Transaction]]) -> None:
        """Report a lost update wherever several transactions read the same version of a key, and then all wrote that key.

        `readers` has the transactions that read each version, by (key, value).
        """
        for (key, value), version_readers in readers.items():
            updaters = [transaction for transaction in version_readers if _reads_then_writes(transaction, key)]
            if len(updaters) > 1:
                names = " and ".join(transaction.name for transaction in updaters[:3])
                legend = "; ".join(f"{transaction.name} is {transaction.operation}" for transaction in updaters[:3])
                text = f"{names} each read {literal(key)} as {literal(value)}, and then {self._written} it: {legend}"
                self._report("lost update", text, *updaters)


def _reads_then_writes(transaction: Transaction, key: Any) -> bool:
    """Return whether the first step of a transaction on `key` is a read, and a later step writes `key`."""
    is_read = [step.reads for step in transaction.steps if step.key == key]
    return is_read[:1] == [True] and False in is_read
