"""Finishes the merged groups of a rule. This happens once, after all input has been read.

`finished_columns` and `rows_of` give the final values. `states_of` gives the partial states of the aggregates, which the engine for rows
can merge further. Each aggregate is built from the results of its *reductions* (see `supported_aggregates`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, islice, pairwise
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.base.gc_pause import gc_paused
from bloompy.values import sketches
from bloompy.values.deterministic_sorting import place_of
from bloompy.values.hashing import digests
from bloompy_mr.flows.columns.aggregates import exact_sums
from bloompy_mr.flows.columns.aggregates.partial_aggregates import PartialAggregate
from bloompy_mr.flows.columns.aggregates.supported_aggregates import (
    EXTREME_QUOTIENTS,
    SUM_OF_BRANCHES,
    SUMMED_QUOTIENTS,
    AggregateFunction,
    elements_of,
    mergeable,
    reductions_for,
)
from bloompy_mr.flows.columns.arrays.array_conversion import (
    MAX_EXACT_INTEGER,
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    from_numpy,
    from_pieces,
    to_python,
)
from bloompy_mr.flows.columns.arrays.key_numbering import distinct_rows, numbered
from bloompy_mr.flows.columns.arrays.mixed_arrays import as_column, is_mixed, packed, variants_of
from bloompy_mr.flows.columns.arrays.python_values import as_python
from bloompy_mr.flows.columns.arrays.row_order import SortNumbers, rows_at, sorted_rows
from bloompy_mr.flows.columns.arrays.tuple_arrays import cut_into_tuples, zipped
from bloompy_mr.flows.columns.execution.group_by import GroupArrays
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression
from bloompy_mr.flows.columns.operators.decimal_quotients import addends_of, quotient_of
from bloompy_mr.flows.columns.plans.rule_plans import ColumnPlan

type Values = Array | list[Any]
"""One value for each group, as an array, which may be mixed, or as Python objects."""
type _Arguments = Sequence[ColumnExpression]

_CONVERTED_VALUES = 1 << 16
"""About so many values are Python objects at a time, unless a single group has more."""


def finished_columns(plan: ColumnPlan, groups: GroupArrays) -> list[Values]:
    """Return the key columns, followed by the final values of each aggregate. Raises `RowFallback` if an aggregate fails."""
    results = [_finished(*aggregate, groups.size) for aggregate in _aggregates_with_parts(plan, groups)]
    return [values if isinstance(values, list) else as_column(values) for values in (*key_columns(plan, groups), *results)]


def key_columns(plan: ColumnPlan, groups: GroupArrays) -> list[Array]:
    """Return the values of each expression by which a rule groups."""
    return _argument_values(groups.keys, plan.groups)


def rows_of(plan: ColumnPlan, groups: GroupArrays) -> list[tuple[Any, ...]]:
    """Return the result of `finished_columns` as rows."""
    return zip_rows(finished_columns(plan, groups), groups.size)


def states_of(plan: ColumnPlan, groups: GroupArrays) -> tuple[list[Any], list[Any]]:
    """Return the key of each group and the state of each group, in the form that `bloompy.engine.split_evaluation` uses.

    A key is a tuple, unless it has exactly one column. Likewise, a state is a tuple, unless the rule has exactly one aggregate.
    """
    states = [list(_states(*aggregate, groups.size)) for aggregate in _aggregates_with_parts(plan, groups)]
    return _bare_or_zipped(key_columns(plan, groups), groups.size), _bare_or_zipped(states, groups.size)


def zip_rows(columns: Sequence[Values], size: int) -> list[Any]:
    """Turn columns into `size` rows. The garbage collector is paused, because it would scan the new tuples again and again."""
    with gc_paused(size):
        return list(zip(*map(_as_list, columns), strict=True)) if columns else [()] * size


def _bare_or_zipped(columns: Sequence[Values], size: int) -> list[Any]:
    return _as_list(columns[0]) if len(columns) == 1 else zip_rows(columns, size)


def _as_list(values: Values) -> list[Any]:
    return values if isinstance(values, list) else to_python(values)


def _aggregates_with_parts(plan: ColumnPlan, groups: GroupArrays) -> Iterator[tuple[AggregateFunction, _Arguments, list[PartialAggregate]]]:
    """Yield the function and the arguments of each aggregate of a rule, and the results of its reductions."""
    parts = iter(groups.parts)
    for function, arguments in plan.aggregates:
        yield function, arguments, [next(parts) for _ in reductions_for(function)]


# -- the values of each group


def _argument_values(columns: Sequence[Array], arguments: _Arguments) -> list[Array]:
    """Return the values of each argument, given columns that begin with those of the arguments' elements."""
    remaining = iter(columns)
    return [zipped(list(islice(remaining, len(argument.parts)))) if argument.parts else next(remaining) for argument in arguments]


