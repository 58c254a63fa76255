"""Builds and recognizes the rules of `@migration` methods, which run only once per store.

A migration is a bootstrap rule with a guard: its body begins with the condition that the durable table `migrated` lacks the method's name.
A second rule records that name in the same tick. So a store has both the migration's changes and the record, or neither.
"""

from __future__ import annotations

import attrs

from bloompy.language.ir.nodes import Condition, Const, Member, Program, Rule, Select

MIGRATED = "migrated"
"""The name of the durable table that records which migration methods have run. Only programs with migrations have it."""


def once(query: Select, method: str) -> Select:
    """Return the query with a guard in front. The guarded query yields nothing if `migrated` contains the name `method`."""
    not_yet_run = Member(MIGRATED, Const(method), negated=True, span=query.span)
    return attrs.evolve(query, body=(Condition(not_yet_run, query.span), *query.body))


def note(rule: Rule, method: str) -> Rule:
    """Return the rule that inserts the name `method` into `migrated`.

    `rule` is one of the method's rules. The new rule copies its label and span.
    """
    query = Select((Const(method, rule.span),), (), rule.span)
    return attrs.evolve(rule, statement=-1, head=MIGRATED, operator="<+", by_key=False, query=query)


def is_once(rule: Rule) -> bool:
    """Return whether the rule begins with the guard of a migration.

    A user's own condition cannot be mistaken for the guard, because a comprehension always begins with `for`.
    """
    return migration_of(rule) is not None


def migration_of(rule: Rule) -> tuple[str, str] | None:
    """Return the `migrated` table and the method's name if a rule belongs to a migration."""
    match rule.query.body:
        case (Condition(Member(table, Const(method), negated=True)), *_) if is_migrations_table(table):
            return table, str(method)
    return None


def migration_names(program: Program) -> list[tuple[str, str]]:
    """Return the `migrated` table and the name of each migration method, sorted."""
    return sorted(set(filter(None, map(migration_of, program.rules))))


def is_migrations_table(table: str) -> bool:
    """Return whether this full name is the `migrated` table of the program or of an inner module."""
    return table.rpartition(".")[2] == MIGRATED


def as_written(rule: Rule) -> Rule:
    """Return the rule as the user wrote it, without the guard of a migration."""
    return attrs.evolve(rule, query=attrs.evolve(rule.query, body=rule.query.body[1:])) if is_once(rule) else rule
