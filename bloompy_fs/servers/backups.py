"""Backs up the namespace of a file system, and restores it into the stores of new NameNodes.

A backup contains no chunks. The DataNodes keep their chunks, and `attach_datanodes` assigns them to the restored file system.
In all functions here, `program` is the user's subclass of `NameNode`, or None.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from attrs import evolve

from bloompy.base.file_errors import exists, naming_file
from bloompy.commands.serving.identity_files import undone_on_failure
from bloompy.commands.serving.private_directories import private_directory
from bloompy.errors import UsageError
from bloompy.runtime.event_loop_factory import run
from bloompy.runtime.machine import machine_for
from bloompy.runtime.stores.backup import private_copy
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.members.address_change import load_tables
from bloompy.runtime.stores.store_lock import is_in_use
from bloompy.runtime.transports.credentials import Secret
from bloompy.schema import Schema
from bloompy_fs.client import AsyncClient
from bloompy_fs.client.namenode_status import REMOVED, namenode_statuses
from bloompy_fs.common.client_namenode_schemas import ALONE
from bloompy_fs.common.log_entry_compatibility import FEATURES
from bloompy_fs.common.namenode_addresses import Groups, groups
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.restored_cluster_ids import is_restored_from, is_restored_id, restored_id
from bloompy_fs.placement import COORDINATOR
from bloompy_fs.rules.namenode import NameNode
from bloompy_fs.rules.several.partitioned import PartitionedNameNode
from bloompy_fs.servers.division_check import check_division
from bloompy_fs.servers.partition_backups.cuts import Cut
from bloompy_fs.servers.partition_backups.download import Image, fetch_images
from bloompy_fs.servers.partition_backups.survivors import flaws_of_survivors
from bloompy_fs.servers.programs import served_class, store_extensions
from bloompy_fs.servers.relocation import set_cluster, stopped_datanode
from bloompy_fs.servers.remote_tables import RemoteTables
from bloompy_fs.servers.restored_state import cluster_of, number_in, successor_tables
from bloompy_fs.servers.shared_chunks import check_can_share
from bloompy_fs.servers.store_owner import NameNodeStoreOwner, owner_file_of, owner_of, program_of, save_owner
from bloompy_paxos.backups.errors import BackupFailed, WrongRestore
from bloompy_paxos.backups.file_format import PARTITIONED, has_partitions, read_backup, write_backup
from bloompy_paxos.backups.offline_backup import check_params, survivor_backup
from bloompy_paxos.backups.online_backup import RunningGroup, check_may_fetch, fetch_backup
from bloompy_paxos.backups.restored_group import STORE_ENDINGS, RestoredGroup, write_store
from bloompy_paxos.backups.snapshot_data_types import Backup, BackupOrigin, Tables, last_change_s, state_in, unknown_tables
from bloompy_paxos.common.boxed_rows import RowBoxes
from bloompy_paxos.common.class_features import CLASS, class_feature, users_classes
from bloompy_paxos.common.program_checks import adopted_in, check_fits_backup
from bloompy_paxos.status import Status

SYSTEM = "file system"
_ADOPTED = "adoption.adopted"
_PARTITION_TABLES = ("transaction", "horizon")
"""Two tables that only partitions have. A user's class may well have one of these names."""
_ONE_STORE_EACH = "make a backup of one store of each partition: `bloompy fs backup FILE --from STORE --from STORE …`"
_SQLITE_HEADER = b"SQLite format 3\0"


