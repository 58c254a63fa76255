"""Detects a whole row that is used where one of its columns is meant, such as `p + 1` instead of `p.port + 1`.

A row is a tuple. Where a tuple can never be right, we raise `RowForValue`, with a hint that names the columns.
Where a tuple is possible but unlikely, the error is `MisleadingRule`, and its hint also says how to use the whole row.
An example is `p == g.name`, if the row `p` has one column.
Rules may freely compare rows with rows and tuples, count them, collect them, and pass them to functions.

Many checks apply only to rows with a single column, because such a row is easily mistaken for the value in that column.
In all functions here, `query` is the query being compiled.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Sequence
from enum import Enum
from typing import Any

from bloompy.errors import ColumnTypeError, RowForValue
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.mistakes.is_operator import check_identity
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.mistakes.wrong_types import elements_of, fits, misfit, type_of
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.compiler.symbol_table import shown
from bloompy.language.ir import nodes
from bloompy.language.ir.aggregate_kinds import PICKING
from bloompy.schema import Column

Row = nodes.RowVariable | nodes.Lookup | nodes.Get
"""An expression whose value is a whole row of a collection."""
type Part = tuple[nodes.Expression, ast.expr]
"""An operand, as a pair: the compiled expression and its syntax."""


class _RowContext(Enum):
    """The kinds of operand that a row can be compared or combined with.

    If the other operand cannot be a tuple, using the row is a mistake. The members are in order, the most like a tuple first.
    """

    LIKELY_TUPLE = "a tuple, or a value that may well be a tuple"
    COMPUTED = "the result of arithmetic on values of unknown types, which may be a tuple"
    UNKNOWN = "a value whose type is unknown"
    NEVER_TUPLE = "a value that is never a tuple, or never a tuple of the row's width"


# --- Python expressions -----------------------------------------------------------------------------------------


def check_expression(query: QueryBindings, node: ast.expr, parts: Sequence[nodes.Expression]) -> None:
    """Check the operands of a plain Python expression for misused rows. `parts` holds the compiled operands, in source order.

    Raises:
        RowForValue: an operand is a row, and a tuple can never be right in that place.
    """
    match node:
        case ast.BinOp(left, operator, right):
            _check_arithmetic(query, operator, (parts[0], left), (parts[1], right))
        case ast.UnaryOp(ast.USub() | ast.UAdd() | ast.Invert(), operand):
            _reject_if_row(query, (parts[0], operand))
        case ast.BoolOp(_, values):
            # `and` and `or` test every operand for truth, except the last.
            for part in zip(parts[:-1], values[:-1], strict=True):
                check_truth(query, *part)
            _check_neighbors(query, (parts[-1], values[-1]), zip(parts[:-1], values[:-1], strict=True))
        case ast.IfExp(test, then, otherwise):
            # The parts of `then if test else otherwise` are in source order, so the test is in the middle.
            check_truth(query, parts[1], test)
            _check_neighbors(query, (parts[0], then), [(parts[2], otherwise)])
            _check_neighbors(query, (parts[2], otherwise), [(parts[0], then)])
        case ast.Compare(left, comparisons, rights):
            operands = list(zip(parts, (left, *rights), strict=True))
            for first, comparison, second in zip(operands, comparisons, operands[1:], strict=False):
                _check_comparison(query, comparison, first, second)
        case ast.Tuple(elements) | ast.List(elements) | ast.Set(elements) if len(elements) > 1:
            operands = list(zip(parts, elements, strict=True))
            for i, part in enumerate(operands):
                _check_neighbors(query, part, operands[:i] + operands[i + 1 :])
        case ast.Subscript(value, ast.Slice()):
            if _is_single(query, parts[0]):
                _refuse(query, (parts[0], value), ", and this takes a part of the row")
        case ast.Subscript(value, ast.Constant(str())):
            _reject_if_row(query, (parts[0], value))


def check_truth(query: QueryBindings, expression: nodes.Expression, node: ast.expr) -> None:
    """Refuse a whole row that is used as a condition. A row is always true, whatever its columns hold.

    Raises:
        RowForValue: the row is `self.c[key]`, and the collection has a default, so the lookup cannot even fail.
    """
    if isinstance(expression, nodes.Get) and isinstance(node, ast.Subscript):
        source = ast.unparse(node.value)
        hint = f"write `key in {source}`, or name a column"
        raise RowForValue(f"{source}[…] is always true, since {source} has a default", query.span(node), hint=hint)
    if isinstance(expression, Row):
        part = expression, node
        alternative = "True if any row will do" if isinstance(expression, nodes.RowVariable) else "test with `in` whether the row exists"
        hint = f"write {_suggested_columns(query, part)}, or {alternative}"
        refuse_at(query.names, node, f"{_describe_row(query, part)}, and a row is always true", hint)


def check_exists(query: QueryBindings, expression: nodes.Expression, node: ast.expr) -> None:
    """Check the head of `any(x for x in self.c)`.

    A whole row is fine there, unless its only column is a bool. The author then probably meant to test that bool.
    """
    if _is_single(query, expression) and _columns(query, expression)[0].type is bool:
        check_truth(query, expression, node)


def _check_neighbors(query: QueryBindings, part: Part, others: Iterable[Part]) -> None:
    """Refuse a one-column row that appears among non-tuples, as `x` does in `x if c else 0`.

    The row is fine if one of the `others` is likely a tuple.
    """
    expression, _ = part
    if _is_single(query, expression) and not any(_classify(query, other) is _RowContext.LIKELY_TUPLE for other in others):
        _refuse(query, part, ", but the value beside it is not")


def _check_arithmetic(query: QueryBindings, operator: ast.operator, left: Part, right: Part) -> None:
    """Reject a row as an operand of a binary operator. The exceptions are `text % row` and `row + tuple`."""
    for part, other, is_right_operand in ((left, right, False), (right, left, True)):
        expression, _ = part
        other_expression, _ = other
        if not isinstance(expression, Row):
            continue
        context = _classify(query, other)
        # `text % row` formats a string. We allow it unless the left operand is known not to be a string.
        if isinstance(operator, ast.Mod) and is_right_operand:
            if context is not _RowContext.NEVER_TUPLE:
                continue
            if type_of(other_expression, query.names.collections, query.values) in (str, bytes):
                continue
        # `row + tuple` concatenates. With a row of one column, the author more likely meant to add its value.
        if isinstance(operator, ast.Add) and context is not _RowContext.NEVER_TUPLE:
            if _is_single(query, expression) and (context is _RowContext.UNKNOWN or _is_single(query, other_expression)):
                _refuse(query, part, ", and + would join it to another tuple")
            return
        _reject_if_row(query, part)


def _check_comparison(query: QueryBindings, operator: ast.cmpop, left: Part, right: Part) -> None:
    """Check the comparison `left operator right` for a row that is compared with something other than a tuple."""
    left_expression, left_node = left
    right_expression, right_node = right
    if isinstance(operator, ast.Is | ast.IsNot):
        comparison = ast.copy_location(ast.Compare(left_node, [operator], [right_node]), left_node)
        check_identity(query, (left_expression, right_expression), comparison)
    if isinstance(operator, ast.In | ast.NotIn):
        if isinstance(left_expression, Row):
            _check_compared_row(query, left, _classify_elements(query, right))
        elif _is_single(query, right_expression):
            _refuse(query, right, ", and `in` compares with its whole columns")
        return
    for part, other in ((left, right), (right, left)):
        expression, _ = part
        other_expression, _ = other
        if isinstance(expression, Row):
            # Tuples of any widths can be ordered, but only tuples of the same width can be equal.
            is_ordering = isinstance(operator, ast.Lt | ast.LtE | ast.Gt | ast.GtE)
            required_width = None if is_ordering else len(_columns(query, expression))
            _check_compared_row(query, part, [_classify(query, other, required_width)])
            if isinstance(other_expression, Row):
                return  # Both sides are rows, and one check covers both.


def _check_compared_row(query: QueryBindings, row: Part, compared_with: Iterable[_RowContext]) -> None:
    """Reject a row that is compared only with non-tuples.

    If the other side may or may not be a tuple, only a one-column row is refused.
    """
    expression, _ = row
    contexts = set(compared_with)
    if contexts == {_RowContext.NEVER_TUPLE}:
        _reject_if_row(query, row)
    elif contexts and _RowContext.LIKELY_TUPLE not in contexts and _is_single(query, expression):
        _refuse(query, row, ", and a row equals only a tuple")


# --- whether a value can be a tuple -----------------------------------------------------------------------------


def _classify(query: QueryBindings, part: Part, width: int | None = None) -> _RowContext:
    """Guess whether an expression is a tuple, first from its syntax and then from its type.

    If `width` is given, a row or tuple with a different number of columns counts as NEVER_TUPLE.
    """
    expression, node = part
    if isinstance(expression, Row):
        return _RowContext.LIKELY_TUPLE if width in (None, len(_columns(query, expression))) else _RowContext.NEVER_TUPLE
    match node:
        case ast.Tuple(elements):
            has_fixed_width = not any(isinstance(element, ast.Starred) for element in elements)
            return _RowContext.NEVER_TUPLE if has_fixed_width and width not in (None, len(elements)) else _RowContext.LIKELY_TUPLE
        case ast.List() | ast.Set() | ast.Dict() | ast.ListComp() | ast.SetComp() | ast.DictComp() | ast.JoinedStr() | ast.Compare():
            return _RowContext.NEVER_TUPLE
        case ast.IfExp(_, then, otherwise) if isinstance(expression, nodes.Python):
            branches = {_classify(query, (expression.parts[0], then), width), _classify(query, (expression.parts[2], otherwise), width)}
            # The branch that is most like a tuple decides.
            return next(context for context in _RowContext if context in branches)
        case ast.BinOp(left, operator, right) if isinstance(expression, nodes.Python):
            operands = {_classify(query, operand) for operand in zip(expression.parts, (left, right), strict=True)}
            if isinstance(operator, ast.Mult) and _RowContext.UNKNOWN in operands:
                return _RowContext.UNKNOWN  # `x * 2` may repeat a tuple.
            if _RowContext.LIKELY_TUPLE in operands:
                return _RowContext.LIKELY_TUPLE if isinstance(operator, ast.Add | ast.Mult) else _RowContext.COMPUTED
            if _RowContext.NEVER_TUPLE in operands and _RowContext.COMPUTED not in operands:
                return _RowContext.NEVER_TUPLE
            return _RowContext.COMPUTED
    match expression:
        case nodes.Python(template, (nodes.Global(name), *_)) if template.startswith("_0("):
            # The template is a call of a global function or class.
            return _classify_call(query.names.object(name))
        case nodes.Global(name):
            value = query.names.object(name)
            return _RowContext.LIKELY_TUPLE if value is MISSING or isinstance(value, tuple) else _RowContext.UNKNOWN
        case nodes.Parameter(name):
            default = query.names.scope.parameters[name]
            return _classify_type(type(default) if type(default) in _RELIABLE_DEFAULT_TYPES else Any)
    return _classify_type(type_of(expression, query.names.collections, query.values))


def _classify_call(function: Any) -> _RowContext:
    """Guess whether calling this function or class returns a tuple."""
    if isinstance(function, type):
        return _classify_type(function)
    return (
        _RowContext.NEVER_TUPLE if any(function is builtin for builtin in (abs, len, ord, chr, hash, repr, round)) else _RowContext.UNKNOWN
    )


_RELIABLE_DEFAULT_TYPES = (bool, int, float, str, bytes, frozenset, tuple)
"""If the default of a param has one of these types, we assume that all its values have that type."""


def _classify_type(value_type: Any) -> _RowContext:
    """Guess whether a value of this type can equal a tuple."""
    if value_type is Any or value_type is object:
        return _RowContext.UNKNOWN
    if fits(value_type, tuple):
        return _RowContext.LIKELY_TUPLE
    never_equals_tuple = getattr(value_type, "__module__", "") in _PLAIN_MODULES or getattr(value_type, "__eq__", None) is object.__eq__
    return _RowContext.NEVER_TUPLE if never_equals_tuple else _RowContext.UNKNOWN


_PLAIN_MODULES = ("builtins", "datetime", "decimal", "fractions", "uuid", "types", "typing")
"""A value whose type is from one of these modules never equals a tuple, unless it is a tuple.

