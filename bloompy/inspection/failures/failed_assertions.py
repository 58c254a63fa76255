"""Finds the row that made a condition of a test false. The explanation of the failure starts from that row.

For example, `assert set(client.sure) <= set(backup.kept)` is false if `backup` lacks a row that `client` has. The result is then the
question "why is that row not in `backup.kept`?".

The module parses the source of the condition, and evaluates its parts again to see which part is false. It evaluates only expressions
without side effects. It yields no question for a condition that it does not understand.
"""

from __future__ import annotations

import ast
import builtins
import linecache
from collections.abc import Callable, Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from functools import partial
from itertools import islice
from types import FrameType, FunctionType
from typing import Any, Literal

from attrs import frozen

from bloompy.engine.provenance.why_graph_builder import parse_row_or_key
from bloompy.language.declarations.python_operations import rows_in
from bloompy.runtime.recording.trace_events import shown
from bloompy.schema import Row, Schema
from bloompy.sim.node import SimNode
from bloompy.sim.vacuity.check_finder import body_of, names_of, syntax_of
from bloompy.sim.vacuity.failure_comparison import failing_line

type Names = Mapping[str, Any]
"""The values of the variables that an expression can see, by name."""
type Condition = tuple[ast.expr, Names]
"""An expression, and the values of its variables."""

_CONTAINER_BUILTINS = frozenset({"frozenset", "list", "set", "sorted", "tuple"})
"""The builtins that only put the elements of their argument into another container."""
_PURE_BUILTINS = _CONTAINER_BUILTINS | {"all", "any", "bool", "dict", "int", "len", "max", "min", "str", "sum"}
"""Builtins without side effects. A condition that calls them can safely be evaluated again."""

_PURE_METHODS = frozenset({"difference", "get", "intersection", "items", "keys", "union", "values"})
"""Methods without side effects. A condition that calls them can safely be evaluated again."""


@frozen
class RowQuestion:
    """A question for the simulation: why does a row exist, or why is it missing?

    Attributes:
        method_name: the name of the method of `Simulation` that answers the question.
        node, collection: where the row is, or should be.
        row: the row, with `...` for values that do not matter.
    """

    method_name: Literal["why", "why_not"]
    node: str
    collection: str
    row: tuple[Any, ...]


def questions_for_assert(error: BaseException) -> Iterator[RowQuestion]:
    """Yield questions about the rows that made an `assert` statement raise `error`."""
    frame_and_line = failing_line(error)
    condition = _asserted_condition(*frame_and_line) if frame_and_line is not None else None
    return questions_for_expression(*condition) if condition is not None else iter(())


def questions_for_function(condition: Callable[[], object]) -> Iterator[RowQuestion]:
    """Yield questions about the rows that make `condition` false.

    `condition` is a function that a test gave to `sim.must` or `sim.always`.
    """
    try:
        condition()
    except AssertionError as error:
        return questions_for_assert(error)
    except Exception:  # The report shows this error itself, and there is no false condition to explain.
        return iter(())
    returned = _returned_condition(condition)
    return questions_for_expression(*returned) if returned is not None else iter(())


def questions_for_expression(condition: ast.expr, names: Names) -> Iterator[RowQuestion]:
    """Yield questions about the rows that make the expression `condition` false, without duplicates."""
    try:
        yield from dict.fromkeys(_ask_about_false(condition, names))
    except Exception:  # Evaluating the test's values again may raise anything. That must not hide the test's own failure.
        return


# --- from the source --------------------------------------------------------------------------------------------


def _parse_file(file: str) -> ast.Module:
    """Parse a source file. Return an empty module if the file has a syntax error."""
    try:
        return ast.parse("".join(linecache.getlines(file)))
    except SyntaxError:
        return ast.Module([], [])


def _asserted_condition(frame: FrameType, line: int) -> Condition | None:
    """Return the condition of the `assert` statement in this line, or None if the line has no such statement."""
    asserts = (node for node in ast.walk(_parse_file(frame.f_code.co_filename)) if isinstance(node, ast.Assert))
    conditions = [node.test for node in asserts if node.lineno <= line <= (node.end_lineno or line)]
    return (conditions[-1], {**frame.f_globals, **frame.f_locals}) if conditions else None


