"""Recognizes rules that would count a repeated request twice. That is a mistake only once somebody repeats one, so the runtime checks."""

from __future__ import annotations

from bloompy.base.user_code.ownership import is_our_file
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.analysis.request_flow import reads_of, rules_downstream
from bloompy.language.compiler.mistakes.running_totals import adds_to_total, appends_to_tuple, compares_and_sets
from bloompy.language.ir import nodes


def table_that_counts_copies(program: nodes.Program, request: str) -> str:
    """Return a table to which a user's rule adds for each copy of a request, or "" if no rule plainly does."""
    downstream = list(rules_downstream(program, request, program.rules))
    changed_tables = {rule.head for rule in downstream if program.by_name[rule.head].kind == "table"}
    for change in downstream:
        if change.operator != "<+-" or change.head not in changed_tables or is_our_file(change.span.file):
            continue
        rules = _with_views(program, change)
        reads = {name for rule in rules for name in reads_of(rule)}
        # Any other table that the request changes may remember it.
        if request in reads and reads & changed_tables == {change.head} and _always_adds(program, change, rules):
            return change.head
    return ""


def _with_views(program: nodes.Program, change: nodes.Rule) -> list[nodes.Rule]:
    """Return a rule, and the rules of all views from which it follows."""
    rules = [change]
    visited: set[str] = set()
    for rule in rules:
        views = {name for name in reads_of(rule) - visited if program.by_name[name].kind not in ("table", "channel")}
        visited |= views
        rules += [view for view in program.rules if view.head in views]
    return rules


def _always_adds(program: nodes.Program, change: nodes.Rule, rules: list[nodes.Rule]) -> bool:
    """Return whether a rule adds to a column, and `rules` cannot tell from its table that they have had the request before."""
    table = change.head
    fields = (node for rule in rules for node in expressions(rule.query) if isinstance(node, nodes.Field))
    values = [field.index for field in fields if field.row.collection == table and field.index not in program.schemas[table].key_indexes]
    if len(set(values)) != 1 or any(compares_and_sets(program, rule, table) for rule in rules):
        return False
    # A second read of a tuple may look for the request in it.
    return len(values) == 1 if appends_to_tuple(program, change) else adds_to_total(program, change)
