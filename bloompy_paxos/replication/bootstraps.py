"""Lets the `@bootstrap` rules of a replicated program run once in the life of its group, and refuses a later version that needs them."""

from __future__ import annotations

from attrs import evolve

from bloompy.errors import UsageError
from bloompy.language.ir.migration_rules import is_once
from bloompy.language.ir.nodes import Collection, Condition, Const, Member, Program, Rule, Select
from bloompy.schema import parse_schema
from bloompy_paxos.replication.state.committed import CommittedState

BOOTSTRAPPED = "bootstrapped"
"""The table that has a row once the bootstrap rules have run. Only programs with such rules get it."""


def bootstrapping_once(program: Program) -> Program:
    """Keep the bootstrap rules out of the first tick of each later leader. New migrations still run in that tick."""
    bootstraps = [rule for rule in program.rules if _is_plain_bootstrap(rule)]
    if not bootstraps:
        return program
    table = Collection(BOOTSTRAPPED, "table", parse_schema("done: bool", {"bool": bool}.__getitem__), durable=True)
    rules = [_only_once(rule) if _is_plain_bootstrap(rule) else rule for rule in program.rules]
    mark = evolve(bootstraps[0], statement=-1, head=BOOTSTRAPPED, operator="<+", by_key=False, query=Select((Const(True),), ()))
    return evolve(program, collections=(*program.collections, table), rules=(*rules, mark))


def check_no_late_bootstraps(program: Program, state: CommittedState) -> None:
    """Raise UsageError if a bootstrap rule should fill a table that the group does not have yet, and no migration does that instead."""
    if not (state.would_switch and BOOTSTRAPPED in program.by_name and state.tables.read(BOOTSTRAPPED)):
        return
    new_tables = state.declared.schemas.keys() - {table.name for table in state.codecs.values()}
    unfilled = new_tables - {rule.head for rule in program.rules if is_once(rule)}
    for rule in program.rules:
        if _is_plain_bootstrap(rule) and rule.head in unfilled:
            message = f"{rule.place} would not fill the new table {rule.head!r}, because the group has run its @bootstrap rules already"
            raise UsageError(message, hint="fill the table in a @migration")


def _is_plain_bootstrap(rule: Rule) -> bool:
    """Return whether a rule is from `@bootstrap`, and not from a migration."""
    return rule.kind == "bootstrap" and rule.statement >= 0 and not is_once(rule)


def _only_once(rule: Rule) -> Rule:
    not_yet = Condition(Member(BOOTSTRAPPED, Const(True), negated=True, span=rule.span), rule.span)
    return evolve(rule, query=evolve(rule.query, body=(not_yet, *rule.query.body)))
