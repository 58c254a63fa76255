"""Notices at a node's start that a `@migration` has been renamed or edited since the store ran it.

A store knows a migration by its name, so a renamed one would run again. A node refuses to start if that could change any row.
It also refuses an edited one, whose new rules would never run.
To show that a migration is a new one, the user keeps the earlier methods in the class.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from bloompy.base.human_readable_text import listed
from bloompy.engine.machine import Machine
from bloompy.errors import StoreError
from bloompy.language.analysis.dependencies import references
from bloompy.language.ir.migration_rules import migration_names, migration_of
from bloompy.language.ir.nodes import Rule
from bloompy.program import Bloom, machine_of
from bloompy.program.class_cache import modules_of
from bloompy.runtime.interfaces import Store
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.migration.rule_checksums import full_name
from bloompy.runtime.stores.migration.table_renames import Notes
from bloompy.runtime.stores.rehearsal import rehearse_if_changed, rehearse_start
from bloompy.schema import PlainRow

type _Rows = Mapping[str, list[PlainRow]]


class _Migration(NamedTuple):
    """A migration method, with the `migrated` table of its module."""

    table: str
    name: str
    rules: list[Rule]

    def __str__(self) -> str:
        span = self.rules[0].span
        return f"the migration {self.name} ({span.file}:{span.line})"


def check_start(program: Bloom, store: Store, rows: _Rows) -> None:
    """Rehearse the start with a store that is being opened, and call `check_migrations`."""
    rehearse_if_changed(machine_of(program), store, rows)
    check_migrations(program, rows, getattr(store, "earlier_notes", {}), getattr(store, "converts_tables", False))


def check_migrations(program: Bloom, rows: _Rows, notes: Notes, converts_tables: bool) -> None:
    """Raise StoreError if a migration has been edited since it ran, or may be a renamed one that would convert rows twice.

    Args:
        rows: the stored rows, in the tables of the program.
        notes: the notes of the store from before this start.
        converts_tables: whether the program gives a stored table another name or other columns.
    """
    machine = machine_of(program)
    noted: dict[str, list[int]] = notes.get("migrations", {})
    for table, name in migration_names(machine.program):
        migration = _Migration(table, name, [rule for rule in machine.program.rules if migration_of(rule) == (table, name)])
        checksums = set(tables_of(type(program)).migrations.get(full_name(table, name), ()))
        applied = {method: set(noted.get(full_name(table, method), ())) for (method,) in rows.get(table, ())}
        gone = sorted(method for method in applied if not _has_method(type(program), table, method))
        if name in applied:
            _check_not_edited(migration, applied[name], checksums, converts_tables)
        elif old_names := [method for method in gone if applied[method] and applied[method] <= checksums]:
            _check_second_run(machine, migration, old_names[0], rows)
        elif gone:
            _check_not_in_place(migration, gone, rows)


def _has_method(cls: type[Any], table: str, method: str) -> bool:
    """Return whether the class or module with this `migrated` table still has a method. The user may have emptied it."""
    for name in table.split(".")[:-1]:
        cls = modules_of(cls)[name].program
    return hasattr(cls, method)


def _check_not_edited(migration: _Migration, noted: set[int], checksums: set[int], converts_tables: bool) -> None:
    """Raise StoreError if a migration that has run has new rules. Stores of releases before 0.4.0 have noted none."""
    # A new name or column of a table forces the user to reword old rules, but not to add any.
    has_new_rules = len(checksums) > len(noted) if converts_tables else not checksums <= noted
    if noted and has_new_rules:
        hint = (
            f"undo the edit, or empty the method (`def {migration.name}(self): ...`) and write a new one; to skip the new one "
            f'in stores that have run the old one, put its rules under `if "{migration.name}" not in self.migrated:`'
        )
        raise StoreError(f"{migration} has changed since the store ran it, so its new rules would never run", hint=hint)


def _check_second_run(machine: Machine, migration: _Migration, old_name: str, rows: _Rows) -> None:
    """Raise StoreError if a renamed migration would change any rows."""
    changed: list[str] = []
    # The user's rules may raise anything. The real start has had its own rehearsal, so such an error must not stop it.
    with suppress(Exception):
        changed = _changed_by(machine, migration, rows)
    if changed:
        message = (
            f"{migration} has the rules of {old_name}, which the store has run, so it would convert the rows of {', '.join(changed)} twice"
        )
        raise StoreError(message, hint=f"give the method its old name; if it must run again, keep the method {old_name} beside it")


def _changed_by(machine: Machine, migration: _Migration, rows: _Rows) -> list[str]:
    """Rehearse a start with and without a migration, and return the tables that differ."""
    now = machine.clock()  # Both rehearsals share it, so that their timestamps are equal.
    record = (migration.name,)
    other_records = [row for row in rows[migration.table] if row != record]
    skipped = rehearse_start(machine, {**rows, migration.table: [*other_records, record]}, now)
    applied = rehearse_start(machine, {**rows, migration.table: other_records}, now)
    return [table for table in sorted(rows) if dict(skipped.read(table)) != dict(applied.read(table))]


def _check_not_in_place(migration: _Migration, gone: list[str], rows: _Rows) -> None:
    """Raise StoreError if a migration would convert rows in place, while the program lacks some that have run. It may be one of those."""
    for rule in migration.rules:
        if rule.operator != "<-" and rows.get(rule.head) and any(read.collection == rule.head for read in references(rule, {})):
            message = (
                f"the store has run {listed(gone)}, which the program lacks. "
                f"If {migration} has only been renamed and edited, it would convert the rows of {rule.head} twice"
            )
            hint = (
                f"give the method its old name; if it is a new one, keep the old ones in the class, if only as `def {gone[0]}(self): ...`"
            )
            raise StoreError(message, hint=hint)
