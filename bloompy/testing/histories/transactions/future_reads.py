"""Finds reads of values that can only have been written after those reads, which no isolation level allows.

In the simplest case, a transaction reads its own later write. In general, several transactions each read what the next one writes later.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.testing.histories.operation import literal
from bloompy.testing.histories.result import Violation
from bloompy.testing.histories.transactions.transaction_parsing import Transaction

type _Written = tuple[Any, Any]
"""A key, and a value or element that was written to it."""


def future_reads(
    transactions: list[Transaction], writers: Mapping[_Written, Transaction], values_in: Callable[[Any], Iterable[Any]]
) -> Iterator[Violation]:
    """Replay the transactions, letting each read wait for the writes that it returned, and yield a violation for each deadlock.

    Args:
        transactions: all transactions of the history.
        writers: the transaction that wrote each value.
        values_in: returns the written values in the result of a read.
    """
    unwritten = set(writers)
    waiting: dict[_Written, list[Transaction]] = {}
    ready = transactions[::-1]

    def replay(transaction: Transaction) -> Iterator[_Written]:
        for step in transaction.steps:
            if step.reads:
                yield from ((step.key, value) for value in values_in(step.value) if (step.key, value) in unwritten)
            else:
                unwritten.remove((step.key, step.value))
                ready.extend(waiting.pop((step.key, step.value), ()))

    replays = {transaction: replay(transaction) for transaction in transactions}
    while ready:
        transaction = ready.pop()
        if missing := next(replays[transaction], None):
            waiting.setdefault(missing, []).append(transaction)
    blocked = {reader: missing for missing, readers in waiting.items() for reader in readers}
    for group in strongly_connected({reader: [writers[missing]] for reader, missing in blocked.items()}):
        if writers[blocked[group[0]]] in group:  # Otherwise, it merely waits for a deadlock of others.
            clauses = [_clause(reader, *blocked[reader], writers[blocked[reader]]) for reader in group]
            legend = "; ".join(f"{reader.name} is {reader.operation}" for reader in group)
            yield Violation("future read", f"{'; and '.join(clauses)}. {legend}", tuple(reader.operation for reader in group))


def _clause(reader: Transaction, key: Any, value: Any, writer: Transaction) -> str:
    when = "it wrote only later" if writer is reader else f"{writer.name} wrote only after its own read"
    return f"{reader.name} read {literal(value)} from {literal(key)}, which {when}"
