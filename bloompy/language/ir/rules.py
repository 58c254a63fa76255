"""The intermediate representation (IR) of rules: immutable nodes for statements, queries and expressions.

A `Rule` is one statement, and its right side is a `Select`. The body of a `Select` is a sequence of clauses, which bind variables and
test conditions. Each combination of values that passes all clauses is a *binding*. The head computes one row from each binding.

    ```
    self.near <= ((l.dst,) for l in self.link if l.cost < 3)
    ```

In this rule, the head is one `Field`, and the body is a `Scan` and a `Condition`.

Every node has a span, which is its position in the source. Comparisons ignore spans, so a rule that is printed and parsed again equals
the original. Any expression node may appear wherever an `Expression` is expected, unless its docstring restricts it.
"""

from __future__ import annotations

from typing import Any, Literal

from attrs import field, frozen

from bloompy.base.source_span import UNKNOWN, Span, calls_text
from bloompy.lattices import Growth

type Target = str | tuple[Target, ...]
"""The left side of a `for`: a name, or a tuple of targets to unpack into. The name "_" binds nothing."""


def _span() -> Any:
    """Return an attrs field for a source position, which `==` and `repr` ignore."""
    return field(default=UNKNOWN, eq=False, repr=False)


# --- expressions ------------------------------------------------------------------------------------------------


@frozen
class Const:
    """A literal, or the `default=` of a column. Comparisons include its type, so `Const(1)` and `Const(True)` differ."""

    value: Any = field(eq=lambda value: (type(value), repr(value) if is_literal(value) else (repr(value), value)))
    span: Span = _span()


def is_literal(value: Any) -> bool:
    """Return whether Python's compiler takes a value as a constant. It takes no enum, and no instance of another class."""
    if type(value) in (tuple, frozenset):
        return all(map(is_literal, value))
    return value is None or value is ... or type(value) in (str, int, bool, float, bytes, complex)


@frozen
class Variable:
    """A variable that a query binds in a `for`, or in a nested Python comprehension or lambda.

    For a whole row, see `RowVariable`.
    """

    name: str
    span: Span = _span()


@frozen
class RowVariable:
    """A variable that holds a whole row, as `name` does in `for name in self.collection`. Its value is a row with named columns."""

    name: str
    collection: str
    span: Span = _span()


@frozen
class Field:
    """One column of a row, written `row.name`. `index` is the position of that column in the row."""

    row: RowVariable | Lookup | Get
    name: str
    index: int
    span: Span = _span()


@frozen
class Parameter:
    """A param of the instance, written `self.name`. Params of inner modules have dotted names."""

    name: str
    span: Span = _span()


@frozen
class TickValue:
    """A value that is constant during a tick: the node's address, the time, the number of the tick, or the tick's random number."""

    name: Literal["me", "now", "step", "rand"]
    span: Span = _span()


@frozen
class Global:
    """A Python name that the rule uses but does not bind.

    Module globals and builtins are bound late, as in Python. Closure variables are captured for each instance.
    """

    name: str
    span: Span = _span()


TEMPLATE_CLASS = "bloompy_template"
"""A t-string becomes a call of the `Global` with this name, so that nobody takes a user's own class `Template` for it."""


@frozen
class Method:
    """A reference to a helper method of the program.

    The method is static, or reads nothing but params from `self`. In an inner module, the name begins with the module's dotted prefix.
    """

    name: str
    span: Span = _span()


@frozen
class Member:
    """The test `key in self.collection`, or `not in` if `negated`. A key of one column is a bare value, and any other key is a tuple."""

    collection: str
    key: Expression
    negated: bool = False
    span: Span = _span()


@frozen
class Lookup:
    """`self.collection[key]`: the row with this key. If evaluation reaches the lookup and there is no such row, the binding is dropped.

    If the rule's `Requirement` names the lookup, the tick also fails.
    """

    collection: str
    key: Expression
    span: Span = _span()


@frozen
class Get:
    """`self.collection.get(key, default)`: the row with this key, or else `default`, which is a tuple with all columns of a row."""

    collection: str
    key: Expression
    default: Expression
    span: Span = _span()


