"""Stops a replica from voting while it holds too many votes that it hasn't applied. Only liveness depends on this file.

Voting is cheaper than applying, and a replica can delete a vote only after it has applied the slot. So a follower that is short of CPU
time, or is waiting for a snapshot, would otherwise keep everything that the leader proposes in the meantime.

To the leader, an abstention looks like a lost message. If the other members are a majority, it goes on without this replica. If not, it
resends its proposals until the replica has caught up. Catching up needs no votes, because the missing slots are already decided.
"""

from math import inf

from bloompy import agg, rule, scratch, table
from bloompy_paxos.rules.wings.catchup import CatchUp

UNAPPLIED_BYTES = 32_000_000
"""A replica abstains while its votes for decided slots that it hasn't applied exceed this size."""
VOTE_BYTES = 1_000
"""Each vote counts this much more than its commands, so that the limit also bounds the memory for many small ones."""


class Abstention(CatchUp):
    """Weighs the unapplied votes of a follower that lags, and ignores proposals while they are too large."""

    # When this node has last weighed its votes.
    __weighed = table("-> time: float", default=-inf)

    # A heartbeat says that the log is decided up to `slot`, and this node weighs its votes up to there.
    __weighing = scratch("slot")
    # The size of these votes.
    __unapplied = scratch("-> size_bytes", default=0)

    @rule
    def __abstaining_while_behind(self) -> None:
        # Each read causes a heartbeat, so a node that lags weighs at most once per pulse.
        self.__weighing <= (h.slot for h in self.hail if h.slot > self.applied.slot + self.window
                            and not 0 <= self.now - self.__weighed.time < self.pulse_s)
        self.__weighed <+- (self.now for w in self.__weighing)
        self.__unapplied <= (agg.sum(len(v.value[1]) + VOTE_BYTES) for w in self.__weighing for v in self.vote
                             if self.applied.slot < v.slot <= w.slot)
        # The acceptor owns the table with the verdict. mypy does not know mangled names.
        self._Acceptor__abstaining <+- (self.now for u in self.__unapplied  # type: ignore[attr-defined]
                                        if u.size_bytes > UNAPPLIED_BYTES)
        # Vote again when enough slots are applied. A node that has caught up no longer weighs.
        self._Acceptor__abstaining <- (a for w in self.__weighing for a in self._Acceptor__abstaining  # type: ignore[attr-defined]
                                       if self.__unapplied.size_bytes <= UNAPPLIED_BYTES)
        self._Acceptor__abstaining <- (a for h in self.hail for a in self._Acceptor__abstaining  # type: ignore[attr-defined]
                                       if h.slot <= self.applied.slot + self.window)
