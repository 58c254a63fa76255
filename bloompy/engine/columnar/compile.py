"""The compiler from rules to pipelines of column operations (`pipeline_steps.py`).

It supports columns, constants, integer arithmetic, comparisons, `and`, `or`, `not`, membership tests, `any(…)` and equality joins.
It also supports the aggregates count, sum, min and max. For anything else it raises `ColumnarUnsupported`.
A pipeline works on batches of variable bindings. A *slot* is a numbered array that holds one variable for the whole batch.
An *attribute* is a column of a relation. Recursive rules are evaluated in rounds. The *delta* of a relation holds the rows that it
gained in the last round.

The join order comes from `engine/planning/query_planner.py`, as it does for the generated Python functions.
A rule is compiled in two passes.
First, `_PipelineCompiler` translates the steps of the plan, and assigns a slot to each column that the rule reads. Then
`slot_liveness.py` tells each scan which columns to load, and inserts steps that drop slots after their last use.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from attrs import evolve, frozen

from bloompy.base.user_code.objects import MISSING
from bloompy.engine.columnar.attribute_classes import AttributeClasses
from bloompy.engine.columnar.pipeline_steps import (
    AggregateResult,
    Aggregation,
    Arithmetic,
    Attribute,
    ColumnComparison,
    ColumnPipeline,
    ExistsTest,
    Filter,
    Literal,
    Logic,
    MembershipTest,
    Operand,
    Slot,
    Test,
    Truth,
)
from bloompy.engine.columnar.recursive_rule_decomposition import split
from bloompy.engine.columnar.slot_liveness import PlacedStep, ScanState, UnresolvedScan, finish_steps, slots_of, slots_read_by
from bloompy.engine.columnar.unsupported import ColumnarUnsupported
from bloompy.engine.planning.query_planner import Drive, Find, Flatten, Layouts, Probe, ScanAll, plan
from bloompy.engine.planning.query_planner import Step as PlanStep
from bloompy.engine.planning.query_planner import Test as PlanTest
from bloompy.engine.planning.rule_lowering import DeclaredRelation, LoweredRule
from bloompy.engine.rows.tick_types import Environment
from bloompy.language.ir.ast_templates import parsed
from bloompy.language.ir.inlined_subqueries import is_inlined_subquery
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.nodes import (
    Aggregate,
    Const,
    Exists,
    Expression,
    Field,
    Global,
    Member,
    Parameter,
    Python,
    RowVariable,
    Rule,
    Scan,
    TickValue,
    Variable,
)
from bloompy.language.ir.walk import free_names, has_aggregate
from bloompy.lattices import is_lattice, lmax, lmin

_ARITHMETIC = {ast.Add: "+", ast.Sub: "-", ast.Mult: "*", ast.FloorDiv: "//", ast.Mod: "%"}
_COMPARISONS = {ast.Eq: "==", ast.NotEq: "!=", ast.Lt: "<", ast.LtE: "<=", ast.Gt: ">", ast.GtE: ">=", ast.Is: "==", ast.IsNot: "!="}
_AGGREGATES = frozenset({"count", "sum", "min", "max"})
_IDEMPOTENT = frozenset({"min", "max"})
"""The aggregates whose result does not change if a binding occurs twice."""


@frozen
class DeltaPipeline:
    """A pipeline of a recursive rule. It starts from the rows that the relation `driver` gained in the last round."""

    driver: str
    pipeline: ColumnPipeline


@frozen
class CompiledPipelines:
    """The compiled rules of one component, which is a group of relations that depend on each other.

    Attributes:
        heads: the names of the relations that the rules fill.
        seeds: the pipelines of the rules that are not recursive. Each runs once.
        rounds: the pipelines of the recursive rules. They run in every round, until a round finds no new rows.
        classes: the classes of attributes that must share an encoding.
        inputs: for each relation that the rules read but do not fill, the positions of the columns that they read.
        keys: for each head, the positions of its key columns.
        merged: for each head, a dict from the position of each lattice column to its merge function, "min" or "max".
        widths: for each head, the number of its columns.
        rules: the program's statements that the pipelines come from.
        declared: the declarations of all relations, by name.
    """

    heads: tuple[str, ...]
    seeds: tuple[ColumnPipeline, ...]
    rounds: tuple[DeltaPipeline, ...]
    classes: AttributeClasses
    inputs: Mapping[str, tuple[int, ...]]
    keys: Mapping[str, tuple[int, ...]]
    merged: Mapping[str, Mapping[int, str]]
    widths: Mapping[str, int]
    rules: tuple[Rule, ...]
    declared: Mapping[str, DeclaredRelation]


def compile_pipelines(derivations: Sequence[LoweredRule], layouts: Layouts, environment: Environment) -> CompiledPipelines:
    """Compile the rules of one component into pipelines.

    Raises:
        ColumnarUnsupported: if a rule uses something that the backend cannot evaluate.
    """
    rules = tuple(derivation.rule for derivation in derivations)
    derivations, parts = split(derivations, frozenset(derivation.head for derivation in derivations))
    heads = tuple(dict.fromkeys(derivation.head for derivation in derivations))
    if parts:
        layouts = _with_parts(layouts, parts)
    declared = layouts.relations
    classes = AttributeClasses()
    seeds: list[ColumnPipeline] = []
    rounds: list[DeltaPipeline] = []
    inputs: dict[str, set[int]] = {}
    for derivation in derivations:
        if declared[derivation.head].checked:
            raise ColumnarUnsupported("checks of each row")
        recursive_reads = [reference for reference in derivation.references if reference.collection in heads]
        if any(not reference.scanned for reference in recursive_reads) or (recursive_reads and derivation.aggregates):
            raise ColumnarUnsupported("recursion that is not a join")
        body = derivation.query.body
        # A recursive rule gets one pipeline for each recursive scan. That scan is the pipeline's driver: it reads only the delta.
        # Any other rule gets a single pipeline without a driver.
        drivers: list[int] = [i for i, clause in enumerate(body) if isinstance(clause, Scan) and clause.collection in heads]
        for driver in drivers or (None,):
            pipeline = _PipelineCompiler(derivation, layouts, environment, classes, inputs).pipeline(driver)
            if driver is None:
                seeds.append(pipeline)
            else:
                clause = body[driver]
                assert isinstance(clause, Scan)
                rounds.append(DeltaPipeline(clause.collection, pipeline))
    return CompiledPipelines(
        heads=heads,
        seeds=tuple(seeds),
        rounds=tuple(rounds),
        classes=classes,
        inputs={name: tuple(sorted(columns)) for name, columns in inputs.items() if name not in heads},
        keys={name: declared[name].schema.key_indexes for name in heads},
        merged={name: _lattice_columns(declared[name]) for name in heads},
        widths={name: declared[name].schema.width for name in heads},
        rules=rules,
        declared=declared,
    )


def _lattice_columns(declared: DeclaredRelation) -> dict[int, str]:
    """Return "min" or "max" for each lattice column of a relation, by position.

    Raises:
        ColumnarUnsupported: for a lattice other than `lmin` and `lmax`, for a lattice in the key, or if only some value columns
            are lattices.
    """
    functions: dict[int, str] = {}
    for i, column in enumerate(declared.schema.columns):
        if is_lattice(column.type):
            if column.key or column.type not in (lmin, lmax):
                raise ColumnarUnsupported(f"a column of type {column.text}")
            functions[i] = column.type.__name__[1:]  # "lmin" becomes "min", and "lmax" becomes "max".
    value_column_count = sum(not column.key for column in declared.schema.columns)
    if functions and len(functions) != value_column_count:
        raise ColumnarUnsupported("lattice columns beside others")
    return functions


def _with_parts(layouts: Layouts, parts: Sequence[DeclaredRelation]) -> Layouts:
    """Return `layouts` extended by the intermediate relations that `split` created.

    Their sizes are unknown, so the planner gets a size of 0.
    """
    parts_by_name = {part.name: part for part in parts}
    sizes = layouts.sizes

    def size(name: str, columns: tuple[int, ...]) -> float:
        return 0.0 if name in parts_by_name else sizes(name, columns)

    return evolve(layouts, relations={**layouts.relations, **parts_by_name}, sizes=size)


type Names = dict[str, tuple[ScanState, int | None]]
"""Maps each variable of a rule to the scan that binds it, and to the position of its column.

