"""Refuses a store with a write that has yet to be applied, if an edit of the user's class has changed the arguments of that write."""

from __future__ import annotations

from bloompy.errors import StoreError
from bloompy_fs.common.operation_catalog import OperationCatalog
from bloompy_paxos.backups.snapshot_data_types import Tables

_REMEDY = "start it with the earlier class until the write has ended; to change a write at any time, add only optional arguments"


def check_pending_writes(catalog: OperationCatalog, tables: Tables, source: str) -> None:
    """Raise StoreError if the class would misread the arguments of a logged write. `source` names the tables."""
    writes = [(op, path, args) for *_, op, path, args in tables.get("prepared", ())]
    writes += [(op, path, args) for *_, op, path, args, _ in tables.get("waiting", ())]
    for op, path, args in writes:
        if op not in catalog.of_users or op not in catalog.plain:
            continue
        operation = catalog.operations[op]
        given = args[:-1] if operation.is_share else args  # A share ends with the session of its user.
        if len(given) > len(operation.parameters) or operation.arguments_fault(path, given):
            message = f"{source} has yet to apply {op} to {path}, but {catalog.class_names[op]} now declares other arguments for it"
            raise StoreError(message, hint=_REMEDY)