def _returned_condition(function: Callable[[], object]) -> Condition | None:
    """Return the expression that a lambda or a simple function returns. Return None if the function does more than return a value."""
    arguments: tuple[Any, ...] = ()
    if isinstance(function, partial) and not function.keywords:  # The property of a model comes with its view.
        arguments = function.args
        function = function.func
    if not isinstance(function, FunctionType):
        return None
    syntax = syntax_of(function.__code__)
    match body_of(syntax) if syntax is not None else []:
        # The statements before the `return` may only be bare expressions, such as a docstring.
        case [*preceding, ast.Return(value=ast.expr() as body)] if all(isinstance(statement, ast.Expr) for statement in preceding):
            parameters = function.__code__.co_varnames[: function.__code__.co_argcount]
            return body, names_of(function) | dict(zip(parameters, arguments, strict=False))
    return None


# --- from a false condition to rows -----------------------------------------------------------------------------


def _ask_about_false(condition: ast.expr, names: Names) -> Iterator[RowQuestion]:
    """Narrow a false condition down to its first false part, and yield questions about the rows of that part."""
    match condition:
        case ast.BoolOp(op=ast.And(), values=operands):
            yield from _ask_about_false(next(operand for operand in operands if not _evaluate(operand, names)), names)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield from _ask_why_present(operand, names, _elements(_evaluate(operand, names)))
        case ast.Call(func=ast.Name("all"), args=[ast.GeneratorExp(elt=predicate, generators=loops)]):
            failing_names = next(binding for binding in _bindings(loops, names) if not _evaluate(predicate, binding))
            yield from _ask_about_false(predicate, failing_names)
        case ast.Compare(left=first, ops=operators, comparators=comparators):
            # A chain such as `a <= b <= c` has several comparisons.
            for left, operator, right in zip([first, *comparators], operators, comparators, strict=False):
                if not _evaluate(ast.Compare(left, [operator], [right]), names):
                    yield from _ask_about_comparison(left, operator, right, names)
                    return
        case ast.BinOp(left=left, op=ast.Sub(), right=right):
            # The set `left - right` holds exactly the rows that violate `left <= right`, so ask about that comparison.
            yield from _ask_about_comparison(left, ast.LtE(), right, names)
        case _ if not _evaluate(condition, names):
            # The expression is empty, so ask why it has no row at all.
            yield from _ask_why_missing(condition, names, [...])


def _ask_about_comparison(left: ast.expr, operator: ast.cmpop, right: ast.expr, names: Names) -> Iterator[RowQuestion]:
    """Yield questions about the rows that make a single comparison false."""
    left_value = _evaluate(left, names)
    right_value = _evaluate(right, names)
    match operator:
        case ast.In():
            yield from _ask_why_missing(right, names, [left_value])
        case ast.NotIn():
            yield from _ask_why_present(right, names, [left_value])
        case ast.Eq() | ast.LtE() | ast.GtE() | ast.Lt() | ast.Gt() if _is_container(left_value) and _is_container(right_value):
            left_elements = _elements(left_value)
            right_elements = _elements(right_value)
            if not isinstance(operator, ast.GtE | ast.Gt):
                only_left = [element for element in left_elements if element not in right_elements]
                yield from _ask_about_difference(left, right, names, only_left)
            if not isinstance(operator, ast.LtE | ast.Lt):
                only_right = [element for element in right_elements if element not in left_elements]
                yield from _ask_about_difference(right, left, names, only_right)
        case _:
            for side in (left, right):
                yield from _ask_about_value(side, names)


