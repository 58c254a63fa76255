"""Checks whether a rule uses lattice values monotonically (Bloom^L, section 3).

A rule is monotone if its result can only grow when its lattice inputs grow. A monotone rule may do these things with a lattice value:

- put it into a head column of the same lattice;
- compare it with a threshold in the direction of its growth, such as `lmax_value > 3`;
- iterate over it;
- pass it through a monotone operation: arithmetic, `min`, `max`, set operations, or a function marked `@lattice.monotone` or
  `@lattice.morphism`.

Any other use is a *misuse*. It is not an error, but it makes the read non-monotonic, so the collection must be complete before the rule
runs. The check works like type inference: it computes an `ExpressionGrowth` for each expression, from the leaves upwards.
An expression that depends on no lattice value is called *fixed*.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Mapping
from functools import lru_cache

from attrs import evolve, field, frozen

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
    Iterate,
    Lookup,
    Member,
    Python,
    RowVariable,
    Rule,
    Scan,
    Target,
    Variable,
)
from bloompy.language.ir.walk import parts, target_names
from bloompy.lattices import METHODS, Growth, Lattice, growth_of, lbag, lbool, lmap, lmax, lmin, lset
from bloompy.schema import Schema

type Kind = type[Lattice]


@frozen
class ExpressionGrowth:
    """How the value of an expression changes when lattice values grow.

    Attributes:
        of: the names of the collections whose lattice values the expression depends on. If the set is empty, the value is *fixed*.
        kind: the lattice in which the value grows. None if the value comes from a monotone function that does not declare the lattice of
            its result. Such a value fits any lattice.
    """

    of: frozenset[str] = frozenset()
    kind: Kind | None = None


FIXED = ExpressionGrowth()
"""The growth of a value that depends on no lattice value."""


def misused(rule: Rule, schemas: Mapping[str, Schema]) -> frozenset[str]:
    """Return the names of the collections whose lattice values the rule uses non-monotonically.

    `schemas` maps collection names to schemas. The result does not matter for a rule with aggregates, because all reads of such a rule are
    non-monotonic anyway.
    """
    if not any(schema.lattices for schema in schemas.values()):
        return frozenset()
    checker = _LatticeUseChecker(schemas)
    bound = checker.check_clauses(rule.query.body, {})
    head_columns = schemas[rule.head].columns if rule.head in schemas and not rule.by_key else ()
    head_lattices = dict(schemas[rule.head].lattices) if head_columns else {}
    for i, expression in enumerate(rule.query.head):
        checker.check_head_column(checker.growth(expression, bound), head_lattices.get(i))
    return frozenset(checker.misused)


type Bound = Mapping[str, ExpressionGrowth]
"""Maps the variables in scope to the growth of their values. A variable that is missing is fixed."""


@frozen
class _LatticeUseChecker:
    """Computes the growth of a query's expressions, and records each misuse of a lattice value.

    After a misuse, the value counts as fixed, because its collection will be complete before the rule runs.

    Attributes:
        schemas: the schema of each collection, by name.
        misused: the names of the collections whose lattice values were misused so far.
    """

    schemas: Mapping[str, Schema]
    misused: set[str] = field(factory=set)

    # -- clauses

    def check_clauses(self, clauses: Iterable[Clause], bound: Bound) -> Bound:
        """Check the clauses in order, and return the variables that are in scope after them."""
        for clause in clauses:
            match clause:
                case Scan(target, collection):
                    bound = {**bound, **self.bound_by_scan(target, collection)}
                case Iterate(target, source):
                    grown = self.growth(source, bound)
                    if grown.kind is not None and not grown.kind.elements:
                        self.misuse(grown)
                    # The loop variables are fixed values, and they shadow earlier variables of the same name.
                    bound = {name: value for name, value in bound.items() if name not in set(target_names(target))}
                case Condition(test):
                    self.check_condition(test, bound)
        return bound

    def bound_by_scan(self, target: Target, collection: str) -> Bound:
        """Return the growth of each variable that a scan binds. A row variable counts as fixed, and `growth` checks its uses."""
        schema = self.schemas.get(collection)
        variables: dict[str, ExpressionGrowth] = dict.fromkeys(target_names(target), FIXED)
        if isinstance(target, tuple) and schema is not None:
            for i, kind in schema.lattices:
                match target[i]:
                    case str(name):
                        variables[name] = ExpressionGrowth(frozenset((collection,)), kind)
                    case _:  # Unpacking a lattice value is a misuse, because a part can shrink while the whole grows.
                        self.misused.add(collection)
        return variables

    def check_condition(self, test: Expression, bound: Bound) -> ExpressionGrowth:
        """Check that a condition stays true once it is true, and return its growth."""
        grown = self.growth(test, bound)
        if grown.kind is not None and not grown.kind.truth:
            self.misuse(grown)
        return grown

    def check_head_column(self, grown: ExpressionGrowth, column: Kind | None) -> None:
        """Check that a growing value goes into a column of the same lattice. `column` is None for a column that is not a lattice."""
        if grown.of and (column is None or grown.kind not in (None, column)):
            self.misuse(grown)

    def misuse(self, grown: ExpressionGrowth) -> ExpressionGrowth:
        """Record a misuse for each collection that the value depends on. Always return `FIXED`. For a fixed value, nothing is recorded."""
        self.misused.update(grown.of)
        return FIXED

    # -- expressions

    def growth(self, expression: Expression, bound: Bound) -> ExpressionGrowth:
        """Return how the value of an expression grows, and record the misuses inside it."""
        match expression:
            case Variable(name):
                return bound.get(name, FIXED)
            case Field(row, _, index):
                self.require_fixed_parts(row, bound)
                # A `Get` is a non-monotonic read anyway. So its collection is complete before the rule runs, and the value cannot grow.
                return FIXED if isinstance(row, Get) else self.column_growth(row.collection, index)
            case RowVariable(_, collection) | Lookup(collection):
                self.require_fixed_parts(expression, bound)
                schema = self.schemas.get(collection)
                # A whole row is not a lattice value, so using a row with lattice columns is a misuse.
                return self.misuse(ExpressionGrowth(frozenset((collection,)))) if schema is not None and schema.lattices else FIXED
            case Exists(body, negated):
                return self.exists_growth(body, negated, bound)
            case Python(template, operands, _, declared):
                return self.python_growth(template, operands, declared, bound)
            case Aggregate() | Member() | Get():
                self.require_fixed_parts(expression, bound)
        return FIXED

    def require_fixed_parts(self, expression: Expression, bound: Bound) -> None:
        """Record a misuse for each direct subexpression that grows. Keys, defaults and arguments of aggregates must be fixed."""
        for part in parts(expression):
            self.misuse(self.growth(part, bound))

    def column_growth(self, collection: str, index: int) -> ExpressionGrowth:
        """Return the growth of a column, which is `FIXED` unless the column is a lattice."""
        schema = self.schemas.get(collection)
        kind = dict(schema.lattices).get(index) if schema is not None else None
        return FIXED if kind is None else ExpressionGrowth(frozenset((collection,)), kind)

    def exists_growth(self, body: tuple[Clause, ...], negated: bool, bound: Bound) -> ExpressionGrowth:
        """Return the growth of `any(…)`. It grows like an `lbool`, so negating it is a misuse of the lattice values that it reads."""
        inner = _LatticeUseChecker(self.schemas)
        used: set[str] = set()
        inside = bound
        for clause in body:
            inside = inner.check_clauses((clause,), inside)
            # `inner` has recorded the clause's misuses. A throwaway checker now finds the collections that the clause depends on.
            match clause:
                case Condition(test):
                    used |= _LatticeUseChecker(self.schemas).check_condition(test, inside).of
                case Iterate(_, source):
                    used |= _LatticeUseChecker(self.schemas).growth(source, inside).of
        self.misused.update(inner.misused)
        grown = ExpressionGrowth(frozenset(used - inner.misused), lbool)
        if not grown.of:
            return FIXED
        return self.misuse(grown) if negated else grown

    # -- Python

    def python_growth(self, template: str, operands: tuple[Expression, ...], declared: Growth | None, bound: Bound) -> ExpressionGrowth:
        """Return the growth of a `Python` node. For a call of a monotone function, `declared` says how its result grows."""
        match operands:
            # This is a method call, `value.name(arguments)`. Some methods of `Map` and `Bag` are known to be monotone.
            case (Python(called, (value,)), *arguments) if called.startswith("_0.") and template.startswith("_0("):
                owner = self.growth(value, bound)
                kind = lmap if owner.kind is not None and issubclass(owner.kind, lmap) else owner.kind
                method = METHODS.get((kind, called.removeprefix("_0.")))
                if owner.of and method is not None and _is_call(template, len(arguments) + 1):
                    argument_growths = [self.growth(argument, bound) for argument in arguments]
                    return self.call_growth(growth_of(method), [owner, *argument_growths])
        values = [self.growth(part, bound) for part in operands]
        if not any(value.of for value in values):
            return FIXED
        # In a call, the first operand is the function, and the others are its arguments.
        if declared is not None and _is_call(template, len(values)) and not values[0].of:
            return self.call_growth(declared, values[1:])
        return self.operator_growth(parsed(template), values, operands)

    def call_growth(self, declared: Growth | None, values: list[ExpressionGrowth]) -> ExpressionGrowth:
        """Return the growth of a call of a monotone function. Each growing argument must have the lattice that the function declares."""
        assert declared is not None
        if declared.builtin:
            return self.builtin_growth(declared, values)
        if declared.parameters:
            expected_kinds = [*declared.parameters, *[None] * len(values)]  # Arguments beyond the declared ones must be fixed.
            for value, kind in zip(values, expected_kinds, strict=False):
                if value.of and (kind is None or value.kind is not None and not issubclass(value.kind, kind)):
                    return self.misuse(_together(values))
        return evolve(_together(values), kind=declared.result)

    def builtin_growth(self, declared: Growth, values: list[ExpressionGrowth]) -> ExpressionGrowth:
        """Return the growth of a call of `len`, `sum`, `min`, `max` or `lmap.at`. The growth depends on the lattices of the arguments."""
        combined = _together(values)
        kinds = {value.kind for value in values if value.of}
        first = values[0].kind
        match declared.builtin:
            case "at" if values[0].of and first is not None and issubclass(first, lmap) and not any(value.of for value in values[1:]):
                return evolve(combined, kind=first.of)
            case "len" if first is not None and first.elements:
                return evolve(combined, kind=lmax)
            case "sum" if first is not None and first.__name__ == "lpset":
                return evolve(combined, kind=lmax)
            case "min" | "max" if len(values) > 1 and len(kinds) == 1 and kinds <= {lmax, lmin}:
                return evolve(combined, kind=kinds.pop())
            case "min" | "max" if len(values) == 1 and first is not None and issubclass(first, lset):
                return evolve(combined, kind=lmin if declared.builtin == "min" else lmax)
        return self.misuse(combined)

    def operator_growth(self, node: ast.AST, values: list[ExpressionGrowth], operands: tuple[Expression, ...]) -> ExpressionGrowth:
        """Return the growth of an operator's result, or record a misuse if the operator is not monotone here.

        Args:
            node: the syntax tree of the `Python` node's template.
            values: the growth of each operand.
            operands: the expressions that fill the template's holes (the placeholders `_0`, `_1`, …).
        """
        combined = _together(values)

        def value(part: ast.AST) -> ExpressionGrowth | None:
            """Return the growth of the operand in this hole, or None if `part` is not a hole."""
            number = hole(part)
            return values[number] if number is not None else None

        kind: Kind | None = None
        match node:
            case ast.BinOp(left, operator, right) if (a := value(left)) is not None and (b := value(right)) is not None:
                kind = _arithmetic(operator, a, b, _constant(operands, hole(left)), _constant(operands, hole(right)))
            case ast.UnaryOp(ast.USub(), operand) if (a := value(operand)) is not None:
                kind = _FLIPPED.get(a.kind)
            case ast.Compare(left, operators, rights):
                chain = [value(part) for part in (left, *rights)]
                pairs = zip(chain, operators, chain[1:], strict=False)
                grows = all(a is not None and b is not None and _stays_true(a, operator, b) for a, operator, b in pairs)
                kind = lbool if grows else None
            case ast.BoolOp(_, terms):
                truths = [value(part) for part in terms]
                kind = lbool if all(truth is not None and (not truth.of or truth.kind is lbool) for truth in truths) else None
            case ast.IfExp(test, then, otherwise) if (a := value(test)) is not None and not a.of:
                kinds = {branch.kind for branch in (value(then), value(otherwise)) if branch is not None and branch.of}
                kind = kinds.pop() if len(kinds) == 1 else None
        return evolve(combined, kind=kind) if kind is not None else self.misuse(combined)


def _together(values: Iterable[ExpressionGrowth]) -> ExpressionGrowth:
    """Return an `ExpressionGrowth` that depends on the collections of all these values. The caller sets the lattice of the result."""
    return ExpressionGrowth(frozenset().union(*(value.of for value in values)))


_FLIPPED: Mapping[Kind | None, Kind] = {lmax: lmin, lmin: lmax}
"""Maps the lattice of a number `x` to the lattice in which `-x` grows."""


def _constant(operands: tuple[Expression, ...], number: int | None) -> float | None:
    """Return the operand in hole `number` if it is a literal number, and otherwise None."""
    part = operands[number] if number is not None else None
    return part.value if isinstance(part, Const) and type(part.value) in (int, float) else None


def _arithmetic(operator: ast.operator, a: ExpressionGrowth, b: ExpressionGrowth, left: float | None, right: float | None) -> Kind | None:
    """Return the lattice in which `a operator b` grows, or None if the operation is not monotone. At least one operand must grow.

    `left` and `right` are the values of `a` and `b` if these are literal numbers, and otherwise None.
    """
    kinds = {value.kind for value in (a, b) if value.of}
    common_kind = kinds.pop() if len(kinds) == 1 else None
    match operator:
        case ast.Add():
            return common_kind if common_kind in (lmax, lmin) or (common_kind is lbag and a.of and b.of) else None
        case ast.Sub() if a.kind in _FLIPPED or b.kind in _FLIPPED:
            # `a - b` moves in the same direction as `a`, and in the opposite direction to `b`. If both change, they must move the result
            # the same way.
            first = a.kind if a.of else None
            second = _FLIPPED.get(b.kind) if b.of else None
            if (a.of and first is None) or (b.of and second is None) or (first and second and first is not second):
                return None
            return first or second
        case ast.Sub() if a.kind is lset and not b.of:
            return lset
        case ast.Mult() if common_kind in _FLIPPED:
            factor = left if b.of else right
            # The direction depends on the sign of the factor, and we know the sign only for a literal.
            if factor is None or (a.of and b.of):
                return None
            return common_kind if factor >= 0 else _FLIPPED[common_kind]
        case ast.Div() | ast.FloorDiv() if a.kind in _FLIPPED and not b.of and right:
            return a.kind if right > 0 else _FLIPPED[a.kind]
        case ast.BitOr() | ast.BitAnd() if common_kind is not None and issubclass(common_kind, lset):
            return common_kind if a.of and b.of else lset
        case ast.BitAnd() if common_kind is lbag and a.of and b.of:
            return lbag
    return None


def _stays_true(a: ExpressionGrowth, operator: ast.cmpop, b: ExpressionGrowth) -> bool:
    """Return whether the comparison `a operator b`, once it is true, stays true while its operands grow."""
    match operator:
        case ast.Gt() | ast.GtE():
            return _moves_only(a, 1) and _moves_only(b, -1)
        case ast.Lt() | ast.LtE():
            return _moves_only(a, -1) and _moves_only(b, 1)
        case ast.In():
            return not a.of and (not b.of or b.kind is not None and b.kind.elements)
    return not a.of and not b.of


def _moves_only(value: ExpressionGrowth, direction: int) -> bool:
    """Return whether a value is fixed, or moves only in this direction: 1 for up, -1 for down."""
    return not value.of or (value.kind is not None and value.kind.order == direction)


@lru_cache(maxsize=4096)
def _is_call(template: str, width: int) -> bool:
    """Return whether a template with `width` holes is the plain call `_0(_1, …)`, without keywords or stars."""
    return template == f"_0({', '.join(f'_{i}' for i in range(1, width))})"
