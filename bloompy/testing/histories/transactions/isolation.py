"""Defines `isolated`, which checks a history of transactions against an isolation level.

The checker infers what it can about the order of each key's versions, and builds the graph of dependencies between transactions. It
collects the anomalies in single reads and in cycles of the graph. If the level allows them all, a search orders the remaining writes.
"""

from __future__ import annotations

from typing import Literal

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.errors import UsageError
from bloompy.sim.argument_checks import check_choice
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import literal
from bloompy.testing.histories.result import Result, Violation
from bloompy.testing.histories.transactions.cycles import cycles
from bloompy.testing.histories.transactions.dependency_graph import TransactionGraph, add_orders
from bloompy.testing.histories.transactions.levels import LEVELS, Level
from bloompy.testing.histories.transactions.list_append import ListVersions
from bloompy.testing.histories.transactions.rw_registers import RegisterVersions
from bloompy.testing.histories.transactions.transaction_parsing import Transaction, transactions_of
from bloompy.testing.histories.transactions.write_order_search import WriteOrderSearch
from bloompy.testing.histories.weak_history_detection import NO_EFFECTS, CheckerCoverage, CoverageGap, coverage_of, no_effects, no_reads

_UNKNOWN = (
    "the search for an order of the writes reached its limit. Let each transaction read a register before it overwrites it, or use lists "
    "and read them all at the end"
)


@frozen(repr=False)
class Isolation(Result):
    """The result of `isolated`.

    Attributes:
        permitted: the anomalies that were found, but that the level allows.
        objects: the kind of objects that the transactions use.
    """

    permitted: tuple[Violation, ...] = field(default=())
    objects: Literal["lists", "registers"] = "lists"

    @property
    def levels(self) -> tuple[str, ...]:
        """The levels that the history is shown to satisfy, from the weakest to the strongest. This checks each of them in turn."""
        return tuple(level for level in LEVELS if isolated(self.history, level, objects=self.objects)._valid)


@must_use
def isolated(history: History, level: str = "serializable", *, objects: Literal["lists", "registers"] = "lists") -> Isolation:
    """Check that a history has no anomaly that an isolation level forbids.

    Each operation is a transaction. Its argument is a tuple of steps: `("r", key, None)` reads, `("append", key, element)` appends to a
    list, and `("w", key, value)` writes a register. Its result has the same steps, with the values that were read: a tuple for a list, and
    None for a register without a value. The test must write each element or value only once for each key.

    The check is exact: a history passes if and only if some execution at that level explains it. From snapshot isolation upwards, this
    takes a search for the order of the writes that the reads leave open. The problem is NP-complete, and if the search reaches its limit,
    the verdict is "unknown". A write that nobody reads can still be lost unnoticed, so `checked` counts the appends that no read shows,
    and a list that nobody reads at all has the weakness "no effects".

    One transaction comes before another if it wrote what the other overwrote (`ww`), wrote what the other read (`wr`), or read what the
    other overwrote (`rw`). These are the anomalies:

    - "G0": a cycle of `ww`.
    - "G1a": a transaction read what a failed transaction wrote.
    - "G1b": a transaction read a value that its writer then changed again.
    - "G1c": a cycle of `ww` and `wr`.
    - "G-single": a cycle with one `rw`.
    - "G-nonadjacent": a cycle with several `rw`, but no two in a row.
    - "G2-item": a cycle with any number of `rw`.
    - "…-process", "…-realtime": the same anomaly, if you also count the order of each client, or of the clock.
    - "lost update": several transactions read the same version, and all of them changed it.
    - "dirty update": a transaction changed what a failed transaction had written.
    - "internal": a transaction does not see its own writes.
    - "non-repeatable read": a transaction reads the same thing twice with different results.
    - "future read": a transaction read a value that can only have been written after that read, such as its own later write.
    - "phantom": a transaction read a value that nobody wrote.
    - "duplicate elements", "incompatible order": the reads of a list do not fit any order of its appends.
    - "cyclic versions": every order of the writes leads to a cycle that the level forbids.

    Args:
        history: the transactions.
        level: one of `LEVELS`.
        objects: "lists" if transactions append, or "registers" if they overwrite. Lists reveal more bugs, and need less search.

    Raises:
        HistoryError: if an operation is not a transaction, if its result and argument have different steps, if the test wrote None or
            wrote a value twice, or if two transactions of one client overlap.
        UsageError: for an unknown level, or unknown objects.
    """
    check_choice("objects", objects, "lists", "registers")
    if level not in LEVELS:
        raise UsageError(f"there is no isolation level {level!r}", hint=f"choose one of: {', '.join(LEVELS)}")
    transactions = transactions_of(history, ("append",) if objects == "lists" else ("w", "write"))
    rules = Level(LEVELS[level])
    versions = ListVersions(transactions, has_dirty_reads=rules.has_dirty_reads) if objects == "lists" else RegisterVersions(transactions)
    happened = [transaction for transaction in transactions if transaction in versions.happened]
    graph = TransactionGraph()
    versions.add_to(graph)
    add_orders(graph, happened)
    anomalies = [*versions.violations, *cycles(graph)]
    violations = [anomaly for anomaly in anomalies if anomaly.kind in rules.forbidden]
    permitted = tuple(anomaly for anomaly in anomalies if anomaly.kind not in rules.forbidden)
    valid: bool | None = not violations
    if valid and rules.needs_search:
        search = WriteOrderSearch(happened, graph, versions.unordered_writes(), rules)
        valid = search.run()
        violations = search.violations
    unknown = _UNKNOWN if valid is None else ""
    counts = {"transactions": len(history)}
    scope = coverage_of("isolated", history, _gap(transactions))
    if isinstance(versions, ListVersions):
        scope = _with_unread_appends(scope, versions)
    return Isolation(level, valid, tuple(violations), unknown, counts, history, permitted, objects, scope=scope)


def _with_unread_appends(scope: CheckerCoverage, versions: ListVersions) -> CheckerCoverage:
    """Add the appends that no read shows to the summary. Most workloads end with a few, so only a list without any read is a gap."""
    count = versions.unread_append_count()
    if scope.gap is not None or not count:
        return scope
    gap = None
    if keys := versions.unread_keys():
        others = f", nor {counted(len(keys) - 1, 'other list')}" if len(keys) > 1 else ""
        gap = CoverageGap(NO_EFFECTS, f"no transaction read the list {literal(keys[0])}{others}", "read all lists after the last write")
    return evolve(scope, summary=f"{scope.summary.removesuffix('.')}; no read shows {count:,} of the appends.", gap=gap)


def _gap(transactions: list[Transaction]) -> CoverageGap | None:
    """Return the reason why these transactions could not reveal an anomaly, or None if they could."""
    values = [step.value for transaction in transactions for step in transaction.steps if step.reads]
    if not values:
        return no_reads("no committed transaction has a read", "let the transactions read, too")
    if all(value is None or value == () for value in values):
        return no_effects("no read returned a value")
    return None