def _ask_about_difference(has: ast.expr, lacks: ast.expr, names: Names, rows: list[Any]) -> Iterator[RowQuestion]:
    """Ask about the first of `rows`, which are in the expression `has` but not in the expression `lacks`.

    Ask why `lacks` does not have the row. If `lacks` is not a collection but, say, a literal set, ask why `has` has the row.
    """
    missing = list(_ask_why_missing(lacks, names, rows[:1]))
    yield from missing or _ask_why_present(has, names, rows[:1])


def _ask_why_missing(expression: ast.expr, names: Names, elements: Iterable[Any]) -> Iterator[RowQuestion]:
    """For each of the elements, ask why the collection in `expression` has no matching row."""
    for source in _only_collection(expression, names):
        for element in elements:
            row = source.row(expression, element)
            if row is not None:
                yield RowQuestion("why_not", source.node, source.collection, row)


def _ask_why_present(expression: ast.expr, names: Names, elements: Iterable[Any]) -> Iterator[RowQuestion]:
    """Ask why the collection in `expression` has a row that matches the first of the elements."""
    for source in _only_collection(expression, names):
        for element in islice(elements, 1):
            pattern = source.row(expression, element)
            matching_row = next((row for row in source.rows if pattern is not None and _matches(row, pattern)), None)
            if matching_row is not None:
                yield RowQuestion("why", source.node, source.collection, matching_row)


def _ask_about_value(expression: ast.expr, names: Names) -> Iterator[RowQuestion]:
    """Find the row from which `expression` takes its wrong value, and ask why that row exists.

    In `node.count["a"].n`, that row is `node.count["a"]`.
    """
    for source in _only_collection(expression, names):
        for node in ast.walk(expression):
            value = _try_evaluate(node, names) if isinstance(node, ast.Subscript | ast.Call | ast.Attribute) else None
            if isinstance(value, Row) and tuple(value) in source.rows:
                yield RowQuestion("why", source.node, source.collection, tuple(value))
                return


# --- where rows come from ---------------------------------------------------------------------------------------


@frozen
class _ReadCollection:
    """The only collection that an expression reads.

    Attributes:
        node: the address of the collection's node.
        collection: the name of the collection.
        text: the source code that names the collection in the expression, such as "backup.kept".
        schema, rows: the schema and the current rows of the collection.
    """

    node: str
    collection: str
    text: str
    schema: Schema
    rows: tuple[tuple[Any, ...], ...]

    def row(self, expression: ast.expr, element: Any) -> tuple[Any, ...] | None:
        """Return the pattern of the row that would produce `element` in the value of `expression`. Unknown columns are `...`.

        For `{r.key for r in node.table}` and the element "a", the pattern has "a" in the column `key`. The element `...` stands for any
        element. Return None if the expression is too complex for this.
        """
        match expression:
            case ast.Call(func=ast.Name(called), args=[inner]) if called in _CONTAINER_BUILTINS:
                return self.row(inner, element)
            case (
                ast.SetComp(elt=head, generators=[loop])
                | ast.ListComp(elt=head, generators=[loop])
                | ast.GeneratorExp(elt=head, generators=[loop])
            ) if isinstance(loop.target, ast.Name) and ast.unparse(loop.iter) == self.text:
                return self._pattern_of_projection(head, loop.target.id, element)
            case _ if ast.unparse(expression) == self.text:
                return self._pattern_of_row_or_key(element)
        return None

    def _pattern_of_row_or_key(self, element: Any) -> tuple[Any, ...]:
        """Return the pattern for an element that is a whole row or a key. `x in collection` accepts both."""
        known_columns = parse_row_or_key(self.schema, self.collection, element) if element is not ... else {}
        return tuple(known_columns.get(i, ...) for i in range(self.schema.width))

    def _pattern_of_projection(self, head: ast.expr, variable: str, element: Any) -> tuple[Any, ...] | None:
        """Return the pattern for an element of a comprehension over the collection, whose loop variable is `variable`.

        `head` is the expression that computes each element. Return None unless it is the row itself, a column, or a tuple of columns.
        """
        match head:
            case ast.Name(name) | ast.Call(func=ast.Name("tuple"), args=[ast.Name(name)]) if name == variable:
                return self._pattern_of_row_or_key(element)
            case ast.Tuple(elts=parts) if element is ... or (isinstance(element, tuple) and len(element) == len(parts)):
                values = [...] * len(parts) if element is ... else element
            case _:
                parts = [head]
                values = [element]
        known_columns: dict[int, Any] = {}
        for part, value in zip(parts, values, strict=True):
            match part:
                case ast.Attribute(value=ast.Name(name), attr=column) if name == variable and column in self.schema.index:
                    known_columns[self.schema.index[column]] = value
                case _:
                    return None
        return tuple(known_columns.get(i, ...) for i in range(self.schema.width))


