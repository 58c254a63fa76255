"""Stores in files: opened, changed and read by hand, and as a crash or an earlier version has left them."""

from __future__ import annotations

import os
import shutil
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.runtime.interfaces import Store
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.schema import Schema, parse_schema

ENDS = ("", "-wal", "-log")
"""Of the names of a store's files."""
DATA = {"data": parse_schema("key -> value", {}.__getitem__)}
_FORM = """
DROP TABLE seal;
CREATE TABLE changes (no INTEGER PRIMARY KEY, data BLOB NOT NULL, checksum INTEGER NOT NULL);
PRAGMA user_version = 3;
"""


def opened(path: Path | str, tables: Mapping[str, Schema] = DATA) -> EmbeddedStore:
    """A store of some tables."""
    store = EmbeddedStore(path)
    store.open(tables)
    return store


def commit(store: Store, deleted: dict[str, Any] | None = None, **upserted: Any) -> None:
    """A change on its own, made safe."""
    store.write(DurableChanges(deleted or {}, upserted))
    store.sync()


def rows_in(path: Path | str, tables: Mapping[str, Schema] = DATA) -> list[Any]:
    """The rows of `data` in a store that nobody uses."""
    with closing(EmbeddedStore(path)) as store:
        store.open(tables)
        return store.load()["data"]


def left(store: EmbeddedStore, to: Path) -> EmbeddedStore:
    """A store, not yet open, with copies of another one's files as a crash would leave them now."""
    for end in ENDS:
        if os.path.exists(f"{store.path}{end}"):
            shutil.copy(f"{store.path}{end}", f"{to}{end}")
    return EmbeddedStore(to)


def to_former(path: Path) -> None:
    """Give a store that is closed the form that it had when each synchronisation was a transaction of sqlite3."""
    with closing(sqlite3.connect(path)) as file:
        file.executescript(_FORM)


@contextmanager
def failing(owner: Any, name: str, number: int) -> Iterator[None]:
    """Make the function `name` of a module raise an OSError with this errno."""

    def fail(*_: object) -> None:
        raise OSError(number, os.strerror(number))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, name, fail)
        yield


def erase(store: EmbeddedStore) -> None:
    """Do the steps of one erasure."""
    while store.upkeep() == 0:
        pass


def placed(store: EmbeddedStore) -> int:
    """Return how many rows the main file of an open store has."""
    assert store._main is not None
    return store._main.number("SELECT count(*) FROM rows")
