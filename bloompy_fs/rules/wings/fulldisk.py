"""A NameNode whose own disk is nearly full rejects new data, and accepts it again when enough space is free.

The NameNode's store needs free space even to remove files, to shut down, and to restart. The store keeps only a small reserve for that.
So the NameNode stops taking new data well before the disk is full. Once less than `needed` bytes are free, no file or chunk can be added.
Operations that free space, or that finish an open file, still work. The NameNode accepts data again once twice `needed` bytes are free.
With a single limit, it would switch back and forth.

In a group of replicas, a leader without room first hands over to a member with room (`follow_disk` in `several/replicated.py`). If there is
none, it switches through a log entry, so all replicas reject the same requests. A new leader with enough free space switches back.
"""

from bloompy import interface, row, rule, table
from bloompy_fs.common.internal_proposals import ROOM
from bloompy_fs.rules.safemode import SafeMode

SPARING = frozenset({"rm", "truncate", "setrep", "rename", "give", "commit", "announce", "abandon", "close", "recover"})
"""The changes to names and files that are still allowed on a full disk."""


class FullDisk(SafeMode):
    """Rejects writes with ENOSPC while the disk of the NameNode's store is nearly full."""

    # The server has measured the disk of the store: `free` bytes are free, and the store needs `needed`.
    disk_room = interface.input("free: int, needed: int")
    # The runtime fills this input, but no rule reads it: only the declaration matters. By declaring this input, a program promises to limit
    # its own writes. In return, the runtime lets all its ticks use the store's reserve of disk space.
    store_shortage = interface.input("-> short: bool")

    # Has a row while the disk counts as full.
    full = table("-> since: float", durable=True)

    def has_no_deputy_with_room(self) -> bool:
        """Return whether no other NameNode with free space can take over."""
        return True

    @rule
    def follow_disk(self) -> None:
        # The leader proposes to switch when a measurement crosses one of the two limits.
        self.proposal <= ((ROOM, self.step, 0, ROOM, "/", ("none",)) for m in self.disk_room
                          if m.free < m.needed and self.leads and self.has_no_deputy_with_room() and not self.full)
        self.proposal <= ((ROOM, self.step, 0, ROOM, "/", ("enough",)) for m in self.disk_room
                          if m.free >= 2 * m.needed and self.leads and self.full)
        # All replicas switch when they apply that entry.
        self.full <+ ((d.time,) for d in self.decree(op=ROOM) if "none" in d.args and not self.full)
        self.full <- (f for d in self.decree(op=ROOM) if "enough" in d.args for f in self.full)

    @rule
    def take_nothing_in(self) -> None:
        # In safe mode the request fails with EROFS instead. Both faults have order 1, so only one of them may be derived.
        self.fault <= (row(a, order=1, code="ENOSPC") for f in self.full for a in self.attempt
                       if a.op in self._ops.changes and a.op not in SPARING and not self.readonly)
