"""Rewrites the unpacking in a comprehension of Python 3.15 to one more `for`, before any other part of the compiler sees it.

    ```
    [*x.tags for x in self.c]     [item for x in self.c for item in x.tags]
    {**x.map for x in self.c}     {key: value for x in self.c for key, value in {**x.map}.items()}
    ```

So the rest of the compiler can rely on one item for each binding, as it does when it counts the bindings for `len([… for …])`.
"""

from __future__ import annotations

import ast

from bloompy.base.syntax_trees import all_nodes, copied
from bloompy.language.compiler.subquery_variable_renaming import Comprehension
from bloompy.language.compiler.symbol_table import MethodNames, UnpackedItem


def without_unpacking(names: MethodNames, statements: list[ast.stmt]) -> list[ast.stmt]:
    """Return statements with the same meaning, in which no comprehension unpacks. The given trees do not change."""
    if not _unpacking_comprehensions(statements):
        return statements
    statements = [*map(copied, statements)]
    for node in _unpacking_comprehensions(statements):
        if isinstance(node, ast.DictComp):
            _loop_over_mapping(names, node)
        elif rows := _listed_rows(node.elt):
            _loop_over_positions(names, node, rows)
        else:
            _loop_over_items(names, node)
    return statements


def _unpacking_comprehensions(statements: list[ast.stmt]) -> list[Comprehension]:
    return [node for node in all_nodes(*statements) if isinstance(node, Comprehension) and _unpacks(node)]


def _unpacks(node: Comprehension) -> bool:
    # Python parses the `d` of `{**d for …}` as a key without a value.
    return node.value is None if isinstance(node, ast.DictComp) else isinstance(node.elt, ast.Starred)


def _listed_rows(head: ast.expr) -> list[ast.expr]:
    """Return the items of a head such as `*[row(…), row(…)]`. Return [] for any other head."""
    match head:
        case ast.Starred(ast.List(items) | ast.Tuple(items)) if not any(isinstance(item, ast.Starred) for item in items):
            # The names are enough, because both kinds of loop give the same items for any other function.
            called = {ast.unparse(item.func).rpartition(".")[2] for item in items if isinstance(item, ast.Call)}
            return items if called & {"row", "_replace"} else []
    return []


def _loop_over_positions(names: MethodNames, node: ast.GeneratorExp | ast.ListComp | ast.SetComp, rows: list[ast.expr]) -> None:
    """Turn `*[a, b]` into `a if position == 0 else b`. `row(…)` must stay in the head, where the target gives it its columns."""
    position = names.fresh("position")
    positions = ast.Tuple([ast.Constant(number) for number in range(len(rows))], ast.Load())
    node.generators.append(ast.comprehension(ast.Name(position, ast.Store()), positions, [], 0))
    node.elt = rows[-1]
    for number in reversed(range(len(rows) - 1)):
        is_chosen = ast.Compare(ast.Name(position, ast.Load()), [ast.Eq()], [ast.Constant(number)])
        node.elt = ast.IfExp(is_chosen, rows[number], node.elt)
    ast.fix_missing_locations(node)


def _loop_over_items(names: MethodNames, node: ast.GeneratorExp | ast.ListComp | ast.SetComp) -> None:
    starred = node.elt
    assert isinstance(starred, ast.Starred)
    item = names.fresh("item")
    target = ast.copy_location(ast.Name(item, UnpackedItem()), starred)
    node.generators.append(ast.comprehension(target, starred.value, [], 0))
    node.elt = ast.copy_location(ast.Name(item, ast.Load()), starred)


def _loop_over_mapping(names: MethodNames, node: ast.DictComp) -> None:
    key = names.fresh("key")
    value = names.fresh("value")
    target = ast.Tuple([ast.Name(key, ast.Store()), ast.Name(value, ast.Store())], ast.Store())
    # `**` takes any object with `keys` and `[…]`, which need not have `items`.
    pairs = ast.Call(ast.Attribute(ast.Dict([None], [node.key]), "items", ast.Load()), [], [])
    node.generators.append(ast.comprehension(target, pairs, [], 0))
    node.key = ast.Name(key, ast.Load())
    node.value = ast.Name(value, ast.Load())
    ast.fix_missing_locations(node)
