"""Stores keep the durable tables of a node, so that their rows survive a crash.

A store receives the changes of each tick, and returns all rows at the next start. `EmbeddedStore` uses three files:

- the main file, `state.db`, is an SQLite database with the rows;
- the log, `state.db-log`, is our own write-ahead log, and the only file that a commit writes to;
- the WAL, `state.db-wal`, is SQLite's write-ahead log for the main file.

A checkpoint copies changes from the log to the main file. The *seal* is a row in the main file that holds checksums of all tables.
The seal also says which log records recovery must replay.

Where to begin:

- `embedded.py` has the store itself, and ties the other modules together.
- `write_ahead_log.py` makes a commit durable. `checkpoint.py` later copies its rows to `main_file.py`.
- `recovery.py` replays the log after a crash.
- `storable_rows.py` refuses a row that is too large, before it reaches the log.
- `secure_erase.py` removes the bytes of deleted rows from all three files.
- `migration/` matches the stored tables with the tables of a program that has changed. Every kind of store uses it.
  `rehearsal.py` tries the first ticks of such a program before the store is changed.
  `changed_migrations.py` then looks for migrations that were renamed or edited.
- `members/` ties a store to its server or group.

This package must not know about nodes, network connections or the event loop.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy.runtime.interfaces import StoreFull
    from bloompy.runtime.stores.embedded import EmbeddedStore
    from bloompy.runtime.stores.memory import MemoryStore
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import a store class on first use. Most nodes have no store, and start faster without these imports.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy.runtime.interfaces": ["StoreFull"],
            "bloompy.runtime.stores.embedded": ["EmbeddedStore"],
            "bloompy.runtime.stores.memory": ["MemoryStore"],
        },
    )

__all__ = ["EmbeddedStore", "MemoryStore", "StoreFull"]
