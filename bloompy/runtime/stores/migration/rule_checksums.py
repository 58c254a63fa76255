"""Checksums of the rules of `@migration` methods. A store notes them, so that a node can recognize a renamed or edited migration.

They must not depend on the version of Python or of bloompy. `tests/compat/test_kept_migration_notes.py` pins them.
"""

from __future__ import annotations

import ast
from contextlib import suppress
from zlib import crc32

from bloompy.language.analysis.written_migrations import without_migration_bookkeeping
from bloompy.language.ir.migration_rules import MIGRATED, migration_of
from bloompy.language.ir.nodes import Program
from bloompy.language.ir.printer import rule_text


def full_name(table: str, method: object) -> str:
    """Return the name of a migration with that of its module, such as "bank.in_cents". `table` is the module's `migrated` table."""
    return f"{table.removesuffix(MIGRATED)}{method}"


def migration_checksums(program: Program) -> dict[str, list[int]]:
    """Return a checksum for each rule of each migration, by its full name. Python functions that the rules call are not covered."""
    written = without_migration_bookkeeping(program)
    checksums: dict[str, list[int]] = {}
    for rule in program.rules:
        # A collection with a `form` holds a subquery, which is part of the text of the rule that reads it.
        if (migration := migration_of(rule)) is not None and not program.by_name[rule.head].form:
            checksums.setdefault(full_name(*migration), []).append(_checksum(rule_text(rule, written)))
    return checksums


def _checksum(statement: str) -> int:
    from bloompy.runtime.groups.program_version import syntax_text  # imported late, because it loads the compiler, and few nodes need it

    return crc32(ascii(syntax_text(_with_numbered_variables(statement))).encode())


def _with_numbered_variables(statement: str) -> str:
    """Return a statement with numbers in place of the names of its loop variables."""
    with suppress(SyntaxError):  # A stage may have put a constant into the rule that has no literal.
        tree = ast.parse(statement)
        names = [node for node in ast.walk(tree) if isinstance(node, ast.Name)]
        variables = [name.id for name in names if isinstance(name.ctx, ast.Store)]
        for name in names:
            if name.id in variables:
                name.id = f"_{variables.index(name.id)}"
        return ast.unparse(tree)
    return statement