@frozen
class Exists:
    """The subquery `any(condition for … in … if …)`, which reads at least one collection.

    The condition is stored as the last clause of `body`. The body may use variables of the enclosing query.
    `all(p for …)` is stored as the negation of `any(not p for …)`.
    """

    body: tuple[Clause, ...]
    negated: bool = False
    span: Span = _span()


@frozen
class Aggregate:
    """A call of an aggregate, such as `agg.sum(x)`. If `user` is set, the aggregate is user-defined. Only heads contain aggregates.

    The built-in aggregates have these arguments:

    - `count`: none.
    - `rank`: (order, per), where `per` is a Python tuple expression.
    - `percentile` and `approx_percentile`: (x, q).
    - `argmin` and `argmax`: (what, by).
    - `top` and `sample`: (what, by, n).
    - All others: (x).

    Only a stage sets `is_lazy`, for a `collect_set` of all whole rows of the table in the query's last clause.
    Its result may then be a `FrozenRows` in place of a frozenset.
    """

    function: str
    arguments: tuple[Expression, ...]
    user: bool = False
    span: Span = _span()
    is_lazy: bool = field(default=False, repr=False)


@frozen
class Python:
    """Any other Python expression, stored as a template in which the names _0, _1, … stand for the subexpressions in `parts`.

    `f(x.a) + 1` is Python("_0 + _1", (Python("_0(_1)", (Global("f"), Field(…))), Const(1))).

    Attributes:
        growth: for a call, how the function's result changes when its lattice arguments grow. None if that is not known.
    """

    template: str
    parts: tuple[Expression, ...]
    span: Span = _span()
    growth: Growth | None = None


ORDERED_ROW = "·row"
"""The row variable in the expressions of a `RowOrder`."""


@frozen
class RowOrder:
    """Describes an ordered index. Its `repr` is the name of the index, so pages with equal orders share one.

    Attributes:
        collection: the table or view.
        group_columns: the positions of the columns that a page selects by `==`. Each group of rows is sorted on its own.
        sort_by: the parts of a row's *sort value*, most significant first.
        only: the index holds only the rows that pass these tests.
        scope: the `Rule.scope` of the functions in `sort_by`, or "" if it calls none.
    """

    collection: str
    group_columns: tuple[int, ...]
    sort_by: tuple[Expression, ...]
    only: tuple[Expression, ...]
    scope: str
    span: Span = _span()


@frozen
class RangeLimit:
    """Compares the tuple of the first `width` parts of a sort value with `limit`. If `width` is 0, it compares the first part itself.

    `operator` is "<", "<=", ">", ">=" or "startswith".
    """

    operator: str
    width: int
    limit: Expression
    span: Span = _span()


@frozen
class Page:
    """A sorted tuple with at least the first `length` items of a query. Only `engine/planning/ordered_scans.py` creates this node.

    Attributes:
        arguments: a tuple of the values that the page takes from the enclosing query.
        length: how many items the enclosing query needs.
        asked: the row variable that holds `arguments`. The attributes below see no other outer variable, except for `lookup`.
        query: one scan with its conditions. The head is the item.
        order: the index to scan.
        group: the values of `order.group_columns`.
        limits: the range to scan.
        descending: whether the page has the last items instead.
        lookup: the expression that the page replaces, for display.
    """

    arguments: Expression
    length: Expression
    asked: str
    query: Select
    order: RowOrder
    group: tuple[Expression, ...]
    limits: tuple[RangeLimit, ...]
    descending: bool
    lookup: Field
    span: Span = _span()

    @property
    def scan(self) -> Scan:
        """The `for` of the query."""
        scan = self.query.body[0]
        assert isinstance(scan, Scan)
        return scan


type _Leaf = Const | Variable | RowVariable | Parameter | TickValue | Global | Method
type Expression = _Leaf | Field | Member | Lookup | Get | Exists | Aggregate | Python | Page

# --- queries ----------------------------------------------------------------------------------------------------


@frozen
class Scan:
    """The clause `for target in self.collection`. A single name binds the whole row, and a tuple of names unpacks its columns."""

    target: Target
    collection: str
    span: Span = _span()


@frozen
class Iterate:
    """The clause `for target in <Python value>`. It yields one binding for each item of the value, like a flat map."""

    target: Target
    source: Expression
    span: Span = _span()


