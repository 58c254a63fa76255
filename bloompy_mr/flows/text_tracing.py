"""Follows the values of a data set's columns without a type through the rules of a flow, and finds where they are computed with.

In CSV files these values are texts. A rule may copy them into other collections, tuples and aggregates before another rule adds them up,
so the analysis is an abstract interpretation: the value of each expression is the set of such texts that it may contain.
`untyped_columns.py` then decides from the files whether a computation is a mistake.
"""

from __future__ import annotations

import ast
import re
from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from enum import EnumType
from fractions import Fraction
from itertools import pairwise
from types import ModuleType
from typing import Any, Literal, NamedTuple

from attrs import define, field

from bloompy.engine.rows.tick_types import Environment
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import filled
from bloompy.language.ir.rewrite import STAGE
from bloompy_mr.flows.formats.type_conversion import is_untyped

_TO_NUMBER = (int, float, complex, Decimal, Fraction)
_FOR_TEXTS = (len, repr, format, isinstance, print)
_TEXT_CLASSES = (str, re.Pattern, date, datetime, time)
"""A method of these classes, such as `date.fromisoformat`, only accepts a text where it means one."""
_TEXT_MODULES = ("re", "json")
_COPYING = (tuple, list, set, frozenset, reversed)
_ORDERED_ARGUMENT = {"min": 0, "max": 0, "percentile": 0, "approx_percentile": 0, "rank": 0, "argmin": 1, "argmax": 1, "top": 1}
"""For each aggregate that orders values, the position of the argument by which it does so."""
_MAX_DEPTH = 4
"""Texts that are nested more deeply are not followed. This ends the analysis of a recursion that builds ever deeper tuples."""

type Source = tuple[str, int]
"""A collection, and the position of one of its columns."""
type Use = Literal["order", "truth", "arithmetic", "call"]


class _Text(NamedTuple):
    """A text from the column `source`, and its place within a value.

    The path is empty if the value is the text itself. Otherwise each step is a position in a tuple, or None for any item.
    """

    source: Source
    path: tuple[int | None, ...] = ()


type _Texts = frozenset[_Text]
"""All texts that the value of an expression may contain."""
_NO_TEXTS: _Texts = frozenset()


class Computation(NamedTuple):
    """An expression that computes with texts, and the columns from which each of its operands may come.

    It is harmless if any one of its operands holds only ordinary texts.
    """

    use: Use
    rule: nodes.Rule
    node: nodes.Expression
    operands: tuple[frozenset[Source], ...]


def computations_with_texts(program: nodes.Program, data_sets: Iterable[str], environment: Environment) -> Iterator[Computation]:
    """Yield the computations with columns of these data sets that have no type."""
    sources = [(name, i) for name in data_sets for i, column in enumerate(program.schemas[name].columns) if is_untyped(column.type)]
    for reader in _read_rules(program, environment, sources):
        yield from reader.computations()


def _read_rules(program: nodes.Program, environment: Environment, sources: Iterable[Source]) -> list[_RuleReader]:
    """Read all rules repeatedly, until we know every column into which they copy texts."""
    columns = {source: frozenset({_Text(source)}) for source in sources}
    while True:
        before = dict(columns)
        readers = [_RuleReader(program, rule, environment, columns) for rule in program.rules]
        for reader in readers:
            head = reader.read()
            if reader.rule.head in program.schemas and reader.rule.operator != "<-":
                for position, (column, texts) in enumerate(zip(program.schemas[reader.rule.head].columns, head, strict=False)):
                    # A declared `str` says that the user means texts. The type of a tuple may not say what its items are.
                    kept = texts if is_untyped(column.type) else _nested(texts)
                    columns[reader.rule.head, position] = columns.get((reader.rule.head, position), _NO_TEXTS) | kept
        if columns == before:
            return readers


def _union(values: Iterable[_Texts]) -> _Texts:
    return _NO_TEXTS.union(*values)


def _nested(texts: _Texts) -> _Texts:
    """Return the texts that are items of a value, as opposed to the value itself."""
    return frozenset(text for text in texts if text.path)


def _packed(texts: _Texts, position: int | None = None) -> _Texts:
    """Return the texts of a container, given those of one of its items."""
    return frozenset(_Text(source, (position, *path)) for source, path in texts if len(path) < _MAX_DEPTH)