def running_backup(namenodes: str, secret: Secret, timeout_s: float, program: type[NameNode] | None = None) -> Backup:
    """Fetch a backup from running NameNodes. The backup has every change that was acknowledged before the call.

    `namenodes` must name all partitions. These need no replicas.

    Raises:
        BackupFailed: if the fetch fails, a partition is missing, or the file system has a single NameNode.
    """
    check_may_fetch(secret)
    partitions = groups(namenodes)
    if len(partitions) > 1:
        return _running_partitions_backup(partitions, secret, timeout_s, program)

    async def statuses() -> Sequence[Status]:
        [member_statuses] = await namenode_statuses(partitions, secret)
        return member_statuses

    async def fetch() -> Backup:
        replica_class = served_class(program, replicated=True)
        async with AsyncClient(namenodes, secret, timeout_s=timeout_s) as client:
            return await fetch_backup(RunningGroup(SYSTEM, replica_class, statuses, lambda: client.stat("/")), secret, timeout_s)

    running = [status for status in run(statuses()) if status.role not in ("silent", REMOVED)]
    is_alone = any(status.role == ALONE for status in running)
    # The fetch compares the names of the classes, but a user's class has the same name in every shape.
    if (program is not None or is_alone) and _is_partition(running[0].address if running else partitions[0][0], secret, timeout_s):
        hint = "name the NameNodes of all partitions, with ';' between partitions"
        raise BackupFailed(f"{namenodes} is one of several partitions", hint=hint)
    if is_alone:
        hint = "run `bloompy fs backup FILE --from STORE` on its machine; it can go on running"
        raise BackupFailed("a single NameNode has no log that could send its names", hint=hint)
    return run(fetch())


def _running_partitions_backup(partitions: Groups, secret: Secret, timeout_s: float, program: type[NameNode] | None) -> Backup:
    rules = _backup_class(program, partitioned=True)
    machine = machine_for(partitions[0])
    began_s = machine.time()
    images = run(fetch_images(partitions, secret, timeout_s, machine), machine=machine)
    return _joined([_image_backup(image, rules, began_s) for image in images])


def _image_backup(image: Image, rules: type[NameNode], complete_s: float) -> Backup:
    """Return the image of a partition as a backup. Raise WrongProgram or BackupFailed if `rules` lacks one of its classes or tables."""
    source = image.source
    boxed = state_in(image.tables)
    if source.role == ALONE:
        boxed[_ADOPTED] = [(feature,) for feature in image.last_piece.classes]
    check_fits_backup(adopted_in(boxed), rules, source.address)
    schemas = _backup_schemas(rules)
    if unknown := unknown_tables(boxed, schemas):
        hint = "use the version of bloompy that the servers have, and of their --program"
        raise BackupFailed(f"{source.address} has tables that this command does not know: {unknown}", hint=hint)
    tables = {name: list(map(RowBoxes(name, schemas[name]).unbox, rows)) for name, rows in boxed.items() if rows}
    backup = _backup_of(tables, source.address, complete_s, source.members)
    # The sessions of a participant do not show when a transaction last changed it.
    return evolve(backup, origin=evolve(backup.origin, changed_s=0.0))


def _joined(partitions: Sequence[Backup]) -> Backup:
    """Return the backup that consists of these partitions."""
    origins = [partition.origin for partition in partitions]
    sources = ";".join(origin.source for origin in origins)
    return Backup(BackupOrigin(PARTITIONED, sources, (), 0, 0, min(origin.complete_s for origin in origins)), {}, tuple(partitions))


def _backup_class(program: type[NameNode] | None, partitioned: bool) -> type[NameNode]:
    """Return the class whose tables a backup has. It is that of a replica, unless the user's class cannot be one."""
    is_unreplicated = partitioned and program is not None and issubclass(program, PartitionedNameNode)
    return served_class(program, replicated=not is_unreplicated, partitioned=partitioned)


def _backup_schemas(rules: type[NameNode]) -> Mapping[str, Schema]:
    """Return the tables of a class, and the table in which a backup lists the user's classes."""
    schemas = tables_of(rules)
    return schemas if _ADOPTED in schemas else schemas.extended({_ADOPTED: tables_of(served_class(None, replicated=True))[_ADOPTED]})


def _read_file(source: Path, program: type[NameNode] | None, retired: Collection[str] = ()) -> Backup:
    partitioned = has_partitions(source)
    rules = _backup_class(program, partitioned)
    return read_backup(source, PARTITIONED if partitioned else SYSTEM, _backup_schemas(rules), rules, retired)


def _is_partition(address: str, secret: Secret, timeout_s: float) -> bool:
    """Return whether a running NameNode has the tables of a partition."""
    with RemoteTables([address], secret, timeout_s) as tables:
        try:
            for table in _PARTITION_TABLES:
                tables.count(address, table)
        except UsageError:
            return False
    return True


