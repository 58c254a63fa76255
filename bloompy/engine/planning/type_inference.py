"""Infers the types of columns and expressions, in order to prove that an expression cannot raise.

Such an expression is called *safe*. The planner may evaluate a safe condition as early as it likes. Any other condition must wait for
the conditions that the user wrote before it.

A type here is a set of classes, and `ANY` means that nothing is known. A column's declared type is trusted only if rows are checked against
it at run time, as all input from outside is. For an unchecked column, the type is inferred from the rules that fill it.
Rules may be recursive, so `column_types` computes a least fixpoint, which starts from the checked columns.
"""

from __future__ import annotations

import ast
import typing
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from attrs import field, frozen

from bloompy.engine.planning.rule_lowering import DeclaredRelation, LoweredProgram, LoweredRule
from bloompy.engine.rows.relation import RelationKind
from bloompy.language.ir.aggregate_kinds import PICKING
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Lookup,
    Member,
    Parameter,
    Python,
    RowVariable,
    Scan,
    TickValue,
    Variable,
)
from bloompy.language.ir.value_types import ANY, OF_AGGREGATES, OF_TICK, Types, declared_types, join
from bloompy.language.ir.walk import target_names
from bloompy.lattices import is_lattice

type ColumnTypes = Mapping[str, tuple[Types, ...]]
"""For each relation, the types of its columns."""

NONE: Types = frozenset()
"""The empty type, for a column that has no known values yet. The fixpoint starts from this type."""

_INTEGERS: Types = frozenset({bool, int})
_FLOATS: Types = frozenset({float})
_NUMBERS: Types = _INTEGERS | _FLOATS
_TEXT: Types = frozenset({str})
_ORDERED = (_NUMBERS, _TEXT, frozenset({bytes}))
"""Within each of these sets of classes, `<` works between any two values."""
_EQUAL_TO_ITSELF: Types = _INTEGERS | _TEXT | {bytes, type(None), tuple, frozenset}
"""Every value of these classes equals itself. `float` is missing because of NaN."""
_HASHABLE: Types = _NUMBERS | _TEXT | {bytes, type(None)}
"""Every value of these classes is hashable. `tuple` is missing, because a tuple may hold a list."""


class InferredType(NamedTuple):
    """The possible classes of an expression's value, and whether the expression is safe (it cannot raise)."""

    types: Types = ANY
    safe: bool = False


_UNKNOWN = InferredType()


@frozen
class TypeScope:
    """The types of everything that the expressions of a query can refer to.

    Attributes:
        columns: the column types, by relation. If a relation is missing, its columns may have any type.
        variables: the types of the variables that `for` clauses bind. If a variable is missing, it may have any type.
        parameters: the values of the instance's params.
    """

    columns: ColumnTypes = field(factory=dict)
    variables: Mapping[str, Types] = field(factory=dict)
    parameters: Mapping[str, Any] = field(factory=dict)

    def within(self, body: Iterable[Clause]) -> TypeScope:
        """Return this scope, extended by the variables that the clauses bind."""
        bound: dict[str, Types] = {}
        for clause in body:
            if isinstance(clause, Condition):
                continue
            # In `for a, b in self.c`, each variable has the type of its column. Nothing is known about any other variable.
            if isinstance(clause, Scan) and isinstance(clause.target, tuple):
                columns = self.of(clause.collection)
                for i, part in enumerate(clause.target):
                    types = columns[i] if isinstance(part, str) and i < len(columns) else ANY
                    bound.update(dict.fromkeys(target_names(part), types))
            elif bound or self.variables:  # Otherwise the new variables hide no known type.
                bound.update(dict.fromkeys(target_names(clause.target), ANY))
        return TypeScope(self.columns, {**self.variables, **bound}, self.parameters) if bound else self

    def of(self, collection: str) -> tuple[Types, ...]:
        """Return the types of a relation's columns, or an empty tuple if the relation is unknown."""
        return self.columns.get(collection, ())

    def column(self, collection: str, i: int) -> Types:
        """Return the type of column `i` of a relation."""
        columns = self.of(collection)
        return columns[i] if i < len(columns) else ANY


# --- columns ----------------------------------------------------------------------------------------------------


def column_types(lowered: LoweredProgram, parameters: Mapping[str, Any]) -> ColumnTypes:
    """Return the types of all columns of all relations of a program.

    Rows from outside, and the rows of checked relations, have their declared types. Other rows have the types of their rules' heads.

    Args:
        lowered: the program.
        parameters: the values of the instance's params.
    """
    rules_by_target = _rules_by_target(lowered)
    types = {name: _initial_types(relation, name in rules_by_target) for name, relation in lowered.relations.items()}
    readers: dict[str, list[str]] = {}
    for name, derivations in rules_by_target.items():
        for derivation in derivations:
            for reference in derivation.references:
                readers.setdefault(reference.collection, []).append(name)

    # The scope shares the dict `types`, so it sees each update below.
    scope = TypeScope(typing.cast("dict[str, tuple[Types, ...]]", types), parameters=parameters)
    worklist = dict.fromkeys(rules_by_target)
    while worklist:
        name = next(iter(worklist))
        del worklist[name]
        before = list(types[name])
        if all(column == ANY for column in before):
            continue  # No rule can widen these types.
        for derivation in rules_by_target[name]:
            head = lowered.relations[derivation.head]
            derived = _declared(head) if head.checked else _of_head(derivation, scope)
            types[name] = [join(old, new) for old, new in zip(types[name], derived, strict=True)]
        if types[name] != before:
            worklist.update(dict.fromkeys(readers.get(name, ())))
    return {name: tuple(columns) for name, columns in types.items()}