def _item(texts: _Texts, position: int | None = None) -> _Texts:
    """Return the texts of a container's item. With the position None, it may be any item."""
    return frozenset(_Text(source, path[1:]) for source, path in texts if path and (position is None or path[0] in (position, None)))


def _tuple_of(items: Iterable[_Texts]) -> _Texts:
    return _union(_packed(texts, position) for position, texts in enumerate(items))


def _shuffled(texts: _Texts) -> _Texts:
    """Return the texts of a container that has the same items in other positions."""
    return _packed(_item(texts))


class _Leaf(ast.expr):
    """Stands for a node of the IR, other than `Python`, in the syntax tree of an expression."""

    node: nodes.Expression


@define
class _RuleReader:
    """Follows the texts through one rule, and notes where it computes with them.

    Attributes:
        columns: the texts that each column may hold, as far as we know.
    """

    program: nodes.Program
    rule: nodes.Rule
    environment: Environment
    columns: Mapping[Source, _Texts]
    _variables: ChainMap[str, _Texts] = field(factory=ChainMap)
    _origins: dict[ast.AST, nodes.Expression] = field(factory=dict)
    _computations: list[Computation] = field(factory=list)
    _converted: set[Source] = field(factory=set)

    def read(self) -> list[_Texts]:
        """Read the rule, and return the texts in each column of its head."""
        self._read_clauses(self.rule.query.body)
        return [self._texts(self._tree(value)) for value in self.rule.query.head]

    def computations(self) -> Iterator[Computation]:
        """Yield the computations that `read` has found."""
        for computation in self._computations:
            # Whoever writes `int(o.n) if o.n else 0` knows that the column holds texts, and is testing for an empty one.
            intended = self._converted if computation.use == "truth" else set()
            yield computation._replace(operands=tuple(sources - intended for sources in computation.operands))

    def _note(self, use: Use, tree: ast.AST, *operands: _Texts) -> None:
        if all(operands):
            sources = tuple(frozenset(text.source for text in texts) for texts in operands)
            self._computations.append(Computation(use, self.rule, self._origins[tree], sources))

    def _tree(self, node: nodes.Expression) -> ast.expr:
        """Return a whole expression as one syntax tree, and remember which node of the IR each part of it comes from."""
        if not isinstance(node, nodes.Python):
            leaf = _Leaf()
            leaf.node = self._origins[leaf] = node
            return leaf
        if isinstance(callee := node.parts and node.parts[0], nodes.Method) and callee.name.startswith(STAGE) and len(node.parts) == 2:
            return self._tree(node.parts[1])  # A stage has wrapped the user's expression, as in `as_instant(…)`.
        return filled(node.template, [self._tree(part) for part in node.parts], lambda tree: self._origins.setdefault(tree, node))

    def _read_clauses(self, clauses: Iterable[nodes.Clause]) -> None:
        for clause in clauses:
            match clause:
                case nodes.Scan(target, collection):
                    self._bind(target, self._row(collection))
                case nodes.Iterate(target, source):
                    self._bind(target, _item(self._texts(self._tree(source))))
                case nodes.Condition(test):
                    self._tested(self._tree(test))

    def _bind(self, target: nodes.Target | ast.expr, texts: _Texts) -> None:
        match target:
            case str(name) | ast.Name(name):
                self._variables[name] = texts
            case tuple(items) | ast.Tuple(items) | ast.List(items):
                for position, item in enumerate(items):
                    self._bind(item, _item(texts, position))

    def _row(self, collection: str) -> _Texts:
        return _tuple_of(self.columns.get((collection, i), _NO_TEXTS) for i in range(self.program.schemas[collection].width))

    def _tested(self, tree: ast.expr) -> _Texts:
        """Read an expression whose truth the rule tests."""
        texts = self._texts(tree)
        self._note("truth", tree, texts - _nested(texts))
        return texts

    def _texts(self, tree: ast.AST) -> _Texts:
        """Read an expression, and return the texts that its value may contain."""
        match tree:
            case _Leaf():
                return self._of_leaf(tree)
            case ast.Tuple(items) | ast.List(items) if not any(isinstance(item, ast.Starred) for item in items):
                return _tuple_of(map(self._texts, items))
            case ast.Tuple(items) | ast.List(items) | ast.Set(items):
                return _packed(_union(map(self._texts, items)))
            case ast.Starred(value):
                return _item(self._texts(value))
            case ast.Subscript(value, ast.Slice()):
                return _shuffled(self._texts(value))
            case ast.Subscript(value, index):
                self._texts(index)
                position = self._value(index)
                return _item(self._texts(value), position if type(position) is int and position >= 0 else None)
            case ast.IfExp(test, body, otherwise):
                self._tested(test)
                return self._texts(body) | self._texts(otherwise)
            case ast.BoolOp(ast.Or(), [value, default]) if type(self._value(default)) is str:
                return self._texts(value)  # `o.zip or "unknown"` replaces an empty text.
            case ast.BoolOp(_, [*tests, last]):
                return _union(map(self._tested, tests)) | self._texts(last)
            case ast.UnaryOp(ast.Not(), operand):
                self._tested(operand)
            case ast.UnaryOp(_, operand):
                self._note("arithmetic", tree, self._texts(operand))
            case ast.BinOp():
                return self._of_operator(tree)
            case ast.Compare():
                self._read_comparison(tree)
            case ast.Call():
                return self._of_call(tree)
            case ast.GeneratorExp(item, loops) | ast.ListComp(item, loops) | ast.SetComp(item, loops):
                return _packed(self._in_loops(loops, [item]))
            case ast.DictComp(key, value, loops):
                self._in_loops(loops, [key, value])
            case _:
                for child in ast.iter_child_nodes(tree):
                    self._texts(child)
        return _NO_TEXTS

    def _of_leaf(self, leaf: _Leaf) -> _Texts:
        match leaf.node:
            case nodes.Variable(name):
                return self._variables.get(name, _NO_TEXTS)
            case nodes.RowVariable(_, collection):
                return self._row(collection)
            case nodes.Field(row, _, index):
                return _item(self._texts(self._tree(row)), index)
            case nodes.Lookup(collection, key) | nodes.Get(collection, key):
                self._texts(self._tree(key))
                return self._row(collection)
            case nodes.Member(_, key):
                self._texts(self._tree(key))
            case nodes.Exists(body):
                self._variables = self._variables.new_child()
                self._read_clauses(body)
                self._variables = self._variables.parents
            case nodes.Aggregate() as aggregate:
                return self._of_aggregate(leaf, aggregate)
        return _NO_TEXTS

    def _of_aggregate(self, leaf: _Leaf, aggregate: nodes.Aggregate) -> _Texts:
        arguments = [self._texts(self._tree(argument)) for argument in aggregate.arguments]
        if aggregate.user:
            self._note("call", leaf, _union(arguments))
            return _NO_TEXTS
        if aggregate.function in _ORDERED_ARGUMENT:
            self._note("order", leaf, arguments[_ORDERED_ARGUMENT[aggregate.function]])
        match aggregate.function:
            case "sum" | "avg":
                self._note("arithmetic", leaf, arguments[0])
            case "any" | "all":
                self._note("truth", leaf, arguments[0] - _nested(arguments[0]))
            case "choose" | "min" | "max" | "argmin" | "argmax":
                return arguments[0]
            case "collect" | "collect_set" | "top" | "sample":
                return _packed(arguments[0])
        return _NO_TEXTS

    def _in_loops(self, loops: Iterable[ast.comprehension], items: Iterable[ast.expr]) -> _Texts:
        """Read a comprehension of plain Python, and return the texts in its items."""
        self._variables = self._variables.new_child()
        for loop in loops:
            self._bind(loop.target, _item(self._texts(loop.iter)))
            for test in loop.ifs:
                self._tested(test)
        texts = _union(map(self._texts, items))
        self._variables = self._variables.parents
        return texts

    def _of_operator(self, tree: ast.BinOp) -> _Texts:
        left, right = self._texts(tree.left), self._texts(tree.right)
        own_left, own_right = left - _nested(left), right - _nested(right)
        if isinstance(tree.op, ast.Add) and not any(isinstance(self._value(side), int | float) for side in (tree.left, tree.right)):
            self._note("arithmetic", tree, own_left, own_right)  # Joining a number to an ordinary text is intended.
        elif isinstance(tree.op, ast.Mod) and type(self._value(tree.left)) is str:
            return _NO_TEXTS
        else:
            self._note("arithmetic", tree, own_left | own_right)
        return _shuffled(left | right)

    def _read_comparison(self, tree: ast.Compare) -> None:
        """Note the orderings. `find_mismatches` checks equalities, but it can't know what a function of the user returns."""
        sides = [(side, self._texts(side)) for side in (tree.left, *tree.comparators)]
        for operator, ((left, left_texts), (right, right_texts)) in zip(tree.ops, pairwise(sides), strict=True):
            if isinstance(operator, ast.Lt | ast.LtE | ast.Gt | ast.GtE):
                self._note("order", tree, left_texts | right_texts)
            elif any(isinstance(side, ast.Call) and self._is_opaque(side.func) for side in (left, right)):
                self._note("call", tree, left_texts | right_texts)

    def _of_call(self, tree: ast.Call) -> _Texts:
        self._texts(tree.func)
        arguments = [self._texts(argument) for argument in tree.args]
        texts = _union(arguments)
        all_texts = texts | _union(self._texts(keyword.value) for keyword in tree.keywords)
        function = self._value(tree.func)
        if function is map and arguments and _is_one_of(self._value(tree.args[0]), (*_TO_NUMBER, str, len)):
            return _NO_TEXTS
        if _is_one_of(function, _TO_NUMBER):
            self._converted.update(text.source for text in texts)
        elif _is_one_of(function, _COPYING):
            return _shuffled(texts)
        elif function is enumerate:
            return _packed(_packed(_item(texts), 1))
        elif function is zip:
            return _packed(_tuple_of(map(_item, arguments)))
        elif _is_one_of(function, (min, max, sorted)):
            items = _item(texts) if len(arguments) == 1 else texts
            if not any(keyword.arg == "key" for keyword in tree.keywords):
                self._note("order", tree, items)
            return _packed(items) if function is sorted else items
        elif _is_one_of(function, (bool, any, all)):
            tested = texts if function is bool else _item(texts)
            self._note("truth", tree, tested - _nested(tested))
        elif self._is_opaque(tree.func):
            self._note("call", tree, all_texts)
        return _NO_TEXTS

    def _is_opaque(self, callee: ast.expr) -> bool:
        """Return whether a function might expect numbers, and silently do something else with texts."""
        function = self._value(callee)
        if function is None and isinstance(callee, ast.Attribute):  # This is a method of a value in a row, as in `o.name.startswith(…)`.
            return not any(hasattr(kind, callee.attr) for kind in (*_TEXT_CLASSES, re.Match))
        owner = getattr(function, "__self__", function)
        if isinstance(owner, Mapping):
            return not all(type(key) is str for key in owner)
        if isinstance(function, EnumType):
            return False  # It raises an error for a value that it doesn't have.
        is_known = _is_one_of(function, (*_TO_NUMBER, *_FOR_TEXTS, *_COPYING, min, max, sorted))
        is_for_texts = isinstance(owner, _TEXT_CLASSES) or _is_one_of(owner, _TEXT_CLASSES)
        return not (is_known or is_for_texts or getattr(function, "__module__", "") in _TEXT_MODULES)

    def _value(self, tree: ast.expr) -> Any:
        """Return the value of a constant, or of a global or a param and its attributes. Return None for any other expression."""
        match tree:
            case _Leaf(node=nodes.Const(value)) | ast.Constant(value):
                return value
            case _Leaf(node=nodes.Global(name)) if scope := self.environment.scopes.get(self.rule.scope):
                return scope.value_of(name)
            case _Leaf(node=nodes.Parameter(name)):
                return self.environment.parameters.get(name)
            case ast.Attribute(value, name):
                # Any other object stands for its own attributes, because reading one might run the user's code.
                owner = self._value(value)
                return getattr(owner, name, None) if isinstance(owner, (ModuleType, type, Mapping, *_TEXT_CLASSES)) else owner
        return None


def _is_one_of(function: Any, functions: Sequence[Any]) -> bool:
    """Compare by identity, because the user's objects may define `==` in any way."""
    return any(function is other for other in functions)
