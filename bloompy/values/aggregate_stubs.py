"""The functions that `bloompy.agg` exports. They declare names and arguments for the compiler and for type checkers.

`aggregates.py` computes the results.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, NoReturn, overload

from bloompy.errors import UsageError

# --- in rules ---------------------------------------------------------------------------------------------------


def count() -> int:
    """Return the number of rows in each group, like `COUNT(*)` in SQL.

        self.sales_per_shop <= ((s.shop, agg.count()) for s in self.sale)

    The rows are grouped by the other columns of the result, which in this example is just the shop. In a join, each matching combination of
    rows counts as one row.
    """
    _raise_outside_rule("count()")


def count_distinct(x: object) -> int:
    """Return the number of different values in the group."""
    _raise_outside_rule("count_distinct(x)")


def sum[T](x: T) -> T:
    """Return the sum of the values in each group.

        self.revenue <= ((s.shop, agg.sum(s.price)) for s in self.sale)

    Floats and `Decimal` values are added exactly (Shewchuk 1997) and rounded only at the end, so the result doesn't depend on the order of
    the rows. It is an error if any of the values is None.
    """
    _raise_outside_rule("sum(x)")


def avg(x: float) -> float:
    """Return the mean of the values. None is an error."""
    _raise_outside_rule("avg(x)")


def min[T](x: T) -> T:
    """Return the smallest value in each group."""
    _raise_outside_rule("min(x)")


def max[T](x: T) -> T:
    """Return the largest value in each group."""
    _raise_outside_rule("max(x)")


def any(x: object) -> bool:
    """Return whether at least one value is true."""
    _raise_outside_rule("any(x)")


def all(x: object) -> bool:
    """Return whether all values are true."""
    _raise_outside_rule("all(x)")


def choose[T](x: T) -> T:
    """Return a single value from each group, for cases where it doesn't matter which one you get.

    It always picks the smallest value, so that the result is deterministic.
    """
    _raise_outside_rule("choose(x)")


def collect[T](x: T) -> tuple[T, ...]:
    """Return the values in each group as a sorted tuple, including any duplicates."""
    _raise_outside_rule("collect(x)")


def collect_set[T](x: T) -> frozenset[T]:
    """Return the distinct values in each group as a frozenset."""
    _raise_outside_rule("collect_set(x)")


def argmin[T](what: T, by: object) -> T:
    """Return the value of `what` from the row with the smallest value of `by` in each group.

    For example, this rule finds the cheapest shop for each item:

        self.cheapest <= ((s.item, agg.argmin(s.shop, s.price)) for s in self.sale)

    Ties are broken in favour of the smallest value of `what`.
    """
    _raise_outside_rule("argmin(what, by)")


def argmax[T](what: T, by: object) -> T:
    """Return the value of `what` from the row with the largest value of `by` in each group.

    For example, this rule finds the most expensive item in each shop:

        self.priciest <= ((s.shop, agg.argmax(s.item, s.price)) for s in self.sale)

    Ties are broken in favour of the smallest value of `what`.
    """
    _raise_outside_rule("argmax(what, by)")


def percentile[T](x: T, q: float) -> T:
    """Return the `q`-th percentile by nearest rank, for `q` from 0 to 100.

    At least `q` percent of the values are less than or equal to the result.
    """
    _raise_outside_rule("percentile(x, q)")


def top[T](what: T, by: object, n: int) -> tuple[T, ...]:
    """Return `what` for each of the `n` rows with the greatest `by`.

    The result is in descending order of `by`. In a tie, the least `what` comes first.

    Each row counts, so the result can have the same `what` twice. To get the rows with the smallest `x` instead, pass `-x` as `by`.
    """
    _raise_outside_rule("top(what, by, n)")


def sample[T](what: T, by: object, n: int) -> tuple[T, ...]:
    """Return `what` for a sample of `n` rows. The choice looks random, but is the same in every run.

    The sample consists of the rows with the smallest hashes of `by` (`bloompy.std.stable_hash`). So `by` should be different for each row,
    like a key. In a tie, the least `what` comes first.
    """
    _raise_outside_rule("sample(what, by, n)")


def approx_distinct(x: object) -> int:
    """Estimate the number of different values in the group, with at most 4 KB of memory.

    It uses a HyperLogLog (Ertl 2017) with 4,096 registers. The result is exact for up to 511 different values.
    Above that, the standard error is 1.6 %: 19 of 20 results are at most 3.3 % off.
    """
    _raise_outside_rule("approx_distinct(x)")


def approx_percentile(x: float, q: float) -> float:
    """Estimate `percentile(x, q)` to within 1 %. It keeps only a count for each bin of numbers, as DDSketch does (Masson, Rim, Lee 2019).

    With up to 128 different numbers, the result is exact.
    """
    _raise_outside_rule("approx_percentile(x, q)")


def rank(order: object, per: object = ()) -> int:
    """Return the rank of each row: the number of rows with a smaller `order`. Unlike other aggregates, this gives each row its own result.

    Args:
        order: the value to rank by.
        per: a value, or a tuple of values. Each row is ranked only among the rows with the same `per`. By default, all rows are ranked
            together.
    """
    _raise_outside_rule("rank(order)")


@overload
def aggregate[R](function: Callable[[list[Any]], R]) -> Callable[..., R]: ...


@overload
def aggregate[R](*, combine: Callable[[list[Any]], Iterable[Any]]) -> Callable[[Callable[[list[Any]], R]], Callable[..., R]]: ...


def aggregate(function: Any = None, *, combine: Callable[[list[Any]], Iterable[Any]] | None = None) -> Any:
    """Define your own aggregate, by decorating a function that takes a list of values.

        @aggregate
        def median(values: list[float]) -> float:
            return statistics.median(values)

    Use it in the head of a rule: `self.middle <= ((p.department, median(p.pay)) for p in self.person)`.

    A rule over files runs as a MapReduce job, in which many tasks send values for the same group. With `combine`, each task sends fewer
    values:

        @aggregate(combine=lambda values: [min(values), max(values)])
        def span(values: list[float]) -> float:
            return max(values) - min(values)

    Args:
        function: takes the list of a group's values. If the rule passes several arguments, each item of the list is a tuple. The order of
            the list must not change the result.
        combine: takes some of a group's values, and returns fewer values that have the same effect on the result. Only MapReduce jobs call
            it. They may call it any number of times, even on its own results.

    Returns:
        the function itself. Outside rules, call it with a list.
    """
    if function is None:
        return partial(aggregate, combine=combine)
    function.__bloompy_aggregate__ = True
    function.__bloompy_combine__ = combine
    return function


def _raise_outside_rule(call: str) -> NoReturn:
    """Raise the error for an aggregate that was called as ordinary Python. Rules are compiled, and never call these stubs."""
    raise UsageError(
        f"agg.{call} works only in the head of a rule",
        hint="decorate the method with @rule, and do not call it; outside rules, use Python's own functions",
    )