def _rules_by_target(lowered: LoweredProgram) -> dict[str, list[LoweredRule]]:
    """Return the rules that fill each relation. This includes `<+` and `<+-` rules, whose rows arrive in the next tick."""
    by_target: dict[str, list[LoweredRule]] = {}
    for component in lowered.components:
        for derivation in component.derivations:
            by_target.setdefault(derivation.head, []).append(derivation)
    for target, rules in lowered.pending.items():
        right_sides = [part for rule, parts in rules if rule.operator != "<-" for part in parts]
        by_target.setdefault(target, []).extend(derivation for part in right_sides for derivation in by_target.get(part, ()))
    return {name: derivations for name, derivations in by_target.items() if derivations}


def _initial_types(declared: DeclaredRelation, derived: bool) -> list[Types]:
    """Return the column types that a relation has before any rule is considered. `derived` says whether rules fill the relation.

    A relation that can get rows from outside starts with its declared types. Two kinds of relations get no rows from outside, and start
    with the empty type: views derived only from tables, and internal relations that rules fill.
    """
    if declared.kind is RelationKind.STANDING or (declared.collection is None and derived):
        # Merging lattice values can produce a value of a type that no rule yields.
        return [ANY if is_lattice(column.type) else NONE for column in declared.schema.columns]
    return _declared(declared)


def _declared(declared: DeclaredRelation) -> list[Types]:
    """Return the types that the schema of a relation declares for its columns."""
    return [declared_types(column.type) for column in declared.schema.columns]


def _of_head(derivation: LoweredRule, scope: TypeScope) -> list[Types]:
    """Return the types of the columns that a rule yields."""
    inner = scope.within(derivation.query.body)
    return [infer_type(expression, inner).types for expression in derivation.query.head]


def has_order(first: Types, second: Types) -> bool:
    """Return whether `<` works between every value of the first type and every value of the second."""
    return any(first <= kind and second <= kind for kind in _ORDERED)


def equals_itself(possible: Types) -> bool:
    """Return whether every value of this type equals itself.

    NaN does not equal itself, yet an index lookup can find it. So for NaN, a lookup cannot replace `==`.
    """
    return possible <= _EQUAL_TO_ITSELF


# --- expressions ------------------------------------------------------------------------------------------------


def infer_type(expression: Expression, scope: TypeScope) -> InferredType:
    """Infer the type of an expression, and whether the expression is safe."""
    # Most nodes are of these two kinds, and a `match` would take several times as long.
    if type(expression) is Field and type(expression.row) is RowVariable:
        return InferredType(scope.column(expression.row.collection, expression.index), True)
    if type(expression) is Python:
        return _of_template(expression.template, *[infer_type(part, scope) for part in expression.parts])
    match expression:
        case Const(value):
            return InferredType(frozenset({type(value)}), True)
        case Variable(name):
            return InferredType(scope.variables.get(name, ANY), True)
        case RowVariable():
            return InferredType(frozenset({tuple}), True)
        case Parameter(name):
            return InferredType(frozenset({type(scope.parameters[name])}) if name in scope.parameters else ANY, True)
        case TickValue(name):
            return InferredType(frozenset({OF_TICK[name]}), True)
        case Field(Lookup(collection), _, index):
            return InferredType(scope.column(collection, index))  # This is not safe, because the row may be missing.
        case Field(Get(collection, key, default), _, index):
            return _of_get(scope.column(collection, index), infer_type(key, scope), default, index, scope)
        case Member(_, key):
            return InferredType(frozenset({bool}), infer_type(key, scope).safe)
        case Exists(body):
            inner = scope.within(body)
            return InferredType(frozenset({bool}), all(_is_safe_clause(clause, inner) for clause in body))
        case Aggregate(function, arguments, user):
            return (
                _UNKNOWN if user else InferredType(_of_aggregate(function, [infer_type(argument, scope).types for argument in arguments]))
            )
    return _UNKNOWN


def _is_safe_clause(clause: Clause, scope: TypeScope) -> bool:
    """Return whether a clause of a subquery cannot raise. A loop over a Python value is never considered safe."""
    match clause:
        case Scan():
            return True
        case Condition(test):
            return infer_type(test, scope).safe
    return False


def _of_get(column_type: Types, key: InferredType, default: Expression, index: int, scope: TypeScope) -> InferredType:
    """Infer the type of column `index` of `self.c.get(key, default)`. Nothing is known unless the default is written as a tuple."""
    match default:
        case Python(template, parts) if isinstance(parsed(template), ast.Tuple) and len(parts) > index:
            values = [infer_type(part, scope) for part in parts]
            return InferredType(join(column_type, values[index].types), key.safe and all(value.safe for value in values))
    return _UNKNOWN


