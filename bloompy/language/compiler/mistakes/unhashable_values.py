"""Rejects lists, sets, dicts, iterators and functions in the head of a query, because rows must be hashable values.

The head is the part before the first `for`.

A lattice column accepts such a value if its lattice converts the value. For example, `lset` turns `{x.a}` into a frozenset.
A `frozendict` column accepts a dict.
We check only the syntax, so we notice `[x.a]` and `sorted(…)`, but not a list that a user's function returns.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from typing import Any

from attrs import frozen

from bloompy.errors import ColumnTypeError
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.ir import nodes
from bloompy.language.ir.walk import has_aggregate, walk
from bloompy.lattices import Lattice, is_lattice
from bloompy.schema import Column
from bloompy.schema.annotations import class_of, members
from bloompy.values.frozen_mappings import frozendict


@frozen
class _MutableValue:
    """A kind of value that cannot be stored in a row, such as a list.

    Attributes:
        what: the description for error messages, such as "a list".
        remedy: a format string for the call that converts the value, such as "tuple({})". It is "" if there is no such call.
        empty: a function that creates an empty value of this kind. We use that value to test whether a lattice accepts the kind.
            None if no lattice may accept the kind.
    """

    what: str
    remedy: str
    empty: Callable[[], Any] | None = None


_LIST = _MutableValue("a list", "tuple({})", list)
_SET = _MutableValue("a set", "frozenset({})", set)
_DICT = _MutableValue("a dict", "frozendict({})", dict)
_ITERATOR = _MutableValue("an iterator", "tuple({})")
# The kind of value that each form of syntax creates.
_KINDS_BY_SYNTAX: dict[type[ast.AST], _MutableValue] = {
    ast.List: _LIST,
    ast.ListComp: _LIST,
    ast.Dict: _DICT,
    ast.DictComp: _DICT,
    ast.Set: _SET,
    ast.SetComp: _SET,
    ast.GeneratorExp: _MutableValue("a generator", "tuple({})"),
    ast.Lambda: _MutableValue("a function", ""),
}
# The kind of value that each builtin returns.
_KINDS_BY_FUNCTION: tuple[tuple[Any, _MutableValue], ...] = (
    (list, _LIST),
    (sorted, _LIST),
    (dict, _DICT),
    (set, _SET),
    (bytearray, _MutableValue("a bytearray", "bytes({})")),
    (map, _ITERATOR),
    (filter, _ITERATOR),
    (zip, _ITERATOR),
    (reversed, _ITERATOR),
)


def check_head(query: QueryBindings, head: list[tuple[nodes.Expression, ast.expr]], columns: list[Column] | None) -> None:
    """Reject a head that puts a mutable value into a column, unless the column converts the value.

    Args:
        query: the query being compiled.
        head: each column's expression and its syntax.
        columns: the columns that the head fills, or None for a temporary or an invariant. Temporaries and invariants do not convert values.

    Raises:
        ColumnTypeError: the head has a mutable value that is not converted. The error points at the first such value.
    """
    grouping = any(has_aggregate(expression) for expression, _ in head)
    for i, (expression, node) in enumerate(head):
        # `{… for x in self.c}` looks like a set, but it was compiled to a column of a temporary, which holds a frozenset.
        mutable = None if isinstance(expression, nodes.Field) else _mutable_kind(query, node)
        if mutable is None:
            continue
        if columns is None or not _converts(columns[i].type, mutable):
            raise _error(query, node, mutable, "cannot be in a row, because rows must be hashable")
        if grouping and not any(isinstance(part, nodes.Aggregate) for part in walk(expression)):
            raise _error(query, node, mutable, "cannot appear beside an aggregate, because the columns to group by must be hashable")
        for element in _hashed_elements(node):
            mutable_element = _mutable_kind(query, element)
            if mutable_element is not None:
                raise _error(query, element, mutable_element, f"cannot be in {mutable.what}, whose elements must be hashable")


def is_value(query: QueryBindings, node: ast.expr, column: Column) -> bool:
    """Return whether the node is a list, set or dict that the column's lattice accepts as one value, rather than as a query."""
    mutable = _mutable_kind(query, node)
    return mutable is not None and _lattice_accepts(column.type, mutable)


def _converts(column_type: Any, mutable: _MutableValue) -> bool:
    """Return whether a column makes this kind of value hashable."""
    return (mutable is _DICT and frozendict in map(class_of, members(column_type))) or _lattice_accepts(column_type, mutable)


def _lattice_accepts(column_type: type[Lattice] | Any, mutable: _MutableValue) -> bool:
    """Return whether the column's type is a lattice that converts this kind of value to a hashable one. We try it with an empty value."""
    if mutable.empty is None or not is_lattice(column_type):
        return False
    try:
        hash(column_type.lift(mutable.empty()))
    except TypeError:
        return False
    except ValueError:
        # The lattice accepts the type, and objects only to the content of our empty sample.
        return True
    return True


def _mutable_kind(query: QueryBindings, node: ast.expr) -> _MutableValue | None:
    """Return the kind of mutable value that the node creates, or None if its syntax shows no such value."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
        called = query.names.object_of(node.func, {**query.rows, **query.values})
        return next((mutable for function, mutable in _KINDS_BY_FUNCTION if called is function), None)
    return _KINDS_BY_SYNTAX.get(type(node))


def _hashed_elements(node: ast.expr) -> Iterator[ast.expr]:
    """Yield the items of a set or the keys of a dict, written as a literal or as a comprehension. Python has to hash these."""
    match node:
        case ast.Set(elements):
            yield from elements
        case ast.Dict(keys):
            yield from (key for key in keys if key is not None)
        case ast.SetComp(element) | ast.DictComp(element):
            yield element


def _error(query: QueryBindings, node: ast.expr, mutable: _MutableValue, why: str) -> ColumnTypeError:
    """Return the error for a mutable value, with a hint on how to convert it."""
    text = query.names.text(node)
    hint = f"write {mutable.remedy.format(text)}" if mutable.remedy else "call it, or compute the value in a function of the module"
    return ColumnTypeError(f"{mutable.what} {why}", query.span(node), hint=hint)
