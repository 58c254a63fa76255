"""Compiles the expressions of a rule into functions that compute a whole column at once.

`ColumnarCompiler.value` takes a node of the rule's intermediate representation (`bloompy.ir.nodes`), and returns a `ColumnExpression`.
It checks the types of all operands, and raises `NotColumnar` for anything that it cannot compute exactly as Python would.

Operators and calls arrive as `Python` nodes, which have a template and parts. In a template such as "_0 + _1", the placeholders
stand for the parts, and each part is itself a node. The compiler parses the template with `ast`.

A comparison such as `None < 1` gives a null here, where Python raises TypeError. Using such a null raises `RowFallback`.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from decimal import Decimal
from functools import partial, reduce
from typing import Any

import pyarrow as pa
from attrs import evolve, field, frozen

from bloompy.ir.ast_templates import parsed
from bloompy.ir.lookup_key_expressions import parts_of
from bloompy.ir.nodes import Const, Exists, Expression, Field, Get, Global, Lookup, Member, Method, Parameter, Python, RowVariable, Variable
from bloompy.ir.rewrite import STAGE
from bloompy.ir.walk import walk
from bloompy_mr.data.named_zones import as_instant
from bloompy_mr.flows.columns import python_operators
from bloompy_mr.flows.columns.array_conversion import (
    ARROW_TYPES,
    Array,
    RowFallback,
    as_numpy,
    dictionary_decoded,
    from_mask,
)
from bloompy_mr.flows.columns.date_parts import DATE_METHODS, date_part, date_part_type
from bloompy_mr.flows.columns.expressions import ColumnExpression, NotColumnar, as_condition, conditional, constant
from bloompy_mr.flows.columns.operator_compiler import arithmetic, boolean_operation, comparison, in_constants, negative, short_circuit
from bloompy_mr.flows.columns.python_conditions import constant_value, is_transparent, python_condition, source_text
from bloompy_mr.flows.columns.python_operators import require_no_nulls
from bloompy_mr.flows.columns.return_types import declared_return_type, is_python_function
from bloompy_mr.flows.columns.string_methods import WHITESPACE, in_lower_case, in_upper_case
from bloompy_mr.flows.columns.tables import ColumnBindings, ColumnTable
from bloompy_mr.flows.columns.user_functions import call_per_distinct_value
from bloompy_mr.flows.formats import arrow_compute as pc

_NUMBERS = (int, float)
_LONGEST_TEXT = 2**31
_AS_INSTANT = f"{STAGE}{as_instant.__module__}:{as_instant.__name__}"
"""The name under which `zoned_time_rewrite` lets rules call `as_instant`."""
_STRIP_METHODS: dict[str, Callable[[Array, str], Array]] = {"strip": pc.utf8_trim, "lstrip": pc.utf8_ltrim, "rstrip": pc.utf8_rtrim}
_AFFIX_METHODS: dict[str, Callable[[Array, str], Array]] = {"startswith": pc.starts_with, "endswith": pc.ends_with}


def _user_function_call(function: Callable[..., Any], kind: type, arguments: list[ColumnExpression]) -> ColumnExpression:
    """Compile a call of a user's function that is declared to return `kind`."""
    if any(argument.kind not in ARROW_TYPES and not argument.known for argument in arguments):
        raise NotColumnar("calls a function of values of other types than int, float, str, bool, date, datetime and Decimal")

    def as_codes(bindings: ColumnBindings) -> Array:
        return call_per_distinct_value(function, kind, arguments, bindings)

    return ColumnExpression(kind, lambda bindings: dictionary_decoded(as_codes(bindings)), as_codes=as_codes)


