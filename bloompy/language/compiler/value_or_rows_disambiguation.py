"""Decides for each use of a named value whether it means the value itself, or a temporary that holds the value as rows.

A named value is a name that a rule method assigns. After `pair = (1, 2)`, the name `pair` is a tuple.
It is also a temporary collection with the single row (1, 2). So:

    for n in pair       means the value, if `n` is used as a number: it takes 1, then 2
    for a, b in pair    means the temporary, and unpacks its one row

The temporary of a list or set has one row for each item. The temporary of any other value has a single row.

Both readings are possible in `for x in name`, `k in name` and `name[k]`. We choose the temporary if the value makes no sense there.
If both readings make sense, we issue a `SyntaxWarning` and choose the temporary, for backward compatibility.
In all other cases we choose the value. This module follows the table in docs/meaning.md, under "Names for values".
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping

from bloompy.base.syntax_trees import all_nodes, copied, names_in
from bloompy.language.compiler import collection_lookup_keys, scalar_subqueries
from bloompy.language.compiler.local_variable_type_inference import NameKind
from bloompy.language.compiler.loop_variable_uses import UseClassifier, VariableUse
from bloompy.language.compiler.mistakes.suspicious_code import warn_at
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.compiler.syntax.variable_name_resolution import MarkedExpression
from bloompy.language.ir.ast_templates import filled
from bloompy.schema import Schema

_ITEMS = "_0 if hasattr(_0, '__iter__') and not isinstance(_0, (str, bytes)) else (_1,)"
"""A template that iterates over a value of unknown type, `_0`.

For a container, it gives the items. For a text or a number, it gives the single item `_1`.
"""

type _Define = Callable[[str, ast.expr], None]
"""A callback that adds a temporary to the method. It takes the temporary's name and its query."""


def resolved(names: MethodNames, kinds: Mapping[str, NameKind], query: ast.expr, head_width: int | None, define: _Define) -> ast.expr:
    """Return the right side of a statement, with each use of a named value marked as meaning the value or the temporary.

    `MethodNames.value_of` and `MethodNames.collection` read these marks later.

    Args:
        names: the names that are defined in the method.
        kinds: the kind of each named value that also has a temporary.
        query: the right side as written. The marks are set in a copy.
        head_width: the number of columns that the query must yield, or None if that is not fixed.
        define: a callback for adding a temporary, in case the statement needs a new one.
    """
    if not (names.temporaries or names.named_values) or not any(map(names.is_assigned, names_in(query))):
        return query
    query = copied(query)
    _Resolver(names, kinds, query, head_width, define).resolve()
    return query


