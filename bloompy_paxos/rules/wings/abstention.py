"""Stops a replica from voting while it holds too many votes that it hasn't applied. Only liveness depends on this file.

Voting is cheaper than applying, and a replica can delete a vote only after it has applied the slot. So a follower that is short of CPU
time, or is waiting for a snapshot, would otherwise keep everything that the leader proposes in the meantime.

To the leader, an abstention looks like a lost message. If the other members are a majority, it goes on without this replica. If not, it
resends its proposals until the replica has caught up. Catching up needs no votes, because the missing slots are already decided.
"""

from math import inf

from bloompy import agg, rule, scratch, table
from bloompy_paxos.rules.acceptor import vote_for_proposals
from bloompy_paxos.rules.wings.catchup import CatchUp

UNAPPLIED_BYTES = 32_000_000
"""A replica abstains while its votes for decided slots that it hasn't applied exceed this size."""
VOTE_BYTES = 1_000
"""Each vote counts this much more than its commands, so that the limit also bounds the memory for many small ones."""


class Abstention(CatchUp):
    """Weighs the unapplied votes of a follower that lags, and ignores proposals while they are too large."""

    # When this node has last weighed its votes.
    __weighed = table("-> time: float", default=-inf)
    # This node last found its votes too large at `time`, and ignores proposals until the row is deleted.
    __abstaining = table("-> time: float")

    # A heartbeat says that the log is decided up to `slot`, and this node weighs its votes up to there.
    __weighing = scratch("slot")
    # The size of these votes.
    __unapplied = scratch("-> size_bytes", default=0)

    @rule
    def phase_2b(self) -> None:
        # Ignoring a proposal is always safe.
        if not self.__abstaining:
            vote_for_proposals(self)

    @rule
    def __abstaining_while_behind(self) -> None:
        # Each read causes a heartbeat, so a node that lags weighs at most once per pulse.
        self.__weighing <= (h.slot for h in self.hail if h.slot > self.applied.slot + self.window
                            and not 0 <= self.now - self.__weighed.time < self.pulse_s)
        self.__weighed <+- (self.now for w in self.__weighing)
        self.__unapplied <= (agg.sum(len(v.value[1]) + VOTE_BYTES) for w in self.__weighing for v in self.vote
                             if self.applied.slot < v.slot <= w.slot)
        self.__abstaining <+- (self.now for u in self.__unapplied if u.size_bytes > UNAPPLIED_BYTES)
        # Vote again when enough slots are applied. A node that has caught up no longer weighs.
        self.__abstaining <- (a for w in self.__weighing for a in self.__abstaining if self.__unapplied.size_bytes <= UNAPPLIED_BYTES)
        self.__abstaining <- (a for h in self.hail for a in self.__abstaining if h.slot <= self.applied.slot + self.window)
