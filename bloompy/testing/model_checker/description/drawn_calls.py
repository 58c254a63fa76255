"""The entries of a menu for a service: calls whose arguments each run draws. `typed_values.py` draws the single values."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import zip_longest
from typing import Any

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir.nodes import Get, Lookup, Member
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.groups.partitioning import plan_of
from bloompy.runtime.services.protocol import ServedCollection, ServedOperation, protocol_of
from bloompy.schema import Column
from bloompy.testing.histories.column_sources import ColumnSources, Place
from bloompy.testing.histories.service_calls import Subject, argument_of, observers_of, subjects_of
from bloompy.testing.model_checker.description.templates import Choices, Generated, filled
from bloompy.testing.model_checker.description.typed_values import NoValue, ValueDrawer

_USES_DEFAULT = (False, False, True)
"""An argument that has a default gets it in one of three calls."""


@frozen
class DrawnCall(Generated):
    """A call whose missing arguments come from their types. A read that selects nothing gets the beginning of a key.

    Attributes:
        subject: what is called.
        given: the templates of the arguments or selected values that the test has passed.
        payloads, client_rank: as for `ValueDrawer`.
        partitioned_by: for a read of a partitioned collection, the column that it must select. Otherwise "".
    """

    subject: Subject
    given: Mapping[str, Any]
    payloads: frozenset[str]
    client_rank: int
    partitioned_by: str = ""

    def draw(self, choices: Choices) -> tuple[str, Any]:
        """Return the function and the argument of a call, as a history has them."""
        __tracebackhide__ = True
        drawer = ValueDrawer(choices, self.payloads, self.client_rank)
        named = filled(dict(self.given), choices)
        if isinstance(self.subject, ServedOperation):
            columns = self.subject.declared.arguments
            defaults = self.subject.declared.defaults
            wanted = {column.name for column in columns if column.name not in defaults or not drawer.choose(_USES_DEFAULT)}
        else:
            columns = tuple(self.subject.columns)
            wanted = self._selected_columns(self.subject, drawer)
        key_counts = Counter[Any]()  # Plain keys of the same type differ within a call, or a transfer would go from "a" to "a".
        for column in columns:
            key_counts[column.type] += column.name not in self.payloads
            if column.name in wanted and column.name not in named:
                named[column.name] = self._value(drawer, column, key_counts[column.type])
        return self.subject.name, argument_of(self.subject, named)

    def _selected_columns(self, collection: ServedCollection, drawer: ValueDrawer) -> set[str]:
        key = collection.schema.key_names
        length = 0 if self.given else drawer.choose(range(len(key) + 1))
        return {*key[:length], self.partitioned_by}

    def _value(self, drawer: ValueDrawer, column: Column, key_rank: int) -> Any:
        __tracebackhide__ = True
        try:
            return drawer.value(column.type, column.name, key_rank)
        except NoValue as error:
            name = self.subject.name
            hint = f"pass a value, a function or a strategy, as in model.add_client(…, ({name!r}, {{{column.name!r}: …}}), times=None)"
            raise UsageError(f"{name} needs a value for {column.name}, but {error}", hint=hint) from None


def whole_menu(service: type[Bloom]) -> list[str]:
    """Return the names of all that a service offers. Changes and reads alternate, because the model checker takes only the first few."""
    observers = observers_of(service)
    changes = [name for name in subjects_of(service) if name not in observers]
    reads = [name for name in subjects_of(service) if name in observers]
    return [name for pair in zip_longest(changes, reads) for name in pair if name is not None]


@cached_per_class
def payloads_of(service: type[Bloom]) -> frozenset[str]:
    """Return the names of the arguments and columns that a service stores in its tables, but never uses as a part of a key."""
    program = service.program_ir.without_serving
    operations = protocol_of(service).operations
    # The first column of an operation is the id of the call.
    arguments: dict[Place, str] = {(name, at): column for name in operations for at, column in enumerate(program.schemas[name].names) if at}
    sources = ColumnSources(program, arguments, {})
    ours = {"dead_letter", *(f"{name}.waiting" for name in operations)}
    tables = [table for table in program.collections if table.kind == "table" and table.name not in ours]

    def names(is_key: bool) -> Iterable[str]:
        for table in tables:
            for at, column in enumerate(table.schema.columns):
                if column.key == is_key:
                    yield from (column.name, *sources.of_column(table.name, at))

    keys = set(names(is_key=True))
    for rule in program.rules:
        lookups = (node for node in expressions(rule.query) if isinstance(node, Lookup | Get | Member))
        keys |= sources.of_values((lookup.key for lookup in lookups), rule)
    return frozenset(names(is_key=False)) - keys


def partitioning_column(group: type[Bloom], subject: Subject) -> str:
    """Return the column that a read must select in this class, or "" if the subject is an operation or isn't partitioned."""
    plan = plan_of(group)
    if plan is None or not isinstance(subject, ServedCollection) or subject.name not in plan.keys:
        return ""
    name: str = subject.schema.names[plan.keys[subject.name].column]
    return name
