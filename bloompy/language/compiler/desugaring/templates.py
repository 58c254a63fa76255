"""Builds the syntax that the rewriting generates. Each new node gets the position of the code that it replaces."""

from __future__ import annotations

import ast
import builtins
from collections.abc import Iterable

from bloompy.base.syntax_trees import all_nodes, changed, copied, names_in
from bloompy.language.compiler import support_functions
from bloompy.language.compiler.condition_origins import origin_of
from bloompy.language.compiler.desugaring.shapes import item_shape_of
from bloompy.language.compiler.subquery_variable_renaming import rename_apart
from bloompy.language.compiler.symbol_table import AsRow, AsVariable, MethodNames, NoLoop
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import Collection

Query = ast.GeneratorExp | ast.ListComp | ast.SetComp
type Clause = ast.comprehension | ast.expr
"""A `for` with its conditions, or one more condition."""

_OPPOSITES: dict[type[ast.cmpop], ast.cmpop] = {
    ast.NotEq: ast.Eq(),
    ast.In: ast.NotIn(),
    ast.NotIn: ast.In(),
    ast.Is: ast.IsNot(),
    ast.IsNot: ast.Is(),
}
"""`<` has no opposite here, because sets and NaN are neither less, nor greater or equal."""


def placed[N: ast.AST](node: N, at: ast.AST) -> N:
    """Give a new node the position of `at`, and return it."""
    return ast.copy_location(node, at)


def built(names: MethodNames, template: str, at: ast.AST, *parts: ast.expr) -> ast.expr:
    """Return the syntax of a template such as "len(_0) > _1", with the parts in its holes.

    Each other name in the template means a builtin or a function of `support_functions`, even if the user's code hides it.
    """

    class Filler(ast.NodeTransformer):
        def visit_Name(self, node: ast.Name) -> ast.expr:
            if (number := hole(node)) is not None:
                return parts[number]
            function = getattr(support_functions, node.id, None) or getattr(builtins, node.id)
            return changed(node, id=names.name_for_value(node.id, function))

    tree = copied(parsed(template))
    for node in all_nodes(tree):
        placed(node, at)
    filled: ast.expr = Filler().visit(tree)
    return filled


def tuple_of(items: Iterable[ast.expr], at: ast.AST) -> ast.Tuple:
    """Return the syntax of a tuple."""
    return placed(ast.Tuple([*items], ast.Load()), at)


def all_of(tests: list[ast.expr], at: ast.AST) -> ast.expr:
    """Join conditions with `and`. Without any, the result is `True`."""
    if not tests:
        return placed(ast.Constant(True), at)
    return tests[0] if len(tests) == 1 else placed(ast.BoolOp(ast.And(), tests), at)


def negated(test: ast.expr) -> ast.expr:
    """Return the opposite of a condition. The engine can use an index for `a == b` after `if a != b or …: continue`."""
    origin = origin_of(test).opposite
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return operand
        case ast.BoolOp(ast.Or(), operands):
            return changed(all_of([negated(operand) for operand in operands], test), origin=origin)
        case ast.Compare(_, [operator]) if type(operator) in _OPPOSITES:
            return changed(test, ops=[_OPPOSITES[type(operator)]], origin=origin)
    return changed(placed(ast.UnaryOp(ast.Not(), test), test), origin=origin)


def loops_of(clauses: Iterable[Clause]) -> list[ast.comprehension]:
    """Return the `for` clauses of a comprehension. Conditions before the first `for` get a loop that the compiler leaves out."""
    loops: list[ast.comprehension] = []
    for clause in clauses:
        if isinstance(clause, ast.comprehension):
            loops.append(changed(clause, ifs=[*clause.ifs]))
        elif loops:
            loops[-1].ifs.append(clause)
        else:
            once = tuple_of([placed(ast.Constant(None), clause)], clause)
            loops.append(ast.comprehension(placed(ast.Name("_", NoLoop()), clause), once, [clause], 0))
    return loops


def query_of(head: ast.expr, clauses: Iterable[Clause], at: ast.AST, brackets: type[Query] = ast.GeneratorExp) -> Query:
    """Return the comprehension with this head and these clauses."""
    return placed(brackets(head, loops_of(clauses)), at)


def opened(names: MethodNames, source: ast.expr) -> tuple[ast.expr, list[ast.comprehension]]:
    """Return the head and the loops that give the items of a comprehension, a collection or a Python value.

    The loops have new variables, so they hide no name of the code that the caller puts behind them.
    """
    if isinstance(source, ast.GeneratorExp | ast.ListComp):
        renamed = rename_apart(source, names_in(*(loop.target for loop in source.generators)), names.fresh_variable)
        return renamed.elt, renamed.generators
    shape = item_shape_of(names, source)
    if isinstance(shape, Collection):
        variable = names.fresh(shape.name)
        head = placed(ast.Name(variable, AsRow.of(shape, is_scanned=names.scanned_collection(source) is not None)), source)
    else:
        variable = names.fresh("item")
        head = placed(ast.Name(variable, AsVariable()), source)
    return head, [ast.comprehension(placed(ast.Name(variable, ast.Store()), source), source, [], 0)]