def _rows_by_group(partial: PartialAggregate, size: int, *, in_order: bool = False) -> NumpyArray:
    """Return the positions of the values, sorted by group, and then by value if `in_order`."""
    return sorted_rows([SortNumbers.of_codes(partial.groups, size), *(partial.columns if in_order else ())], len(partial.groups)).rows


def _values_by_group(partial: PartialAggregate, arguments: _Arguments, size: int) -> Iterator[list[Any]]:
    """Yield a list with the values of each group. With several arguments, each value is a tuple of them."""
    order = _rows_by_group(partial, size)
    columns = partial.columns[: len(elements_of(arguments))]
    values: list[Any] = []
    offset = 0  # the position of `values` in the order
    for begin, end in pairwise([*partial.starts(size).tolist(), len(order)]):
        if end > offset + len(values):
            offset = begin
            rows = order[begin : max(end, begin + _CONVERTED_VALUES)]
            values = _bare_or_zipped(_argument_values([rows_at(column, rows) for column in columns], arguments), len(rows))
        yield values[begin - offset : end - offset]


# -- states


def _states(function: AggregateFunction, arguments: _Arguments, parts: list[PartialAggregate], size: int) -> Iterator[Any]:
    """Return the state of one aggregate for each of the `size` groups, in the form that `bloompy.values.partial_aggregates` uses."""
    begin = mergeable(function).begin
    if function in ("top", "sample"):
        value, by, n = arguments
        # The score of a sample is one integer, as `n` is, even if `by` is a tuple.
        pairs_by_group = _values_by_group(parts[0], (value, by if function == "top" else n), size)
        return ((*n.known, *chain.from_iterable(pairs)) for pairs in pairs_by_group)
    if function in ("argmin", "argmax"):
        return iter(zip_rows(_argument_values(parts[0].columns, arguments), size))
    if function in ("percentile", "approx_percentile"):
        (q,) = arguments[1].known
        return (begin([(value, q) for value in values]) for values in _values_by_group(parts[0], arguments[:1], size))
    if reductions_for(function) in (("different",), ("all",), ("for Python",)):
        return map(begin, _values_by_group(parts[0], arguments, size))
    if function == SUM_OF_BRANCHES:
        # For each branch and group, this is the state of a mean: the count, followed by numbers that add up to the sum.
        branches = zip(_states("avg", (), parts[:2], size), _states("avg", (), parts[2:], size), strict=True)
        return (begin([addend for count, *addends in both if count for addend in addends]) for both in branches)
    if function in EXTREME_QUOTIENTS:
        _, *fields = parts[0].at(_rows_by_group(parts[0], size)).columns
        quotients = map(quotient_of, *map(to_python, fields), strict=True)
        return (begin(list(islice(quotients, count))) for count in np.bincount(parts[0].groups).tolist())
    if function in SUMMED_QUOTIENTS:
        sums = zip_rows([part.columns[0] for part in parts], size)
        states = ((count, *addends_of(places, limbs)) for count, places, *limbs in sums)
        return states if function == "avg of quotients" else (state[1:] for state in states)
    # The other aggregates have one value for each group, except that a sum of floats has several exact parts.
    # Its column holds the first part of all `size` groups, then the second part, and so on.
    columns = [part.columns[0].slice(first, size) for part in parts for first in range(0, len(part.groups), size)]
    return iter(_bare_or_zipped(columns, size))


