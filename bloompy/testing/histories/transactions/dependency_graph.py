"""Holds the dependencies between transactions as a graph. An edge says that one transaction must come before another.

There are five kinds of edges:

- "ww": the first transaction wrote a version that the second replaced.
- "wr": the first transaction wrote a version that the second read.
- "rw": the first transaction read a version that the second replaced.
- "process": the same process ran the first transaction before the second.
- "realtime": the first transaction ended before the second began.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from attrs import define, field, frozen

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.errors import HistoryError
from bloompy.testing.histories.operation import seconds
from bloompy.testing.histories.transactions.transaction_parsing import Transaction

WW = "ww"
WR = "wr"
RW = "rw"
PROCESS = "process"
REALTIME = "realtime"


@frozen(eq=False)
class TransactionEdge:
    """A dependency: the transaction `before` must come before the transaction `after`.

    Attributes:
        kind: "ww", "wr", "rw", "process" or "realtime".
        evidence: the evidence for the dependency, as a clause for the report.
    """

    before: Transaction
    after: Transaction
    kind: str
    evidence: str


@define
class TransactionGraph:
    """A directed graph of transactions and their dependencies.

    Attributes:
        edges: the edges, indexed as `edges[before][after, kind]`.
    """

    edges: dict[Transaction, dict[tuple[Transaction, str], TransactionEdge]] = field(factory=dict)

    def add(self, before: Transaction, after: Transaction, kind: str, why: str) -> None:
        """Add an edge. Ignore it if it leads from a transaction to itself, or if the two transactions already have an edge of this kind."""
        if before is not after:
            self.edges.setdefault(before, {}).setdefault((after, kind), TransactionEdge(before, after, kind, why))

    def after(self, transaction: Transaction, kinds: Collection[str]) -> Iterator[TransactionEdge]:
        """Return the edges of these kinds that start at `transaction`."""
        return (edge for (_, kind), edge in self.edges.get(transaction, {}).items() if kind in kinds)

    def components(self, kinds: Collection[str]) -> list[list[Transaction]]:
        """Return the strongly connected components with more than one transaction, using only edges of these kinds."""
        successors = {transaction: [edge.after for edge in self.after(transaction, kinds)] for transaction in self.edges}
        return [component for component in strongly_connected(successors) if len(component) > 1]


def add_orders(graph: TransactionGraph, transactions: list[Transaction]) -> None:
    """Add the "process" and "realtime" edges between the transactions, which must be in the order in which they began."""
    _add_process_order(graph, transactions)
    _add_realtime_order(graph, transactions)


def _add_process_order(graph: TransactionGraph, transactions: list[Transaction]) -> None:
    """For each transaction, add an edge from the previous committed transaction of the same process.

    Raises:
        HistoryError: two transactions of one process overlap.
    """
    last_committed: dict[object, Transaction] = {}
    for transaction in transactions:
        operation = transaction.operation
        previous = last_committed.get(operation.process)
        if previous is not None:
            # Equal times count as an overlap between processes, but one process runs its transactions in turn.
            if not previous.operation.precedes(operation) and previous.operation.end_s != operation.start_s:
                raise HistoryError(f"{operation} began before {previous.operation} ended", hint="give each client a name of its own")
            why = f"{operation.process} did {previous.name} before {transaction.name}"
            graph.add(previous, transaction, PROCESS, why)
        if transaction.committed:
            last_committed[operation.process] = transaction


def _add_realtime_order(graph: TransactionGraph, transactions: list[Transaction]) -> None:
    """Add an edge wherever one transaction committed before another began. Skip the edges that follow by transitivity."""
    # An event is (position, whether it is an end, transaction).
    events = [(transaction.operation.invoked, False, transaction) for transaction in transactions]
    events += [
        (transaction.operation.completed, True, transaction)
        for transaction in transactions
        if transaction.committed and transaction.operation.completed is not None
    ]
    # The most recent transactions that have ended. A transaction leaves the frontier once another one has both begun and ended after it.
    # The dict serves as an ordered set.
    frontier: dict[Transaction, None] = {}
    predecessors: dict[Transaction, list[Transaction]] = {}
    for _, is_end, transaction in sorted(events, key=lambda event: event[0]):
        if is_end:
            # Later transactions now follow these predecessors by way of this transaction, so they need no direct edge.
            for predecessor in predecessors[transaction]:
                frontier.pop(predecessor, None)
            frontier[transaction] = None
        else:
            predecessors[transaction] = list(frontier)
            for predecessor in frontier:
                why = (
                    f"{predecessor.name} ended at {seconds(predecessor.operation.end_s)}, before {transaction.name} began at "
                    f"{seconds(transaction.operation.start_s)}"
                )
                graph.add(predecessor, transaction, REALTIME, why)
