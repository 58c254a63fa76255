"""Finds out which rows a call can touch, so that calls with different rows can share a tick and still act as if each had its own.

    ```
    @operation
    def book(self, show: str, seat: int, buyer: str) -> str:
        if (show, seat) in self.sold:
            return self.sold[show, seat].owner
        self.sold <+ (show, seat, buyer)
        return buyer
    ```

This operation reads and writes `sold` only at the key (show, seat). Two calls with different keys therefore commute, and neither can
tell whether the other has run. The analysis errs on the safe side: an operation with any statement of another form shares no tick.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from operator import itemgetter
from typing import Any

from bloompy.language.analysis.dependencies import aggregates, expressions, references
from bloompy.language.analysis.request_flow import rules_downstream
from bloompy.language.analysis.single_inputs import active_rules, reads_tick_number
from bloompy.language.ir.equality_condition_classes import column_of, compared_column
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.nodes import Clause, Exists, Expression, Field, Get, Lookup, Member, Program, RowVariable, Rule, Scan
from bloompy.program.batching import batching_of, is_server
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.services.protocol import protocol_of
from bloompy.schema import PlainRow

type Footprint = Sequence[tuple[str, Callable[[PlainRow], Hashable]]]
"""Pairs of a table and a function that returns a part of a key, given a request. Requests that share no such part are independent."""
type _Access = tuple[str, dict[int, int]]
"""A read or write of a collection. For some of its columns, it has the column of the call whose value all affected rows have there."""


@cached_per_class
def footprints_of(cls: type[Any]) -> dict[str, Footprint]:
    """Return the footprint of each operation whose calls may share a tick, by the channel of its requests."""
    operations = protocol_of(cls).operations
    _ = cls.program_ir
    if not operations or batching_of(cls) != "input" or is_server(cls) or any(each.declared.waits for each in operations.values()):
        return {}
    program: Program = cls.__unserved__
    footprints: dict[str, Footprint] = {}
    for name, rules in active_rules(program, operations).items():
        if (touched := _touched_keys(program, name, rules)) is not None:
            channel = operations[name].channels[-1]
            offset = len(operations[name].header) - 1  # A call has its id where a request has its header.
            footprint = [(table, itemgetter(*(offset + column for column in columns))) for table, columns in touched]
            # The service has one record for each caller.
            footprints[channel.name] = [("", itemgetter(channel.schema.index["call_caller"])), *footprint]
    return footprints


def _touched_keys(program: Program, operation: str, active: list[Rule]) -> list[tuple[str, tuple[int, ...]]] | None:
    """Return (table, columns of the call) for each access to a table that the operation changes, or None if calls may interact.

    All entries for one table stand for the same columns of its key. `active` has the rules that can fire in a tick of the operation.
    """
    handlers = [rule for rule in active if any(read.collection == operation for read in references(rule, {}))]
    others = [rule for rule in active if not any(rule is handler for handler in handlers)]
    if not all(_handles_calls_separately(program, operation, rule) for rule in handlers):
        return None
    changed = sorted({rule.head for rule in handlers} - {"", f"{operation}.reply"})
    if not _are_bystanders(program, others, [*changed, f"{operation}.reply"]):
        return None
    accesses = [access for rule in handlers for access in _accesses(program, operation, rule)]
    touched: list[tuple[str, tuple[int, ...]]] = []
    for table in changed:
        bindings = [binding for name, binding in accesses if name == table]
        columns = [column for column in program.schemas[table].key_indexes if all(column in binding for binding in bindings)]
        if not columns:
            return None
        touched += dict.fromkeys((table, tuple(binding[column] for column in columns)) for binding in bindings)
    return touched


def _handles_calls_separately(program: Program, operation: str, rule: Rule) -> bool:
    """Return whether a rule loops over the calls once, reads only tables besides, and changes a table, answers its call or checks it."""
    loops = [clause for clause in rule.query.body if isinstance(clause, Scan) and clause.collection == operation]
    transient = [read for read in references(rule, {}) if program.by_name[read.collection].kind != "table"]
    if len(loops) != 1 or len(transient) != 1 or aggregates(rule.query) or reads_tick_number(rule):
        return False
    if rule.head == f"{operation}.reply":
        return column_of(rule.query.head[0], loops[0]) == 0
    return not rule.head or program.by_name[rule.head].kind == "table"


def _are_bystanders(program: Program, rules: list[Rule], changed: list[str]) -> bool:
    """Return whether rules that need no call can neither see the state between two calls, nor change a table.

    A temporary may follow the changes, since only the rules of other inputs read it, in ticks of their own.
    """
    if any(rule.operator not in ("<=", "=") or (rule.head and program.by_name[rule.head].kind == "table") for rule in rules):
        return False
    following = [rule for name in changed for rule in rules_downstream(program, name, rules)]
    moving = {*changed, *(rule.head for rule in following)}
    invariants = (rule for rule in rules if not rule.head)
    return all(rule.operator == "=" for rule in following) and not any(
        read.collection in moving for rule in invariants for read in references(rule, {})
    )


def _accesses(program: Program, operation: str, rule: Rule) -> Iterator[_Access]:
    """Yield each read of a handler, and its write."""
    query = rule.query

    def argument(expression: Expression) -> int | None:
        match expression:
            case Field(RowVariable(collection=collection), index=index) if collection == operation and index > 0:
                return index
        return None

    def bound(scan: Scan, body: tuple[Clause, ...]) -> dict[int, int]:
        compared = filter(None, (compared_column(clause, scan) for clause in body))
        return {column: index for column, value in compared if (index := argument(value)) is not None}

    def scans(body: tuple[Clause, ...]) -> list[tuple[Scan, dict[int, int]]]:
        return [(clause, bound(clause, body)) for clause in body if isinstance(clause, Scan)]

    def known(columns: Sequence[int], values: Sequence[Expression], loops: Sequence[tuple[Scan, dict[int, int]]] = ()) -> dict[int, int]:
        """Return the arguments that some values are. A value may also be a column of a row that one of the `loops` has found by it."""
        binding = {}
        for column, value in zip(columns, values, strict=False):
            copied = (arguments.get(index) for scan, arguments in loops if (index := column_of(value, scan)) is not None)
            if (index := argument(value) or next(copied, None)) is not None:
                binding[column] = index
        return binding

    loops = scans(query.body)
    yield from ((scan.collection, binding) for scan, binding in loops)
    for node in expressions(query):
        if isinstance(node, Exists):
            yield from ((scan.collection, binding) for scan, binding in scans(node.body))
        elif isinstance(node, Member | Lookup | Get):
            key = program.schemas[node.collection].key_indexes
            yield node.collection, known(key, columns_of(node.key, len(key)) or ())
    if rule.head:
        schema = program.schemas[rule.head]
        yield rule.head, known(schema.key_indexes if rule.by_key else range(schema.width), query.head, loops)
