"""Each columnar operator and aggregate, on each combination of edge values: it gives Python's result to the last bit, or leaves the row to Python."""

from __future__ import annotations

import ast
import builtins
import math
import warnings
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from itertools import combinations_with_replacement, product
from math import inf, nan
from random import Random
from struct import unpack
from types import SimpleNamespace
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from bloompy.language.compiler.expression_templates import split
from bloompy.language.ir.ast_templates import parsed
from bloompy.language.ir.nodes import Const, Global, Python, Variable
from bloompy.values.aggregates import AGGREGATES
from bloompy.values.partial_aggregates import partial_of
from bloompy_mr.data.named_zones import as_instant
from tests.campaigns.seeds import Seeds

pytest.importorskip("pyarrow")

from bloompy_mr.flows.columns.aggregates.supported_aggregates import (
    EXTREME_QUOTIENTS,
    REDUCTIONS_BY_AGGREGATE,
    SUM_OF_BRANCHES,
    SUMMED_QUOTIENTS,
    is_supported,
)
from bloompy_mr.flows.columns.arrays.array_conversion import RowFallback, from_python, to_python
from bloompy_mr.flows.columns.batches.tables import ColumnBindings, ColumnTable
from bloompy_mr.flows.columns.execution.group_by import grouped, merged
from bloompy_mr.flows.columns.execution.group_rows import rows_of, states_of
from bloompy_mr.flows.columns.expressions.column_expression import constant
from bloompy_mr.flows.columns.expressions.expression_compiler import ColumnarCompiler
from bloompy_mr.flows.columns.files.csv_writer import _format_column

BERLIN = ZoneInfo("Europe/Berlin")
REPEATED = [datetime(2024, 10, 27, 2, 30, fold=fold, tzinfo=BERLIN) for fold in (0, 1)]
VALUES: dict[type, list[Any]] = {
    int: [0, -1, 3, 2**53 + 1, 2**63 - 1, -(2**63)],
    float: [0.0, -0.0, 5e-324, 2.0**53, 1.7e308, -inf, nan],
    str: ["", "-0", "1e-5", "9" * 19, " ß"],
    bool: [True, False],
    Decimal: [Decimal("1.5"), Decimal("1.50"), Decimal("-2.00"), Decimal("0.0"), Decimal("9" * 18), Decimal("1E-18")],
    date: [date.min, date(2024, 2, 29)],
    datetime: [datetime(2024, 10, 27, 2, 30), datetime(2024, 10, 27, 1, 30, tzinfo=UTC), *map(as_instant, REPEATED)],
}
CONSTANTS = [None, 0, 2, -1, 2**53 + 1, 2**70, 0.5, nan, "", "\ud800", (1, None), (0, 2**70), ("", "\ud800"), (3,), *REPEATED]
CONSTANTS += [*map(Decimal, ("1.5", "-0", "1E+2", "NaN", "Infinity", "1.4" + "9" * 27)), "ß"]
CONSTANTS.append(datetime(2024, 10, 27, 3, tzinfo=BERLIN))
SIGNS = ["+", "-", "*", "/", "//", "%", "<", "<=", ">", ">=", "==", "!=", "is", "is not", "in", "not in", "and", "or"]
OF_TWO = [*(f"_0 {sign} _1" for sign in SIGNS), "not _0 < _1", "not (_0 and _1)", "_0.startswith(_1)", "_0.strip(_1)"]
OF_ONE = ["-_0", "not _0", "_0 ** 0", "_0 ** 2", "_1(_0)", "_2(_0)", "_3(_0)", "_0.upper()", "_0.strip()", "_0.hour", "_0.day", "_0.date()"]
OF_TWO += ["_0 if _1 else None", "_1 if _0 else _0", "_0[_1:]", "_0[:_1]"]
OF_ONE += [f"_0[{begin}:{end}]" for begin, end in product(["", -9, -2, 0, 1, 9], repeat=2)]
FUNCTIONS = ["int", "float", "len"]
GLOBALS = {**vars(builtins), "math": math, "timedelta": timedelta}


