"""Arithmetic on factors for belief propagation: multiply them, and sum variables out of their product.

A *factor* is a table with a weight for each combination of values of a few named variables. The product of many factors describes a
probability distribution. `marginal` does variable elimination: it sums out one variable at a time, and multiplies only the factors that
contain this variable.

The result is a few small factors, in place of the one large table that their product would be. `std/inference.py` sends such results as
messages (Madsen, Jensen, "Lazy propagation: a junction tree inference algorithm based on lazy evaluation", Artificial Intelligence 1999).

Weights are stored as logarithms, so thousands of factors neither overflow nor underflow. All sums use `math.fsum`, so no result depends on
the order of the factors.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from math import exp, fsum, inf, isfinite, log, prod
from typing import Any

from bloompy.errors import UsageError

type Factor = tuple[tuple[str, ...], tuple[int, ...], tuple[float, ...]]
"""A factor as (variables, sizes, logs).

`variables` are sorted by name, and `sizes` says how many values each has. `logs` has the logarithm of the weight of each combination of
values, in row-major order: the last variable changes fastest.

The *impossible* factor `(("x",), (0,), ())` says that no value of `x` is possible. Its `logs` are empty.
"""


def factor(variables: Sequence[str], weights: Any) -> Factor:
    """Convert a factor from the form in which users write it, with one level of nested tuples for each variable.

    For example, `factor(("x", "y"), ((3, 1), (1, 3)))` has weight 1 where x has value 0 and y has value 1.

    Raises:
        UsageError: the variables are not distinct strings, a weight is not a finite number of 0 or more, or the nesting does not fit the
            variables.
    """
    if not variables or len({*variables}) < len(variables) or not all(isinstance(name, str) for name in variables):
        raise UsageError(f"a factor over {variables!r}", hint='a factor has a tuple of different names of variables: ("x", "y")')
    sizes: list[int] = []
    flat = [weights]
    # Flatten one level of tuples for each variable. All tuples of a level must have the same length, which is the variable's size.
    for variable in variables:
        widths = {len(part) if isinstance(part, tuple) else 0 for part in flat}
        if len(widths) > 1 or 0 in widths:
            raise _bad_weights_error(variables, weights, f"gives {variable} {' or '.join(map(str, sorted(widths)))} values")
        sizes.append(*widths)
        flat = [weight for part in flat for weight in part]
    for weight in flat:
        if not isinstance(weight, int | float) or not 0 <= weight < inf:
            raise _bad_weights_error(variables, weights, f"has the weight {weight!r}")
    unsorted_factor = tuple(variables), tuple(sizes), tuple(log(weight) if weight else -inf for weight in flat)
    # The product of this one factor is the same factor, scaled and with its variables sorted.
    return _product([unsorted_factor], sorted(variables), dict(zip(variables, sizes, strict=True)))


def _bad_weights_error(variables: Sequence[str], weights: Any, trouble: str) -> UsageError:
    """Return the error for weights that do not form a factor. `trouble` ends the sentence of the message."""
    return UsageError(
        f"the factor {weights!r} over {', '.join(variables)} {trouble}",
        hint="weights are finite numbers from 0 on, in a tuple for each variable: ((3, 1), (1, 3)) over two variables with two values each",
    )


def checked(factors: Any) -> tuple[Factor, ...]:
    """Validate factors that came from another node, and return them as a tuple.

    Raises:
        UsageError: `factors` is not a sequence of well-formed factors.
    """
    try:
        if all(_is_well_formed(*candidate) for candidate in factors):
            return tuple(factors)
    except (TypeError, ValueError):
        pass
    raise UsageError(f"no factors: {factors!r:.200}", hint="all nodes of a network run the same version of a program")


def _is_well_formed(variables: Any, sizes: Any, logs: Any) -> bool:
    """Return whether the three parts form a valid `Factor`."""
    return (
        all(isinstance(name, str) for name in variables)
        and list(variables) == sorted(set(variables))
        and len(sizes) == len(variables)
        and all(type(size) is int and size >= 0 for size in sizes)
        and len(logs) == prod(sizes)
        and all(type(log_weight) is float and log_weight < inf for log_weight in logs)
    )


def marginal(factors: Iterable[Factor], kept: Collection[str], most: int = 2**16) -> tuple[Factor, ...]:
    """Sum all variables except `kept` out of the product of the factors.

    Args:
        factors: any number of factors, in any order.
        kept: the variables that stay in the result.
        most: the size of the largest table to build. If summing out a variable would need a larger table, the variable stays in the result.

    Returns:
        A few factors whose product is the marginal, up to a constant scale. No factor's variables are a subset of another's.
        If the input is contradictory, the result has only impossible factors, which name the variables at fault.
        The input is contradictory if all combinations have weight 0, or if two factors disagree on a variable's number of values.
    """
    remaining = list(factors)
    sizes, faulty_variables = _sizes(remaining)
    if faulty_variables:
        return tuple(_impossible(variable) for variable in sorted(faulty_variables))
    to_eliminate = set(sizes).difference(kept)
    while to_eliminate:
        # Greedily take the variable that needs the smallest table. Names break ties, so the order of the set does not matter.
        cost, variable = min((_cost(remaining, candidate, sizes), candidate) for candidate in to_eliminate)
        if cost > most:
            break
        to_eliminate.remove(variable)
        with_variable = [table for table in remaining if variable in table[0]]
        summed = _summed_out(with_variable, variable, sizes)
        summed_variables, _, summed_logs = summed
        if not summed_logs:  # the impossible factor
            return (summed,)
        remaining = [table for table in remaining if variable not in table[0]]
        # A factor without variables is a constant, which changes only the scale.
        if summed_variables:
            remaining.append(summed)
    return _absorbed(remaining, sizes)


def shares(factors: Iterable[Factor], variable: str, most: int = 2**16) -> tuple[float, ...] | str:
    """Return the probability of each value of a variable, or a text that says why the probabilities cannot be computed."""
    marginal_factors = marginal(factors, (variable,), most)
    if not marginal_factors:
        return f"no factor has {variable}"
    for variables, sizes, _ in marginal_factors:
        if 0 in sizes:
            return f"{variables[0]} has no value that all factors allow, or more values in one of them than in another"
    variables, _, logs = marginal_factors[0]
    # Other variables are left only if summing them out would have exceeded `most`.
    if len(marginal_factors) > 1 or len(variables) > 1:
        return f"the factors hang together too closely for tables of {most:,} weights"
    weights = [exp(log_weight) for log_weight in logs]
    total = fsum(weights)
    return tuple(weight / total for weight in weights)


def _sizes(factors: Iterable[Factor]) -> tuple[dict[str, int], set[str]]:
    """Return each variable's number of values, and the set of faulty variables.

    A variable is faulty if it has no values, or if two factors disagree on its size.
    """
    size_by_variable: dict[str, int] = {}
    faulty = set()
    for variables, sizes, _ in factors:
        for variable, size in zip(variables, sizes, strict=True):
            if size_by_variable.setdefault(variable, size) != size or not size:
                faulty.add(variable)
    return size_by_variable, faulty


def _impossible(variable: str) -> Factor:
    """Return the factor that says that no value of `variable` is possible."""
    return (variable,), (0,), ()


def _cost(factors: Iterable[Factor], variable: str, sizes: Mapping[str, int]) -> int:
    """Return the size of the table that is needed to sum out `variable`.

    The table is the product of all factors that contain the variable.
    """
    scope = {name for variables, _, _ in factors if variable in variables for name in variables}
    return prod(sizes[name] for name in scope)


def _summed_out(factors: Sequence[Factor], variable: str, sizes: Mapping[str, int]) -> Factor:
    """Multiply the factors, and sum `variable` out of the product. Return an impossible factor if all weights are 0."""
    others = sorted({name for variables, _, _ in factors for name in variables} - {variable})
    # With `variable` last, the weights that must be added up lie next to each other.
    joint = _product(factors, [*others, variable], sizes)
    _, _, logs = joint
    if not logs:
        return joint
    size = sizes[variable]
    summed_logs = tuple(_log_of_sum(logs[start : start + size]) for start in range(0, len(logs), size))
    return tuple(others), tuple(sizes[name] for name in others), summed_logs


def _log_of_sum(logs: Sequence[float]) -> float:
    """Return the logarithm of the sum of some weights, given their logarithms.

    To avoid overflow, we subtract the greatest logarithm first.
    """
    greatest = max(logs)
    return greatest + log(fsum(exp(log_weight - greatest) for log_weight in logs)) if isfinite(greatest) else greatest


def _absorbed(factors: Sequence[Factor], sizes: Mapping[str, int]) -> tuple[Factor, ...]:
    """Merge factors: if the variables of one factor are a subset of another's, multiply the two.

    The overall product stays the same, up to its scale.

    If one of the products is impossible, return only that factor.
    """
    # A scope is a factor's tuple of variables. Assign each factor to the widest scope that contains all its variables.
    scopes = sorted({variables for variables, _, _ in factors}, key=lambda scope: (-len(scope), scope))
    factors_by_scope = defaultdict(list)
    for table in factors:
        widest_scope = next(scope for scope in scopes if {*table[0]} <= {*scope})
        factors_by_scope[widest_scope].append(table)
    products = [_product(group, scope, sizes) for scope, group in sorted(factors_by_scope.items())]
    for product in products:
        _, _, logs = product
        if not logs:
            return (product,)
    return tuple(products)


def _product(factors: Sequence[Factor], scope: Sequence[str], sizes: Mapping[str, int]) -> Factor:
    """Multiply factors into one factor over the variables of `scope`, in that order. The result is scaled so that its greatest weight is 1.

    If all weights are 0, return the impossible factor of the last variable.
    """
    broadcast = [_broadcast(table, scope, sizes) for table in factors]
    logs = broadcast[0] if len(broadcast) == 1 else [fsum(terms) for terms in zip(*broadcast, strict=True)]
    greatest = max(logs)
    if not isfinite(greatest):
        return _impossible(scope[-1])
    return tuple(scope), tuple(sizes[name] for name in scope), tuple(log_weight - greatest for log_weight in logs)


def _broadcast(table: Factor, scope: Sequence[str], sizes: Mapping[str, int]) -> list[float]:
    """Return a factor's log weight for each combination of values of `scope`, in row-major order.

    `scope` must include all variables of the factor.
    """
    variables, table_sizes, logs = table
    strides = {variable: prod(table_sizes[i + 1 :]) for i, variable in enumerate(variables)}
    offsets = [0]
    for variable in scope:
        # A variable that the factor lacks has stride 0, so all its values get the same weight.
        stride = strides.get(variable, 0)
        offsets = [offset + stride * value for offset in offsets for value in range(sizes[variable])]
    return [logs[offset] for offset in offsets]
