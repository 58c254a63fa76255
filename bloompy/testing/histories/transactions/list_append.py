"""Infers the dependencies between transactions that append to lists and read them.

Each element is appended only once. So a read of a list shows all earlier versions of that list, and which transaction wrote each version.
Every read of a key must be a prefix of the longest read. So the longest read gives the order of the versions.
The exception is a *dirty tail*: the elements at the end of a read whose transactions didn't take effect, and were rolled back later.
"""

from __future__ import annotations

import bisect
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, NamedTuple

from attrs import frozen

from bloompy.testing.histories.operation import literal
from bloompy.testing.histories.transactions.dependency_graph import RW, WR, WW, TransactionGraph
from bloompy.testing.histories.transactions.future_reads import future_reads
from bloompy.testing.histories.transactions.transaction_parsing import Transaction
from bloompy.testing.histories.transactions.version_order import VersionOrder, Write


@frozen
class ListRead:
    """A read of a list.

    Attributes:
        transaction: the transaction that read the list.
        key: the key of the list.
        value: the list.
        own: how many elements at its end the reading transaction itself had appended.
    """

    transaction: Transaction
    key: Any
    value: tuple[Any, ...]
    own: int

    def __str__(self) -> str:
        return f"{self.transaction.name} read {literal(self.key)} as {literal(self.value)}"


class _Append(NamedTuple):
    """An element of a list, and the transaction that appended it."""

    element: Any
    writer: Transaction


