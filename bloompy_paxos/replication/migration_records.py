"""Keeps each row together with the record of the migrations that it has had, when stores become those of a new group.

Each partition runs a migration by itself, and notes that in its own table `migrated`. During a deploy, these records differ. A partition
with rows from both sides would then migrate some rows twice, or never. So each new partition must continue exactly one old partition.
The new group then finishes the deploy, with its own params and messages, which a command would not have.
"""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.language.ir.migration_rules import is_migrations_table
from bloompy.runtime.stores.migration.rule_checksums import full_name
from bloompy_paxos.replication.bootstraps import BOOTSTRAPPED
from bloompy_paxos.replication.stopped_stores import StoppedStore

_BOOTSTRAP = "@bootstrap"


def finished_migrations(source: StoppedStore) -> frozenset[str]:
    """Return the names of the migrations that a store has run. The bootstrap rules of a replica count as one, because they run once."""
    records = [table for table in source.copied if is_migrations_table(table)]
    names = {full_name(table, row[0]) for table in records for row in source.tables.get(table, ())}
    if BOOTSTRAPPED in source.tables and BOOTSTRAPPED in source.copied:
        names.add(_BOOTSTRAP)
    return frozenset(names)


def unfinished_deploy(finished: Sequence[frozenset[str]]) -> str:
    """Say which migrations only some partitions have run, or return "". `finished` has those of each partition, in order."""
    differences = []
    for name in sorted(frozenset.union(*finished) - frozenset.intersection(*finished)):
        lagging = [str(number) for number, names in enumerate(finished, 1) if name not in names]
        differences.append(f"partition {', '.join(lagging)} of {len(finished)} has not run {name}")
    return f"the stores are from the middle of a deploy: {'; '.join(differences)}" if differences else ""
