"""Restore, list, export and back up stores of 20,000 and 200,000 keys: ten times the keys may cost about ten times as much.

The figures are CPU time. The replica runs in this process, so they include its part.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command
from bloompy.tools.serving.launchers import free_addresses
from bloompy_paxos import Client, replica_server
from bloompy_paxos.backups import kvs_backup
from bloompy_paxos.backups.json_export import line_of
from bloompy_paxos.backups.restored_group import restored_group_of
from bloompy_paxos.backups.snapshot_data_types import Backup, BackupOrigin


def costs(directory: Path, size: int) -> dict[str, float]:
    """The CPU microseconds that each operation takes for a key, in a store of this size."""
    found: dict[str, float] = {}

    def measure(name: str, count_keys: Callable[[], int]) -> None:
        start = time.process_time()
        if count_keys() != size:
            raise WrongResult(f"{name} did not have {size} keys")
        found[name] = (time.process_time() - start) / size * 1e6

    def restore() -> int:
        backup = kvs_backup.backup_at(directory / "first")
        kvs_backup.restore_replica(backup, restored_group_of(backup, [address], None), directory / "replica", address)
        return len(backup.tables["kvs.store"])

    def back_up() -> int:
        backup = kvs_backup.running_backup([address], None, 60)
        kvs_backup.save_backup(backup, directory / "second")
        return len(backup.tables["kvs.store"])

    rows = [(f"user/{number * 7_919 % size}", f"{number:0100}") for number in range(size)]
    kvs_backup.save_backup(Backup(BackupOrigin(kvs_backup.SYSTEM, "", (), 1, size), {"kvs.store": rows}), directory / "first")
    [address] = free_addresses(1)
    measure("restore", restore)
    with replica_server(directory / "replica"), Client([address], timeout_s=120) as store:
        store.get("")
        measure("list", lambda: len(list(store.keys())))
        measure("export", lambda: len([line_of(key, value) for key, value in store.items()]))
        measure("backup", back_up)
    return found


def figures(small: bool = False) -> list[Figure]:
    """What a key costs in the larger store, and how that compares with the smaller one."""
    sizes = (100, 1_000) if small else (20_000, 200_000)
    measured = []
    for size in sizes:
        with tempfile.TemporaryDirectory() as directory:
            measured.append(costs(Path(directory), size))
    smaller, larger = measured
    found = [Figure(f"{name} of {sizes[1]:,} keys, CPU for a key", cost, "µs") for name, cost in larger.items()]
    return found + [Figure(f"{name}, a key of the larger store / the smaller", larger[name] / smaller[name], "times", 2) for name in larger]


if __name__ == "__main__":
    command(__doc__, figures)
