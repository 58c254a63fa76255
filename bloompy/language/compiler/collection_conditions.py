"""Helps to compile a collection or selection that is used as a condition, as in `if self.c` or `if not self.c(k=1)`.

Such a condition tests whether there are any rows. A selection, such as `self.c(k=1)`, stands for the rows that match its arguments.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator

from bloompy.errors import RowForValue
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir import nodes


def tested_operands(node: ast.expr) -> Iterator[ast.expr]:
    """Yield the operands of a condition that are tested only for truth. For `a and not (b or c)`, these are `a`, `b` and `c`."""
    match node:
        case ast.BoolOp(_, values):
            for value in values:
                yield from tested_operands(value)
        case ast.UnaryOp(ast.Not(), operand):
            yield from tested_operands(operand)
        case _:
            yield node


def is_row_test(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a collection or selection that may be used as a condition.

    Lattices and temporaries cannot be used as conditions.
    """
    collection = names.scanned_collection(node)
    return collection is not None and not collection.lattice and collection.kind != "temporary"


def check(names: MethodNames, source: nodes.Collection, node: ast.expr) -> None:
    """Report a condition that tests whether rows exist, where the author probably meant to test a bool column.

    The check applies only if the collection has a single value column, and that column is a bool.

    For `table("name -> ok: bool")`, the condition `self.c(name=n)` is true even if `ok` is False. Such a condition is refused.

    Raises:
        RowForValue: the bool is the only column of the collection.
    """
    schema = source.schema
    selected = _selected(source, node)
    if schema.width == 1 and not schema.key_indexes and not selected:
        names.flag_tests[names.span(node)] = source.name
    # If all columns belong to the key, they all count as values.
    value_columns = [column for column in schema.columns if not column.key] or list(schema.columns)
    if len(value_columns) > 1 or value_columns[0].type is not bool or value_columns[0].name in selected:
        return
    text = ast.unparse(node)
    column = value_columns[0].name
    message = f"{text} is true if it has a row, even one that holds False"
    if schema.width == 1:
        read_value_hint = f"{text}.{column}, or " if not schema.key_indexes and isinstance(node, ast.Attribute) else ""
        raise RowForValue(
            message, names.span(node), hint=f"write {read_value_hint}any(True for _ in {text}) to test whether it has any rows"
        )
    if isinstance(node, ast.Call) and selected.issuperset(schema.key_names):
        collection = ast.unparse(node.func)
        refuse_at(
            names, node, message, f"write {collection}[key].{column} for its value, or `key in {collection}` to test whether the row exists"
        )


def _selected(source: nodes.Collection, node: ast.expr) -> set[str]:
    """Return the names of the columns that a selection compares. A bare collection compares none."""
    if not isinstance(node, ast.Call):
        return set()
    return {str(keyword.arg) for keyword in node.keywords} | set(source.schema.key_names if node.args else ())