def node_of(tree: ast.expr, parts: tuple[Any, ...]) -> Any:
    """Return an expression with a node for each operation, as a rule has it."""
    if isinstance(tree, ast.Name):
        return parts[int(tree.id[1:])] if tree.id[0] == "_" else Global(tree.id)
    if isinstance(tree, ast.Constant):
        return Const(tree.value)
    if isinstance(tree, ast.Attribute):
        return Python(f"_0.{tree.attr}", (node_of(tree.value, parts),))
    names = SimpleNamespace(is_rewritten=False, is_operation=False)
    query: Any = SimpleNamespace(read=lambda part: node_of(part, parts), passed_tests=(), names=names)
    return Python(*split(tree, query))


def compare_with_python(template: str, kinds: tuple[type, ...], others: list[tuple[Any, Any]], values: Any = VALUES) -> int:
    """Check a template on all values of its columns, and return how many results the columns gave.

    Args:
        kinds: the types of the columns, which are the first parts of the template.
        others: the node and the value of each further part.
        values: the values of each type.
    """
    names = {f"c{i}": ("table", i) for i in range(len(kinds))}
    compiler = ColumnarCompiler(names, lambda _, i: kinds[i], {}, GLOBALS.__getitem__)
    parts = (*map(Variable, names), *(node for node, _ in others))
    expression = compiler._compiled(node_of(parsed(template), parts))
    if expression.in_python or expression.kind is object:
        return 0
    results = 0
    for row in product(*([*values[kind], None] for kind in kinds)):
        scope = {f"_{i}": value for i, value in enumerate([*row, *(value for _, value in others)])}
        with suppress(RowFallback), warnings.catch_warnings():
            warnings.simplefilter("error")
            table = ColumnTable({i: from_python([value], kinds[i]) for i, value in enumerate(row)}, 1)
            (result,) = to_python(expression.array(ColumnBindings("table", table)))
            assert repr(result) == repr(eval(template, GLOBALS, scope)), (template, scope)
            results += 1
    return results


def test_operators_of_two_columns() -> None:
    assert sum(compare_with_python(template, kinds, []) for template in OF_TWO for kinds in product(VALUES, repeat=2)) > 1500


def test_operators_of_a_column_and_a_constant() -> None:
    templates = [*OF_TWO, *(f"_1 {sign} _0" for sign in SIGNS)]
    cases = product(templates, VALUES, CONSTANTS)
    assert sum(compare_with_python(template, (kind,), [(Const(value), value)]) for template, kind, value in cases) > 1500


def test_operators_of_one_column() -> None:
    functions = [(Global(name), getattr(builtins, name)) for name in FUNCTIONS]
    assert sum(compare_with_python(template, (kind,), functions) for template in OF_ONE for kind in VALUES) > 50


MORE_VALUES = VALUES | {
    float: [*VALUES[float], 0.5, 1.5, -2.5, 2.675, 0.285, -0.001, 0.1, 1e15 + 0.125, 2.0**63],
    str: ["", "a", "aaa", "/é//b/", "baaab", "ΑΣ", "İ", "ǅŉ", "Łódź"],
    date: [*VALUES[date], date.max],
    datetime: [*VALUES[datetime], datetime.min, datetime.max, datetime.fromisoformat("1969-12-31T23:59:58.5+05:45")],
}
KERNELS: dict[tuple[type, ...], list[str]] = {
    (int,): ["abs(_0)", "float(_0)", "str(_0)", "timedelta(_0, hours=_0)"],
    (float,): [
        *(f"{name}(_0)" for name in ("abs", "int", "round", "bool", "math.floor", "math.ceil", "math.sqrt", "math.isnan")),
        "round(_0, 2)",
        "round(_0, 0)",
    ],
    (Decimal,): ["float(_0)", "bool(_0)"],
    (float, float): ["min(_0, _1)", "max(_0, _1)", "_0 // _1", "_0 % _1"],
    (str,): [
        *("_0.lower()", "_0.upper()", "_0.count('aa')", "_0.removeprefix('/é')"),
        *(f"_0.{call}[{index}]" for call in ("split('/')", "split('aa')", "split('/', 1)", "rsplit('aa', 2)") for index in (0, 1, -1, -2)),
        *(f"_0.{side}partition('aa')[{index}]" for side in ("", "r") for index in (0, 2)),
    ],
    (date, date): ["(_0 - _1).days"],
    (date, int): ["_0 - timedelta(hours=_1)", "_0 + timedelta(_1)", "_0.replace(day=_1)"],
    (datetime, int): ["_0 - timedelta(microseconds=_1)", "_0 + timedelta(hours=_1)", "_0.replace(day=1, minute=_1, microsecond=0)"],
    (datetime, datetime): [
        *("(_0 - _1).days", "(_0 - _1).seconds", "(_0 - _1).total_seconds()"),
        *(f"(_0 - _1) {sign} timedelta(minutes=7)" for sign in ("<", "/", "//", "%", "+")),
    ],
}


