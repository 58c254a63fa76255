"""Removes the bookkeeping of `@migration` methods from a program, for the analyses that check only what the user wrote."""

from __future__ import annotations

import attrs

from bloompy.language.analysis.dependencies import references
from bloompy.language.ir.migration_rules import as_written, is_migrations_table, is_once
from bloompy.language.ir.nodes import Program, Rule


def without_migration_bookkeeping(program: Program) -> Program:
    """Return the program without the guards of migrations, the `migrated` tables, and the rules that fill those tables.

    Migrations then look like plain bootstrap rules. A `migrated` table stays, with its rules, if the user's own rules read it.
    """
    if not any(map(is_once, program.rules)):
        return program
    written = [as_written(rule) for rule in program.rules]
    read = {reference.collection for rule in written for reference in references(rule, {})}
    rules = [rule for rule in written if (is_migrations_table(rule.head) and rule.head in read) or not _is_note(rule)]
    bookkeeping = {table.name for table in program.collections if is_migrations_table(table.name) and table.durable} - read
    collections = tuple(collection for collection in program.collections if collection.name not in bookkeeping)
    return attrs.evolve(program, rules=tuple(rules), collections=collections)


def _is_note(rule: Rule) -> bool:
    """Return whether the compiler has added this rule to note that a method has run."""
    return rule.statement < 0 and rule.operator == "<+"