@frozen
class Condition:
    """The clause `if test`. The compiler splits `if a and b` into one `Condition` for `a` and one for `b`."""

    test: Expression
    span: Span = _span()


type Clause = Scan | Iterate | Condition


@frozen
class Select:
    """A query, written as a comprehension.

    A literal row is a Select with an empty body. The query `self.c` is a Select whose body is one Scan.

    Attributes:
        head: one expression for each column of the result. For `<-`, these are all columns or only the key (see `Rule.by_key`).
        body: the clauses, in the order in which they were written.
        names: the names of the result's columns. Empty if `bloompy.language.ir.walk.head_names` can derive them from the head.
        once: whether the query was written as `{… for …}`. It then yields each row once, even for a collection that keeps duplicates.
    """

    head: tuple[Expression, ...]
    body: tuple[Clause, ...]
    span: Span = _span()
    names: tuple[str, ...] = ()
    once: bool = field(default=False, eq=False, repr=False)


# --- programs ---------------------------------------------------------------------------------------------------

type Operator = Literal["<=", "<+", "<-", "<+-", "<~", "="]


@frozen
class Requirement:
    """The lookups of a statement that fail the tick with `MissingRow` if they find no row. `analysis/required_rows.py` chooses them.

    A lookup is named by its span, and may be in the statement itself or in one of its subqueries.

    Attributes:
        in_values: the lookups that need their row when the head or the source of a `for` reaches them.
        in_conditions: those that need it when a condition reaches them.
        tests: the rows are needed only in a tick in which all these tests hold.
        is_standing: whether the statement needs no event, so that a node may have no input to blame for a missing row.
        waived_if: while one of these tests holds, a missing row fails no tick. Only a replica's rules have any.
        earlier: what release 0.8.0 required of the statement, which decides the outcome of the log entries that it has written.
    """

    in_values: tuple[Span, ...]
    in_conditions: tuple[Span, ...] = ()
    tests: tuple[Expression, ...] = ()
    is_standing: bool = False
    waived_if: tuple[Member, ...] = ()
    earlier: Requirement | None = None

    def in_force(self) -> tuple[Requirement, ...]:
        """Return the requirements to check. One that can't be waived covers the earlier one."""
        return (self, self.earlier) if self.waived_if and self.earlier else (self,)


@frozen
class Rule:
    """One statement, of the form `head operator query`.

    Attributes:
        label: "Class.method", the name under which users see the rule.
        statement: the number of the statement in its method, from 0.
            It is -1 for a generated rule, such as the rule that initializes a lattice to its bottom value.
        kind: the kind of the method. The rule of an "invariant" has the head "" and the operator "=", and must not yield any row.
        head: the name of the collection that the rule fills.
        operator: the Bloom operator, or "=" if the statement defines a temporary.
        query: the right side of the statement.
        by_key: for `<-`, whether the query yields only keys instead of whole rows.
        scope: the name of the `Scope` (globals and closure) in which `Global` names are looked up.
            It has the form "inner.module.method@python.module:Class".
        module: the dotted name of the inner module that has the rule, or "" for the program itself.
        span: where the statement is in the source. For a statement of a helper method, it is a `SpanInHelper`.
        made: the names of the compiler stages that rewrote or added this rule. Empty for a rule as the user wrote it.
            The label and span of a rewritten rule are still those of the original.
        taken: the rules that were inlined into this one. This rule originally read their head collections, and now contains their clauses
            instead.
        requirement: the lookups that must find their rows, or None if every missing row only drops its binding.
    """

    label: str
    statement: int
    kind: Literal["rule", "bootstrap", "invariant"]
    head: str
    operator: Operator
    query: Select
    by_key: bool = False
    scope: str = ""
    module: str = ""
    span: Span = _span()
    made: tuple[str, ...] = field(default=(), eq=False, repr=False)
    taken: tuple[Rule, ...] = field(default=(), eq=False, repr=False)
    requirement: Requirement | None = field(default=None, eq=False, repr=False)

    @property
    def place(self) -> str:
        """A text that identifies the rule in messages: its label, the last stage that changed it, and its file and line if known."""
        label = f"{self.label} ({self.made[-1]})" if self.made else self.label
        if calls := calls_text(self.span):
            label += f" ({calls})"
        return f"{label} at {self.span}" if self.span.line else label
