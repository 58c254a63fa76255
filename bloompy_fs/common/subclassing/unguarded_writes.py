"""Warns of a statement that changes a table for a user's write even if the NameNode denies the permission for that write."""

from __future__ import annotations

import warnings
from typing import Any

from bloompy.analysis.dependencies import references
from bloompy.analysis.rule_authors import is_written_by_user
from bloompy.base.notebook_cells import file_for_warnings
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.operations import PREFIX
from bloompy_fs.common.permissions import ANYONE


def warn_of_unguarded_writes(cls: type[Any]) -> None:
    """Check the statements that a user's class itself defines."""
    catalog = catalog_of(cls)
    restricted = {f"{PREFIX}{op}" for op in catalog.of_users if op in catalog.writes and catalog.operations[op].needs != ANYONE}
    tables = {collection.name: collection for collection in cls.program_ir.collections if collection.kind == "table"}
    for method in vars(cls).get("_own_rules", {}).values():
        for rule in method.rules:
            if is_written_by_user(rule) and rule.head in tables and tables[rule.head].durable:
                # Any other scratch may depend on the outcome of the write, and so be a guard.
                scratches = {reference.collection for reference in references(rule, {})} - tables.keys() - {"found"}
                if scratches and scratches <= restricted:
                    text = (
                        f"this changes {rule.head} even if the request in {min(scratches)} is refused, for example for its permissions; "
                        "add `if … in self.allowed`, or read write_outcome to record refused writes, too"
                    )
                    warnings.warn_explicit(text, SyntaxWarning, file_for_warnings(rule.span.file), rule.span.line)
