"""Describes the durable tables of a program, so that a store can match them to its stored tables."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from copy import copy
from pathlib import Path

from bloompy.base.user_code.ownership import is_ours
from bloompy.language.collection_options.durability import TableHistory
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.groups.shape import single_node_class
from bloompy.runtime.stores.known_stores import KNOWN_STORES
from bloompy.runtime.stores.migration.rule_checksums import migration_checksums
from bloompy.runtime.stores.migration.type_parser import plain_text
from bloompy.schema import Schema


class ProgramTables(dict[str, Schema]):
    """The schema of each durable table of a program, by full table name. A node passes this to `Store.open`.

    Args:
        program: the class of the program.

    Attributes:
        program: the name of that class, followed by the names of its base classes, each as "module.Class".
        histories: the history of each table: its former names (`was=`), and the values for its added columns (`added=`).
        volatile_names: the names of the program's tables that are not durable.
        users_names: the names of the collections that the user's classes add, including those of their inner modules.
        plain: two texts of a table's schema: as the program wrote it, and with type aliases resolved.
            Only tables whose two texts differ are listed.
        migrations: the checksums of the rules of each migration, by its full name.
        generic: the tables that any node, or the member of any group, may have. They do not tell one program from another.
        misses_subclasses: whether the program is a server that refuses to start without a class that has written its store.
        refused_stores: the names of bloompy's classes whose stores the program cannot continue, each with the end of the error's text.
    """

    def __init__(self, program: type[Bloom]) -> None:
        durable = [table for table in program.program_ir.collections if table.durable]
        super().__init__({table.name: table.schema for table in durable})
        self.histories = {table.name: table.past for table in durable}
        self.volatile_names = frozenset(
            collection.name for collection in program.program_ir.collections if collection.kind == "table" and not collection.durable
        )
        ours = {name for base in program.__mro__ if is_ours(base) for name in vars(base)}
        self.users_names = frozenset(name for name in program.program_ir.by_name if name.partition(".")[0] not in ours)
        self.migrations = migration_checksums(single_node_class(program).program_ir)
        self.generic: frozenset[str] = frozenset([KNOWN_STORES])
        self.misses_subclasses: bool = getattr(program, "__misses_subclasses__", False)
        self.refused_stores: Mapping[str, str] = getattr(program, "__refused_stores__", {})
        texts = {name: (str(schema), plain_text(schema)) for name, schema in self.items()}
        # The pairs are lists, so that they still compare equal after the store has saved them as JSON.
        self.plain = {name: [written, resolved] for name, (written, resolved) in texts.items() if written != resolved}
        self.program = tuple(_full_name(base) for base in program.__mro__ if issubclass(base, Bloom) and base is not Bloom)

    def extended(self, tables: Mapping[str, Schema]) -> ProgramTables:
        """Return a copy with more tables. A member of a group stores them beside those of its program."""
        extended = copy(self)
        extended.update(tables)
        extended.histories = dict.fromkeys(tables, TableHistory()) | self.histories
        extended.generic = self.generic.union(tables, ["dead_letter"])
        return extended

    def replaced_by(self, tables: Mapping[str, Schema]) -> ProgramTables:
        """Return a copy that has only these tables. A replica keeps the rows of its program in them."""
        bare = copy(self)
        bare.clear()
        bare.histories = {}
        bare.plain = {}
        bare.migrations = {}
        return bare.extended(tables)


def _full_name(program: type) -> str:
    """Return "module.Class" for a class. The name is the same whether its file was imported or run as a script."""
    module = program.__module__
    if module == "__main__":
        main = sys.modules["__main__"]
        spec = getattr(main, "__spec__", None)
        file = getattr(main, "__file__", None)
        if spec is not None:  # started with `python -m`
            module = spec.name
        elif file:
            module = Path(file).stem
    return f"{module}.{program.__qualname__}"


@cached_per_class
def tables_of(program: type[Bloom]) -> ProgramTables:
    """Return the durable tables of a program class. The result is cached, because simulations start very many nodes."""
    return ProgramTables(program)