@frozen
class ColumnarCompiler:
    """Compiles the expressions of one rule. Call `value` for each expression; afterwards `used` lists the columns that they read.

    At run time, each `for` clause and each lookup of the rule binds a table under a name (see `ColumnBindings`).

    Attributes:
        names: for each variable of the rule, the name of its table and the position of its column.
            The position is None if the variable stands for a whole row.
        kind: returns the Python type of a column, given a table name and a position. Raises `NotColumnar` for an unsupported type.
        parameters: the values of the flow's params, by name.
        scope: returns the value of a global name. Raises `NotColumnar` if the name is unknown.
        used: the table name and position of each column that the compiled expressions read.
        lookups: for each lookup such as `self.users[v.user]`, the name of the table with its results. The planner fills this in.
        tests: likewise for each test such as `v.user in self.users` or `any(…)`. The table's only column has the answers.
    """

    names: Mapping[str, tuple[str, int | None]]
    kind: Callable[[str, int], Any]
    parameters: Mapping[str, Any]
    scope: Callable[[str], Any]
    used: set[tuple[str, int]] = field(factory=set)
    lookups: dict[Lookup | Get, str] = field(factory=dict)
    tests: dict[Member | Exists, str] = field(factory=dict)

    def value(self, node: Expression) -> ColumnExpression:
        """Compile an expression. Raises `NotColumnar` if it cannot be evaluated by columns."""
        if place := self.place(node):
            return self._column(place)
        match node:
            case Const(value):
                return constant(value)
            case Parameter(name):
                return constant(self.parameters[name])
            case Global(name):
                return constant(self.scope(name))
            case Python(_, (Method(name), Global() as time)) if name == _AS_INSTANT:
                return constant(as_instant(*self.value(time).known))
            case Python(_, (Method(name), result)) if name == _AS_INSTANT and (plain := self.value(result)).kind in (int, float, str, bool):
                return plain
            case Python() if (value := constant_value(node, self.scope, self.parameters)) is not None:
                return constant(value)
            case Python(template, parts):
                compiled = self._python(parsed(template), parts)
                text_place = None if compiled.known or compiled.place else self._only_text(node)
                return compiled if text_place is None else _on_distinct_texts(compiled, text_place)
            case Field(Get(_, _, default) as lookup, _, index) if lookup in self.lookups and (defaults := parts_of(default)):
                table = self.lookups[lookup]
                is_found = ColumnExpression(bool, lambda bindings: from_mask(bindings.row_numbers(table) >= 0))
                return conditional(is_found, self._column((table, index)), self.value(defaults[index]))
        raise NotColumnar(f"uses {source_text(node)} as a value")

    def condition(self, node: Expression) -> ColumnExpression:
        """Compile an expression of which only the truth counts. Python tests the rows for which columns fail, if it safely can."""
        compiled = None
        try:
            value = self.value(node)
            if value.kind is not bool:
                raise NotColumnar(f"takes the truth of {source_text(node)}, which is no comparison")
            compiled = value
        except NotColumnar:
            if not self.is_transparent(node):
                raise
        if compiled is not None and (compiled.place or compiled.known or not self.is_transparent(node)):
            return compiled
        return python_condition(node, compiled, self._read, self.scope, self.parameters)

    def _read(self, node: Expression) -> tuple[str, int] | None:
        if place := self.place(node):
            self.used.add(place)
        return place

    def is_transparent(self, node: Expression) -> bool:
        """Return whether nobody can notice how often, and for which rows, an expression is evaluated."""
        return is_transparent(node, self.scope, self.parameters)

    def _column(self, place: tuple[str, int]) -> ColumnExpression:
        self.used.add(place)
        return ColumnExpression(self.kind(*place), lambda bindings: bindings.column(*place), place=place)

    def _only_text(self, node: Expression) -> tuple[str, int] | None:
        """Return the place of a column of texts, if the value of an expression depends on that column alone."""
        places = {self.place(child) for child in walk(node) if isinstance(child, Field | Variable | Member | Exists)}
        place = places.pop() if len(places) == 1 else None
        return place if place and self.kind(*place) is str and self.is_transparent(node) else None

    def place(self, node: Expression) -> tuple[str, int] | None:
        """Return the table name and the position of the column that an expression reads, or None if it is not simply a column."""
        match node:
            case Field(RowVariable(name), _, index) if name in self.names:
                return self.names[name][0], index
            case Field(Lookup() as lookup, _, index) if lookup in self.lookups:
                return self.lookups[lookup], index
            case Member() | Exists() if node in self.tests:
                return self.tests[node], 0
            case Variable(name) if name in self.names:
                table_name, column = self.names[name]
                return None if column is None else (table_name, column)
        return None

    # -- Python's operators and calls

    def _python(self, tree: ast.expr, parts: tuple[Expression, ...]) -> ColumnExpression:
        """Compile the syntax tree of a template. A placeholder `_i` in the tree stands for `parts[i]`."""
        compile_child = partial(self._python, parts=parts)
        match tree:
            case ast.Name(name):
                return self.value(_placeholder_value(name, parts))
            case ast.Constant(value):
                return constant(value)
            case ast.UnaryOp(ast.Not(), operand):
                return boolean_operation(pc.invert, as_condition(compile_child(operand)))
            case ast.UnaryOp(ast.USub(), operand):
                # Compile `-x` as `0 - x` for integers, because subtraction checks for overflow. That would be wrong for floats: `0 - 0.0`
                # is 0.0, not -0.0.
                if compile_child(operand).kind in (int, Decimal):
                    return arithmetic(ast.Sub, constant(0), compile_child(operand))
                return negative(compile_child(operand))
            case ast.BinOp(left, op, right):
                return arithmetic(type(op), compile_child(left), compile_child(right))
            case ast.BoolOp(op, values):
                return reduce(partial(short_circuit, isinstance(op, ast.And)), map(compile_child, values))
            case ast.IfExp(ast.Name(test), if_true, if_false):
                return conditional(self.condition(_placeholder_value(test, parts)), compile_child(if_true), compile_child(if_false))
            case ast.Subscript(owner, ast.Slice(lower, upper, None)) if (text := compile_child(owner)).kind is str:
                match compile_child(lower).known if lower else (0,), compile_child(upper).known if upper else (_LONGEST_TEXT,):
                    case (int(begin),), (int(end),) if max(abs(begin), abs(end)) <= _LONGEST_TEXT:
                        return ColumnExpression(str, lambda bindings: pc.utf8_slice(require_no_nulls(text.array(bindings)), begin, end))
            case ast.Compare(left, ops, rights):
                # A chain such as `a < b < c` becomes `a < b and b < c`.
                links = zip(ops, [left, *rights], rights, strict=False)
                comparisons = [self._compare(*link, parts) for link in links]
                return reduce(partial(short_circuit, True), comparisons)
            # An attribute of a date, such as `time.hour`.
            case ast.Attribute(owner, name) if (
                name not in DATE_METHODS and date_part_type(name, (dates := compile_child(owner)).kind) and not dates.known
            ):
                return ColumnExpression(int, lambda bindings: date_part(dates.array(bindings), name))
            # A call without keyword arguments.
            case ast.Call(function, arguments, []):
                return self._call(*_callee(function, parts), [compile_child(argument) for argument in arguments])
        raise NotColumnar(f"has {source_text(Python(ast.unparse(tree), parts))}")

    def _compare(self, op: ast.cmpop, left: ast.expr, right: ast.expr, parts: tuple[Expression, ...]) -> ColumnExpression:
        """Compile one comparison: `in` with constants, a test for None, or an operator such as `<`."""
        left_value = self._python(left, parts)
        if isinstance(op, ast.In | ast.NotIn) and left_value.known and left_value.kind is str:
            if (text := self._python(right, parts)).kind is not str:
                raise NotColumnar("looks for a text in another value than a text")
            contains = ColumnExpression(
                bool, lambda bindings: pc.match_substring(require_no_nulls(text.array(bindings)), *left_value.known)
            )
            return contains if isinstance(op, ast.In) else boolean_operation(pc.invert, contains)
        if isinstance(op, ast.In | ast.NotIn):
            return in_constants(left_value, self._constants(right, parts), isinstance(op, ast.NotIn))
        right_value = self._python(right, parts)
        # An order such as `x < None` is a TypeError in Python. `comparison` rejects it.
        if right_value.known == (None,) and not left_value.known and isinstance(op, ast.Is | ast.IsNot | ast.Eq | ast.NotEq):
            is_none = isinstance(op, ast.Is | ast.Eq)
            return ColumnExpression(bool, lambda bindings: (pc.is_null if is_none else pc.is_valid)(left_value.array(bindings)))
        return comparison(type(op), left_value, right_value)

    def _constants(self, tree: ast.expr, parts: tuple[Expression, ...]) -> Any:
        """Return the value of the right side of `in`: a literal such as `("a", "b")`, a global, or a param."""
        match tree:
            case ast.Name(name):
                match _placeholder_value(name, parts):
                    case Python(_, (Global(),)) as named if (value := constant_value(named, self.scope, self.parameters)) is not None:
                        return value
                    case Python(template, inner_parts):
                        return self._constants(parsed(template), inner_parts)
                    case Global(name):
                        return self.scope(name)
                    case Parameter(name):
                        return self.parameters[name]
                    case Const(value):
                        return value
            case ast.Tuple(values) | ast.List(values) | ast.Set(values):
                constants = [self._python(element, parts).known for element in values]
                if all(constants):
                    return tuple(value for (value,) in constants)
        raise NotColumnar("looks for a value among others that are not constant")

    def _call(self, name: str, receiver: Expression | None, arguments: list[ColumnExpression]) -> ColumnExpression:
        """Compile a call of a user's function, or of one of the supported built-in functions and methods.

        Args:
            name: the name of the function or method.
            receiver: the object whose method is called; None for a call of a global function.
        """
        if not receiver and is_python_function(function := self.scope(name)) and (kind := declared_return_type(function)):
            return _user_function_call(function, kind, arguments)
        match name, arguments:
            # A method of a date, such as `time.weekday()`.
            case _, [] if (
                name in DATE_METHODS
                and receiver
                and (part_type := date_part_type(name, (value := self.value(receiver)).kind))
                and not value.known
            ):
                return ColumnExpression(part_type, lambda bindings: date_part(value.array(bindings), name))
            case "startswith" | "endswith", [ColumnExpression(known=(str() as affix,))] if (
                receiver and (text := self.value(receiver)).kind is str
            ):
                return ColumnExpression(bool, lambda bindings: _AFFIX_METHODS[name](require_no_nulls(text.array(bindings)), affix))
            case "lower" | "upper", [] if receiver and (text := self.value(receiver)).kind is str:
                change_case = in_lower_case if name == "lower" else in_upper_case
                return ColumnExpression(str, lambda bindings: change_case(require_no_nulls(text.array(bindings))))
            case "strip" | "lstrip" | "rstrip", [] | [ColumnExpression(known=(str(),))] if (
                receiver and (text := self.value(receiver)).kind is str
            ):
                characters = arguments[0].known[0] if arguments else WHITESPACE
                return ColumnExpression(str, lambda bindings: _STRIP_METHODS[name](require_no_nulls(text.array(bindings)), characters))
            # `replace` with two constant strings, of which the first is not empty.
            case "replace", [ColumnExpression(known=(str() as old,)), ColumnExpression(known=(str() as new,))] if (
                old and receiver and (text := self.value(receiver)).kind is str
            ):
                return ColumnExpression(str, lambda bindings: pc.replace_substring(require_no_nulls(text.array(bindings)), old, new))
            case "len", [ColumnExpression(kind=kind) as value] if (
                not receiver and kind is str and not value.known and self.scope(name) is len
            ):
                return ColumnExpression(int, lambda bindings: pc.cast(pc.utf8_length(require_no_nulls(value.array(bindings))), pa.int64()))
            # `int(x)` or `float(x)`, where `x` is a string or has that type already.
            case "int" | "float", [ColumnExpression(kind=kind) as value] if (
                not receiver and (target_type := self.scope(name)) in _NUMBERS and kind in (str, target_type) and not value.known
            ):
                if kind is target_type:  # The number stays as it is, but None is a TypeError.
                    return ColumnExpression(kind, lambda bindings: require_no_nulls(value.of(bindings)))
                return ColumnExpression(
                    target_type, lambda bindings: python_operators.parse_numbers(value.of(bindings), ARROW_TYPES[target_type])
                )
        raise NotColumnar(f"calls {name}()")


