"""The data classes that describe a pipeline, which is the query plan of one rule in the numpy backend.

A pipeline scans one relation, joins other relations to it, filters the result, and finally computes the columns of the rule's head.
`compile.py` builds pipelines, and `join_pipeline_interpreter.py` runs them. They use these terms:

- A *binding* gives a value to each variable of the rule. A pipeline processes many bindings at once.
- A *slot* is a numbered array that holds the values of one variable, with one entry for each binding.
- An *attribute* is one column of one relation. Attributes that are compared or copied share an encoding (`attribute_classes.py`).
"""

from __future__ import annotations

from typing import Any

from attrs import field, frozen

type Attribute = tuple[str, int]
"""The name of a relation and the position of one of its columns."""


# --- expressions ------------------------------------------------------------------------------------------------


@frozen
class Slot:
    """An operand that reads the slot `number`. The values in the slot have the encoding of `attribute`."""

    number: int
    attribute: Attribute


@frozen
class Literal:
    """An operand that has the same value for all bindings: a constant, or a global name that the rule uses.

    Attributes:
        value: the constant, or the global name if `is_global` is true.
        is_global: whether `value` is a name. The name is looked up again at each evaluation.
        scope: the scope in which to look up the name.
        attribute: the attribute that the value is compared with or written into. The value is encoded like that attribute.
            None means a plain number.
    """

    # Comparing by type and repr keeps apart the constants that Python finds equal, such as 1, 1.0 and True.
    value: Any = field(eq=lambda value: (type(value), repr(value)))
    is_global: bool = False
    scope: str = ""
    attribute: Attribute | None = None


@frozen
class Arithmetic:
    """An operand that computes `left operator right` on integers. The operator is one of `+ - * // %`."""

    operator: str
    left: Operand
    right: Operand


@frozen
class AggregateResult:
    """An operand that reads the result of an aggregate for each group. `number` is a position in `ColumnPipeline.aggregations`."""

    number: int


type Operand = Slot | Literal | Arithmetic | AggregateResult


@frozen
class ColumnComparison:
    """A test that compares two operands of the same encoding. The operator is one of `== != < <= > >=`."""

    operator: str
    left: Operand
    right: Operand


@frozen
class Truth:
    """A test of whether a value counts as true, as in `if x.flag`."""

    operand: Slot


@frozen
class Logic:
    """A test that combines other tests. The operator is "and", "or" or "not"."""

    operator: str
    parts: tuple[Test, ...]


@frozen
class MembershipTest:
    """A test of whether `relation` has a row with the values of `key` in `columns`. With `negated`, the test is `not in`."""

    relation: str
    columns: tuple[int, ...]
    key: tuple[Operand, ...]
    negated: bool


@frozen
class ExistsTest:
    """A test of whether a subquery has any result, as in `any(…)`.

    Attributes:
        steps: the subquery's pipeline. It starts from the outer bindings, and its slot 0 holds the position of each outer binding.
        needs: the slots of the outer pipeline that the subquery reads.
        negated: whether the test is `not any(…)`.
    """

    steps: tuple[Step, ...]
    needs: frozenset[int]
    negated: bool


type Test = ColumnComparison | Truth | Logic | MembershipTest | ExistsTest


# --- steps ------------------------------------------------------------------------------------------------------


@frozen
class ColumnScan:
    """The first step of a pipeline, which makes one binding from each row of a relation.

    Attributes:
        driven: whether to read only the delta, which is the set of rows that the relation gained in the last round.
        loads: pairs `(column, slot)` that say which column to copy into which slot.
    """

    relation: str
    driven: bool
    loads: tuple[tuple[int, int], ...]


@frozen
class ColumnJoin:
    """A step that joins each binding with the rows of `relation` that have the values of `key` in `columns`.

    Attributes:
        loads: pairs `(column, slot)` that say which column of the matching rows to copy into which slot.
        is_semi_join: whether this is a semi-join, which only keeps the bindings that have a matching row.
    """

    relation: str
    columns: tuple[int, ...]
    key: tuple[Operand, ...]
    loads: tuple[tuple[int, int], ...]
    is_semi_join: bool


@frozen
class Filter:
    """A step that keeps only the bindings for which `test` holds."""

    test: Test


@frozen
class Narrow:
    """A projection: this step drops the slots that no later step needs.

    Attributes:
        keep: the slots that remain.
        distinct: whether to remove duplicate bindings too. It is true if duplicates can arise here and do not affect the result.
    """

    keep: tuple[Slot, ...]
    distinct: bool


type Step = ColumnScan | ColumnJoin | Filter | Narrow


@frozen
class Aggregation:
    """One aggregate in the head of a rule. `function` is "count", "sum", "min" or "max", and `argument` is None for a count."""

    function: str
    argument: Operand | None


@frozen
class ColumnPipeline:
    """The plan of one rule.

    A recursive rule has one pipeline for each recursive scan. That pipeline starts from the rows that the scanned relation gained in the
    last round.

    Attributes:
        head: the name of the relation that the rule fills.
        steps: the steps in order. The first is usually a `ColumnScan`. A rule that only lists constant rows has no steps.
        columns: the operands that compute the head's columns. In an aggregating rule, they give one value for each group.
        groups: the positions in `columns` by which an aggregating rule groups.
        aggregations: the rule's aggregates. An `AggregateResult` refers to one of them by position.
    """

    head: str
    steps: tuple[Step, ...]
    columns: tuple[Operand, ...]
    groups: tuple[int, ...] = ()
    aggregations: tuple[Aggregation, ...] = ()
