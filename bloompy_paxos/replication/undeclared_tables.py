"""Carries the tables that a class doesn't declare into the stores of a new group.

A node keeps such a table in case a version that declares it comes back, so `restore` and `repartition` must keep it too. Without the
declaration, we know only the stored text of its schema, and we can't compute the partition of a row. Each row therefore stays in the
partition that has it, and the commands refuse if that is impossible.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from bloompy.errors import SchemaError, UsageError
from bloompy.runtime.stores.migration.type_parser import stored_schema
from bloompy.schema import Schema, schema_of
from bloompy_paxos.replication.state.catalog import MIGRATED_SCHEMA


class UndeclaredTable(NamedTuple):
    """A stored table with rows.

    Attributes:
        schema: its schema, or None if that names a class of the user.
        partitioned_by: the column that decides the partition of a row, or "".
    """

    schema: Schema | None
    partitioned_by: str = ""


def schema_without_declaration(text: str, order: Sequence[str]) -> Schema | None:
    """Parse a stored schema, or return None if it names a class of the user. `order` has the columns of a row, if the store knows them."""
    try:
        schema = stored_schema(text, MIGRATED_SCHEMA)  # Any declaration without classes will do.
    except SchemaError:
        return None
    return schema_of([schema.columns[schema.index[name]] for name in order]) if order else schema


def add_undeclared(kept: dict[str, UndeclaredTable], path: Path, tables: dict[str, UndeclaredTable], has_same_partitions: bool) -> None:
    """Add the undeclared tables of the store at `path` to `kept`. Raise UsageError for one that the new group can't keep."""
    for name, table in tables.items():
        if table.schema is None:
            obstacle = "its columns hold instances of your classes"
        elif not has_same_partitions:
            obstacle = "the number of partitions changes"
        elif str((earlier := kept.setdefault(name, table)).schema) != str(table.schema) or earlier.partitioned_by != table.partitioned_by:
            obstacle = "another partition has it with other columns"
        else:
            continue
        raise UsageError(
            f"{path} has rows in {name}, which the class does not declare, and they can't be copied as they are, because {obstacle}",
            hint=f"name a class that declares {name}; you can then start the new group with any version",
        )