# -- final values


def _finished(function: AggregateFunction, arguments: _Arguments, parts: list[PartialAggregate], size: int) -> Values:
    """Return the value of one aggregate for each of the `size` groups."""
    partial = parts[0]
    match function:
        case "count" | "min" | "max" | "choose" | "any" | "all":
            return partial.columns[0]
        case "sum":
            return _with_packed_integers(_sums(partial, size))
        case "avg":
            return _means(as_numpy(partial.columns[0]), _sums(parts[1], size))
        case "argmin" | "argmax":
            return _argument_values(partial.columns, arguments[:1])[0]
        case "top" | "sample" | "collect":
            ordered = partial.at(_rows_by_group(partial, size, in_order=function == "collect"))
            return cut_into_tuples(_argument_values(ordered.columns, arguments[:1])[0], partial.starts(size))
        case "collect_set":
            return list(map(frozenset, _values_by_group(partial, arguments, size)))
        case "count_distinct":
            return from_numpy(np.bincount(partial.groups, minlength=size))
        case "approx_distinct":
            return _estimated_counts(partial, arguments, size)
        case "percentile":
            rows, _ = _percentile_rows(partial, arguments[1].known[0], size)
            return _argument_values(partial.at(rows).columns, arguments[:1])[0]
        case "approx_percentile":
            floats = as_numpy(partial.columns[0]).astype(np.float64)
            rows, distinct_counts = _percentile_rows(PartialAggregate(partial.groups, (from_numpy(floats),)), arguments[1].known[0], size)
            return list(map(sketches.as_counted, floats[rows].tolist(), distinct_counts.tolist(), strict=True))
    if function == SUM_OF_BRANCHES:
        for other, (counts, sums) in ((arguments[2], parts[:2]), (arguments[1], parts[2:])):
            if other.kind is int and other.known == (0,):
                return _sums_or_zeros(as_numpy(counts.columns[0]), _sums(sums, size))
    try:
        return list(map(mergeable(function).finish, _states(function, arguments, parts, size)))
    except Exception as error:  # The way by rows raises it again, and names the rule and the group.
        raise RowFallback(f"an aggregate has raised {type(error).__name__}") from None


def _sums(partial: PartialAggregate, size: int) -> Array:
    """Return the sum of each of the `size` groups. A sum of floats is stored in several exact parts, which are added here."""
    (sums,) = partial.columns
    if is_mixed(sums) and len(sums) > size:
        # All parts of a group have one type, so each variant has the layout of the whole.
        pieces = [(rows[rows < size], variant) for rows, variant in variants_of(sums)]
        return from_pieces((rows, _totals(variant, len(rows))) for rows, variant in pieces)
    return _totals(sums, size)


def _totals(parts: Array, size: int) -> Array:
    return from_numpy(exact_sums.totals(list(as_numpy(parts).reshape(-1, size)))) if parts.type == pa.float64() else parts[:size]


def _with_packed_integers(sums: Array) -> Array:
    """Pack the integers among other numbers, so that no kernel takes them for floats or decimals."""

    def packed_integers(integers: Array) -> Array:
        distinct, indices = as_python(integers)
        return rows_at(packed(distinct), indices)

    if not is_mixed(sums):
        return sums
    return from_pieces((rows, packed_integers(variant) if variant.type == pa.int64() else variant) for rows, variant in variants_of(sums))


