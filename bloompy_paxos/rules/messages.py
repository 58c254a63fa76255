"""The messages between the replicas of a MultiPaxos log, and the params and tables that all parts of a replica share.

These terms occur in all files of MultiPaxos:

- A slot is a position in the log. The first slot is 1.
- The value of a slot is one log entry, the tuple (time, encoded commands, number of commands, membership change).
- A ballot is one node's attempt to lead, the pair (round, address of the node). Ballots are ordered, and no two nodes share one.
- A group is the set of replicas that keep the same log.
- A pulse is a tick in which the timer `pulse` fires.
- A majority stands for any quorum: a subclass can choose other sizes (see `wings/quorum_size.py`).
"""

from typing import Any

from bloompy import Bloom, channel, param, periodic, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy_paxos.quorums import LOWEST


class Messages(Bloom):
    """The messages of MultiPaxos. `p1a` to `p2b` are the phases 1a to 2b of Lamport, "Paxos Made Simple" (2001), section 2.2.

    `p1a`, `heartbeat` and `canvass` name the group of their sender. Nodes of other groups ignore these messages.

    Params (all times are in seconds):
        members: the addresses of the founding members. All founding members need the same value. For a node that you will add later, pass
            ().
        pulse_s: the time between heartbeats. Replicas also resend unanswered messages at this interval.
        election_s: the election timeout. Each follower waits a random time for a heartbeat, between one and two times this value.
        window: the maximum number of slots in flight. All members need the same value. A membership change takes effect this many slots
            later.
        batch_commands, batch_bytes: the maximum number and size of the commands in one slot.
        piece_bytes: the size of the pieces in which a replica sends a snapshot.
        keep: how many applied slots a replica keeps for replicas that lag.
        lease_s: how long the leader may answer reads alone after a majority has answered its heartbeat. 0 turns leases off.
        drift: how many seconds a clock may gain or lose in a second. Only leases depend on it (see `wings/reads.py`).
    """

    __batch__ = "all"

    members: tuple[str, ...] = param(())
    pulse_s = param(0.04)
    election_s = param(0.12)
    window = param(8)
    batch_commands = param(1_000)
    batch_bytes = param(1_000_000)
    piece_bytes = param(500_000)
    keep = param(1_000)
    lease_s = param(0.0)
    drift = param(0.01)
    # The timer for heartbeats, timeouts and resending. Its row is (no, time).
    pulse = periodic(pulse_s)

    # --- Messages for agreement. The column marked @ is the receiver.

    # Phase 1a: a would-be leader asks for a promise that covers slot `first` and all later slots.
    p1a = channel("@acceptor: str, leader: str, ballot: tuple, first: int, group: tuple")
    # Phase 1b: the acceptor promises. `applied` is its last applied slot. `votes` has the (slot, ballot) of its votes for slot `first` and
    # later slots.
    p1b = channel("@leader: str, acceptor: str, ballot: tuple, applied: int, votes: tuple")
    # The value of one vote that a `p1b` lists. `ballot` is the ballot of that earlier vote.
    report = channel("@leader: str, acceptor: str, slot: int, ballot: tuple -> value: tuple")
    # Phase 2a: the leader asks for a vote for `value` in `slot`. With `early=True`, the message is sent without waiting for the leader's
    # own fsync.
    p2a = channel("@acceptor: str, leader: str, ballot: tuple, slot: int -> value: tuple", early=True)
    # Phase 2b: the acceptor has voted for the proposal of `ballot` in `slot`.
    p2b = channel("@leader: str, acceptor: str, ballot: tuple, slot: int")
    # The acceptor rejects `ballot`, because it has already promised the ballot `promised`.
    nack = channel("@leader: str, acceptor: str, ballot: tuple, promised: tuple")
    # All slots up to `slot` are decided. If the receiver has voted for one of these slots in `ballot`, its vote has the decided value.
    decision = channel("@node: str, leader: str, ballot: tuple, slot: int", early=True)

    # --- Messages for elections

    # The leader asks whether it still leads. `no` numbers the heartbeats, and `slot` means the same as in `decision`.
    # `sent` is the time on the leader's clock, or -inf if the heartbeat needs no answer.
    heartbeat = channel("@node: str, leader: str, ballot: tuple, no: int, slot: int, sent: float, group: tuple")
    # A follower answers a heartbeat. It repeats `no` and `sent`, and reports its last applied slot.
    alive = channel("@leader: str, node: str, ballot: tuple, no: int, applied: int, sent: float")
    # Pre-vote: a candidate asks whether the member would support `ballot`. `applied` is the candidate's last applied slot.
    canvass = channel("@member: str, candidate: str, ballot: tuple, applied: int, group: tuple")
    # The member would support the candidate's ballot. Unlike a promise, this answer does not commit the member to anything.
    favour = channel("@candidate: str, member: str, ballot: tuple")

    # --- Messages for replicas that lag

    # The replica `asker` asks for the decided values, starting at slot `first`.
    fetch = channel("@node: str, asker: str, first: int")
    # One decided value, in answer to `fetch`.
    learn = channel("@node: str, slot: int -> value: tuple")
    # One piece of a snapshot. It answers a `fetch` for slots that the sender has already deleted.
    # `stamp` identifies the snapshot, and `source` is the sender. `slot`, `index` and `config` describe the log at the snapshot.
    # The snapshot has `size` rows. `data` holds the rows from position `place` up to, but not including, position `following`.
    piece = channel("@node: str, stamp: float, place: int -> "
                    "source: str, slot: int, index: int, config: tuple, following: int, size: int, data: bytes")
    # The replica `asker` asks for the piece of the snapshot `stamp` that begins at the position `place`.
    more = channel("@node: str, asker: str, stamp: float, place: int")

    # --- State that all parts of a replica read. In a crash, a table with `durable="delayed"` may lose its latest changes.
    # The node then recovers them from the log.

    # The membership: `members` decide the slots before `since`, and `coming` decide all other slots.
    # The two columns differ only while a decided membership change has not yet taken effect.
    config = table("-> members: tuple, coming: tuple, since: int", durable="delayed", default=((), (), 0))
    # The last slot that this node has applied, and the sequence number of the last command so far.
    # A node that is being added has no row here until it gets a snapshot.
    applied = table("-> slot: int, index: int", durable="delayed", default=(-1, 0))
    # When the group's first log entry was proposed, not counting no-ops. This founding time distinguishes the group from other groups.
    founded = table("-> time: float", durable="delayed", default=0.0)
    # The leader that this node follows. `heard` is the time of the leader's last sign of life. If no further sign comes before `until`,
    # this node suspects that the leader has failed.
    following = table("-> leader: str, ballot: tuple, heard: float, until: float", default=("", LOWEST, 0.0, 0.0))
    # The ballot that this node begins in this tick. `election.py` fills it.
    begins = scratch("-> ballot")
    # A sign of life: in this tick, `leader` has shown that it is running, and that it leads or tries to lead in `ballot`.
    # `election.py` fills it.
    sign = scratch("leader, ballot")
    # How many members must vote for a value, if that is not a majority. `wings/quorum_size.py` fills it.
    custom_quorum = scratch("-> size", default=0)

    def shared_settings(self) -> int | tuple[int, int]:
        """Return the settings on which all members must agree: `window`, and the size of a write quorum unless that is a majority.

        `window` determines the slot at which a membership change takes effect.
        """
        return (self.window, self.custom_quorum.size) if self.custom_quorum else self.window

    @hook
    def group(self, founded: float) -> tuple[Any, ...]:
        """Return the `group` column for this node's messages: the founding time (0 if it is not known yet) and the shared settings."""
        return founded, self.shared_settings()

    def is_own(self, group: tuple[Any, ...], founded: float) -> bool:
        """Return whether to obey a message with this `group` column. `wings/witnesses.py` also checks the stores of both nodes."""
        return self.is_same_group(group, founded)

    def is_same_group(self, group: tuple[Any, ...], founded: float) -> bool:
        """Return whether a message with this `group` column may come from this node's own group, which was founded at `founded`.

        The shared settings must be equal. So must the founding times, unless one of the two nodes does not know its founding time yet.
        """
        return group[1] == self.shared_settings() and (not group[0] or not founded or group[0] == founded)
