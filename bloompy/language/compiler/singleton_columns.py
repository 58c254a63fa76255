"""Compiles `self.c.column`, which reads the single row of a keyless collection, such as `table("-> n")`.

This module also builds the errors for other attributes of a collection, such as `self.c.insert`, which rules cannot use.
"""

from __future__ import annotations

import ast

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import ArityError, UnknownColumn, UnsupportedStatement
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.compiler.syntax.statement_operators import statement_hint
from bloompy.language.declarations import HANDLE_ATTRIBUTES
from bloompy.language.ir import nodes
from bloompy.schema import KeylessRow

STAGING: dict[str, nodes.Operator] = {"insert": "<+", "delete": "<-", "upsert": "<+-"}
"""For each method that changes a collection from plain Python, the operator that does the same in a rule."""


def is_method_of_rows(source: nodes.Collection, name: str) -> bool:
    """Return whether the user's `Row` class of a collection defines this name, and not as a column."""
    return (
        name not in source.schema.index
        and hasattr(source.schema.row, name)
        and not hasattr(KeylessRow, name)
        and name not in HANDLE_ATTRIBUTES
    )


def of_one_row(query: QueryBindings, source: nodes.Collection, node: ast.Attribute) -> nodes.Field:
    """Compile `self.c.column`, where `source` is the collection `c`. It means the same as `self.c[()].column`.

    Raises:
        UnsupportedStatement: the name is an attribute of the collection object itself, such as `insert`.
        ArityError: the collection has a key, so it can have many rows.
        UnknownColumn: the collection has no such column.
    """
    schema = source.schema
    name = node.attr
    collection_text = ast.unparse(node.value)
    span = query.span(node)
    if name in HANDLE_ATTRIBUTES and name not in schema.index:
        raise misplaced_error(query, source, node)
    if name not in schema.index:
        hint = did_you_mean(name, schema.names, f"its columns are {schema}", "" if schema.key_indexes else f"{collection_text}.")
        raise UnknownColumn(f"{source.name} has no column {name!r}", span, hint=hint)
    if schema.key_indexes:
        key = ", ".join(schema.key_names)
        hint = f"write {collection_text}[{key}].{name}, or read all rows: (row.{name} for row in {collection_text})"
        raise ArityError(f"{source.name} has a row for each {key}, so you must say which row to read", span, hint=hint)
    return query.column(query.row_of(source, nodes.Python("()", (), span), node), node)


def misplaced_error(query: QueryBindings, source: nodes.Collection, node: ast.Attribute) -> UnsupportedStatement:
    """Return the error for an attribute of a collection that rules cannot use."""
    collection_text = ast.unparse(node.value)
    return UnsupportedStatement(
        f"{collection_text}.{node.attr} is not allowed in a rule", query.span(node), hint=_hint(query.names, source, node)
    )


def _hint(names: MethodNames, source: nodes.Collection, node: ast.Attribute) -> str:
    """Return a hint that says what to write instead of `self.c.<name>`."""
    name = node.attr
    collection_text = ast.unparse(node.value)
    if name in STAGING:
        return staging_hint(names, node.value, name)
    if source.lattice:
        return f"write {collection_text}.value"
    if name == "get":
        return f"write {collection_text}.get(key, default)"
    return f"read the column from each row: (row.{name if name in source.schema.index else 'column'} for row in {collection_text})"


def staging_hint(names: MethodNames, collection: ast.expr, name: str) -> str:
    """Return the hint to use an operator instead of the method `name`, which is "insert", "delete" or "upsert"."""
    hint = statement_hint(names, collection, STAGING[name])
    return f"inside rules, {hint}; .{name}(…) works only outside" if hint.startswith("write ") else hint
