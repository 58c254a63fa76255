"""Merges the groups of a rule if some of them fit no arrays, or arrays of other types than the rest.

Python aggregates the odd rows into the same partial states as a map task would. `GroupMerger.settled` moves only the groups with the keys
of such rows out of the arrays. So an odd value costs its group, and all other groups stay in columns.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import date
from functools import cached_property, partial
from sys import getsizeof
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from bloompy.engine.split_evaluation import PartitionedRule, State
from bloompy.schema import PlainRow
from bloompy_mr.flows.columns.aggregates.partial_aggregates import PartialAggregate
from bloompy_mr.flows.columns.aggregates.supported_aggregates import SUM_OF_BRANCHES, AggregateFunction, elements_of, mergeable
from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    KEY_TYPES,
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    dictionary_encoded,
    from_python,
    is_dictionary,
    python_type_of,
    to_python,
    to_scalar,
)
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed, is_opaque, taken
from bloompy_mr.flows.columns.arrays.python_values import PythonValues, Values, may_fit_arrays
from bloompy_mr.flows.columns.batches.odd_rows import in_parts
from bloompy_mr.flows.columns.batches.tables import ColumnBindings
from bloompy_mr.flows.columns.execution.group_by import GroupArrays, grouped, merged
from bloompy_mr.flows.columns.execution.group_rows import key_columns, states_of
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression, condition_mask
from bloompy_mr.flows.columns.plans.rule_plans import ColumnPlan
from bloompy_mr.flows.formats import arrow_compute as pc

type Key = tuple[Any, ...]

_GROUP_BYTES = 150
"""The estimated memory for the key of an odd group, and for its entry in a dict."""
_PYTHON_SLOWDOWN = 50
"""Merging a group takes about so many times as long in Python as in arrays."""
_UNAMBIGUOUS = frozenset({int, str, date, type(None)})
"""Equal values of these types cannot be told apart."""


class OddGroups(dict[Key, State]):
    """The partial state of each of some groups, in the form of `PartitionedRule`. The attributes are those of `GroupArrays`."""

    @property
    def size(self) -> int:
        """The number of groups."""
        return len(self)

    @property
    def size_bytes(self) -> int:
        """The estimated memory. A value in a tuple takes about five times as much as the pointer to it."""
        parts = (part for state in self.values() for part in (state if type(state) is tuple else (state,)))
        return _GROUP_BYTES * len(self) + sum(getsizeof(part) * (5 if type(part) is tuple else 1) for part in parts)


type GroupBatch = GroupArrays | OddGroups


class SettledGroups(NamedTuple):
    """Groups in which each key occurs once: either in `arrays`, or in `odd`."""

    arrays: GroupArrays | None
    odd: OddGroups

    @property
    def batches(self) -> list[GroupBatch]:
        """Those of the two that have groups."""
        return [batch for batch in (self.arrays, self.odd) if batch is not None and batch.size]


@contextmanager
def _left_to_rows() -> Iterator[None]:
    """Turn an error of a user's values into a `RowFallback`. Evaluation by rows raises it again, and names the rule."""
    try:
        yield
    except RowFallback, MemoryError:
        raise
    except Exception as error:
        raise RowFallback(f"{type(error).__name__}: {error}") from None