A position of None means that the variable holds the whole row.
"""


class _PipelineCompiler:
    """Compiles one rule into one pipeline. Create an instance for each pipeline, and call `pipeline` once.

    Attributes:
        classes: the attribute classes of the whole component. The compiler merges classes as it finds joins and copies.
        inputs: the columns that the component reads, by relation. The compiler adds the columns that this rule reads.
        aggregations: the aggregates found in the rule's head so far.
        last_slot: the highest slot number in use. Numbers start at 1, because subqueries reserve slot 0.
    """

    def __init__(
        self,
        derivation: LoweredRule,
        layouts: Layouts,
        environment: Environment,
        classes: AttributeClasses,
        inputs: dict[str, set[int]],
    ) -> None:
        self.derivation = derivation
        self.query = derivation.query
        self.layouts = layouts
        self.environment = environment
        self.classes = classes
        self.inputs = inputs
        self.aggregations: list[Aggregation] = []
        self.last_slot = 0

    def pipeline(self, driver: int | None) -> ColumnPipeline:
        """Return the rule's pipeline.

        In a recursive rule, one scan reads just the delta. `driver` is the position of that scan in the rule's body.
        For other rules, it is None.
        """
        names: Names = {}
        placed: list[PlacedStep] = []
        for step in plan(self.query.body, self.layouts, driver):
            placed.append(self._compile_step(step, names))
        columns = tuple(self._compile_head_column(i, expression, names) for i, expression in enumerate(self.query.head))
        aggregating = any(has_aggregate(expression) for expression in self.query.head)
        groups = tuple(i for i, operand in enumerate(columns) if not _reads_aggregate(operand)) if aggregating else ()
        result_slots = {slot for operand in columns for slot in slots_of(operand)}
        for aggregation in self.aggregations:
            if aggregation.argument is not None:
                result_slots |= slots_of(aggregation.argument)
        duplicates_matter = any(aggregation.function not in _IDEMPOTENT for aggregation in self.aggregations)
        steps = finish_steps(placed, result_slots, duplicates_matter, self.layouts)
        return ColumnPipeline(self.derivation.head, steps, columns, groups, tuple(self.aggregations))

    # -- steps

    def _compile_step(self, step: PlanStep, names: Names) -> PlacedStep:
        """Translate one step of the planner's plan. A scan adds its variables to `names`."""
        match step:
            case Drive(scan):
                return self._compile_scan(scan, names, (), (), driven=True)
            case ScanAll(scan):
                return self._compile_scan(scan, names, (), ())
            case Find(scan, key):
                return self._compile_scan(scan, names, self.layouts.relations[scan.collection].schema.key_indexes, key)
            case Probe(scan, columns, values):
                return self._compile_scan(scan, names, columns, values)
            case PlanTest(condition):
                return Filter(self._compile_test(condition.test, names)), None
            case Flatten():
                raise ColumnarUnsupported("iteration over a Python value")
        raise AssertionError(step)

    def _compile_scan(
        self, scan: Scan, names: Names, columns: tuple[int, ...], values: Sequence[Expression], driven: bool = False
    ) -> tuple[UnresolvedScan, ScanState]:
        """Translate a scan for the rows that have `values` in `columns`. With `driven`, the scan reads only the delta."""
        key = [self._compile_operand(value, names) for value in values]
        layout = self.layouts.relations[scan.collection]
        looks_up_whole_key = bool(columns) and set(layout.schema.key_indexes) <= set(columns)
        state = ScanState(scan.collection, looks_up_whole_key)
        for i, (column, operand) in enumerate(zip(columns, key, strict=True)):
            attribute = (scan.collection, column)
            key[i] = self._share_encoding(attribute, operand)
            # The column equals the operand in every matching row, so it never needs to be loaded.
            if isinstance(key[i], Slot | Literal):
                state.operands[column] = key[i]  # type: ignore[assignment]  # mypy does not narrow `key[i]`.
        self.inputs.setdefault(scan.collection, set()).update(columns)
        self._bind_variables(scan, state, names)
        return UnresolvedScan(scan.collection, driven, columns, tuple(key)), state

    @staticmethod
    def _bind_variables(scan: Scan, state: ScanState, names: Names) -> None:
        """Add the scan's variables to `names`: one for the row in `for x in …`, or one for each column in `for a, b in …`."""
        if isinstance(scan.target, str):
            names[scan.target] = (state, None)
            return
        if any(not isinstance(part, str) for part in scan.target):
            raise ColumnarUnsupported("a nested pattern")
        variables = [str(part) for part in scan.target if part != "_"]
        if len(set(variables)) < len(variables):
            raise ColumnarUnsupported("a name bound twice")
        names |= {str(part): (state, i) for i, part in enumerate(scan.target)}

    # -- operands

    def _compile_operand(self, expression: Expression, names: Names) -> Operand:
        """Translate an expression that yields a value. An aggregate is also added to `self.aggregations`."""
        match expression:
            case Field(RowVariable(name), _, index):
                scan, _ = names[name]
                return self._column_operand(scan, index)
            case Variable(name):
                scan, column = names[name]
                assert column is not None
                return self._column_operand(scan, column)
            case Const(value):
                return Literal(value)
            case Parameter(name):
                return Literal(self.environment.parameters[name])
            case TickValue("me"):
                return Literal(self.environment.me)
            case Global(name):
                return Literal(name, is_global=True, scope=self.derivation.rule.scope)
            case Aggregate(function, arguments, user) if function in _AGGREGATES and not user:
                argument = self._require_ints(self._compile_operand(arguments[0], names)) if arguments else None
                self.aggregations.append(Aggregation(function, argument))
                return AggregateResult(len(self.aggregations) - 1)
            case Python() if is_inlined_subquery(expression):
                raise ColumnarUnsupported("the value of a query that is computed for each binding")
            case Python(template, parts):
                return self._compile_arithmetic(parsed(template), parts, names)
        raise ColumnarUnsupported(_describe(expression))

    def _column_operand(self, scan: ScanState, column: int) -> Operand:
        """Return the operand that holds one column of a scan. On first use, assign a slot and make the scan load the column."""
        operand = scan.operands.get(column)
        if operand is None:
            attribute = (scan.relation, column)
            self.classes.add(attribute)
            operand = scan.operands[column] = Slot(self._new_slot(), attribute)
            scan.loads[column] = operand.number
            self.inputs.setdefault(scan.relation, set()).add(column)
        return operand

    def _new_slot(self) -> int:
        self.last_slot += 1
        return self.last_slot

    def _compile_arithmetic(self, node: ast.expr, parts: tuple[Expression, ...], names: Names) -> Operand:
        """Translate the syntax tree of a Python expression that yields a value. In the tree, the name `_0` stands for `parts[0]`, etc."""
        match node:
            case ast.Name():
                return self._compile_operand(parts[int(node.id[1:])], names)
            case ast.Constant(value):
                return Literal(value)
            case ast.BinOp(left, operator, right) if type(operator) in _ARITHMETIC:
                left_operand = self._require_ints(self._compile_arithmetic(left, parts, names))
                right_operand = self._require_ints(self._compile_arithmetic(right, parts, names))
                return Arithmetic(_ARITHMETIC[type(operator)], left_operand, right_operand)
            case ast.UnaryOp(ast.USub(), operand):
                return Arithmetic("-", Literal(0), self._require_ints(self._compile_arithmetic(operand, parts, names)))
        raise ColumnarUnsupported(f"the expression {_source_text(node, parts)}")

    def _require_ints(self, operand: Operand) -> Operand:
        """Record that the operand is used as a number, so its slot must hold real ints and not dictionary codes. Return the operand."""
        if isinstance(operand, Slot):
            self.classes[operand.attribute].numbers = True
        return operand

    def _share_encoding(self, attribute: Attribute, operand: Operand) -> Operand:
        """Make an operand and an attribute use the same encoding. The operand can then be compared with the attribute, or written into it.

        Return the operand to use from now on. For a literal, this is a copy that refers to the attribute.
        Any other operand is returned unchanged.
        """
        match operand:
            case Slot(_, slot_attribute):
                self.classes.unite(attribute, slot_attribute)
                return operand
            case Literal():
                attached = evolve(operand, attribute=attribute)
                self.classes[attribute].literals.append(attached)
                return attached
        # Any other operand is a calculated number, so the attribute must hold real ints too.
        self.classes[attribute].numbers = True
        return operand

    # -- tests

    def _compile_test(self, expression: Expression, names: Names) -> Test:
        """Translate an expression that is used as a condition."""
        match expression:
            case Python(template, parts):
                return self._compile_python_test(parsed(template), parts, names)
            case Member(collection, key, negated):
                return self._compile_membership(collection, key, negated, names)
            case Exists():
                return self._compile_exists(expression, names)
        operand = self._compile_operand(expression, names)
        if not isinstance(operand, Slot):
            raise ColumnarUnsupported("a constant as a condition")
        return Truth(operand)

    def _compile_python_test(self, node: ast.expr, parts: tuple[Expression, ...], names: Names) -> Test:
        """Translate the syntax tree of a Python condition. In the tree, the name `_0` stands for `parts[0]`, etc."""
        match node:
            case ast.Name():
                return self._compile_test(parts[int(node.id[1:])], names)
            case ast.BoolOp(operator, values):
                tests = tuple(self._compile_python_test(value, parts, names) for value in values)
                return Logic("and" if isinstance(operator, ast.And) else "or", tests)
            case ast.UnaryOp(ast.Not(), operand):
                return Logic("not", (self._compile_python_test(operand, parts, names),))
            case ast.Compare(left, operators, rights):
                # A chain such as `a < b < c` becomes `a < b and b < c`.
                sides = [left, *rights]
                comparisons = tuple(
                    self._compile_comparison(operator, sides[i], sides[i + 1], parts, names) for i, operator in enumerate(operators)
                )
                return comparisons[0] if len(comparisons) == 1 else Logic("and", comparisons)
        raise ColumnarUnsupported(f"the condition {_source_text(node, parts)}")

    def _compile_comparison(
        self, operator: ast.cmpop, left: ast.expr, right: ast.expr, parts: tuple[Expression, ...], names: Names
    ) -> ColumnComparison:
        """Translate `left operator right`. `is` and `is not` are supported only with None on the right."""
        symbol = _COMPARISONS.get(type(operator))
        left_operand = self._compile_arithmetic(left, parts, names)
        right_operand = self._compile_arithmetic(right, parts, names)
        if symbol is None or (isinstance(operator, ast.Is | ast.IsNot) and right_operand != Literal(None)):
            raise ColumnarUnsupported("a comparison other than == != < <= > >=")
        if symbol not in ("==", "!="):
            # Dictionary codes do not preserve the order of values, so only ints can be ordered.
            return ColumnComparison(symbol, self._require_ints(left_operand), self._require_ints(right_operand))
        if isinstance(left_operand, Slot):
            return ColumnComparison(symbol, left_operand, self._share_encoding(left_operand.attribute, right_operand))
        if isinstance(right_operand, Slot):
            return ColumnComparison(symbol, self._share_encoding(right_operand.attribute, left_operand), right_operand)
        return ColumnComparison(symbol, left_operand, right_operand)

    def _compile_membership(self, collection: str, key: Expression, negated: bool, names: Names) -> MembershipTest:
        """Translate `key in collection`, or `key not in collection` if `negated`."""
        key_columns = self.layouts.relations[collection].schema.key_indexes
        if isinstance(key, RowVariable):
            scan, _ = names[key.name]
            if len(key_columns) != self.layouts.relations[scan.relation].schema.width:
                raise ColumnarUnsupported("a whole row as a key")
            operands = [self._column_operand(scan, i) for i in range(len(key_columns))]
        else:
            key_parts = columns_of(key, len(key_columns))
            if key_parts is None:
                raise ColumnarUnsupported("a key that cannot be taken apart")
            operands = [self._compile_operand(part, names) for part in key_parts]
        encoded_key = tuple(self._share_encoding((collection, i), operand) for i, operand in zip(key_columns, operands, strict=True))
        self.inputs.setdefault(collection, set()).update(key_columns)
        return MembershipTest(collection, key_columns, encoded_key, negated)

    def _compile_exists(self, expression: Exists, names: Names) -> ExistsTest:
        """Translate `any(…)` into a nested pipeline that starts from the bindings of the outer pipeline."""
        outer_names = frozenset(free_names(expression).keys() & names.keys())
        inner_names = dict(names)
        last_outer_slot = self.last_slot
        placed = [self._compile_step(step, inner_names) for step in plan(expression.body, self.layouts, bound=outer_names)]
        steps = finish_steps(placed, set(), False, self.layouts, is_subquery=True)
        read_slots = {slot for step, _ in placed for slot in slots_read_by(step)}
        outer_slots = frozenset(slot for slot in read_slots if not self._is_loaded_by_subquery(slot, placed, last_outer_slot))
        return ExistsTest(steps, outer_slots, expression.negated)

    @staticmethod
    def _is_loaded_by_subquery(slot: int, placed: Iterable[PlacedStep], last_outer_slot: int) -> bool:
        """Return whether the slot is loaded by one of the subquery's steps, which are in `placed`.

        A slot number above `last_outer_slot` does not prove this. If the subquery is the first to read a column of the outer query, that
        column gets a new slot too.
        """
        return slot > last_outer_slot and any(scan is not None and slot in scan.loads.values() for _, scan in placed)

    # -- heads

    def _compile_head_column(self, i: int, expression: Expression, names: Names) -> Operand:
        """Translate the expression that computes column `i` of the rule's head."""
        attribute = (self.derivation.head, i)
        operand = self._compile_operand(expression, names)
        if isinstance(operand, Slot | Literal):
            return self._share_encoding(attribute, operand)
        if _reads_aggregate(operand) and slots_of(operand):
            raise ColumnarUnsupported("an aggregate and a column in one expression")
        # The column gets calculated numbers, whose range is not known in advance.
        self.classes[attribute].numbers = self.classes[attribute].open = True
        return operand