class ListVersions(VersionOrder):
    """The versions of all lists of a history, as far as reads have shown them.

    Args:
        transactions: all transactions of the history.
        has_dirty_reads: whether a transaction may have been rolled back although its elements were read.

    Raises:
        HistoryError: the test appended an element to the same list twice.
    """

    def __init__(self, transactions: list[Transaction], *, has_dirty_reads: bool) -> None:
        super().__init__(transactions, "appended to")
        # The reads of committed transactions, by key.
        self._reads: dict[Any, list[ListRead]] = {}
        for transaction in transactions:
            if transaction.committed:
                self._record_reads(transaction)
        self._infer_commits(has_dirty_reads)
        self.violations += future_reads(transactions, self._writers, lambda value: value or ())
        seen = {key: set[Any]().union(*(read.value for read in reads)) for key, reads in self._reads.items()}
        # The appends that took effect but that no read returned, by key.
        self._unseen: dict[Any, list[_Append]] = {}
        for (key, element), writer in self._writers.items():
            if writer in self.happened and element not in seen.get(key, ()):
                self._unseen.setdefault(key, []).append(_Append(element, writer))
        # The longest version of each list, or None if its reads contradict each other.
        self._longest_versions = {key: self._longest_version(reads) for key, reads in self._reads.items()}
        readers: dict[tuple[Any, Any], dict[Transaction, None]] = {}
        for key, reads in self._reads.items():
            for read in reads:
                if not read.own:
                    readers.setdefault((key, read.value), {})[read.transaction] = None
        self._report_lost_updates(readers)

    def add_to(self, graph: TransactionGraph) -> None:
        """Add the wr, ww and rw edges that the reads show to `graph`."""
        for key, all_reads in self._reads.items():
            # The edges of a read that ends with the reader's own elements would only repeat the ww edges around them.
            reads = [read for read in all_reads if not read.own and self._clean_length(read) == len(read.value)]
            for read in reads:
                self._add_wr_edge(graph, read)
            longest = self._longest_versions[key]
            if longest is not None:
                appends = list(self._committed_appends(key, longest))
                self._add_ww_edges(graph, key, appends)
                for read in reads:
                    self._add_rw_edges(graph, read, appends)

    def unordered_writes(self) -> dict[Any, list[Write]]:
        """Return the last append of each transaction that took effect, by key, unless a read has returned it."""
        return {
            key: [Write(writer, key, element) for element, writer in appends if writer.writes(key)[-1] == element]
            for key, appends in self._unseen.items()
        }

    def unread_append_count(self) -> int:
        """Return how many appends took effect, but are in no read. The checker cannot know their order, or whether they are lost."""
        return sum(map(len, self._unseen.values()))

    def unread_keys(self) -> list[Any]:
        """Return the keys of the lists that got elements, but that no committed transaction has read."""
        return [key for key in self._unseen if key not in self._reads]

    # -- reading

    def _record_reads(self, transaction: Transaction) -> None:
        """Record the reads of a transaction, and report those that contradict each other or its own appends."""
        appended: dict[Any, list[Any]] = {}
        first_reads: dict[Any, tuple[Any, ...]] = {}
        for step in transaction.steps:
            if not step.reads:
                appended.setdefault(step.key, []).append(step.value)
                continue
            value = tuple(step.value or ())
            own_elements = tuple(appended.get(step.key, ()))
            # The transaction's own appends must be at the end of the list.
            foreign_elements = value[: len(value) - len(own_elements)]
            if value[len(foreign_elements) :] != own_elements:
                text = (
                    f"{transaction.name} read {literal(step.key)} as {literal(value)} after it had itself appended {literal(own_elements)}"
                )
                self._report("internal", f"{text}: {transaction.operation}", transaction)
                continue
            if first_reads.setdefault(step.key, foreign_elements) != foreign_elements:
                first_read = first_reads[step.key]
                text = f"{transaction.name} read {literal(step.key)} as {literal(first_read)} and then as {literal(foreign_elements)}"
                self._report("non-repeatable read", f"{text}, without its own elements: {transaction.operation}", transaction)
            self._record_read(ListRead(transaction, step.key, value, len(own_elements)))

    def _record_read(self, read: ListRead) -> None:
        """Record a read, and report the anomalies that it shows by itself.

        A read with a duplicate element is reported, but not recorded.
        """
        if len(set(read.value)) < len(read.value):
            twice = next(element for i, element in enumerate(read.value) if element in read.value[:i])
            self._report("duplicate elements", f"{read}, which contains {literal(twice)} twice", read.transaction)
            return
        for element in read.value:
            self._check_element(read, element)
        # G1b, an intermediate read: the list ends in the middle of another transaction's appends.
        if read.value:
            writer = self._writers.get((read.key, read.value[-1]))
            if writer is not None and writer is not read.transaction and writer.writes(read.key)[-1] != read.value[-1]:
                text = f"{read}, which ends with {literal(read.value[-1])}, but {writer.name} then appended more: {writer.operation}"
                self._report("G1b", text, read.transaction, writer)
        self._reads.setdefault(read.key, []).append(read)

    def _check_element(self, read: ListRead, element: Any) -> None:
        """Report an element that nobody appended, or whose writer aborted (G1a)."""
        writer = self._writers.get((read.key, element))
        if writer is None:
            self._report("phantom", f"{read}, but nobody appended {literal(element)}", read.transaction)
        elif writer.aborted:
            self._report("G1a", f"{read}, but {writer.name}, which appended {literal(element)}, failed", read.transaction, writer)

    # -- versions

    def _infer_commits(self, has_dirty_reads: bool) -> None:
        """Add the transactions of unknown outcome that must have committed to `happened`.

        Without dirty reads, these are the writers of all elements that were read. With them, only the elements before a dirty tail count.
        Each commit can shorten other tails, so we repeat this until nothing changes.
        """
        unknown = {version: writer for version, writer in self._writers.items() if writer.operation.unknown}
        while unknown:
            kept: dict[Any, set[Any]] = {key: set() for key in self._reads}
            for key, reads in self._reads.items():
                kept[key].update(*(read.value[: self._clean_length(read)] if has_dirty_reads else read.value for read in reads))
            committed = [unknown.pop((key, element)) for key, element in list(unknown) if element in kept.get(key, ())]
            if not committed:
                return
            self.happened.update(committed)

    def _clean_length(self, read: ListRead) -> int:
        """Return the length of a read without its dirty tail."""
        length = len(read.value)
        while length and self._writers.get((read.key, read.value[length - 1])) not in self.happened:
            length -= 1
        return length

    def _longest_version(self, reads: list[ListRead]) -> tuple[Any, ...] | None:
        """Return the longest version of a list that was read. If another read is not a prefix of it, report that and return None."""
        longest = max(reads, key=self._clean_length)
        for read in reads:
            length = self._clean_length(read)
            if longest.value[:length] != read.value[:length]:
                self._report("incompatible order", f"{longest}, but {read}", longest.transaction, read.transaction)
                return None
            if read is longest or length < len(read.value):
                self._check_append_order(read)
        self._check_dirty_update(longest)
        return longest.value[: self._clean_length(longest)]

    def _check_append_order(self, read: ListRead) -> None:
        """Check that a read shows each writer's elements in the order of their appends, and skips none."""
        elements_by_writer: dict[Transaction, list[Any]] = {}
        for element in read.value:
            writer = self._writers.get((read.key, element))
            if writer is not None:
                elements_by_writer.setdefault(writer, []).append(element)
        for writer, elements in elements_by_writer.items():
            if writer.writes(read.key)[: len(elements)] != elements:
                text = f"{read}, but {writer.name} appended {literal(tuple(elements))} in another order, or with others in between"
                self._report("incompatible order", f"{text}: {writer.operation}", read.transaction, writer)

    def _check_dirty_update(self, longest: ListRead) -> None:
        """Report a dirty update: an element of an aborted transaction is followed by an element of one that took effect."""
        key = longest.key
        aborted = [element for element in longest.value if self._is_aborted(key, element)]
        for element in aborted[:1]:
            later_elements = longest.value[longest.value.index(element) + 1 :]
            committed = [later for later in later_elements if self._writers.get((key, later)) in self.happened]
            if committed:
                writer = self._writers[key, element]
                other = self._writers[key, committed[0]]
                dirty_append = f"{other.name} appended {literal(committed[0])} after {literal(element)}"
                text = f"{longest}: {dirty_append}, but {writer.name}, which had appended {literal(element)}, failed"
                self._report("dirty update", text, other, writer)

    def _is_aborted(self, key: Any, element: Any) -> bool:
        """Return whether the transaction that appended this element has aborted."""
        writer = self._writers.get((key, element))
        return writer is not None and writer.aborted

    def _committed_appends(self, key: Any, version: tuple[Any, ...]) -> Iterator[tuple[int, _Append]]:
        """Yield the index and the append of each element of a version. Skip elements whose writer is unknown or has aborted."""
        for index, element in enumerate(version):
            writer = self._writers.get((key, element))
            if writer is not None and not writer.aborted:
                yield index, _Append(element, writer)

    # -- edges

    def _add_wr_edge(self, graph: TransactionGraph, read: ListRead) -> None:
        """Add a wr edge to the reader, from the transaction that appended the last element of the read."""
        writer = self._writers.get((read.key, read.value[-1])) if read.value else None
        if writer is not None and not writer.aborted:
            why = f"{read.transaction.name} read {literal(read.value[-1])}, which {writer.name} appended to {literal(read.key)}"
            graph.add(writer, read.transaction, WR, why)

    def _add_ww_edges(self, graph: TransactionGraph, key: Any, appends: list[tuple[int, _Append]]) -> None:
        """Add a ww edge from each append of the longest version to the next. `appends` is the result of `_committed_appends`."""
        for (_, earlier), (_, later) in pairwise(appends):
            graph.add(earlier.writer, later.writer, WW, _ww_reason(key, earlier, later))
        if appends:
            # An element that no read returned must have been appended after all elements that were read.
            _, last = appends[-1]
            for unseen in self._unseen.get(key, ()):
                graph.add(last.writer, unseen.writer, WW, _ww_reason(key, last, unseen))

    def _add_rw_edges(self, graph: TransactionGraph, read: ListRead, appends: list[tuple[int, _Append]]) -> None:
        """Add the rw edge from a reader to the transaction that appended the next element. `appends` is the result of `_committed_appends`.

        If the read already contains all of `appends`, the next element is not known. Then add an edge to the writer of each element that no
        read returned.
        """
        first_unread = bisect.bisect_left(appends, len(read.value), key=lambda indexed: indexed[0])
        next_append = [append for _, append in appends[first_unread : first_unread + 1]]
        for element, writer in next_append or self._unseen.get(read.key, []):
            graph.add(read.transaction, writer, RW, f"{read} before {writer.name} appended {literal(element)}")


def _ww_reason(key: Any, earlier: _Append, later: _Append) -> str:
    """Give the reason for a ww edge between two appends."""
    first_append = f"{earlier.writer.name} appended {literal(earlier.element)} to {literal(key)}"
    return f"{first_append} before {later.writer.name} appended {literal(later.element)}"