def _on_distinct_texts(value: ColumnExpression, place: tuple[str, int]) -> ColumnExpression:
    """Let an expression of one column of texts look at each distinct text only once, if the column has codes already."""

    def of(bindings: ColumnBindings) -> Array:
        if bindings.has_codes(*place) and len((codes := bindings.column(*place, as_codes=True)).dictionary) < bindings.count:
            texts = ColumnTable({place[1]: codes.dictionary}, len(codes.dictionary))
            with suppress(RowFallback):  # The text that fails may be in none of these rows.
                results = value.of(ColumnBindings(place[0], texts))
                if value.kind is bool:
                    return from_mask(as_numpy(results).take(as_numpy(codes.indices)))
                return pc.take(results, codes.indices)
        return value.of(bindings)

    return evolve(value, of=of)


def _placeholder_value(name: str, parts: tuple[Expression, ...]) -> Expression:
    """Return the part that a placeholder such as `_0` stands for. Raises `NotColumnar` if `name` is not a placeholder."""
    if not re.fullmatch(r"_\d+", name):
        raise NotColumnar(f"has {name}")
    return parts[int(name[1:])]


def _callee(tree: ast.expr, parts: tuple[Expression, ...]) -> tuple[str, Expression | None]:
    """Return the name of the function that a call refers to, and the receiver if the function is a method.

    The receiver is None for a global function. If the call has an unsupported form, the receiver is `Const(None)`, which makes `_call`
    reject it.
    """
    match tree:
        case ast.Attribute(ast.Name(owner), name):
            return name, _placeholder_value(owner, parts) if re.fullmatch(r"_\d+", owner) else Const(None)
        case ast.Name(name) if re.fullmatch(r"_\d+", name):
            match _placeholder_value(name, parts):
                case Python(template, inner_parts):
                    return _callee(parsed(template), inner_parts)
                case Global(global_name):
                    return global_name, None
                case other:
                    return getattr(other, "name", "a function"), Const(None)
    return source_text(Python(ast.unparse(tree), parts)), Const(None)