def _reads_aggregate(operand: Operand) -> bool:
    """Return whether an operand is, or contains, the result of an aggregate."""
    match operand:
        case AggregateResult():
            return True
        case Arithmetic(_, left, right):
            return _reads_aggregate(left) or _reads_aggregate(right)
    return False


def _describe(expression: Expression) -> str:
    """Return a few words that name an unsupported expression, for the message of `ColumnarUnsupported`."""
    match expression:
        case RowVariable():
            return "a whole row as a value"
        case TickValue(name):
            return f"self.{name}"
        case Aggregate(function):
            return f"the aggregate {function}"
    return f"a {type(expression).__name__.lower()} expression"


def _source_text(node: ast.expr, parts: Sequence[Expression]) -> str:
    """Return a Python expression roughly as the user wrote it, with the placeholders `_0`, `_1`, … replaced by `parts`."""

    def part_text(placeholder: re.Match[str]) -> str:
        """Return the text of one part, or "…" if the part is more than a column, a name or a constant."""
        match parts[int(placeholder[1])]:
            case Field(RowVariable(row), column):
                return f"{row}.{column}"
            case Variable(name) | Global(name):
                return name
            case Const(value):
                return repr(value)
        return "…"

    return re.sub(r"\b_(\d+)\b", part_text, ast.unparse(node))


def literal_value(literal: Literal, environment: Environment) -> Any:
    """Return the current value of a literal. A global name is looked up in the rule's closure, and then in its module.

    Raises:
        ColumnarUnsupported: if the name is not found. The generated Python function then handles the name, or raises the right error.
    """
    if not literal.is_global:
        return literal.value
    scope = environment.scopes.get(literal.scope)
    if scope is not None and (value := scope.value_of(literal.value, MISSING)) is not MISSING:
        return value
    raise ColumnarUnsupported(f"the name {literal.value}")