def backup_at(source: Path | Sequence[Path], program: type[NameNode] | None = None, parameters: Mapping[str, Any] | None = None) -> Backup:
    """Return a backup read from a backup file or from a NameNode's store. The NameNode may be running, and `source` is not changed.

    For partitions, `source` is a backup file, or a list with one store of each partition.
    `parameters` has the values of the program's params, with which we apply the end of a replica's log.

    Raises:
        WrongProgram: if the source needs a class that the program lacks.
        BadBackup, StoreError: if the source is damaged.
        BackupFailed: if a store belongs to another program, a partition is missing, or the stores of partitions do not fit together.
    """
    first, *others = [source] if isinstance(source, Path) else source
    if others:
        return _stored_partitions_backup([first, *others], program, parameters)
    if owner_of(first) is None and not _is_store(first):
        return _read_file(first, program)
    return _store_backup(first, program, parameters)


def _stored_partitions_backup(stores: Sequence[Path], program: type[NameNode] | None, parameters: Mapping[str, Any] | None) -> Backup:
    by_partition: dict[int, tuple[Path, Groups]] = {}
    for store in stores:
        owner = owner_of(store)
        if owner is None or len(owner.groups) < 2:
            hint = "give several stores only for partitions, each with its .owner file beside it"
            raise BackupFailed(f"{store} is not known as the store of a partition", hint=hint)
        if len(owner.groups) != len(stores) or owner.partition in by_partition:
            message = f"{store} belongs to partition {owner.partition} of {len(owner.groups)}, but some partition has no store here, or two"
            raise BackupFailed(message, hint=_ONE_STORE_EACH)
        by_partition[owner.partition] = store, owner.groups
    # If the NameNodes are running, the coordinator's copy must be the oldest: see `Cut.flaw`.
    partitions = [
        _store_backup(store, program, {**(parameters or {}), "partition": number, "partitions": members}, partitioned=True)
        for number, (store, members) in sorted(by_partition.items())
    ]
    if flaw := next(flaws_of_survivors(Cut([partition.tables for partition in partitions])), ""):
        hint = "if the NameNodes run, leave out --from; otherwise try the store of another member of a partition, or use a backup"
        raise BackupFailed(f"these stores do not fit together: {flaw}", hint=hint)
    backup = _joined(partitions)
    _check_default_division(backup, program, "one of these stores")
    return backup


def _check_default_division(backup: Backup, program: type[NameNode] | None, source: str) -> None:
    """Raise WrongStore if a class with the default division would miss files of a backup.

    The method of a user may need params that only the servers get. They check their restored stores, and ask each other, before they serve.
    """
    if program is None or not catalog_of(program).divides:
        addresses = (("",),) * len(backup.partitions)
        for number, partition in enumerate(backup.partitions):
            check_division(NameNode(partition=number, partitions=addresses), partition.tables, source)


