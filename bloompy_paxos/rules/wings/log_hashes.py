"""Keeps hashes of the entries that the log deletes, so that members can notice that their logs have split. Agreement does not need this.

A log can split only if a store forgets its votes, for example because somebody has put back an older copy of it.
`log_spans.py` explains the hashes, and `comparison/log_comparison.py` compares them with those of the other members.
"""

from bloompy import agg, interface, row, rule, scratch, table
from bloompy_paxos.common.log_spans import with_entries, with_inherited
from bloompy_paxos.rules.wings.truncation import Truncation


class LogHashes(Truncation):
    """Hashes entries only in the tick that deletes them. So a commit costs nothing more, and no crash can lose an entry with its hash."""

    # The encoded `History` that `node` has for the slots up to `slot`.
    donated_history = interface.input("node: str, slot: int, data: bytes")

    # The encoded `History` of the slots that are no longer in the log.
    hashed_history = table("-> data: bytes", durable=True, default=b"")
    # This node has restored the snapshot that `node` took after `slot`, and still lacks the hashes of the skipped entries.
    snapshot_donor = table("-> node: str, slot: int", durable=True)

    # The (slot, value) of the applied entries that this node deletes in this tick.
    entries_to_hash = scratch("-> entries", default=())
    # The first of the deleted slots in which this node has voted in `ballot`.
    first_cut_vote = scratch("ballot -> slot")
    # The history of the snapshot's donor, in the tick in which this node takes it over.
    inherited_history = scratch("-> data")

    def keeps_log_hashes(self) -> bool:
        """Return whether this node keeps hashes. A subclass knows whether anything compares them."""
        return False

    @rule
    def hashing_deleted_entries(self) -> None:
        self.entries_to_hash <= (agg.collect((d.slot, d.value)) for x in self.cut
                                 for after, last in [(self.truncated.slot, min(x.slot, self.applied.slot))]
                                 for d in self.decided if after < d.slot <= last)
        self.first_cut_vote <= (row(v, slot=agg.min(v.slot)) for x in self.cut for v in self.vote if v.slot <= x.slot)
        # The last slot before a snapshot is a landmark: if this node's log had split, nothing else will show that afterwards.
        self.hashed_history <+- (with_entries(self.hashed_history.data, self.entries_to_hash.entries,
                                              {(v.ballot, v.slot) for v in self.first_cut_vote},
                                              [self.applied.slot] if self.restoring else [], {s.slot for s in self.split_peer})
                                 for x in self.cut if x.slot > self.truncated.slot and self.keeps_log_hashes())

    @rule
    def inheriting_hashes(self) -> None:
        # A node takes the side of the snapshot that it has restored. Otherwise replacing members could hide a split.
        # The hashes come after the snapshot, because backups read the same snapshots.
        self.snapshot_donor <+- ((s.source, s.slot) for x in self.complete for s in self.arriving(x.stamp) if self.keeps_log_hashes())
        # A tick with a `cut` writes the history itself. The comparison then asks the donor again.
        self.inherited_history <= (agg.max(h.data) for h in self.donated_history
                                   if self.snapshot_donor(node=h.node, slot=h.slot) and not self.cut)
        self.hashed_history <+- (with_inherited(self.hashed_history.data, h.data) for h in self.inherited_history)
        self.snapshot_donor <- (d for h in self.inherited_history for d in self.snapshot_donor)
