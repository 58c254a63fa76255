"""Compiled functions that all instances of a program share, and the context that binds them to one instance.

A `FunctionTemplate` holds the code of a factory, but no state of any instance. `bind` calls the factory with the relations and params
of one instance, and gets a function that has them as closure variables.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from attrs import Factory, frozen

from bloompy.engine.planning.query_planner import Layouts
from bloompy.engine.planning.rule_lowering import LoweredRule
from bloompy.engine.planning.subquery_delta_joins import SubquerySite, sites
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.tick_agenda import TickAgenda
from bloompy.engine.rows.tick_types import Environment, PlainRow, Scope
from bloompy.engine.rule_codegen.runtime_support import TickConstants
from bloompy.errors import KeyConflict
from bloompy.schema import Schema

type Derive = Callable[..., Any]
"""A generated function of a rule. Its parameters depend on its `FunctionForm`."""

PREFIX = "rule "
"""The start of the name of each rule's generated function, as tracebacks show it."""


def generated(code: CodeType) -> bool:
    """Return whether a code object belongs to the generated function of a rule."""
    return code.co_name.startswith(PREFIX)


@frozen
class Workspace:
    """The state of one instance that all its generated functions share.

    Attributes:
        relations: the relations, by name.
        schemas: the schemas of the relations, by name.
        layouts: the types and sizes that the planner uses.
        environment: the instance's address, params, methods and scopes.
        constants: the time, number and random value of the current tick.
        agenda: records what the current tick changes.
        known_sites: the cache of `sites_of`, by the id of the lowered rule. All instances of a prepared program share it.
        sized_plans: the cached functions whose plans depend on table sizes. Each is given as its rule's cache, and its key in that cache.
    """

    relations: Mapping[str, Relation]
    schemas: Mapping[str, Schema]
    layouts: Layouts
    environment: Environment
    constants: TickConstants
    agenda: TickAgenda
    known_sites: dict[int, tuple[SubquerySite, ...]] = Factory(dict)
    sized_plans: list[tuple[dict[Any, Derive], Any]] = Factory(list)

    def sites_of(self, derivation: LoweredRule) -> tuple[SubquerySite, ...]:
        """Return the subqueries and lookups through which the expressions of one of the program's rules read relations."""
        if id(derivation) not in self.known_sites:
            self.known_sites[id(derivation)] = tuple(sites(derivation.query, self.schemas))
        return self.known_sites[id(derivation)]


class InstanceContext(NamedTuple):
    """The values that one instance supplies to the functions of one rule.

    Attributes:
        workspace: the state of the instance.
        scope: the globals and the closure in which the rule looks up names.
        head: the name of the relation that the rule fills.
        conflict: builds the error for two different rows with the same key.
    """

    workspace: Workspace
    scope: Scope
    head: str
    conflict: Callable[[PlainRow, PlainRow], KeyConflict]


type Given = tuple[Any, ...]
"""The recipe for a closure variable: a getter from `instance_value_getters.py`, followed by the getter's arguments.

`FunctionTemplate.bind` calls `getter(instance, *arguments)` to get the variable's value.
"""


class FunctionTemplate(NamedTuple):
    """A compiled function of a rule, not yet bound to an instance.

    Attributes:
        code: the code of `_factory`, which takes the values of one instance and returns the function.
        closure: the names of the rule's closure variables, if the user's class is defined inside a function.
            Their values are the factory's first arguments.
        outer: the recipes for the factory's other arguments, in order.
        plan_sizes: the table sizes that the function's query plan depends on. Each key is a pair `(relation, columns)`.
    """

    code: CodeType
    closure: tuple[str, ...]
    outer: tuple[Given, ...]
    plan_sizes: Mapping[tuple[str, tuple[int, ...]], float]

    def bind(self, instance: InstanceContext) -> Derive:
        """Return the function for one instance."""
        scope = instance.scope
        values = [*map(scope.closure.__getitem__, self.closure)]
        for getter, *arguments in self.outer:
            values.append(getter(instance, *arguments))
        # The function gets the user's module as its globals.
        function: Derive = FunctionType(self.code, scope.globals)(*values)
        return function
