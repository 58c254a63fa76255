"""CPU of a store: for a commit of a MultiPaxos leader whose ticks were recorded, on this disk; and for a start with many rows."""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command, timed
from benchmarks.replayed_leader import MEMBERS, OUTSTANDING, recorded
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.program import machine_of
from bloompy.schema import parse_schema
from bloompy.stores import EmbeddedStore
from bloompy.stores.durable_table_schemas import tables_of
from bloompy_paxos.kvs import ReplicatedKeyValueStore

_PROMPT = frozenset(one.name for one in ReplicatedKeyValueStore.program_ir.collections if one.durable and not one.delayed)


def changes(outstanding: int, rounds: int) -> list[DurableChanges]:
    """What the leader's ticks change in its durable tables."""
    leader, batches, before = recorded(outstanding, rounds)
    machine, found = machine_of(ReplicatedKeyValueStore(members=MEMBERS)), list[DurableChanges]()
    machine.move(leader)
    for number, batch in enumerate(batches):
        machine.evaluator.tick(batch, found.append if number >= before else lambda durable: None)
    return [change for change in found if not change.empty]


def stored_s(path: Path, ticks: Sequence[DurableChanges]) -> float:
    """CPU seconds of a store that keeps them; ticks that change no others than delayed tables wait for the next synchronisation."""
    store = EmbeddedStore(path)
    store.open(tables_of(ReplicatedKeyValueStore))
    store.load()
    start = time.process_time()
    for change in ticks:
        store.write(change)
        if not _PROMPT.isdisjoint([*change.upserted, *change.deleted]):
            store.sync()
    took = time.process_time() - start
    store.close()
    return took


def appended_s(path: Path, times: int = 200) -> float:
    """CPU seconds of a bare synchronisation of a few bytes."""
    with open(path, "wb", buffering=0) as file:
        file.write(bytes(2**20))
        os.fsync(file.fileno())

        def append() -> None:
            for number in range(times):
                os.pwrite(file.fileno(), b"x" * 500, 500 * number)
                os.fdatasync(file.fileno())

        return timed(append) / times


def start_s(path: Path, rows: int) -> float:
    """CPU seconds of opening a store with so many rows."""
    tables = {"file": parse_schema("folder: int, name: str -> id: int, time: float", {"int": int, "str": str, "float": float}.__getitem__)}
    store = EmbeddedStore(path)
    if not path.exists():
        store.open(tables)
        store.write(DurableChanges(upserted={"file": [(number % 100, f"file {number}", number, number / 7) for number in range(rows)]}))
        store.sync()
        store.close()
    start = time.process_time()
    store.open(tables)
    if len(store.load()["file"]) != rows:
        raise WrongResult("rows are missing")
    took = time.process_time() - start
    store.close()
    return took


def figures(small: bool = False) -> list[Figure]:
    found = []
    with tempfile.TemporaryDirectory() as made:
        directory = Path(made)
        for outstanding in OUTSTANDING[: 1 if small else None]:
            rounds = 10 if small else max(100, 600 // outstanding)
            ticks = changes(outstanding, rounds)
            seconds = [stored_s(directory / f"{outstanding}-{number}.db", ticks) for number in range(1 if small else 5)]
            commit_us = statistics.median(seconds) / rounds / outstanding * 1e6
            found.append(Figure(f"{outstanding} outstanding: keeping a commit", commit_us, "µs"))
        found.append(Figure("a bare synchronisation", appended_s(directory / "bare") * 1e6, "µs"))
        rows = 1_000 if small else 100_000
        starts = [start_s(directory / "rows.db", rows) for _ in range(1 if small else 3)]
        found.append(Figure(f"start with {rows:,} rows", statistics.median(starts) * 1e3, "ms", 500))
    return found


if __name__ == "__main__":
    command(__doc__, figures)