class _Resolver:
    """Resolves the named values in one statement. Create it, then call `resolve` once.

    At first, all named values are marked as values. `resolve` removes the mark wherever the name means rows, that is, its temporary.
    Each `_is_rows…` method decides one form of use, and warns if the use is ambiguous.

    Attributes:
        names, kinds, query, define: as in `resolved`. `query` is the copy of the right side that gets the marks.
        marked: the parent of each node in the query, and the `for` that binds each variable.
        uses: classifies how the query uses a loop variable: as a row, or as an item.
    """

    def __init__(self, names: MethodNames, kinds: Mapping[str, NameKind], query: ast.expr, head_width: int | None, define: _Define) -> None:
        self.names = names
        self.kinds = kinds
        self.query = query
        self.define = define
        self.marked = MarkedExpression(names, query)
        head = query.elt if isinstance(query, ast.GeneratorExp | ast.ListComp | ast.SetComp) else None
        self.uses = UseClassifier(names, self.marked, head, head_width)

    def resolve(self) -> None:
        """Decide every use. The `for` clauses come first, because the other decisions depend on which variables are rows."""
        query_nodes = all_nodes(self.query)
        for node in query_nodes:
            if isinstance(node, ast.comprehension) and isinstance(node.iter, ast.Name) and self._has_both_readings(node.iter):
                self._resolve_loop(node, node.iter)
        for node in query_nodes:
            if isinstance(node, ast.Name) and self._has_both_readings(node) and self._is_rows(node):
                _mark_as_rows(node)

    def _has_both_readings(self, name: ast.Name) -> bool:
        """Return whether the name has both readings: it is still marked as a value, and it also has a temporary."""
        return self.names.value_of(name) is not None and name.id in self.kinds

    def _schema(self, name: ast.Name) -> Schema:
        """Return the schema of the name's temporary."""
        return self.names.temporaries[name.id].schema

    def _is_rows(self, name: ast.Name) -> bool:
        """Return whether this use of a name means its temporary. `_resolve_loop` has already decided the uses in `for x in name`."""
        if name is self.query:
            # The name is the whole right side, as in `self.c <= name`.
            return True
        parent = self.marked.parents[name]
        match parent:
            case ast.Compare(key, [ast.In() | ast.NotIn()], [source]) if source is name:
                return self._is_rows_after_in(name, key)
            case ast.Subscript(source, key) if source is name and not isinstance(key, ast.Slice):
                return self._is_rows_in_lookup(name, key, parent)
            case ast.Attribute(_, "get") if isinstance(self.marked.parents.get(parent), ast.Call):
                return self._is_rows_in_get(name, self.marked.parents[parent])
            case ast.Call(function) if self.names.object_of(function) is len:
                return self._is_rows_in_len(name)
        return False

    # -- for x in name

    def _resolve_loop(self, loop: ast.comprehension, name: ast.Name) -> None:
        """Decide `for … in name`, and mark the name as rows if it means the temporary."""
        if isinstance(loop.target, ast.Name):
            is_rows = self._is_rows_for_variable(loop, loop.target.id, name)
        else:
            is_rows = self._is_rows_for_pattern(loop, name)
        if is_rows:
            _mark_as_rows(name)

    def _is_rows_for_pattern(self, loop: ast.comprehension, name: ast.Name) -> bool:
        """Decide `for a, b in name`. It means the temporary if the pattern has as many elements as the temporary has columns."""
        pattern = getattr(loop.target, "elts", ())
        if not self._can_read_rows(loop) or any(isinstance(element, ast.Starred) for element in pattern):
            return False
        if len(pattern) != self._schema(name).width:
            # The pattern does not fit the temporary. A scalar or a whole row has no items to unpack, so it does not fit as a value either.
            # For these two kinds we choose the temporary, because its error about the number of columns is clearer.
            return self.kinds[name.id] in (NameKind.SCALAR, NameKind.ROW)
        if self._has_tuples_like_itself(name):
            message = f"this `for` reads {name.id} as one row, so the pattern unpacks the row, not an item"
            warn_at(self.names, name, message, f"write `in tuple({name.id})` for its items, or assign it a list of rows")
        return True

    def _is_rows_for_variable(self, loop: ast.comprehension, variable: str, name: ast.Name) -> bool:
        """Decide `for x in name`, based on the kind of the value and on how the query uses `x`."""
        kind = self.kinds[name.id]
        schema = self._schema(name)
        uses = {self.uses.of(use, schema) for use in self.marked.uses(loop)}
        if kind in (NameKind.SCALAR, NameKind.ROW):
            return True
        if kind in (NameKind.SET, NameKind.LIST) and self._has_rows_as_items(name):
            return VariableUse.ROW in uses or self._can_read_rows(loop)
        if VariableUse.ROW in uses and VariableUse.ATTRIBUTE not in uses:
            return True
        # In `(x, 1)`, the variable is normally an item. But if the value is a tuple that looks like a row, `x` may be that row.
        looks_like_row = kind is NameKind.TUPLE and not self._has_constants_of_one_type(name)
        if VariableUse.ATTRIBUTE in uses or VariableUse.ITEM in uses or (VariableUse.ELEMENT in uses and not looks_like_row):
            return False
        if kind is NameKind.CONTAINER or not self._can_read_rows(loop):
            return False
        return self._is_rows_if_ambiguous(loop, variable, name, uses)

    def _is_rows_if_ambiguous(self, loop: ast.comprehension, variable: str, name: ast.Name, uses: set[VariableUse]) -> bool:
        """Decide `for x in name` when `x` makes sense both as a row and as an item. Warn if the two readings can give different results.

        We choose the temporary if the type of the value is known. If the type is unknown, we rewrite the loop so that it decides at run
        time.
        """
        kind = self.kinds[name.id]
        schema = self._schema(name)
        if kind is NameKind.UNKNOWN and uses:
            self._warn_of_unknown_type(name, f"for {variable} in tuple({name.id})", f"for {variable} in ({name.id},)")
            # If the value turns out to have no items, the loop runs once. If the query uses `x[0]`, that one item must be wrapped as a row.
            # If `x` is a head or a key, the item must be the bare value.
            single_item = filled("(_0,)", [name]) if VariableUse.EITHER in uses else name
            loop.iter = _located_at(name, filled(_ITEMS, [name, single_item]))
            return False
        # A loop that ignores its variable runs once for each item, or once for each row. The counts differ if a list has duplicates.
        counts_duplicates = kind is NameKind.LIST and not uses and not has_distinct_constants(self.names.named_values[name.id])
        same_either_way = kind in (NameKind.SET, NameKind.LIST) and VariableUse.EITHER not in uses and not counts_duplicates
        fits_only_rows = kind is NameKind.TUPLE and uses == {VariableUse.WHOLE} and self.uses.head_width is not None
        if not same_either_way and not fits_only_rows:
            items = f"sorted({name.id})" if kind is NameKind.SET else f"tuple({name.id})"
            message = f"this `for` reads {name.id} as rows, so {variable} is a row, not an item"
            hint = f"write `for {variable} in {items}` for the items, or unpack the row: {_example_pattern(schema)}"
            warn_at(self.names, name, message, hint)
        return True

    def _can_read_rows(self, loop: ast.comprehension) -> bool:
        """Return whether this `for` may iterate over a collection.

        It may do so in the statement's own query, in a set comprehension, and in the argument of `any`, `len`, `sum` and the like.
        Any other comprehension would depend on the order of the rows, and rows have no order.
        """
        comprehension = self.marked.parents[loop]
        if comprehension is self.query or isinstance(comprehension, ast.SetComp):
            return not isinstance(comprehension, ast.DictComp)
        call = self.marked.parents[comprehension]
        if isinstance(comprehension, ast.DictComp) or not isinstance(call, ast.Call):
            return False
        function = self.names.object_of(call.func)
        return any(function is builtin for builtin in (any, all, *scalar_subqueries.BUILTINS.values()))

    def _has_rows_as_items(self, name: ast.Name) -> bool:
        """Return whether the items of a named list or set are tuples, so that each item equals a row of its temporary."""
        value = self.names.named_values[name.id]
        items = value.elts if isinstance(value, ast.List | ast.Set) else [getattr(value, "elt", None)]
        return self._schema(name).width > 1 or all(isinstance(item, ast.Tuple) for item in items)

    def _has_tuples_like_itself(self, name: ast.Name) -> bool:
        """Return whether the value is a tuple of n tuples with n items each, like `((1, 2), (3, 4))`.

        `for a, b in name` fits such a value in both readings.
        """
        value = self.names.named_values[name.id]
        if not isinstance(value, ast.Tuple):
            return False
        return all(isinstance(item, ast.Tuple) and len(item.elts) == len(value.elts) for item in value.elts)

    def _has_constants_of_one_type(self, name: ast.Name) -> bool:
        """Return whether a tuple holds only constants of one type, like `("bank", "depot")`.

        We treat such a tuple as a list of items, not as a row.
        """
        items = getattr(self.names.named_values[name.id], "elts", ())
        return all(isinstance(item, ast.Constant) for item in items) and len({type(item.value) for item in items}) == 1

    # -- k in name

    def _is_rows_after_in(self, name: ast.Name, key: ast.expr) -> bool:
        """Decide `key in name`. With the temporary, the test compares `key` with whole rows. With the value, it is Python's `in`."""
        kind = self.kinds[name.id]
        width = self._schema(name).width
        if kind in (NameKind.SET, NameKind.LIST) and width > 1:
            return True
        if kind in (NameKind.SET, NameKind.LIST) and self._is_constant(name) and not self.uses.is_tuple(key, width):
            # Both readings give the same result. We choose the value, because a rule may span several nodes, and the value is available on
            # all of them.
            return False
        if kind is NameKind.CONTAINER or (isinstance(key, ast.Tuple) and not self.uses.is_tuple(key, width)):
            return False
        if kind is NameKind.UNKNOWN:
            self._warn_of_unknown_type(name, f"in tuple({name.id})", f"== {name.id}")
            self._rename_to_items(name)
        elif kind is NameKind.TEXT:
            message = f"here, `in` compares the value with {name.id} as a whole instead of searching for a substring"
            warn_at(self.names, name, message, f"write `in {name.id}[:]` to search it, or `== {name.id}`")
        elif kind in (NameKind.ROW, NameKind.TUPLE) and width > 1:
            if not self.uses.is_tuple(key, width):
                return False
            if self._has_tuples_like_itself(name):
                message = f"here, `in` compares the value with {name.id} as a whole, not with each tuple in it"
                warn_at(self.names, name, message, f"write `in tuple({name.id})` for its items, or `== {name.id}`")
        return True

    def _is_constant(self, name: ast.Name) -> bool:
        """Return whether the definition of a named value refers to no collection, and to no other named value."""
        parts = all_nodes(self.names.named_values[name.id])
        return all(self.names.collection(part) is None and self.names.value_of(part) is None for part in parts)

    def _rename_to_items(self, name: ast.Name) -> None:
        """Make this use of the name refer to a new temporary, which has one row for each item of the value.

        The type of the value is unknown. If the value is a text or a number, it counts as a single item.
        """
        item = self.names.fresh("item")
        items = _located_at(name, filled(f"({item} for {item} in ({_ITEMS}))", [copied(name)] * 2))
        name.id = self.names.fresh(name.id)
        self.define(name.id, items)

    def _warn_of_unknown_type(self, name: ast.Name, for_items: str, for_whole: str) -> None:
        """Warn that the type of a named value is unknown. `for_items` and `for_whole` are the two unambiguous ways to write the use."""
        message = f"the type of {name.id} is not known, so if it is a string or a number, it counts as a single item"
        warn_at(self.names, name, message, f"declare the type, or write `{for_items}` for its items or `{for_whole}` for the whole value")

    # -- name[k], name.get(k, default), len(name)

    def _is_rows_in_lookup(self, name: ast.Name, key: ast.expr, lookup: ast.Subscript) -> bool:
        """Decide `name[key]`. With the temporary, this looks up a row by its key. With the value, it is Python's subscript."""
        kind = self.kinds[name.id]
        width = self._schema(name).width
        if kind in (NameKind.CONTAINER, NameKind.UNKNOWN):
            return self._is_rows_by_column(name, lookup)
        if self.uses.is_tuple(key, width):
            return True  # A tuple cannot be an index into a sequence.
        if kind in (NameKind.SCALAR, NameKind.SET):
            # We skip an integer key here, because `collection_lookup_keys.check_is_no_position` warns about that case.
            if not self._reads_column(name, lookup) and not collection_lookup_keys.is_position(key):
                message = f"{name.id} is unordered, so this looks up a row that equals {ast.unparse(key)}"
                warn_at(self.names, lookup, message, f"write `{ast.unparse(key)} in {name.id}` to test for it")
            return True
        return width == 1 and self._reads_column(name, lookup)

    def _is_rows_in_get(self, name: ast.Name, call: ast.AST) -> bool:
        """Decide `name.get(…)`.

        Among Python values, only a dict has `get`. So the name means the temporary unless its value can be a dict.
        """
        return self.kinds[name.id] not in (NameKind.CONTAINER, NameKind.UNKNOWN) or self._is_rows_by_column(name, call)

    def _is_rows_by_column(self, name: ast.Name, lookup: ast.AST) -> bool:
        """Decide a lookup in a value that may be a container.

        The name usually means the value. The exception is `name[k].column` for a value of unknown type: there we choose the temporary, and
        warn.
        """
        if self.kinds[name.id] is NameKind.CONTAINER or not self._reads_column(name, lookup):
            return False
        message = f"the type of {name.id} is not known, so this looks up a row that equals the key, not an item"
        warn_at(self.names, lookup, message, f"declare the type, or write the value itself in place of {name.id}")
        return True

    def _reads_column(self, name: ast.Name, lookup: ast.AST) -> bool:
        """Return whether the lookup is followed by a column of the name's temporary, as in `name[k].column`."""
        parent = self.marked.parents.get(lookup)
        return isinstance(parent, ast.Attribute) and parent.attr in self._schema(name).index

    def _is_rows_in_len(self, name: ast.Name) -> bool:
        """Decide `len(name)`. We count rows if the value is a list, a set literal or a generator. (A generator has no length in Python.)

        We warn if a list may have duplicates, because its temporary has each row only once.
        """
        value = self.names.named_values[name.id]
        if self.kinds[name.id] is NameKind.LIST and not has_distinct_constants(value):
            message = f"len({name.id}) counts rows, so duplicate items count only once"
            warn_at(self.names, name, message, f"write len(tuple({name.id})) to count all items, or assign it a set")
        return isinstance(value, ast.List | ast.Set | ast.ListComp | ast.GeneratorExp)


def _mark_as_rows(name: ast.Name) -> None:
    """Remove the mark `AsValue` from a name. An assigned name without a mark means its temporary."""
    name.ctx = ast.Load()


def _located_at(name: ast.Name, generated: ast.expr) -> ast.expr:
    """Give all nodes of a generated expression the source position of the name, so that errors point there. Return the expression."""
    for node in all_nodes(generated):
        ast.copy_location(node, name)
    return generated


def _example_pattern(schema: Schema) -> str:
    """Return an example of a `for` that unpacks a row, for use in a hint."""
    return "`for a, in …`" if schema.width == 1 else "`for a, b in …`"


def has_distinct_constants(node: ast.expr) -> bool:
    """Return whether the node is a literal whose items are constants without duplicates, like `[1, 2, 3]`."""
    try:
        items = ast.literal_eval(node)
        return len(set(items)) == len(items)
    except ValueError, TypeError:
        return False
