"""Getters for the values that a generated function needs from its instance, such as relations and params.

A `FunctionTemplate` is the compiled code of such a function. All instances of a program share it, and it may be saved to disk.
So it cannot hold the values of any one instance. Instead, it holds a recipe for each value: a tuple of a getter from this module and the
getter's arguments. For example, the recipe

    ```
    (instance_item, RELATIONS, "item")
    ```

makes `FunctionTemplate.bind` call `instance_item(instance, RELATIONS, "item")`, which returns that instance's relation `item`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial
from operator import attrgetter
from typing import Any

from bloompy.engine.rows.aggregate_bag import AggregateBag
from bloompy.engine.rows.partial_aggregates import AggregateSummary
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen import runtime_support
from bloompy.engine.rule_codegen.shared_closure_factories import InstanceContext
from bloompy.errors import UnorderableValues
from bloompy.values.aggregates import AGGREGATES

# These are attribute paths for `instance_item`. Each path starts at an `InstanceContext`, and ends at a mapping whose keys are names.
RELATIONS = "workspace.relations"
PARAMETERS = "workspace.environment.parameters"
METHODS = "workspace.environment.methods"


@cache
def _getter_of(path: str) -> Callable[[InstanceContext], Any]:
    return attrgetter(path)


def constant(_: InstanceContext, value: Any) -> Any:
    """Return `value`, which is the same for all instances."""
    return value


def instance_attribute(instance: InstanceContext, path: str) -> Any:
    """Return the attribute of the instance at a dotted path, such as "workspace.constants"."""
    return _getter_of(path)(instance)


def instance_item(instance: InstanceContext, path: str, name: str) -> Any:
    """Return the item `name` of the instance's mapping at a dotted path."""
    return _getter_of(path)(instance)[name]


def row_of(instance: InstanceContext, relation: str) -> Callable[[PlainRow], Any]:
    """Return a function that converts a plain tuple of a relation into a row with named columns."""
    return instance.workspace.schemas[relation].row.make


def check_of(instance: InstanceContext, relation: str, collection: str) -> Callable[[PlainRow], PlainRow]:
    """Return a function that checks a row against the schema of a relation. Its errors name `collection`."""
    schema = instance.workspace.schemas[relation]
    if not schema.has_class_columns:
        return partial(schema.check, collection)
    message_checks = instance.workspace.environment.message_checks

    def check(row: PlainRow) -> PlainRow:
        row = schema.check(collection, row)
        if collection in message_checks:
            message_checks[collection](row)
        return row

    return check


def head_check_of(instance: InstanceContext, collection: str) -> Callable[[PlainRow], PlainRow]:
    """Return a function that checks a row against the schema of the rule's head. Its errors name `collection`."""
    return check_of(instance, instance.head, collection)


def fitting_of(instance: InstanceContext) -> Callable[[tuple[type, ...]], int | None]:
    """Return a function that looks up the cached result of the type check for the rule's head.

    The returned function takes the types of a row's values, and returns None if no result is cached.
    """
    return instance.workspace.schemas[instance.head].verdicts_by_types.get


def lift_of(instance: InstanceContext, collection: str) -> Callable[[PlainRow], PlainRow]:
    """Return a function that converts the values in the head's lattice columns to lattice values. Its errors name `collection`."""
    return partial(instance.workspace.schemas[instance.head].lifted, collection)


def aggregate_of(
    instance: InstanceContext, name: str, user: bool, place: str
) -> Callable[[list[Any] | AggregateBag | AggregateSummary, PlainRow], Any]:
    """Return a function that applies an aggregate to the values of one group.

    Args:
        instance: supplies the scope in which a user's aggregate is looked up.
        name: the name of the aggregate.
        user: True for an aggregate that the user has defined, False for a built-in one.
        place: the name and the source position of the rule, for error messages.
    """
    built_in = None if user else AGGREGATES[name]

    def aggregate(values: list[Any] | AggregateBag | AggregateSummary, group: PlainRow) -> Any:
        """Aggregate the values of one group.

        If `values` is an `AggregateBag` or an `AggregateSummary`, its own method computes a built-in aggregate.
        `group` is only used in error messages.
        """
        try:
            if isinstance(values, AggregateSummary):
                return values.aggregate(name)
            if built_in is None:
                return runtime_support.user_aggregate(name, instance.scope)(list(values))
            return values.aggregate(name) if isinstance(values, AggregateBag) else built_in(values)
        except UnorderableValues as error:
            raise UnorderableValues(f"{place}, group {group!r}: {error.message}", hint=error.hint) from None

    return aggregate