def _only_collection(expression: ast.expr, names: Names) -> Iterator[_ReadCollection]:
    """Yield the collection of a simulated node that `expression` reads. Yield nothing if it reads no collection, or several."""
    collections = {}
    for node in ast.walk(expression):
        if isinstance(node, ast.Attribute) and isinstance(owner := _try_evaluate(node.value, names), SimNode):
            schema = owner.program.program_ir.schemas.get(node.attr)
            if schema is not None:
                rows = tuple(tuple(row) for row in rows_in(getattr(owner, node.attr)))
                collections[owner.address, node.attr] = _ReadCollection(owner.address, node.attr, ast.unparse(node), schema, rows)
    if len(collections) == 1:
        yield from collections.values()


def _matches(row: tuple[Any, ...], pattern: tuple[Any, ...]) -> bool:
    """Return whether `row` matches `pattern`, in which `...` matches any value."""
    return all(wanted is ... or wanted == value for value, wanted in zip(row, pattern, strict=True))


# --- values -----------------------------------------------------------------------------------------------------


def _evaluate(expression: ast.expr, names: Names) -> Any:
    """Evaluate an expression of the test again, and return its value.

    Raises:
        ValueError: the expression may have side effects.
    """
    if not all(_only_reads(node, names) for node in ast.walk(expression)):
        raise ValueError(ast.unparse(expression))
    tree = ast.fix_missing_locations(ast.Expression(expression))
    return eval(compile(tree, "<condition>", "eval"), dict(names))


def _try_evaluate(expression: ast.expr, names: Names) -> Any:
    """Evaluate an expression of the test again. Return None if that fails."""
    try:
        return _evaluate(expression, names)
    except Exception:  # For example, a part of a comprehension may use a loop variable, which `names` lacks.
        return None


def _only_reads(node: ast.AST, names: Names) -> bool:
    """Return whether this syntax node is free of side effects. Its children are not checked."""
    match node:
        case ast.Call(func=ast.Name(called)):
            # The test may have bound the name of a builtin to another function.
            return called in _PURE_BUILTINS and names.get(called, getattr(builtins, called)) is getattr(builtins, called)
        case ast.Call(func=ast.Attribute(attr=called)):
            return called in _PURE_METHODS
        case ast.Call() | ast.NamedExpr() | ast.Await() | ast.Yield() | ast.YieldFrom():
            return False
    return True


def _bindings(loops: list[ast.comprehension], names: Names) -> Iterator[Names]:
    """For each iteration of the loops of a comprehension, yield `names` together with the loop variables."""
    variables = [node.id for loop in loops for node in ast.walk(loop.target) if isinstance(node, ast.Name)]
    values = ast.Tuple([ast.Name(name, ast.Load()) for name in variables], ast.Load())
    for iteration in _evaluate(ast.ListComp(values, loops), names):
        yield {**names, **dict(zip(variables, iteration, strict=True))}


def _is_container(value: Any) -> bool:
    """Return whether `value` is a container of elements. Strings, bytes and rows count as single values."""
    return isinstance(value, Iterable) and not isinstance(value, str | bytes | Row)


def _elements(value: Any) -> list[Any]:
    """Return the elements of a container, or [] for any other value. Sets are sorted, so that the order is the same in every process."""
    if not _is_container(value):
        return []
    return sorted(value, key=shown) if isinstance(value, AbstractSet) else list(value)
