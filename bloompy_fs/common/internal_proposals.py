"""The names of the internal log entries, which NameNodes propose without a client's request.

Like a client's request, each such entry has a session and an operation. Most constants here serve as both names, and their descriptions
begin with "Session and operation". Clients cannot use these sessions or operations.
"""

from __future__ import annotations

OWN = ""
"""The session of `EXPIRE`, `FOUND` and `ADOPT`.

When the NameNode takes a lease away from a writer, this session becomes the lease's holder.
"""
EXPIRE = "expire"
"""The operation that removes the sessions of clients that have stopped sending requests."""
FOUND = "found"
"""The operation that initialises a replicated file system: it sets the cluster id and the superuser."""

LEAP = "leap"
"""Session and operation: skip ahead to a higher log index.

New ids are derived from log indexes. After a restore from a backup, skipping ahead keeps the NameNode from reusing ids.
"""

FORSAKE = "forsake"
"""Session and operation: abandon open files whose writers are not responding.

This applies only to writers that have no row in the table `lease`. An example is the writer of a new file that still has its temporary
name.
"""

LAPSE = "lapse"
"""Session and operation: end the leases that were not renewed within the hard limit (the time after which a lease expires)."""

REVOKE = "revoke"
"""Session and operation: begin the recovery of an open chunk whose lease has passed the hard limit."""

RECOVERED = "recovered"
"""Session and operation: end a recovery, with the length that the DataNodes have reported."""

CLEAR = "clear"
"""Session and operation: delete some of the contents of removed directories."""

BALANCED = "balanced"
"""Session and operation: end a run of the balancer. The request number is the index of the entry that began the run."""

ACCESS = "access"
"""Session and operation: update the access times of files that were read."""

ROOM = "room"
"""Session and operation: record that the NameNode's disk is nearly full, or that it has enough free space again."""

ADOPT = "adopt"
"""The operation that enables a new feature in a group of replicas."""

FAILED = "failed entry"
"""The operation of a decree whose real operation has made a user's rule fail. No log has such an entry."""

TRANSACTIONS = "transactions"
"""The session of the steps of two-phase commit between partitions."""
TURN = "take the turn"
"""The operation with which a transaction makes other writes wait, so that its commit can be rehearsed."""
CUE = "cue for an entry"
"""Session and operation: apply an entry that has waited for a lock. The request number is the index of that entry."""
RETURNED = "returned"
"""The session of the entries that give a chunk back to the partition that created it."""
FORGET = "forget"
"""Session and operation: a participant in two-phase commit forgets the transactions that have ended."""

OWN_SESSIONS = frozenset({OWN, TRANSACTIONS, RETURNED, FORGET, FORSAKE, LAPSE, REVOKE, RECOVERED, CLEAR, BALANCED, ACCESS, LEAP, ROOM, CUE})
"""All internal sessions. Unlike the sessions of clients, they never acknowledge answers, and never expire."""

OWN_OPERATIONS = frozenset({
    EXPIRE, FOUND, LEAP, FORSAKE, LAPSE, REVOKE, RECOVERED, CLEAR, BALANCED, ACCESS, ROOM, FORGET, TURN, CUE, "decide", "end", "returned",
})  # fmt: skip
"""The operations of internal entries.

The set excludes `ADOPT`. It also excludes the entries that carry out one partition's share of a transaction.
"""

OWN_BARRIERS = frozenset({OWN, FORGET, ACCESS, CLEAR})
"""The sessions whose log entries may be applied even while a transaction holds locks.

These entries still wait for earlier entries, and later entries wait for them.
"""

UNPLACED = frozenset({"decide", "end", "returned", LEAP, TURN, CUE})
"""The operations that need no check for conflicting paths.

Each of them either touches no path, or belongs to a transaction that has already locked its paths. Separate rules decide when these
operations may run.
"""
