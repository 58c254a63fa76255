"""The interfaces of a store, which keeps the durable tables of a node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from bloompy.errors import StoreError
from bloompy.schema import PlainRow, Schema

if TYPE_CHECKING:
    from bloompy.engine.rows.tick_types import DurableChanges


class Store(Protocol):
    """Stores the durable tables of one node.

    A node calls `open` and `load` when it starts, then `write` and `sync` as its ticks change tables, and `close` at the end. After an
    error the node does not use the store again, since nobody knows which of the last writes succeeded.
    """

    def open(self, tables: Mapping[str, Schema]) -> None:
        """Open the store for these tables, or create it. Lock it, so that no other node can open it.

        The `tables` that a node passes are a `ProgramTables` (`bloompy/runtime/stores/durable_table_schemas.py`).
        That mapping also has the earlier names of the tables, and says which program owns the tables.
        `bloompy/runtime/stores/migration/table_renames.py` works out what a store must do with this information.

        Raises:
            StoreError: the store cannot be opened, is in use or damaged, belongs to another program, or has rows that do not fit the
                tables.
            UsageError: the type of a column cannot be stored.
        """

    def load(self) -> dict[str, list[PlainRow]]:
        """Read all rows, and return them by table.

        Raises:
            StoreError: the rows cannot be read.
        """

    def write(self, change: DurableChanges) -> None:
        """Write the changes of one tick. They do not have to be durable until the next `sync` returns.

        Raises:
            WireError: a value cannot be stored. Then nothing of this tick is written, and the store still works.
            StoreError: the store has failed. The node stops.
        """

    def sync(self) -> None:
        """Make all earlier writes durable, atomically: a crash keeps all or none of them. The node calls this only after a `write`.

        Raises:
            StoreError: the writes could not be made durable.
        """

    def close(self) -> None:
        """Close the store. Changes that were written after the last `sync` may be lost."""


class StoreFull(StoreError):
    """A store is temporarily unwritable: its disk is full, or the process has too many open files. Nothing is lost.

    A running node stays up, acknowledges nothing that is not durable, and resumes automatically once it can write again.
    To fix the problem, free some space on the disk, delete rows, or raise the limit of open files.

    Attributes:
        cause: which resource has run out. The text contains neither paths nor data.
    """

    code = "BLM425"
    cause = "the disk of the store is full"


ERASE_S = 30.0
"""A node tells its store to erase deleted rows this many seconds after a write."""


@runtime_checkable
class TendedStore(Store, Protocol):
    """A store that needs maintenance between ticks, and that survives a full disk. `EmbeddedStore` is such a store.

    When the disk is full, `write` may raise StoreFull to reject a tick. If `sync` raises StoreFull, the node retries `sync` later, and
    calls no other method until then.

    Attributes:
        shortage: the empty string while the store is writable. Otherwise, a text that says which resource has run out.
        thrifty: whether all ticks may use the disk space that the store keeps in reserve. If False, only ticks that delete rows may use
            it. The node sets this attribute.
    """

    shortage: str
    thrifty: bool

    def upkeep(self) -> float | None:
        """Do one short step of maintenance, such as erasing deleted rows.

        Return the number of seconds until the next step, or None if there is nothing to do before the next `sync`.
        """