A type from another module can equal a tuple by defining `__eq__`.
"""


def _classify_elements(query: QueryBindings, part: Part) -> list[_RowContext]:
    """Guess whether the elements of a container are tuples, for `row in container`. Return one guess for each element or type."""
    expression, node = part
    if isinstance(expression, Row):
        return [_classify_type(column.type) for column in _columns(query, expression)]
    match node:
        case ast.Tuple(elements) | ast.List(elements) | ast.Set(elements) if isinstance(expression, nodes.Python):
            if len(expression.parts) == len(elements) and not any(isinstance(element, ast.Starred) for element in elements):
                return [_classify(query, element) for element in zip(expression.parts, elements, strict=True)]
            return [_RowContext.LIKELY_TUPLE]
        case ast.Constant():
            return [_RowContext.NEVER_TUPLE]
        case ast.SetComp(item, loops):
            row_variables = [ast.unparse(loop.target) for loop in loops if query.names.scanned_collection(loop.iter) is not None]
            if isinstance(item, ast.Tuple) or ast.unparse(item) in row_variables:
                return [_RowContext.LIKELY_TUPLE]
    match expression:
        case nodes.Global(name):
            return [_classify_current_elements(query.names.object(name))]
        case nodes.Parameter(name):
            return [_classify_current_elements(query.names.scope.parameters[name])]
        case nodes.Field() | nodes.Variable():
            return [
                _classify_type(element_type) for element_type in elements_of(type_of(expression, query.names.collections, query.values))
            ]
    return [_RowContext.UNKNOWN]


def _classify_current_elements(container: Any) -> _RowContext:
    """Guess whether the elements of a global or of a param's default are tuples.

    The container may hold different elements when the rule runs. So we do not return NEVER_TUPLE, which would make the comparison an error.
    """
    has_no_tuples = isinstance(container, tuple | list | set | frozenset | dict) and not any(isinstance(item, tuple) for item in container)
    return _RowContext.UNKNOWN if has_no_tuples else _RowContext.LIKELY_TUPLE


# --- columns ----------------------------------------------------------------------------------------------------


def check_column(query: QueryBindings, expression: nodes.Expression, node: ast.expr, column: Column | None) -> None:
    """Check whether a whole row is stored in a single column, as `x` is in the head `(x, 1)`.

    A row with one column is also refused if the column has no declared type.

    Args:
        query: the query being compiled.
        expression: the compiled value for the column.
        node: the syntax of that value.
        column: the column that gets the value, or None for a column of a temporary.

    Raises:
        RowForValue: the value is a row, and the column can never hold a tuple.
    """
    if isinstance(expression, nodes.Aggregate) and not expression.user and expression.function in PICKING:
        # An aggregate such as `agg.min(x)` returns one of its inputs, so we check its first argument instead.
        assert isinstance(node, ast.Call)
        argument_nodes = [*node.args, *(keyword.value for keyword in node.keywords if keyword.arg in ("x", "what"))]
        expression = expression.arguments[0]
        node = argument_nodes[0]
    if not isinstance(expression, Row):
        return
    if column is not None and (column.address or not fits(tuple, column.type)):
        _reject_if_row(query, (expression, node))
    elif (column is None or column.type is Any) and _is_single(query, expression):
        _refuse(query, (expression, node), ", so the column would store a tuple")


def check_value(query: QueryBindings, expression: nodes.Expression, node: ast.expr, column: Column) -> None:
    """Reject a value that cannot be stored in the column.

    Raises:
        RowForValue: the value is a row, and the column can never hold a tuple.
        ColumnTypeError: the value's type does not match the column's type.
    """
    check_column(query, expression, node, column)
    why = misfit(expression, column, query.names.collections, query.values)
    if why:
        raise ColumnTypeError(f"column {column.name!r}: {why}", query.span(node), hint=f"the column is declared as {column}")


def check_number(query: QueryBindings, expression: nodes.Expression, node: ast.expr) -> None:
    """Reject a row in a place that needs a number, such as the argument of `agg.sum`.

    Raises:
        RowForValue: the expression is a row.
    """
    if isinstance(expression, Row):
        _reject_if_row(query, (expression, node))


# --- helpers and messages ---------------------------------------------------------------------------------------


def _columns(query: QueryBindings, row: nodes.Expression) -> tuple[Column, ...]:
    """Return the columns of the collection that the row belongs to."""
    assert isinstance(row, Row)
    return query.names.collections[row.collection].schema.columns


def _is_single(query: QueryBindings, expression: nodes.Expression) -> bool:
    """Return whether the expression is a row with one column."""
    return isinstance(expression, Row) and len(_columns(query, expression)) == 1


def _reject_if_row(query: QueryBindings, part: Part) -> None:
    """Raise RowForValue if the operand is a row."""
    expression, node = part
    if isinstance(expression, Row):
        suggestions = _suggested_columns(query, part)
        raise RowForValue(f"{_describe_row(query, part)}, not the value {suggestions}", query.span(node), hint=f"write {suggestions}")


def _refuse(query: QueryBindings, part: Part, message_end: str) -> None:
    """Refuse a row that is probably meant as a value. The message is "x is a row of c", followed by `message_end`."""
    expression, node = part
    alternative = f", or tuple({query.names.text(node)}) if you mean the whole row" if _is_single(query, expression) else ""
    refuse_at(query.names, node, f"{_describe_row(query, part)}{message_end}", f"write {_suggested_columns(query, part)}{alternative}")


def _describe_row(query: QueryBindings, part: Part) -> str:
    """Return the start of a message: "x is a row of c" for a row variable, or "self.c[k] is a row" for a lookup."""
    row, node = part
    assert isinstance(row, Row)
    return f"{query.names.text(node)} is a row" + (f" of {shown(row.collection)}" if isinstance(row, nodes.RowVariable) else "")


def _suggested_columns(query: QueryBindings, part: Part) -> str:
    """Return up to four columns of the row as text for a hint: "x.a, x.b or x.c"."""
    row, node = part
    columns = [f"{query.names.text(node)}.{column.name}" for column in _columns(query, row)[:4]]
    return " or ".join([", ".join(columns[:-1]), columns[-1]] if len(columns) > 1 else columns)