class GroupMerger:
    """Groups the matches of one rule, and merges the batches of groups. Threads may share it.

    Args:
        compile_for_rows: returns the same rule for rows. It is called only if a row is odd.
    """

    def __init__(self, plan: ColumnPlan, compile_for_rows: Callable[[], PartitionedRule]) -> None:
        self.plan = plan
        self._compile_for_rows = compile_for_rows

    @cached_property
    def _rule(self) -> PartitionedRule:
        return self._compile_for_rows()

    # -- grouping

    def grouped(self, bindings: ColumnBindings) -> list[GroupBatch]:
        """Group some matches. Raises `RowFallback` if the rule raises an error."""
        by_columns: Callable[[ColumnBindings], GroupBatch] = partial(grouped, self.plan)
        batches = [batch for _, batch in in_parts(bindings, by_columns, self._grouped_in_python, self._variants)]
        key_types = {_types_of(batch.keys) if isinstance(batch, GroupArrays) else None for batch in batches}
        if len(batches) == 1 or (len(key_types) == 1 and None not in key_types):
            return batches
        # The parts have lost the order of the rows, which decides between equal keys.
        return self._settled(batches, self._keys_of(bindings)).batches

    def _variants(self, bindings: ColumnBindings) -> NumpyArray | None:
        """Number rows for `in_parts`: by the variants of the columns, or else by whether a key or an argument is odd."""
        if (numbers := bindings.variant_numbers()) is not None:
            return numbers
        # A branch must see only the rows that take it.
        arguments = [value for function, given in self.plan.aggregates if function != SUM_OF_BRANCHES for value in elements_of(given)]
        for expression in (*elements_of(self.plan.groups), *arguments):
            if expression.kind in (float, object) and (is_odd := _odd_mask(expression.exact(bindings))).any():
                if is_odd.all():
                    raise RowFallback("all rows are odd")
                return is_odd.view(np.int8)
        return None

    def _keys_of(self, bindings: ColumnBindings) -> Iterator[Key]:
        yield from _zipped([expression.values(bindings) for expression in self.plan.groups], bindings.count)

    def _grouped_in_python(self, bindings: ColumnBindings) -> GroupBatch:
        keys = list(self._keys_of(bindings))
        columns = [_arguments_of(function, arguments, bindings) for function, arguments in self.plan.aggregates]
        with _left_to_rows():
            if not columns:
                return OddGroups((key, ()) for key in keys)
            rows_by_key = defaultdict(list)
            for row, key in enumerate(keys):
                rows_by_key[key].append(row)
            states = [
                list(map(mergeable(function).begin, ([column[row] for row in rows] for rows in rows_by_key.values())))
                for (function, _), column in zip(self.plan.aggregates, columns, strict=True)
            ]
        return OddGroups(zip(rows_by_key, states[0] if len(states) == 1 else zip(*states, strict=True), strict=True))

    # -- merging

    def settled(self, batches: Sequence[GroupBatch], *, in_order: bool = False) -> SettledGroups:
        """Merge batches, which must have the order of the input. `in_order` is that of `merged`."""
        return self._settled(batches, (key for batch in batches for key in _keys_in(self.plan, batch)), in_order)

    def _settled(self, batches: Sequence[GroupBatch], keys_in_order: Iterable[Key], in_order: bool = False) -> SettledGroups:
        odd = [batch for batch in batches if isinstance(batch, OddGroups)]
        by_types = defaultdict(list)
        for batch in batches:
            if isinstance(batch, GroupArrays):
                by_types[_types_of([*batch.keys, *(column for part in batch.parts for column in part.columns)])].append(batch)
        candidates = [groups for alike in by_types.values() for groups in self._merged(alike, in_order)]
        sizes = sorted(groups.size for groups in candidates)
        if len(sizes) > 1 and sum(sizes[:-1]) * _PYTHON_SLOWDOWN > sizes[-1]:
            with suppress(RowFallback):  # This succeeds if only the types of sums, or the decimal places of extremes, differ.
                candidates = [merged(self.plan, candidates, in_order=in_order)]
        arrays = max(candidates, key=lambda groups: groups.size, default=None)
        odd += [self.in_python(groups) for groups in candidates if groups is not arrays]
        if arrays is not None and odd:
            is_touched = _may_have_keys(arrays, _flat_keys(self.plan, [key for groups in odd for key in groups]))
            if is_touched.any():
                odd.append(self.in_python(_selected(arrays, is_touched)))
                arrays = None if is_touched.all() else _selected(arrays, ~is_touched)
        return SettledGroups(arrays, self._united(odd, keys_in_order))

    def _merged(self, batches: Sequence[GroupArrays], in_order: bool) -> list[GroupArrays]:
        """Merge batches as far as arrays can hold the result. A sum may grow beyond 64 bits, for example."""
        try:
            return [merged(self.plan, batches, in_order=in_order)]
        except RowFallback:
            if len(batches) == 1:
                raise
        half = len(batches) // 2
        return self._merged(batches[:half], in_order) + self._merged(batches[half:], in_order)

    def in_python(self, groups: GroupArrays) -> OddGroups:
        """Convert merged groups to Python values."""
        keys, states = states_of(self.plan, groups)
        return OddGroups(zip(zip(keys) if len(self.plan.groups) == 1 else keys, states, strict=True))

    def _united(self, batches: Sequence[OddGroups], keys_in_order: Iterable[Key]) -> OddGroups:
        """Merge the states of equal keys. Of keys such as 0.0 and -0.0, or 1.5 and 1.50, the first in the input stays, as in a dict."""
        if len(batches) <= 1:
            return batches[0] if batches else OddGroups()
        entries: dict[Key, tuple[Key, list[State]]] = {}
        ambiguous = set[Key]()
        for groups in batches:
            for key, state in groups.items():
                first, states = entries.setdefault(key, (key, []))
                states.append(state)
                if first is not key and not _UNAMBIGUOUS.issuperset(map(type, first + key)) and repr(first) != repr(key):
                    ambiguous.add(key)
        for key in filter(ambiguous.__contains__, keys_in_order) if ambiguous else ():
            entries[key] = key, entries[key][1]
            ambiguous.remove(key)
            if not ambiguous:
                break
        merge = self._rule.merged
        with _left_to_rows():
            return OddGroups((key, states[0] if len(states) == 1 else merge(states)) for key, states in entries.values())

    # -- results

    def states(self, groups: OddGroups) -> tuple[list[Any], list[State]]:
        """Do as `states_of` does."""
        return [key[0] if len(key) == 1 else key for key in groups], list(groups.values())

    def rows(self, groups: OddGroups) -> list[PlainRow]:
        """Return the finished rows of settled groups. Raises `RowFallback` if the rule raises an error."""
        with _left_to_rows():
            if self.plan.aggregates:
                return [row for key, state in zip(*self.states(groups), strict=True) for row in self._rule.finished(key, state)]
            if any(self._rule.has_nan_key(row) for row in groups):
                raise RowFallback("NaN cannot be a key")
        return list(groups)