@pytest.mark.parametrize("kinds", KERNELS)
def test_functions_and_methods(kinds: tuple[type, ...]) -> None:
    assert [template for template in KERNELS[kinds] if not compare_with_python(template, kinds, [], MORE_VALUES)] == []


@pytest.mark.parametrize(
    "function", sorted(REDUCTIONS_BY_AGGREGATE.keys() - {"count", SUM_OF_BRANCHES, *SUMMED_QUOTIENTS, *EXTREME_QUOTIENTS})
)
def test_aggregates_of_two_values(function: str) -> None:
    """The values are in two tables. An aggregate that ranks takes each value as the item, and ranks by it or by a constant."""
    results = 0
    has_rank = function in ("argmin", "argmax", "top", "sample")
    for kind, ties in product(VALUES, [False, True] if has_rank else [False]):
        column = ColumnarCompiler({"c": ("table", 0)}, lambda *_, kind=kind: kind, {}, str).value(Variable("c"))
        arguments = (column, constant(0) if ties else column, constant(2))[: 1 + has_rank + (function in ("top", "sample"))]
        arguments += (constant(75),) * function.endswith("percentile")
        plan: Any = SimpleNamespace(groups=(), aggregates=[(function, arguments)])
        for pair in combinations_with_replacement([*VALUES[kind], None], 2) if is_supported(function, arguments) else ():
            with suppress(RowFallback), warnings.catch_warnings():
                warnings.simplefilter("error")
                tables = [ColumnTable({0: from_python([value], kind)}, 1) for value in pair]
                groups = merged(plan, [grouped(plan, ColumnBindings("table", table)) for table in tables])
                ((result,),) = rows_of(plan, groups)
                from_state = partial_of(function).finish(states_of(plan, groups)[1][0])
                given = [tuple(argument.known[0] if argument.known else value for argument in arguments) for value in pair]
                expected = AGGREGATES[function](given if len(arguments) > 1 else list(pair))
                assert spelled(result) == spelled(from_state) == spelled(expected), pair
                results += 1
    assert results == 3 if function in ("any", "all") else results > 10  # Two bools form only three pairs.


def spelled(value: Any) -> Any:
    """Return a form of a result that shows each type and bit, but not the order of a set."""
    return sorted(map(repr, value)) if isinstance(value, frozenset) else repr(value)


@pytest.mark.campaign(size=1)
def test_floats_of_every_size_are_spelled_as_by_repr(seeds: Seeds) -> None:
    for seed in seeds:
        random = Random(seed)
        groups = [[float(f"{digits}e{exponent}")] for exponent in range(-30, 30) for digits in ("1", "-1.5", "9.999999999999999")]
        groups += [[unpack("d", random.randbytes(8))[0]] for _ in range(100)]
        groups += [[random.random() * 10**exponent + 0.0001 for _ in range(100)] for exponent in range(-4, 17)]
        for floats in [*groups, *([value] for value in VALUES[float])]:
            assert to_python(_format_column(from_python(floats))) == list(map(repr, floats))