def _of_aggregate(function: str, arguments: Sequence[Types]) -> Types:
    """Return the result type of a built-in aggregate, given the types of its arguments."""
    if function in OF_AGGREGATES:
        return frozenset({OF_AGGREGATES[function]})
    if function in PICKING:
        return arguments[0]
    if function == "sum" and arguments[0] <= _INTEGERS:
        return frozenset({int})
    numbers = _FLOATS if function == "avg" else _NUMBERS
    return numbers if function in ("sum", "avg") and arguments[0] <= _NUMBERS else ANY


@lru_cache(maxsize=2048)
def _of_template(template: str, *parts: InferredType) -> InferredType:
    """Infer the type of a template, which follows from the types of its placeholders alone."""
    return _of_python(parsed(template), parts)


def _of_python(node: ast.expr, parts: Sequence[InferredType]) -> InferredType:
    """Infer the type of a node of a template.

    `parts` has the types of the placeholders. Unsupported syntax has an unknown type, and is not safe.
    """
    if (number := hole(node)) is not None:
        return parts[number]
    match node:
        case ast.Constant(value):
            return InferredType(frozenset({type(value)}), True)
        case ast.Tuple(elements) if not any(isinstance(element, ast.Starred) for element in elements):
            return InferredType(frozenset({tuple}), all(_of_python(element, parts).safe for element in elements))
        case ast.Compare(left, operators, comparators):
            return _of_comparison(operators, [left, *comparators], parts)
        case ast.BoolOp(_, operands):
            values = [_of_python(operand, parts) for operand in operands]
            return InferredType(join(*(value.types for value in values)), all(value.safe for value in values))
        case ast.IfExp(test, body, orelse):
            branches = [_of_python(branch, parts) for branch in (body, orelse)]
            safe = _of_python(test, parts).safe and all(branch.safe for branch in branches)
            return InferredType(join(*(branch.types for branch in branches)), safe)
        case ast.UnaryOp(ast.Not(), operand):
            return InferredType(frozenset({bool}), _of_python(operand, parts).safe)
        case ast.UnaryOp(ast.USub() | ast.UAdd(), operand):
            signed = _of_python(operand, parts)
            kinds = frozenset(int if kind is bool else kind for kind in signed.types)
            return InferredType(kinds, signed.safe) if kinds <= _NUMBERS else _UNKNOWN
        case ast.BinOp(left, operator, right):
            return _of_arithmetic(_of_python(left, parts), _of_python(right, parts), operator)
        case ast.JoinedStr():
            return InferredType(_TEXT)
    return _UNKNOWN


def _of_comparison(operators: Sequence[ast.cmpop], operands: Sequence[ast.expr], parts: Sequence[InferredType]) -> InferredType:
    """Infer the type of a chain of comparisons.

    The chain is safe if its operands are safe, and each operator accepts the types on both of its sides.
    """
    values = [_of_python(operand, parts) for operand in operands]
    safe = all(value.safe for value in values)
    for operator, left, right in zip(operators, values, values[1:], strict=False):
        match operator:
            case ast.Eq() | ast.NotEq() | ast.Is() | ast.IsNot():
                continue
            case ast.In() | ast.NotIn():
                # A tuple can be searched for any value, a frozenset only for a hashable one, and a string only for a string.
                is_searchable = right.types <= {tuple} or (right.types <= {tuple, frozenset} and left.types <= _HASHABLE)
                safe = safe and (is_searchable or (left.types <= _TEXT and right.types <= _TEXT))
            case _:
                safe = safe and has_order(left.types, right.types)
    return InferredType(frozenset({bool}), safe)


def _of_arithmetic(left: InferredType, right: InferredType, operator: ast.operator) -> InferredType:
    """Infer the type of a binary operation.

    `+`, `-` and `*` are safe between two integers, and between two floats. Mixing an integer and a float is not safe, because a huge
    integer overflows when Python converts it to a float. Division is never safe.
    """
    numbers = left.types <= _NUMBERS and right.types <= _NUMBERS
    integers = left.types <= _INTEGERS and right.types <= _INTEGERS
    floats = left.types <= _FLOATS and right.types <= _FLOATS
    safe = left.safe and right.safe
    match operator:
        case ast.Add() if left.types <= _TEXT and right.types <= _TEXT:
            return InferredType(_TEXT, safe)
        case ast.Add() | ast.Sub() | ast.Mult() if integers:
            return InferredType(frozenset({int}), safe)
        case ast.Add() | ast.Sub() | ast.Mult() if floats:
            return InferredType(_FLOATS, safe)
        case ast.Add() | ast.Sub() | ast.Mult() | ast.FloorDiv() | ast.Mod() if numbers:
            return InferredType(frozenset({int}) if integers else _NUMBERS)
        case ast.Div() if numbers:
            return InferredType(_FLOATS)
    return _UNKNOWN
