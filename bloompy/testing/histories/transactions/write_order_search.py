"""Searches for an order of the writes that the reads leave unordered, such that the dependency graph has no forbidden cycle.

Of two writes to a key, one comes first. Then its transaction, and everyone who read its value, must precede the other write. The history
satisfies the level if and only if these choices can all be made without closing a cycle, which is NP-complete to decide.

The search keeps one *schedule*, a topological order of the graph, and makes a choice only for two neighbouring writes that this schedule
gets wrong. If there are none, the schedule is an execution that explains the history. Under snapshot isolation, a transaction has one node
for its snapshot and a later one for its commit, so that exactly the cycles with two rw edges in a row disappear.

Sources: C. Papadimitriou, "The Serializability of Concurrent Database Updates", JACM 1979 (polygraphs); M. Ginsberg, "Dynamic
Backtracking", JAIR 1993.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import count, pairwise
from typing import Any, NamedTuple

from attrs import define, field

from bloompy.testing.histories.operation import end_of, literal
from bloompy.testing.histories.result import Violation
from bloompy.testing.histories.transactions.cycles import legend, reasons
from bloompy.testing.histories.transactions.dependency_graph import RW, WW, TransactionEdge, TransactionGraph
from bloompy.testing.histories.transactions.incremental_order import Arc, IncrementalOrder
from bloompy.testing.histories.transactions.levels import Level
from bloompy.testing.histories.transactions.transaction_parsing import Transaction
from bloompy.testing.histories.transactions.version_order import Write

_BASE_STEPS = 5_000_000
_STEPS_PER_TRANSACTION = 2_000
"""Together, these two limit the work of a search. A step is a visit to a node or a write, and takes about a microsecond."""


class _Guess(NamedTuple):
    """Identifies a guess. The greater of two is the weaker one: its opposite is more plausible, or else it is newer."""

    doubt: float
    number: int


class _Label(NamedTuple):
    """Why an arc exists.

    Attributes:
        edge: the dependency, or None for the arc from a transaction's snapshot to its commit.
        guesses: the guesses that the dependency rests on.
    """

    edge: TransactionEdge | None
    guesses: frozenset[_Guess] = frozenset()


@define(eq=False)
class _Choice:
    """The decision that `first` was written before `second`.

    Attributes:
        guesses: the guesses that the choice rests on. A guess rests only on itself.
        refutation: the cycle that ruled out the opposite order, unless the choice is a guess.
        arcs: the arcs that the choice has added to the schedule.
    """

    first: Write
    second: Write
    guesses: frozenset[_Guess]
    refutation: Sequence[TransactionEdge] = ()
    arcs: list[Arc[_Label]] = field(factory=list)

    def edges(self) -> Iterator[TransactionEdge]:
        """Yield the dependencies that follow from the choice."""
        first, second = self.first, self.second
        key, value, overwrite = literal(first.key), literal(first.value), f"{second.writer.name} wrote {literal(second.value)}"
        yield TransactionEdge(first.writer, second.writer, WW, f"{first.writer.name} wrote {value} to {key} before {overwrite}")
        for reader in first.readers:
            if reader is not second.writer:
                yield TransactionEdge(reader, second.writer, RW, f"{reader.name} read {key} as {value} before {overwrite}")


class WriteOrderSearch:
    """One search. Call `run` once.

    Args:
        transactions: the transactions that took effect.
        graph: their certain dependencies, without any cycle that the level forbids.
        writes: for each key, the writes whose order is open.
        level: snapshot isolation or a stronger level.

    Attributes:
        violations: the explanation, if `run` has returned False.
    """

    def __init__(self, transactions: list[Transaction], graph: TransactionGraph, writes: Mapping[Any, list[Write]], level: Level) -> None:
        self.violations: list[Violation] = []
        self._writes = writes
        self._allowed_visits = _BASE_STEPS + _STEPS_PER_TRANSACTION * len(transactions)
        # Most databases commit in roughly the order of their replies. A transaction without a reply goes just before its first reader.
        by_end = sorted(transactions, key=_end)
        width = 2 if level.has_snapshots else 1
        self._snapshot = {transaction: width * i for i, transaction in enumerate(by_end)}
        self._commit = {transaction: node + width - 1 for transaction, node in self._snapshot.items()}
        arcs = [Arc(node, node + 1, _Label(None)) for node in self._snapshot.values() if level.has_snapshots]
        arcs += [self._arc(edge) for transaction in by_end for edge in graph.after(transaction, level.dependencies)]
        self._schedule = IncrementalOrder(range(width * len(by_end)), arcs)
        self._numbers = count()
        # For each guess that stands: the guess itself, and then the choices that rest on it.
        self._dependents: dict[_Guess, list[_Choice]] = {}

    def run(self) -> bool | None:
        """Return whether the writes have an order without a forbidden cycle, or None if the search has reached its limit."""
        while True:
            is_explained = True
            for writes in self._writes.values():
                self._allowed_visits -= len(writes)
                for first, second in pairwise(sorted(writes, key=self._position)):
                    # An earlier choice of this round may have swapped the two. Then there will be another round anyway.
                    if self._position(first) < self._position(second) and not self._fits(first, second):
                        is_explained = False
                        if not (verdict := self._decide(first, second)):
                            return verdict
            if is_explained:
                return True

    def _position(self, write: Write) -> int:
        return self._schedule.position[self._commit[write.writer]]

    def _fits(self, first: Write, second: Write) -> bool:
        """Return whether the schedule already has all the dependencies that follow if `first` comes before `second`."""
        position = self._schedule.position
        overwritten = self._position(second)
        return self._position(first) < position[self._snapshot[second.writer]] and all(
            position[self._snapshot[reader]] <= overwritten for reader in first.readers
        )

    def _decide(self, first: Write, second: Write) -> bool | None:
        """Order two writes, and revise earlier guesses if necessary. Return False if that is impossible, and None at the limit.

        A cycle refutes the guesses that its arcs rest on, taken together. We reverse the weakest of them, and the reversed choice rests on
        the others. It can thus be undone only when a stronger guess is reversed, which is why the search ends.
        """
        if _strain(second, first) < _strain(first, second):
            first, second = second, first
        guess = _Guess(-_strain(second, first), next(self._numbers))
        self._dependents[guess] = []
        pending = deque([_Choice(first, second, frozenset({guess}))])
        while pending:
            if self._schedule.visits > self._allowed_visits:
                return None
            choice = pending[0]
            cycle = self._apply(choice) if choice.guesses <= self._dependents.keys() else []
            if not cycle:
                pending.popleft()
                continue
            edges = [arc.label.edge for arc in cycle if arc.label.edge is not None]
            guesses = frozenset[_Guess]().union(*(arc.label.guesses for arc in cycle))
            if not guesses:
                self.violations.append(_violation(choice, edges))
                return False
            self._undo(choice)  # It stays pending, and is tried again unless it rests on the refuted guess.
            weakest = max(guesses)
            refuted = self._retract(weakest)
            pending.append(_Choice(refuted.second, refuted.first, guesses - {weakest}, edges))
        return True

    def _apply(self, choice: _Choice) -> list[Arc[_Label]]:
        """Add the arcs of a choice until one would close a cycle. Return that cycle, or []."""
        for guess in choice.guesses:
            self._dependents[guess].append(choice)
        for edge in choice.edges():
            arc = self._arc(edge, choice.guesses)
            if cycle := self._schedule.add(arc):
                return cycle
            choice.arcs.append(arc)
        return []

    def _retract(self, guess: _Guess) -> _Choice:
        """Undo a guess and all choices that rest on it, and return the guess."""
        choices = self._dependents.pop(guess)
        for choice in choices:
            self._undo(choice)
        return choices[0]

    def _undo(self, choice: _Choice) -> None:
        while choice.arcs:
            self._schedule.remove(choice.arcs.pop())

    def _arc(self, edge: TransactionEdge, guesses: frozenset[_Guess] = frozenset()) -> Arc[_Label]:
        """Return the arc of a dependency. A reader only has to take its snapshot before the overwriting transaction commits."""
        if edge.kind == RW:
            return Arc(self._snapshot[edge.before], self._commit[edge.after], _Label(edge, guesses))
        return Arc(self._commit[edge.before], self._snapshot[edge.after], _Label(edge, guesses))


def _strain(first: Write, second: Write) -> float:
    """Return how far against real time the dependencies point if `first` comes before `second`.

    Even if a level ignores real time, a database follows it roughly. So the order with less strain is usually the right guess.
    """
    last_start = max(transaction.operation.invoked for transaction in (first.writer, *first.readers))
    return last_start - min(map(_end, (second.writer, *second.readers)))


def _end(transaction: Transaction) -> float:
    return end_of(transaction.operation) if transaction.committed else math.inf


def _violation(choice: _Choice, cycle: Sequence[TransactionEdge]) -> Violation:
    """Explain that a choice leads to `cycle`, although the opposite order has led to a cycle too.

    The cycles may use the order of other writes that the search has proved in the same way. We leave those proofs out.
    """
    first, second = choice.first, choice.second
    edges = [*choice.refutation, *cycle]
    text = (
        f"neither order of the writes of {literal(second.value)} and {literal(first.value)} to {literal(first.key)} is possible. "
        f"If {second.writer.name} wrote first, then {reasons(choice.refutation)}. "
        f"If {first.writer.name} wrote first, then {reasons(cycle)}. {legend(edges)}"
    )
    return Violation("cyclic versions", text, tuple(dict.fromkeys(edge.before.operation for edge in edges)))
