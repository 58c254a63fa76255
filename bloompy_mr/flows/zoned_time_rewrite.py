"""Rewrites the rules of a flow, so that the times which they put into a named zone compare as instants, like those from files.

Without this, a rule that groups by `r.time.astimezone(BERLIN)` would merge the two hours of the night when the clocks go back.
"""

from __future__ import annotations

import builtins
import inspect
import re
from collections import ChainMap
from collections.abc import Mapping
from datetime import datetime
from types import CodeType
from typing import Any

from attrs import evolve, frozen

from bloompy.ir.nodes import Aggregate, Expression, Global, Method, Program, Python, Rule
from bloompy.ir.rewrite import STAGE, replaced
from bloompy.program.instance_setup import rule_scopes
from bloompy.stages.generated_rule_helper_calls import calling
from bloompy_mr.data.named_zones import as_instant, depends_on_fold
from bloompy_mr.flows.columns.return_types import declared_return_type, is_python_function
from bloompy_mr.flows.formats.type_conversion import without_none

_ZONE_METHODS = ("_0.astimezone", "_0.fromtimestamp")
_ZONE_KEYWORD = re.compile(r"\b(tz|tzinfo)=")
_ZONE_WORDS = frozenset({"astimezone", "fromtimestamp", "localize", "tz", "tzinfo"})
"""A function whose code has one of these names or keywords may put a time into a zone."""


def with_instants(cls: Any, program: Program) -> Program:
    """Return the program of a flow class, with `as_instant` around each expression that may give a time in a named zone.

    Rules without such expressions stay the same objects.
    """
    names = {name: ChainMap(dict(scope.closure), scope.globals) for name, scope in rule_scopes(cls).items()}
    rules = tuple(_rewritten(rule, program, _ZoneSources(cls, names.get(rule.scope, {}))) for rule in program.rules)
    return program if rules == program.rules else evolve(program, rules=rules)


def _rewritten(rule: Rule, program: Program, sources: _ZoneSources) -> Rule:
    """Return the rule with `as_instant` around the sources of zones, and around all user functions that fill a `datetime` column."""
    query = replaced(rule.query, sources.converted)
    columns = program.schemas[rule.head].columns if rule.head in program.schemas else ()
    time_positions = {i for i, column in enumerate(columns) if without_none(column.type)[0] is datetime}
    head = tuple(_converted_result(value) if i in time_positions else value for i, value in enumerate(query.head))
    query = evolve(query, head=head)
    return rule if query == rule.query else evolve(rule, query=query)


@frozen
class _ZoneSources:
    """Finds the expressions of a rule that may give a time in a named zone.

    Attributes:
        cls: the class of the flow.
        names: the global and closure variables of the rule, as far as they exist when the class is defined.
    """

    cls: type
    names: Mapping[str, Any]

    def converted(self, node: Any) -> Expression | None:
        """Return the replacement for a source of a zone, or None for any other node."""
        # All other global times compare as instants already, because their `tzinfo` is not a `ZoneAtOffset`.
        if isinstance(node, Global) and depends_on_fold(self.names.get(node.name)):
            return calling(as_instant, node, span=node.span)
        callee = _callee_of(node)
        if isinstance(callee, Method) and callee.name.startswith(STAGE):
            return node  # type: ignore[no-any-return]  # The rule belongs to an inner flow, which has been rewritten already.
        if callee is None or not (self._sets_zone(callee) or _ZONE_KEYWORD.search(node.template)):
            return None
        return calling(as_instant, evolve(node, parts=replaced(node.parts, self.converted)), span=node.span)

    def _sets_zone(self, callee: Expression) -> bool:
        match callee:
            case Global(name):
                return _may_return_zoned_time(self.names.get(name))
            case Method(name):
                return _may_return_zoned_time(getattr(self.cls, name, None))
        return isinstance(callee, Python) and callee.template in _ZONE_METHODS


def _may_return_zoned_time(function: Any) -> bool:
    """Return whether a user's function is declared to return a `datetime`, or sets a zone without a declaration that rules out times."""
    if not is_python_function(function) or declared_return_type(function):
        return False
    function = inspect.unwrap(function)
    code = getattr(function, "__code__", None)
    return code is not None and (_sets_zone(code) or "datetime" in _return_annotation(function))


def _return_annotation(function: Any) -> str:
    """Return the declared result of a function as a text, or "" if it has none."""
    try:
        return str(function.__annotations__.get("return", ""))
    except NameError:  # From Python 3.14 on, reading the annotations evaluates them.
        return ""


def _sets_zone(code: CodeType) -> bool:
    """Return whether compiled code, or code nested in it, has one of the `_ZONE_WORDS`."""
    # Python keeps the keywords of a call among the constants, as a tuple.
    keywords = [word for constant in code.co_consts if type(constant) is tuple for word in constant if type(word) is str]
    nested = (constant for constant in code.co_consts if isinstance(constant, CodeType))
    return not _ZONE_WORDS.isdisjoint([*code.co_names, *keywords]) or any(map(_sets_zone, nested))


def _converted_result(value: Expression) -> Expression:
    """Return an expression for a `datetime` column, with `as_instant` around it if a function of the user computes the time."""
    if isinstance(value, Aggregate) and value.arguments:
        first, *others = value.arguments
        return evolve(value, arguments=(_converted_result(first), *others))
    match _callee_of(value):
        # A constant such as `datetime(2024, 3, 31)` has no zone, and must stay a constant for columnar evaluation.
        # Built-in functions such as `max` only pass times on.
        case Global(name) | Method(name) if name != "datetime" and not hasattr(builtins, name) and not name.startswith(STAGE):
            return calling(as_instant, value, span=value.span)
    return value


def _callee_of(node: Any) -> Expression | None:
    """Return the function that a node calls, or None if the node is not a call."""
    return node.parts[0] if isinstance(node, Python) and node.template.startswith("_0(") else None