def _store_backup(source: Path, program: type[NameNode] | None, parameters: Mapping[str, Any] | None, partitioned: bool = False) -> Backup:
    """Return the state in one store. Unless it is expected to be `partitioned`, it must be that of a whole file system."""
    if (owner := owner_of(source)) is not None and owner.restoring:
        raise UsageError(f"the restore of {source} is not finished", hint="use the source of that restore")
    # If the NameNode is running, the copy made below has every write that was acknowledged before now.
    # If the store is not in use, we cannot tell how old it is, and use 0 for "unknown".
    began_s = time.time() if is_in_use(str(source.resolve())) else 0.0
    with private_copy(source) as (copy, contents):
        # The names of the tables show which program wrote the store: only partitions have transactions, and only replicas a log.
        if not partitioned and all(table in contents.rows for table in _PARTITION_TABLES):
            raise BackupFailed(f"{source} is the store of one of several partitions", hint=_ONE_STORE_EACH)
        is_replica = "log.config" in contents.rows
        rules = served_class(program, replicated=is_replica, partitioned=partitioned)
        tables = load_tables(EmbeddedStore(copy), tables_of(rules)) if "inode" in contents.rows else {}
    if contents.extensions:  # A backup lists the classes of a single NameNode in the same way as those of a group.
        tables[_ADOPTED] = [(CLASS + name,) for name in contents.extensions]
    check_fits_backup(adopted_in(tables), rules, str(source))
    if "inode" not in contents.rows or unknown_tables(contents.rows, tables_of(rules)):
        hint = f"{contents.program or 'another program'} of bloompy {contents.version} has used it last"
        if "inode" in contents.rows:
            hint += f"; give a --program that declares {unknown_tables(contents.rows, tables_of(rules))}"
        raise BackupFailed(f"{source} is not the store of a NameNode of this version", hint=hint)
    if is_replica:
        check_params(rules, tables, str(source), parameters or {}, trusts_defaults=False)
        backup = survivor_backup(rules, tables, SYSTEM, str(source), parameters)
    else:
        backup = _backup_of(tables, str(source), began_s)
    if not cluster_of(backup.tables):
        raise BackupFailed(f"{source} does not know its file system yet", hint="use the store of another NameNode, or a backup")
    return backup


def backup_without(retire: Sequence[str], source: Path, program: type[NameNode] | None) -> Backup:
    """Read a backup file, and leave out the classes with the names in `retire`. `program` has the classes that stay.

    Raises:
        UsageError: if the source is a store, the program still has one of these classes, or a transaction needs one.
        BadBackup, WrongProgram: as for `backup_at`.
    """
    if _is_store(source):
        hint = f"first run `bloompy fs backup FILE --from {source}`, with the --program that has the class"
        raise UsageError(f"--retire needs a backup file, but {source} is a store", hint=hint)
    backup = _read_file(source, program, store_extensions(program, retire).retired)
    rules = _backup_class(program, partitioned=bool(backup.partitions))
    if not backup.partitions:
        check_can_share(rules, backup.tables, source)
        return _limited_to(rules, backup)
    for _, _, op, path, args in backup.partitions[COORDINATOR].tables.get("share", ()):
        if not catalog_of(rules).is_known(op, args):
            hint = "stop the writers, wait a few seconds, and make another backup"
            raise UsageError(f"{source} was made while the partitions applied {op} to {path}, which needs a retired class", hint=hint)
    return evolve(backup, partitions=tuple(_limited_to(rules, partition) for partition in backup.partitions))


def _limited_to(rules: Any, backup: Backup) -> Backup:
    """Return a backup without the features and the log entries that a class does not know."""
    features = rules().log_features if hasattr(rules, "log_features") else [*map(class_feature, users_classes(rules))]
    adopted = [(feature,) for feature in adopted_in(backup.tables) if feature in features]
    # No client has had an answer for an entry in `waiting`, so those of a retired operation can go.
    # Its rows are (index, session, reqid, acked, op, path, args, time).
    waiting = [row for row in backup.tables.get("waiting", ()) if catalog_of(rules).is_known(row[4], row[6])]
    return evolve(backup, tables={**backup.tables, _ADOPTED: adopted, "waiting": waiting})


def _is_store(path: Path) -> bool:
    """Return whether a file begins with the SQLite header, and so is a store.

    Most stores are recognized by the owner file beside them. This check finds the others: copies made by `bloompy store backup`, and stores
    of earlier versions.
    """
    with naming_file(path), path.open("rb") as file:
        return file.read(len(_SQLITE_HEADER)) == _SQLITE_HEADER


def _backup_of(tables: Tables, source: str, complete_s: float, members: tuple[str, ...] = ()) -> Backup:
    """Return a backup of a NameNode's tables, which have every write that was acknowledged before the time `complete_s`."""
    # This is the number of commands that the NameNode has applied: its highest index, minus the indexes that it skipped when it started.
    index = number_in(tables, "reached") - number_in(tables, "skipped")
    return Backup(BackupOrigin(SYSTEM, source, members, 0, index, complete_s, last_change_s(tables)), state_in(tables))