def _odd_mask(values: Values) -> NumpyArray:
    """Mark the values of other types than arrays have, NaN and -0.0. The mask is empty if there can be none."""
    if isinstance(values, PythonValues):
        if not may_fit_arrays(values.items):
            return np.ones(len(values.indices), bool)
        return np.array([item is not None and type(item) not in ARROW_TYPES for item in values.items], bool)[values.indices]
    if is_mixed(values) and all(is_opaque(variant.type) for variant in values.type):
        return np.ones(len(values), bool)
    if values.type != pa.float64():
        return np.empty(0, bool)
    floats = as_numpy(pc.coalesce(values, to_scalar(1.0)))
    return np.isnan(floats) | (floats == 0) & np.signbit(floats)


def _arguments_of(function: AggregateFunction, arguments: Sequence[ColumnExpression], bindings: ColumnBindings) -> list[Any]:
    """Return what each row gives to an aggregate: its only argument, or a tuple of all."""
    if function == SUM_OF_BRANCHES:
        mask = condition_mask(arguments[0], bindings)
        branches = zip(arguments[1:], (np.flatnonzero(mask), np.flatnonzero(~mask)), strict=True)
        if_true, if_false = (iter(branch.values(bindings.only(rows)) if len(rows) else ()) for branch, rows in branches)
        return [next(if_true if holds else if_false) for holds in mask.tolist()]
    columns = [value.values(bindings) for value in arguments]
    if function in ("sum", "avg") and any(value is None for value in columns[0]):
        raise RowFallback("None among numbers")  # The error should not wait for the end of the input.
    return columns[0] if len(columns) == 1 else _zipped(columns, bindings.count)


def _zipped(columns: Sequence[list[Any]], count: int) -> list[Key]:
    return list(zip(*columns, strict=True)) if columns else [()] * count


def _keys_in(plan: ColumnPlan, batch: GroupBatch) -> Iterable[Key]:
    return batch if isinstance(batch, OddGroups) else _zipped(list(map(to_python, key_columns(plan, batch))), batch.size)


def _flat_keys(plan: ColumnPlan, keys: list[Key]) -> list[Key]:
    """Return keys with a value for each column of `GroupArrays.keys`."""
    if not any(group.parts for group in plan.groups):
        return keys
    return [sum((value if group.parts else (value,) for group, value in zip(plan.groups, key, strict=True)), ()) for key in keys]


def _types_of(columns: Iterable[Array]) -> tuple[Any, ...]:
    return tuple(column.type.value_type if is_dictionary(column) else column.type for column in columns)


def _may_have_keys(groups: GroupArrays, keys: Sequence[Key]) -> NumpyArray:
    """Return a mask of the groups in which each key column has the value of one of these keys."""
    rows = np.arange(groups.size)
    # pyarrow can search some columns. They come first, so that Python sees only the groups that are left.
    kinds = list(map(python_type_of, _types_of(groups.keys)))
    for position in sorted(range(len(kinds)), key=lambda position: kinds[position] not in KEY_TYPES):
        if len(rows):
            rows = rows[_is_among(taken(groups.keys[position], rows), {key[position] for key in keys})]
    return np.bincount(rows, minlength=groups.size) > 0


def _is_among(column: Array, values: Collection[Any]) -> NumpyArray:
    """Return a mask of the rows that equal one of some values, as Python sees it."""
    if not is_dictionary(column) and (kind := python_type_of(column.type)) in KEY_TYPES:
        with suppress(RowFallback):
            return as_numpy(pc.is_in(column, from_python(list(values), kind))).view(bool)
    codes = dictionary_encoded(column)
    return np.fromiter(map(values.__contains__, to_python(codes.dictionary)), bool)[as_numpy(codes.indices)]


def _selected(groups: GroupArrays, mask: NumpyArray) -> GroupArrays:
    """Return the groups for which the mask is true. Their values keep their order, on which the reductions rely."""
    new_numbers = np.cumsum(mask) - 1
    parts = []
    for part in groups.parts:
        rows = np.flatnonzero(mask[part.groups])
        parts.append(PartialAggregate(new_numbers[part.groups[rows]], tuple(taken(column, rows) for column in part.columns)))
    kept = np.flatnonzero(mask)
    return GroupArrays(tuple(taken(column, kept) for column in groups.keys), len(kept), tuple(parts))
