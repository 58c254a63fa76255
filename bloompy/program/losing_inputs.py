"""Finds the collections of a class in which two rows of one tick would lose an update, and guards the inputs of modules against that."""

from __future__ import annotations

from itertools import combinations
from typing import Any

from bloompy.base.user_code.ownership import is_our_file
from bloompy.language.analysis.rule_authors import INPUT_GUARD
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.ir import nodes
from bloompy.program.batching import says_message, users_choice
from bloompy.program.class_cache import cached_per_class, modules_of
from bloompy.program.rule_methods import compiled_method


@cached_per_class
def losing_inputs(cls: type[Any]) -> dict[str, str]:
    """Return the collections whose rows must not share a tick, each with the table that both rows would update from its old rows.

    Only the user's rules count. A collection is included if such a rule loops over it, or over a view or a module's input that it fills.
    """
    at_risk = {
        f"{prefix}.{name}": f"{prefix}.{table}"
        for prefix, module in modules_of(cls).items()
        if users_choice(module.program) != "all"
        for name, table in losing_inputs(module.program).items()
    }
    methods = [
        compiled_method(cls, name)
        for name, declared in cls._declared.items()
        if isinstance(declared, RuleMethod) and declared.scope == "node" and not is_our_file(declared.function.__code__.co_filename)
    ]
    if not methods:
        return at_risk
    # These imports are late because our own classes don't need them, and because `assembly` imports this module.
    from bloompy.language.compiler.mistakes.lost_updates import TickSharing, losing_loops
    from bloompy.program.assembly import all_collections, unstaged_program

    program = unstaged_program(cls, all_collections(cls))
    for method in methods:
        at_risk |= {loop.collection: rule.head for rule, loop in losing_loops(program, method, TickSharing.of(cls))}
    unvisited = list(at_risk)
    for name in unvisited:
        if program.by_name[name].kind != "table":
            rules = (rule for rule in program.rules if rule.head == name and rule.operator in ("<=", "="))
            for source in (clause.collection for rule in rules for clause in rule.query.body if isinstance(clause, nodes.Scan)):
                if source not in at_risk:
                    at_risk[source] = at_risk[name]
                    unvisited.append(source)
    return at_risk


def input_guards(cls: type[Any], program: nodes.Program) -> list[nodes.Rule]:
    """Return invariants that fail a tick in which a module gets more input than its rules can handle.

    A node takes one input in each tick, but the outer rules can derive several rows from it.

    Args:
        cls: the class of the module.
        program: its program, whose names have no prefix yet.
    """
    inputs = [collection for collection in program.collections if collection.kind == "input" and "." not in collection.name]
    if says_message(cls):
        pairs = [*zip(inputs, inputs, strict=True), *combinations(inputs, 2)]
    elif inputs and users_choice(cls) != "all":
        pairs = [(collection, collection) for collection in inputs if collection.name in losing_inputs(cls)]
    else:
        pairs = []
    return [_guard(cls, first, second) for first, second in pairs]


def _guard(cls: type, first: nodes.Collection, second: nodes.Collection) -> nodes.Rule:
    """Return an invariant that forbids a row of `first` along with another row of `second`."""
    span = first.span
    other_row: list[nodes.Clause] = [nodes.Scan("other", second.name, span)]
    if first is second:
        rows = nodes.RowVariable("one", first.name, span), nodes.RowVariable("other", first.name, span)
        other_row.append(nodes.Condition(nodes.Python("_0 != _1", rows, span), span))
    body = nodes.Scan("one", first.name, span), nodes.Condition(nodes.Exists(tuple(other_row), False, span), span)
    text = (
        f"the module {cls.__name__} got several rows in one tick, which would all see its old tables; "
        f'send them through a loopback, which gives each its own tick, or write __batch__ = "all" in {cls.__name__} if they may share one'
    )
    query = nodes.Select((nodes.Const(text, span),), body, span, ("problem",))
    return nodes.Rule(f"{cls.__name__}.{INPUT_GUARD}", -1, "invariant", "", "=", query, span=span)