def save_backup(backup: Backup, target: Path, program: type[NameNode] | None = None) -> None:
    """Write a backup to a new file."""
    write_backup(backup, _backup_schemas(_backup_class(program, partitioned=bool(backup.partitions))), target)


def check_target(store: Path) -> None:
    """Raise WrongRestore if a restore to this path would overwrite a store.

    The remains of an interrupted restore may be overwritten. So may a leftover owner file, which names the NameNode of a store that no
    longer exists.
    """
    owner = owner_of(store)
    store_exists = any(exists(f"{store}{ending}") for ending in STORE_ENDINGS)
    if not store_exists or (owner is not None and owner.restoring):
        return
    if owner is not None and owner.restored:
        message = f"{store} was already restored, with the token {owner.restored}"
        raise WrongRestore(message, hint=f"start its NameNode {owner.options}, or restore into a new file")
    hint = "restore into a new file; keep the old store, with all files of its name, until the new NameNodes run"
    raise WrongRestore(f"{store} is already the store of {owner or 'a node'}", hint=hint)


def restore_store(backup: Backup, founding: RestoredGroup, store: Path, address: str, program: type[NameNode] | None = None) -> str:
    """Create the store of one NameNode of the restored file system, and return the new cluster id.

    Args:
        backup: the namespace to restore.
        founding: the new group of NameNodes. It has no members if there will be a single NameNode.
        store: the path of the new store.
        address: the address of the NameNode, if it is one of several.
        program: the user's subclass that the NameNode will run, or None.
    """
    owner = NameNodeStoreOwner(address, founding.partitions or (founding.members,)) if founding.members else NameNodeStoreOwner()
    rules = program_of(owner, program)
    if backup.partitions:
        _check_default_division(backup, program, "the backup")
        cut = Cut([partition.tables for partition in backup.partitions])
        number = owner.partition
        backup = evolve(backup.partitions[number], tables=cut.restorable_tables(number))
        tables, index = successor_tables(backup, founding.name, number, len(owner.groups), cut.borrowed_from(number))
        founding = evolve(founding, members=tuple(sorted(owner.groups[number])))
    else:
        tables, index = successor_tables(backup, founding.name)
    if owner.is_replica:
        tables |= founding.log_tables(backup.origin.slot, index)
        if not backup.origin.members:  # the backup of a single NameNode lists only classes, although it used all features
            tables[_ADOPTED] = [(feature,) for feature in (*FEATURES, *catalog_of(rules).features, *adopted_in(tables))]
    else:  # a single NameNode need not agree on features with others, so drop the tables that only replicas have
        tables = {name: rows for name, rows in tables.items() if name in tables_of(rules)}
    private_directory(store.parent)
    # While the owner file says `restoring`, no NameNode starts on this store. So a half-written store is never served after a crash.
    save_owner(store, evolve(owner, restoring=founding.token))
    write_store(store, rules, tables, None if owner.is_replica else store_extensions(program))
    with undone_on_failure(owner_file_of(store)):
        save_owner(store, evolve(owner, restored=founding.token))
    return restored_id(cluster_of(backup.tables), founding.name)


def attach_datanodes(directories: Sequence[Path], cluster_id: str) -> None:
    """Assign the directories of stopped DataNodes to a restored file system. From then on, the DataNodes ignore the old NameNodes.

    Raises:
        UsageError: if a DataNode is running, a directory does not belong to a DataNode, or `cluster_id` does not come from a restore.
        WrongRestore: if a DataNode belongs to a different file system than the one that was restored.
    """
    if not is_restored_id(cluster_id):
        raise UsageError(f"{cluster_id!r} is not the id of a restored file system", hint="give the id that `bloompy fs restore` printed")
    # Check all directories first, so that a mistake in one leaves all of them unchanged.
    for directory in directories:
        cluster = stopped_datanode(directory).cluster
        if cluster and not is_restored_from(cluster_id, cluster):
            message = f"{directory} belongs to the file system {cluster}, and {cluster_id} was restored from another one"
            raise WrongRestore(message, hint="check the directory, and the source of the restore")
    for directory in directories:
        set_cluster(directory, cluster_id)