def _sums_or_zeros(counts: NumpyArray, sums: Array) -> Values:
    """Return the sums, but the integer 0 for each group whose count is 0."""
    if counts.all():
        return sums
    if not counts.any():
        return from_numpy(counts)
    filled = np.flatnonzero(counts)
    empty = np.flatnonzero(counts == 0)
    # The zeros are packed, so that no kernel takes them for floats or decimals.
    return from_pieces([(filled, rows_at(sums, filled)), (empty, rows_at(packed([0]), np.zeros_like(empty)))])


def _means(counts: NumpyArray, sums: Array) -> Values:
    """Return the mean of each group, given its count and its sum."""
    # Divide very large integer sums in Python, which rounds only the quotient. numpy would first round each sum to a float.
    if sums.type not in (pa.int64(), pa.float64()) or (sums.type == pa.int64() and np.abs(as_numpy(sums)).max() > MAX_EXACT_INTEGER):
        return [total / count for total, count in zip(to_python(sums), counts.tolist(), strict=True)]
    return from_numpy(as_numpy(sums) / counts)


def _percentile_rows(partial: PartialAggregate, q: float, size: int) -> tuple[NumpyArray, NumpyArray]:
    """Return the row that has the `q`th percentile of each group, and the number of distinct values in each group."""
    order = sorted_rows([SortNumbers.of_codes(partial.groups, size), *partial.columns], len(partial.groups))
    starts = partial.starts(size)
    counts = np.diff(starts, append=len(partial.groups))
    # `place_of` computes with fractions, so call it only once for each size of group.
    count_numbers, examples = numbered([from_numpy(counts)], size)
    places = np.array([place_of(q, count) for count in counts[examples].tolist()])
    return order.rows[starts + places[count_numbers]], np.add.reduceat(order.is_first, starts, dtype=np.int64)


def _estimated_counts(partial: PartialAggregate, arguments: _Arguments, size: int) -> Array:
    """Return what `sketches.estimate` gives for each group. A value that occurs in many groups is hashed only once."""
    value_numbers, examples = numbered(partial.columns, len(partial.groups))
    pieces = np.array_split(examples, len(examples) // _CONVERTED_VALUES + 1)
    values = (_as_list(_argument_values(partial.at(rows).columns, arguments)[0]) for rows in pieces)
    hashes = np.frombuffer(b"".join(map(b"".join, map(digests, values))), ">u8").astype(np.uint64)[value_numbers]
    # The sketch of a small group is exact. A group with twice as many values has enough distinct hashes, so these need no sorting.
    least_estimated = sketches.REGISTERS // hashes.itemsize
    is_large = np.bincount(partial.groups, minlength=size) >= 2 * least_estimated
    rows = np.flatnonzero(~is_large[partial.groups])
    if len(rows):
        rows = rows[distinct_rows([SortNumbers.of_codes(partial.groups[rows], size), SortNumbers(hashes[rows], 2**64)], len(rows))]
    counts = np.bincount(partial.groups[rows], minlength=size)
    is_large |= counts >= least_estimated
    rows = np.flatnonzero(is_large[partial.groups])
    registers = _registers((np.cumsum(is_large) - 1)[partial.groups[rows]], hashes[rows], int(is_large.sum()))
    counts[is_large] = [sketches.estimate_from_ranks(dict(enumerate(np.bincount(ranks).tolist()))) for ranks in registers]
    return from_numpy(counts)


def _registers(groups: NumpyArray, hashes: NumpyArray, size: int) -> NumpyArray:
    """Return the HyperLogLog of each of `size` groups, given the group of each hash."""
    indexes = (hashes >> np.uint64(sketches.REST_BITS)).view(np.int64)
    rests = (hashes & np.uint64((1 << sketches.REST_BITS) - 1)).view(np.int64)
    _, bit_lengths = np.frexp(rests.astype(np.float64))  # A float holds so few bits exactly.
    registers = np.zeros(size * sketches.REGISTERS, np.uint8)
    np.maximum.at(registers, groups * sketches.REGISTERS + indexes, (sketches.REST_BITS + 1 - bit_lengths).astype(np.uint8))
    return registers.reshape(size, sketches.REGISTERS)
