"""Backs up the key-value store or a user's `ReplicatedState`, and restores a backup into the directories of new replicas.

The argument `program` of these functions is the user's class, or None for the plain store.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from attrs import evolve

from bloompy.base.file_errors import exists, is_directory
from bloompy.base.human_readable_text import counted
from bloompy.commands.serving.identity_files import undone_on_failure
from bloompy.commands.serving.launchers import free_addresses
from bloompy.commands.serving.private_directories import private_directory
from bloompy.errors import UsageError
from bloompy.runtime.event_loop_factory import run
from bloompy.runtime.stores.backup import private_copy
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.members.address_change import load_tables
from bloompy.runtime.transports.credentials import Secret
from bloompy_paxos.addresses import replica_address_file as local
from bloompy_paxos.backups.errors import BackupFailed, WrongRestore
from bloompy_paxos.backups.file_format import read_backup, write_backup
from bloompy_paxos.backups.offline_backup import check_params, survivor_backup
from bloompy_paxos.backups.online_backup import RunningGroup, check_may_fetch, fetch_backup
from bloompy_paxos.backups.restored_group import STORE_ENDINGS, RestoredGroup, restored_group_of, write_store
from bloompy_paxos.backups.snapshot_data_types import Backup, unknown_tables
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.common.class_features import users_classes
from bloompy_paxos.common.client_channel_schemas import EMPTY_READ
from bloompy_paxos.common.program_checks import adopted_in, check_fits_backup
from bloompy_paxos.common.tombstones import TOMBSTONES
from bloompy_paxos.errors import RequestRefused
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.server import IDENTITY, STORE, ReplicaIdentity, identity_of, replica_class_of, state_machine_name
from bloompy_paxos.state import ReplicatedState

SYSTEM = "key-value store"
_STORE_FILES = {f"{STORE}{ending}" for ending in STORE_ENDINGS}


def running_backup(replicas: Sequence[str], secret: Secret, timeout_s: float, program: type[ReplicatedState] | None = None) -> Backup:
    """Fetch the state of a running store, with every write that was acknowledged before the call. Raise BackupFailed on failure."""
    check_may_fetch(secret)

    async def fetch() -> Backup:
        async with AsyncClient(replicas, secret, timeout_s=timeout_s) as client:
            group = RunningGroup(SYSTEM, replica_class_of(program), client.status, lambda: _read_anything(client))
            return await fetch_backup(group, secret, timeout_s)

    return run(fetch())


async def _read_anything(client: AsyncClient) -> None:
    """Perform a linearizable read, whichever program the replicas run. Only the plain store does not know the empty read."""
    try:
        await client.query(EMPTY_READ)
    except RequestRefused:
        await client.get("")


def backup_at(source: Path, program: type[ReplicatedState] | None = None, parameters: Mapping[str, Any] | None = None) -> Backup:
    """Read the state from a backup file, or from the directory of a replica. The source is not modified.

    The program applies the last entries in the log of a replica. For that, it needs the `parameters` that the replica had.

    Raises:
        BadBackup, StoreError: if the source is damaged.
        BackupFailed, UsageError: if the directory does not hold the state of this program.
        WrongProgram: if the program lacks a class that the group has used.
    """
    replica_class = replica_class_of(program)
    schemas = tables_of(replica_class)
    if not is_directory(source):
        if source.name == STORE:
            raise UsageError(f"{source} is the store of a replica, not a backup", hint=f"name its directory, {source.parent}")
        return read_backup(source, SYSTEM, schemas, replica_class)
    if not exists(source / STORE):
        replica_directories = sorted(str(store.parent) for store in source.glob(f"*/{STORE}"))
        hint = (
            f"name one replica: {' or '.join(replica_directories)}"
            if replica_directories
            else "name a backup file, or the directory of a replica"
        )
        raise UsageError(f"{source} has no {STORE}", hint=hint)
    identity = identity_of(source)
    if identity is not None and identity.restoring:
        raise UsageError(f"the restore of {source} is not finished", hint="use the source of that restore")
    if identity is not None:
        identity.check_kind(replica_class, source)
    with private_copy(source / STORE) as (copy, contents):
        tables = load_tables(EmbeddedStore(copy, adopt=True), schemas)
    check_fits_backup(adopted_in(tables), replica_class, str(source))
    if unknown := unknown_tables(contents.rows, schemas):
        message = f"{source} has tables that {program.__name__ if program else 'the key-value store'} does not know: {unknown}"
        raise BackupFailed(message, hint=f"{contents.program or 'another program'} of bloompy {contents.version} has used it last")
    if identity is not None and (unset := [name for name in identity.own_params if name not in (parameters or {})]):
        hint = f"give the same values: {' '.join(f'--set {name}=VALUE' for name in unset)}"
        raise UsageError(f"the replica in {source} ran with {', '.join(unset)} set, which may change what its log means", hint=hint)
    check_params(replica_class, tables, str(source), parameters or {}, trusts_defaults=identity is not None)
    return survivor_backup(replica_class, tables, SYSTEM, str(source), parameters)


def backup_without(retire: Sequence[str], source: Path, program: type[ReplicatedState] | None) -> Backup:
    """Read a backup file, and leave out the classes with the names in `retire`. `program` has the classes that stay.

    Raises:
        UsageError: if the source is a directory, or the program still has one of these classes.
        BadBackup, WrongProgram: as for `backup_at`.
    """
    if is_directory(source):
        hint = f"first run `bloompy paxos backup FILE --from {source}`, with the --program that has the class"
        raise UsageError(f"--retire needs a backup file, but {source} is a directory", hint=hint)
    replica_class = replica_class_of(program)
    if kept := [cls.__name__ for cls in users_classes(replica_class) if cls.__name__ in retire]:
        raise UsageError(f"--retire names {kept[0]}, but the program still has that class", hint="give a --program without it, or none")
    backup = read_backup(source, SYSTEM, tables_of(replica_class), replica_class, retire)
    features = (*replica_class().log_features, TOMBSTONES)
    adopted = [(feature,) for feature in adopted_in(backup.tables) if feature in features]
    return evolve(backup, tables={**backup.tables, "adoption.adopted": adopted})


def save_backup(backup: Backup, target: Path, program: type[ReplicatedState] | None = None) -> None:
    """Write a state to a new file."""
    write_backup(backup, tables_of(replica_class_of(program)), target)


def content_text(backup: Backup, program: type[ReplicatedState] | None) -> str:
    """Say how much a state holds, such as "2 keys" or "2 keys and 5 rows of History"."""
    keys = counted(len(backup.tables.get("kvs.store", ())), "key")
    if program is None:
        return keys
    row_count = sum(len(rows) for name, rows in backup.tables.items() if name not in tables_of(ReplicatedKeyValueStore))
    own_rows = f"{counted(row_count, 'row')} of {program.__name__}"
    return own_rows if state_machine_name(program) else f"{keys} and {own_rows}"


def check_target(directory: Path) -> None:
    """Raise WrongRestore unless the directory is missing, is empty, or has only the files of an interrupted restore."""
    identity = identity_of(directory) if is_directory(directory) else None
    if identity is not None and identity.restored:
        message = f"{directory} already has a replica, which was restored with the token {identity.restored}"
        raise WrongRestore(message, hint=f"start it with `bloompy paxos serve {directory}`, or restore into a new directory")
    _check_has_only(directory, {IDENTITY, *_STORE_FILES} if identity is not None and identity.restoring else set())


def restore_replica(
    backup: Backup, founding: RestoredGroup, directory: Path, address: str, program: type[ReplicatedState] | None = None
) -> None:
    """Create the directory of one member of a new group."""
    replica_class = replica_class_of(program)
    identity = ReplicaIdentity(address, founding.members, state_machine=state_machine_name(replica_class))
    # While the identity is marked as `restoring`, the replica refuses to start. So clients never see the result of an interrupted restore.
    evolve(identity, restoring=founding.token).save(directory)
    log = founding.log_tables(backup.origin.slot, backup.origin.index)
    write_store(directory / STORE, replica_class, {**backup.tables, **log})
    with undone_on_failure(directory / IDENTITY):
        evolve(identity, started=True, restored=founding.token).save(directory)


def check_local_target(directory: Path) -> None:
    """Raise WrongRestore unless the directory for a local group is missing, is empty, or was left by an interrupted restore."""
    group = local.load(directory, unfinished=True) if is_directory(directory) else None
    replicas = {local.replica_directory(directory, address).name for address in group.replicas} if group else set()
    _check_has_only(directory, {local.NAME, *replicas} if group is not None and group.restoring else set())


def restore_local_group(backup: Backup, directory: Path, count: int, program: type[ReplicatedState] | None = None) -> local.GroupAddresses:
    """Create the directory of a new local group, with free ports and a new secret.

    The group cannot start until this function has finished.
    """
    private_directory(directory)
    group = local.load(directory, unfinished=True)
    if group is not None and len(group.replicas) != count:
        message = f"{directory} has an interrupted restore with --local {len(group.replicas)}"
        raise WrongRestore(message, hint="repeat that command, or restore into a new directory")
    if group is None:
        group = local.GroupAddresses(tuple(free_addresses(count, but=backup.origin.members)), secrets.token_hex(16), restoring=True)
        group.save(directory)
    founding = restored_group_of(backup, group.replicas, None)
    for address in group.replicas:
        restore_replica(backup, founding, local.replica_directory(directory, address), address, program)
    group = evolve(group, restoring=False)
    with undone_on_failure(directory / local.NAME):
        group.save(directory)
    return group


def _check_has_only(directory: Path, allowed: set[str]) -> None:
    """Raise WrongRestore if the directory contains a name that is not in `allowed`."""
    names = {path.name for path in directory.iterdir()} if exists(directory) else set()
    # A new disk has lost+found, and an interrupted write may leave a hidden file.
    if others := sorted(name for name in names - allowed if name != "lost+found" and not name.startswith(".")):
        hint = "restore into a new or empty directory; keep the old data until the new group runs"
        raise WrongRestore(f"{directory} is not empty: it contains {others[0]}" + (" and more" if others[1:] else ""), hint=hint)
