"""The steps of a plan that look for matching rows in another collection: `Join`, `OuterJoin` and `SemiJoin`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from copy import copy
from typing import NamedTuple

import numpy as np
from attrs import frozen

from bloompy_mr.flows.columns.arrays.array_conversion import Array, NumpyArray, dictionary_encoded, from_mask
from bloompy_mr.flows.columns.arrays.python_values import as_stored, kind_of
from bloompy_mr.flows.columns.batches.tables import ColumnBindings, ColumnTable
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression, condition_mask
from bloompy_mr.flows.columns.joins.join_tables import JoinIndex, LargeInput

MAX_PAIRS = 1 << 19
"""A join in which rows have several matches passes them on in batches of this size. So a frequent key needs no more memory."""


@frozen
class Join:
    """A join by equal columns. It binds the matching rows, and drops the rows without a match.

    Attributes:
        name: the table name under which the step binds the partner's rows.
        partner: the index of a collection in memory, or a large collection.
        columns: the positions of the partner's columns that must equal the probes.
        probes: an expression for each of these columns.
    """

    name: str
    partner: JoinIndex | LargeInput
    columns: tuple[int, ...]
    probes: tuple[ColumnExpression, ...]

    def apply(self, bindings: ColumnBindings, codes: NumpyArray, index: JoinIndex, max_pairs: int | None) -> Iterator[ColumnBindings]:
        """Yield the result of the step in one or more batches. `bindings` stays as it is.

        Args:
            codes: what the index has found for the probes of each row.
            index: the partner, or a part of it.
            max_pairs: as for `JoinIndex.pairs`.
        """
        return (self._joined(bindings, index, *pairs) for pairs in index.pairs(codes, max_pairs))

    def _joined(self, bindings: ColumnBindings, index: JoinIndex, own_rows: NumpyArray | None, partner_rows: NumpyArray) -> ColumnBindings:
        result = copy(bindings) if own_rows is None else bindings.only(own_rows)
        result.bind(self.name, index.table, partner_rows)
        return result


class Expansion(NamedTuple):
    """A step that may multiply the rows. Its function takes the bindings and `max_pairs`, and yields the result in batches."""

    batches: Callable[[ColumnBindings, int | None], Iterator[ColumnBindings]]


type Step = Join | Expansion | Callable[[ColumnBindings], None]
"""One step of a plan: a join, a loop, or a function that changes the bindings in place."""


class OuterJoin(Join):
    """A lookup by key that keeps the rows without a match. It has a default, Python may skip it, or it serves `in`."""

    def apply(self, bindings: ColumnBindings, codes: NumpyArray, index: JoinIndex, max_pairs: int | None) -> Iterator[ColumnBindings]:
        """Yield all rows as one batch."""
        result = copy(bindings)
        result.bind(self.name, index.table, codes, is_partial=True)
        yield result


def bind_membership(looked_up: str, answers: str, negated: bool, bindings: ColumnBindings) -> None:
    """Bind the table `answers`, whose only column says whether the outer join `looked_up` has found a row."""
    bindings.bind(answers, ColumnTable({0: from_mask((bindings.row_numbers(looked_up) >= 0) != negated)}, bindings.count))


def drop_unmatched(looked_up: str, guards: Sequence[tuple[ColumnExpression, bool]], bindings: ColumnBindings) -> None:
    """Drop the rows for which the outer join `looked_up` has found nothing, if they pass the guards of its lookup."""
    rows = np.flatnonzero(bindings.row_numbers(looked_up) < 0)
    for test, truth in guards:
        if len(rows):
            rows = rows[condition_mask(test, bindings.only(rows)) == truth]
    if len(rows):
        bindings.take(np.delete(np.arange(bindings.count), rows))


@frozen
class SemiJoin(Join):
    """A subquery such as `any(…)`. It keeps all rows, and binds a table whose only column has the answers.

    Attributes:
        answers: the name of that table.
        negated: whether the answer is true for the rows without a match.
        further: the rest of the subquery. A match counts only if it passes these steps.
    """

    answers: str
    negated: bool
    further: tuple[Step, ...] = ()

    def apply(self, bindings: ColumnBindings, codes: NumpyArray, index: JoinIndex, max_pairs: int | None) -> Iterator[ColumnBindings]:
        """Yield all rows as one batch."""
        is_matched = self._search(bindings, codes, index) if self.further else codes >= 0
        result = copy(bindings)
        result.bind(self.answers, ColumnTable({0: from_mask(is_matched != self.negated)}, bindings.count))
        yield result

    def _search(self, bindings: ColumnBindings, codes: NumpyArray, index: JoinIndex) -> NumpyArray:
        """Try a few matches of each row, then more for the rows that are still open. So a frequent key costs little, as in `any`."""
        is_matched = np.zeros(bindings.count, bool)
        open_rows = np.flatnonzero(codes >= 0)
        turns = range(4)
        while len(open_rows):
            asking = bindings.only(open_rows)
            asking.bind(self.answers, ColumnTable({}, bindings.count), open_rows)
            for pairs in index.pairs(codes[open_rows], MAX_PAIRS, turns):
                for passed in apply_steps(self.further, self._joined(asking, index, *pairs), MAX_PAIRS):
                    is_matched[passed.row_numbers(self.answers)] = True
            open_rows = open_rows[~is_matched[open_rows] & (index.match_counts(codes[open_rows]) > turns.stop)]
            turns = range(turns.stop, 4 * turns.stop)
        return is_matched


def apply_steps(steps: Sequence[Step], bindings: ColumnBindings, max_pairs: int | None) -> Iterator[ColumnBindings]:
    """Apply steps up to the first large join, or to the end. Yield the result in batches, none of which is empty."""
    for position, step in enumerate(steps):
        if not bindings.count:
            return
        if isinstance(step, Expansion):
            for expanded in step.batches(bindings, max_pairs):
                yield from apply_steps(steps[position + 1 :], expanded, max_pairs)
            return
        if not isinstance(step, Join):
            step(bindings)
        elif isinstance(step.partner, LargeInput):
            break
        else:
            probes = [_probed(probe, bindings) for probe in step.probes]
            for joined in step.apply(bindings, step.partner.codes(probes, bindings.count), step.partner, max_pairs):
                yield from apply_steps(steps[position + 1 :], joined, max_pairs)
            return
    if bindings.count:
        yield bindings


def _probed(probe: ColumnExpression, bindings: ColumnBindings) -> Array:
    """Return the values to look up, which may be mixed. Texts take long to look up, so each distinct one is looked up only once."""
    values = probe.exact(bindings)
    return dictionary_encoded(values) if kind_of(values) is probe.kind is str else as_stored(values, probe.kind)
