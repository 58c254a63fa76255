"""Writes and reads backup files.

A file has these parts, in order:

1. The line "bloompy backup 1". The number is the version of the format.
2. A header block in JSON: the version of bloompy that wrote the file, the `BackupOrigin`, and the columns of each table.
3. Data blocks in MessagePack. Each has the name of a table and some rows of that table, as `boxed_rows.py` converts them.
4. The SHA-256 hash of all preceding bytes (32 bytes).

Each block begins with its length, as an 8-byte integer.

A backup of partitions has the system `PARTITIONED`, which earlier releases reject by its name. Its header lists no tables.
In place of the data blocks, it has one block for each partition, which holds the parts 2 and 3 of that partition.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Collection, Iterator, Mapping
from itertools import chain
from pathlib import Path
from typing import Any

from attrs import asdict
from msgspec import MsgspecError, Raw
from msgspec.msgpack import decode

from bloompy.base.file_errors import read_file
from bloompy.base.version import version
from bloompy.errors import RowError, WireError
from bloompy.program import Bloom
from bloompy.runtime.stores.atomic_files import new_file
from bloompy.runtime.stores.migration.table_renames import StoredTable, plan
from bloompy.runtime.transports.value_codec import ENCODER, encoded, unpack
from bloompy.schema import PlainRow, Schema
from bloompy_paxos.backups.errors import BadBackup
from bloompy_paxos.backups.snapshot_data_types import Backup, BackupOrigin, unknown_tables
from bloompy_paxos.common.boxed_rows import RowBoxes
from bloompy_paxos.common.class_features import CLASS
from bloompy_paxos.common.program_checks import adopted_in, check_fits_backup

FORMAT = 1
PARTITIONED = "partitioned file system"
MAGIC = b"bloompy backup "
_FIRST_LINE = re.compile(re.escape(MAGIC) + rb"([0-9]{1,6})\n")
_LENGTH_BYTES = 8
_CHECKSUM_BYTES = 32
_BLOCK_BYTES = 1_000_000
_RESTORED_BY = {"key-value store": "bloompy paxos restore", "file system": "bloompy fs restore", PARTITIONED: "bloompy fs restore"}
_COPY_AGAIN = "copy the file again, in binary mode, or use another backup"


def write_backup(backup: Backup, schemas: Mapping[str, Schema], target: Path) -> None:
    """Write a backup to a new file that only its owner can read. The file appears under the name `target` only when it is complete.

    Raises:
        UsageError: if the target exists.
    """
    checksum = hashlib.sha256()
    with new_file(target) as draft, draft.open("wb") as file:
        for part in chain([MAGIC + b"%d\n" % FORMAT], _parts(backup, schemas)):
            checksum.update(part)
            file.write(part)
        file.write(checksum.digest())


def _parts(backup: Backup, schemas: Mapping[str, Schema]) -> Iterator[bytes]:
    """Yield the blocks of a backup file."""
    columns = {name: str(schemas[name]) for name, rows in backup.tables.items() if rows}
    yield _block(json.dumps({"written_by": f"bloompy {version()}", "origin": asdict(backup.origin), "tables": columns}).encode())
    for partition in backup.partitions:
        yield _block(b"".join(_parts(partition, schemas)))
    for name, rows in backup.tables.items():
        block_rows: list[Raw] = []
        size_bytes = 0
        for number, row in enumerate(map(RowBoxes(name, schemas[name]).box, rows), 1):
            block_rows.append(Raw(encoded(row)))
            size_bytes += len(block_rows[-1])
            if size_bytes >= _BLOCK_BYTES or number == len(rows):
                yield _block(ENCODER.encode((name, block_rows)))
                block_rows = []
                size_bytes = 0


def _block(data: bytes) -> bytes:
    return len(data).to_bytes(_LENGTH_BYTES) + data


def is_backup(path: Path) -> bool:
    """Return whether a file begins like a backup."""
    with path.open("rb") as file:
        return file.read(len(MAGIC)) == MAGIC


def has_partitions(path: Path) -> bool:
    """Return whether a file is a backup of partitions. Raise BadBackup if it is damaged."""
    try:
        return bool(json.loads(bytes(next(_blocks(_checked_body(path)))))["origin"]["system"] == PARTITIONED)
    except ValueError, TypeError, KeyError, StopIteration:
        return False  # `read_backup` reports that


def read_backup(
    path: Path, system: str, schemas: Mapping[str, Schema], program: type[Bloom] | None = None, retired: Collection[str] = ()
) -> Backup:
    """Read a backup file, and verify its checksum and all its rows.

    Args:
        path: the backup file.
        system: the system that the backup must come from: "key-value store", "file system" or `PARTITIONED`.
        schemas: the durable tables of the program. Rows from an earlier version are converted to the current columns.
        program: the class that will get the state, to check that it inherits all classes of the backup's group.
        retired: the names of classes that the program may lack. If the backup has one, tables that the program lacks are left out.

    Raises:
        BadBackup: if the file is damaged, is a backup of another system, or comes from a newer version.
        WrongProgram: if the program lacks one of those classes.
    """

    def parsed(body: memoryview, expected_system: str) -> Backup:
        blocks = _blocks(body)
        header = json.loads(bytes(next(blocks)))
        origin = BackupOrigin(**{**header["origin"], "members": tuple(header["origin"]["members"])})
        if origin.system != expected_system:
            hint = f"use `{_RESTORED_BY.get(origin.system, 'the restore command of that system')}`"
            raise BadBackup(f"{path} is a backup of a {origin.system}, not of a {expected_system}", hint=hint)
        if origin.system == PARTITIONED:
            return Backup(origin, {}, tuple(parsed(block, "file system") for block in blocks))
        stored: dict[str, list[PlainRow]] = {name: [] for name in header["tables"]}
        for block in blocks:
            name, rows = decode(block)
            stored[name] += map(unpack, rows)
        features = set(adopted_in(stored))
        given_up = features & {CLASS + name for name in retired}
        if program is not None:
            check_fits_backup(features - given_up, program, str(path))
        return Backup(origin, _as_declared(path, header, stored, schemas, drops_unknown=bool(given_up)))

    checked_body = _checked_body(path)
    try:
        return parsed(checked_body, system)
    except (MsgspecError, WireError, RowError, ValueError, TypeError, KeyError, StopIteration) as error:
        raise BadBackup(f"{path} has the right checksum, but bloompy did not write it: {error!r:.200}", hint="use another backup") from None


def _checked_body(path: Path) -> memoryview:
    """Verify the format version and the checksum of a file. Return the bytes between the first line and the checksum."""
    if not is_backup(path):
        problem = "is not a backup" if path.stat().st_size else "is empty"
        raise BadBackup(f"{path} {problem}", hint="name a file from `bloompy group backup`; if it is packed, unpack it")
    data = memoryview(read_file(path))
    line = _FIRST_LINE.match(data)
    # The version is checked before the checksum, because a later format may end differently.
    if line is not None and int(line[1]) > FORMAT:
        message = f"{path} is a backup in format {int(line[1])}; this is bloompy {version()}, which reads up to format {FORMAT}"
        raise BadBackup(message, hint="restore it with the version of bloompy that wrote it, or a later one")
    if line is None or hashlib.sha256(data[:-_CHECKSUM_BYTES]).digest() != data[-_CHECKSUM_BYTES:]:
        raise BadBackup(f"{path} is damaged or truncated: its checksum does not match", hint=_COPY_AGAIN)
    return data[line.end() : -_CHECKSUM_BYTES]


def _blocks(body: memoryview) -> Iterator[memoryview]:
    """Yield the content of each length-prefixed block."""
    while body:
        end = _LENGTH_BYTES + int.from_bytes(body[:_LENGTH_BYTES])
        yield body[_LENGTH_BYTES:end]
        body = body[end:]


def _as_declared(
    path: Path, header: Mapping[str, Any], stored: Mapping[str, list[PlainRow]], schemas: Mapping[str, Schema], drops_unknown: bool
) -> dict[str, list[PlainRow]]:
    """Convert the rows of a file to the table names and columns that the program declares.

    Raise BadBackup for an unknown table, unless `drops_unknown` is set.
    """
    stored_tables = {name: StoredTable(columns, filled=True) for name, columns in header["tables"].items()}
    matched_tables = [table for table in plan(str(path), schemas, stored_tables, {}, adopt=True).tables if table.source]
    if not drops_unknown and (unknown := unknown_tables(stored, {table.source: table.schema for table in matched_tables})):
        message = f"{path} has tables that bloompy {version()} does not know: {unknown}"
        raise BadBackup(
            message, hint=f"restore it with {header['written_by']}, which wrote it, or a later version, and with the same --program"
        )
    tables = {}
    for table in matched_tables:
        boxes = RowBoxes(table.name, table.schema, table.migration.old.names if table.migration else ())
        try:
            rows = [table.row(boxes.unbox(row)) for row in stored[table.source]]
        except WireError as error:
            raise BadBackup(f"{path} has a row that the program cannot read: {error.message}", hint=error.hint) from None
        tables[table.name] = table.schema.check_all(table.name, rows)
    return tables
